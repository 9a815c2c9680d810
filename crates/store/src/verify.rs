//! Checks a store without changing it.
//!
//! Each record is read once and decoded. Counters and indexes are compared with the records that they follow
//! from by sums: each record adds the hash of the key that must exist, or whose counter it increases, and
//! that key subtracts what is stored there. Every sum must be 0 in the end. This needs no memory, but says
//! only which kind of counter or index is wrong.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
};

use message::id::{BlobId, TenantId};

use crate::{
    blob::{BlobError, BlobRef, chunk},
    engine::StoreError,
    key::{
        Damaged, Key, KeyPart, KeyRange, Keyspace, PREFIX_OCTETS, Table, TableId, after_prefix, all_tables,
        blob::{self, BLOBS, CHUNKS, UPLOADS},
        directory::{self, ACCOUNTS, ADDRESSES, DOMAIN_NAMES, DOMAINS, TENANT_NAMES, TENANTS},
        mailbox::{
            self, ACCOUNT_METADATA, ACCOUNT_STATES, ACLS, BLOB_TOMBSTONES, CHANGED, KEYWORDS,
            MAILBOX_METADATA, MAILBOXES, MailboxKey, NAMES, RECENT_MARKS, SHARED, STATES, SUBSCRIPTIONS,
            SUMMARIES, TENANT_STATES, TOMBSTONES, VANISHED,
        },
        script::{self, MAIL_RULES, SCRIPT_LISTS, SCRIPTS},
        spool::{self, DUE, DueKey, RECIPIENTS},
        trail::AUDIT,
    },
    read::undamaged,
    record::{
        Record,
        blob::BlobRow,
        directory::AddressOwner,
        mailbox::{DocumentId, Keywords, MailboxState, MailboxTombstone, MessageSummary, ModSeq, Uid},
        spool::{RecipientState, SpoolMessage},
        state::{AccountState, Usage},
    },
    view::View,
};

/// What an administrator can do when the engine cannot read its files.
pub const UNREADABLE: &str =
    "restore a backup, or stop the server and copy what can be read into a new store with `angarium salvage`";

/// After so many records the caller can pause or stop a check.
const PAGE: u64 = 1024;

/// A problem of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The record, if the problem is in one.
    pub key: Option<Key>,
    /// The problem.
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

/// How much was checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Records.
    pub records: u64,
    /// Messages.
    pub messages: u64,
    /// Problems.
    pub findings: u64,
}

/// Checks all records, and the data of all messages.
pub fn verify(view: &View, mut found: impl FnMut(Finding)) -> Result<Summary, StoreError> {
    let goes_on = &mut |_: &Summary| ControlFlow::Continue(());
    let mut summary = verify_records(view, &mut found, goes_on)?.unwrap_or_default();
    verify_messages(view, None, u64::MAX, |finding| {
        summary.findings += 1;
        found(finding);
    })?;
    Ok(summary)
}

/// Checks all records. `watch` is called at intervals and may stop the check; then this returns `None`.
pub fn verify_records(
    view: &View,
    found: &mut dyn FnMut(Finding),
    watch: &mut dyn FnMut(&Summary) -> ControlFlow<()>,
) -> Result<Option<Summary>, StoreError> {
    let mut check = StoreCheck {
        view,
        found,
        watch,
        summary: Summary::default(),
        tables: BTreeSet::new(),
        sums: BTreeMap::new(),
        mailbox: None,
    };
    match check.run() {
        Ok(()) => Ok(Some(check.summary)),
        Err(Stop::Watched) => Ok(None),
        Err(Stop::Store(error)) => Err(error),
    }
}

/// Why a check ends early.
enum Stop {
    Watched,
    Store(StoreError),
}

impl From<StoreError> for Stop {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// Checks a key and its value.
type RowCheck<'f, C> = dyn Fn(&mut C, &Key, &[u8]) -> Result<Result<(), Damaged>, Stop> + 'f;

struct StoreCheck<'c> {
    view: &'c View,
    found: &'c mut dyn FnMut(Finding),
    watch: &'c mut dyn FnMut(&Summary) -> ControlFlow<()>,
    summary: Summary,
    /// The tables that were checked.
    tables: BTreeSet<TableId>,
    sums: BTreeMap<&'static str, u128>,
    /// The mailbox of the last message or expunged message.
    mailbox: Option<Owner>,
}

