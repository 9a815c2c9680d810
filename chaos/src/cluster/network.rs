//! A network namespace for each node. The namespace of this process routes between them and drops packets on request; its own
//! connections, which are those of the mail clients, are never affected.

use std::{net::Ipv4Addr, process::Command};

use anyhow::{Context, ensure};
use testkit::retry;

/// The address of the router and of all clients.
pub(super) const ROUTER: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 254);

/// The address of a node.
pub(super) const fn ip(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, node as u8 + 1)
}

/// A command that executes a program in the namespace of a node.
pub(super) fn enter(node: usize) -> [String; 2] {
    ["nsenter".to_owned(), format!("--net=/run/netns/node{node}")]
}

/// Creates the namespaces and connects them.
pub(super) fn create() -> anyhow::Result<()> {
    ensure!(std::process::id() == 1, "a round needs namespaces of its own");
    // Names of namespaces are files in /run, and libfaketime leaves files in /dev/shm.
    sh("mount -t tmpfs tmpfs /run
        mount -t tmpfs tmpfs /dev/shm
        ip link set lo up
        echo 1 > /proc/sys/net/ipv4/ip_forward
        nft 'add table faults; add chain faults links { type filter hook forward priority 0; }'")?;
    for node in 0..3 {
        let (name, ip) = (format!("node{node}"), ip(node));
        sh(&format!(
            "ip netns add {name}
            ip link add {name} up type veth peer name eth0 netns {name}
            ip address add {ROUTER} peer {ip} dev {name}
            ip -n {name} link set lo up
            ip -n {name} link set eth0 up
            ip -n {name} address add {ip} peer {ROUTER} dev eth0
            ip -n {name} route add default via {ROUTER}"
        ))?;
    }
    Ok(())
}

/// Drops this share of the packets on each link, which leads from one node to another. Returns when a packet was dropped.
pub(super) async fn drop_packets(links: &[(usize, usize)], percent: u32) -> anyhow::Result<()> {
    let rules = links.iter().map(|(from, to)| {
        let (from, to, highest) = (ip(*from), ip(*to), percent - 1);
        format!("add rule faults links ip saddr {from} ip daddr {to} numgen random mod 100 <= {highest} counter drop;")
    });
    sh(&format!("nft '{}'", rules.collect::<String>()))?;
    retry("a packet is dropped", async || {
        let rules = sh("nft list chain faults links")?;
        ensure!(
            rules.matches("counter packets 0 ").count() < links.len(),
            "{rules}"
        );
        Ok(())
    })
    .await
}

/// Lets all packets through again.
pub(super) fn heal() -> anyhow::Result<()> {
    sh("nft flush chain faults links").map(drop)
}

fn sh(script: &str) -> anyhow::Result<String> {
    let output = Command::new("sh")
        .args(["-ec", script])
        .output()
        .context("cannot run sh")?;
    ensure!(
        output.status.success(),
        "{script}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}
