//! The store from outside: mailboxes after a restart, checks, backups, salvage, and a store that is busy.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Condvar, Mutex},
    time::Duration,
};

use anyhow::Result;
use bytes::Bytes;
use config::ByteSize;
use message::id::{NodeId, ReceiptId};
use store::{
    command::{Command, Proposal, WriteAuditEntry},
    engine::{Engine, Group, Snapshot, StoreError, fjall::FjallEngine, memory::MemoryEngine},
    key::{Key, Keyspace},
    options::Options,
    read::audit,
    record::audit::{AuditEntry, AuditOutcome},
    store::Store,
};
use testkit::{Client, Home, Node, PASSWORD, Process, eventually, without_trace};
use tokio::time::{pause, resume, sleep};

const ALICE: &str = "alice@example.org";

#[tokio::test]
async fn mailboxes_and_their_uids_survive_a_restart() -> Result<()> {
    let home = Home::new(&[]).await?;
    let node = Node::start(&home).await?;
    let mut client = node.smtp().await?;
    for number in 1..=3 {
        client
            .deliver(ALICE, &format!("Subject: {number}\r\n\r\nbody\r\n"))
            .await?;
        node.has("alice", number).await?;
    }
    // One session at a time; one that ends without QUIT deletes nothing.
    let mut first = node.mailbox_of("alice").await?;
    first.ask("DELE 1", "+OK").await?;
    assert!(
        node.pop3_login(ALICE, PASSWORD)
            .await?
            .starts_with("-ERR [IN-USE]")
    );
    drop(first);
    eventually("the mailbox is unlocked", async || {
        Ok(node.pop3_login(ALICE, PASSWORD).await?.starts_with("+OK"))
    })
    .await?;
    node.mailbox_of("alice")
        .await?
        .dialogue("STAT => +OK 3\nDELE 3 => +OK\nQUIT => +OK")
        .await?;
    let mail = node.mail("alice", 2).await?;
    node.stop().await?;

    let node = Node::start(&home).await?;
    assert_eq!(node.mail("alice", 2).await?, mail);
    // The UID of a deleted message is not used again.
    node.smtp().await?.deliver(ALICE, "Subject: 4\r\n\r\n").await?;
    node.has("alice", 3).await?;
    let mut mailbox = node.mailbox_of("alice").await?;
    mailbox.ask("UIDL", "+OK").await?;
    let listed = String::from_utf8(mailbox.text().await?)?;
    let uids: Vec<_> = listed
        .lines()
        .map(|line| line.rsplit('.').next().unwrap())
        .collect();
    assert_eq!(uids, ["1", "2", "4"], "{listed}");
    node.stop().await
}