/// The mailbox that a message belongs to.
#[derive(Clone, Copy)]
struct Owner {
    key: MailboxKey,
    /// `None` if the mailbox was deleted.
    state: Option<MailboxState>,
    /// How many keywords it has.
    keywords: usize,
    /// The next document id of the account.
    next_document: DocumentId,
    /// The MODSEQ of the last message at append.
    newest: ModSeq,
}

impl StoreCheck<'_> {
    fn run(&mut self) -> Result<(), Stop> {
        self.directory()?;
        self.spool()?;
        self.mailboxes()?;
        self.properties()?;
        self.messages()?;
        self.blobs()?;
        self.each(&AUDIT, |check, key, _, id, entry| {
            check.expect(key, entry.id == id.0, "the entry has another id");
            Ok(())
        })?;
        // The records of the other tables depend on nothing.
        for table in all_tables() {
            if !self.tables.contains(&**table) {
                self.each_row(table, &|_, key, value| Ok(table.check(&key.bytes, value)))?;
            }
        }
        for (what, sum) in std::mem::take(&mut self.sums) {
            if sum != 0 {
                self.report(None, format!("{what} do not match the other records"), false);
            }
        }
        self.unknown_records()
    }

    fn directory(&mut self) -> Result<(), Stop> {
        self.each(&TENANTS, |check, _, tenant, (), row| {
            check.add("names of tenants", &directory::tenant_name(&row.name), &tenant, 1);
            check.add("tenants", &mailbox::tenant_state(tenant), &(), 1);
            Ok(())
        })?;
        self.each(&TENANT_NAMES, |check, key, _, _, row| {
            check.add("names of tenants", key, &row.tenant, -1);
            Ok(())
        })?;
        self.each(&TENANT_STATES, |check, key, _, (), row| {
            check.add("tenants", key, &(), -1);
            check.add("numbers of accounts", key, &(), -i128::from(row.accounts));
            check.add("numbers of domains", key, &(), -i128::from(row.domains));
            check.add_usage("usages of tenants", key, row.usage, -1);
            Ok(())
        })?;
        self.each(&DOMAINS, |check, key, tenant, name, row| {
            check.expect(key, row.name == name, "the domain has another name");
            check.add("names of domains", &directory::domain_name(&name), &tenant, 1);
            check.add("numbers of domains", &mailbox::tenant_state(tenant), &(), 1);
            check.add("numbers of addresses", key, &(), -i128::from(row.addresses));
            Ok(())
        })?;
        self.each(&DOMAIN_NAMES, |check, key, _, _, row| {
            check.add("names of domains", key, &row.tenant, -1);
            Ok(())
        })?;
        self.each(&ACCOUNTS, |check, _, tenant, id, row| {
            let address = directory::address(tenant, &row.address.lookup_key());
            check.add("addresses of accounts", &address, &(id, &row.address), 1);
            check.add("accounts", &mailbox::account_state(tenant, id), &(), 1);
            check.add("numbers of accounts", &mailbox::tenant_state(tenant), &(), 1);
            Ok(())
        })?;
        self.each(&ADDRESSES, |check, key, tenant, lookup_key, row| {
            let is_same = row.address.lookup_key() == lookup_key;
            check.expect(key, is_same, "the address is another one");
            if let Some(name) = row.address.domain().name() {
                check.add("numbers of addresses", &directory::domain(tenant, name), &(), 1);
            }
            if let AddressOwner::Account(id) = row.owner {
                check.add("addresses of accounts", key, &(id, &row.address), -1);
            }
            Ok(())
        })
    }

    fn spool(&mut self) -> Result<(), Stop> {
        self.each(&spool::MESSAGES, |check, key, tenant, id, row| {
            check.refer(tenant, row.blob(id));
            check.add(
                "numbers of pending recipients",
                key,
                &(),
                -i128::from(row.pending),
            );
            check.expect(key, row.pending > 0, "the message has no pending recipient");
            Ok(())
        })?;
        self.each(&RECIPIENTS, |check, key, tenant, (id, number), row| {
            let message_key = spool::message(tenant, id);
            check.add("numbers of pending recipients", &message_key, &(), 1);
            let Some(message) = undamaged::<SpoolMessage>(check.view, &message_key)? else {
                return Ok(());
            };
            let is_known = number.get() < message.recipients;
            check.expect(key, is_known, "the message has fewer recipients");
            if let RecipientState::Due(due) = row.state {
                let due = DueKey {
                    destination: row.route.destination(),
                    priority: message.priority,
                    due,
                    message: id,
                    recipient: number,
                };
                check.add("entries of the due index", &due.key(tenant), &(), 1);
            }
            Ok(())
        })?;
        self.each(&DUE, |check, key, _, _, _| {
            check.add("entries of the due index", key, &(), -1);
            Ok(())
        })
    }

    fn mailboxes(&mut self) -> Result<(), Stop> {
        self.each(&ACCOUNT_STATES, |check, key, tenant, _, row| {
            check.add("accounts", key, &(), -1);
            check.add("numbers of mailboxes", key, &(), -i128::from(row.mailboxes));
            check.add_usage("usages of accounts", key, row.usage, -1);
            check.add_usage("usages of tenants", &mailbox::tenant_state(tenant), row.usage, 1);
            Ok(())
        })?;
        self.each(&NAMES, |check, key, tenant, (account, _), row| {
            check.add("names of mailboxes", key, &row.mailbox, -1);
            check.add(
                "numbers of mailboxes",
                &mailbox::account_state(tenant, account),
                &(),
                1,
            );
            Ok(())
        })?;
        self.each(&MAILBOXES, |check, key, tenant, id, row| {
            let place = MailboxKey::new(tenant, row.owner, id);
            check.expect(key, place.mailbox() == *key, "the mailbox has another owner");
            check.add(
                "names of mailboxes",
                &mailbox::name(tenant, row.owner, &row.name),
                &id,
                1,
            );
            check.add("mailboxes", &place.state(), &(), 1);
            Ok(())
        })?;
        self.each(&STATES, |check, key, tenant, _, row| {
            let account_key = mailbox::account_state(tenant, row.owner);
            check.add("mailboxes", key, &(), -1);
            check.add("numbers of unseen messages", key, &(), -i128::from(row.unseen));
            check.add(DELETED, key, &(), -i128::from(row.deleted));
            check.add(
                "numbers of expunged messages",
                key,
                &(),
                -i128::from(row.vanished),
            );
            check.add_usage("usages of mailboxes", key, row.usage, -1);
            check.add_usage("usages of accounts", &account_key, row.usage, 1);
            if let Some(account) = undamaged::<AccountState>(check.view, &account_key)? {
                let is_behind =
                    row.highest_modseq <= account.modseq && row.uid_validity < account.next_uid_validity;
                check.expect(key, is_behind, "MODSEQ or UIDVALIDITY is ahead of the account's");
            }
            Ok(())
        })?;
        self.each(&KEYWORDS, |check, key, tenant, _, _| {
            let is_there = check
                .owner(tenant, key)?
                .is_some_and(|owner| owner.state.is_some());
            check.expect(key, is_there, "the mailbox does not exist");
            Ok(())
        })?;
        self.each(&TOMBSTONES, |check, key, _, _, row| {
            check.add("numbers of deleted messages", key, &(), -i128::from(row.messages));
            check.add(
                "numbers of expunged messages",
                key,
                &(),
                -i128::from(row.vanished),
            );
            Ok(())
        })
    }

    fn properties(&mut self) -> Result<(), Stop> {
        self.scripts()?;
        self.each(&SUBSCRIPTIONS, |check, key, _, _, _| {
            check.belongs(key, &ACCOUNT_STATES)
        })?;
        self.each(&ACCOUNT_METADATA, |check, key, _, _, _| {
            check.belongs(key, &ACCOUNT_STATES)
        })?;
        self.each(&MAILBOX_METADATA, |check, key, _, _, _| {
            check.belongs(key, &STATES)
        })?;
        self.each(&RECENT_MARKS, |check, key, _, _, _| check.belongs(key, &STATES))?;
        // Entries for deleted accounts and mailboxes may be left in both tables.
        self.each(&ACLS, |check, key, tenant, _, row| {
            for grantee in row.0.into_keys() {
                if check.view.has(&mailbox::account_state(tenant, grantee))? {
                    check.add("indexes of shared mailboxes", key, &grantee, 1);
                }
            }
            check.belongs(key, &STATES)
        })?;
        self.each(&SHARED, |check, key, tenant, grantee, row| {
            for (owner, id) in row.0 {
                let place = MailboxKey::new(tenant, owner, id);
                if check.view.has(&place.state())? {
                    check.add("indexes of shared mailboxes", &place.acl(), &grantee, -1);
                }
            }
            check.belongs(key, &ACCOUNT_STATES)
        })
    }

    fn scripts(&mut self) -> Result<(), Stop> {
        self.each(&MAIL_RULES, |check, key, _, _, _| {
            check.belongs(key, &ACCOUNT_STATES)
        })?;
        self.each(&SCRIPT_LISTS, |check, key, _, _, row| {
            row.names
                .iter()
                .for_each(|name| check.add("lists of scripts", key, name, 1));
            check.belongs(key, &ACCOUNT_STATES)
        })?;
        self.each(&SCRIPTS, |check, _, tenant, (account, name), _| {
            check.add("lists of scripts", &script::list(tenant, account), &name, -1);
            Ok(())
        })
    }

    /// Checks that the id of a record has a record in another table.
    fn belongs(&mut self, key: &Key, owners: &TableId) -> Result<(), Stop> {
        let exists = self.view.has(&owners.sibling(key))?;
        self.expect(key, exists, "its account or mailbox does not exist");
        Ok(())
    }

    fn messages(&mut self) -> Result<(), Stop> {
        self.each(&mailbox::MESSAGES, |check, key, tenant, (_, uid), row| {
            check.refer(tenant, row.blob());
            let Some(owner) = check.owner(tenant, key)? else {
                return Ok(());
            };
            let summary_key = owner.key.summary(uid);
            check.add("summaries of messages", &summary_key, &(), 1);
            let summary: Option<MessageSummary> = undamaged(check.view, &summary_key)?;
            let blob: Option<BlobRow> = undamaged(check.view, &blob::blob(tenant, row.blob()))?;
            if let Some((summary, blob)) = summary.zip(blob) {
                let size = blob.octets.saturating_add(summary.prefix.len() as u64);
                check.expect(key, row.size == size, "the message has another size");
            }
            if row.modseq != row.appended {
                let entry = owner.key.changed(row.modseq, uid);
                check.add("entries of the index of changed messages", &entry, &(), 1);
            }
            let is_newer = owner.newest < row.appended;
            check.expect(key, is_newer, "MODSEQ at append does not grow with the UID");
            check.mailbox = Some(Owner {
                newest: row.appended,
                ..owner
            });
            let Some(state) = owner.state else {
                check.add("numbers of deleted messages", &owner.key.tombstone(), &(), 1);
                return Ok(());
            };
            let is_behind = uid < state.uid_next && row.modseq <= state.highest_modseq;
            check.expect(key, is_behind, "UID or MODSEQ is ahead of the mailbox's");
            let is_numbered = row
                .flags
                .keywords()
                .last()
                .is_none_or(|&last| usize::from(last) < owner.keywords);
            check.expect(key, is_numbered, "the message has an unknown keyword");
            let is_counted = row.document < owner.next_document;
            check.expect(key, is_counted, "the document id is ahead of the account's");
            let (unseen, deleted) = (row.flags.system.unseen(), row.flags.system.deleted());
            check.add(
                "numbers of unseen messages",
                &owner.key.state(),
                &(),
                unseen.into(),
            );
            check.add(DELETED, &owner.key.state(), &(), deleted.into());
            check.add_usage(
                "usages of mailboxes",
                &owner.key.state(),
                Usage::of_message(row.size),
                1,
            );
            Ok(())
        })?;
        self.each(&SUMMARIES, |check, key, _, _, _| {
            check.add("summaries of messages", key, &(), -1);
            Ok(())
        })?;
        self.each(&CHANGED, |check, key, _, _, _| {
            check.add("entries of the index of changed messages", key, &(), -1);
            Ok(())
        })?;
        self.each(&VANISHED, |check, key, tenant, _, row| {
            let mut last = Uid::default();
            let is_ascending = row.runs.iter().all(|&(first, end)| {
                let is_next = last < first && first <= end;
                last = end;
                is_next
            });
            check.expect(key, is_ascending, "the UIDs are not in order");
            if let Some(Owner { key, state, .. }) = check.owner(tenant, key)? {
                let counter = if state.is_some() {
                    key.state()
                } else {
                    key.tombstone()
                };
                check.add("numbers of expunged messages", &counter, &(), 1);
            }
            Ok(())
        })
    }

    /// The mailbox of a record whose key begins with one.
    fn owner(&mut self, tenant: TenantId, key: &Key) -> Result<Option<Owner>, Stop> {
        let state_key = STATES.sibling(key);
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
        self.expect(key, account.is_some(), "the mailbox does not exist");
        let Some(account) = account else {
            self.mailbox = None;
            return Ok(None);
        };
        let keywords: Option<Keywords> = undamaged(self.view, &KEYWORDS.sibling(key))?;
        let counters: Option<AccountState> = undamaged(self.view, &mailbox::account_state(tenant, account))?;
        self.mailbox = Some(Owner {
            key: MailboxKey::new(tenant, account, id),
            state,
            next_document: counters.unwrap_or_default().next_document,
            keywords: keywords.map_or(0, |keywords| keywords.all().len()),
            newest: ModSeq::default(),
        });
        Ok(self.mailbox)
    }

    fn blobs(&mut self) -> Result<(), Stop> {
        self.each(&BLOBS, |check, key, tenant, id, row| {
            check.summary.messages += 1;
            check.add(REFERENCES, key, &(), -i128::from(row.refs));
            check.add_chunks(tenant, id, 0..row.chunks);
            Ok(())
        })?;
        self.each(&BLOB_TOMBSTONES, |check, _, tenant, id, row| {
            check.add_chunks(tenant, id, row.next..row.chunks);
            Ok(())
        })?;
        // Blobs that are being written.
        self.tables.insert(*UPLOADS);
        for key in UPLOADS.keys(self.view)? {
            self.count_record()?;
            for chunk in self.view.keys(CHUNKS.sibling(&key?).into_range()) {
                self.add("chunks", &chunk?, &(), 1);
            }
        }
        self.tables.insert(*CHUNKS);
        for key in CHUNKS.keys(self.view)? {
            self.count_record()?;
            self.add("chunks", &key?, &(), -1);
        }
        Ok(())
    }

    fn add_chunks(&mut self, tenant: TenantId, id: BlobId, chunks: std::ops::Range<u32>) {
        for chunk in chunks {
            self.add("chunks", &blob::chunk(tenant, id, chunk), &(), 1);
        }
    }

    /// Counts a reference to a blob.
    fn refer(&mut self, tenant: TenantId, blob: BlobId) {
        self.add(REFERENCES, &blob::blob(tenant, blob), &(), 1);
    }

    fn unknown_records(&mut self) -> Result<(), Stop> {
        for space in Keyspace::with_tables() {
            let mut from = Some(Vec::new());
            while let Some(start) = from
                && let Some(key) = self.view.first_key(KeyRange::all(space).starting(start))?
            {
                from = after_prefix(key.bytes.get(..PREFIX_OCTETS).unwrap_or(&key.bytes));
                if !TableId::of(&key).is_some_and(|table| self.tables.contains(&table)) {
                    self.report(Some(&key), "a record of an unknown kind".to_owned(), true);
                }
            }
        }
        Ok(())
    }

    /// Checks every record of a table.
    fn each<I: KeyPart, R: Record>(
        &mut self,
        table: &Table<I, R>,
        check: impl Fn(&mut Self, &Key, TenantId, I, R) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        self.each_row(table, &|this, key, value| match table.decode(&key.bytes, value) {
            Ok((tenant, id, record)) => check(this, key, tenant, id, record).map(Ok),
            Err(damaged) => Ok(Err(damaged)),
        })
    }

    fn each_row(&mut self, table: &TableId, check: &RowCheck<'_, Self>) -> Result<(), Stop> {
        self.tables.insert(*table);
        for row in table.rows(self.view)? {
            let (key, value) = row?;
            if let Err(damaged) = check(self, &Key::new(table.space, &*key), &value)? {
                self.report(Some(&damaged.key), damaged.why.to_string(), true);
            }
            self.count_record()?;
        }
        self.pause()
    }

    fn count_record(&mut self) -> Result<(), Stop> {
        self.summary.records += 1;
        if self.summary.records.is_multiple_of(PAGE) {
            self.pause()?;
        }
        Ok(())
    }

    fn pause(&mut self) -> Result<(), Stop> {
        match (self.watch)(&self.summary) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Stop::Watched),
        }
    }

    /// Adds the hash of a key and of what it must refer to, this many times.
    fn add(&mut self, what: &'static str, key: &Key, content: &impl serde::Serialize, times: i128) {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&key.bytes);
        // Only fields of records, which can be encoded.
        hasher.update(&postcard::to_extend(content, Vec::new()).unwrap_or_default());
        let hash = hasher.finalize().as_bytes().first_chunk().copied();
        let hash = u128::from_be_bytes(hash.unwrap_or_default());
        let sum = self.sums.entry(what).or_default();
        *sum = sum.wrapping_add(hash.wrapping_mul(times as u128));
    }

    fn add_usage(&mut self, what: &'static str, key: &Key, usage: Usage, times: i128) {
        self.add(what, key, &"octets", i128::from(usage.octets) * times);
        self.add(what, key, &"messages", i128::from(usage.messages) * times);
    }

    fn expect(&mut self, key: &Key, holds: bool, problem: &str) {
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

const REFERENCES: &str = "references to message data";
const DELETED: &str = "numbers of messages with \\Deleted";

/// A part of a check of message data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageStep {
    /// How many messages were read.
    pub messages: u64,
    /// How many octets they have.
    pub octets: u64,
    /// The key after which the check continues; `None` at the end.
    pub next: Option<Vec<u8>>,
}

