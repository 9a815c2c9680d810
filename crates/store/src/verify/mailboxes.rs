//! Checks mailboxes with their properties and messages.

use message::id::{MailboxId, TenantId};

use super::{StopReason, StoreCheck};
use crate::{
    key::{
        Key, TableId, blob,
        mailbox::{
            self, ACCOUNT_METADATA, ACCOUNT_STATES, ACLS, CHANGED, KEYWORDS, MAILBOX_METADATA, MAILBOXES,
            MailboxKey, NAMES, RECENT_MARKS, SHARED, STATES, SUBSCRIPTIONS, SUMMARIES, TOMBSTONES, VANISHED,
        },
        people::PROFILES,
        script::{self, MAIL_RULES, SCRIPT_LISTS, SCRIPTS},
    },
    read::undamaged,
    record::{
        blob::BlobRow,
        mailbox::{
            DocumentId, Keywords, MailboxMessage, MailboxState, MailboxTombstone, MessageSummary, ModSeq, Uid,
        },
        people::ANYONE,
        state::{AccountState, Usage},
    },
};

const DELETED_COUNTS_LABEL: &str = "numbers of messages with \\Deleted";

/// The facts about a mailbox that are needed to check its messages.
#[derive(Clone, Copy)]
pub(super) struct MailboxContext {
    key: MailboxKey,
    /// The counters of the mailbox; `None` if the mailbox was deleted.
    state: Option<MailboxState>,
    /// The number of keywords that the mailbox knows.
    keywords: usize,
    /// The next document id that the mailbox's account will assign.
    next_document: DocumentId,
    /// The MODSEQ with which the previously checked message was appended.
    newest: ModSeq,
}

