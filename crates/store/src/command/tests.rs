//! Limits and repetitions of commands. `tests/conformance` compares their effects with a model.

use std::{cell::Cell, collections::HashMap};

use bytes::Bytes;
use message::{
    address::{DomainName, EmailAddress, ReversePath},
    envelope::{BodyKind, MailOptions, RecipientOptions},
    id::{AccountId, BlobId, Id, MailboxId, MessageId, NodeId, TenantId, ThreadId},
};

use super::*;
use crate::{
    apply::{rejected::Noun, *},
    blob::{BlobRef, SealedBlob},
    key::{self, Key, Keyspace, PREFIX_OCTETS, mailbox::MailboxKey},
    record::{
        self,
        directory::{Account, Address, AddressOwner, Domain, Suspension},
        mailbox::*,
        outbox::{MAX_HELD, MAX_SUBMISSIONS, Outbox, SubmittedEnvelope, SubmittedMail, UndoStatus},
        properties::*,
        spool::{
            Arrival, MAX_FACT_OCTETS, MAX_RECIPIENTS, ON_RELEASE, Priority, RecipientNumber, RecipientState,
            Route, SpoolRecipient,
        },
        state::{AccountState, Limits},
        trail::Settlement,
    },
};

const TENANT: TenantId = DEFAULT_TENANT;
const AT: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// A store without an engine.
#[derive(Default)]
struct Map {
    rows: HashMap<Key, Bytes>,
    commands: u64,
    reads: Cell<usize>,
}

impl Map {
    /// A map with a tenant, a domain, and an account whose INBOX has this many siblings.
    fn with_account(siblings: usize) -> Self {
        let mut map = Self::default();
        let (tenant, limits) = (TENANT, Limits::default());
        let name = DEFAULT_TENANT_NAME.to_owned();
        map.must(Command::CreateTenant(CreateTenant {
            tenant,
            name,
            limits,
            max_accounts: None,
        }));
        let name = DomainName::parse(b"example.org").unwrap();
        map.must(Command::CreateDomain(CreateDomain {
            tenant,
            name,
            catch_all: None,
        }));
        map.must(Command::CreateAccount(CreateAccount {
            tenant,
            account: account(),
            address: address(),
            password: None,
            limits,
            mailboxes: vec![new_mailbox(0, "INBOX")],
        }));
        for number in 1..=siblings {
            let mailbox = new_mailbox(number, &sibling(number));
            map.must(Command::CreateMailbox(CreateMailbox {
                tenant,
                account: account(),
                mailbox,
                parent: None,
            }));
        }
        map
    }

    fn apply(&mut self, command: Command) -> Result<Applied, Rejected> {
        self.commands += 1;
        let id = Id::compose(AT, NodeId::new(0), self.commands).into();
        self.propose(&Proposal::new(id, AT, command))
    }

    fn propose(&mut self, proposal: &Proposal) -> Result<Applied, Rejected> {
        // Store the upload mark that a blob of several chunks has after its first chunks were written.
        if let Some(accept) = proposal
            .command
            .accepted()
            .filter(|it| it.spooled.blob.chunks > 1)
        {
            self.rows
                .insert(key::blob::upload(TENANT, accept.spooled.blob.id), Bytes::new());
        }
        let applied = proposal.apply(&|key: &Key| {
            self.reads.update(|reads| reads + 1);
            Ok(self.rows.get(key).cloned())
        })?;
        for (key, value) in applied.writes.clone() {
            match value {
                Some(value) => self.rows.insert(key, value),
                None => self.rows.remove(&key),
            };
        }
        Ok(applied)
    }

    fn must(&mut self, command: Command) -> Applied {
        self.apply(command).unwrap()
    }

    fn get<R: record::Record>(&self, key: &Key) -> R {
        record::decode(&self.rows[key]).unwrap()
    }
}

fn account() -> AccountId {
    AccountId::from_bytes([1; 16])
}

fn address() -> EmailAddress {
    "user@example.org".parse().unwrap()
}

fn mailbox(number: usize) -> MailboxId {
    MailboxId::new(Id::compose(AT, NodeId::new(9), number as u64))
}

fn place(number: usize) -> MailboxKey {
    MailboxKey::new(TENANT, account(), mailbox(number))
}

fn sibling(number: usize) -> String {
    if number == 1 {
        "top".to_owned()
    } else {
        format!("top/{number}")
    }
}

fn new_mailbox(number: usize, name: &str) -> NewMailbox {
    let name = MailboxName::new(name).unwrap();
    NewMailbox {
        id: mailbox(number),
        name,
        special_use: None,
        subscribed: true,
    }
}

fn message_id(number: u64) -> MessageId {
    MessageId::new(Id::compose(AT, NodeId::new(0), number))
}

