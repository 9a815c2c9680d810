//! The authority that signs the certificates of the nodes. It is a record of the store, and so sealed if that is encrypted. The first
//! node creates it, together with what every store needs.

use std::{sync::Arc, time::Duration};

use config::Config;
use operation_schema::Problem;
use peers::ClusterAuthority;
use runtime::{admin::AdminContext, node::Node};
use shards::{MAIN, Owner, Shards};
use store::{
    key::{SYSTEM_TENANT, cluster::ROSTER},
    record::cluster::Roster,
};
use tokio::time::sleep;

use crate::LOG;

/// The name of the authority's record. It differs from the name in a Raft cluster, from whose backup the store may come.
const RECORD: &str = "shards";

const PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn read(node: &Node) -> Result<Option<ClusterAuthority>, Problem> {
    let record = node.read_saved(ROSTER, SYSTEM_TENANT, RECORD).await?;
    Ok(record.map(|record| ClusterAuthority {
        certificate: record.authority,
        key: record.authority_key,
    }))
}

/// Waits until the store has an authority. Without an authority no node can reach another, so only an owner of the main shard can
/// create it.
pub(crate) async fn read_or_create(
    node: &Node,
    shards: &Shards,
    config: &Config,
) -> Result<ClusterAuthority, Problem> {
    loop {
        if let Some(authority) = read(node).await? {
            return Ok(authority);
        }

        let Some(owner) = shards.claim(MAIN).await? else {
            sleep(PAUSE).await;
            continue;
        };
        tokio::select! {
            created = create(node, config) => created?,
            why = commit(owner) => tracing::warn!(target: LOG, %why, "cannot create the authority of the nodes yet"),
        }
    }
}

async fn create(node: &Node, config: &Config) -> Result<(), Problem> {
    // Another node may have owned the main shard since the last check, and created the certificate authority.
    if read(node).await?.is_some() {
        return Ok(());
    }
    directory::tenants::prepare(&AdminContext::new(node.clone(), Arc::new(config.clone()))).await?;

    let authority = ClusterAuthority::generate()?;
    let record = Roster {
        authority: authority.certificate,
        authority_key: authority.key,
        ..Roster::default()
    };
    node.save(ROSTER, SYSTEM_TENANT, RECORD, Some(&record)).await
}

async fn commit(mut owner: Owner) -> Problem {
    loop {
        if let Err(why) = owner.step().await {
            return why.into();
        }
    }
}
