//! Rebuilds mailboxes from their messages.

use std::collections::BTreeMap;

use bytes::Bytes;
use invariant::Invariant;
use message::id::{AccountId, MailboxId, TenantId};

use super::{Rebuild, unexpected_error};
use crate::{
    engine::StoreError,
    key::{
        Key, KeyRange, PREFIX_OCTETS,
        blob::{BLOBS, blob as blob_key},
        directory::ACCOUNTS,
        mailbox::{
            self, ACCOUNT_STATES, ACLS, KEYWORDS, MAILBOX_METADATA, MAILBOXES, MESSAGES, MailboxKey, NAMES,
            RECENT_MARKS, STATES, TOMBSTONES,
        },
    },
    record::{
        blob::BlobRow,
        mailbox::{
            ChangeMark, DocumentId, Keywords, Mailbox, MailboxMessage, MailboxName, MailboxState,
            MessageSummary, ModSeq, Named, Parsed, StoredFlags, Uid, derive_thread_id,
        },
        state::{AccountState, Usage},
    },
};

/// The prefix of the new name that a mailbox gets if its name is lost.
const RECOVERED_NAME_PREFIX: &str = "Recovered-";

/// The empty placeholder that a message gets if its summary, the record with its added and cached header fields, is lost.
const NO_SUMMARY: MessageSummary = MessageSummary {
    prefix: Bytes::new(),
    parsed: Parsed::Whole,
    summary: None,
};

/// The totals that are computed from the messages of a mailbox.
#[derive(Default)]
struct MailboxTotals {
    usage: Usage,
    unseen: u32,
    deleted: u32,
    last: Uid,
    newest: ModSeq,
    next_document: DocumentId,
}

