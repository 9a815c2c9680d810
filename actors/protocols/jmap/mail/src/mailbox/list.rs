//! The mailboxes of an account as JMAP shows them to a user, apart from their counts.

use std::{
    collections::{BTreeSet, HashMap},
    sync::OnceLock,
};

use imap::{OTHER_USERS, PUBLIC_FOLDERS};
use jmap_server::{JmapCall, Result, account_id};
use mail_api::{EmailAccount, EmailCounts, EmailState, ObjectId, UserMailbox, UserMailboxes, digest};
use message::{
    AccountId, Id, MailboxId,
    mailbox::{MailboxName, Rights, SEPARATOR, SpecialUse},
};
use serde_json::{Value, json};
use store::{read::mailbox, view::View};

use super::rights;

/// The entry of the user's metadata (RFC 5464) that has `sortOrder`.
pub(super) const SORT_ORDER: &str = "/private/vendor/angarium/sort-order";

/// A mailbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MailboxObject {
    pub(super) id: MailboxId,
    /// The mailbox's name. As in IMAP, it includes parent levels that do not exist or that the user cannot see.
    pub(super) name: String,
    pub(super) parent: Option<MailboxId>,
    pub(super) role: Option<String>,
    pub(super) sort_order: u32,
    pub(super) is_subscribed: bool,
    pub(super) rights: Rights,
    /// The accounts with which the mailbox is shared, and their rights. Empty unless the user may change the sharing.
    pub(super) grantees: Vec<(AccountId, Rights)>,
}

impl MailboxObject {
    pub(super) fn read(
        call: &JmapCall,
        snapshot: &View,
        found: &UserMailbox,
        role: Option<String>,
        subscriptions: &BTreeSet<MailboxName>,
        by_name: impl Fn(&str) -> Result<Option<MailboxId>>,
    ) -> Result<Self> {
        let id = found.key.mailbox;
        let path = &found.mailbox.name;
        let mut parent = None;
        for (at, _) in path.as_str().rmatch_indices(SEPARATOR) {
            let (above, rest) = path.as_str().split_at(at);
            parent = by_name(above)?.zip(rest.get(1..));
            if parent.is_some() {
                break;
            }
        }

        let metadata = mailbox::metadata(snapshot, call.tenant, call.account, Some(id), call.user)?;
        let sort_order = metadata
            .get(SORT_ORDER)
            .and_then(|it| str::from_utf8(it).ok()?.parse().ok());

        Ok(Self {
            id,
            name: match parent {
                Some((_, name)) => name.to_owned(),
                None if path.is_inbox() => "Inbox".to_owned(),
                None => path.to_string(),
            },
            parent: parent.map(|(id, _)| id),
            role,
            sort_order: sort_order.filter(|it| *it < 1 << 31).unwrap_or(0),
            is_subscribed: subscribed_name(call, path).is_some_and(|it| subscriptions.contains(&it)),
            rights: if path.is_inbox() {
                found.rights.without(Rights::DELETE_MAILBOX)
            } else {
                found.rights
            },
            grantees: if found.rights.has(Rights::ADMINISTER) {
                // JMAP has no principal for the ACL entry `anyone`, so that entry is neither shown nor changed.
                let mut acl = mailbox::acl(snapshot, found.key)?;
                acl.retain(|(grantee, _)| *grantee != store::record::people::ANYONE);
                acl
            } else {
                Vec::new()
            },
        })
    }

    pub(super) fn to_json(&self, counts: EmailCounts) -> Value {
        let grantees = self.grantees.iter();
        let grantees = grantees.map(|(id, granted)| (account_id(*id), rights::to_json(*granted)));
        json!({
            "id": self.id.object_id(),
            "name": self.name,
            "parentId": self.parent.map(|id| id.object_id()),
            "role": self.role,
            "sortOrder": self.sort_order,
            "totalEmails": counts.total_emails,
            "unreadEmails": counts.unread_emails,
            "totalThreads": counts.total_threads,
            "unreadThreads": counts.unread_threads,
            "myRights": rights::to_json(self.rights),
            "isSubscribed": self.is_subscribed,
            "shareWith": (!self.grantees.is_empty()).then(|| Value::from_iter(grantees)),
        })
    }
}

