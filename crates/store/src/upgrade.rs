//! Converts the records of a store from format 3 to the current format.
//!
//! Only this module knows the old records. The conversion runs before anything else reads the store, in batches that leave each
//! record either old or new. After a crash it runs again, and converts the records that are still old.

mod format3;

use std::collections::BTreeSet;

use message::id::MailboxId;

use self::format3::*;
use crate::{
    engine::{DiskUse, Engine, Group, Row, StoreError, Write, sequence},
    key::{
        Key, KeyPart, KeyRange, Keyspace, Table,
        directory::DOMAINS,
        mailbox::{ACCOUNT_STATES, MAILBOXES, MESSAGES, MailboxKey, STATES, TOMBSTONES, account_state},
        spool,
        trail::STEPS,
    },
    record::{
        self, Record,
        mailbox::{
            DocumentId, Flags, Keywords, MAX_MAILBOX_KEYWORDS, MailboxMessage, MailboxState, MessageSummary,
            Uid, derive_thread_id,
        },
        state::AccountState,
    },
    view::View,
};

/// How many records are converted in one batch.
const RECORDS_PER_BATCH: usize = 1000;
/// The progress of the conversion is logged after every this many records.
const RECORDS_PER_PROGRESS_LOG: u64 = 100_000;
/// The bytes written for each byte of old records: once to a journal, once to a table, and once when tables are merged.
const WRITE_AMPLIFICATION: u64 = 3;

/// The free bytes that the conversion of a store needs.
pub(crate) fn needed_octets(used: &DiskUse) -> u64 {
    let converted = [
        Keyspace::Directory,
        Keyspace::Spool,
        Keyspace::Mailbox,
        Keyspace::Trail,
    ];
    let spaces = used.spaces.iter().filter(|used| converted.contains(&used.space));
    spaces.map(|used| used.octets * WRITE_AMPLIFICATION).sum()
}

/// Converts all records of format 3. Records in the current format, and damaged records, stay unchanged.
pub fn upgrade(engine: &dyn Engine) -> Result<(), StoreError> {
    let mut upgrade = Upgrade { engine, converted: 0 };
    upgrade.convert_table(&ACCOUNT_STATES, |_, old: OldAccountState| old.into_current())?;
    upgrade.convert_table(&MAILBOXES, |_, old: OldMailbox| old.into_current())?;
    upgrade.convert_table(&STATES, |_, old: OldMailboxState| old.into_current())?;
    upgrade.convert_messages()?;
    upgrade.convert_table(&spool::MESSAGES, |id, old: OldSpoolMessage| old.into_current(id))?;
    upgrade.convert_table(&DOMAINS, |_, old: OldDomain| old.into_current())?;
    upgrade.convert_table(&spool::RECIPIENTS, |_, old: OldSpoolRecipient| old.into_current())?;
    upgrade.convert_table(&STEPS, |_, old: OldTrailStep| old.into_current())?;
    upgrade.delete_old_delivery_records()?;

    // Rewrite the sequence number with a sync, which makes all earlier batches durable too.
    let sequence = engine.get(&sequence::key())?;
    engine.write(Group::new(vec![(sequence::key(), sequence)], true))?;
    tracing::info!(target: "angarium::store", records = upgrade.converted, "the store has the current format");
    Ok(())
}

struct Upgrade<'u> {
    engine: &'u dyn Engine,
    converted: u64,
}

