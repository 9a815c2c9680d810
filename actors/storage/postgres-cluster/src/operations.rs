//! The commands `shard list`, `shard show` and `tenant move`.

use std::collections::BTreeMap;

use message::id::TenantId;
use operation_schema::{Milliseconds, Octets, Problem, Server, Spec, words::quoted};
use runtime::{
    admin::{AdminContext, Call, Changed, Operation},
    cluster::Cluster as _,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use shards::{MAIN, MoveError, OtherNodes as _};
use store::read::{
    claims::tenant_names,
    directory::{tenant_state, tenants},
};

use crate::{
    concerns::{concerns, refusal},
    node::SharedNode,
    roster::{Member, NodeStage},
};

fn node_of(context: &AdminContext) -> Result<SharedNode, Problem> {
    let node = context.service::<SharedNode>().cloned();
    node.map_err(|_| {
        Problem::failed("this server has no shards: they need store.postgres and cluster.address")
    })
}

/// List the shards with their owners and sizes, and the nodes that share them
#[derive(Deserialize, JsonSchema)]
pub struct ShardList {}

/// The shards as this node sees them. A server without `cluster.address` has none.
#[derive(Default, Serialize, JsonSchema)]
pub struct ShardOverview {
    /// What is wrong, and what to do.
    problems: Vec<String>,
    shards: Vec<ShardRow>,
    nodes: Vec<SharedNodeRow>,
}

/// A shard.
#[derive(Serialize, JsonSchema)]
struct ShardRow {
    name: String,
    /// The node that commits its changes. That of the shard main also runs the queues.
    owner: Option<String>,
    /// "ready", "no owner", "no standby", "refuses changes" or "unavailable".
    state: &'static str,
    /// Null while the database of the shard main is unavailable.
    tenants: Option<usize>,
    /// The size of the shard's tables and indexes, without the messages in the bucket.
    size: Option<Octets>,
    /// The shard's epoch, which grows with each change of the owner.
    epoch: u64,
}

/// A node that shares the databases.
#[derive(Serialize, JsonSchema)]
struct SharedNodeRow {
    name: String,
    /// "running", "starting", "stopping", "unreachable" or "silent".
    state: &'static str,
    /// The shards that it owns.
    owns: Vec<String>,
    address: String,
    version: String,
    /// Whether it is the node that has answered.
    is_this_node: bool,
}

impl Operation for ShardList {
    const SPEC: Spec = Spec::read("shard list").on(Server::Running);
    type Answer = ShardOverview;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ShardOverview, Problem> {
        let Ok(node) = node_of(context) else {
            return Ok(ShardOverview::default());
        };

        let shards = node.clone();
        let shards = context
            .read(move |_| Ok::<_, Problem>(shard_rows(&shards)))
            .await?;
        Ok(ShardOverview {
            problems: problems(&node),
            shards,
            nodes: node
                .roster()
                .0
                .iter()
                .map(|member| node_row(&node, member))
                .collect(),
        })
    }
}

fn problems(node: &SharedNode) -> Vec<String> {
    let mut problems = Vec::new();

    // While the shard has an owner, a refusal is no concern of the cluster: the alert `store` reports it.
    for shard in node.shards.indexes().filter(|shard| node.reaches_owner(*shard)) {
        if let Some(reason) = refusal(node, shard) {
            let name = node.shards.name(shard);
            problems.push(format!(
                "The database of the shard {name} refuses changes. Reason: {reason}"
            ));
        }
    }

    for concern in concerns(node) {
        problems.push(format!("{}. {}", concern.what, concern.advice));
    }
    problems
}

/// The rows of `shard list`. The list is needed most while a database is down, so what cannot be read is left out. Blocks.
fn shard_rows(node: &SharedNode) -> Vec<ShardRow> {
    let shards = &node.shards;
    let is_down = |shard| {
        let status = shards.status(shard);
        status.outage.is_some() || status.silent_for > shards::GRACE
    };

    let all = if is_down(MAIN) {
        None
    } else {
        tenant_names(&node.node.store.snapshot()).ok()
    };
    let counts = all.map(|all| {
        let mut counts = BTreeMap::<usize, usize>::new();
        for (tenant, _) in all {
            *counts.entry(shards.shard_of(tenant)).or_default() += 1;
        }
        counts
    });

    let row = |shard| {
        let status = shards.status(shard);
        let used = (!is_down(shard)).then(|| shards.disk_use(shard).ok()).flatten();
        ShardRow {
            name: shards.name(shard).to_owned(),
            owner: status.owner.map(|owner| node.roster().name(owner)),
            state: match status.owner {
                _ if is_down(shard) => "unavailable",
                _ if shards.awaits_standby(shard) => "no standby",
                _ if refusal(node, shard).is_some() => "refuses changes",
                Some(_) if node.reaches_owner(shard) => "ready",
                _ => "no owner",
            },
            tenants: counts
                .as_ref()
                .map(|counts| counts.get(&shard).copied().unwrap_or(0)),
            size: used.map(|used| Octets(used.octets())),
            epoch: status.epoch,
        }
    };
    shards.indexes().map(row).collect()
}

fn node_row(node: &SharedNode, member: &Member) -> SharedNodeRow {
    let shards = &node.shards;
    let is_this_node = member.number == node.number();
    let owned = shards
        .indexes()
        .filter(|shard| shards.status(*shard).owner == Some(member.number));

    SharedNodeRow {
        name: member.name.clone(),
        state: match member.report.stage {
            NodeStage::Starting => "starting",
            _ if !member.is_alive() => "silent",
            NodeStage::Stopping | NodeStage::Stopped => "stopping",
            NodeStage::Running if is_this_node || node.others.is_reachable(member.number) => "running",
            NodeStage::Running => "unreachable",
        },
        owns: owned.map(|shard| shards.name(shard).to_owned()).collect(),
        address: member.address.to_string(),
        version: member.report.version.clone(),
        is_this_node,
    }
}

/// List the tenants of a shard, the largest first
#[derive(Deserialize, JsonSchema)]
pub struct ShardShow {
    /// Name of the shard
    shard: String,
}

/// A tenant in a shard.
#[derive(Serialize, JsonSchema)]
pub struct PlacedTenant {
    tenant: String,
    accounts: u32,
    messages: u64,
    /// The size of the tenant's messages, wherever their data is.
    size: Octets,
    /// The shard to which it is being moved.
    moving_to: Option<String>,
}

impl Operation for ShardShow {
    const SPEC: Spec = Spec::read("shard show").on(Server::Running);
    type Answer = Vec<PlacedTenant>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let shards = node_of(context)?.shards.clone();
        let shard = shards.indexes().find(|shard| shards.name(*shard) == self.shard);
        let shard = shard.ok_or_else(|| Problem::not_found(format!("there is no shard {:?}", self.shard)))?;

        let read = move |store: &store::store::Store| {
            let view = store.snapshot().skip_unavailable();
            if let Some(reason) = shards.status(shard).outage {
                return Err(Problem::unavailable(format!(
                    "the shard {} is unavailable: {reason}",
                    self.shard
                )));
            }

            let mut rows = Vec::new();
            for (id, tenant) in tenants(&view)?
                .into_iter()
                .filter(|(id, _)| shards.shard_of(*id) == shard)
            {
                let state = tenant_state(&view, id)?.unwrap_or_default();
                rows.push(PlacedTenant {
                    tenant: tenant.name,
                    accounts: state.accounts,
                    messages: state.usage.messages,
                    size: Octets(state.usage.octets),
                    moving_to: shards.target_of(id),
                });
            }

            rows.sort_by_key(|row| std::cmp::Reverse(row.size.0));
            Ok::<_, Problem>(rows)
        };
        context.read(read).await
    }
}

