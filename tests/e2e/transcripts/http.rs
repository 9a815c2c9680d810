//! Plays the transcripts of JMAP, DAV and ActiveSync, each against a program of its own. `tests/transcripts/README.md`
//! describes their format.

mod check;
mod player;
mod response;
mod server;
mod steps;
mod text;
mod tree;
mod wbxml;

use std::{env, fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt as _, stream};
use testdns::DnsServer;

use self::{player::Player, server::Server, steps::Step};
use super::PARALLEL;

#[tokio::test]
async fn jmap() -> Result<()> {
    play_all("jmap").await
}

#[tokio::test]
async fn dav() -> Result<()> {
    play_all("dav").await
}

#[tokio::test]
async fn activesync() -> Result<()> {
    play_all("activesync").await
}

/// Plays the transcripts of a directory, also after one has failed. The variable `TRANSCRIPT` chooses some by a part of their path.
async fn play_all(directory: &str) -> Result<()> {
    let mut common = Vec::new();
    for name in names("common")? {
        common.extend(steps::parse(&name, &read(&name)?)?);
    }
    let dns = DnsServer::without_signatures(&read("common/dns.zone")?).await;

    let mut chosen = names(directory)?;
    if let Ok(part) = env::var("TRANSCRIPT") {
        chosen.retain(|name| name.contains(&part));
    }
    let playing = stream::iter(&chosen).map(|name| play(name, &common, &dns));
    let results: Vec<_> = playing.buffered(PARALLEL).collect().await;

    let failures = results.into_iter().filter_map(Result::err);
    let failures: Vec<_> = failures.map(|why| format!("{why:#}")).collect();
    ensure!(failures.is_empty(), "\n{}", failures.join("\n\n"));
    Ok(())
}

async fn play(name: &str, common: &[Step], dns: &DnsServer) -> Result<()> {
    let steps = steps::parse(name, &read(name)?)?;
    let mut player = Player::new(Server::new(dns.address).await?);

    player.play(common).await?;
    player.play(&steps).await?;
    player
        .finish()
        .await
        .with_context(|| format!("the end of {name}"))
}

fn path(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests/transcripts", name]
        .iter()
        .collect()
}

fn read(name: &str) -> Result<String> {
    fs::read_to_string(path(name)).with_context(|| name.to_owned())
}

/// The transcripts of a directory, such as `dav/locks.txt`.
fn names(directory: &str) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(path(directory))? {
        let name = format!("{directory}/{}", entry?.file_name().display());
        if name.ends_with(".txt") {
            names.push(name);
        }
    }

    ensure!(!names.is_empty(), "no transcripts in {directory}");
    names.sort();
    Ok(names)
}
