//! `edge add`, `edge list` and `edge remove`.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use config::{Config, Protocol, TlsMode};
use operation_schema::{Problem, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::edge::{Edge, EdgeStanding};

use super::{
    Edges, listeners,
    peer::Peer,
    records,
    status::{self, EdgeRow},
};
use crate::{EdgeToken, tls};

const DEFAULT_PORT: u16 = 2481;
const DEFAULT_VALIDITY: Duration = Duration::from_hours(1);
const MAX_VALIDITY: Duration = Duration::from_hours(24);
const MAX_EDGES: usize = 4;

/// Let a rented server lend its address to this one, and print the token for `edge join` there
#[derive(Deserialize, JsonSchema)]
pub struct EdgeAdd {
    /// The IP address of the rented server
    address: Arg<IpAddr>,
    /// The port on which the rented server waits for this one (default: 2481)
    port: Option<u16>,
    /// Open only this listener there; may be repeated (default: those that listen on all addresses)
    #[serde(default)]
    listener: Vec<String>,
    /// How long the token is valid, at most 24h (default: 1h)
    valid: Option<Arg<Duration>>,
}

/// An edge that may join.
#[derive(Serialize, JsonSchema)]
pub struct InvitedEdge {
    /// The token for `edge join`. It works once.
    token: String,
    expires: Time,
    notes: Vec<String>,
}

impl Operation for EdgeAdd {
    const SPEC: Spec = Spec::change("edge add", "edge remove");
    type Answer = Changed<InvitedEdge>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let config = context.config();
        let address = self.link_address()?;
        let name = address.ip();
        self.check_listeners(&config, address.port())?;
        require_room(context, name).await?;

        let validity = self.valid.map_or(DEFAULT_VALIDITY, |validity| validity.0);
        if validity.is_zero() || validity > MAX_VALIDITY {
            return Err(Problem::usage("a token is valid for at most 24h").in_field("valid"));
        }

        let key = tls::generate_key()?;
        let token = EdgeToken {
            address,
            home: tls::fingerprint(&key)?,
            secret: rand::random(),
            expires: context.clock.timestamp() + validity,
        };
        let standing = EdgeStanding::Invited {
            secret: token.secret,
            expires: token.expires,
        };
        let notes = advice(context, &config, &token, &self.listener);
        let record = Edge::new(address, key, self.listener, standing);

        let shared = context.clone();
        let work = async move {
            replace(&shared, name, Some(record)).await?;
            Ok(InvitedEdge {
                token: token.to_string(),
                expires: token.expires.into(),
                notes,
            })
        };
        call.change(format!("add the edge {name}"))
            .with("address", name.to_string())
            .undone_by(format!("edge remove {name}"))
            .make(context, work)
            .await
    }
}

impl EdgeAdd {
    fn link_address(&self) -> Result<SocketAddr, Problem> {
        let address = self.address.to_canonical();
        if address.is_unspecified() || address.is_multicast() {
            return Err(
                Problem::usage(format!("{address} is not the address of a server")).in_field("address"),
            );
        }
        if self.port == Some(0) {
            return Err(Problem::usage("the port must be from 1 to 65535").in_field("port"));
        }
        Ok(SocketAddr::new(address, self.port.unwrap_or(DEFAULT_PORT)))
    }

    fn check_listeners(&self, config: &Config, link_port: u16) -> Result<(), Problem> {
        for name in &self.listener {
            let Some(listener) = config.listeners.get(name) else {
                return Err(Problem::not_found(format!("there is no listener {name:?}")).in_field("listener"));
            };
            if let Some(obstacle) = listeners::obstacle(listener) {
                let refusal = format!("the listener {name} cannot be opened on an edge: {obstacle}");
                return Err(Problem::usage(refusal).in_field("listener"));
            }
        }

        let ports = listeners::ports(config, &self.listener);
        if ports.is_empty() {
            return Err(Problem::usage(
                "no listener listens on all addresses, so the edge would open no port: name the listeners (`--listener`)",
            ));
        }
        if let Some(taken) = ports.iter().find(|port| port.number == link_port) {
            let refusal = format!("the listener {} needs that port on the edge", taken.listener);
            return Err(Problem::usage(refusal).in_field("port"));
        }
        Ok(())
    }
}

