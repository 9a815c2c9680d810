//! `setting list`, `setting set` and `setting reset`.

use std::fs;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use testkit::{Home, Node, Program};

use crate::api::text;

const SIZE: &str = "smtp.max_message_size";
const LARGE_MAIL: &str = "MAIL FROM:<a@client.example> SIZE=2000000";

/// The value of a setting and its source.
fn shown(list: &Value, name: &str) -> Result<String> {
    let mut rows = list.as_array().context("no list")?.iter();
    let row = rows.find(|row| row["name"] == name).context("no such row")?;
    Ok(format!("{} {}", text(row, "/value")?, text(row, "/source")?))
}

async fn size(node: &Node) -> Result<String> {
    shown(&node.run("setting list").await?, SIZE)
}

async fn start_with_file(settings: &[&str]) -> Result<Node> {
    let home = Home::new(settings).await?;
    home.write_config("smtp.max_message_size = '3MiB'\n")?;
    Node::start(&home).await
}

#[tokio::test]
async fn a_saved_value_overrides_the_file_until_it_is_reset() -> Result<()> {
    let node = start_with_file(&[]).await?;

    let planned = node.run(&format!("setting set {SIZE} 1MiB --dry-run")).await?;
    assert_eq!(
        planned["receipt"]["what"],
        format!("change {SIZE} from 3MiB to 1MiB")
    );
    assert_eq!(size(&node).await?, "3MiB file");
    assert!(!node.home.data().join("settings.toml").exists());

    let changed = node.run(&format!("setting set {SIZE} 1MiB")).await?;
    assert_eq!(changed["receipt"]["undo"], format!("setting reset {SIZE}"));
    assert_eq!(size(&node).await?, "1MiB saved");
    node.smtp().await?.ask(LARGE_MAIL, "552").await?;

    let repeated = node.run(&format!("setting set {SIZE} 1024KiB")).await?;
    assert_eq!(repeated["receipt"], Value::Null);

    let reloaded = node.reload(&[]).await?;
    assert!(reloaded.changes.settings.is_empty(), "{reloaded:?}");
    assert!(
        reloaded.changes.warnings.concat().contains("has no effect"),
        "{reloaded:?}"
    );

    let reset = node.run(&format!("setting reset {SIZE}")).await?;
    assert_eq!(reset["receipt"]["undo"], format!("setting set {SIZE} 1MiB"));
    assert_eq!(size(&node).await?, "3MiB file");
    node.smtp().await?.ask(LARGE_MAIL, "250").await?;
    node.stop().await
}

#[tokio::test]
async fn a_refused_change_leaves_everything_as_it_was() -> Result<()> {
    let node = start_with_file(&["smtp.max_recipients=200"]).await?;
    let mut shell = node.shell().await?;
    let before = shell.run("setting list").await?;

    for (line, why) in [
        ("setting set smtp.max_message_size much", "expected a size from"),
        ("setting set inbound.spf_fail drop", "expected one of"),
        ("setting set outbound.expire 1h", "is more than outbound.expire"),
        ("setting set smtp.max_recipients 300", "--set on the command line"),
        ("setting set log.file other.log", "is not in `setting list`"),
        ("setting reset web.console", "is not in `setting list`"),
    ] {
        shell.refused(line, why).await?;
    }

    // The new file cannot be created.
    let obstacle = node.home.data().join("settings.toml.new");
    fs::create_dir(&obstacle)?;
    shell
        .refused("setting set limits.ban false", "cannot write")
        .await?;
    fs::remove_dir(&obstacle)?;

    node.home.write_config("smtp.max_message_size = '4MiB'\n")?;
    shell
        .refused("setting set limits.ban false", "run `reload` first")
        .await?;

    assert_eq!(shell.run("setting list").await?, before);
    assert!(!node.home.data().join("settings.toml").exists());
    node.stop().await
}

#[tokio::test]
async fn changes_at_the_same_time_are_all_saved() -> Result<()> {
    let node = Node::new(&[]).await?;

    tokio::try_join!(
        node.run("setting set inbound.greylisting true"),
        node.run("setting set inbound.spf_fail junk"),
        node.run("setting set auth.min_password_length 12"),
    )?;

    let config = node.home.config()?;
    assert!(config.inbound.greylisting);
    assert_eq!(config.inbound.spf_fail.word(), "junk");
    assert_eq!(config.auth.min_password_length, 12);
    node.stop().await
}

#[tokio::test]
async fn an_operator_changes_a_setting_over_rest_and_undoes_it() -> Result<()> {
    let node = start_with_file(&[]).await?;
    let api = node.api("operator").await?;
    let path = format!("/api/v1/settings/{SIZE}");

    let refused = api.put(&path, json!({"value": "much"})).await?.expect(422)?;
    assert_eq!(refused["field"], "value");

    api.put(&path, json!({"value": "1MiB"})).await?.expect(200)?;
    let changed = api.put(&path, json!({"value": "2MiB"})).await?.expect(200)?;
    let undo = format!("/api/v1/changes/{}/undo", text(&changed, "/receipt/id")?);
    api.post(&undo, json!({})).await?.expect(200)?;

    let list = api.get("/api/v1/settings").await?.expect(200)?;
    assert_eq!(shown(&list["items"], SIZE)?, "1MiB saved");
    node.stop().await
}

#[tokio::test]
async fn a_saved_value_outlasts_a_kill_and_yields_to_the_environment() -> Result<()> {
    let program = Program::new(env!("CARGO_BIN_EXE_angarium"), &[])?;
    let server = program.serve().await?;
    program.run(&format!("setting set {SIZE} 1MiB")).await?;
    server.kill().await?;

    let explained = program.run("check config --explain").await?;
    let line = explained
        .lines()
        .find(|line| line.starts_with(SIZE))
        .context("no line")?;
    assert!(
        line.contains("\"1MiB\"") && line.ends_with("settings.toml"),
        "{line}"
    );

    let server = program.serve().await?;
    assert_eq!(shown(&program.json("setting list").await?, SIZE)?, "1MiB saved");
    server.stop().await?;

    let mut serve = program.command("serve")?;
    serve.env("SMTP_MAX_MESSAGE_SIZE", "5MiB");
    let server = testkit::Process::start(serve, &program.home).await?;
    assert_eq!(
        shown(&program.json("setting list").await?, SIZE)?,
        "5MiB environment"
    );

    let mut shell = testkit::Shell::connect(&program.home.socket()).await?;
    shell
        .refused(&format!("setting set {SIZE} 2MiB"), "SMTP_MAX_MESSAGE_SIZE")
        .await?;
    server.stop().await.map(drop)
}
