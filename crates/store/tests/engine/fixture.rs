//! A store with one account, and messages for it.

use std::{collections::BTreeMap, path::Path};

use bytes::Bytes;
use message::{
    address::{DomainName, EmailAddress, ReversePath},
    envelope::{BodyKind, MailOptions, RecipientOptions},
    id::{AccountId, BlobId, CommandId, Id, MailboxId, MessageId, NodeId, TenantId, ThreadId},
    time::Timestamp,
};
use store::{
    blob::{BlobRef, SealedBlob},
    command::{
        Accept, Addressee, Append, Command, CreateAccount, CreateDomain, CreateTenant, DEFAULT_TENANT,
        NewMailbox, Proposal, Spooled,
    },
    key::{KeyRange, Keyspace, mailbox::MailboxKey},
    options::Options,
    read,
    record::{
        mailbox::{Flags, Parsed},
        spool::{Arrival, Priority, RecipientNumber, Route, SpoolMessage},
        state::Limits,
    },
    store::Store,
    verify::verify,
};

pub(crate) const TENANT: TenantId = DEFAULT_TENANT;

/// The time of all tests.
pub(crate) const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);

/// The n-th id of a kind.
pub(crate) fn id(kind: u16, n: u64) -> Id {
    Id::compose(NOW, NodeId::new(0), (u64::from(kind) << 48) | n)
}

pub(crate) fn account() -> AccountId {
    AccountId::new(id(1, 0))
}

pub(crate) fn message(n: u64) -> MessageId {
    MessageId::new(id(3, n))
}

pub(crate) fn blob(n: u64) -> BlobId {
    message(n).id().into()
}

pub(crate) fn accept_command(n: u64) -> CommandId {
    CommandId::new(id(5, n))
}

pub(crate) fn inbox() -> MailboxKey {
    MailboxKey::new(TENANT, account(), MailboxId::new(id(2, 0)))
}

pub(crate) fn options() -> Options {
    Options {
        reserve_file_octets: 0,
        ..Options::default()
    }
}

pub(crate) fn open(dir: &Path) -> Store {
    Store::open(dir, options()).unwrap().0
}

/// A new store on disk with an account and this many small messages in the spool.
pub(crate) fn filled(dir: &Path, messages: u64) -> Store {
    let store = open(dir);
    add_account(&store);
    propose(&store, (0..messages).map(|n| small(&store, n)));
    store
}

/// Creates the tenant, a domain and an account.
pub(crate) fn add_account(store: &Store) {
    let domain = DomainName::parse(b"example.org").unwrap();
    let commands = [
        Command::CreateTenant(CreateTenant {
            tenant: TENANT,
            name: "default".to_owned(),
            limits: Limits::default(),
            max_accounts: None,
        }),
        Command::CreateDomain(CreateDomain {
            tenant: TENANT,
            name: domain,
            catch_all: None,
        }),
        Command::CreateAccount(CreateAccount {
            tenant: TENANT,
            account: account(),
            address: EmailAddress::parse(b"anna@example.org").unwrap(),
            password: None,
            limits: Limits::default(),
            mailboxes: NewMailbox::first([0, 1, 2, 3, 4, 5].map(|n| MailboxId::new(id(2, n)))),
        }),
    ];
    for (n, command) in (0..).zip(commands) {
        let proposal = Proposal::new(CommandId::new(id(6, n)), NOW, command);
        wait(store.propose(proposal)).unwrap();
    }
}

/// A proposal that accepts the n-th message.
pub(crate) fn accept(n: u64, sealed: SealedBlob) -> Proposal {
    let spooled = Spooled {
        tenant: TENANT,
        message: message(n),
        reverse_path: ReversePath::Null,
        body: BodyKind::SevenBit,
        blob: sealed.blob.clone(),
        arrival: Arrival::new(NOW),
        priority: Priority::Normal,
        due: NOW,
        options: MailOptions::default(),
        signatures: Bytes::new(),
        screening: Default::default(),
        recipients: vec![Addressee {
            address: EmailAddress::parse(b"anna@example.org").unwrap(),
            original: "<anna@example.org>".to_owned(),
            route: Route::Local(account()),
            options: RecipientOptions::default(),
        }],
    };
    let accept = Accept::new(
        spooled,
        sealed,
        "/listeners/mx/connections/1",
        "250 2.0.0 accepted",
    );
    Proposal::new(accept_command(n), NOW, Command::Accept(accept))
}

