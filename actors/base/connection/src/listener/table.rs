//! The listening sockets and the TLS configuration of all listeners.
//!
//! The table belongs to the process, so a restarted acceptor uses the same sockets. A reload prepares a second set: sockets that
//! both configurations have are in both, new addresses are bound, certificates are read again. Switching to the second set closes
//! the sockets that are no longer used.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use config::{Config, TlsMode};
use parking_lot::{Mutex, MutexGuard};
use runtime::reload::Switch;

use super::socket::ListeningSocket;
use crate::{
    Security,
    tls::{Certificates, IssuedCertificates, ListenerTls, TicketKeys, TlsSettings},
};

/// The sockets and TLS configurations of all listeners. Clones share the table.
#[derive(Clone)]
pub struct ListenerTable {
    read_tls: ReadTls,
    issued: IssuedCertificates,
    tickets: TicketKeys,
    state: Arc<Mutex<TableState>>,
}

/// Reads the certificates of a configuration. Blocks. Returns all errors.
pub type ReadTls = Arc<dyn Fn(&Config) -> Result<TlsFiles, Vec<String>> + Send + Sync>;

/// What a configuration says about TLS, with the content of its files.
#[derive(Clone, Debug, Default)]
pub struct TlsFiles {
    /// All certificates; `None` if no listener uses TLS.
    pub certificates: Option<Certificates>,
    /// The settings of each listener with TLS, by name.
    pub settings: BTreeMap<String, TlsSettings>,
}

/// An open listener.
#[derive(Clone)]
pub struct OpenListener {
    /// The listening sockets, one for each address of the listener.
    pub sockets: Vec<ListeningSocket>,
    /// Whether the listener uses no TLS, STARTTLS or implicit TLS.
    pub security: Security,
}

#[derive(Default)]
struct TableState {
    /// Sockets from the service manager that no listener uses yet.
    inherited: Vec<ListeningSocket>,
    in_use: ListenerSet,
}

/// The listeners of one configuration.
#[derive(Clone, Default)]
struct ListenerSet {
    tls: TlsFiles,
    listeners: BTreeMap<String, (Vec<BoundAddress>, Security)>,
}

#[derive(Clone)]
struct BoundAddress {
    /// The address in the configuration. Its port may be 0.
    configured: SocketAddr,
    socket: ListeningSocket,
}

/// The listeners of a new configuration, prepared for a reload but not in use yet. Until this set is dropped, the sockets in use may
/// share their ports with the new sockets (`SO_REUSEPORT`).
struct PreparedSet {
    table: ListenerTable,
    set: ListenerSet,
}

impl Drop for PreparedSet {
    fn drop(&mut self) {
        let state = self.table.lock();
        state.in_use.sockets().for_each(|socket| socket.share_port(false));
    }
}

impl ListenerTable {
    /// A table without listeners.
    #[must_use]
    pub fn new(read_tls: ReadTls) -> Self {
        Self {
            read_tls,
            issued: IssuedCertificates::default(),
            tickets: TicketKeys::default(),
            state: Arc::default(),
        }
    }

    /// Adds sockets from the service manager. Listeners with their addresses use them.
    ///
    /// # Errors
    /// When the address of a socket cannot be read.
    pub fn inherit(&self, sockets: impl IntoIterator<Item = std::net::TcpListener>) -> std::io::Result<()> {
        let sockets: std::io::Result<Vec<_>> = sockets.into_iter().map(ListeningSocket::new).collect();
        self.lock().inherited.extend(sockets?);
        Ok(())
    }

    /// The addresses of inherited sockets that no listener uses.
    #[must_use]
    pub fn unused(&self) -> Vec<SocketAddr> {
        self.lock()
            .inherited
            .iter()
            .map(ListeningSocket::address)
            .collect()
    }

    /// Closes the inherited sockets with these addresses, unless a listener uses them.
    pub fn close_unused(&self, addresses: &[SocketAddr]) {
        self.lock()
            .inherited
            .retain(|socket| !addresses.contains(&socket.address()));
    }

    /// The sockets that listeners use.
    #[must_use]
    pub fn sockets(&self) -> Vec<Arc<std::net::TcpListener>> {
        let state = self.lock();
        state
            .in_use
            .sockets()
            .filter_map(|socket| socket.listener.load_full())
            .collect()
    }

    /// The keys of TLS session tickets.
    #[must_use]
    pub const fn tickets(&self) -> &TicketKeys {
        &self.tickets
    }

