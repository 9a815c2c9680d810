//! Commands on mailboxes as a whole.

use std::collections::BTreeSet;

use message::id::{AccountId, MailboxId, TenantId};
use serde::{Deserialize, Serialize};

use super::{
    properties::{Subscribe, inherit_acl, notify_grantees},
    tenant::reduce_usage,
    undelete::find_kept_mailbox,
};
use crate::{
    apply::{
        Change, Outcome, Rejected, Transaction,
        change::{MailboxChange, MailboxEvent},
        check_limit,
        rejected::Noun,
    },
    key::{
        expunged::kept_mailbox_key,
        mailbox::{MailboxKey, account_state, metadata_key, name},
    },
    record::{
        mailbox::{
            DEFAULT_MAILBOXES, MAX_MAILBOX_NAME_OCTETS, Mailbox, MailboxName, MailboxState, MailboxTombstone,
            ModSeq, Named, SpecialUse, Uid,
        },
        state::{AccountState, Usage},
    },
};

/// How many mailboxes an account may have: one command must be able to delete them all.
pub const MAX_MAILBOXES: usize = 1000;

/// Creates a mailbox. The mailboxes above it in the hierarchy need not exist.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateMailbox {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that will own the mailbox.
    pub account: AccountId,
    /// The id, name and settings of the new mailbox.
    pub mailbox: NewMailbox,
    /// A mailbox of the same account whose ACL the new mailbox inherits.
    pub parent: Option<MailboxId>,
}

/// A mailbox to create.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewMailbox {
    /// The id for the mailbox, which must be unused.
    pub id: MailboxId,
    /// The name for the mailbox, which must be unused in the account.
    pub name: MailboxName,
    /// The mailbox's special use (RFC 6154), such as Sent or Trash.
    pub special_use: Option<SpecialUse>,
    /// Whether the mailbox's name is added to the owner's subscriptions.
    pub subscribed: bool,
}

impl NewMailbox {
    /// The mailboxes of a new account: INBOX, Drafts, Sent, Junk, Trash and Archive.
    #[must_use]
    pub fn first(ids: [MailboxId; 6]) -> Vec<Self> {
        let new = |(id, (name, special_use))| {
            Some(Self {
                id,
                name: MailboxName::new(name).ok()?,
                special_use,
                subscribed: true,
            })
        };
        ids.into_iter().zip(DEFAULT_MAILBOXES).filter_map(new).collect()
    }
}

impl CreateMailbox {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        let key = account_state(self.tenant, self.account);
        let mut account: AccountState = tx.get(&key, Rejected::NoSuchAccount)?;
        record_list_change(self.tenant, self.account, &mut account, tx)?;
        let uid_validity = account.next_uid_validity;
        add_mailbox(self.tenant, self.account, &mut account, &self.mailbox, tx)?;
        tx.put(key, &account)?;

        if let Some(parent) = self.parent {
            let mailbox = MailboxKey::new(self.tenant, self.account, self.mailbox.id);
            inherit_acl(&mailbox, parent, tx)?;
        }
        if self.mailbox.subscribed {
            let subscribe = Subscribe {
                tenant: self.tenant,
                account: self.account,
                name: self.mailbox.name.clone(),
                subscribed: true,
            };
            subscribe.apply(tx)?;
        }
        Ok(Outcome::MailboxCreated { uid_validity })
    }
}

/// Renames a mailbox and its children. The INBOX cannot be renamed: RFC 9051 §6.3.6 asks for a new mailbox
/// and a move instead.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RenameMailbox {
    /// The account's tenant.
    pub tenant: TenantId,
    /// The account that owns the mailboxes.
    pub account: AccountId,
    /// The old name.
    pub from: MailboxName,
    /// The new name.
    pub to: MailboxName,
    /// The mailbox and all its descendants. The caller lists them, because a command cannot read a range.
    pub mailboxes: Vec<RenamedMailbox>,
    /// The value of the account's `list_modseq` when the caller listed the mailboxes. It detects mailboxes that were created,
    /// renamed or deleted since.
    pub list_modseq: ModSeq,
}

/// A mailbox that gets another name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenamedMailbox {
    /// The id of the mailbox, which the rename does not change.
    pub id: MailboxId,
    /// The mailbox's name before the rename.
    pub name: MailboxName,
}