/// The n-th message into the INBOX.
pub(crate) fn append(n: u64) -> Proposal {
    let append = Append {
        tenant: TENANT,
        message: message(n),
        recipient: RecipientNumber::new(0),
        attempt: 1,
        account: account(),
        mailbox: inbox().mailbox,
        prefix: Bytes::from_static(b"Delivered-To: anna@example.org\r\n"),
        flags: Flags::default(),
        internal_date: NOW,
        thread: ThreadId::new(n),
        parsed: Parsed::Whole,
        summary: Some(Bytes::from_static(&[0x55; 300])),
        accept: None,
    };
    Proposal::new(CommandId::new(id(7, n)), NOW, Command::Append(append))
}

/// Proposes commands together, so that they share syncs.
pub(crate) fn propose(store: &Store, proposals: impl Iterator<Item = Proposal>) {
    let answers: Vec<_> = proposals.map(|proposal| store.propose(proposal)).collect();
    answers.into_iter().for_each(|answer| drop(wait(answer).unwrap()));
}

/// Text, different for each message.
pub(crate) fn octets(n: u64, length: usize) -> Vec<u8> {
    let line = format!("Line {n} of a message with {}.\r\n", n.wrapping_mul(0x9e37_79b9));
    line.bytes().cycle().take(length).collect()
}

/// Octets that no compression makes smaller.
pub(crate) fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut noise = vec![0; length];
    blake3::Hasher::new()
        .update(&seed.to_be_bytes())
        .finalize_xof()
        .fill(&mut noise);
    noise
}

/// Writes a blob in pieces.
pub(crate) async fn write_blob(store: &Store, n: u64, octets: &[u8]) -> SealedBlob {
    let mut writer = store.blob_writer(TENANT, blob(n));
    for piece in octets.chunks(10_007) {
        writer.push(piece).await.unwrap();
    }
    writer.seal()
}

/// Accepts the n-th message, a small one.
pub(crate) fn small(store: &Store, n: u64) -> Proposal {
    accept(n, wait(write_blob(store, n, &octets(n, 700))))
}

/// Accepts the n-th message, which does not compress.
pub(crate) fn large(store: &Store, n: u64, length: usize) -> Proposal {
    accept(n, wait(write_blob(store, n, &noise(n, length))))
}

/// The n-th message, if it is in the spool.
pub(crate) fn spooled(store: &Store, n: u64) -> Option<SpoolMessage> {
    read::spool::message(&store.snapshot(), TENANT, message(n)).unwrap()
}

/// The data of the n-th message.
pub(crate) fn stored_blob(store: &Store, n: u64) -> BlobRef {
    read::blob(&store.snapshot(), TENANT, blob(n)).unwrap()
}

/// All records except the sequence.
pub(crate) type Rows = BTreeMap<(Keyspace, Vec<u8>), Bytes>;

pub(crate) fn rows(store: &Store) -> Rows {
    let view = store.snapshot();
    let spaces = Keyspace::with_tables();
    let rows = spaces.flat_map(|space| {
        let rows = view.rows(KeyRange::all(space)).map(Result::unwrap);
        rows.map(move |(key, value)| ((space, key.to_vec()), value))
    });
    rows.collect()
}

/// Checks the whole store.
pub(crate) fn findings(store: &Store) -> Vec<String> {
    let mut findings = Vec::new();
    verify(&store.snapshot(), |finding| findings.push(finding.to_string())).unwrap();
    findings
}

/// Waits for a future outside of a runtime.
pub(crate) fn wait<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap()
        .block_on(future)
}