fn blob_id(number: u64) -> BlobId {
    message_id(number).id().into()
}

fn accept(number: u64, recipients: usize, chunks: u32) -> Command {
    let addressee = Addressee {
        address: address(),
        original: "user@example.org".to_owned(),
        route: Route::Local(account()),
        options: RecipientOptions::default(),
    };
    let blob = BlobRef {
        id: blob_id(number),
        octets: 4096,
        checksum: [7; 32],
        chunks,
    };
    let spooled = Spooled {
        tenant: TENANT,
        message: message_id(number),
        reverse_path: ReversePath::Address(address()),
        body: BodyKind::SevenBit,
        blob: blob.clone(),
        arrival: Arrival {
            helo: "mx.example.net".to_owned(),
            protocol: "ESMTPS".to_owned(),
            ..Arrival::new(AT)
        },
        priority: Priority::Normal,
        due: AT,
        options: MailOptions::default(),
        signatures: Bytes::new(),
        screening: Default::default(),
        recipients: vec![addressee; recipients],
    };
    let sealed = SealedBlob {
        headline: Default::default(),
        blob,
        last_chunk: Bytes::from_static(&[0; 4096]),
    };
    Command::Accept(Accept::new(
        spooled,
        sealed,
        "/listeners/mx/connections/1",
        "250 2.0.0 ok",
    ))
}

fn append(number: u64, recipient: u16) -> Command {
    Command::Append(Append {
        tenant: TENANT,
        message: message_id(number),
        recipient: RecipientNumber::new(recipient),
        attempt: 1,
        account: account(),
        mailbox: mailbox(0),
        prefix: Bytes::from_static(b"Return-Path: <user@example.org>\r\n"),
        flags: Flags::default(),
        internal_date: AT,
        thread: ThreadId::new(7),
        parsed: Parsed::Whole,
        summary: Some(Bytes::from_static(&[0; 400])),
        accept: None,
    })
}

fn settle(number: u64, attempt: u32, settlement: Settlement) -> Command {
    Command::Settle(Settle {
        tenant: TENANT,
        message: message_id(number),
        recipient: RecipientNumber::new(0),
        attempt,
        settlement,
        actor: "/tenants/default/queues/local".to_owned(),
        route: None,
        accept: None,
    })
}

/// Each read and write costs time for every message, so their numbers are pinned. `--nocapture` prints all writes.
#[test]
fn a_delivery_reads_and_writes_few_records() {
    let mut map = Map::with_account(0);
    for (command, what, reads, writes) in [
        // One read of each accept is for the tenant's archives.
        (accept(1, 1, 1), "first accept of a day", 5, 7),
        (append(1, 0), "append for the last recipient", 5, 9),
        (accept(2, 2, 1), "accept for two recipients", 4, 9),
        (append(2, 0), "append", 6, 10),
        (accept(3, 1, 1), "accept", 4, 7),
        // One read looks for an object of the blob in the bucket.
        (settle(3, 1, delivered()), "settle for the last recipient", 4, 6),
    ] {
        map.reads.set(0);
        let written = map.must(command).writes;
        println!("{what}:");
        for (key, value) in &written {
            let (kind, octets) = (key.bytes[PREFIX_OCTETS - 1] as char, key.bytes.len());
            let value = value
                .as_ref()
                .map_or("deleted".to_owned(), |value| value.len().to_string());
            println!("  {} {kind}: key {octets}, value {value}", key.space.name());
        }
        assert_eq!((map.reads.get(), written.len()), (reads, writes), "{what}");
    }
}

fn delivered() -> Settlement {
    Settlement::Delivered {
        reply: "discarded".to_owned(),
    }
}

#[test]
fn a_repeated_command_writes_nothing() {
    let mut map = Map::with_account(0);
    let accept = Proposal::new(Id::from_bytes([0; 16]).into(), AT, accept(1, 3, 2));
    map.propose(&accept).unwrap();
    assert!(map.propose(&accept).unwrap().writes.is_empty());

    let appended = map.must(append(1, 0));
    let again = map.must(append(1, 0));
    assert_eq!(appended.outcome, again.outcome);
    assert!(again.writes.is_empty() && again.changes.is_empty());

    let mut command = match settle(1, 1, delivered()) {
        Command::Settle(command) => command,
        other => panic!("{other:?}"),
    };
    command.recipient = RecipientNumber::new(1);
    let settle = Proposal::new(
        Id::from_bytes([0; 16]).into(),
        AT,
        Command::Settle(command.clone()),
    );
    map.propose(&settle).unwrap();
    assert!(map.propose(&settle).unwrap().writes.is_empty());
    let other = map.apply(Command::Settle(command));
    assert_eq!(other.err(), Some(Rejected::Stale("the attempt has ended")));
}