/// Checks the data of messages after a key, until this many octets were read. Message data never changes, so
/// each part may be read from another view, also after a restart.
pub fn verify_messages(
    view: &View,
    after: Option<&[u8]>,
    octets: u64,
    mut found: impl FnMut(Finding),
) -> Result<MessageStep, StoreError> {
    let mut step = MessageStep::default();
    for prefix in BLOBS.prefixes(view, None)? {
        for row in BLOBS.records(view, KeyRange::prefix(BLOBS.space, prefix).after(after)) {
            let (id, row) = row?;
            let tenant = crate::key::tenant_of(&prefix).unwrap_or_default();
            let key = blob::blob(tenant, id);
            step.messages += 1;
            // A small message takes time, too.
            step.octets += row.octets + 1;
            if let Err(why) = verify_blob(view, tenant, &row.blob(id)) {
                found(Finding {
                    key: Some(key.clone()),
                    problem: format!("message data: {why}"),
                    is_damaged: false,
                });
            }
            if step.octets >= octets {
                step.next = Some(key.bytes);
                return Ok(step);
            }
        }
    }
    Ok(step)
}

/// Compares the data of a message with its checksum, one chunk at a time.
pub fn verify_blob(view: &View, tenant: TenantId, blob: &BlobRef) -> Result<(), BlobError> {
    if read_blob(view, tenant, blob.id, Some(blob.chunks))? == *blob {
        return Ok(());
    }
    Err(BlobError::Damaged {
        id: blob.id,
        chunk: 0,
        why: "the checksum of the message is wrong",
    })
}

/// Computes size and checksum of a message's data, which has this many chunks, or all that there are.
pub(crate) fn read_blob(
    view: &View,
    tenant: TenantId,
    id: BlobId,
    chunks: Option<u32>,
) -> Result<BlobRef, BlobError> {
    let mut hasher = blake3::Hasher::new();
    let mut chunk = 0;
    while chunks.is_none_or(|chunks| chunk < chunks) {
        let Some(stored) = view.get(&blob::chunk(tenant, id, chunk))? else {
            if chunk > 0 && chunks.is_none() {
                break;
            }
            return Err(BlobError::Missing { id, chunk });
        };
        let octets = chunk::decode(&stored).map_err(|why| BlobError::Damaged { id, chunk, why })?;
        hasher.update(&octets);
        chunk += 1;
    }
    Ok(BlobRef {
        id,
        octets: hasher.count(),
        checksum: *hasher.finalize().as_bytes(),
        chunks: chunk,
    })
}
