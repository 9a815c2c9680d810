//! The collections of an account in a ZIP file: a directory for each, with a file for each item as it is stored.

use std::collections::VecDeque;

use message::{AccountId, TenantId, mailbox::Uid};
use operation_schema::Problem;
use store::{
    blob::BlobRef,
    key::mailbox::MailboxKey,
    read::collection,
    record::collection::{Item, ItemContent, MAX_DEPTH, TOP},
    store::Store,
    view::View,
};

use crate::zip::{ZipWriter, escaped};

/// The collections and files that remain to be written into the ZIP file.
#[derive(Default)]
pub(crate) struct ItemFiles {
    /// Collections with their directories, and the last item that was written.
    waiting: VecDeque<(MailboxKey, String, Uid)>,
    /// The file that is being written, and its next chunk.
    file: Option<(TenantId, BlobRef, u32)>,
}

impl ItemFiles {
    /// The account's own collections.
    pub(crate) fn of(view: &View, tenant: TenantId, account: AccountId) -> Result<Self, Problem> {
        let mut files = Self::default();
        for id in collection::list(view, tenant, account)?.own {
            let key = MailboxKey::new(tenant, account, id);
            if let Some((row, _)) = collection::collection(view, key)? {
                let directory = format!("Collections/{}/{}", row.kind.word(), escaped(&row.name));
                files.waiting.push_back((key, directory, TOP));
            }
        }
        Ok(files)
    }

    /// Writes an item, or a chunk of a large one. Returns false if nothing is left.
    pub(crate) fn write(&mut self, store: &Store, view: &View, zip: &mut ZipWriter) -> Result<bool, Problem> {
        if let Some((tenant, blob, chunk)) = self.file.take() {
            zip.write(&store.blob_reader(tenant, &blob).chunk(chunk)?);
            self.file = (chunk + 1 < blob.chunks).then_some((tenant, blob, chunk + 1));
            return Ok(true);
        }
        let Some((key, directory, last)) = self.waiting.pop_front() else {
            return Ok(false);
        };
        let Some(item) = collection::items(view, key, last).next().transpose()? else {
            return Ok(true);
        };
        let end = if item.is_folder { "/" } else { "" };
        zip.begin(&format!("{directory}/{}{end}", path(view, key, &item)?))?;
        match item.content {
            ItemContent::Inline(data) => zip.write(&data),
            ItemContent::Blob(blob) => self.file = Some((key.tenant, blob, 0)),
        }
        self.waiting.push_front((key, directory, item.id));
        Ok(true)
    }
}

fn path(view: &View, key: MailboxKey, item: &Item) -> Result<String, Problem> {
    let (mut path, mut parent) = (escaped(&item.name), item.parent);
    for _ in 0..MAX_DEPTH {
        let Some(folder) = collection::item(view, key, parent)? else {
            break;
        };
        (path, parent) = (format!("{}/{path}", escaped(&folder.name)), folder.parent);
    }
    Ok(path)
}