/// Move a tenant to another shard while it is used; its changes wait for at most two seconds
#[derive(Deserialize, JsonSchema)]
pub struct TenantMove {
    /// Name of the tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: String,
    /// Name of the shard
    shard: String,
}

/// A tenant that has moved.
#[derive(Serialize, JsonSchema)]
pub struct TenantMoved {
    /// The number of records that were copied. The old records are deleted in the background.
    records: u64,
    /// How long the tenant's changes waited.
    held: Milliseconds,
}

impl Operation for TenantMove {
    const SPEC: Spec = Spec::change("tenant move", "tenant move").on(Server::Running);
    type Answer = Changed<TenantMoved>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let shards = node_of(context)?.shards.clone();
        let tenant: TenantId = directory::tenants::find(context, &self.tenant).await?.id;
        shards.check_move(tenant, &self.shard).map_err(problem)?;

        let source = shards.name(shards.shard_of(tenant));
        let change = call
            .change(format!(
                "move the tenant {} from the shard {source} to {}",
                self.tenant, self.shard
            ))
            .with("source", source.to_string())
            .with("shard", self.shard.as_str())
            .undone_by(format!("tenant move {} {source}", quoted(&self.tenant)));

        let output = call.output.clone();
        let work = async move {
            let progress = |records| _ = output.progress("records", records, None);
            let moved = shards
                .move_tenant(tenant, &self.shard, &progress)
                .await
                .map_err(problem)?;
            Ok(TenantMoved {
                records: moved.records,
                held: moved.held.into(),
            })
        };
        change.make(context, work).await
    }
}

fn problem(why: MoveError) -> Problem {
    match why {
        MoveError::Refused(why) => Problem::failed(why),
        why => Problem::unavailable(why.to_string()),
    }
}