impl Rebuild<'_> {
    /// Recreates each mailbox of which only the name, the counters or messages are left.
    pub(super) fn recover_mailboxes(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in NAMES.records_of_all_tenants(&view)? {
            let (tenant, (account, name), row) = row?;
            self.delete(mailbox::name(tenant, account, &name))?;
            self.ensure_mailbox(MailboxKey::new(tenant, account, row.mailbox), Some(name))?;
        }
        for row in STATES.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.ensure_mailbox(MailboxKey::new(tenant, row.owner, id), None)?;
        }
        for key in MESSAGES.keys(&view)? {
            let key = key?;
            let mailbox_key = MAILBOXES.related_key(&key);
            let Some((tenant, id)) = MAILBOXES.parse(&mailbox_key.bytes) else {
                continue;
            };
            if self.has(&mailbox_key)? || self.has(&mailbox::tombstone(tenant, id))? {
                continue;
            }
            match self.find_only_account_in_partition(&mailbox_key)? {
                Some(owner) => self.ensure_mailbox(MailboxKey::new(tenant, owner, id), None)?,
                // The account that owned this record's mailbox is unknown, so drop the record. `recover_orphaned_messages` later
                // recovers the message from its data.
                None => self.delete(key)?,
            }
        }
        self.remove_records_without_owner(&KEYWORDS, &MAILBOXES)?;
        self.remove_records_without_owner(&ACLS, &MAILBOXES)?;
        self.remove_records_without_owner(&MAILBOX_METADATA, &MAILBOXES)?;
        // A mailbox whose counters are lost may reuse UIDs under a new UIDVALIDITY. So delete its record of the highest UID that
        // was reported as `\Recent`.
        self.remove_records_without_owner(&RECENT_MARKS, &STATES)
    }

    /// Guesses the account that owns a record. Keys contain a partition number that is derived from the account. If exactly one
    /// account is in the partition of `key`, that account is returned.
    pub(super) fn find_only_account_in_partition(&self, key: &Key) -> Result<Option<AccountId>, StoreError> {
        let accounts = ACCOUNT_STATES.related_key(key).bytes;
        let accounts = KeyRange::prefix(
            ACCOUNT_STATES.space,
            accounts
                .get(..PREFIX_OCTETS)
                .expect_or_default("the caller has parsed the key"),
        );
        let accounts = ACCOUNT_STATES.page(&self.view(), accounts, 2)?;
        Ok(match accounts.rows.as_slice() {
            [(id, _)] => Some(*id),
            _ => None,
        })
    }

    fn ensure_mailbox(&self, keys: MailboxKey, name: Option<MailboxName>) -> Result<(), StoreError> {
        if self.has(&keys.mailbox())? {
            return Ok(());
        }
        let name = name.map_or_else(|| recovered_name(keys.mailbox), Ok)?;
        let owner = self.account_label(keys.tenant, keys.account)?;
        (self.lost)(format!("the record of mailbox {name} of {owner}"));
        self.put(&keys.mailbox(), &new_mailbox(name, keys))
    }

    pub(super) fn rebuild_mailboxes(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in BLOBS.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.put(&blob_key(tenant, id), &BlobRow { refs: 0, ..row })?;
        }
        for row in MAILBOXES.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            let keys = MailboxKey::new(tenant, row.owner, id);
            if !self.has(&keys.state())? {
                let name = &row.name;
                let owner = self.account_label(tenant, row.owner)?;
                (self.lost)(format!(
                    "the UIDVALIDITY of mailbox {name} of {owner}: clients read it again"
                ));
            }
            self.rebuild_mailbox(keys, row)?;
        }
        for row in TOMBSTONES.records_of_all_tenants(&view)? {
            let (tenant, id, row) = row?;
            self.purge_deleted_mailbox(&MailboxKey::new(tenant, row.owner, id))?;
        }
        Ok(())
    }

    /// Computes the counters and the name index of a mailbox, and adds its usage to its account and its tenant.
    fn rebuild_mailbox(&self, keys: MailboxKey, mut row: Mailbox) -> Result<(), StoreError> {
        let tenant = keys.tenant;
        let account = keys.account;
        let owner = self.account_label(tenant, account)?;
        if self.has(&mailbox::name(tenant, account, &row.name))? {
            let taken = &row.name;
            let name = recovered_name(keys.mailbox)?;
            (self.lost)(format!(
                "which of two mailboxes of {owner} is {taken}: the other one is {name} now"
            ));
            row.name = name;
        }

        let found = self.rebuild_messages(keys, &format!("mailbox {} of {owner}", row.name))?;
        let newest = found.newest.max(ModSeq::new(1));
        let state: Option<MailboxState> = self.get(&keys.state())?;
        let mut uid_validity = state.map(|state| state.uid_validity);

        // Raise the account's counters above all values that the mailbox uses. A mailbox without counters gets a new
        // UIDVALIDITY.
        let account_key = mailbox::account_state(tenant, account);
        self.update(&account_key, |account: &mut AccountState| {
            let own = *uid_validity.get_or_insert(account.next_uid_validity);
            let next = own.next().unwrap_or(own);
            account.next_uid_validity = account.next_uid_validity.max(next);
            account.modseq = account.modseq.max(newest);
            account.usage = account.usage.plus(found.usage);
            account.mailboxes += 1;
            account.next_document = account.next_document.max(found.next_document);
        })?;
        self.update_tenant_counters(tenant, |tenant| tenant.usage = tenant.usage.plus(found.usage))?;

        let next = found.last.next().unwrap_or(found.last);
        let state = MailboxState {
            owner: account,
            uid_validity: uid_validity.unwrap_or_default(),
            uid_next: state.map_or(next, |state| state.uid_next.max(next)),
            highest_modseq: newest,
            usage: found.usage,
            unseen: found.unseen,
            deleted: found.deleted,
            vanished: 0,
            vanished_floor: newest,
        };
        self.put(&keys.state(), &state)?;
        self.put(&keys.mailbox(), &row)?;
        let mailbox = keys.mailbox;
        self.put(&mailbox::name(tenant, account, &row.name), &Named { mailbox })
    }

    /// Repairs and counts the messages of a mailbox. Messages without data are deleted. `shown` names the mailbox in reports.
    fn rebuild_messages(&self, keys: MailboxKey, shown: &str) -> Result<MailboxTotals, StoreError> {
        let keywords: Keywords = self.get(&keys.keywords())?.unwrap_or_default();
        let mut found = MailboxTotals::default();
        let mut lost_keywords = 0;
        for message in MESSAGES.records(&self.view(), keys.range_in(&MESSAGES)) {
            let ((_, uid), mut message) = message?;
            found.last = uid;
            let next_document = message.document.next().unwrap_or(message.document);
            found.next_document = found.next_document.max(next_document);

            let summary: Option<MessageSummary> = self.get(&keys.summary(uid))?;
            let added = summary.as_ref().map(|summary| summary.prefix.len() as u64);
            let octets = added.map(|added| message.size.saturating_sub(added));
            let Some(octets) = self.add_blob_reference(keys.tenant, message.blob(), octets)? else {
                (self.lost)(format!("message {uid} in {shown}"));
                self.delete(keys.message(uid))?;
                self.delete(keys.summary(uid))?;
                continue;
            };

            // Repair the message's record: drop keywords that are missing from the mailbox's list of keywords. If the record with
            // the header lines that were added at delivery (the summary) is lost, also correct the message's size.
            let known = keywords.numbers(&keywords.flags(&message.flags));
            if summary.is_none() || known != message.flags {
                lost_keywords += u32::from(known != message.flags);
                message.flags = known;
                message.size = octets.saturating_add(added.unwrap_or(0));
                self.put(&keys.message(uid), &message)?;
            }
            if summary.is_none() {
                (self.lost)(format!("the Return-Path of message {uid} in {shown}"));
                self.put(&keys.summary(uid), &NO_SUMMARY)?;
            }

            found.usage = found.usage.plus(Usage::of_message(message.size));
            found.unseen += u32::from(message.flags.system.unseen());
            found.deleted += u32::from(message.flags.system.deleted());
            found.newest = found.newest.max(message.modseq);
            if message.modseq != message.appended {
                self.put(&keys.changed(message.modseq, uid), &ChangeMark)?;
            }
        }
        if lost_keywords > 0 {
            (self.lost)(format!("the keywords of {lost_keywords} messages in {shown}"));
        }
        Ok(found)
    }

    fn purge_deleted_mailbox(&self, keys: &MailboxKey) -> Result<(), StoreError> {
        for message in MESSAGES.records(&self.view(), keys.range_in(&MESSAGES)) {
            let ((_, uid), message) = message?;
            let blob = blob_key(keys.tenant, message.blob());
            if self.get(&blob)?.is_some_and(|row: BlobRow| row.refs == 0) {
                self.delete(blob)?;
            }
            self.delete(keys.message(uid))?;
            self.delete(keys.summary(uid))?;
        }
        self.delete(keys.tombstone())
    }

    /// Puts messages that nothing refers to into the INBOX of a new account, one such account for each tenant.
    pub(super) fn recover_orphaned_messages(&self) -> Result<(), StoreError> {
        let mut found: BTreeMap<TenantId, (MailboxKey, Uid)> = BTreeMap::new();
        for row in BLOBS.records_of_all_tenants(&self.view())? {
            let (tenant, id, row) = row?;
            if row.refs > 0 {
                continue;
            }
            let first = MailboxKey::new(tenant, id.id().into(), id.id().into());
            let (keys, uid) = found.entry(tenant).or_insert((first, Uid::default()));
            *uid = uid.next().unwrap_or(*uid);
            let modseq = ModSeq::new(uid.get().into());
            let message = MailboxMessage {
                message: id.id().into(),
                other_blob: None,
                size: row.octets,
                flags: StoredFlags::default(),
                internal_date: id.id().timestamp(),
                appended: modseq,
                modseq,
                document: DocumentId::new(uid.get()),
                thread: derive_thread_id(id.id().into()),
                saved_after: 0,
            };
            self.put(&keys.message(*uid), &message)?;
            self.put(&keys.summary(*uid), &NO_SUMMARY)?;
        }

        for (tenant, (keys, messages)) in found {
            let account = self.new_account(tenant, keys.account, None)?;
            let address = &account.address;
            (self.lost)(format!(
                "the mailboxes of {messages} messages: they are in account {address} now"
            ));
            self.rebuild_account(tenant, keys.account, account)?;
            self.rebuild_mailbox(keys, new_mailbox(MailboxName::inbox(), keys))?;
        }
        Ok(())
    }

    /// Gives an INBOX to each account that lacks one, because such an account could not receive mail.
    pub(super) fn ensure_inboxes(&self) -> Result<(), StoreError> {
        let view = self.view();
        for row in ACCOUNTS.records_of_all_tenants(&view)? {
            let (tenant, account, _) = row?;
            let inbox = MailboxName::inbox();
            let name = mailbox::name(tenant, account, &inbox);
            if self.has(&name)? {
                continue;
            }
            // The INBOX is created before all other mailboxes, so the first mailbox that lost its name is probably the INBOX.
            let recovered = mailbox::name(
                tenant,
                account,
                &MailboxName::new(RECOVERED_NAME_PREFIX).map_err(unexpected_error)?,
            );
            let recovered = NAMES.page(&view, recovered.into_range(), 1)?.rows;
            let Some(((_, old), named)) = recovered.first() else {
                let keys = MailboxKey::new(tenant, account, account.id().into());
                self.rebuild_mailbox(keys, new_mailbox(inbox, keys))?;
                continue;
            };
            self.delete(mailbox::name(tenant, account, old))?;
            self.put(&name, named)?;
            let keys = MailboxKey::new(tenant, account, named.mailbox);
            self.update(&keys.mailbox(), |row: &mut Mailbox| row.name = inbox)?;
        }
        Ok(())
    }
}

fn new_mailbox(name: MailboxName, keys: MailboxKey) -> Mailbox {
    Mailbox {
        name,
        owner: keys.account,
        special_use: None,
        unused: false,
        created: keys.mailbox.id().timestamp(),
    }
}

fn recovered_name(mailbox: MailboxId) -> Result<MailboxName, StoreError> {
    MailboxName::new(&format!("{RECOVERED_NAME_PREFIX}{mailbox}")).map_err(unexpected_error)
}
