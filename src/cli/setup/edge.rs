//! The part of `angarium setup` that adds an edge (a rented server that lends its public address), and waits until the edge has
//! joined.

use std::{net::IpAddr, thread::sleep, time::Duration};

use anyhow::{Context as _, bail, ensure};
use operation_schema::Exit;
use serde::Deserialize;
use serde_json::Value;

use super::{Client, Installation, ask, operation, optional_answer, print, show};

const POLL: Duration = Duration::from_secs(1);

/// Asks on a terminal for the IP address of a rented server to use as an edge. `None` if the user names none.
pub(super) fn ask_for_address() -> anyhow::Result<Option<IpAddr>> {
    let question = "Or the IP address of a rented server, which lends its port 25 as an edge";
    optional_answer(None, "edge", question, |text| {
        text.parse()
            .ok()
            .with_context(|| format!("{text:?} is not an IP address"))
    })
}

/// The fields of a row of `edge list` that `setup` uses.
#[derive(Default, Deserialize)]
struct Row {
    edge: String,
    state: String,
    since: Value,
    error: Option<String>,
}

/// Adds an edge and prints its join token, unless the edge has already joined. If the server is running, waits until the edge is
/// connected.
pub(super) fn add(target: &Installation, address: IpAddr) -> anyhow::Result<()> {
    let name = address.to_canonical().to_string();
    let has_joined =
        find(target, &name)?.is_some_and(|row| matches!(&*row.state, "connected" | "disconnected"));
    if !has_joined {
        ensure!(
            show(target, &["edge", "add", &name])? == Exit::DONE,
            "the edge was not added"
        );
    }
    if Client::connect(&target.data).is_err() {
        ensure!(
            has_joined,
            "start the server, let the edge join, and run this command again"
        );
        return Ok(());
    }

    print(&format!("waiting for the edge {name}\n"))?;
    let mut before = Row::default();
    loop {
        let row = find(target, &name)?.context("the edge was removed")?;
        match (&*row.state, &row.error) {
            // Require the same connection in two polls: the trial connection of `edge join` ends at once, and the edge's service
            // connects after it.
            ("connected", None) if before.state == row.state && before.since == row.since => {
                return Ok(print(&format!("done: connect to the edge {name}\n"))?);
            }
            ("expired", _) => bail!("the edge has not joined in time: run this command again"),
            ("connected" | "disconnected", Some(error)) if row.error != before.error => {
                print(&format!("still waiting: {error}\n"))?;
            }
            _ => {}
        }
        before = row;
        sleep(POLL);
    }
}

/// Whether the server has at least one edge.
pub(super) fn has_any(target: &Installation) -> anyhow::Result<bool> {
    Ok(!list(target)?.is_empty())
}

fn find(target: &Installation, name: &str) -> anyhow::Result<Option<Row>> {
    Ok(list(target)?.into_iter().find(|row| row.edge == name))
}

fn list(target: &Installation) -> anyhow::Result<Vec<Row>> {
    let end = ask(target, &operation(&["edge", "list"])?)?;
    let rows = end.answer.with_context(|| end.error.unwrap_or_default())?;
    Ok(serde_json::from_value(rows)?)
}
