//! Builds the names of [provenance](super::provenance) records, which say which credential created a scheduled message or a public
//! link.
//!
//! Scheduled mail and links can end in many ways, some of them inside store commands. So nothing removes their provenance records
//! directly: the periodic cleanup (the sweeper) finds them with [`is_orphan`]. The name of a link's record depends on the link's
//! secret, so a leftover record never applies to a later link.

use message::{AccountId, MessageId, TenantId, mailbox::Uid};
use store::{
    key::mailbox::MailboxKey,
    read::{collection, spool},
    view::View,
};

use super::{Fingerprint, provenance::provenance_name};

const SCHEDULED_MAIL_PREFIX: &str = "mail";
const COLLECTION_LINK_PREFIX: &str = "collection-link";
const FILE_LINK_PREFIX: &str = "file-link";

/// The name of the record that says which credential scheduled a message to be sent later.
#[must_use]
pub fn scheduled_mail(sender: AccountId, message: MessageId) -> String {
    provenance_name(sender, SCHEDULED_MAIL_PREFIX, message)
}

/// The name of the record that says which credential created the public link of a collection, such as a calendar.
#[must_use]
pub fn collection_link(key: MailboxKey, secret: &[u8]) -> String {
    let id = format!("{}/{}", key.mailbox, Fingerprint::of(secret));
    provenance_name(key.account, COLLECTION_LINK_PREFIX, id)
}

/// The name of the record that says which credential created the public link of a file. `property` is the value of the stored
/// property that contains the link's secret.
#[must_use]
pub fn file_link(key: MailboxKey, file: Uid, property: &str) -> String {
    let fingerprint = Fingerprint::of(property.as_bytes());
    let id = format!("{}/{}/{fingerprint}", key.mailbox, file.get());
    provenance_name(key.account, FILE_LINK_PREFIX, id)
}

/// Whether a provenance record (which says who created an object) is left over from a scheduled message or a public link that
/// certainly no longer exists. Does blocking I/O.
#[must_use]
pub fn is_orphan(view: &View, tenant: TenantId, name: &str) -> bool {
    mail_or_link_exists(view, tenant, name) == Some(false)
}

/// Whether the scheduled message or public link whose creator is recorded under `name` still exists. `None` if the record is about
/// another kind of object, or the store cannot be read.
fn mail_or_link_exists(view: &View, tenant: TenantId, name: &str) -> Option<bool> {
    let key = |owner: &str, id: &str| Some(MailboxKey::new(tenant, owner.parse().ok()?, id.parse().ok()?));

    match Vec::from_iter(name.split('/'))[..] {
        [_, SCHEDULED_MAIL_PREFIX, message] => {
            let spooled = spool::message(view, tenant, message.parse().ok()?).ok()?;
            Some(spooled.is_some())
        }
        [owner, COLLECTION_LINK_PREFIX, id, _] => {
            let key = key(owner, id)?;
            let secret = collection::collection(view, key)
                .ok()?
                .and_then(|(row, _)| row.link);
            Some(secret.is_some_and(|secret| collection_link(key, &secret) == name))
        }
        [owner, FILE_LINK_PREFIX, id, file, _] => {
            let key = key(owner, id)?;
            let file = Uid::new(file.parse().ok()?);
            let item = collection::item(view, key, file).ok()?;
            let mut properties = item.iter().flat_map(|item| item.properties.values());
            Some(properties.any(|property| file_link(key, file, property) == name))
        }
        _ => None,
    }
}
