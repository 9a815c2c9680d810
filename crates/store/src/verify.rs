//! Checks the consistency of a store without changing it.
//!
//! Each record is read once and decoded. Counters and indexes are verified with checksums. A record that should be counted or
//! indexed adds the hash of the counter's or index entry's key to a checksum. The index entry subtracts that hash once, and the
//! counter as often as its stored value says. In a consistent store, every checksum ends at 0. This needs almost no memory, but
//! tells only which kind of counter or index is wrong.

mod bucket;
mod collections;
mod data;
mod directory;
mod mailboxes;
mod spool;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

use invariant::Invariant;
use message::id::TenantId;

use self::mailboxes::MailboxContext;
use crate::{
    engine::StoreError,
    key::{
        Damaged, Key, KeyPart, KeyRange, Keyspace, PREFIX_OCTETS, Table, TableId, all_tables,
        first_key_after_prefix, mailbox, trail::AUDIT,
    },
    record::{Record, state::Usage},
    view::View,
};

pub(crate) use self::data::read_blob;
pub use self::{
    bucket::verify_objects,
    data::{MessageStep, verify_blob, verify_messages},
};

/// The advice that an administrator gets when the engine cannot read its files.
pub const UNREADABLE: &str =
    "restore a backup, or stop the server and copy what can be read into a new store with `angarium salvage`";

/// How many records the check reads between two calls of the caller's callback, which can pause or stop the check.
const RECORDS_PER_PROGRESS_REPORT: u64 = 1024;

/// One problem that a check has found in a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The key of the affected record, if the problem lies in a single record.
    pub key: Option<Key>,
    /// A description of the problem, for the administrator.
    pub problem: String,
    /// Whether the record cannot be decoded.
    pub is_damaged: bool,
}

impl std::fmt::Display for Finding {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.key {
            Some(key) => write!(f, "{key}: {}", self.problem),
            None => f.write_str(&self.problem),
        }
    }
}

/// How much a check has covered, and how many problems it has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckSummary {
    /// The number of records that were checked.
    pub records: u64,
    /// The number of blobs of message data in the store.
    pub messages: u64,
    /// The number of messages that cannot be decrypted at the moment.
    pub locked: u64,
    /// The number of problems that were found.
    pub findings: u64,
}

/// Checks all records, and the data of all messages that is stored locally. `found` is called for each problem.
pub fn verify(view: &View, mut found: impl FnMut(Finding)) -> Result<CheckSummary, StoreError> {
    let proceed = &mut |_: &CheckSummary| ControlFlow::Continue(());
    let mut summary = verify_records(view, &mut found, proceed)?.expect_or_default("nothing stops the check");
    let messages = verify_messages(view, None, u64::MAX, |finding| {
        summary.findings += 1;
        found(finding);
    })?;
    summary.locked = messages.locked;
    Ok(summary)
}

/// Checks all records, and calls `found` for each problem. `watch` is called at intervals and may stop the check, which then
/// returns `None`.
pub fn verify_records(
    view: &View,
    found: &mut dyn FnMut(Finding),
    watch: &mut dyn FnMut(&CheckSummary) -> ControlFlow<()>,
) -> Result<Option<CheckSummary>, StoreError> {
    let mut check = StoreCheck {
        view,
        found,
        watch,
        summary: CheckSummary::default(),
        tables: BTreeSet::new(),
        sums: BTreeMap::new(),
        mailbox: None,
    };
    match check.run() {
        Ok(()) => Ok(Some(check.summary)),
        Err(StopReason::Requested) => Ok(None),
        Err(StopReason::Store(error)) => Err(error),
    }
}

/// Why a check ends early.
enum StopReason {
    Requested,
    Store(StoreError),
}

impl From<StoreError> for StopReason {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// A function that checks one row. Its inner error reports a damaged record, and its outer error ends the check.
type RowCheck<'f, C> = dyn Fn(&mut C, &Key, &[u8]) -> Result<Result<(), Damaged>, StopReason> + 'f;

struct StoreCheck<'c> {
    view: &'c View,
    found: &'c mut dyn FnMut(Finding),
    watch: &'c mut dyn FnMut(&CheckSummary) -> ControlFlow<()>,
    summary: CheckSummary,
    /// The tables that have been checked so far.
    tables: BTreeSet<TableId>,
    /// For each kind of counter or index, a checksum. Records add hashes to it, and the counters or index entries that should
    /// match those records subtract the same hashes. So each sum is 0 at the end if the store is consistent.
    sums: BTreeMap<&'static str, u128>,
    /// A cache of the mailbox that the last checked message or expunged message belongs to.
    mailbox: Option<MailboxContext>,
}

