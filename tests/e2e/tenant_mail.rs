//! Mail of several tenants on one server.

use anyhow::Result;
use message::id::{MessageId, TenantId};
use serde_json::Value;
use store::{
    command::DEFAULT_TENANT,
    read::{directory::find_tenant, spool, trail},
    record::trail::TrailEvent,
};
use supervision::Phase;
use testkit::{Node, PASSWORD, eventually, message_id, without_trace};

const SENDER: &str = "a@client.example";
const ALICE: &str = "alice@example.org";
const CAROL: &str = "carol@acme.example";
const TEXT: &str = "From: <a@client.example>\r\nSubject: one\r\n\r\nA body.\r\n";

/// Adds the tenant `acme` with the account `carol@acme.example`, for at most two messages.
async fn add_acme(node: &Node) -> Result<TenantId> {
    node.add_acme("--messages 2").await?;
    Ok(find_tenant(&node.server.store.snapshot(), "acme")?.unwrap().0)
}

/// Whether a message was accepted for a tenant.
fn is_of(node: &Node, tenant: TenantId, message: MessageId) -> Result<bool> {
    let steps = trail::of_message(&node.server.store.snapshot(), tenant, message)?;
    Ok(steps
        .iter()
        .any(|(_, step)| matches!(step.event, TrailEvent::Accepted { .. })))
}

/// RFC 5321 §4.5.3.1.10: the client sends the message again to the recipients that got 452.
#[tokio::test]
async fn a_message_from_outside_reaches_two_tenants_in_two_transactions() -> Result<()> {
    let node = Node::new(&["routes.\"bench.test\".kind=discard"]).await?;
    let acme = add_acme(&node).await?;
    let mut client = node.smtp().await?;
    // Discarded recipients belong to no tenant.
    client
        .send(format!(
            "MAIL FROM:<{SENDER}>\r\nRCPT TO:<x@bench.test>\r\nRCPT TO:<nobody@acme.example>\r\nRCPT TO:<{ALICE}>\r\n\
             RCPT TO:<{CAROL}>\r\nRCPT TO:<postmaster>\r\nRCPT TO:<bob@example.org>\r\nDATA\r\n"
        ))
        .await?;
    for expected in ["250", "250", "550 5.1.1", "250", "452 4.5.3", "250", "250", "354"] {
        client.expect(expected).await?;
    }
    client.send(format!("{TEXT}.\r\n")).await?;
    let first = message_id(&client.reply().await?)?;
    let second = client.deliver(CAROL, TEXT).await?;
    node.has("alice", 1).await?;
    node.has("bob", 1).await?;
    node.has("postmaster", 1).await?;
    eventually("carol has it", async || {
        Ok(spool::tenant_of(&node.server.store.snapshot(), second)?.is_none())
    })
    .await?;
    let mail = node.messages(CAROL, PASSWORD, 1).await?;
    assert_eq!(without_trace(&mail[0])?, TEXT.as_bytes());
    assert!(is_of(&node, DEFAULT_TENANT, first)? && !is_of(&node, acme, first)?);
    assert!(is_of(&node, acme, second)? && !is_of(&node, DEFAULT_TENANT, second)?);

    // The domain of <postmaster> is not that of this tenant.
    client.ask(&format!("MAIL FROM:<{SENDER}>"), "250").await?;
    client.ask(&format!("RCPT TO:<{CAROL}>"), "250").await?;
    client.ask("RCPT TO:<postmaster>", "452 4.5.3").await?;
    client.ask("RSET", "250").await?;

    // Operations find the tenant of a message, and the quota of a tenant is its own.
    let mut shell = node.shell().await?;
    let steps = shell.run(&format!("trace {second}")).await?.to_string();
    assert!(steps.contains("appended"), "{steps}");
    client.deliver(CAROL, TEXT).await?;
    eventually("the tenant is full", async || {
        client.ask(&format!("MAIL FROM:<{SENDER}>"), "250").await?;
        let reply = client.command(&format!("RCPT TO:<{CAROL}>")).await?;
        client.ask("RSET", "250").await?;
        Ok(reply.starts_with("452 4.2.2"))
    })
    .await?;
    client.deliver(ALICE, TEXT).await?;
    node.has("alice", 2).await?;
    node.stop().await
}

