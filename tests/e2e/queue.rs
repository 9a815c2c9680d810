//! Messages that wait in the queue: for a time, for room, for an administrator, or because deliveries crash.

use std::fs;

use anyhow::{Context, Result};
use fixture::bad_disk::BadDisk;
use message::{
    address::{EmailAddress, ReversePath},
    envelope::{BodyKind, Hold, MailOptions},
    id::{MessageId, NodeId},
};
use store::{
    command::{Accept, Addressee, Append, Command, DEFAULT_TENANT, Proposal, Spooled},
    key::blob,
    options::Options,
    read::directory,
    record::{
        directory::AddressOwner,
        mailbox::{Flags, Parsed},
        spool::{Arrival, Priority, RecipientNumber, Route},
        trail::{Settlement, TrailEvent},
    },
    store::Store,
};
use supervision::Phase;
use testkit::{DEADLINE, Home, Node, PASSWORD, eventually, without_trace};
use tokio::time::timeout;

const ALICE: &str = "alice@example.org";
const TEXT: &str = "Subject: x\r\n\r\n";

/// Makes a change in the store.
async fn propose(store: &Store, command: Command) -> Result<()> {
    let clock = angarium::boot::Clock::system();
    let id = runtime::id_generator::IdGenerator::new(clock, NodeId::new(1)).id();
    store
        .propose(Proposal::new(id, clock.timestamp(), command))
        .await?;
    Ok(())
}

/// Puts a message into a mailbox as it is, without trace fields.
pub(crate) async fn append(store: &Store, to: &str, text: &[u8]) -> Result<()> {
    let spooled = enqueue(store, to, text, None).await?;
    let Route::Local(account) = spooled.recipients[0].route else {
        panic!("{to} is not local");
    };
    let mut inbox = None;
    directory::accounts(&store.snapshot(), DEFAULT_TENANT, |entry| {
        if entry.id == account {
            inbox = entry.inbox;
        }
    })?;
    let append = Append {
        tenant: DEFAULT_TENANT,
        message: spooled.message,
        recipient: RecipientNumber::new(0),
        attempt: 1,
        account,
        mailbox: inbox.unwrap(),
        prefix: Default::default(),
        flags: Flags::default(),
        internal_date: spooled.due,
        thread: Default::default(),
        parsed: Parsed::Not,
        summary: None,
        accept: None,
    };
    propose(store, Command::Append(append)).await
}

/// Puts a message for an account into the queue, as a session does before its 250.
async fn enqueue(store: &Store, to: &str, text: &[u8], hold: Option<Hold>) -> Result<Spooled> {
    let clock = angarium::boot::Clock::system();
    let ids = runtime::id_generator::IdGenerator::new(clock, NodeId::new(1));
    let address = EmailAddress::parse(to.as_bytes())?;
    let owner = directory::address(&store.snapshot(), DEFAULT_TENANT, &address.lookup_key())?
        .map(|found| found.owner);
    let Some(AddressOwner::Account(account)) = owner else {
        panic!("{to} is no account");
    };
    let message: MessageId = ids.id();
    let mut writer = store.blob_writer(DEFAULT_TENANT, message.id().into());
    writer.push(text).await?;
    let sealed = writer.seal();
    let now = clock.timestamp();
    let spooled = Spooled {
        tenant: DEFAULT_TENANT,
        message,
        reverse_path: ReversePath::Address(EmailAddress::parse(b"sender@client.example")?),
        body: BodyKind::SevenBit,
        blob: sealed.blob.clone(),
        arrival: Arrival::new(now),
        priority: Priority::Normal,
        due: hold.map_or(now, |hold| hold.due(now)),
        options: MailOptions {
            hold,
            ..MailOptions::default()
        },
        signatures: Default::default(),
        screening: Default::default(),
        recipients: vec![Addressee {
            address,
            original: to.to_owned(),
            route: Route::Local(account),
            options: Default::default(),
        }],
    };
    propose(
        store,
        Command::Accept(Accept::new(spooled.clone(), sealed, "/test", "250 Ok")),
    )
    .await?;
    Ok(spooled)
}

#[tokio::test]
async fn queued_messages_are_delivered_after_a_start_when_they_are_due() -> Result<()> {
    let home = Home::new(&[]).await?;
    let text = b"Received: from x\r\nSubject: queued\r\n\r\nbody\r\n";
    let (soon, later) = home
        .with_store(async |store| {
            for _ in 0..20 {
                enqueue(store, "bob@example.org", text, None).await?;
            }
            let hold = |seconds: &[u8]| Hold::parse_for(seconds).ok();
            let soon = enqueue(store, ALICE, text, hold(b"1")).await?;
            Ok((soon, enqueue(store, ALICE, text, hold(b"3600")).await?))
        })
        .await?;
    let node = Node::start(&home).await?;
    for mail in node.mail("bob", 20).await? {
        assert_eq!(without_trace(&mail)?, b"Subject: queued\r\n\r\nbody\r\n");
    }
    node.has("alice", 1).await?;
    let steps = store::read::trail::of_message(&node.server.store.snapshot(), DEFAULT_TENANT, soon.message)?;
    let appended = &steps.last().unwrap().1;
    assert!(
        matches!(appended.event, TrailEvent::Appended { .. }) && appended.at >= soon.due,
        "{appended:?}"
    );
    assert_eq!(node.trail(later.message)?.len(), 1);
    node.stop().await
}