impl RenameMailbox {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("mailboxes", self.mailboxes.len(), MAX_MAILBOXES)?;
        if self.from.is_inbox() {
            return Err(Rejected::NotPermitted("the INBOX cannot be renamed"));
        }

        let state_key = account_state(self.tenant, self.account);
        let mut account: AccountState = tx.get(&state_key, Rejected::NoSuchAccount)?;
        if account.list_modseq != self.list_modseq {
            return Err(Rejected::Stale("the list of mailboxes has changed"));
        }
        if self.mailboxes.is_empty() {
            return Err(Rejected::NoSuchMailbox);
        }
        let ids: BTreeSet<_> = self.mailboxes.iter().map(|renamed| renamed.id).collect();
        if ids.len() != self.mailboxes.len() {
            return Err(Rejected::Stale("a mailbox is listed twice"));
        }

        // All names are checked before the first is changed, so that the order of the list does not matter.
        let renamed = self
            .mailboxes
            .iter()
            .map(|renamed| self.prepare_rename(renamed, tx));
        let renamed: Vec<(MailboxKey, Mailbox)> = renamed.collect::<Result<_, _>>()?;
        for old in &self.mailboxes {
            tx.delete(name(self.tenant, self.account, &old.name));
        }
        for (key, row) in renamed {
            let mailbox = key.mailbox;
            tx.put(name(self.tenant, self.account, &row.name), &Named { mailbox })?;
            tx.put(key.mailbox(), &row)?;
        }

        record_list_change(self.tenant, self.account, &mut account, tx)?;
        notify_grantees(self.tenant, self.account, ids, tx)?;
        tx.put(state_key, &account)?;
        Ok(Outcome::Done)
    }

    /// Checks that one mailbox can be renamed, and returns its key and its record with the new name.
    fn prepare_rename(
        &self,
        old: &RenamedMailbox,
        tx: &Transaction<'_>,
    ) -> Result<(MailboxKey, Mailbox), Rejected> {
        let key = MailboxKey::new(self.tenant, self.account, old.id);
        let mut row: Mailbox = tx.get(&key.mailbox(), Rejected::NoSuchMailbox)?;
        if row.owner != self.account || row.name != old.name {
            return Err(Rejected::Stale("a mailbox has another name"));
        }

        let new = old.name.renamed(&self.from, &self.to);
        let new = new.ok_or(Rejected::NotPermitted(
            "a mailbox is not a child of the renamed one",
        ))?;
        row.name = new.map_err(|_| Rejected::TooLarge {
            what: "mailbox name",
            limit: MAX_MAILBOX_NAME_OCTETS,
        })?;
        if tx.exists(&name(self.tenant, self.account, &row.name))? {
            return Err(Rejected::Exists(Noun::Mailbox));
        }
        Ok((key, row))
    }
}

/// A precondition for a [`Batch`](super::Batch): changes nothing, but is rejected with [`Rejected::Stale`] if the mailbox has a
/// message without `\Deleted`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequireEmpty(pub MailboxKey);

impl RequireEmpty {
    pub(super) fn apply(&self, tx: &Transaction<'_>) -> Result<Outcome, Rejected> {
        let state = super::mailbox_state(&self.0, tx)?;
        if state.usage.messages != u64::from(state.deleted) {
            return Err(Rejected::Stale("the mailbox has messages"));
        }
        Ok(Outcome::Done)
    }
}

/// Deletes a mailbox, but not its child mailboxes. The messages are removed later, by [`Reap`](super::Reap). The INBOX cannot be
/// deleted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteMailbox {
    /// The mailbox to delete.
    pub mailbox: MailboxKey,
    /// The mailbox's name as the caller has read it. The command is `Stale` if the mailbox was renamed since.
    pub name: MailboxName,
}

impl DeleteMailbox {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        if self.name.is_inbox() {
            return Err(Rejected::NotPermitted("the INBOX cannot be deleted"));
        }

        let key = &self.mailbox;
        let account_key = account_state(key.tenant, key.account);
        let mut account: AccountState = tx.get(&account_key, Rejected::NoSuchAccount)?;
        let mailbox: Mailbox = tx.get(&key.mailbox(), Rejected::NoSuchMailbox)?;
        if mailbox.owner != key.account {
            return Err(Rejected::NoSuchMailbox);
        }
        if mailbox.name != self.name {
            return Err(Rejected::Stale("the mailbox has another name"));
        }