    /// Binds the addresses of a configuration that are not bound yet, and reads its certificates. Blocks.
    ///
    /// # Errors
    /// Returns every error that was found. The listeners in use are then unchanged.
    pub fn prepare(&self, config: &Arc<Config>) -> Result<Switch, Vec<String>> {
        let mut errors = Vec::new();
        let tls = (self.read_tls)(config).unwrap_or_else(|why| {
            errors.extend(why);
            TlsFiles::default()
        });
        let state = self.lock();
        let (in_use, inherited) = (state.in_use.clone(), state.inherited.clone());
        drop(state);
        // `prepared` is created before anything is bound, because dropping it ends the sharing of ports, also after an error.
        let mut prepared = PreparedSet {
            table: self.clone(),
            set: ListenerSet::default(),
        };
        let bound = bind_all(config, &in_use, &inherited, &mut errors);
        let mut security = security(config, &tls, self, &in_use, &mut errors);
        if !errors.is_empty() {
            return Err(errors);
        }
        let listeners = bound.into_iter().map(|(name, bound)| {
            let security = security.remove(&name).unwrap_or(Security::Plain);
            (name, (bound, security))
        });
        prepared.set = ListenerSet {
            listeners: listeners.collect(),
            tls,
        };
        let config = Arc::clone(config);
        Ok(Box::new(move || {
            let set = std::mem::take(&mut prepared.set);
            prepared.table.lock().switch(&config, set);
        }))
    }

    /// The sockets and TLS configuration of the listener with this name; `None` if there is no such listener.
    #[must_use]
    pub fn open(&self, name: &str) -> Option<OpenListener> {
        let state = self.lock();
        let (bound, security) = state.in_use.listeners.get(name)?;
        Some(OpenListener {
            sockets: bound.iter().map(|bound| bound.socket.clone()).collect(),
            security: security.clone(),
        })
    }

    /// The addresses of each listener with their real ports.
    #[must_use]
    pub fn addresses(&self) -> BTreeMap<String, Vec<SocketAddr>> {
        let mut addresses = BTreeMap::<String, Vec<SocketAddr>>::new();
        for (name, bound) in self.lock().in_use.bound() {
            addresses
                .entry(name.clone())
                .or_default()
                .push(bound.socket.address());
        }
        addresses
    }

    /// The certificates that were read from files.
    #[must_use]
    pub fn certificates(&self) -> Option<Certificates> {
        self.lock().in_use.tls.certificates.clone()
    }

    /// The certificates that are issued while the server runs. All listeners use them in addition to those from files.
    #[must_use]
    pub const fn issued(&self) -> &IssuedCertificates {
        &self.issued
    }

    /// Closes all sockets.
    pub fn close(&self) {
        self.lock().in_use.sockets().for_each(ListeningSocket::close);
    }

    fn lock(&self) -> MutexGuard<'_, TableState> {
        self.state.lock()
    }
}

impl TableState {
    fn switch(&mut self, config: &Config, set: ListenerSet) {
        self.inherited.retain(|socket| !set.contains(socket));
        for (name, bound) in set.bound() {
            // The socket is bound, so listening fails only if memory is exhausted. Then the acceptor crashes and reports it, too.
            if let Err(why) = bound.socket.set_backlog(backlog(config, name)) {
                let address = bound.socket.address();
                tracing::error!(target: "angarium::listener", %address, %why, "cannot listen");
            }
        }
        let previous = std::mem::replace(&mut self.in_use, set);
        let unused = previous.sockets().filter(|socket| !self.in_use.contains(socket));
        unused.for_each(ListeningSocket::close);
    }
}

impl ListenerSet {
    fn bound(&self) -> impl Iterator<Item = (&String, &BoundAddress)> {
        let listeners = self.listeners.iter();
        listeners.flat_map(|(name, (bound, _))| bound.iter().map(move |bound| (name, bound)))
    }

    fn sockets(&self) -> impl Iterator<Item = &ListeningSocket> {
        self.bound().map(|(_, bound)| &bound.socket)
    }

    fn contains(&self, socket: &ListeningSocket) -> bool {
        self.sockets().any(|known| known.is(socket))
    }
}

fn backlog(config: &Config, listener: &str) -> u32 {
    config
        .listeners
        .get(listener)
        .map_or(1, |listener| listener.backlog)
}

/// An address of the configuration, and the socket that is bound to it already.
struct WantedAddress<'c> {
    listener: &'c String,
    address: SocketAddr,
    socket: Option<ListeningSocket>,
}