impl Upgrade<'_> {
    fn view(&self) -> View {
        self.engine.snapshot().into()
    }

    fn get<R: Record>(&self, key: &Key) -> Result<Option<R>, StoreError> {
        let octets = self.engine.get(key)?;
        Ok(octets.and_then(|octets| record::decode(&octets).ok()))
    }

    /// Converts the records of a table one by one.
    fn convert_table<I: KeyPart, O: Record, R: Record>(
        &mut self,
        table: &Table<I, R>,
        convert: impl Fn(I, O) -> R,
    ) -> Result<(), StoreError> {
        for prefix in table.prefixes(&self.view(), None)? {
            let view = self.view();
            let rows = &mut view.rows(KeyRange::prefix(table.space, prefix));
            self.convert_rows(table, rows, |_, rows| {
                let rows = rows.into_iter();
                rows.map(|(key, id, old)| encode_as_write(key, &convert(id, old)))
                    .collect()
            })?;
        }
        Ok(())
    }

    /// Converts the old records among these rows, page by page.
    fn convert_rows<I: KeyPart, O: Record, R>(
        &mut self,
        table: &Table<I, R>,
        rows: &mut dyn Iterator<Item = Result<Row, StoreError>>,
        convert: impl Fn(&Self, Vec<(Key, I, O)>) -> Result<Vec<Write>, StoreError>,
    ) -> Result<(), StoreError> {
        loop {
            let page: Vec<Row> = (&mut *rows).take(RECORDS_PER_BATCH).collect::<Result<_, _>>()?;
            let old = page.iter().filter_map(|(key, value)| {
                let (_, id) = table.parse(key)?;
                Some((Key::new(table.space, &**key), id, record::decode(value).ok()?))
            });
            let old: Vec<_> = old.collect();
            let reported = self.converted / RECORDS_PER_PROGRESS_LOG;
            self.converted += old.len() as u64;
            if !old.is_empty() {
                self.engine.write(Group::new(convert(self, old)?, false))?;
            }
            if self.converted / RECORDS_PER_PROGRESS_LOG > reported {
                tracing::info!(target: "angarium::store", records = self.converted, "converting the store");
            }
            if page.len() < RECORDS_PER_BATCH {
                return Ok(());
            }
        }
    }

    fn convert_messages(&mut self) -> Result<(), StoreError> {
        let view = self.view();
        // Collect the mailboxes from three tables, so that a mailbox and its owner are found even if one of its records is
        // damaged.
        let mut mailboxes = BTreeSet::new();
        for row in STATES.records_of_all_tenants(&view)? {
            let (tenant, id, state) = row?;
            mailboxes.insert(MailboxKey::new(tenant, state.owner, id));
        }
        for row in MAILBOXES.records_of_all_tenants(&view)? {
            let (tenant, id, mailbox) = row?;
            mailboxes.insert(MailboxKey::new(tenant, mailbox.owner, id));
        }
        for row in TOMBSTONES.records_of_all_tenants(&view)? {
            let (tenant, id, rest) = row?;
            mailboxes.insert(MailboxKey::new(tenant, rest.owner, id));
        }

        for keys in mailboxes {
            let view = self.view();
            let rows = &mut view.rows(keys.range_in(&MESSAGES));
            self.convert_rows(&MESSAGES, rows, |upgrade, rows| {
                upgrade.convert_mailbox_page(&keys, rows)
            })?;
        }
        Ok(())
    }

    /// Converts a page of one mailbox's messages. The returned writes also update the counters, so both go into the same batch.
    fn convert_mailbox_page(
        &self,
        keys: &MailboxKey,
        rows: Vec<(Key, (MailboxId, Uid), OldMailboxMessage)>,
    ) -> Result<Vec<Write>, StoreError> {
        let account_key = account_state(keys.tenant, keys.account);
        // The counters of mailbox and account may be missing: because they were deleted, or because they are damaged.
        let mut state: Option<MailboxState> = self.get(&keys.state())?;
        let mut account: Option<AccountState> = self.get(&account_key)?;
        let mut keywords: Keywords = self.get(&keys.keywords())?.unwrap_or_default();
        let is_deleted = state.is_none() && self.engine.get(&keys.mailbox())?.is_none();

        let mut writes = Vec::with_capacity(2 * rows.len() + 3);
        for (key, (_, uid), old) in rows {
            let flags = Flags::new(old.flags.system, old.flags.keywords);
            // Format 3 had no limit on a mailbox's keywords. Keywords beyond today's limit are lost.
            if keywords.all().len() + flags.keywords().len() <= MAX_MAILBOX_KEYWORDS {
                keywords.add(&flags);
            }

            let mut document = DocumentId::new(uid.get());
            if let Some(account) = &mut account {
                document = account.next_document;
                account.next_document = document.next().unwrap_or(document);
            }
            if let Some(state) = &mut state {
                state.deleted += u32::from(flags.system.deleted());
            }

            let message = MailboxMessage {
                message: old.message,
                other_blob: old.blob.id_if_different_from(old.message),
                size: old.size,
                flags: keywords.numbers(&flags),
                internal_date: old.internal_date,
                appended: old.appended,
                modseq: old.modseq,
                document,
                thread: derive_thread_id(old.message),
                saved_after: 0,
            };
            let summary = MessageSummary {
                prefix: old.prefix,
                parsed: old.parsed,
                summary: None,
            };
            writes.push(encode_as_write(key, &message)?);
            writes.push(encode_as_write(keys.summary(uid), &summary)?);
        }

        if let Some(state) = state {
            writes.push(encode_as_write(keys.state(), &state)?);
        }
        if !is_deleted && !keywords.all().is_empty() {
            writes.push(encode_as_write(keys.keywords(), &keywords)?);
        }
        if let Some(account) = account {
            writes.push(encode_as_write(account_key, &account)?);
        }
        Ok(writes)
    }

    /// Deletes the records by which format 3 recognised repeated deliveries. The delivery history of the messages does that
    /// now.
    fn delete_old_delivery_records(&self) -> Result<(), StoreError> {
        let view = self.view();
        let mut keys = OLD_APPENDED.keys(&view)?.peekable();
        while keys.peek().is_some() {
            let page = keys.by_ref().take(RECORDS_PER_BATCH).map(|key| Ok((key?, None)));
            let deletions = page.collect::<Result<_, StoreError>>()?;
            self.engine.write(Group::new(deletions, false))?;
        }
        Ok(())
    }
}

fn encode_as_write<R: Record>(key: Key, row: &R) -> Result<Write, StoreError> {
    let octets = record::encode(row).map_err(|error| StoreError::Unreadable(error.to_string()))?;
    Ok((key, Some(octets)))
}