#[test]
fn a_message_is_accepted_together_with_the_end_of_another_and_only_once() {
    let mut map = Map::with_account(0);
    map.must(accept(1, 1, 1));
    let settle_and_accept = |recipients| match (settle(1, 1, delivered()), accept(3, recipients, 1)) {
        (Command::Settle(settle), Command::Accept(accept)) => Command::Settle(Settle {
            accept: Some(accept),
            ..settle
        }),
        other => panic!("{other:?}"),
    };
    // If the other message is refused, the recipient stays in the spool.
    let before = map.rows.clone();
    let refused = map.apply(settle_and_accept(0)).err();
    assert_eq!(
        refused,
        Some(Rejected::NotPermitted("a message needs a recipient"))
    );
    assert_eq!(map.rows, before);

    let proposal = Proposal::new(Id::from_bytes([0; 16]).into(), AT, settle_and_accept(1));
    map.propose(&proposal).unwrap();
    let is_spooled = |map: &Map, number| {
        map.rows
            .contains_key(&key::spool::message(TENANT, message_id(number)))
    };
    assert!(!is_spooled(&map, 1) && is_spooled(&map, 3));
    // The repetition also writes nothing after the accepted message and its blob have left the spool.
    let Command::Settle(command) = settle(3, 1, delivered()) else {
        panic!("a settlement")
    };
    map.must(Command::Settle(command));
    let again = map.propose(&proposal).unwrap();
    assert!(again.writes.is_empty() && again.changes.is_empty());
}

#[test]
fn a_damaged_record_stops_only_commands_that_need_it() {
    let mut map = Map::with_account(1);
    map.must(accept(1, 1, 1));
    let key = place(0).state();
    map.rows.insert(key.clone(), Bytes::from_static(b"not a record"));
    match map.apply(append(1, 0)) {
        Err(Rejected::Damaged(damaged)) => assert_eq!(damaged.key, key),
        other => panic!("{other:?}"),
    }
    let Command::Append(command) = append(1, 0) else {
        panic!("an append")
    };
    map.must(Command::Append(Append {
        mailbox: mailbox(1),
        ..command
    }));
}

#[test]
fn the_largest_accept_is_within_the_limits() {
    let mut map = Map::with_account(0);
    map.must(accept(1, MAX_RECIPIENTS, 2));
    let too_many = map.apply(accept(2, MAX_RECIPIENTS + 1, 2));
    assert_eq!(
        too_many.err(),
        Some(Rejected::TooLarge {
            what: "recipients",
            limit: MAX_RECIPIENTS
        })
    );
    let recipients = (0..MAX_RECIPIENTS as u16).map(RecipientNumber::new).collect();
    map.must(Command::Remove(Remove {
        tenant: TENANT,
        message: message_id(1),
        recipients,
        why: "x".repeat(MAX_FACT_OCTETS),
        actor: "/shell".to_owned(),
    }));
    assert!(map.rows.keys().all(|key| key.space != Keyspace::Spool));
}

fn keywords(numbers: std::ops::Range<usize>) -> Flags {
    let keywords = numbers.map(|number| Keyword::new(&format!("{number:064}")).unwrap());
    Flags::new(SystemFlags::SEEN, keywords)
}

fn change_flags(uids: std::ops::RangeInclusive<u32>, change: FlagChange) -> Command {
    Command::ChangeFlags(ChangeFlags {
        mailbox: place(0),
        uids: uids.map(Uid::new).collect(),
        change,
        unchanged_since: None,
    })
}

#[test]
fn conditions_notice_what_another_client_has_changed() {
    let mut map = Map::with_account(0);
    let (mailbox, uid) = (place(0), Uid::new(1));
    let holding = |map: &mut Map| {
        let conditions = [
            Command::RequireMessage(RequireMessage { mailbox, uid }),
            Command::RequireEmpty(RequireEmpty(mailbox)),
        ];
        conditions.map(|condition| map.apply(condition).is_ok())
    };
    assert_eq!(holding(&mut map), [false, true]);
    map.must(accept(1, 1, 1));
    map.must(append(1, 0));
    assert_eq!(holding(&mut map), [true, false]);
    let deleted = FlagChange::Add(Flags::new(SystemFlags::DELETED, []));
    map.must(change_flags(LAST_UID.get()..=LAST_UID.get(), deleted));
    assert_eq!(holding(&mut map), [false, true]);
}

#[test]
fn the_largest_change_of_flags_is_within_the_limits() {
    let mut map = Map::with_account(0);
    let most = MAX_FLAGGED as u32;
    for number in 1..=u64::from(most) {
        map.must(accept(number, 1, 1));
        map.must(append(number, 0));
    }
    let flags = FlagChange::Replace(keywords(0..MAX_KEYWORDS));
    map.must(change_flags(1..=most, flags.clone()));
    let too_many = |what, limit| Some(Rejected::TooLarge { what, limit });
    assert_eq!(
        map.apply(change_flags(1..=most + 1, flags)).err(),
        too_many("messages", MAX_FLAGGED)
    );
    let one_more = FlagChange::Add(keywords(MAX_KEYWORDS..MAX_KEYWORDS + 1));
    assert_eq!(
        map.apply(change_flags(1..=1, one_more)).err(),
        too_many("keywords", MAX_KEYWORDS)
    );
}

