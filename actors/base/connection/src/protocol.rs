//! What differs between the protocols and between the listeners of one protocol.

use std::{net::IpAddr, sync::Arc};

use auth::sasl::{Mechanism, Mechanisms};
use config::{Config, Listener, PlaintextAuth, Protocol, TlsMode};
use directory::Directory;
use telemetry::metric::{Counter, Gauge};

use crate::{listener::refusal::RefusalReplies, trace::TracedProtocol};

/// The SASL mechanisms that are offered without TLS, where unencrypted logins are allowed.
const IN_CLEAR: [Mechanism; 5] = [
    Mechanism::ScramSha256,
    Mechanism::Plain,
    Mechanism::Login,
    Mechanism::OAuthBearer,
    Mechanism::XOAuth2,
];

/// What listeners and I/O tasks need to know about a protocol.
pub struct ProtocolInfo {
    /// The actor class of the protocol's sessions. It ends in `_session`, by which the command `who` finds them.
    pub class: &'static str,
    /// Selects the rules by which protocol traces (such as `trace smtp`) hide passwords.
    pub traced: TracedProtocol,
    /// The last reply, if the session cannot be restarted; a complete line.
    pub session_lost: &'static [u8],
    /// The replies to refused clients.
    pub refusals: RefusalReplies,
    /// The metric that counts opened connections.
    pub opened: &'static Counter,
    /// The number of open connections.
    pub open: &'static Gauge,
    /// Whether to enable TCP keepalive, which detects vanished clients of protocols whose sessions are idle for long.
    pub keepalive: bool,
    /// Whether input without a reply is acknowledged at once. A client that writes a command in pieces otherwise waits 40 ms
    /// for the delayed ACK before it sends the next one (Nagle's algorithm).
    pub quick_ack: bool,
}

/// The settings of the sessions of a listener.
#[derive(Clone)]
pub struct SessionSettings<S> {
    /// The settings for clients on other hosts.
    pub remote: Arc<S>,
    /// The settings for clients on this host, which may be allowed to log in without TLS.
    pub loopback: Arc<S>,
    /// The `remote` and `loopback` settings without the SCRAM mechanisms.
    without_scram: [Arc<S>; 2],
}

impl<S> SessionSettings<S> {
    /// Calls `make` with the SASL mechanisms for each kind of client.
    pub fn new(config: &Config, listener: &Listener, make: impl Fn(Mechanisms) -> S) -> Self {
        let without_scram = |is_loopback| {
            let mut offered = mechanisms(config, listener, is_loopback);
            offered.clear.retain(|mechanism| !mechanism.is_scram());
            offered.tls.retain(|mechanism| !mechanism.is_scram());
            Arc::new(make(offered))
        };
        Self {
            without_scram: [false, true].map(without_scram),
            remote: Arc::new(make(mechanisms(config, listener, false))),
            loopback: Arc::new(make(mechanisms(config, listener, true))),
        }
    }

    /// The session settings for a client. SCRAM is among their SASL mechanisms only if it works for all accounts.
    #[must_use]
    pub fn for_client(&self, peer: IpAddr, directory: &Directory) -> Arc<S> {
        if directory.snapshot().allows_scram() {
            return self.for_peer(peer);
        }
        let [remote, loopback] = &self.without_scram;
        Arc::clone(if peer.to_canonical().is_loopback() {
            loopback
        } else {
            remote
        })
    }

    /// The session settings for a client: `loopback` if the client is on this host, and otherwise `remote`.
    #[must_use]
    pub fn for_peer(&self, peer: IpAddr) -> Arc<S> {
        match peer.to_canonical().is_loopback() {
            true => Arc::clone(&self.loopback),
            false => Arc::clone(&self.remote),
        }
    }
}

/// The mechanisms that a listener offers to its clients, or to clients on this machine. Listeners for mail from other servers
/// offer none, so that no passwords can be guessed there.
fn mechanisms(config: &Config, listener: &Listener, is_loopback: bool) -> Mechanisms {
    let has_logins = match listener.protocol {
        Protocol::Pop3 | Protocol::Imap | Protocol::ManageSieve => true,
        Protocol::Submission => config.auth.enabled,
        Protocol::Smtp | Protocol::Lmtp | Protocol::Web | Protocol::Acme => false,
    };
    let is_allowed_in_clear = match listener.plaintext_auth {
        PlaintextAuth::Never => false,
        PlaintextAuth::Loopback => is_loopback,
        PlaintextAuth::Always => true,
    };
    let offered = |is_offered: bool, mechanisms: &[Mechanism]| {
        let mechanisms = mechanisms.iter().copied().filter(|_| is_offered);
        mechanisms
            .filter(|mechanism| config.auth.scram || !mechanism.is_scram())
            .filter(|mechanism| config.oauth.issuer.is_some() || !mechanism.is_oauth())
            .filter(|mechanism| config.auth.channel_binding || *mechanism != Mechanism::ScramSha256Plus)
            .collect()
    };
    Mechanisms {
        clear: offered(has_logins && is_allowed_in_clear, &IN_CLEAR),
        tls: offered(has_logins && listener.tls != TlsMode::None, &Mechanism::ALL),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mechanisms_depend_on_the_listener() {
        let mut config = Config::of(config::Profile::Development);
        let mut listener = config.listeners.get("pop3").unwrap().clone();
        let offers_binding = |config: &Config, listener| {
            mechanisms(config, listener, true)
                .tls
                .contains(&Mechanism::ScramSha256Plus)
        };
        assert!(!offers_binding(&config, &listener));
        config.auth.channel_binding = true;
        config.oauth.issuer = config::HttpsUrl::new("https://id.example");
        for (plaintext, loopback, expected) in [
            (PlaintextAuth::Never, true, &[][..]),
            (PlaintextAuth::Loopback, false, &[]),
            (PlaintextAuth::Loopback, true, &IN_CLEAR),
            (PlaintextAuth::Always, false, &IN_CLEAR),
        ] {
            listener.plaintext_auth = plaintext;
            let offered = mechanisms(&config, &listener, loopback);
            assert_eq!(offered.tls, Mechanism::ALL);
            assert_eq!(offered.clear, expected, "{plaintext} {loopback}");
        }
        config.auth.scram = false;
        config.oauth.issuer = None;
        let offered = mechanisms(&config, &listener, true);
        assert_eq!(offered.clear, [Mechanism::Plain, Mechanism::Login]);
        let mx = config.listeners.get("mx").unwrap();
        assert_eq!(mechanisms(&config, mx, true), Mechanisms::default());
    }
}
