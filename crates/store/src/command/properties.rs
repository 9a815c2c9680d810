//! Commands on subscriptions, access control lists, IMAP metadata, and the highest UID that was reported as `\Recent`. None of
//! these commands assigns a MODSEQ.

use std::collections::BTreeSet;

use bytes::Bytes;
use message::id::{AccountId, MailboxId, TenantId};
use serde::{Deserialize, Serialize};

use super::{mailbox_state, require_account};
use crate::{
    apply::{Change, Outcome, Rejected, Transaction, check_limit},
    key::{
        mailbox::{self as keys, MailboxKey, account_state},
        people::profile,
    },
    record::{
        mailbox::{Mailbox, MailboxName, Rights, SpecialUse, Uid},
        people::{ANYONE, Profile},
        properties::{
            Acl, MAX_GRANTEES, MAX_METADATA_ENTRIES, MAX_METADATA_OCTETS, MAX_SHARED, MAX_SUBSCRIPTIONS,
            Metadata, RecentMark, SharedMailboxes, Subscriptions,
        },
    },
};

/// Subscribes an account to a mailbox name, or unsubscribes it. Deleting or renaming a mailbox changes no subscription.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Subscribe {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account whose subscriptions change.
    pub account: AccountId,
    /// The mailbox name as this account sees it.
    pub name: MailboxName,
    /// True to subscribe, false to unsubscribe.
    pub subscribed: bool,
}

impl Subscribe {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let tenant = self.tenant;
        let account = self.account;
        require_account(tenant, account, tx)?;

        let key = keys::subscriptions_key(tenant, account);
        let mut names: Subscriptions = tx.find(&key)?.unwrap_or_default();
        let is_changed = if self.subscribed {
            names.0.insert(self.name.clone())
        } else {
            names.0.remove(&self.name)
        };
        if is_changed {
            check_limit("subscriptions", names.0.len(), MAX_SUBSCRIPTIONS)?;
            tx.put(key, &names)?;
            tx.notify(Change::MailboxList { tenant, account });
        }
        Ok(Outcome::Done)
    }
}

/// Changes the rights of another account of the tenant to a mailbox. A grantee without any rights is removed from the ACL.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetAcl {
    /// The mailbox whose ACL changes.
    pub mailbox: MailboxKey,
    /// Whose rights change: an account other than the mailbox's owner, a group, or [`ANYONE`].
    pub grantee: AccountId,
    /// Rights to remove before `add` is applied. Use [`Rights::ALL`] to replace all rights.
    pub remove: Rights,
    /// Rights to add after `remove` is applied.
    pub add: Rights,
}

impl SetAcl {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = &self.mailbox;
        let tenant = key.tenant;
        mailbox_state(key, tx)?;
        if self.grantee != ANYONE {
            require_account(tenant, self.grantee, tx)?;
        }
        if self.grantee == key.account {
            return Err(Rejected::NotPermitted("the owner always has all rights"));
        }

        let mut acl = read_acl(key, tx)?;
        let rights = acl.0.remove(&self.grantee).unwrap_or_default();
        let rights = rights.without(self.remove).with(self.add);
        if rights != Rights::NONE {
            acl.0.insert(self.grantee, rights);
        }
        check_limit("accounts with rights", acl.0.len(), MAX_GRANTEES)?;

        tx.put(key.acl_key(), &acl)?;
        update_shared_mailbox_index(key, self.grantee, rights != Rights::NONE, tx)?;
        let account = key.account;
        tx.notify(Change::MailboxList { tenant, account });
        Ok(Outcome::Done)
    }
}

/// Gives a new mailbox the ACL of its parent. RFC 4314 §4
pub(super) fn inherit_acl(
    key: &MailboxKey,
    parent: MailboxId,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let parent = MailboxKey::new(key.tenant, key.account, parent);
    mailbox_state(&parent, tx)?;
    let acl = read_acl(&parent, tx)?;
    if acl.0.is_empty() {
        return Ok(());
    }
    for &grantee in acl.0.keys() {
        update_shared_mailbox_index(key, grantee, true, tx)?;
    }
    tx.put(key.acl_key(), &acl)
}

/// Reads the ACL of a mailbox, and leaves out the entries of deleted accounts.
fn read_acl(key: &MailboxKey, tx: &Transaction<'_>) -> Result<Acl, Rejected> {
    let mut current = Acl::default();
    for (grantee, rights) in tx.find::<Acl>(&key.acl_key())?.unwrap_or_default().0 {
        if grantee == ANYONE || tx.exists(&account_state(key.tenant, grantee))? {
            current.0.insert(grantee, rights);
        }
    }
    Ok(current)
}