#[test]
fn a_mailbox_has_a_limited_number_of_keywords_in_their_first_spelling() {
    let mut map = Map::with_account(0);
    map.must(accept(1, 1, 1));
    map.must(append(1, 0));
    let known = |map: &Map| map.get::<Keywords>(&place(0).keywords());
    for first in (0..MAX_MAILBOX_KEYWORDS).step_by(MAX_KEYWORDS) {
        let flags = keywords(first..first + MAX_KEYWORDS);
        map.must(change_flags(1..=1, FlagChange::Replace(flags.clone())));
        let row: MailboxMessage = map.get(&place(0).message(Uid::new(1)));
        assert_eq!(known(&map).flags(&row.flags), flags);
    }
    let sent = |text: &str| FlagChange::Replace(Flags::new(SystemFlags::NONE, [Keyword::new(text).unwrap()]));
    assert_eq!(
        map.apply(change_flags(1..=1, sent("$MDNSent"))).err(),
        Some(Rejected::TooLarge {
            what: "keywords of the mailbox",
            limit: MAX_MAILBOX_KEYWORDS
        })
    );
    map.must(accept(2, 1, 1));
    let Command::Append(command) = append(2, 0) else {
        panic!("an append")
    };
    let mailbox = mailbox(1);
    map.must(Command::CreateMailbox(CreateMailbox {
        tenant: TENANT,
        account: account(),
        mailbox: new_mailbox(1, "other"),
        parent: None,
    }));
    map.must(Command::Append(Append {
        mailbox,
        flags: Flags::new(SystemFlags::NONE, [Keyword::new("$MDNSent").unwrap()]),
        ..command
    }));
    let mut again = match change_flags(1..=1, sent("$mdnsent")) {
        Command::ChangeFlags(command) => command,
        other => panic!("{other:?}"),
    };
    again.mailbox = place(1);
    assert!(map.must(Command::ChangeFlags(again)).writes.is_empty());
    let keywords: Keywords = map.get(&place(1).keywords());
    assert_eq!(keywords.all()[0].as_str(), "$MDNSent");
}

#[test]
fn the_largest_expunge_is_within_the_limits_and_leaves_nothing() {
    let mut map = Map::with_account(0);
    // Each blob is small enough to be deleted at once, but not all together.
    for number in 1..=MAX_EXPUNGED as u64 {
        map.must(accept(number, 1, 16));
        map.must(append(number, 0));
    }
    // Now each message is in the index of changed messages.
    let uids: Vec<_> = (1..=MAX_EXPUNGED as u32).map(Uid::new).collect();
    for uids in uids.chunks(MAX_FLAGGED) {
        map.must(Command::ChangeFlags(ChangeFlags {
            mailbox: place(0),
            uids: uids.to_vec(),
            change: FlagChange::Add(Flags::new(SystemFlags::DELETED, [])),
            unchanged_since: None,
        }));
    }
    let applied = map.must(Command::Expunge(Expunge {
        mailbox: place(0),
        uids,
        only_deleted: false,
    }));
    let is_left = |key: &Key| key::mailbox::CHANGED.has(key) || key.space == Keyspace::Summary;
    assert!(!map.rows.keys().any(is_left));
    assert!(applied.changes.contains(&Change::Tombstone(TENANT)));
    let blobs: Vec<_> = (1..=MAX_EXPUNGED as u64).map(blob_id).collect();
    for blob in blobs {
        assert!(!map.rows.contains_key(&key::blob::blob(TENANT, blob)));
        let step = ReapStep::Chunks(blob);
        let reaped = map.must(Command::Reap(Reap { tenant: TENANT, step }));
        assert_eq!(reaped.outcome, Outcome::Reaped { finished: true });
    }
    assert!(map.rows.keys().all(|key| key.space != Keyspace::Blob));
}