#[tokio::test]
async fn a_message_for_a_full_account_waits_and_can_be_explained() -> Result<()> {
    let node = Node::new(&[]).await?;
    let mut shell = node.shell().await?;
    // There is room when the recipients are named, and none when the texts arrive.
    let (mut one, mut two) = (node.smtp().await?, node.smtp().await?);
    one.begin("a@client.example", &[ALICE, "postmaster@example.org"])
        .await?;
    two.begin("a@client.example", &["bob@example.org"]).await?;
    for account in ["alice", "bob"] {
        shell
            .run(&format!("account limit {account}@example.org --messages 0"))
            .await?;
    }
    let mut ids = Vec::new();
    for client in [&mut one, &mut two] {
        client.send(format!("{TEXT}.\r\n")).await?;
        ids.push(testkit::message_id(&client.reply().await?)?);
    }
    let [alice, bob] = ids[..] else {
        panic!("two messages");
    };
    // The other recipient of the same message is not affected.
    node.has("postmaster", 1).await?;
    eventually("both are deferred", async || {
        Ok(shell
            .run("queue list")
            .await?
            .to_string()
            .matches("over the quota")
            .count()
            == 2)
    })
    .await?;
    let why = shell.run(&format!("queue why {alice}")).await?.to_string();
    for part in [
        ALICE,
        "over the quota of the account",
        "queue.retry",
        &format!("queue retry {alice}"),
    ] {
        assert!(why.contains(part), "no {part:?} in {why}");
    }
    assert_eq!(
        shell.run("queue list --held").await?["items"],
        serde_json::json!([])
    );
    shell
        .run("account limit alice@example.org --messages none")
        .await?;
    shell.run(&format!("queue release {alice} --reason room")).await?;
    node.has("alice", 1).await?;
    let trace = shell.run(&format!("trace {alice}")).await?.to_string();
    for part in ["accepted", "released", "room", "appended"] {
        assert!(trace.contains(part), "no {part:?} in {trace}");
    }
    shell
        .refused(&format!("queue why {alice}"), "is not in the queue")
        .await?;

    // Attack 17: a message that cannot be delivered is held, not sent back.
    shell.run("account delete bob@example.org").await?;
    shell.run(&format!("queue release {bob}")).await?;
    eventually("it is held", async || {
        Ok(node.trail(bob)?.iter().any(
            |event| matches!(event, TrailEvent::Settled(Settlement::Held { why }) if why.text.contains("deleted")),
        ))
    })
    .await?;
    assert!(
        shell
            .run("queue list --held")
            .await?
            .to_string()
            .contains("was deleted")
    );
    shell.run(&format!("queue delete {bob} --reason useless")).await?;
    assert!(
        shell
            .run(&format!("trace {bob}"))
            .await?
            .to_string()
            .contains("useless")
    );
    for line in [
        "queue why x",
        "queue show \u{1f512}",
        "trace 0",
        "queue list --after x",
    ] {
        shell.refused(line, "is not the id of a message").await?;
    }
    node.stop().await
}

/// A killed delivery counts as one that crashed on its message. Each is killed while it waits for the text of the message.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_on_which_deliveries_crash_is_stored_unparsed() -> Result<()> {
    const DELIVERY: &str = "/tenants/default/queues/local/deliveries/1";
    let (home, disk) = (Home::empty(&["queue.workers=1"])?, BadDisk::default());
    fs::create_dir(home.data())?;
    let store = Store::over(disk.clone(), Options::default())?;
    let address = EmailAddress::parse(ALICE.as_bytes())?;
    angarium::boot::add_account(&home.config()?, &store, address, PASSWORD).await?;
    let text = format!("Received: from x\r\n{TEXT}");
    let spooled = enqueue(&store, ALICE, text.as_bytes(), None).await?;
    let mut reads = disk.block_reads_of(blob::chunk(DEFAULT_TENANT, spooled.blob.id, 0));
    let node = Node::start_with(&home, store, Vec::new()).await?;
    // The reads of killed deliveries stay blocked, so that each new read is from the next delivery.
    let mut blocked = Vec::new();
    for crashes in 1..=2 {
        let read = timeout(DEADLINE, reads.recv()).await;
        blocked.push(read.context("no delivery reads the message")?);
        node.server.tree.kill(DELIVERY)?;
        eventually("the delivery is restarted", async || {
            Ok(node
                .row(DELIVERY)
                .is_some_and(|row| row.restarts == crashes && row.phase == Phase::Up))
        })
        .await?;
    }
    drop((reads, blocked));
    node.has("alice", 1).await?;
    let trail = node.trail(spooled.message)?;
    let unparsed = |event: &TrailEvent| {
        matches!(
            event,
            TrailEvent::Appended {
                parsed: Parsed::Not,
                ..
            }
        )
    };
    assert!(trail.iter().any(unparsed), "{trail:?}");
    assert!(node.mail("alice", 1).await?[0].ends_with(text.as_bytes()));
    node.stop().await
}
