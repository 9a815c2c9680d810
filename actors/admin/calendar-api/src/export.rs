//! A collection as one .ics or .vcf file.

use std::{fs::OpenOptions, io::Write as _, os::unix::fs::OpenOptionsExt as _};

use bytes::Bytes;
use calendar::{Component, Export};
use futures_util::{StreamExt as _, stream};
use groupware::{Collection, CollectionKind};
use message::mailbox::Uid;
use operation_schema::{Problem, Server, Spec, command::FILE};
use runtime::admin::{AdminContext, Call, Changed, Download, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use supervision::blocking;

use crate::{
    account::{OpenAccount, extension, reading},
    collections::NamedCollection,
};

/// The largest collection that can be exported, in bytes. The file is made in memory, because its time zones come first.
const MAX_OCTETS: u64 = 128 << 20;
/// How many bytes a download sends at a time.
const PIECE: usize = 64 << 10;

async fn content(account: &OpenAccount, collection: Collection) -> Result<Vec<u8>, Problem> {
    if collection.octets > MAX_OCTETS {
        return Err(Problem::failed(format!(
            "a collection of more than {MAX_OCTETS} bytes can only be copied by CalDAV or CardDAV"
        )));
    }
    let export = account.read(move |reader| {
        let (mut calendar, mut cards) = (Export::new(collection.display_name()), Vec::new());
        let is_calendar = collection.kind != CollectionKind::Contacts;
        for item in reader.items(&collection, Uid::new(0))? {
            let data = reader.data(&collection, &item?)?;
            match is_calendar {
                true => calendar.add(Component::parse(&data)?),
                false => cards.extend([data.trim_ascii(), b"\r\n"].concat()),
            }
        }
        Ok(if is_calendar { calendar.finish() } else { cards })
    });
    export.await
}

/// Download a calendar or a task list as iCalendar, or an address book as vCard
#[derive(Deserialize, JsonSchema)]
pub struct CollectionDownload {
    #[serde(flatten)]
    target: NamedCollection,
}

impl Operation for CollectionDownload {
    const SPEC: Spec = reading("collection download").hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let (account, collection) = self.target.find(context, call).await?;
        let file_name = Some(format!(
            "{:.100}.{}",
            collection.display_name(),
            extension(collection.kind)
        ));
        // The lock limits an account to one exported file in memory at a time, however slowly the client reads it.
        let lock = context
            .lock(&format!("export of collections {}", account.user.account))
            .await?;
        let file = Bytes::from(content(&account, collection).await?);
        let pieces = stream::iter((0..file.len()).step_by(PIECE)).map(move |start| {
            let _held = &lock;
            Ok(Bytes::copy_from_slice(
                &file.slice(start..file.len().min(start + PIECE)),
            ))
        });
        call.download(Download {
            content_type: "application/octet-stream".to_owned(),
            file_name,
            content: pieces.boxed(),
        })
    }
}

/// Write a calendar or a task list into an .ics file, or an address book into a .vcf file
#[derive(Deserialize, JsonSchema)]
pub struct CollectionExport {
    #[serde(flatten)]
    target: NamedCollection,
    /// A new file, which the server writes
    #[schemars(extend("format" = FILE))]
    file: String,
}

impl Operation for CollectionExport {
    const SPEC: Spec = Spec::harmless("collection export").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (account, collection) = self.target.find(context, call).await?;
        let change = call.change(format!(
            "export {} to {}",
            self.target.describe(&collection),
            self.file
        ));
        let export = async move {
            let (content, path) = (content(&account, collection).await?, self.file.clone());
            let written = blocking(move || {
                let mut file = OpenOptions::new()
                    .write(true)
                    .create_new(true)
                    .mode(0o600)
                    .open(path)?;
                file.write_all(&content).and_then(|()| file.sync_all())
            });
            written
                .await
                .map_err(|why| Problem::failed(format!("{}: {why}", self.file)))?;
            Ok(Notes::default())
        };
        change.make(context, export).await
    }
}
