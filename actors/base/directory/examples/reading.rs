//! Measures a large directory: how long it takes to read, how long a change and a search take, and the memory that it needs.
//!
//! `cargo run -p directory --example reading -- 100000`
#![expect(clippy::unwrap_used, reason = "not a part of the program")]

use std::{fs, path::PathBuf, time::Instant};

use auth::{ScramVerifier, Secret};
use config::{Config, Profile};
use directory::DirectorySnapshot;
use message::{
    address::{DomainName, EmailAddress},
    id::AccountId,
};
use runtime::{
    admin::{DEFAULT_TENANT, DEFAULT_TENANT_NAME},
    clock::Clock,
    node::Node,
};
use store::{
    apply::Change,
    command::{Command, CreateAccount, CreateDomain, CreateTenant, NewMailbox},
    options::Options,
    record::{directory::Password, state::Limits},
    store::Store,
};
use tokio::task::JoinSet;

/// The most commands that are proposed to the store concurrently.
const MAX_CONCURRENT_COMMANDS: usize = 512;

#[tokio::main]
async fn main() {
    let accounts: usize = std::env::args()
        .nth(1)
        .map_or(100_000, |text| text.parse().unwrap());
    let dir = PathBuf::from(format!("{}/directory-{accounts}", std::env::temp_dir().display()));
    let config = Config::of(Profile::Development);
    let last = fill_store(&dir, &config, accounts).await;
    // Open the store again, so that its cache is empty for the measurement.
    let (store, _) = Store::open(&dir, Options::default()).unwrap();
    let before = resident_bytes();
    let started = Instant::now();
    let mut snapshot = DirectorySnapshot::read(&store.snapshot(), &config);
    println!(
        "{} accounts: read in {:?}",
        snapshot.accounts(),
        started.elapsed()
    );
    println!("resident memory: {} MiB more", (resident_bytes() - before) >> 20);
    let started = Instant::now();
    for _ in 0..1000 {
        let mut next = snapshot.clone();
        next.update(&store.snapshot(), &[Change::Account(DEFAULT_TENANT, last)]);
        snapshot = next;
    }
    println!("a change: {:?}", started.elapsed() / 1000);
    for text in ["user", "user77@", "9999", "nobody"] {
        let started = Instant::now();
        let found = snapshot
            .search_accounts(DEFAULT_TENANT, &[text.to_owned()], "")
            .filter(|id| snapshot.address(*id).unwrap().to_string().contains(text))
            .take(100)
            .count();
        println!("the first {found} with {text}: {:?}", started.elapsed());
    }
    drop(store);
    fs::remove_dir_all(dir).unwrap();
}

async fn fill_store(dir: &PathBuf, config: &Config, accounts: usize) -> AccountId {
    fs::create_dir_all(dir).unwrap();
    let (store, _) = Store::open(dir, Options::default()).unwrap();
    let node = Node::new(store, Clock::system(), config);
    let tenant = CreateTenant {
        tenant: DEFAULT_TENANT,
        name: DEFAULT_TENANT_NAME.to_owned(),
        limits: Limits::default(),
        max_accounts: None,
    };
    let domain = CreateDomain {
        tenant: DEFAULT_TENANT,
        name: DomainName::parse_utf8("example.org").unwrap(),
        catch_all: None,
    };
    node.propose(Command::CreateTenant(tenant)).await.unwrap();
    node.propose(Command::CreateDomain(domain)).await.unwrap();
    let scram = ScramVerifier::create(&Secret::new("secret"), [7; 16], 4096).unwrap();
    let password = Password {
        // A dummy Argon2id hash of the usual length.
        hash: "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
            .to_owned(),
        scram: Some(scram.to_text()),
    };
    let mut proposals = JoinSet::new();
    let mut last = node.ids.id();
    for number in 0..accounts {
        last = node.ids.id();
        let account = CreateAccount {
            tenant: DEFAULT_TENANT,
            account: last,
            address: EmailAddress::parse(format!("user{number}@example.org").as_bytes()).unwrap(),
            password: Some(password.clone()),
            limits: Limits::default(),
            mailboxes: NewMailbox::first(std::array::from_fn(|_| node.ids.id())),
        };
        let node = node.clone();
        proposals.spawn(async move { node.propose(Command::CreateAccount(account)).await.unwrap() });
        if proposals.len() >= MAX_CONCURRENT_COMMANDS {
            proposals.join_next().await.unwrap().unwrap();
        }
    }
    proposals.join_all().await;
    last
}

/// The resident memory of this process, in bytes.
fn resident_bytes() -> usize {
    let pages = fs::read_to_string("/proc/self/statm").unwrap();
    let pages: usize = pages.split(' ').nth(1).unwrap().parse().unwrap();
    pages * 4096
}
