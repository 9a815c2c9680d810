//! `cluster init`, `cluster token` and `cluster join`.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    time::Duration,
};

use config::Profile;
use operation_schema::{Problem, Server, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::{SYSTEM_TENANT, edge::EDGES},
    read::outbound::saved_after,
};
use supervision::boxed;
use tokio::sync::Mutex;

use super::cluster_of;
use crate::{
    files::{ClusterDir, Marker},
    join::{self, JoinToken},
    setup, start,
    stop::{StopReason, StopRequest},
};

const DEFAULT_JOINS: u32 = 2;
const DEFAULT_VALIDITY: Duration = Duration::from_mins(30);
/// The longest validity of a join token. It is short, because a token gives access to all mail.
const MAX_VALIDITY: Duration = Duration::from_hours(24);

/// An address that other nodes can connect to.
struct NodeAddress(SocketAddr);

impl Word for NodeAddress {
    const FORMAT: &'static str = "ip:port";

    fn parse(word: &str) -> Result<Self, String> {
        match word.parse::<SocketAddr>() {
            Ok(address) if !address.ip().is_unspecified() && address.port() != 0 => Ok(Self(address)),
            _ => Err(format!(
                "{word:?} is not the IP address and port of a node, such as 192.0.2.1:2480"
            )),
        }
    }
}

/// Make this server the first node of a cluster, with the mail and the accounts that it has
#[derive(Deserialize, JsonSchema)]
pub struct ClusterInit {
    /// Where the other nodes reach this one, such as 192.0.2.1:2480 (required)
    address: Option<Arg<NodeAddress>>,
    /// Name of this node (default: server.hostname)
    name: Option<String>,
}

impl Operation for ClusterInit {
    const SPEC: Spec = Spec::permanent("cluster init", "a restored backup is a node alone again");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let Some(Arg(NodeAddress(address))) = self.address else {
            return Err(Problem::usage(
                "--address is required: where the other nodes reach this one",
            ));
        };
        let (shared, name) = (context.clone(), name_or_default(self.name, context));
        let what = format!("create a cluster with the node {name} at {address}");
        enter(context, call, what, address, async move {
            crate::settings::forget(&shared).await?;
            setup::init(&shared, &name, address).await.map(drop)
        })
        .await
    }
}

/// Add this server to a cluster, whose store it then copies; its own must have no domains, accounts or mail
#[derive(Deserialize, JsonSchema)]
pub struct ClusterJoin {
    /// Address of any member, such as 192.0.2.1:2480
    member: Arg<NodeAddress>,
    /// A token from cluster token
    token: Arg<JoinToken>,
    /// Where the other nodes reach this one (default: its address on the route to the member, with the same port)
    address: Option<Arg<NodeAddress>>,
    /// Name of this node (default: server.hostname)
    name: Option<String>,
}

impl Operation for ClusterJoin {
    const SPEC: Spec = Spec::permanent("cluster join", "cluster leave removes the node again");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let Arg(NodeAddress(member)) = self.member;
        let address = match self.address {
            Some(Arg(NodeAddress(address))) => address,
            None => address_towards(member)
                .map_err(|why| Problem::failed(format!("cannot reach {member}: {why}")))?,
        };
        require_alone(context)?;
        let is_development = context.config().server.profile == Profile::Development;
        context
            .read(move |store| setup::require_unused(store, is_development))
            .await?;
        let (shared, name) = (context.clone(), name_or_default(self.name, context));
        let what = format!("join the cluster of {member} as {name} at {address}");
        let joining = async move {
            let file = join::request(member, &self.token, name, address).await?;
            let dir = ClusterDir::of(&shared.config().server.data);
            shared.read(move |_| dir.create(&file, Marker::Join)).await
        };
        enter(context, call, what, address, joining).await
    }
}

fn name_or_default(name: Option<String>, context: &AdminContext) -> String {
    name.unwrap_or_else(|| context.config().server.hostname.as_str().to_owned())
}

