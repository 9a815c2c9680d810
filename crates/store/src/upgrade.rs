//! Converts the records of a store of the previous format, 3.
//!
//! Only this module knows them. It runs before anything else reads the store, in batches that leave each record
//! either old or new. After a crash it runs again, and converts what is still old.

use std::collections::BTreeSet;

use message::{
    address::{DomainName, EmailAddress, ReversePath},
    envelope::{BodyKind, MailOptions, RecipientOptions},
    id::{AccountId, BlobId, CommandId, MailboxId, MessageId},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use crate::{
    apply::Appended,
    engine::{DiskUse, Engine, Group, Row, StoreError, Write},
    key::{
        Key, KeyPart, Keyspace, Table,
        directory::DOMAINS,
        mailbox::{ACCOUNT_STATES, MAILBOXES, MESSAGES, MailboxKey, STATES, TOMBSTONES, account_state},
        spool,
        trail::STEPS,
    },
    record::{
        self, Record,
        directory::Domain,
        mailbox::{
            DocumentId, Flags, Keyword, Keywords, MAX_MAILBOX_KEYWORDS, MailboxMessage, MailboxState,
            MessageSummary, ModSeq, Parsed, SystemFlags, Uid, UidValidity, own_thread,
        },
        spool::{Arrival, Attempt, Priority, RecipientState, Route, SpoolMessage, SpoolRecipient},
        state::{AccountState, Limits, Usage},
        trail::{Settlement, TrailEvent, TrailRecipient, TrailStep},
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
    upgrade.table(&ACCOUNT_STATES, |_, old: OldAccountState| AccountState {
        usage: old.usage,
        limits: old.limits,
        modseq: old.modseq,
        next_uid_validity: old.next_uid_validity,
        list_modseq: old.list_modseq,
        mailboxes: old.mailboxes,
        next_document: DocumentId::default(),
    })?;
    upgrade.table(&STATES, |_, old: OldMailboxState| MailboxState {
        owner: old.owner,
        uid_validity: old.uid_validity,
        uid_next: old.uid_next,
        highest_modseq: old.highest_modseq,
        usage: old.usage,
        unseen: old.unseen,
        deleted: 0,
        vanished: old.vanished,
        vanished_floor: old.vanished_floor,
    })?;
    upgrade.messages()?;
    upgrade.table(&spool::MESSAGES, |id, old: OldSpoolMessage| SpoolMessage {
        reverse_path: old.reverse_path,
        body: old.body,
        other_blob: old.blob.other_than(id),
        octets: old.blob.octets,
        arrived: old.arrival.at,
        login: old.arrival.login,
        priority: old.priority,
        recipients: old.recipients,
        pending: old.pending,
        options: old.options,
        signatures: bytes::Bytes::new(),
        screening: Default::default(),
    })?;
    upgrade.table(&DOMAINS, |_, old: OldDomain| Domain {
        name: old.name,
        catch_all: old.catch_all,
        created: old.created,
        addresses: old.addresses,
        dkim_keys: Vec::new(),
    })?;
    upgrade.table(&spool::RECIPIENTS, |_, old: OldSpoolRecipient| SpoolRecipient {
        address: old.address,
        original: old.original,
        route: old.route,
        state: old.state,
        attempts: old.attempts,
        last: old.last,
        options: old.options,
        warned: false,
    })?;
    upgrade.table(&STEPS, |_, old: OldTrailStep| TrailStep {
        at: old.at,
        command: matches!(old.event, OldTrailEvent::Settled(_)).then_some(old.command),
        headline: Default::default(),
        actor: old.actor,
        event: old.event.into(),
    })?;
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
        self.convert(table, &mut table.rows(&self.view())?, |_, rows| {
            let rows = rows.into_iter();
            rows.map(|(key, id, old)| write(key, &convert(id, old))).collect()
        })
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
        let mut places = BTreeSet::new();
        for row in STATES.all(&view)? {
            let (tenant, id, state) = row?;
            places.insert(MailboxKey::new(tenant, state.owner, id));
        }
        for row in MAILBOXES.all(&view)? {
            let (tenant, id, mailbox) = row?;
            places.insert(MailboxKey::new(tenant, mailbox.owner, id));
        }
        for row in TOMBSTONES.all(&view)? {
            let (tenant, id, rest) = row?;
            places.insert(MailboxKey::new(tenant, rest.owner, id));
        }
        for place in places {
            let view = self.view();
            let rows = &mut view.rows(place.all(&MESSAGES));
            self.convert(&MESSAGES, rows, |upgrade, rows| upgrade.in_mailbox(&place, rows))?;
        }
        Ok(())
    }

    /// Converts messages of one mailbox, and counts them in the same batch.
    fn in_mailbox(
        &self,
        place: &MailboxKey,
        rows: Vec<(Key, (MailboxId, Uid), OldMailboxMessage)>,
    ) -> Result<Vec<Write>, StoreError> {
        let account_key = account_state(place.tenant, place.account);
        // Both are gone if the mailbox was deleted, and absent here if they are damaged.
        let mut state: Option<MailboxState> = self.get(&place.state())?;
        let mut account: Option<AccountState> = self.get(&account_key)?;
        let mut keywords: Keywords = self.get(&place.keywords())?.unwrap_or_default();
        let is_deleted = state.is_none() && self.engine.get(&place.mailbox())?.is_none();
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
            writes.push(write(place.summary(uid), &summary)?);
        }
        if let Some(state) = state {
            writes.push(write(place.state(), &state)?);
        }
        if !is_deleted && !keywords.all().is_empty() {
            writes.push(write(place.keywords(), &keywords)?);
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

const OLD_APPENDED: Table<(), ()> = Table::new(Keyspace::Once, b'a');

macro_rules! old_records {
    ($($record:ty: $name:literal,)+) => {$(
        impl Record for $record {
            const NAME: &'static str = $name;
        }
    )+};
}

old_records! {
    OldAccountState: "account's usage of format 3",
    OldMailboxState: "mailbox counters of format 3",
    OldMailboxMessage: "message of format 3",
    OldSpoolMessage: "spooled message of format 3",
    OldSpoolRecipient: "recipient of format 3",
    OldTrailStep: "message history of format 3",
    OldDomain: "domain of format 3",
}

#[derive(Serialize, Deserialize)]
struct OldBlobRef {
    id: BlobId,
    octets: u64,
    checksum: [u8; 32],
    chunks: u32,
}

impl OldBlobRef {
    fn other_than(&self, message: MessageId) -> Option<BlobId> {
        (self.id.id() != message.id()).then_some(self.id)
    }
}

#[derive(Serialize, Deserialize)]
struct OldAccountState {
    usage: Usage,
    limits: Limits,
    modseq: ModSeq,
    next_uid_validity: UidValidity,
    list_modseq: ModSeq,
    mailboxes: u32,
}

#[derive(Serialize, Deserialize)]
struct OldMailboxState {
    owner: AccountId,
    uid_validity: UidValidity,
    uid_next: Uid,
    highest_modseq: ModSeq,
    usage: Usage,
    unseen: u32,
    vanished: u32,
    vanished_floor: ModSeq,
}

#[derive(Serialize, Deserialize)]
struct OldMailboxMessage {
    message: MessageId,
    blob: OldBlobRef,
    prefix: bytes::Bytes,
    size: u64,
    flags: OldFlags,
    internal_date: Timestamp,
    appended: ModSeq,
    modseq: ModSeq,
    parsed: Parsed,
    structure: Option<bytes::Bytes>,
}

#[derive(Serialize, Deserialize)]
struct OldFlags {
    system: SystemFlags,
    keywords: Vec<Keyword>,
}

#[derive(Serialize, Deserialize)]
struct OldDomain {
    name: DomainName,
    catch_all: Option<EmailAddress>,
    created: Timestamp,
    addresses: u32,
}

#[derive(Serialize, Deserialize)]
struct OldSpoolMessage {
    reverse_path: ReversePath,
    body: BodyKind,
    blob: OldBlobRef,
    arrival: Arrival,
    priority: Priority,
    recipients: u16,
    pending: u16,
    options: MailOptions,
}

#[derive(Serialize, Deserialize)]
struct OldSpoolRecipient {
    address: EmailAddress,
    original: String,
    route: Route,
    state: RecipientState,
    attempts: u32,
    last: Option<Attempt>,
    options: RecipientOptions,
}

#[derive(Serialize, Deserialize)]
struct OldTrailStep {
    at: Timestamp,
    command: CommandId,
    actor: String,
    event: OldTrailEvent,
}

#[derive(Serialize, Deserialize)]
enum OldTrailEvent {
    Accepted {
        arrival: Box<Arrival>,
        reverse_path: ReversePath,
        options: Box<MailOptions>,
        recipients: Vec<TrailRecipient>,
        octets: u64,
        reply: String,
    },
    Appended {
        account: AccountId,
        mailbox: MailboxId,
        uid_validity: UidValidity,
        uid: Uid,
        parsed: Parsed,
    },
    Settled(Settlement),
    Removed {
        why: String,
    },
}

impl From<OldTrailEvent> for TrailEvent {
    fn from(old: OldTrailEvent) -> Self {
        match old {
            OldTrailEvent::Accepted {
                arrival,
                reverse_path,
                options,
                recipients,
                octets,
                reply,
            } => Self::Accepted {
                arrival,
                reverse_path,
                options,
                recipients,
                octets,
                reply,
            },
            OldTrailEvent::Appended {
                account,
                mailbox,
                uid_validity,
                uid,
                parsed,
            } => Self::Appended {
                account,
                appended: Appended {
                    mailbox,
                    uid_validity,
                    uid,
                    // It was in another record; nobody repeats a command of the version before.
                    modseq: ModSeq::default(),
                },
                parsed,
            },
            OldTrailEvent::Settled(settlement) => Self::Settled(settlement),
            OldTrailEvent::Removed { why } => Self::Removed { why },
        }
    }
}
