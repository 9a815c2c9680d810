//! What becomes of an earlier host name as the days pass. `tests/interop/deployment/renaming.py` has the change itself, with certificates.

use std::{fs, os::unix::fs::PermissionsExt as _, time::Duration};

use anyhow::{Result, ensure};
use message::{CommandId, DomainName};
use store::{
    command::{Command, Proposal, Save},
    key::{
        SYSTEM_TENANT,
        zone::{HOST_NAMES, PUBLICATIONS},
    },
    read::outbound::saved,
    record::zone::Publication,
};
use testdns::DnsServer;
use testkit::{Node, eventually};
use tokio::time;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const OLD: &str = "old.example.org. IN A 127.0.0.1";
const NEW: &str = "new.example.org. IN A 127.0.0.1";

/// A DNS provider that keeps its zone in the file `records`.
const PROVIDER: &str = r#"#!/bin/sh
records="$(dirname "$0")/records"
case $1 in
list) sed -n "s/^$3 $4 //p" "$records" ;;
add) echo "$3 $4 $5" >>"$records" ;;
delete) grep -vxF "$3 $4 $5" "$records" >"$records.new"; mv "$records.new" "$records" ;;
esac
"#;

fn published_mx(node: &Node) -> Result<Vec<String>> {
    let records = fs::read_to_string(node.home.path().join("records"))?;
    let values = records
        .lines()
        .filter_map(|line| line.strip_prefix("example.org MX "));
    Ok(values.map(str::to_owned).collect())
}

async fn policy_has(node: &Node, host: &str) -> Result<bool> {
    let web = node.http("web")?.header("host", "mta-sts.example.org");
    let policy = web.get("/.well-known/mta-sts.txt").await?;
    ensure!(policy.status == 200, "{}", policy.text());
    Ok(policy.text().contains(&format!("mx: {host}\r\n")))
}

/// Gives the server a resolver with these records. The reload has it look at everything again.
async fn resolve_with(node: &Node, records: &[&str]) -> Result<DnsServer> {
    let dns = DnsServer::without_signatures(&records.join("\n")).await;
    node.reload(&[&format!("outbound.dns={}", dns.address)]).await?;
    Ok(dns)
}

/// Advances the monotonic clock, and gives the server a moment to look at DNS.
async fn pass_an_hour(node: &Node) -> Result<()> {
    time::pause();
    time::advance(DAY / 24).await;
    time::resume();
    node.reload(&[]).await?;
    time::sleep(Duration::from_millis(200)).await;
    Ok(())
}

#[tokio::test]
async fn a_store_without_a_history_knows_the_name_of_its_publications() -> Result<()> {
    let node = Node::new(&["server.hostname=new.example.org", "outbound.allow_private=true"]).await?;
    let _dns = resolve_with(&node, &[OLD]).await?;
    let history = || saved(&node.server.store.snapshot(), &HOST_NAMES, SYSTEM_TENANT, "");
    eventually("the first name is stored", async || Ok(history()?.is_some())).await?;

    // As after version 1.1.0: a publication, and no history. The publisher leaves one with the key `.` alone.
    let publication = Publication {
        hostnames: vec!["old.example.org".to_owned()],
        ..Publication::default()
    };
    let saves = [
        Save::new(&PUBLICATIONS, SYSTEM_TENANT, ".", &publication)?,
        Save::delete(&HOST_NAMES, SYSTEM_TENANT, ""),
    ];
    for (number, save) in (1..).zip(saves) {
        let id = CommandId::from_bytes([number; 16]);
        let proposal = Proposal::new(id, id.id().timestamp(), Command::Save(save));
        node.server.store.propose(proposal).await?;
    }
    assert!(policy_has(&node, "old.example.org").await?);

    node.reload(&[]).await?;
    let old: DomainName = "old.example.org".parse()?;
    eventually("the old name is stored, and the new one waits", async || {
        Ok(history()?.is_some_and(|history| history.earlier.contains_key(&old) && history.live.is_empty()))
    })
    .await?;
    node.stop().await
}

#[tokio::test]
async fn an_earlier_name_leaves_the_mx_records_and_then_the_policy() -> Result<()> {
    let node = Node::new(&["server.hostname=old.example.org", "outbound.allow_private=true"]).await?;
    let provider = node.home.path().join("provider");
    fs::write(&provider, PROVIDER)?;
    fs::set_permissions(&provider, fs::Permissions::from_mode(0o755))?;
    fs::write(node.home.path().join("records"), "")?;
    node.home.set(&[
        "dns_providers.own.kind=command",
        "dns_providers.own.zones=example.org",
        &format!("dns_providers.own.command={}", provider.display()),
    ]);

    let _dns = resolve_with(&node, &[OLD]).await?;
    node.run("domain publish example.org --address 127.0.0.1").await?;
    eventually("the first name is stored", async || {
        Ok(saved(&node.server.store.snapshot(), &HOST_NAMES, SYSTEM_TENANT, "")?.is_some())
    })
    .await?;

    node.reload(&["server.hostname=new.example.org"]).await?;
    node.run("domain publish example.org").await?;
    assert_eq!(published_mx(&node)?, ["10 old.example.org."]);
    assert!(policy_has(&node, "old.example.org").await?);

    let both = ["10 old.example.org.", "10 new.example.org."];
    let _dns = resolve_with(&node, &[OLD, NEW]).await?;
    eventually("both names have an MX record", async || {
        Ok(published_mx(&node)? == both)
    })
    .await?;

    // Senders remember the policy for a week.
    node.advance_clock(DAY * 6);
    node.run("domain publish example.org").await?;
    assert_eq!(published_mx(&node)?, both);

    node.advance_clock(DAY * 2);
    node.reload(&[]).await?;
    eventually(
        "the old MX record is gone, and the old name was seen in DNS",
        async || {
            let history =
                saved(&node.server.store.snapshot(), &HOST_NAMES, SYSTEM_TENANT, "")?.unwrap_or_default();
            let is_seen = history
                .earlier
                .values()
                .any(|seen| *seen > history.earlier_mx_until);
            Ok(is_seen && published_mx(&node)? == ["10 new.example.org."])
        },
    )
    .await?;
    assert!(policy_has(&node, "old.example.org").await?);

    let _dns = resolve_with(&node, &[NEW]).await?;
    node.advance_clock(DAY * 3);
    node.reload(&[]).await?;
    // The wall clock may be wrong, so the name must also be missed for hours that really pass.
    for _ in 0..3 {
        pass_an_hour(&node).await?;
        assert!(policy_has(&node, "old.example.org").await?);
    }
    // Not `eventually`, whose deadline would pass with the first hour.
    let mut hours = 3;
    while policy_has(&node, "old.example.org").await? {
        ensure!(hours < 200, "the policy keeps the old name");
        pass_an_hour(&node).await?;
        hours += 1;
    }
    assert!(policy_has(&node, "new.example.org").await?);
    node.stop().await
}