/// Fails unless this edge can be added. An edge that has not joined yet may be added again, to get a new token.
async fn require_room(context: &AdminContext, name: IpAddr) -> Result<(), Problem> {
    if context.cluster.is_some() || context.config().cluster.address.is_some() {
        return Err(Problem::failed(
            "a node of a cluster cannot use an edge: give each node a public address",
        ));
    }

    let edges = records::all(context).await?;
    match edges.iter().find(|edge| edge.address.ip() == name) {
        Some(edge) if matches!(edge.standing, EdgeStanding::Invited { .. }) => Ok(()),
        Some(_) => Err(Problem::failed(format!(
            "{name} is an edge already; to let it join anew, remove it first (`edge remove {name}`)"
        ))),
        None if edges.len() >= MAX_EDGES => Err(Problem::failed(format!(
            "a server has at most {MAX_EDGES} edges: remove one first (`edge remove`)"
        ))),
        None => Ok(()),
    }
}

/// The next steps, and what will not go through the edge.
fn advice(context: &AdminContext, config: &Config, token: &EdgeToken, chosen: &[String]) -> Vec<String> {
    let opened = listeners::ports(config, chosen);
    let mut numbers = Vec::from_iter(opened.iter().map(|port| port.number));
    numbers.push(token.address.port());
    numbers.sort_unstable();
    let numbers = Vec::from_iter(numbers.iter().map(u16::to_string)).join(", ");

    let name = token.address.ip();
    let mut notes = vec![format!("the firewall of {name} must let in the ports {numbers}")];
    notes.push("from now on, mail to other servers waits while no edge is connected".to_owned());
    if context.service::<Edges>().is_err() {
        notes.push("start this server first: it opens the link".to_owned());
    }

    let has_web = opened.iter().any(|port| {
        let listener = config.listeners.get(&port.listener);
        listener.is_some_and(|it| it.protocol == Protocol::Web && it.tls == TlsMode::Implicit)
    });
    if !has_web {
        notes
            .push("no web listener is opened there, so the app and ACME will not work through it".to_owned());
    }
    if config
        .mail_sources()
        .iter()
        .any(|source| !source.addresses.is_empty())
    {
        notes.push("mail with an address in the setting sources still leaves from this machine".to_owned());
    }

    notes.push(format!("run as root on {name}: angarium edge join {token}"));
    notes
}

/// Saves the record of an edge, or deletes it with `None`. A running server then connects to the edge, or cuts it off.
async fn replace(context: &AdminContext, name: IpAddr, record: Option<Edge>) -> Result<(), Problem> {
    let running = context.service::<Edges>().ok();
    let Some(edges) = running.filter(|_| context.cluster.is_none()) else {
        return records::save(context, name, record.as_ref()).await;
    };

    let _changing = edges.shared.changing.lock().await;
    records::save(context, name, record.as_ref()).await?;
    edges.set_peer(
        name,
        record.map(|record| Peer::new(record, context.clock.timestamp())),
    );
    if edges.peers().is_empty() {
        edges.shared.connected.send_replace(());
    }
    Ok(())
}

/// List the edges, and whether their links work
#[derive(Deserialize, JsonSchema)]
pub struct EdgeList {}

impl Operation for EdgeList {
    const SPEC: Spec = Spec::read("edge list");
    type Answer = Vec<EdgeRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<EdgeRow>, Problem> {
        status::list(context).await
    }
}

/// Cut an edge off at once, with all connections through it
#[derive(Deserialize, JsonSchema)]
pub struct EdgeRemove {
    /// Its IP address, as in `edge list`
    address: Arg<IpAddr>,
}

impl Operation for EdgeRemove {
    const SPEC: Spec = Spec::permanent("edge remove", "the machine has to join again, with a new token");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let name = self.address.to_canonical();
        let (removed, others): (Vec<_>, Vec<_>) = records::all(context)
            .await?
            .into_iter()
            .partition(|edge| edge.address.ip() == name);
        let Some(removed) = removed.first() else {
            return Err(Problem::not_found(format!("{name} is not an edge (`edge list`)")));
        };

        let mut notes = Vec::new();
        if matches!(removed.standing, EdgeStanding::Joined { .. }) {
            let hostname = &context.config().server.hostname;
            notes.push(format!(
                "delete its addresses from {hostname} in DNS: until then it gets mail, and may send in your name"
            ));
        }
        if others.is_empty() {
            notes.push("mail now leaves from the address of this machine".to_owned());
        }

        let shared = context.clone();
        let work = async move {
            replace(&shared, name, None).await?;
            Ok(Notes::from(notes))
        };
        call.change(format!("remove the edge {name}"))
            .with("address", name.to_string())
            .make(context, work)
            .await
    }
}
