//! The records that an [`IfUnchanged`](crate::command::IfUnchanged) must name to notice every change of a part of an account.

use message::id::{AccountId, TenantId};

use super::{ReadError, mailbox::names, record, script::script_list};
use crate::{
    key::{
        Key, collection,
        mailbox::{self, MailboxKey},
        outbox::{OUTBOXES, PREFERENCES, SENDER_IDENTITIES},
        script,
    },
    record::collection::{CollectionKind, CollectionList, CollectionRow},
    view::View,
};

/// A part of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AccountPart {
    /// Messages with their flags and places.
    Messages,
    /// These, and the names, rights, metadata and subscriptions of mailboxes.
    Mailboxes,
    /// Calendars with their events.
    Calendars,
    /// Address books with their cards.
    Contacts,
    /// Sieve scripts.
    Scripts,
    /// Rules and the vacation reply.
    Rules,
    /// Submissions and snoozes.
    Outbox,
    /// Names and signatures of senders.
    Identities,
    /// The settings of the app.
    Preferences,
}

impl AccountPart {
    /// The keys for this part of the account `owner`, as `user` sees it.
    pub fn keys(
        self,
        view: &View,
        tenant: TenantId,
        owner: AccountId,
        user: AccountId,
    ) -> Result<Vec<Key>, ReadError> {
        Ok(match self {
            Self::Messages => vec![mailbox::account_state(tenant, owner)],
            Self::Mailboxes => {
                let mut keys = vec![
                    mailbox::account_state(tenant, owner),
                    mailbox::subscriptions(tenant, user),
                ];
                for (_, id) in names(view, tenant, owner)? {
                    let key = MailboxKey::new(tenant, owner, id);
                    keys.extend([
                        key.mailbox(),
                        key.acl(),
                        mailbox::metadata(tenant, owner, Some(id)),
                    ]);
                }
                keys
            }
            Self::Calendars => collections(view, tenant, owner, CollectionKind::Calendar)?,
            Self::Contacts => collections(view, tenant, owner, CollectionKind::Contacts)?,
            Self::Scripts => {
                let names = script_list(view, tenant, owner)?.names;
                let sources = names.iter().map(|name| script::source(tenant, owner, name));
                sources.chain([script::list(tenant, owner)]).collect()
            }
            Self::Rules => vec![script::rules(tenant, owner)],
            Self::Outbox => vec![OUTBOXES.named(tenant, &owner.to_string())],
            Self::Identities => vec![SENDER_IDENTITIES.named(tenant, &owner.to_string())],
            Self::Preferences => vec![PREFERENCES.named(tenant, &owner.to_string())],
        })
    }
}

fn collections(
    view: &View,
    tenant: TenantId,
    owner: AccountId,
    kind: CollectionKind,
) -> Result<Vec<Key>, ReadError> {
    let list_key = collection::list(tenant, owner);
    let list: Option<CollectionList> = record(view, &list_key)?;

    let mut keys = vec![list_key];
    for id in list.into_iter().flat_map(|it| it.own) {
        let key = MailboxKey::new(tenant, owner, id);
        if super::undamaged::<CollectionRow>(view, &key.collection())?.is_some_and(|it| it.kind == kind) {
            keys.extend([key.collection(), key.collection_state()]);
        }
    }
    Ok(keys)
}