/// Finds the bound sockets that a configuration can use. Also returns those that it does not use.
fn reuse<'c>(
    config: &'c Config,
    in_use: &ListenerSet,
    inherited: &[ListeningSocket],
) -> (Vec<WantedAddress<'c>>, Vec<ListeningSocket>) {
    let in_use = in_use.bound().map(|(name, bound)| (Some(name), bound.clone()));
    let inherited = inherited.iter().map(|socket| {
        let (configured, socket) = (socket.address(), socket.clone());
        (None, BoundAddress { configured, socket })
    });
    let mut free: Vec<(Option<&String>, BoundAddress)> = in_use.chain(inherited).collect();
    let listeners = config.listeners.iter();
    let mut wanted: Vec<WantedAddress<'c>> = listeners
        .flat_map(|(name, listener)| {
            listener.bind.iter().map(move |address| WantedAddress {
                listener: name,
                address: *address,
                socket: None,
            })
        })
        .collect();
    // First pass: each listener keeps its own sockets. Second pass: a listener takes over a free socket with the wanted address, unless
    // the wanted port is 0.
    for is_own in [true, false] {
        for wanted in wanted.iter_mut().filter(|wanted| wanted.socket.is_none()) {
            let fits = |(listener, bound): &(Option<&String>, BoundAddress)| {
                let is_same = bound.configured == wanted.address || bound.socket.address() == wanted.address;
                is_same
                    && match is_own {
                        true => *listener == Some(wanted.listener),
                        false => wanted.address.port() != 0,
                    }
            };
            if let Some(found) = free.iter().position(fits) {
                wanted.socket = Some(free.swap_remove(found).1.socket);
            }
        }
    }
    (wanted, free.into_iter().map(|(_, bound)| bound.socket).collect())
}

fn bind_all(
    config: &Config,
    in_use: &ListenerSet,
    inherited: &[ListeningSocket],
    errors: &mut Vec<String>,
) -> BTreeMap<String, Vec<BoundAddress>> {
    let (wanted, unused) = reuse(config, in_use, inherited);
    let reused = wanted.iter().filter_map(|wanted| wanted.socket.as_ref());
    let mut bound: Vec<SocketAddr> = reused.map(ListeningSocket::address).collect();
    let mut listeners: BTreeMap<String, Vec<BoundAddress>> = BTreeMap::new();
    for WantedAddress {
        listener,
        address,
        socket,
    } in wanted
    {
        let socket = match (
            socket,
            bound.iter().copied().find(|other| overlap(*other, address)),
        ) {
            (Some(socket), _) => Ok(socket),
            (None, Some(other)) => Err(format!("it overlaps with {other}")),
            (None, None) => bind(address, backlog(config, listener), &unused)
                .inspect(|socket| bound.push(socket.address()))
                .map_err(|why| why.to_string()),
        };
        match socket {
            Ok(socket) => listeners.entry(listener.clone()).or_default().push(BoundAddress {
                configured: address,
                socket,
            }),
            Err(why) => errors.push(format!(
                "cannot listen on {address} (listeners.{listener}.bind): {why}"
            )),
        }
    }
    listeners
}

/// Binds a new address. If it overlaps with sockets that will be closed, it shares their port and does not listen yet.
fn bind(address: SocketAddr, backlog: u32, unused: &[ListeningSocket]) -> std::io::Result<ListeningSocket> {
    let overlaps = |socket: &&ListeningSocket| overlap(socket.address(), address);
    let overlapping: Vec<&ListeningSocket> = unused.iter().filter(overlaps).collect();
    if overlapping.is_empty() {
        return ListeningSocket::bind(address, backlog);
    }
    overlapping.iter().for_each(|socket| socket.share_port(true));
    ListeningSocket::bind_shared(address)
}

/// Whether two addresses cannot be bound at the same time: they have the same port, and one is `0.0.0.0` or `[::]`, or
/// both are the same.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let is_same_host = one.ip().is_unspecified() || other.ip().is_unspecified() || one.ip() == other.ip();
    one.is_ipv4() == other.is_ipv4() && one.port() == other.port() && one.port() != 0 && is_same_host
}

/// How each listener uses TLS. If nothing has changed, the previous value is kept.
fn security(
    config: &Config,
    tls: &TlsFiles,
    table: &ListenerTable,
    in_use: &ListenerSet,
    errors: &mut Vec<String>,
) -> BTreeMap<String, Security> {
    let mut security = BTreeMap::new();
    let Some(certificates) = &tls.certificates else {
        return security;
    };
    let has_same_certificates = in_use.tls.certificates.as_ref() == Some(certificates);
    for (name, listener) in &config.listeners {
        let (Some(settings), true) = (tls.settings.get(name), listener.tls != TlsMode::None) else {
            continue;
        };
        let is_same = has_same_certificates && in_use.tls.settings.get(name) == Some(settings);
        let previous = in_use.listeners.get(name).filter(|_| is_same);
        let made = match previous.and_then(|(_, security)| security.tls().cloned()) {
            Some(tls) => Ok(tls),
            None => ListenerTls::new(
                name,
                certificates.clone(),
                settings.clone(),
                table.tickets.clone(),
            )
            .map(|tls| Arc::new(tls.with(table.issued.clone(), listener.protocol))),
        };
        match made {
            Ok(tls) if listener.tls == TlsMode::Implicit => {
                security.insert(name.clone(), Security::Implicit(tls));
            }
            Ok(tls) => {
                security.insert(name.clone(), Security::StartTls(tls));
            }
            Err(why) => errors.push(format!("TLS for listeners.{name}: {why}")),
        }
    }
    security
}

#[cfg(test)]
mod tests;
