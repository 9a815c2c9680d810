//! Tiers, status and erasure of tenants, and their domains. The tenant `acme` shares a server with the default tenant.

mod domains;
mod limits;
mod status;

use std::time::Duration;

use anyhow::Result;
use message::time::Timestamp;
use runtime::reload::ReloadOutcome;
use serde_json::Value;
use testkit::{Client, Node, PASSWORD, Shell, eventually};

const ALICE: &str = "alice@example.org";
const CAROL: &str = "carol@acme.example";
const SENDER: &str = "a@client.example";
const TEXT: &str = "Subject: one\r\n\r\nA body.\r\n";

/// A time on the day so many days after 2100-01-01, far enough from midnight.
fn noon(day: u32) -> Timestamp {
    Timestamp::parse_rfc3339("2100-01-01T12:00:00Z").unwrap() + Duration::from_secs(86_400) * day
}

/// A server at `noon(0)` with the tenant and its account `carol`.
async fn with_acme(settings: &[&str], options: &str) -> Result<(Node, Shell)> {
    let node = Node::new(settings).await?;
    node.set_time(noon(0));
    node.add_acme(options).await?;
    let shell = node.shell().await?;
    Ok((node, shell))
}

/// Waits until the keeper has looked at the tenants as they are now; returns whether it is removing data.
async fn round(node: &Node) -> Result<bool> {
    let state = async |wanted: &dyn Fn(u64) -> bool| {
        let mut found = (0, false);
        eventually("the keeper has finished a round", async || {
            // It does not answer during a round.
            let state = node.server.tree.inspect("/tenancy").await.unwrap_or_default();
            let rounds = state.value("rounds").and_then(Value::as_u64).unwrap_or(0);
            found = (rounds, state.value("removing") == Some(&true.into()));
            Ok(wanted(rounds))
        })
        .await?;
        anyhow::Ok(found)
    };
    let (before, _) = state(&|rounds| rounds > 0).await?;
    let unused = node.settings(|config| config.tiers["enterprise"].sent) + 1;
    let reloaded = node.reload(&[&format!("tiers.enterprise.sent={unused}")]).await?;
    assert_eq!(reloaded.outcome, ReloadOutcome::Done);
    Ok(state(&|rounds| rounds > before).await?.1)
}

/// Waits until the tenant stores so many messages.
async fn stored(shell: &mut Shell, messages: u64) -> Result<()> {
    eventually(&format!("acme has {messages} messages"), async || {
        Ok(shell.run("tenant show acme").await?["messages"] == messages)
    })
    .await
}

/// Checks the reply to a recipient of mail from outside.
async fn recipient(client: &mut Client, address: &str, expected: &str) -> Result<()> {
    client.ask(&format!("MAIL FROM:<{SENDER}>"), "250").await?;
    client.ask(&format!("RCPT TO:<{address}>"), expected).await?;
    client.ask("RSET", "250").await.map(drop)
}

/// Runs the command that undoes a change.
async fn undo(shell: &mut Shell, changed: &Value) -> Result<Value> {
    shell.run(changed["receipt"]["undo"].as_str().unwrap()).await
}

/// Checks some fields of an answer.
#[track_caller]
fn has_fields(answer: &Value, expected: &Value) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(answer.get(name), Some(value), "{name} of {answer}");
    }
}

/// A message of a little more than so many kilobytes.
fn large(kilobytes: usize) -> String {
    TEXT.to_owned() + &format!("{:098}\r\n", 0).repeat(kilobytes * 10)
}
