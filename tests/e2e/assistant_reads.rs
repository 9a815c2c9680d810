//! The bounds of the record of what assistants have read. `tests/interop/assistants/mcp_tools.py` tests its content, and the tools.

use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use message::{CommandId, Timestamp};
use serde_json::{Value, json};
use store::{
    command::{Command, DEFAULT_TENANT, Proposal, Save},
    key::assistant::ASSISTANT_READS,
    read::outbound::all_saved,
    record::assistant::{AssistantReads, MAX_READS_OF_DAY},
};
use testkit::{Http, Node, eventually};

async fn assistant(node: &Node, account: &str) -> Result<Http> {
    let line = format!("token add helper --account {account} --expires 30d --mcp contacts");
    let added = node.run(&line).await?;
    let token = added["token"].as_str().context("no token")?;
    Ok(node
        .web()?
        .bearer(token)
        .header("Accept", "application/json, text/event-stream"))
}

async fn search(assistant: &Http, query: &str) -> Result<Value> {
    let call = json!({"name": "search_contacts", "arguments": {"query": query}});
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call});
    Ok(assistant.post("/mcp", request).await?.expect(200)?["result"].take())
}

fn records(node: &Node) -> Result<Vec<(String, AssistantReads)>> {
    let view = node.server.store.snapshot();
    Ok(all_saved(&view, &ASSISTANT_READS, DEFAULT_TENANT, None, 10)?.rows)
}

#[tokio::test]
async fn what_cannot_be_recorded_is_not_read() -> Result<()> {
    let node = Node::new(&["web.mcp=true"]).await?;
    let noon = Timestamp::parse_rfc3339("2040-01-01T12:00:00Z").context("no time")?;
    node.set_time(noon);
    node.run("contact add alice@example.org --first-name Kim").await?;
    let assistant = assistant(&node, "alice@example.org").await?;
    assert_eq!(search(&assistant, "ann").await?["isError"], false);

    let (name, mut record) = records(&node)?.pop().context("no record")?;
    record.reads = vec![record.reads[0].clone(); MAX_READS_OF_DAY];
    let save = Save::new(&ASSISTANT_READS, DEFAULT_TENANT, &name, &record)?;
    let proposal = Proposal::new(CommandId::from_bytes([1; 16]), noon, Command::Save(save));
    node.server.store.propose(proposal).await?;

    let refused = search(&assistant, "kim").await?.to_string();
    assert!(
        refused.contains("midnight UTC") && !refused.contains("Kim"),
        "{refused}"
    );
    assert_eq!(search(&assistant, "ann").await?["isError"], false);

    node.advance_clock(Duration::from_hours(24));
    assert!(search(&assistant, "kim").await?.to_string().contains("Kim"));
    let newest = node.run("assistant reads alice@example.org --limit 1").await?;
    assert_eq!(newest["items"][0]["detail"], "kim");
    node.stop().await
}

#[tokio::test]
async fn records_go_with_their_account_or_after_90_days() -> Result<()> {
    let node = Node::new(&["web.mcp=true"]).await?;
    for account in ["alice@example.org", "bob@example.org"] {
        search(&assistant(&node, account).await?, "kim").await?;
    }
    assert_eq!(records(&node)?.len(), 2);

    node.run("account erase alice@example.org").await?;
    assert_eq!(records(&node)?.len(), 1);

    // The sweeper begins a round when it starts.
    node.advance_clock(Duration::from_hours(92 * 24));
    node.kill("/store/sweeper").await?;
    eventually("the record is gone", async || Ok(records(&node)?.is_empty())).await?;
    node.stop().await
}

#[tokio::test]
async fn a_clock_that_is_behind_does_not_shorten_the_record() -> Result<()> {
    let node = Node::new(&["web.mcp=true"]).await?;
    let assistant = assistant(&node, "alice@example.org").await?;
    let now = Timestamp::from(SystemTime::now());

    node.make_clock_wrong(-200);
    search(&assistant, "kim").await?;

    let (_, record) = records(&node)?.pop().context("no record")?;
    assert!(record.expires > now + Duration::from_hours(89 * 24));
    node.stop().await
}