/// This machine's address on the route to a member. Connecting a UDP socket sends nothing, but chooses the source address.
fn address_towards(member: SocketAddr) -> std::io::Result<SocketAddr> {
    let any: IpAddr = match member {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(member)?;
    Ok((socket.local_addr()?.ip(), member.port()).into())
}

fn require_alone(context: &AdminContext) -> Result<(), Problem> {
    if context.store.is_remote() {
        return Err(Problem::failed(
            "a node with store.postgres cannot be in a cluster",
        ));
    }
    if start::is_member(&context.config().server.data) {
        return Err(Problem::failed("this node is in a cluster already"));
    }
    Ok(())
}

async fn require_no_edge(context: &AdminContext) -> Result<(), Problem> {
    let first = context.read(|store| {
        let view = store.snapshot();
        saved_after(&view, &EDGES, SYSTEM_TENANT, None).next().transpose()
    });
    match first.await? {
        Some((name, _)) => Err(Problem::failed(format!(
            "a node of a cluster cannot use an edge: remove it first (`edge remove {name}`)"
        ))),
        None => Ok(()),
    }
}

/// Makes the change by which this node becomes a member, and restarts a running server.
async fn enter(
    context: &AdminContext,
    call: &Call,
    what: String,
    address: SocketAddr,
    change: impl Future<Output = Result<(), Problem>> + Send + 'static,
) -> Result<Changed, Problem> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());
    let (context, call) = (context.clone(), call.clone());
    #[expect(
        clippy::disallowed_methods,
        reason = "the restart must follow the change even if the client has gone away"
    )]
    let task = tokio::spawn(boxed(async move {
        let _only = ONE_AT_A_TIME.lock().await;
        require_alone(&context)?;
        require_no_edge(&context).await?;
        // Test that the address can be bound: with a wrong address, the server would not start any more.
        drop(start::bind(&context.config(), address).await?);
        let running = context.service::<StopRequest>().ok();
        let note = match running {
            Some(_) => "the server restarts as a member; see cluster status",
            None => "start the server now",
        };
        let change = async move { change.await.map(|()| vec![note.to_owned()].into()) };
        let changed = call.change(what).make(&context, change).await?;
        if let Some(stop) = running.filter(|_| !call.is_dry_run) {
            stop.make(StopReason::Restart(
                "this node has become a member of a cluster".to_owned(),
            ));
        }
        Ok(changed)
    }));
    task.await?
}

/// Create a token with which nodes can join; it gives access to all mail
#[derive(Deserialize, JsonSchema)]
pub struct ClusterToken {
    /// How many nodes it admits (default: 2)
    joins: Option<u32>,
    /// How long it is valid (default: 30m, at most 1d)
    valid: Option<Arg<Duration>>,
}

/// A token. It is shown only once.
#[derive(Serialize, JsonSchema)]
pub struct NewJoinToken {
    token: String,
    expires: Time,
}

impl Operation for ClusterToken {
    const SPEC: Spec = Spec::permanent("cluster token", "the token expires by itself").on(Server::Running);
    type Answer = Changed<NewJoinToken>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let (joins, valid) = (
            self.joins.unwrap_or(DEFAULT_JOINS),
            self.valid.map_or(DEFAULT_VALIDITY, |it| it.0),
        );
        if joins == 0 || valid > MAX_VALIDITY {
            return Err(Problem::usage(
                "a token admits at least one node, and is valid for at most a day",
            ));
        }
        let (cluster, expires) = (cluster_of(context)?, context.clock.timestamp() + valid);
        cluster.require_leader().await?;
        let create = async move {
            let token = cluster
                .update(|roster| JoinToken::create(roster, joins, expires))
                .await?;
            Ok(NewJoinToken {
                token: token.to_string(),
                expires: expires.into(),
            })
        };
        let nodes = if joins == 1 { "node" } else { "nodes" };
        call.change(format!("create a token that admits {joins} {nodes}"))
            .make(context, create)
            .await
    }
}
