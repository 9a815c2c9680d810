//! A task of each actor below `/store` panics under load, and the actor must then do its background work again. The sessions must
//! notice nothing.

use anyhow::{Context, bail, ensure};
use fixture::s3::FaultyS3;
use message::{
    address::EmailAddress,
    id::{AccountId, NodeId},
    mailbox::Uid,
};
use runtime::{clock::Clock, id_generator::IdGenerator};
use serde_json::Value;
use store::{
    command::{Bulk, BulkAction, Command, DEFAULT_TENANT, Proposal},
    key::mailbox::MailboxKey,
    read::{directory, expunged},
    record::{
        bulk::{BulkRemoval, BulkStep},
        directory::AddressOwner,
    },
};
use supervision::PanicIn;
use testkit::{MASTER_KEY, Node, eventually, retry};

use crate::{
    load::Tolerance,
    panics::{Injected, Panics},
    run::Run,
};

/// The accounts of the load.
const ACCOUNTS: usize = 2;

/// An account without load, whose mail shows that an actor works.
const PROBE: &str = "probe@example.org";

/// The probe stores and deletes this many messages of this size. That exceeds the 16 MiB of deleted mail that are kept for an
/// account with a small quota.
const LARGE_MESSAGES: usize = 9;
const LARGE_BYTES: usize = 2 << 20;

/// A search that has to open this many messages asks for an index.
const SEARCHED_MESSAGES: usize = 20;

/// A server under load, and the panics that were caused in it.
struct Site<'a> {
    run: &'a mut Run,
    node: Node,
    panics: Panics,
}

pub(super) async fn run(run: &mut Run) -> anyhow::Result<()> {
    let s3 = FaultyS3::start();
    let bucket = s3.settings(run.home.path());
    run.home.set(&bucket.each_ref().map(String::as_str));
    run.home.set(&["store.tier_after=1s"]);
    run.home.set_master_key(MASTER_KEY)?;

    let node = run.start_node(ACCOUNTS).await?;
    node.run(&format!("account add {PROBE}")).await?;
    node.run(&format!("account limit {PROBE} --size 4MiB")).await?;
    let mut load = run.load();
    load.senders(1, 0..ACCOUNTS, Tolerance::Nothing, &mut run.rng);
    load.reader(0, Tolerance::Nothing);

    let panics = Panics::of("panic_in_store_actors")?;
    let mut site = Site { run, node, panics };
    site.offloader().await?;
    site.encryptor().await?;
    site.maintenance().await?;
    site.sweeper().await?;
    site.indexer().await?;
    site.finisher().await?;

    load.stop().await?;
    let Site { run, node, panics } = site;
    panics.finish(run)?;
    run.finish(node).await
}