#[test]
fn the_largest_move_and_import_are_within_the_limits() {
    let mut map = Map::with_account(1);
    let flags = keywords(0..MAX_KEYWORDS);
    for number in 1..=MAX_COPIED as u64 {
        map.must(accept(number, 1, 1));
        let Command::Append(command) = append(number, 0) else {
            panic!("an append")
        };
        map.must(Command::Append(Append {
            prefix: vec![0; MAX_PREFIX_OCTETS].into(),
            summary: Some(vec![0; MAX_SUMMARY_OCTETS].into()),
            ..command
        }));
    }
    map.must(change_flags(1..=MAX_COPIED as u32, FlagChange::Add(flags)));
    map.must(Command::CopyMessages(CopyMessages {
        from: place(0),
        to: place(1),
        uids: (1..=MAX_COPIED as u32).map(Uid::new).collect(),
        remove: true,
        rights: Rights::ALL,
    }));

    let import = |octets: usize| {
        let messages = (0..MAX_IMPORTED as u64).map(|number| {
            let blob = BlobRef {
                id: blob_id(10_000 + number),
                octets: 1,
                checksum: [7; 32],
                chunks: 1,
            };
            let last_chunk = vec![0; octets].into();
            NewMessage {
                blob: std::sync::Arc::new(
                    SealedBlob {
                        headline: Default::default(),
                        blob,
                        last_chunk,
                    }
                    .into(),
                ),
                flags: Flags::default(),
                internal_date: AT,
                thread: None,
                parsed: Parsed::Not,
                summary: None,
            }
        });
        Command::ImportMessages(ImportMessages {
            mailbox: place(0),
            messages: messages.collect(),
            replace: Some((place(1), Uid::new(1))),
        })
    };
    let most = MAX_IMPORTED_OCTETS / MAX_IMPORTED;
    assert!(matches!(
        map.apply(import(most + 1)),
        Err(Rejected::TooLarge { .. })
    ));
    map.must(import(most));
}

#[test]
fn grantees_are_notified_and_deleted_mailboxes_leave_their_index() {
    let mut map = Map::with_account(1);
    let (tenant, grantee) = (TENANT, AccountId::from_bytes([2; 16]));
    map.must(Command::CreateAccount(CreateAccount {
        tenant,
        account: grantee,
        address: "other@example.org".parse().unwrap(),
        password: None,
        limits: Limits::default(),
        mailboxes: vec![new_mailbox(9, "INBOX")],
    }));
    let index = key::mailbox::shared_mailboxes_key(tenant, grantee);
    let deleted = (0..MAX_SHARED).map(|number| (account(), mailbox(100 + number)));
    map.rows.insert(
        index.clone(),
        record::encode(&SharedMailboxes(deleted.collect())).unwrap(),
    );
    let set = |entries: usize, octets| {
        let entries = (0..entries).map(|number| (format!("/private/{number}"), Some(vec![0; octets].into())));
        Command::SetMetadata(SetMetadata {
            tenant,
            account: account(),
            mailbox: Some(mailbox(1)),
            user: grantee,
            entries: entries.collect(),
            special_use: None,
        })
    };
    let child = new_mailbox(2, "top/child");
    for command in [
        Command::SetAcl(SetAcl {
            mailbox: place(1),
            grantee,
            remove: Rights::ALL,
            add: Rights::READ,
        }),
        set(MAX_METADATA_ENTRIES, 1),
        Command::CreateMailbox(CreateMailbox {
            tenant,
            account: account(),
            mailbox: child.clone(),
            parent: Some(mailbox(1)),
        }),
        Command::DeleteMailbox(DeleteMailbox {
            mailbox: place(2),
            name: child.name,
        }),
    ] {
        let changes = map.must(command).changes;
        for account in [account(), grantee] {
            assert!(changes.contains(&Change::MailboxList { tenant, account }));
        }
    }
    assert_eq!(map.get::<SharedMailboxes>(&index).0.len(), 2);
    for command in [set(MAX_METADATA_ENTRIES + 1, 1), set(1, MAX_METADATA_OCTETS)] {
        assert!(matches!(map.apply(command), Err(Rejected::TooLarge { .. })));
    }
}

#[test]
fn the_largest_account_can_be_renamed_and_deleted() {
    let mut map = Map::with_account(MAX_MAILBOXES - 1);
    let too_many = map.apply(Command::CreateMailbox(CreateMailbox {
        tenant: TENANT,
        account: account(),
        mailbox: new_mailbox(MAX_MAILBOXES, "one more"),
        parent: None,
    }));
    assert_eq!(
        too_many.err(),
        Some(Rejected::TooLarge {
            what: "mailboxes",
            limit: MAX_MAILBOXES
        })
    );
    let name = |text: &str| MailboxName::new(text).unwrap();
    let state: AccountState = map.get(&key::mailbox::account_state(TENANT, account()));
    let siblings = (1..MAX_MAILBOXES).map(|number| (mailbox(number), name(&sibling(number))));
    map.must(Command::RenameMailbox(RenameMailbox {
        tenant: TENANT,
        account: account(),
        from: name("top"),
        to: name("bottom"),
        mailboxes: siblings
            .clone()
            .map(|(id, name)| RenamedMailbox { id, name })
            .collect(),
        list_modseq: state.list_modseq,
    }));
    let renamed = siblings.map(|(id, old)| (id, name(&old.as_str().replace("top", "bottom"))));
    let mailboxes = renamed.chain([(mailbox(0), name("INBOX"))]).collect();
    let state: AccountState = map.get(&key::mailbox::account_state(TENANT, account()));
    map.must(Command::DeleteAccount(DeleteAccount {
        tenant: TENANT,
        account: account(),
        address: address(),
        mailboxes,
        list_modseq: state.list_modseq,
    }));
    let left: Vec<_> = map.rows.keys().map(ToString::to_string).collect();
    assert_eq!(
        left.len(),
        5,
        "tenant, its name and state, domain and its name: {left:?}"
    );
}
const LATER: Timestamp = Timestamp::from_millis(1_700_000_001_000);