/// Adds a mailbox to an account's index of mailboxes that are shared with it, or removes the mailbox from that index.
fn update_shared_mailbox_index(
    key: &MailboxKey,
    account: AccountId,
    is_shared: bool,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let tenant = key.tenant;
    let mut shared: SharedMailboxes = tx
        .find(&keys::shared_mailboxes_key(tenant, account))?
        .unwrap_or_default();
    if is_shared {
        shared.0.insert((key.account, key.mailbox));
    } else {
        shared.0.remove(&(key.account, key.mailbox));
    }

    // The account's index of shared mailboxes may still list mailboxes that were deleted. Those entries are dropped only when the
    // index is full.
    if shared.0.len() > MAX_SHARED {
        for (owner, mailbox) in std::mem::take(&mut shared.0) {
            if tx.exists(&MailboxKey::new(tenant, owner, mailbox).state())? {
                shared.0.insert((owner, mailbox));
            }
        }
    }
    check_limit("mailboxes shared with one account", shared.0.len(), MAX_SHARED)?;
    tx.notify(Change::MailboxList { tenant, account });
    tx.put(keys::shared_mailboxes_key(tenant, account), &shared)
}

/// Notifies the accounts that these mailboxes are shared with.
pub(super) fn notify_grantees(
    tenant: TenantId,
    owner: AccountId,
    mailboxes: impl IntoIterator<Item = MailboxId>,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    let mut grantees = BTreeSet::new();
    for mailbox in mailboxes {
        let acl: Option<Acl> = tx.find_undamaged(&MailboxKey::new(tenant, owner, mailbox).acl_key())?;
        grantees.extend(acl.unwrap_or_default().0.into_keys());
    }
    for account in grantees {
        tx.notify(Change::MailboxList { tenant, account });
    }
    Ok(())
}

/// Sets and removes IMAP metadata (RFC 5464), all or none. Also removes the private entries of users who have no rights to the
/// mailbox.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SetMetadata {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that owns the metadata or its mailbox.
    pub account: AccountId,
    /// The mailbox that has the entries; `None` for the entries of the account, which RFC 5464 calls server entries.
    pub mailbox: Option<MailboxId>,
    /// The user to whom entries below `/private` belong: the owner, or an account with rights to the mailbox.
    pub user: AccountId,
    /// Entry names in lower case with their new values; `None` removes an entry.
    pub entries: Vec<(String, Option<Bytes>)>,
    /// The mailbox's new special use (RFC 6154 §4). `None` keeps the current special use, and `Some(None)` removes it.
    pub special_use: Option<Option<SpecialUse>>,
}

impl SetMetadata {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let tenant = self.tenant;
        let account = self.account;
        require_account(tenant, account, tx)?;

        let mut users = BTreeSet::from([account]);
        // Find out whether the mailbox's ACL names a group. A command cannot list a group's members, so in that case the caller's
        // check of the user's rights is trusted.
        let mut has_groups = false;
        if let Some(mailbox) = self.mailbox {
            let key = MailboxKey::new(tenant, account, mailbox);
            mailbox_state(&key, tx)?;
            users.extend(read_acl(&key, tx)?.0.into_keys());
            has_groups = users.contains(&ANYONE);
            for user in &users {
                let profile: Option<Profile> = tx.find_undamaged(&profile(tenant, *user))?;
                has_groups |= profile.is_some_and(|profile| profile.group.is_some());
            }
            if let Some(special_use) = self.special_use {
                let row: Mailbox = tx.get(&key.mailbox(), Rejected::NoSuchMailbox)?;
                tx.put(key.mailbox(), &Mailbox { special_use, ..row })?;
            }
        } else if self.special_use.is_some() {
            return Err(Rejected::NotPermitted("only a mailbox has a special use"));
        }
        if !has_groups && !users.contains(&self.user) {
            return Err(Rejected::NotPermitted("the user has no rights"));
        }

        let key = keys::metadata_key(tenant, account, self.mailbox);
        let Metadata(mut by_user) = tx.find(&key)?.unwrap_or_default();

        for (name, value) in &self.entries {
            let user = name.starts_with("/private").then_some(self.user);
            let entries = by_user.entry(user).or_default();
            match value {
                Some(value) => entries.insert(name.clone(), value.clone()),
                None => entries.remove(name),
            };
        }

        by_user.retain(|user, _| has_groups || user.is_none_or(|user| users.contains(&user)));
        for entries in by_user.values() {
            let octets = entries.iter().map(|(name, value)| name.len() + value.len());
            check_limit("metadata entries", entries.len(), MAX_METADATA_ENTRIES)?;
            check_limit("octets of metadata", octets.sum(), MAX_METADATA_OCTETS)?;
        }

        tx.put(key, &Metadata(by_user))?;
        for account in users {
            tx.notify(Change::MailboxList { tenant, account });
        }
        Ok(Outcome::Done)
    }
}

/// Records that a mailbox's messages up to a UID were reported to a session as `\Recent`, by raising the mailbox's
/// [`RecentMark`]. The outcome is [`Outcome::MarkedRecent`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MarkRecent {
    /// The mailbox that the session has selected.
    pub mailbox: MailboxKey,
    /// The highest UID that the session knows.
    pub up_to: Uid,
}

impl MarkRecent {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let uid_next = mailbox_state(&self.mailbox, tx)?.uid_next;
        let mark = self.up_to.min(Uid::new(uid_next.get().saturating_sub(1)));
        let RecentMark(previous) = tx
            .find_undamaged(&self.mailbox.recent_uid_key())?
            .unwrap_or_default();
        if mark > previous {
            tx.put(self.mailbox.recent_uid_key(), &RecentMark(mark))?;
        }
        Ok(Outcome::MarkedRecent { previous })
    }
}
