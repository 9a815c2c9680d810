//! Undo for deletions: the app downloads an event or a task before it deletes it, and can put that back.

use bytes::Bytes;
use calendar::{CalendarError, Component, MAX_OBJECT_SIZE, itip};
use groupware::{Collection, GroupwareError, Precondition, User, scheduling::calendar_account};
use message::EmailAddress;
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Download, Operation};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    account::{
        ChangedItem, ItemId, OpenAccount, SeenEtag, changing, check_writing, extension, has_attendees,
        only_if, reading,
    },
    collections::NamedCollection,
};

/// Download one event, task or contact as it is stored
#[derive(Deserialize, JsonSchema)]
pub struct ItemDownload {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Its id
    item: Arg<ItemId>,
}

impl Operation for ItemDownload {
    const SPEC: Spec = reading("collection item").hidden();
    type Answer = ();

    async fn run(self, context: &AdminContext, call: &Call) -> Result<(), Problem> {
        let account = OpenAccount::find(context, call, &self.address).await?;
        let ItemId(collection, id) = self.item.0;
        let collection = account.collection(Some(&collection.to_string()), None)?.clone();
        let name = format!("item.{}", extension(collection.kind));

        let data = account.read(move |reader| {
            let item = reader
                .item_by_id(&collection, id)?
                .ok_or(GroupwareError::NotFound)?;
            reader.data(&collection, &item)
        });
        call.download(Download::whole(
            "application/octet-stream",
            Some(name),
            data.await?,
        ))
    }
}

/// Put back an item that was downloaded before it, or a part of it, was deleted; attendees or the organizer are told
#[derive(Deserialize, JsonSchema)]
pub struct ItemRestore {
    #[serde(flatten)]
    target: NamedCollection,
    /// The etag of what the deletion has left, if anything
    etag: Option<Arg<SeenEtag>>,
}

impl Operation for ItemRestore {
    const SPEC: Spec = changing("collection restore", "event delete").hidden();
    type Answer = ChangedItem;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<ChangedItem, Problem> {
        let (account, collection) = self.target.find(context, call).await?;
        let file = call.upload()?;
        let user = account.user.clone();
        let into = collection.clone();
        let read = account.read(move |reader| {
            if file.len() > MAX_OBJECT_SIZE {
                return Err(CalendarError::TooLarge.into());
            }
            let mut object = Component::parse(&file)?;
            let rest = reader.item_by_uid(&into, &object.uid().unwrap_or_default())?;
            if rest.is_none() {
                revoke_deletion(&user, &into, &mut object);
            }
            Ok((Bytes::from(object.to_bytes()), has_attendees(&object), rest))
        });
        let (data, has_attendees, rest) = read.await?;

        let sends_mail = has_attendees || rest.as_ref().is_some_and(|item| item.schedule_tag.is_some());
        check_writing(call, &collection, sends_mail)?;
        if call.is_dry_run {
            return Ok(ChangedItem::new(None, call));
        }

        let name = rest.map_or_else(
            || format!("{}.{}", account.new_name(), extension(collection.kind)),
            |item| item.name,
        );
        let condition = self.etag.map_or(Precondition::Absent, |Arg(SeenEtag(etag))| {
            Precondition::Etag(etag)
        });
        let written = account
            .user
            .put(&collection, &name, data, only_if(condition))
            .await;
        Ok(ChangedItem::written(
            &collection,
            &written.map_err(GroupwareError::problem)?,
            call,
        ))
    }
}

/// Prepares an event whose deletion is undone. Its attendees have been sent a cancellation, or its organizer a refusal, which the next
/// message must supersede.
fn revoke_deletion(user: &User, collection: &Collection, event: &mut Component) {
    let address = itip::organizer(event).and_then(|line| EmailAddress::parse_utf8(&line.address()?).ok());
    let organizer =
        address.and_then(|address| calendar_account(&user.groupware.directory.snapshot(), &address));
    if organizer.is_some_and(|account| account == user.account || account == collection.owner()) {
        return itip::invite_again(event);
    }

    for organizer in event.entries_mut().filter_map(|entry| entry.get_mut("ORGANIZER")) {
        organizer.set_param("SCHEDULE-FORCE-SEND", "REPLY");
    }
}