fn suspend(account: AccountId, refuses_mail: bool) -> Command {
    Command::SuspendAccount(SuspendAccount {
        tenant: TENANT,
        account,
        refuses_mail,
    })
}

fn resume(account: AccountId) -> Command {
    Command::ResumeAccount(ResumeAccount {
        tenant: TENANT,
        account,
    })
}

fn parse(text: &str) -> EmailAddress {
    text.parse().unwrap()
}

fn rename(from: EmailAddress, to: EmailAddress) -> RenameAccount {
    RenameAccount {
        tenant: TENANT,
        account: account(),
        from,
        to,
        keeps_alias: false,
        aliases: Vec::new(),
        domains: Vec::new(),
    }
}

fn alias(map: &mut Map, address: EmailAddress, targets: Vec<EmailAddress>) {
    map.must(Command::CreateAlias(CreateAlias {
        tenant: TENANT,
        address,
        targets,
    }));
}

#[test]
fn a_suspension_is_one_and_ends_once() {
    let mut map = Map::with_account(0);
    let nobody = AccountId::from_bytes([9; 16]);
    for command in [suspend(nobody, false), resume(nobody)] {
        assert_eq!(map.apply(command).err(), Some(Rejected::NoSuchAccount));
    }
    assert_eq!(map.apply(resume(account())).err(), Some(Rejected::NotSuspended));
    let suspended = |map: &Map| -> Option<Suspension> {
        let row: Account = map.get(&key::directory::account(TENANT, account()));
        row.suspended
    };
    map.must(suspend(account(), false));
    let twice = map.apply(suspend(account(), false)).err();
    assert_eq!(twice, Some(Rejected::Exists(Noun::Suspension)));
    // Changing whether mail is refused keeps the time of the suspension.
    let id = Id::compose(LATER, NodeId::new(0), 1).into();
    map.propose(&Proposal::new(id, LATER, suspend(account(), true)))
        .expect("a changed suspension");
    let refuses_mail = true;
    assert_eq!(
        suspended(&map),
        Some(Suspension {
            since: AT,
            refuses_mail
        })
    );
    map.must(resume(account()));
    assert_eq!(suspended(&map), None);
    assert_eq!(map.apply(resume(account())).err(), Some(Rejected::NotSuspended));
}

#[test]
fn a_rename_that_comes_too_late_changes_nothing() {
    let mut map = Map::with_account(0);
    let team = parse("team@example.org");
    alias(&mut map, team.clone(), vec![address()]);
    let good = rename(address(), parse("new@example.org"));
    let follows = |before: Vec<EmailAddress>| FollowingAlias {
        address: team.clone(),
        before,
        after: vec![parse("new@example.org")],
    };
    let stale = |why| Rejected::Stale(why);
    for (command, expected) in [
        (
            rename(parse("old@example.org"), good.to.clone()),
            stale("the account has another address"),
        ),
        (rename(address(), address()), Rejected::Exists(Noun::Address)),
        (
            rename(address(), parse("new@example.net")),
            Rejected::NoSuchDomain,
        ),
        (
            rename(address(), parse("new@[192.0.2.1]")),
            Rejected::NoSuchDomain,
        ),
        (
            RenameAccount {
                aliases: vec![follows(vec![address(), address()])],
                ..good.clone()
            },
            stale("an alias has other targets"),
        ),
        (
            RenameAccount {
                aliases: vec![FollowingAlias {
                    address: parse("gone@example.org"),
                    ..follows(vec![address()])
                }],
                ..good.clone()
            },
            stale("an alias was deleted"),
        ),
        (
            RenameAccount {
                aliases: vec![FollowingAlias {
                    address: good.to.clone(),
                    ..follows(vec![address()])
                }],
                ..good.clone()
            },
            Rejected::NotPermitted("the account's own address is not one of its aliases"),
        ),
        (
            RenameAccount {
                domains: vec![DomainName::parse(b"example.org").unwrap()],
                ..good.clone()
            },
            stale("a domain has another catch-all address"),
        ),
        (
            RenameAccount {
                account: AccountId::from_bytes([9; 16]),
                ..good.clone()
            },
            Rejected::NoSuchAccount,
        ),
    ] {
        let before = map.rows.clone();
        assert_eq!(map.apply(Command::RenameAccount(command)).err(), Some(expected));
        assert_eq!(map.rows, before);
    }
    let twice = good.clone();
    map.must(Command::RenameAccount(RenameAccount {
        aliases: vec![follows(vec![address()])],
        ..good
    }));
    let twice = map.apply(Command::RenameAccount(twice)).err();
    assert_eq!(twice, Some(stale("the account has another address")));
    let row: Address = map.get(&key::directory::address(TENANT, "team@example.org"));
    assert_eq!(row.owner, AddressOwner::Alias(vec![parse("new@example.org")]));
}

