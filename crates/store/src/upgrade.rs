//! Converts the records of a store of the previous format, 3.
//!
//! Only this module knows them. It runs before anything else reads the store, in batches that leave each record
//! either old or new. After a crash it runs again, and converts what is still old.

mod format3;

use std::collections::BTreeSet;

use message::id::MailboxId;

use self::format3::*;
use crate::{
    engine::{DiskUse, Engine, Group, Row, StoreError, Write},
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
            Uid, own_thread,
        },
        state::AccountState,
    },
    sequence,
    view::View,
};

/// Records converted in one batch.
const PAGE: usize = 1000;
/// After so many records the log tells how far the conversion is.
const REPORT_EVERY: u64 = 100_000;
/// Octets written for each octet of the old records: to a journal, to a table, and when tables are merged.
const WRITES: u64 = 3;

/// Octets of free space that a conversion needs.
pub(crate) fn needed_octets(used: &DiskUse) -> u64 {
    let converted = [
        Keyspace::Directory,
        Keyspace::Spool,
        Keyspace::Mailbox,
        Keyspace::Trail,
    ];
    let spaces = used.spaces.iter().filter(|used| converted.contains(&used.space));
    spaces.map(|used| used.octets * WRITES).sum()
}

/// Converts all old records. New ones stay as they are, and so do damaged ones.
pub fn upgrade(engine: &dyn Engine) -> Result<(), StoreError> {
    let mut upgrade = Upgrade { engine, converted: 0 };
    upgrade.table(&ACCOUNT_STATES, |_, old: OldAccountState| old.converted())?;
    upgrade.table(&MAILBOXES, |_, old: OldMailbox| old.converted())?;
    upgrade.table(&STATES, |_, old: OldMailboxState| old.converted())?;
    upgrade.messages()?;
    upgrade.table(&spool::MESSAGES, |id, old: OldSpoolMessage| old.converted(id))?;
    upgrade.table(&DOMAINS, |_, old: OldDomain| old.converted())?;
    upgrade.table(&spool::RECIPIENTS, |_, old: OldSpoolRecipient| old.converted())?;
    upgrade.table(&STEPS, |_, old: OldTrailStep| old.converted())?;
    upgrade.delete_appended()?;
    // Makes everything durable.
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
    fn table<I: KeyPart, O: Record, R: Record>(
        &mut self,
        table: &Table<I, R>,
        convert: impl Fn(I, O) -> R,
    ) -> Result<(), StoreError> {
        for prefix in table.prefixes(&self.view(), None)? {
            let view = self.view();
            let rows = &mut view.rows(KeyRange::prefix(table.space, prefix));
            self.convert(table, rows, |_, rows| {
                let rows = rows.into_iter();
                rows.map(|(key, id, old)| write(key, &convert(id, old))).collect()
            })?;
        }
        Ok(())
    }

    /// Converts the old records among these rows, page by page.
    fn convert<I: KeyPart, O: Record, R>(
        &mut self,
        table: &Table<I, R>,
        rows: &mut dyn Iterator<Item = Result<Row, StoreError>>,
        convert: impl Fn(&Self, Vec<(Key, I, O)>) -> Result<Vec<Write>, StoreError>,
    ) -> Result<(), StoreError> {
        loop {
            let page: Vec<Row> = (&mut *rows).take(PAGE).collect::<Result<_, _>>()?;
            let old = page.iter().filter_map(|(key, value)| {
                let (_, id) = table.parse(key)?;
                Some((Key::new(table.space, &**key), id, record::decode(value).ok()?))
            });
            let old: Vec<_> = old.collect();
            let reported = self.converted / REPORT_EVERY;
            self.converted += old.len() as u64;
            if !old.is_empty() {
                self.engine.write(Group::new(convert(self, old)?, false))?;
            }
            if self.converted / REPORT_EVERY > reported {
                tracing::info!(target: "angarium::store", records = self.converted, "converting the store");
            }
            if page.len() < PAGE {
                return Ok(());
            }
        }
    }

    fn messages(&mut self) -> Result<(), StoreError> {
        let view = self.view();
        // If one record of a mailbox is damaged, another one tells its owner.
        let mut mailboxes = BTreeSet::new();
        for row in STATES.all(&view)? {
            let (tenant, id, state) = row?;
            mailboxes.insert(MailboxKey::new(tenant, state.owner, id));
        }
        for row in MAILBOXES.all(&view)? {
            let (tenant, id, mailbox) = row?;
            mailboxes.insert(MailboxKey::new(tenant, mailbox.owner, id));
        }
        for row in TOMBSTONES.all(&view)? {
            let (tenant, id, rest) = row?;
            mailboxes.insert(MailboxKey::new(tenant, rest.owner, id));
        }
        for keys in mailboxes {
            let view = self.view();
            let rows = &mut view.rows(keys.all(&MESSAGES));
            self.convert(&MESSAGES, rows, |upgrade, rows| upgrade.in_mailbox(&keys, rows))?;
        }
        Ok(())
    }

    /// Converts messages of one mailbox, and counts them in the same batch.
    fn in_mailbox(
        &self,
        keys: &MailboxKey,
        rows: Vec<(Key, (MailboxId, Uid), OldMailboxMessage)>,
    ) -> Result<Vec<Write>, StoreError> {
        let account_key = account_state(keys.tenant, keys.account);
        // Both are gone if the mailbox was deleted, and absent here if they are damaged.
        let mut state: Option<MailboxState> = self.get(&keys.state())?;
        let mut account: Option<AccountState> = self.get(&account_key)?;
        let mut keywords: Keywords = self.get(&keys.keywords())?.unwrap_or_default();
        let is_deleted = state.is_none() && self.engine.get(&keys.mailbox())?.is_none();
        let mut writes = Vec::with_capacity(2 * rows.len() + 3);
        for (key, (_, uid), old) in rows {
            let flags = Flags::new(old.flags.system, old.flags.keywords);
            // There was no limit. What exceeds it is lost.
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
                other_blob: old.blob.other_than(old.message),
                size: old.size,
                flags: keywords.numbers(&flags),
                internal_date: old.internal_date,
                appended: old.appended,
                modseq: old.modseq,
                document,
                thread: own_thread(old.message),
                saved_after: 0,
            };
            let summary = MessageSummary {
                prefix: old.prefix,
                parsed: old.parsed,
                summary: None,
            };
            writes.push(write(key, &message)?);
            writes.push(write(keys.summary(uid), &summary)?);
        }
        if let Some(state) = state {
            writes.push(write(keys.state(), &state)?);
        }
        if !is_deleted && !keywords.all().is_empty() {
            writes.push(write(keys.keywords(), &keywords)?);
        }
        if let Some(account) = account {
            writes.push(write(account_key, &account)?);
        }
        Ok(writes)
    }

    /// Deletes the records by which repeated deliveries were recognised; the history of the messages does that now.
    fn delete_appended(&self) -> Result<(), StoreError> {
        let view = self.view();
        let mut keys = OLD_APPENDED.keys(&view)?.peekable();
        while keys.peek().is_some() {
            let page = keys.by_ref().take(PAGE).map(|key| Ok((key?, None)));
            let deletions = page.collect::<Result<_, StoreError>>()?;
            self.engine.write(Group::new(deletions, false))?;
        }
        Ok(())
    }
}

fn write<R: Record>(key: Key, row: &R) -> Result<Write, StoreError> {
    let octets = record::encode(row).map_err(|why| StoreError::Unreadable(why.to_string()))?;
    Ok((key, Some(octets)))
}