async fn deliver(server: &Process, count: usize) -> Result<()> {
    let mut client = server.smtp().await?;
    for number in 0..count {
        let text = format!(
            "Subject: {number}\r\n\r\n{}",
            "A line of a message.\r\n".repeat(5_000)
        );
        client.deliver(ALICE, &text).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_backup_of_a_running_server_can_be_restored() -> Result<()> {
    let mut program = crate::program(&[])?;
    program
        .run_with("account add alice@example.org", "secret\n")
        .await?;
    let server = program.serve().await?;
    deliver(&server, 3).await?;
    program.run("backup copies --reason 'before the storm'").await?;
    deliver(&server, 2).await?;
    for (line, expected) in [
        ("check store", " 0 findings"),
        ("backup copies", "segments"),
        ("backup verify copies", " 0 findings"),
        ("space", "journals"),
    ] {
        let output = program.run(line).await?;
        assert!(output.contains(expected), "{line}: {output}");
    }
    if program.home.is_in_postgres() {
        program.fails("space reclaim", 1, "autovacuum").await?;
    } else {
        assert!(program.run("space reclaim --json").await?.contains("\"receipt\""));
    }
    assert!(program.run("maintenance").await?.contains("now\t-"));
    assert_eq!(
        program.json("backup list copies").await?["items"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    for line in ["salvage --to rescued", "restore copies"] {
        program.fails(line, 1, "").await?;
    }
    server.stop().await?;
    program.fails("restore copies", 1, "").await?;
    program.home.use_data("new");
    program.run("restore copies").await?;
    let output = program.run("check store").await?;
    assert!(output.contains(" 0 findings"), "{output}");
    let server = program.serve().await?;
    let log = program.run("audit list").await?;
    assert_eq!(log.matches("\tdone\t1\tback up the store").count(), 2, "{log}");
    server.messages(ALICE, "secret", 5).await?;
    server.stop().await.map(drop)
}

fn largest_file(folder: &Path) -> Result<(u64, PathBuf)> {
    let mut largest = (0, PathBuf::new());
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let found = if path.is_dir() {
            largest_file(&path)?
        } else {
            (fs::metadata(&path)?.len(), path)
        };
        largest = largest.max(found);
    }
    Ok(largest)
}

#[tokio::test]
async fn damage_is_found_and_mail_is_salvaged() -> Result<()> {
    let mut program = crate::program(&[])?;
    program.fails("check store", 1, "data").await?;
    assert!(!program.home.data().exists());
    program
        .run_with("account add alice@example.org", "secret\n")
        .await?;
    let server = program.serve().await?;
    deliver(&server, 3).await?;
    server.messages(ALICE, "secret", 3).await?;
    server.stop().await?;
    let output = program.run("check store").await?;
    assert!(output.contains(" 0 findings"), "{output}");

    // A record that is no record.
    let engine = FjallEngine::open(&program.home.data().join("store"), 1 << 20)?;
    let results = store::key::KeyRange::all(Keyspace::Once);
    let key = Key::new(results.space, engine.snapshot().keys(&results).next().unwrap()?);
    engine.write(Group::new(vec![(key, Some("nonsense".into()))], true))?;
    drop(engine);
    program.fails("check store", 1, "finding").await?;
    // And a file that the engine does not accept.
    fs::write(program.home.data().join("store/version"), "nonsense")?;
    program.fails("check store", 1, "angarium salvage").await?;
    program.fails("salvage --to data", 1, "").await?;
    let output = program.run("salvage --to new --reason 'the disk is old'").await?;
    assert!(output.contains(" 3 messages to "), "{output}");
    program.home.use_data("new");
    let output = program.run("check store").await?;
    assert!(output.contains(" 0 findings"), "{output}");
    assert!(program.run("audit list").await?.contains("the disk is old"));
    let server = program.serve().await?;
    server.messages(ALICE, "secret", 3).await?;
    server.stop().await?;

    // The stop has flushed the journal, so the messages are in a table of the fifth keyspace, which begins with its data.
    let (_, path) = largest_file(&program.home.data().join("store/keyspaces/5/tables"))?;
    let mut octets = fs::read(&path)?;
    octets[64..128].iter_mut().for_each(|octet| *octet ^= 0x55);
    fs::write(&path, octets)?;
    let output = program.fails("check store", 1, "").await?;
    assert!(
        !output.contains(" 0 findings") && !output.contains("panicked"),
        "{output}"
    );
    Ok(())
}

/// Attack 39: a part of a large message is never decoded, and the message never in memory as a whole.
#[tokio::test]
async fn a_large_message_is_streamed() -> Result<()> {
    const PIECES: usize = 66;
    /// What the server may need beyond what it had: three tables of chunks that have grown as far as they may, 48 MiB, and a
    /// few chunks, with the arenas of the allocator. It is less than the message.
    const GROWTH: u64 = 60 << 20;
    let program = crate::program(&["smtp.max_message_size=70MiB", "store.cache=1MiB"])?;
    program
        .run_with("account add alice@example.org", "secret\n")
        .await?;
    let server = program.serve().await?;
    let mut client = server.smtp().await?;
    client.deliver(ALICE, "Subject: small\r\n\r\n").await?;
    let before = server.memory("VmHWM")?;
    // Lines that cannot be compressed; 1 MiB of them is repeated.
    let mut rng = <rand::rngs::SmallRng as rand::SeedableRng>::seed_from_u64(1);
    let mut piece = vec![0; 1 << 20];
    rand::Rng::fill_bytes(&mut rng, &mut piece);
    for (at, octet) in piece.iter_mut().enumerate() {
        *octet = match at % 64 {
            62 => b'\r',
            63 => b'\n',
            _ => b'0' + *octet % 64,
        };
    }
    client.begin("a@client.example", &[ALICE]).await?;
    client.send("Subject: large\r\n\r\n").await?;
    for _ in 0..PIECES {
        client.send(&piece).await?;
    }
    client.send(".\r\n").await?;
    client.expect("250 2.0.0").await?;
    let mail = server.messages(ALICE, "secret", 2).await?;
    assert!(
        mail[1].ends_with(&piece.repeat(PIECES)),
        "{} octets came back",
        mail[1].len()
    );
    let grown = server.memory("VmHWM")? - before;
    assert!(grown < GROWTH, "memory has grown by {grown} octets");
    server.stop().await.map(drop)
}

#[tokio::test]
async fn interrupted_changes_are_marked_in_the_audit_log() -> Result<()> {
    let home = Home::new(&[]).await?;
    let clock = angarium::boot::Clock::system();
    let ids = runtime::id_generator::IdGenerator::new(clock, NodeId::new(1));
    let entry = |outcome: AuditOutcome| AuditEntry {
        id: ids.id(),
        at: clock.timestamp(),
        who: "administrator root (0)".to_owned(),
        line: "account add carol@example.org".to_owned(),
        reason: None,
        touches: 1,
        what: "does something".to_owned(),
        inverse: None,
        outcome,
        ended: None,
        detail: "more".to_owned(),
    };
    let (begun, done) = (entry(AuditOutcome::Begun), entry(AuditOutcome::Done));
    home.with_store(async |store| {
        for entry in [&begun, &done] {
            let command = Command::WriteAuditEntry(Box::new(WriteAuditEntry { entry: entry.clone() }));
            store
                .propose(Proposal::new(ids.id(), clock.timestamp(), command))
                .await?;
        }
        Ok(())
    })
    .await?;
    let mut first = None;
    for _ in 0..2 {
        let node = Node::start(&home).await?;
        let now = |id: ReceiptId| audit::entry(&node.server.store.snapshot(), id);
        let ended = now(begun.id)?.unwrap();
        assert_eq!(ended.outcome, AuditOutcome::Unknown);
        assert_eq!(now(done.id)?.unwrap(), done);
        assert_eq!(*first.get_or_insert(ended.clone()), ended, "it was changed again");
        node.stop().await?;
    }
    Ok(())
}

/// An engine in memory that has no room for another batch while it is told so, as one that compacts.
#[derive(Clone, Default)]
struct BusyEngine(Arc<Inner>);

#[derive(Default)]
struct Inner {
    engine: MemoryEngine,
    is_busy: Mutex<bool>,
    changed: Condvar,
}

impl BusyEngine {
    fn set_busy(&self, is_busy: bool) {
        *self.0.is_busy.lock().unwrap() = is_busy;
        self.0.changed.notify_all();
    }
}

impl Engine for BusyEngine {
    fn get(&self, key: &Key) -> Result<Option<Bytes>, StoreError> {
        self.0.engine.get(key)
    }

    fn wait_for_room(&self, _limit: Duration) -> Result<bool, StoreError> {
        let is_busy = self.0.is_busy.lock().unwrap();
        drop(self.0.changed.wait_while(is_busy, |is_busy| *is_busy).unwrap());
        Ok(true)
    }

    fn write(&self, group: Group) -> Result<(), StoreError> {
        self.0.engine.write(group)
    }

    fn snapshot(&self) -> Box<dyn Snapshot> {
        self.0.engine.snapshot()
    }
}

/// A server over such an engine, and a client whose message waits for room in it.
async fn waiting(engine: &BusyEngine) -> Result<(Node, Client)> {
    let home = Home::empty(&["http.bind=127.0.0.1:0"])?;
    fs::create_dir(home.data())?;
    let store = Store::over(engine.clone(), Options::default())?;
    let address = message::address::EmailAddress::parse(ALICE.as_bytes())?;
    angarium::boot::add_account(&home.config()?, &store, address, PASSWORD).await?;
    let node = Node::start_with(&home, store, Vec::new()).await?;
    let mut client = node.smtp().await?;
    client.begin("a@client.example", &[ALICE]).await?;
    engine.set_busy(true);
    client.send("Subject: Patience\r\n\r\nText\r\n.\r\n").await?;
    eventually("the message waits", async || {
        Ok(node.server.store.statistics().queued > 0)
    })
    .await?;
    pause();
    Ok((node, client))
}

#[tokio::test]
async fn a_client_waits_while_the_store_is_busy() -> Result<()> {
    let engine = BusyEngine::default();
    let (node, mut client) = waiting(&engine).await?;
    let mut probe = node.connect("http").await?;
    probe.send("GET /readyz HTTP/1.1\r\nHost: x\r\n\r\n").await?;
    probe.expect("HTTP/1.1 503").await?;
    // Nearly as long as a client waits for the answer to its message. RFC 5321 §4.5.3.2.6
    sleep(Duration::from_secs(9 * 60)).await;
    assert_eq!(client.pending().await?, None);
    resume();
    engine.set_busy(false);
    client.expect("250 2.0.0").await?;
    node.has("alice", 1).await?;
    node.stop().await
}

#[tokio::test]
async fn a_message_whose_client_has_disconnected_is_not_accepted() -> Result<()> {
    let engine = BusyEngine::default();
    let (node, client) = waiting(&engine).await?;
    drop(client);
    eventually("its session has ended", async || {
        Ok(node.below("/listeners/mx/connections").is_empty())
    })
    .await?;
    resume();
    engine.set_busy(false);
    let text = "Subject: Again\r\n\r\nText\r\n";
    node.smtp().await?.deliver(ALICE, text).await?;
    assert_eq!(without_trace(&node.mail("alice", 1).await?[0])?, text.as_bytes());
    node.stop().await
}

#[tokio::test]
async fn mail_is_refused_but_can_be_deleted_when_little_space_is_free() -> Result<()> {
    let home = Home::new(&[]).await?;
    let node = Node::start(&home).await?;
    node.smtp().await?.deliver(ALICE, "Subject: 1\r\n\r\n").await?;
    node.has("alice", 1).await?;
    node.stop().await?;
    let mut config = home.config()?;
    config.store.reserve = ByteSize::gib(1 << 30);
    let node = Node::start_configured(&home, config).await?;
    let mut client = node.smtp().await?;
    client.ask("MAIL FROM:<a@client.example>", "452 4.3.1").await?;
    let mut mailbox = node.mailbox_of("alice").await?;
    mailbox.dialogue("DELE 1 => +OK\nQUIT => +OK").await?;
    node.has("alice", 0).await?;
    node.stop().await
}
