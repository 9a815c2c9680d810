//! The cluster commands that the program handles itself, outside the table of operations: `cluster try`, `cluster recover`, and
//! waiting for the restart after `cluster init` or `cluster join`.

mod trial;

use std::{
    ops::ControlFlow,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use config::Config;
use membership::setup::{self, Survivor};
use operation_schema::{
    CommandSchema, Effect, Exit, Problem, Server, Spec,
    protocol::{self, End, JsonAnswer, Request},
};
use runtime::admin::{AdminContext, Call, Changed};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use store::{
    store::Store,
    verify::{Finding, verify_records},
};
use tokio::task::block_in_place;

use super::commands::ask_running_server;
use crate::boot;

/// How long `cluster init` and `cluster join` wait for the server to restart.
const RESTART_LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);
/// The maximum number of inconsistencies that `cluster recover` prints.
const MAX_FINDINGS: usize = 20;

#[derive(clap::Subcommand)]
pub(super) enum ClusterCommand {
    /// Run three nodes on this machine until Ctrl-C, to try a cluster
    Try(trial::Trial),
}

/// Make this stopped node a new cluster, after a majority is lost for good; what only the lost nodes had is lost with them
#[derive(Deserialize, JsonSchema)]
struct Recover {
    /// Confirm that the other nodes will never run with their old data directories again
    #[serde(default)]
    force: bool,
}

/// A recovered cluster.
#[derive(Serialize, JsonSchema)]
struct Recovered {
    /// The new id; null in a dry run.
    cluster: Option<String>,
    /// What may be lost.
    lost: String,
    /// The nodes that must join again, with empty data directories.
    must_join_again: Vec<String>,
    /// The first inconsistencies in the records; check store lists more.
    findings: Vec<String>,
}

static SPEC: Spec =
    Spec::permanent("cluster recover", "the old members are refused from now on").on(Server::Stopped);

pub(super) const RECOVER: CommandSchema = CommandSchema::of::<Recover, Changed<Recovered>>(&SPEC);

pub(super) async fn recover(
    config: Config,
    call: Call,
    request: Request,
) -> Result<End<JsonAnswer>, Problem> {
    let Recover { force } = serde_json::from_value(Value::Object(request.request))?;
    if !force && !call.is_dry_run {
        return Err(Problem::usage(
            "this can lose accepted mail: add --force if the other nodes are lost for good, and keep them stopped",
        ));
    }
    let (data, options) = (config.server.data.clone(), boot::options(&config, false));
    let master_key = maintenance::encryption::master_key(&config);
    let Survivor {
        member,
        others,
        last_index,
    } = block_in_place(|| {
        setup::detach_with_key(&data, options.clone(), call.is_dry_run, master_key.as_ref())
    })?;
    let lost = format!("whatever the other nodes have committed after log entry {last_index}");
    let change = call.change(format!(
        "recover the cluster on {} from log entry {last_index}",
        member.name
    ));
    let mut answer = Recovered {
        cluster: None,
        lost,
        must_join_again: others,
        findings: Vec::new(),
    };
    let mut receipt = None;
    if !call.is_dry_run {
        let (store, _) = block_in_place(|| Store::open(&data, options))?;
        maintenance::encryption::set_master_key(&store, &config);
        let context = AdminContext::stopped(store.clone(), config.into());
        let shared = context.clone();
        let init = async move { setup::init(&shared, &member.name, member.address).await };
        let changed = change.make(&context, init).await?;
        (receipt, answer.cluster) = (changed.receipt, changed.answer);
        answer.findings = block_in_place(|| check_records(&store));
        block_in_place(|| store.close())?;
    }
    let exit = if answer.findings.is_empty() {
        Exit::DONE
    } else {
        Exit::FAILED
    };
    let answer = Some(answer);
    Ok(End::of(exit, protocol::answer(&Changed { receipt, answer })?))
}

/// Checks the records for inconsistencies, and returns the first few. After a power cut, the store can contain parts of log entries
/// that only the lost nodes had in full. Blocks the thread.
fn check_records(store: &Store) -> Vec<String> {
    let mut findings = Vec::new();
    let mut found = |finding: Finding| {
        if findings.len() < MAX_FINDINGS {
            findings.push(finding.to_string());
        }
    };
    let checked = verify_records(&store.snapshot(), &mut found, &mut |_| ControlFlow::Continue(()));
    findings.extend(checked.err().map(|why| why.to_string()));
    findings
}

/// Refuses an operation that would write to the store of a stopped cluster member, because that store would then differ from the other
/// nodes' stores.
pub(super) fn refuse_offline_change(data: &Path, spec: &Spec, request: &Request) -> Option<Problem> {
    // Reading the mail of an account counts as a write, because it is recorded in the audit log.
    let writes = spec.effect != Effect::Reads
        || ::shell::table::is_private(spec.name)
        || request.request.contains_key("accept_truncation");
    let is_exempt = spec.server == Server::Stopped || spec.name.starts_with("cluster ");
    (writes && !is_exempt && membership::start::is_member(data)).then(|| {
        Problem::failed("this node is in a cluster, so its store cannot be changed while it is stopped: start it, or use another node")
    })
}

/// Waits until the server has restarted as a cluster member and knows a leader, so that the next command of a script succeeds.
pub(super) fn await_restart(data: &Path) {
    let start = Instant::now();
    while !status(data, RESTART_LIMIT)
        .is_some_and(|status| status.get("leader").is_some_and(Value::is_string))
    {
        if start.elapsed() > RESTART_LIMIT {
            eprintln!(
                "angarium: the server is not back yet; its log shows whether it is still copying the store"
            );
            return;
        }
        thread::sleep(POLL);
    }
}

/// The answer to `cluster status`, or `None` if no server answers within `limit`.
fn status(data: &Path, limit: Duration) -> Option<Value> {
    ask_running_server(data, "cluster status", limit)
}