impl StoreCheck<'_> {
    fn run(&mut self) -> Result<(), StopReason> {
        self.check_directory()?;
        self.check_spool()?;
        self.check_mailboxes()?;
        self.check_properties()?;
        self.check_table(&mailbox::MESSAGES, Self::check_message)?;
        self.check_message_indexes()?;
        self.check_collections()?;

        // Count the remaining references to message data, before the blobs are compared with them.
        self.check_table(&crate::key::jmap::UPLOADED_BLOBS, |check, _, tenant, _, row| {
            row.0
                .iter()
                .for_each(|(blob, _)| check.count_reference(tenant, *blob));
            Ok(())
        })?;
        self.check_table(&crate::key::retention::ARCHIVED, |check, _, tenant, _, row| {
            check.count_reference(tenant, row.blob);
            Ok(())
        })?;
        self.check_table(&crate::key::expunged::EXPUNGED, |check, _, tenant, _, row| {
            check.count_reference(tenant, row.blob);
            Ok(())
        })?;

        self.check_blobs()?;
        self.check_objects()?;
        self.check_table(&AUDIT, |check, key, _, id, entry| {
            check.report_unless(key, entry.id == id.0, "the entry has another id");
            Ok(())
        })?;

        // The remaining tables have no counters or indexes, so it is enough that their records can be decoded.
        for table in all_tables() {
            if !self.tables.contains(&**table) {
                self.check_rows(table, &|_, key, value| Ok(table.check_row(&key.bytes, value)))?;
            }
        }

        for (what, sum) in std::mem::take(&mut self.sums) {
            if sum != 0 {
                self.report(None, format!("{what} do not match the other records"), false);
            }
        }
        self.check_unknown_records()
    }

    fn check_unknown_records(&mut self) -> Result<(), StopReason> {
        for space in Keyspace::with_tables() {
            let mut from = Some(Vec::new());
            while let Some(start) = from
                && let Some(key) = self.view.first_key(KeyRange::all(space).starting(start))?
            {
                from = first_key_after_prefix(key.bytes.get(..PREFIX_OCTETS).unwrap_or(&key.bytes));
                if !TableId::of_key(&key).is_some_and(|table| self.tables.contains(&table)) {
                    self.report(Some(&key), "a record of an unknown kind".to_owned(), true);
                }
            }
        }
        Ok(())
    }

    /// Decodes every record of a table and passes it to `check`. Damaged records are reported instead.
    fn check_table<I: KeyPart, R: Record>(
        &mut self,
        table: &Table<I, R>,
        check: impl Fn(&mut Self, &Key, TenantId, I, R) -> Result<(), StopReason>,
    ) -> Result<(), StopReason> {
        self.check_rows(table, &|this, key, value| match table.decode(&key.bytes, value) {
            Ok((tenant, id, record)) => check(this, key, tenant, id, record).map(Ok),
            Err(damaged) => Ok(Err(damaged)),
        })
    }

    fn check_rows(&mut self, table: &TableId, check: &RowCheck<'_, Self>) -> Result<(), StopReason> {
        self.tables.insert(*table);
        for row in table.rows(self.view)? {
            let (key, value) = row?;
            if let Err(damaged) = check(self, &Key::new(table.space, &*key), &value)? {
                self.report(Some(&damaged.key), damaged.why.to_string(), true);
            }
            self.count_record()?;
        }
        self.report_progress()
    }

    fn count_record(&mut self) -> Result<(), StopReason> {
        self.summary.records += 1;
        if self.summary.records.is_multiple_of(RECORDS_PER_PROGRESS_REPORT) {
            self.report_progress()?;
        }
        Ok(())
    }

    fn report_progress(&mut self) -> Result<(), StopReason> {
        match (self.watch)(&self.summary) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(StopReason::Requested),
        }
    }

    /// Adds the hash of `key` and `content`, multiplied by `times`, to the checksum named `what`. The counter or index entry that
    /// should match subtracts the same amount, so that the checksum ends at 0 in a consistent store.
    fn add_to_checksum(
        &mut self,
        what: &'static str,
        key: &Key,
        content: &impl serde::Serialize,
        times: i128,
    ) {
        let mut octets = key.bytes.clone();
        postcard::to_extend(content, &mut octets).expect_or_default("fields of records can be encoded");
        let hash = blake3::hash(&octets).as_bytes().first_chunk().copied();
        let hash = u128::from_be_bytes(hash.expect_or_default("a hash has 32 bytes"));
        let sum = self.sums.entry(what).or_default();
        *sum = sum.wrapping_add(hash.wrapping_mul(times as u128));
    }

    /// Adds the hash of `key`, multiplied by `times`, to the consistency checksum named `what`, which must end at 0. Pass 1 for a
    /// record that refers to `key` or is counted there, and -1 for the record that is stored at `key`, so that the two cancel
    /// out.
    fn count_in_checksum(&mut self, what: &'static str, key: &Key, times: i128) {
        self.add_to_checksum(what, key, &(), times);
    }

    /// Subtracts the hash of `key` from the checksum named `what`, as often as the counter `stored` says. If that counter is
    /// right, this cancels what the counted records have added.
    fn subtract_stored(&mut self, what: &'static str, key: &Key, stored: impl Into<i128>) {
        self.count_in_checksum(what, key, -stored.into());
    }

    fn add_usage(&mut self, what: &'static str, key: &Key, usage: Usage, times: i128) {
        self.add_to_checksum(what, key, &"octets", i128::from(usage.octets) * times);
        self.add_to_checksum(what, key, &"messages", i128::from(usage.messages) * times);
    }

    fn report_unless(&mut self, key: &Key, holds: bool, problem: &str) {
        if !holds {
            self.report(Some(key), problem.to_owned(), false);
        }
    }

    fn report(&mut self, key: Option<&Key>, problem: String, is_damaged: bool) {
        self.summary.findings += 1;
        (self.found)(Finding {
            key: key.cloned(),
            problem,
            is_damaged,
        });
    }
}
