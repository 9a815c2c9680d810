//! The nodes, and what each has last said of itself.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use message::id::{Id, NodeId};
use postgres_engine::NodeRow;
use serde::{Deserialize, Serialize};

/// A node that has not reported for this long is taken for dead.
const SILENCE_LIMIT: Duration = Duration::from_secs(4);

/// What a node says of itself. It is JSON, so that versions understand each other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Report {
    pub(crate) hostname: String,
    pub(crate) version: String,
    /// The newest store format that the node can read. Versions before format 5 leave it out.
    pub(crate) store_format: u32,
    /// The newest format of records and commands that the node knows. Versions before level 10 leave it out.
    pub(crate) format_level: u32,
    pub(crate) stage: NodeStage,
    /// The first id that the node's process has made. Older ids with the node's number were made by earlier processes.
    pub(crate) first_id: Option<Id>,
    /// The names of the shards for which the node is configured.
    pub(crate) shards: Vec<String>,
    /// The shards that the node could own: their databases answer, and the other nodes can reach the node.
    pub(crate) fit_for: Vec<String>,
    pub(crate) has_subscribers: bool,
    /// The shards for whose tenants the node can deliver mail. `None` in versions in which only the leader delivers.
    pub(crate) works_on: Option<Vec<String>>,
    /// The digest of the settings that must be equal on all nodes.
    pub(crate) settings: Option<u64>,
    /// Why databases have refused the last change, by the name of the shard.
    pub(crate) refusals: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NodeStage {
    #[default]
    Starting,
    Running,
    Stopping,
    Stopped,
}

#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) number: NodeId,
    /// The node's host name; or its address, if several nodes have that name.
    pub(crate) name: String,
    pub(crate) address: SocketAddr,
    pub(crate) silent_for: Duration,
    pub(crate) report: Report,
}

/// All nodes that have not stopped, by number.
#[derive(Debug, Default)]
pub(crate) struct Roster(pub(crate) Vec<Member>);

impl Member {
    pub(crate) fn is_alive(&self) -> bool {
        self.silent_for < SILENCE_LIMIT && self.report.stage != NodeStage::Starting
    }
}

impl Roster {
    pub(crate) fn of(rows: &[NodeRow]) -> Self {
        let member = |row: &NodeRow| Member {
            number: row.number,
            name: row.address.to_string(),
            address: row.address,
            silent_for: row.silent_for,
            report: serde_json::from_str(&row.report).unwrap_or_default(),
        };
        let mut members = Vec::from_iter(
            rows.iter()
                .map(member)
                .filter(|it| it.report.stage != NodeStage::Stopped),
        );

        let hostnames = Vec::from_iter(members.iter().map(|it| it.report.hostname.clone()));
        for member in &mut members {
            let hostname = &member.report.hostname;
            if !hostname.is_empty() && hostnames.iter().filter(|it| *it == hostname).count() == 1 {
                member.name.clone_from(hostname);
            }
        }
        Self(members)
    }

    pub(crate) fn alive(&self) -> impl Iterator<Item = &Member> {
        self.0.iter().filter(|member| member.is_alive())
    }

    pub(crate) fn member(&self, number: NodeId) -> Option<&Member> {
        self.0.iter().find(|member| member.number == number)
    }

    pub(crate) fn name(&self, number: NodeId) -> String {
        self.member(number)
            .map_or_else(|| format!("node {number}"), |member| member.name.clone())
    }
}
