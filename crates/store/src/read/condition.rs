//! Lists the records that a conditional command ([`IfUnchanged`](crate::command::IfUnchanged)) must watch to notice every change
//! of one kind of account data, such as messages or calendars.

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

/// A part of an account's data whose changes a conditional command can watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AccountPart {
    /// Messages, with their flags and the mailboxes that they are in.
    Messages,
    /// Watches the account's messages, and also the names, access rights, metadata and subscriptions of its mailboxes.
    Mailboxes,
    /// Calendars with their events.
    Calendars,
    /// Address books with their cards.
    Contacts,
    /// The account's Sieve scripts.
    Scripts,
    /// The account's mail filter rules and its out-of-office reply.
    Rules,
    /// The account's JMAP email submissions and snoozed messages.
    Outbox,
    /// Sender identities, with their display names and signatures.
    Identities,
    /// The user's settings for the web app.
    Preferences,
}

impl AccountPart {
    /// Lists the keys of the records that change whenever this kind of data changes in the account `owner`, as far as `user` can
    /// see that data.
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
                    mailbox::subscriptions_key(tenant, user),
                ];
                for (_, id) in names(view, tenant, owner)? {
                    let key = MailboxKey::new(tenant, owner, id);
                    keys.extend([
                        key.mailbox(),
                        key.acl_key(),
                        mailbox::metadata_key(tenant, owner, Some(id)),
                    ]);
                }
                keys
            }
            Self::Calendars => collect_collection_keys(view, tenant, owner, CollectionKind::Calendar)?,
            Self::Contacts => collect_collection_keys(view, tenant, owner, CollectionKind::Contacts)?,
            Self::Scripts => {
                let names = script_list(view, tenant, owner)?.names;
                let sources = names
                    .iter()
                    .map(|name| script::script_source_key(tenant, owner, name));
                sources.chain([script::script_list_key(tenant, owner)]).collect()
            }
            Self::Rules => vec![script::mail_rules_key(tenant, owner)],
            Self::Outbox => vec![OUTBOXES.named(tenant, &owner.to_string())],
            Self::Identities => vec![SENDER_IDENTITIES.named(tenant, &owner.to_string())],
            Self::Preferences => vec![PREFERENCES.named(tenant, &owner.to_string())],
        })
    }
}

fn collect_collection_keys(
    view: &View,
    tenant: TenantId,
    owner: AccountId,
    kind: CollectionKind,
) -> Result<Vec<Key>, ReadError> {
    let list_key = collection::collection_list_key(tenant, owner);
    let list: Option<CollectionList> = record(view, &list_key)?;

    let mut keys = vec![list_key];
    for id in list.into_iter().flat_map(|list| list.own) {
        let key = MailboxKey::new(tenant, owner, id);
        let row: Option<CollectionRow> = super::undamaged(view, &key.collection_key())?;
        if row.is_some_and(|row| row.kind == kind) {
            keys.extend([key.collection_key(), key.collection_state_key()]);
        }
    }
    Ok(keys)
}
