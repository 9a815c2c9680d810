//! Which listeners the clients of an edge reach, and with what rights.

use std::net::SocketAddr;

use config::{Config, Listener, PlaintextAuth, Protocol, TlsMode};
use connection::listener::connection_limit::ConnectionPermit;
use tokio::net::UnixStream;

use super::Edges;
use crate::wire::{Client, Port, PortReport, plain};

/// The configuration for the clients of edges. An edge can claim any address for a client, so this configuration trusts no network.
#[must_use]
pub fn without_trusted_networks(config: &Config) -> Config {
    let mut config = config.clone();
    config.relays.clear();
    config.inbound.trusted.clear();
    config.web.proxies.clear();
    config.web.console.retain(|network| network.prefix() == 0);
    for listener in config.listeners.values_mut() {
        listener.xclient_from.clear();
    }
    config
}

/// Why a listener cannot be opened on an edge, even if the operator names it.
pub(super) fn obstacle(listener: &Listener) -> Option<&'static str> {
    if listener.protocol == Protocol::Lmtp {
        return Some("LMTP has no checks of senders");
    }
    if listener.plaintext_auth == PlaintextAuth::Always {
        return Some("it takes passwords without TLS, which the edge could read");
    }
    if listener.protocol == Protocol::Web && listener.tls == TlsMode::None {
        return Some("it has no TLS, so the edge could read and change the pages");
    }
    if !listener.allow_from.is_empty() {
        return Some("it has allow_from, and an edge can claim any address for a client");
    }
    None
}

/// The port of a listener on an edge. Unless the operator has chosen listeners, an edge opens those that listen on all addresses of this
/// mail server.
fn port(name: &str, listener: &Listener, chosen: &[String]) -> Option<Port> {
    let everywhere = listener.bind.iter().find(|address| address.ip().is_unspecified());
    let is_wanted = if chosen.is_empty() {
        everywhere.is_some()
    } else {
        chosen.iter().any(|it| it == name)
    };
    if !is_wanted || obstacle(listener).is_some() {
        return None;
    }

    Some(Port {
        listener: name.to_owned(),
        number: everywhere.or(listener.bind.first())?.port(),
        is_for_servers: listener.protocol == Protocol::Smtp && listener.tls != TlsMode::Implicit,
    })
}

/// The ports that an edge is to open.
pub(crate) fn ports(config: &Config, chosen: &[String]) -> Vec<Port> {
    let listeners = config.listeners.iter();
    listeners
        .filter_map(|(name, listener)| port(name, listener, chosen))
        .collect()
}

/// Filters an edge's port reports down to the ports that it was asked to open.
pub(super) fn checked_reports(asked: &[Port], reports: &[PortReport]) -> Vec<PortReport> {
    let mut checked = Vec::new();
    for port in asked {
        let report = reports.iter().find(|report| report.listener == port.listener);
        checked.push(PortReport {
            listener: port.listener.clone(),
            number: report.map_or(port.number, |report| report.number),
            error: match report {
                Some(report) => report.error.as_deref().map(plain),
                None => Some("the edge has not answered for it".to_owned()),
            },
        });
    }
    checked
}

/// Starts the session of a client, and returns the other end of its socket.
pub(super) fn admit(
    edges: &Edges,
    config: &Config,
    chosen: &[String],
    client: &Client,
) -> Result<(UnixStream, ConnectionPermit), String> {
    let address = SocketAddr::new(client.address.ip().to_canonical(), client.address.port());
    if !net::is_public(address.ip()) {
        return Err("its address is not public".to_owned());
    }

    let name = &client.listener;
    let listener = config.listeners.get(name);
    if listener
        .and_then(|listener| port(name, listener, chosen))
        .is_none()
    {
        return Err("the listener is not open on this edge".to_owned());
    }

    let entrance = edges.entrance(name).ok_or("the listener has not started")?;
    entrance.admit(address).map_err(|error| error.to_string())
}