impl StoreCheck<'_> {
    pub(super) fn check_mailboxes(&mut self) -> Result<(), StopReason> {
        self.check_table(&ACCOUNT_STATES, |check, key, tenant, _, row| {
            check.count_in_checksum("accounts", key, -1);
            check.subtract_stored("numbers of mailboxes", key, row.mailboxes);
            check.add_usage("usages of accounts", key, row.usage, -1);
            check.add_usage("usages of tenants", &mailbox::tenant_state(tenant), row.usage, 1);
            Ok(())
        })?;
        self.check_table(&NAMES, |check, key, tenant, (account, _), row| {
            check.add_to_checksum("names of mailboxes", key, &row.mailbox, -1);
            check.count_in_checksum(
                "numbers of mailboxes",
                &mailbox::account_state(tenant, account),
                1,
            );
            Ok(())
        })?;
        self.check_table(&MAILBOXES, |check, key, tenant, id, row| {
            let keys = MailboxKey::new(tenant, row.owner, id);
            check.report_unless(key, keys.mailbox() == *key, "the mailbox has another owner");
            check.add_to_checksum(
                "names of mailboxes",
                &mailbox::name(tenant, row.owner, &row.name),
                &id,
                1,
            );
            check.count_in_checksum("mailboxes", &keys.state(), 1);
            Ok(())
        })?;
        self.check_table(&STATES, |check, key, tenant, _, row| {
            let account_key = mailbox::account_state(tenant, row.owner);
            check.count_in_checksum("mailboxes", key, -1);
            check.subtract_stored("numbers of unseen messages", key, row.unseen);
            check.subtract_stored(DELETED_COUNTS_LABEL, key, row.deleted);
            check.subtract_stored("numbers of expunged messages", key, row.vanished);
            check.add_usage("usages of mailboxes", key, row.usage, -1);
            check.add_usage("usages of accounts", &account_key, row.usage, 1);
            if let Some(account) = undamaged::<AccountState>(check.view, &account_key)? {
                let is_behind =
                    row.highest_modseq <= account.modseq && row.uid_validity < account.next_uid_validity;
                check.report_unless(key, is_behind, "MODSEQ or UIDVALIDITY is ahead of the account's");
            }
            Ok(())
        })?;
        self.check_table(&KEYWORDS, |check, key, tenant, _, _| {
            let is_there = check
                .find_mailbox(tenant, key)?
                .is_some_and(|owner| owner.state.is_some());
            check.report_unless(key, is_there, "the mailbox does not exist");
            Ok(())
        })?;
        self.check_table(&TOMBSTONES, |check, key, _, _, row| {
            check.subtract_stored("numbers of deleted messages", key, row.messages);
            check.subtract_stored("numbers of expunged messages", key, row.vanished);
            Ok(())
        })
    }

    pub(super) fn check_properties(&mut self) -> Result<(), StopReason> {
        self.check_scripts()?;
        self.check_table(&SUBSCRIPTIONS, |check, key, _, _, _| {
            check.require_owner(key, &ACCOUNT_STATES)
        })?;
        self.check_table(&PROFILES, |check, key, _, _, _| {
            check.require_owner(key, &ACCOUNT_STATES)
        })?;
        self.check_table(&ACCOUNT_METADATA, |check, key, _, _, _| {
            check.require_owner(key, &ACCOUNT_STATES)
        })?;
        self.check_table(&MAILBOX_METADATA, |check, key, _, _, _| {
            check.require_owner(key, &STATES)
        })?;
        self.check_table(&RECENT_MARKS, |check, key, _, _, _| {
            check.require_owner(key, &STATES)
        })?;
        // Check that the ACLs of mailboxes match the accounts' indexes of mailboxes shared with them. Entries for deleted
        // accounts and mailboxes may be left on both sides, so they are skipped.
        self.check_table(&ACLS, |check, key, tenant, _, row| {
            for grantee in row.0.into_keys() {
                if grantee == ANYONE || check.view.has(&mailbox::account_state(tenant, grantee))? {
                    check.add_to_checksum("indexes of shared mailboxes", key, &grantee, 1);
                }
            }
            check.require_owner(key, &STATES)
        })?;
        self.check_table(&SHARED, |check, key, tenant, grantee, row| {
            for (owner, id) in row.0 {
                let keys = MailboxKey::new(tenant, owner, id);
                if check.view.has(&keys.state())? {
                    check.add_to_checksum("indexes of shared mailboxes", &keys.acl_key(), &grantee, -1);
                }
            }
            if grantee == ANYONE {
                return Ok(());
            }
            check.require_owner(key, &ACCOUNT_STATES)
        })
    }

    fn check_scripts(&mut self) -> Result<(), StopReason> {
        self.check_table(&MAIL_RULES, |check, key, _, _, _| {
            check.require_owner(key, &ACCOUNT_STATES)
        })?;
        self.check_table(&SCRIPT_LISTS, |check, key, _, _, row| {
            row.names
                .iter()
                .for_each(|name| check.add_to_checksum("lists of scripts", key, name, 1));
            check.require_owner(key, &ACCOUNT_STATES)
        })?;
        self.check_table(&SCRIPTS, |check, _, tenant, (account, name), _| {
            check.add_to_checksum(
                "lists of scripts",
                &script::script_list_key(tenant, account),
                &name,
                -1,
            );
            Ok(())
        })
    }

    /// Reports a record whose account or mailbox has no record in the table `owners`.
    pub(super) fn require_owner(&mut self, key: &Key, owners: &TableId) -> Result<(), StopReason> {
        let exists = self.view.has(&owners.related_key(key))?;
        self.report_unless(key, exists, "its account or mailbox does not exist");
        Ok(())
    }

    pub(super) fn check_message(
        &mut self,
        key: &Key,
        tenant: TenantId,
        (_, uid): (MailboxId, Uid),
        row: MailboxMessage,
    ) -> Result<(), StopReason> {
        self.count_reference(tenant, row.blob());
        let Some(owner) = self.find_mailbox(tenant, key)? else {
            return Ok(());
        };

        let summary_key = owner.key.summary(uid);
        self.count_in_checksum("summaries of messages", &summary_key, 1);
        let summary: Option<MessageSummary> = undamaged(self.view, &summary_key)?;
        let blob: Option<BlobRow> = undamaged(self.view, &blob::blob(tenant, row.blob()))?;
        if let Some((summary, blob)) = summary.zip(blob) {
            let size = blob.octets.saturating_add(summary.prefix.len() as u64);
            self.report_unless(key, row.size == size, "the message has another size");
        }

        if row.modseq != row.appended {
            let entry = owner.key.changed(row.modseq, uid);
            self.count_in_checksum("entries of the index of changed messages", &entry, 1);
        }

        // A message with a higher UID was normally appended at a higher MODSEQ. The exception is a migration from another server,
        // which may insert a message with a low UID later. The migration then raises the mailbox's `vanished_floor` to that
        // message's MODSEQ, by which the exception is recognised here.
        let was_placed = owner
            .state
            .is_none_or(|state| owner.newest <= state.vanished_floor);
        let is_newer = owner.newest < row.appended || was_placed;
        self.report_unless(key, is_newer, "MODSEQ at append does not grow with the UID");
        self.mailbox = Some(MailboxContext {
            newest: row.appended,
            ..owner
        });

        let Some(state) = owner.state else {
            self.count_in_checksum("numbers of deleted messages", &owner.key.tombstone(), 1);
            return Ok(());
        };
        let is_behind = uid < state.uid_next && row.modseq <= state.highest_modseq;
        self.report_unless(key, is_behind, "UID or MODSEQ is ahead of the mailbox's");
        let is_numbered = row
            .flags
            .keywords()
            .last()
            .is_none_or(|&last| usize::from(last) < owner.keywords);
        self.report_unless(key, is_numbered, "the message has an unknown keyword");
        let is_counted = row.document < owner.next_document;
        self.report_unless(key, is_counted, "the document id is ahead of the account's");
        let unseen = row.flags.system.unseen();
        let deleted = row.flags.system.deleted();
        self.count_in_checksum("numbers of unseen messages", &owner.key.state(), unseen.into());
        self.count_in_checksum(DELETED_COUNTS_LABEL, &owner.key.state(), deleted.into());
        self.add_usage(
            "usages of mailboxes",
            &owner.key.state(),
            Usage::of_message(row.size),
            1,
        );
        Ok(())
    }

    pub(super) fn check_message_indexes(&mut self) -> Result<(), StopReason> {
        self.check_table(&SUMMARIES, |check, key, _, _, _| {
            check.count_in_checksum("summaries of messages", key, -1);
            Ok(())
        })?;
        self.check_table(&CHANGED, |check, key, _, _, _| {
            check.count_in_checksum("entries of the index of changed messages", key, -1);
            Ok(())
        })?;
        self.check_table(&VANISHED, |check, key, tenant, _, row| {
            let mut last = Uid::default();
            let is_ascending = row.runs.iter().all(|&(first, end)| {
                let is_next = last < first && first <= end;
                last = end;
                is_next
            });
            check.report_unless(key, is_ascending, "the UIDs are not in order");
            if let Some(MailboxContext { key, state, .. }) = check.find_mailbox(tenant, key)? {
                let counter = if state.is_some() {
                    key.state()
                } else {
                    key.tombstone()
                };
                check.count_in_checksum("numbers of expunged messages", &counter, 1);
            }
            Ok(())
        })
    }

    /// Looks up the mailbox of a record whose key begins with a mailbox id, and reports the record if that mailbox does not
    /// exist.
    fn find_mailbox(&mut self, tenant: TenantId, key: &Key) -> Result<Option<MailboxContext>, StopReason> {
        let state_key = STATES.related_key(key);
        let Some((_, id)) = STATES.parse(&state_key.bytes) else {
            return Ok(None);
        };
        if let Some(owner) = self
            .mailbox
            .filter(|owner| owner.key.mailbox == id && owner.key.tenant == tenant)
        {
            return Ok(Some(owner));
        }

        let state: Option<MailboxState> = undamaged(self.view, &state_key)?;
        let account = match state {
            Some(state) => Some(state.owner),
            None => undamaged(self.view, &mailbox::tombstone(tenant, id))?
                .map(|rest: MailboxTombstone| rest.owner),
        };
        self.report_unless(key, account.is_some(), "the mailbox does not exist");
        let Some(account) = account else {
            self.mailbox = None;
            return Ok(None);
        };

        let keywords: Option<Keywords> = undamaged(self.view, &KEYWORDS.related_key(key))?;
        let counters: Option<AccountState> = undamaged(self.view, &mailbox::account_state(tenant, account))?;
        self.mailbox = Some(MailboxContext {
            key: MailboxKey::new(tenant, account, id),
            state,
            next_document: counters.unwrap_or_default().next_document,
            keywords: keywords.map_or(0, |keywords| keywords.all().len()),
            newest: ModSeq::default(),
        });
        Ok(self.mailbox)
    }
}