        record_list_change(key.tenant, key.account, &mut account, tx)?;
        notify_grantees(key.tenant, key.account, [key.mailbox], tx)?;
        let kept = find_kept_mailbox(key, tx)?;
        let usage = delete_mailbox(key, &mailbox.name, account.modseq, tx)?;
        if let Some(kept) = kept.filter(|_| usage.messages > 0) {
            tx.put(kept_mailbox_key(key), &kept)?;
        }

        account.usage = account.usage.minus(usage);
        account.mailboxes = account.mailboxes.saturating_sub(1);
        tx.put(account_key, &account)?;
        reduce_usage(key.tenant, usage, tx)?;
        Ok(Outcome::Done)
    }
}

/// Deletes the records of a mailbox, and leaves a tombstone if messages remain to be removed. Returns the mailbox's usage, which
/// the caller must subtract from account and tenant.
pub(super) fn delete_mailbox(
    key: &MailboxKey,
    text: &MailboxName,
    modseq: ModSeq,
    tx: &mut Transaction<'_>,
) -> Result<Usage, Rejected> {
    let mut state: MailboxState = tx.get(&key.state(), Rejected::NoSuchMailbox)?;

    tx.delete(name(key.tenant, key.account, text));
    tx.delete(key.mailbox());
    tx.delete(key.state());
    tx.delete(key.keywords());
    tx.delete(key.acl_key());
    tx.delete(key.recent_uid_key());
    tx.delete(metadata_key(key.tenant, key.account, Some(key.mailbox)));

    if state.usage.messages > 0 || state.vanished > 0 {
        let tombstone = MailboxTombstone {
            owner: key.account,
            messages: state.usage.messages,
            vanished: state.vanished,
        };
        tx.put(key.tombstone(), &tombstone)?;
        tx.notify(Change::Tombstone(key.tenant));
    }

    state.highest_modseq = modseq;
    tx.notify(Change::Mailbox(MailboxChange {
        tenant: key.tenant,
        mailbox: key.mailbox,
        state,
        what: MailboxEvent::Deleted,
    }));
    Ok(state.usage)
}

/// Adds a mailbox to an account. The mailbox starts at the account's current MODSEQ. The caller must write `account`.
pub(super) fn add_mailbox(
    tenant: TenantId,
    owner: AccountId,
    account: &mut AccountState,
    new: &NewMailbox,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    check_limit("mailboxes", account.mailboxes as usize + 1, MAX_MAILBOXES)?;
    let key = MailboxKey::new(tenant, owner, new.id);
    let name_key = name(tenant, owner, &new.name);
    if tx.exists(&name_key)? || tx.exists(&key.mailbox())? {
        return Err(Rejected::Exists(Noun::Mailbox));
    }

    let uid_validity = account.next_uid_validity;
    let next = uid_validity.next();
    account.next_uid_validity = next.ok_or(Rejected::NotPermitted("no UIDVALIDITY is left"))?;
    account.mailboxes = account.mailboxes.saturating_add(1);

    let row = Mailbox {
        name: new.name.clone(),
        owner,
        special_use: new.special_use,
        unused: false,
        created: tx.at,
    };
    let state = MailboxState {
        owner,
        uid_validity,
        uid_next: Uid::new(1),
        highest_modseq: account.modseq,
        usage: Usage::default(),
        unseen: 0,
        deleted: 0,
        vanished: 0,
        vanished_floor: ModSeq::default(),
    };

    tx.put(name_key, &Named { mailbox: new.id })?;
    tx.put(key.mailbox(), &row)?;
    tx.put(key.state(), &state)
}

/// Assigns the next MODSEQ to a change of an account's list of mailboxes, and notifies subscribers.
fn record_list_change(
    tenant: TenantId,
    owner: AccountId,
    account: &mut AccountState,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    account.modseq = next_modseq(account)?;
    account.list_modseq = account.modseq;
    tx.notify(Change::MailboxList {
        tenant,
        account: owner,
    });
    Ok(())
}

pub(super) fn next_modseq(account: &AccountState) -> Result<ModSeq, Rejected> {
    let next = account.modseq.next();
    next.ok_or_else(|| Rejected::broken("no MODSEQ is left"))
}