/// All mailboxes that a user sees of an account.
#[derive(Clone)]
pub(crate) struct MailboxList {
    /// The mailboxes, sorted by id.
    pub(super) objects: Vec<MailboxObject>,
    /// The hash of `objects`.
    pub(super) hash: String,
    emails: EmailState,
    index_name: Id,
}

impl MailboxList {
    pub(crate) fn read(call: &JmapCall, snapshot: &View, mailboxes: &UserMailboxes) -> Result<Self> {
        let subscriptions = mailbox::subscriptions(snapshot, call.tenant, call.user)?;
        let by_name: HashMap<&str, MailboxId> = mailboxes
            .all
            .iter()
            .map(|it| (it.mailbox.name.as_str(), it.key.mailbox))
            .collect();
        let mut objects = Vec::new();
        for found in &mailboxes.all {
            let find = |name: &str| Ok(by_name.get(name).copied());
            objects.push(MailboxObject::read(
                call,
                snapshot,
                found,
                role(found, mailboxes),
                &subscriptions,
                find,
            )?);
        }
        Ok(Self {
            hash: format!("{:x}", digest([format!("{objects:?}")]).tail()),
            objects,
            emails: mailboxes.state(),
            index_name: mailboxes.index_name,
        })
    }

    pub(crate) fn state(&self) -> String {
        format!("{}.{}", self.hash, self.emails)
    }

    pub(super) fn get(&self, id: MailboxId) -> Option<&MailboxObject> {
        self.objects
            .get(self.objects.binary_search_by_key(&id, |it| it.id).ok()?)
    }

    pub(super) fn with_role(&self, role: &str) -> Option<MailboxId> {
        let found = self.objects.iter().find(|it| it.role.as_deref() == Some(role));
        found.map(|it| it.id)
    }

    /// Caches this list of mailboxes, so that `Mailbox/changes` can later compare with the state that a client is given now.
    pub(super) fn remember(&self, account: &EmailAccount) {
        self.earlier(account, &self.hash);
    }

    /// The cached list of mailboxes that had this hash, if it is still in the cache.
    pub(super) fn earlier(&self, account: &EmailAccount, hash: &str) -> Option<Self> {
        let (cache, name) = (account.cache(), account.cache_name(&["mailboxes", hash]));
        let entry = cache.entry::<OnceLock<Self>>(name);
        let list = match hash == self.hash {
            true => Some(entry.get_or_init(|| self.clone())),
            false => entry.get(),
        };
        let octets = |it: &MailboxObject| size_of_val(it) + it.name.len() + size_of_val(&it.grantees[..]);
        let octets = list.iter().flat_map(|list| &list.objects).map(octets).sum();
        cache.resize_beside(name, octets, self.index_name);
        list.cloned()
    }
}

fn role(found: &UserMailbox, mailboxes: &UserMailboxes) -> Option<String> {
    if found.mailbox.name.is_inbox() {
        return Some("inbox".to_owned());
    }
    let special_use = found.mailbox.special_use?;
    (mailboxes.with_role(special_use)?.key == found.key).then(|| role_name(special_use))
}

/// The JMAP role for a special use: the name of the IMAP attribute in lower case. RFC 8621 §2
pub(super) fn role_name(special_use: SpecialUse) -> String {
    special_use
        .attribute()
        .trim_start_matches('\\')
        .to_ascii_lowercase()
}

/// The name of a mailbox in the user's subscriptions, which is its name in IMAP.
pub(super) fn subscribed_name(call: &JmapCall, path: &MailboxName) -> Option<MailboxName> {
    if call.is_own() {
        return Some(path.clone());
    }
    if call.directory().public_owner(call.tenant) == Some(call.account) {
        return MailboxName::new(&format!("{PUBLIC_FOLDERS}/{path}")).ok();
    }
    let owner = call.directory().address(call.account)?.lookup_key();
    MailboxName::new(&format!("{OTHER_USERS}/{owner}/{path}")).ok()
}