impl Site<'_> {
    /// Afterwards, more of the load's mail reaches the bucket.
    async fn offloader(&mut self) -> anyhow::Result<()> {
        self.cause("/store/offloader", PanicIn::Task).await?;

        let before = self.objects().await?;
        eventually("the offloader moves mail", async || {
            Ok(self.objects().await? > before)
        })
        .await
    }

    /// The first step panics. The next encryptor must encrypt the old mail.
    async fn encryptor(&mut self) -> anyhow::Result<()> {
        const PATH: &str = "/store/encryptor";

        // With `TEST_ENCRYPTION` the encryptor may have finished already, but a new one takes another step.
        let is_encrypted = self.node.server.store.snapshot().is_encrypted()?;
        if is_encrypted {
            self.node.kill(PATH).await?;
        }
        let injected = self.inject(PATH).await?;
        if !is_encrypted {
            self.node.run("encryption enable").await?;
        }
        self.panics.observe(self.run, injected).await?;

        eventually("the old data is encrypted", async || {
            let status = self.node.run("encryption status").await?;
            Ok(status
                .get("old_data")
                .is_some_and(|old_data| old_data == "encrypted"))
        })
        .await
    }

    /// The task that waits for a check panics. The next actor must finish that check.
    async fn maintenance(&mut self) -> anyhow::Result<()> {
        let injected = self.inject("/store/maintenance").await?;
        let mut shell = self.node.shell().await?;
        let interrupted = shell.ask("check store").await?;
        ensure!(
            interrupted.exit != 0,
            "the interrupted check has reported success"
        );
        self.panics.observe(self.run, injected).await?;

        let check = retry("the check is finished", async || {
            let jobs = shell.run("maintenance").await?;
            let last = jobs.get("last").filter(|last| last.is_object());
            last.cloned().with_context(|| format!("the jobs are {jobs}"))
        })
        .await?;
        let has_result = check.get("result").is_some_and(Value::is_string);
        let findings = check.get("findings").and_then(Value::as_u64);
        ensure!(
            has_result && findings == Some(0),
            "the check has ended as {check}"
        );
        Ok(())
    }

    /// The sweeper's next round is 15 minutes away, so only its task can notice that the probe has deleted too much.
    async fn sweeper(&mut self) -> anyhow::Result<()> {
        self.cause("/store/sweeper", PanicIn::Task).await?;

        let line = format!("{}\r\n", "x".repeat(62));
        let body = line.repeat(LARGE_BYTES / line.len());
        let mut imap = self.node.imap("probe").await?;
        imap.ok("SELECT Archive").await?;
        for number in 0..LARGE_MESSAGES {
            let message = format!("Subject: {number}\r\n\r\n{body}");
            imap.append("Archive (\\Deleted)", message).await?;
            imap.ok("EXPUNGE").await?;
        }

        let probe = self.probe()?;
        eventually("the sweeper forgets the oldest deleted mail", async || {
            let view = self.node.server.store.snapshot();
            let kept = expunged::of_account(&view, DEFAULT_TENANT, probe).count();
            Ok((1..LARGE_MESSAGES).contains(&kept))
        })
        .await
    }

    /// After the restarts of the indexer, a search must lead to an index.
    async fn indexer(&mut self) -> anyhow::Result<()> {
        self.cause("/store/indexer", PanicIn::Task).await?;
        self.cause("/store/indexer", PanicIn::Actor).await?;

        let first_block = format!("search/{DEFAULT_TENANT}.{}/0", self.probe()?);
        let first_block = self.node.home.data().join(first_block);
        ensure!(
            !first_block.exists(),
            "the probe has an index before its first search"
        );

        let mut imap = self.node.imap("probe").await?;
        for number in 0..SEARCHED_MESSAGES {
            imap.append("INBOX", format!("Subject: {number}\r\n\r\nneedle\r\n"))
                .await?;
        }
        imap.ok("SELECT INBOX").await?;
        imap.ok("SEARCH BODY needle").await?;
        eventually("the indexer writes an index", async || Ok(first_block.exists())).await
    }

    /// Afterwards, the finisher must complete a deletion that a dead node has planned.
    async fn finisher(&mut self) -> anyhow::Result<()> {
        self.cause("/store/finisher", PanicIn::Task).await?;

        let mut imap = self.node.imap("probe").await?;
        imap.append("INBOX", "Subject: doomed\r\n\r\n").await?;
        let uids = imap.select("INBOX").await?.into_keys().map(Uid::new).collect();
        self.abandon_deletion(uids).await?;

        eventually("the finisher deletes the messages", async || {
            Ok(imap.select("INBOX").await?.is_empty())
        })
        .await
    }

    /// Stores a job that deletes these messages from the probe's inbox, and does not run it.
    async fn abandon_deletion(&self, uids: Vec<Uid>) -> anyhow::Result<()> {
        let store = &self.node.server.store;
        let probe = self.probe()?;
        let inbox = directory::inbox(&store.snapshot(), DEFAULT_TENANT, probe)?;
        let step = BulkStep {
            mailbox: MailboxKey::new(DEFAULT_TENANT, probe, inbox.context("the probe has no inbox")?),
            uids,
            removal: BulkRemoval::Expunge,
        };

        let clock = Clock::system();
        let ids = IdGenerator::new(clock, NodeId::new(1));
        let plan = Command::Bulk(Box::new(Bulk {
            job: ids.id(),
            action: BulkAction::Plan(vec![step]),
        }));
        store
            .propose(Proposal::new(ids.id(), clock.timestamp(), plan))
            .await?;
        Ok(())
    }

    async fn cause(&mut self, path: &str, place: PanicIn) -> anyhow::Result<()> {
        self.panics
            .cause(self.run, &self.node.server.tree, path, place)
            .await
    }

    /// Makes the next task of an actor panic.
    async fn inject(&self, path: &str) -> anyhow::Result<Injected> {
        self.panics
            .inject(&self.node.server.tree, path, PanicIn::Task)
            .await
    }

    /// The number of objects that the store has in the bucket.
    async fn objects(&self) -> anyhow::Result<u64> {
        let status = self.node.run("bucket status").await?;
        let objects = status.get("objects").and_then(Value::as_u64);
        objects.with_context(|| format!("no number of objects in {status}"))
    }

    fn probe(&self) -> anyhow::Result<AccountId> {
        let address = EmailAddress::parse(PROBE.as_bytes())?;
        let view = self.node.server.store.snapshot();
        let found = directory::address(&view, DEFAULT_TENANT, &address.lookup_key())?;
        let Some(AddressOwner::Account(account)) = found.map(|found| found.owner) else {
            bail!("{PROBE} is not an account");
        };
        Ok(account)
    }
}
