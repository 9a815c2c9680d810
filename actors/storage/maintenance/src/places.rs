//! Finds the messages whose data a check has found damaged or missing, so that an operator knows what to restore.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

use message::id::{BlobId, TenantId};
use store::{
    engine::StoreError,
    key::{Key, blob::BLOBS, bucket::OBJECTS, mailbox::MailboxKey},
    read::{
        directory::accounts_page,
        mailbox::{ALL_UIDS, each_message, mailboxes},
    },
    store::Store,
};

const ACCOUNTS_AT_ONCE: usize = 100;

/// The most copies of a message that are named. A message to a large group has thousands.
const MAX_NAMED: usize = 5;

/// The mailboxes that have the same message data.
#[derive(Default)]
pub(crate) struct Places {
    named: Vec<String>,
    others: usize,
}

impl Places {
    pub(crate) fn describe(&self) -> String {
        let named = self.named.join(", ");
        match self.others {
            0 => named,
            others => format!("{named}, and {others} more"),
        }
    }
}

/// The message data that the key of a finding stands for, if any.
pub(crate) fn blob_of(key: &Key) -> Option<(TenantId, BlobId)> {
    if key.space != BLOBS.space {
        return None;
    }
    let object = OBJECTS.parse(&key.bytes);
    object
        .map(|(tenant, (blob, _))| (tenant, blob))
        .or(BLOBS.parse(&key.bytes))
}

/// Reads the message lists of a tenant, because no index leads from data to its messages. `pause` gets the number of records that
/// were read for an account, and may end the search. Blocks.
pub(crate) fn find(
    store: &Store,
    tenant: TenantId,
    blobs: &BTreeSet<BlobId>,
    pause: &mut dyn FnMut(u64) -> ControlFlow<()>,
) -> Result<BTreeMap<BlobId, Places>, StoreError> {
    let mut found = BTreeMap::<BlobId, Places>::new();
    let mut after = None;
    loop {
        let page = accounts_page(&store.snapshot(), tenant, after.as_deref(), ACCOUNTS_AT_ONCE)?;
        for (id, account) in page.rows {
            let view = store.snapshot();
            let mut records = 1;
            for entry in mailboxes(&view, tenant, id)? {
                each_message(
                    &view,
                    MailboxKey::new(tenant, id, entry.id),
                    ALL_UIDS,
                    |uid, message| {
                        records += 1;
                        if !blobs.contains(&message.blob()) {
                            return;
                        }

                        let places = found.entry(message.blob()).or_default();
                        if places.named.len() < MAX_NAMED {
                            let folder = entry.mailbox.name.as_str();
                            places.named.push(format!(
                                "UID {} in {folder:?} of {}",
                                uid.get(),
                                account.address.shown()
                            ));
                        } else {
                            places.others += 1;
                        }
                    },
                )?;
            }
            drop(view);
            if pause(records).is_break() {
                return Ok(found);
            }
        }

        after = page.next;
        if after.is_none() {
            return Ok(found);
        }
    }
}