#[test]
fn the_most_that_follows_an_account_fits_a_batch() {
    let mut map = Map::with_account(0);
    let long = |number: usize, of: usize| {
        let local = format!("{:x<60}{number:04}", "");
        let domain = format!("{}.{}.example.org", "y".repeat(63), "z".repeat(63));
        EmailAddress::parse(format!("{local}@{}{domain}", "w.".repeat(of)).as_bytes()).unwrap()
    };
    let targets: Vec<_> = (1..super::account::MAX_FOLLOWING_TARGETS / MAX_FOLLOWING)
        .map(|number| long(number, 20))
        .collect();
    let before = [vec![address()], targets.clone()].concat();
    let after = [vec![parse("new@example.org")], targets].concat();
    let following = |number: usize| parse(&format!("a{number}@example.org"));
    for number in 0..=MAX_FOLLOWING {
        alias(&mut map, following(number), before.clone());
        map.must(Command::CreateDomain(CreateDomain {
            tenant: TENANT,
            name: DomainName::parse(format!("d{number}.example").as_bytes()).unwrap(),
            catch_all: Some(address()),
        }));
    }
    let with = |most: usize| RenameAccount {
        aliases: (0..most)
            .map(|number| FollowingAlias {
                address: following(number),
                before: before.clone(),
                after: after.clone(),
            })
            .collect(),
        domains: (0..most)
            .map(|number| DomainName::parse(format!("d{number}.example").as_bytes()).unwrap())
            .collect(),
        ..rename(address(), parse("new@example.org"))
    };
    let too_many = map.apply(Command::RenameAccount(with(MAX_FOLLOWING + 1))).err();
    assert_eq!(
        too_many,
        Some(Rejected::TooLarge {
            what: "following aliases",
            limit: MAX_FOLLOWING
        })
    );
    // Applying a command checks the size of its writes, so success shows that they fit.
    map.must(Command::RenameAccount(with(MAX_FOLLOWING)));
    let domain = DomainName::parse(b"d7.example").unwrap();
    let domain: Domain = map.get(&key::directory::domain(TENANT, &domain));
    assert_eq!(domain.catch_all, Some(parse("new@example.org")));
}

#[test]
fn uploads_are_bounded_and_expire_with_their_blobs() {
    use crate::record::jmap::{MAX_UPLOADS, UPLOAD_LIFETIME};
    let mut map = Map::with_account(0);
    let change = |add: Option<u64>, max_octets| {
        let sealed = |number| SealedBlob {
            blob: BlobRef {
                id: blob_id(number),
                octets: 10,
                checksum: [0; 32],
                chunks: 1,
            },
            last_chunk: Bytes::new(),
            headline: Default::default(),
        };
        let (tenant, account, add) = (
            TENANT,
            account(),
            add.map(|it| std::sync::Arc::new(sealed(it).into())),
        );
        Command::ChangeUploads(ChangeUploads {
            tenant,
            account,
            add,
            max_octets,
        })
    };
    let last = MAX_UPLOADS as u64;
    let kept = |map: &Map| {
        Vec::from_iter(
            (0..=last + 1).filter(|it| map.rows.contains_key(&key::blob::blob(TENANT, blob_id(*it)))),
        )
    };
    (0..=last).for_each(|number| drop(map.must(change(Some(number), u64::MAX))));
    assert_eq!(kept(&map), Vec::from_iter(1..=last));
    map.must(change(Some(last + 1), 25));
    assert_eq!(kept(&map), [last, last + 1]);

    let later = AT + 2 * UPLOAD_LIFETIME;
    let id = Id::compose(later, NodeId::new(0), 0).into();
    map.propose(&Proposal::new(id, later, change(None, u64::MAX)))
        .unwrap();
    assert!(
        map.rows
            .keys()
            .all(|key| key.space != Keyspace::Blob && !key::jmap::UPLOADED_BLOBS.has(key))
    );
}