#[tokio::test]
async fn each_tenant_has_a_branch_of_the_tree_while_it_is_used() -> Result<()> {
    const BRANCH: &str = "/tenants/acme";
    let node = Node::new(&[]).await?;
    assert!(node.below("/tenants").is_empty(), "no tenant has mail");
    add_acme(&node).await?;
    let mut client = node.smtp().await?;
    let mut shell = node.shell().await?;
    let queue = format!("{BRANCH}/queues/local/queue");
    let queued = async |of: &str| {
        let mut client = node.smtp().await?;
        client.deliver(of, TEXT).await
    };
    let is_delivered = async |message| {
        eventually("it is delivered", async || {
            Ok(spool::tenant_of(&node.server.store.snapshot(), message)?.is_none())
        })
        .await
    };
    is_delivered(queued(CAROL).await?).await?;
    assert_eq!(node.row(&queue).unwrap().phase, Phase::Up);
    assert_eq!(node.row("/tenants/default"), None);

    // The queue of another tenant works while this one is suspended.
    node.server.tree.suspend(&queue)?;
    let waiting = queued(CAROL).await?;
    queued(ALICE).await?;
    node.has("alice", 1).await?;
    let list = |answer: Value| answer["items"].as_array().unwrap().len();
    assert_eq!(list(shell.run("queue list").await?), 1);
    assert_eq!(list(shell.run("queue list --tenant acme").await?), 1);
    assert_eq!(list(shell.run("queue list --tenant default").await?), 0);
    let why = shell.run(&format!("queue why {waiting}")).await?.to_string();
    assert!(why.contains(&format!("{queue} is suspended")), "{why}");
    node.server.tree.resume(&queue)?;
    is_delivered(waiting).await?;

    let mut open = node.mailbox(CAROL, PASSWORD).await?;
    let who = shell.run("who").await?.to_string();
    assert!(who.contains(CAROL), "{who}");
    shell.run(&format!("account delete {CAROL}")).await?;
    open.ends().await?;
    shell.run("domain delete acme.example").await?;
    eventually("its mail is removed", async || {
        Ok(shell.ask("tenant delete acme").await?.exit == 0)
    })
    .await?;
    eventually("its branch is gone", async || Ok(node.row(BRANCH).is_none())).await?;
    client.ask(&format!("MAIL FROM:<{SENDER}>"), "250").await?;
    client.ask(&format!("RCPT TO:<{CAROL}>"), "550").await?;
    node.stop().await
}

/// A submitted message belongs to the tenant of its sender, whose queue passes it on.
#[tokio::test]
async fn a_submitted_message_reaches_other_tenants_in_one_transaction() -> Result<()> {
    const FROM_ALICE: &str = "From: <alice@example.org>\r\nSubject: two\r\n\r\nA body.\r\n";
    let node = Node::new(&[]).await?;
    let acme = add_acme(&node).await?;
    let mut shell = node.shell().await?;
    shell.run(&format!("alias add info@acme.example {CAROL}")).await?;
    let mut client = node.submission(ALICE, PASSWORD).await?;
    let recipients = [
        "info@acme.example",
        CAROL,
        "bob@example.org",
        "CAROL@acme.example",
    ];
    let reply = client.send_message(ALICE, &recipients, FROM_ALICE).await?;
    let message = message_id(&reply)?;
    assert!(is_of(&node, DEFAULT_TENANT, message)? && !is_of(&node, acme, message)?);
    node.has("bob", 1).await?;
    eventually("carol has it once", async || {
        let mut client = node.mailbox(CAROL, PASSWORD).await?;
        let status = client.command("STAT").await?;
        client.ask("QUIT", "+OK").await?;
        Ok(status.starts_with("+OK 1 "))
    })
    .await?;
    let mail = String::from_utf8(node.messages(CAROL, PASSWORD, 1).await?.remove(0))?;
    assert!(
        mail.contains("Subject: two\r\n") && mail.contains(&message.to_string()),
        "{mail}"
    );
    node.stop().await
}
