//! What clients and operators see of old mail in a bucket that has faults.

use anyhow::{Result, ensure};
use fixture::s3::{FaultyS3, S3Fault};
use testkit::{Home, Node, TestCluster, eventually, retry};

const ALICE: &str = "alice@example.org";
const MESSAGES: &str = "/api/v1/accounts/alice@example.org/messages";

async fn start(settings: &[&str]) -> Result<(Node, FaultyS3)> {
    let (home, s3) = (Home::new(settings).await?, FaultyS3::start());
    home.set(&s3.settings(home.path()).each_ref().map(String::as_str));
    home.set(&["store.tier_after=1s", "bucket.delete_after=1s"]);
    Ok((Node::start(&home).await?, s3))
}

async fn has_objects(node: &Node, count: u64) -> Result<()> {
    eventually("the number of objects is right", async || {
        let status = node.run("bucket status").await?;
        Ok(status["objects"] == count && status["unused"] == 0)
    })
    .await
}

/// Gives Alice messages that are in the bucket.
async fn old_mail(node: &Node, count: u64) -> Result<()> {
    let mut smtp = node.smtp().await?;
    for _ in 0..count {
        smtp.deliver(ALICE, "Subject: old\r\n\r\nancient\r\n").await?;
    }
    has_objects(node, count).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_mail_passes_the_reads_that_wait_for_a_slow_bucket() -> Result<()> {
    let (node, s3) = start(&["store.readers=1", "bucket.max_reads=4"]).await?;
    old_mail(&node, 1).await?;
    node.reload(&["store.tier_after=1d"]).await?;
    s3.set_fault(Some(S3Fault::Slow));
    s3.contents().requests = 0;
    let mut waiting = Vec::new();
    for _ in 0..4 {
        let mut imap = node.imap("alice").await?;
        imap.ok("EXAMINE INBOX").await?;
        imap.send("t FETCH 1 BODY[]\r\n").await?;
        waiting.push(imap);
    }
    eventually("all wait", async || Ok(s3.contents().requests == 4)).await?;

    node.smtp()
        .await?
        .deliver(ALICE, "Subject: new\r\n\r\nfresh\r\n")
        .await?;
    node.has("alice", 2).await?;
    let mut imap = node.imap("alice").await?;
    imap.ok("EXAMINE INBOX").await?;
    let reply = imap.command("FETCH 1:2 BODY[]").await?.text();
    assert!(
        reply.contains("fresh") && reply.contains("NO [UNAVAILABLE]"),
        "{reply}"
    );

    s3.set_fault(None);
    for mut imap in waiting {
        assert!(imap.reply().await?.text().contains("ancient"));
    }
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_gives_temporary_errors_and_is_reported() -> Result<()> {
    let (node, s3) = start(&[]).await?;
    old_mail(&node, 20).await?;
    s3.set_fault(Some(S3Fault::Away));
    s3.contents().requests = 0;
    let mut imap = node.imap("alice").await?;
    imap.ok("SELECT INBOX").await?;
    imap.ok("FETCH 1:* (ENVELOPE BODYSTRUCTURE)").await?;
    imap.ok("COPY 1 Archive").await?;
    for command in ["FETCH 1:* BODY.PEEK[]", "SEARCH BODY ancient"] {
        assert!(
            imap.command(command).await?.text().contains("NO [UNAVAILABLE]"),
            "{command}"
        );
    }
    node.mailbox_of("alice")
        .await?
        .ask("RETR 1", "-ERR [SYS/TEMP]")
        .await?;
    let api = node
        .api(&format!("test --account {ALICE} --scope mail:read --expires 1d"))
        .await?;
    let list = api.get(MESSAGES).await?.expect(200)?;
    let id = list["items"][0]["id"].as_str().unwrap();
    for path in ["", "/raw"] {
        api.get(&format!("{MESSAGES}/{id}{path}")).await?.expect(503)?;
    }
    // Only the first read was tried, with its retries.
    assert_eq!(s3.contents().requests, 3);

    node.run("mailbox check alice@example.org").await?;
    node.run("mailbox reindex alice@example.org").await?;
    let check = format!("{:#}", node.run("check store").await.unwrap_err());
    assert!(check.contains("0 findings so far"), "{check}");
    let has_problem = async || anyhow::Ok(node.run("bucket status").await?["problem"].is_string());
    eventually("the outage is reported", async || has_problem().await).await?;

    s3.set_fault(None);
    eventually("its end is reported", async || Ok(!has_problem().await?)).await?;
    eventually("the mail is indexed", async || {
        imap.command("SEARCH BODY ancient").await?;
        Ok(crate::search::block_with(&node, "ANCIENT").is_some())
    })
    .await?;
    assert_eq!(
        imap.ok("FETCH 1:* BODY[]")
            .await?
            .text()
            .matches("ancient")
            .count(),
        20
    );
    node.run("check store").await?;
    node.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_are_deleted_with_their_last_reference_or_their_tenant() -> Result<()> {
    let (node, s3) = start(&[]).await?;
    old_mail(&node, 1).await?;
    let kept = s3.paths();
    node.add_acme("").await?;
    node.smtp()
        .await?
        .deliver("carol@acme.example", "Subject: x\r\n\r\n")
        .await?;
    has_objects(&node, 2).await?;

    s3.set_fault(Some(S3Fault::Away));
    let mut imap = node.imap("alice").await?;
    for command in [
        "SELECT INBOX",
        "COPY 1 Archive",
        "STORE 1 +FLAGS \\Deleted",
        "CLOSE",
    ] {
        imap.ok(command).await?;
    }
    node.run("tenant delete acme").await?;
    node.run("tenant erase acme").await?;
    node.kill("/store/offloader").await?;
    s3.set_fault(None);
    has_objects(&node, 1).await?;
    assert_eq!(s3.paths(), kept);

    for command in ["SELECT Archive", "STORE 1 +FLAGS \\Deleted", "CLOSE"] {
        imap.ok(command).await?;
    }
    node.run("mail purge alice@example.org").await?;
    has_objects(&node, 0).await?;
    assert!(s3.paths().is_empty());
    node.stop().await
}

#[tokio::test]
async fn each_leader_moves_mail_and_all_nodes_read_it() -> Result<()> {
    let (s3, dir) = (FaultyS3::start(), tempfile::tempdir()?);
    let settings = s3.settings(dir.path());
    let settings = Vec::from_iter(settings.iter().map(String::as_str).chain(["store.tier_after=1s"]));
    let mut cluster = TestCluster::start(env!("CARGO_BIN_EXE_angarium"), &settings).await?;
    let mut leader = cluster.settle().await?;
    for round in 1..=2 {
        let id = cluster.nodes[leader]
            .deliver("alice", "Subject: old\r\n\r\nancient\r\n")
            .await?;
        for node in cluster.running() {
            retry("the message is moved", async || {
                let objects = node.run("bucket status").await?["objects"].as_u64();
                ensure!(objects >= Some(round), "{objects:?} objects");
                Ok(())
            })
            .await?;
            assert!(node.read("alice", id).await?.octets.ends_with(b"ancient\r\n"));
        }
        cluster.nodes[leader].kill().await?;
        leader = (leader + 1) % 3;
    }
    Ok(())
}