fn change_outbox(change: OutboxChange) -> Command {
    let (tenant, account) = (TENANT, account());
    Command::ChangeOutbox(Box::new(ChangeOutbox {
        tenant,
        account,
        change,
    }))
}

/// A message with two recipients that waits for its release.
fn held(number: u64) -> Command {
    let Command::Accept(mut accept) = accept(number, 2, 1) else {
        panic!("not an acceptance")
    };
    let spooled = std::sync::Arc::make_mut(&mut accept.spooled);
    (spooled.due, spooled.arrival.login) = (ON_RELEASE, Some(account()));
    // Salvage reads the data.
    spooled.blob.checksum = *blake3::hash(&[0; 4096]).as_bytes();
    accept.last_chunk = crate::chunk::encode(&[0; 4096], crate::chunk::Packing::None, None);
    let submission = SubmittedMail {
        message: message_id(number),
        identity: String::new(),
        email: message_id(0),
        thread: ThreadId::new(7),
        send_at: AT,
        status: UndoStatus::Pending,
        has_moved_draft: false,
        scheduled: None,
        steps: None,
        created: 0,
        modified: 0,
    };
    let (json, named) = (String::new(), vec![String::new(); 2]);
    let envelope = SubmittedEnvelope { json, named };
    let submit = OutboxChange::Submit {
        submission,
        envelope,
        draft: None,
        revision: None,
    };
    Command::Batch(Batch(vec![Command::Accept(accept), change_outbox(submit)]))
}

fn recipient_key(number: u64, recipient: u16) -> Key {
    key::spool::recipient(TENANT, message_id(number), RecipientNumber::new(recipient))
}

#[test]
fn held_mail_is_either_canceled_or_announced_and_due() {
    let mut map = Map::with_account(0);
    let release = |number| change_outbox(OutboxChange::Release(message_id(number), None));
    let cancel = |number| change_outbox(OutboxChange::Cancel(message_id(number), None));
    let commands = [
        held(1),
        held(2),
        cancel(1),
        release(1),
        release(2),
        cancel(2),
        release(2),
    ];
    let events = commands.map(|command| {
        let mut proposal = Proposal::new(Id::compose(AT, NodeId::new(1), 0).into(), AT, command);
        proposal.has_events = true;
        let changes = map.propose(&proposal).ok()?.changes;
        Some(changes.iter().filter(|it| matches!(it, Change::Event(_))).count())
    });
    assert_eq!(events, [Some(0), Some(0), Some(0), None, Some(1), None, None]);
    assert!(!map.rows.contains_key(&recipient_key(1, 0)));

    map.must(held(3));
    map.rows
        .insert(recipient_key(3, 0), Bytes::from_static(b"damaged"));
    map.must(release(3));
    for key in [recipient_key(2, 0), recipient_key(3, 1)] {
        assert_eq!(map.get::<SpoolRecipient>(&key).state, RecipientState::Due(AT));
    }
}

#[test]
fn an_outbox_is_bounded() {
    let (mut map, last) = (Map::with_account(0), MAX_HELD as u64);
    (1..=last).for_each(|number| drop(map.must(held(number))));
    assert!(matches!(
        map.apply(held(last + 1)),
        Err(Rejected::TooLarge { .. })
    ));
    for number in 2..=last {
        map.must(change_outbox(OutboxChange::Cancel(message_id(number), None)));
    }
    let outbox: Outbox = map.get(&key::outbox::OUTBOXES.named(TENANT, &account().to_string()));
    let envelopes = map
        .rows
        .keys()
        .filter(|key| key::outbox::SUBMITTED_ENVELOPES.has(key));
    assert_eq!(
        [outbox.submissions.len(), envelopes.count()],
        [MAX_SUBMISSIONS + 1; 2]
    );
    assert_eq!(
        (outbox.submissions[0].message, outbox.expired.len()),
        (message_id(1), MAX_SUBMISSIONS)
    );
}

#[test]
fn salvage_makes_held_mail_due_only_if_its_submission_is_lost() {
    use crate::engine::{Engine as _, Group, memory::MemoryEngine};
    let mut map = Map::with_account(0);
    map.must(held(1));
    for (is_lost, due) in [(false, ON_RELEASE), (true, AT)] {
        let (engine, mut rows) = (MemoryEngine::default(), map.rows.clone());
        rows.retain(|key, _| !(is_lost && key::outbox::OUTBOXES.has(key)));
        let writes = rows.into_iter().map(|(key, value)| (key, Some(value)));
        engine.write(Group::new(writes.collect(), false)).unwrap();
        crate::rebuild::rebuild(&engine, &|lost| panic!("{lost}")).unwrap();
        let recipient = engine.get(&recipient_key(1, 0)).unwrap().unwrap();
        let recipient: SpoolRecipient = record::decode(&recipient).unwrap();
        assert_eq!(recipient.state, RecipientState::Due(due));
    }
}
