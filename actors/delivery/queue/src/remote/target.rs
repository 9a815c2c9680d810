//! Turns a message's route into its next hop: the server and the settings for connecting to it. Without a configured route, mail
//! goes to the MX hosts of the recipient's domain.
//!
//! The first matching route is used as a whole. Routes are not merged, so a route means the same whatever other routes exist.

use std::{net::IpAddr, path::PathBuf};

use auth::{Secret, sasl::NONCE_LENGTH};
use config::{Config, LoginMechanism, MailSource, RouteConfig, RouteKind, SecretReference, TlsRequired};
use invariant::Invariant;
use message::{DomainName, ReversePath, Timestamp, dsn::EnhancedCode, id::MessageId};
use mx::{
    AttemptSettings, Connector, HostError, HostFailure, RouteError, RouteRules, ServerChoice, TokenSource,
};
use net::{ServerName, TlsClient};
use runtime::secret::read_secret;
use smtp::client::{ClientLogin, ClientSettings, LoginProof, StartTls};
use store::record::{
    fetching::ProviderServer,
    outbound::SiteLimit,
    reason::{Reason, ReasonKind},
};

use super::{
    recorded_reply::classify_recorded_refusal,
    traffic::{AwaitedLimit, TrafficClass},
};
use crate::replies::{RefusalCause, block_texts::is_ip_block};

/// The status when no server could be connected to. RFC 3463 §3.5
pub(crate) const NO_ANSWER: EnhancedCode = EnhancedCode::new(4, 4, 1);

/// The enhanced status code for mail that a `reject` route refuses. RFC 3463 §3.8
const REJECTED_BY_ROUTE: EnhancedCode = EnhancedCode::new(5, 7, 1);

/// The header field that this server puts before the signatures of a message that must arrive even if TLS fails. RFC 8689 §5
pub(crate) const TLS_OPTIONAL_FIELD: &str = "TLS-Required: No\r\n";

/// The error when no server can be reached for a message, or its route forbids sending it.
#[derive(Clone)]
pub(crate) struct Unreachable {
    /// The enhanced status code. Class 5 means that the message can never be sent, and so bounces.
    pub(crate) status: EnhancedCode,
    /// The category and the text of the error, for trails (delivery histories) and `queue why`.
    pub(crate) why: Reason,
    /// The earliest time at which another attempt makes sense, if that is known.
    pub(crate) until: Option<Timestamp>,
    /// The host name and the reply of a server that has blocked our IP address, if there was one.
    pub(crate) block: Option<(String, String)>,
    /// The pause in sending to the recipient's provider that holds the message back. If that pause ends early, an earlier attempt
    /// is worthwhile.
    pub(crate) awaited: Option<Box<AwaitedLimit>>,
    /// A server that refused the session because of our reverse DNS, if there was one.
    pub(crate) reverse_name: Option<Box<RefusedSession>>,
}

/// A server's refusal of a whole SMTP session, in its greeting or in its reply to EHLO.
#[derive(Clone)]
pub(crate) struct RefusedSession {
    pub(crate) host: String,
    pub(crate) address: IpAddr,
    pub(crate) reply: String,
}

impl RefusedSession {
    fn for_reverse_name(failure: &HostFailure) -> Option<Self> {
        let HostError::Smtp(reply) = &failure.why else {
            return None;
        };
        if classify_recorded_refusal(reply)?.cause != Some(RefusalCause::ReverseName) {
            return None;
        }
        Some(Self {
            host: failure.host.to_str().into_owned(),
            address: failure.address?,
            reply: reply.to_string(),
        })
    }
}

impl Unreachable {
    pub(crate) fn temporary(kind: ReasonKind, reason: impl ToString) -> Self {
        Self {
            status: NO_ANSWER,
            why: Reason::new(kind, reason.to_string()),
            until: None,
            block: None,
            awaited: None,
            reverse_name: None,
        }
    }

    /// Builds the error after all servers have failed. `kind` is the failure category of the last SMTP session, if any session
    /// began.
    pub(super) fn all_servers_failed(kind: Option<ReasonKind>, failures: &[HostFailure]) -> Self {
        let kind = kind.unwrap_or(match failures.last().map(|last| &last.why) {
            Some(HostError::Dns(_)) => ReasonKind::Dns,
            Some(HostError::Tls(_)) => ReasonKind::Tls,
            Some(_) => ReasonKind::Unreachable,
            None => return Self::temporary(ReasonKind::Unreachable, "no server answered in time"),
        });

        let block = failures.iter().find_map(|failure| match &failure.why {
            HostError::Smtp(reply) if is_ip_block(reply) => {
                Some((failure.host.to_str().into_owned(), reply.to_string()))
            }
            _ => None,
        });

        let reverse_name = failures.iter().find_map(RefusedSession::for_reverse_name);
        let failures: Vec<_> = failures.iter().map(ToString::to_string).collect();
        Self {
            block,
            reverse_name: reverse_name.map(Box::new),
            ..Self::temporary(kind, failures.join("; "))
        }
    }

    /// Builds the error for a new source address that has reached its daily warm-up limit.
    pub(super) fn warm_up_limit_reached(source: &MailSource, until: Timestamp) -> Self {
        let reason =
            format!("mail is sent from a new address, {source}, which has sent its messages of today");
        Self {
            until: Some(until),
            ..Self::temporary(ReasonKind::WarmUp, reason)
        }
    }

    /// Builds the error for a message that must wait because sending to the receiving site is paused for its class of mail
    /// (`traffic`).
    pub(super) fn paused(site: &str, traffic: TrafficClass<'_>, limit: SiteLimit) -> Self {
        let reason = format!(
            "{site} gets no {traffic} until {}, because of: {}",
            limit.until, limit.why
        );
        let name = traffic.store_key_at(site);
        Self {
            until: Some(limit.until),
            awaited: Some(Box::new(AwaitedLimit { name, limit })),
            ..Self::temporary(ReasonKind::Throttled, reason)
        }
    }
}

impl From<RouteError> for Unreachable {
    fn from(error: RouteError) -> Self {
        let kind = match error {
            RouteError::Loop => ReasonKind::Loop,
            RouteError::Dns(_) | RouteError::PrivateNetwork => ReasonKind::Dns,
            _ => ReasonKind::NoSuchAddress,
        };
        Self {
            status: error.status(),
            ..Self::temporary(kind, error)
        }
    }
}

/// The facts about a message that, together with the settings, decide its route.
#[derive(Clone, Copy)]
pub struct RouteFacts<'e> {
    /// The domain of the recipients, which selects a route by destination.
    pub domain: &'e DomainName,
    /// The sender address that selects a route by sender. This is usually the return path.
    pub sender: &'e ReversePath,
    /// The name of the message's tenant, which selects a route by tenant.
    pub tenant: &'e str,
    /// The header fields that are sent before the stored text. They may begin with `TLS-Required: No`.
    pub signatures: &'e [u8],
    /// The id of the message. The source address is derived from the id, so that all attempts use the same address.
    pub message: MessageId,
}

/// The place to which a message's route sends it next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextHop {
    /// The message is sent to a server by SMTP or LMTP.
    Server(Box<Target>),
    /// The message is written into a Maildir. The path has placeholders for the recipient.
    Maildir(PathBuf),
    /// The message is discarded without a bounce.
    Discard,
}

/// A destination server with all settings for sending mail to it. Messages with equal targets can share connections.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Target {
    /// Where to connect: the MX hosts of a domain, a smart host, or a Unix socket.
    pub(crate) server: ServerChoice,
    /// Our side of the connection: the name in EHLO, and the local IP addresses to connect from.
    pub(crate) source: MailSource,
    tls: TlsRequired,
    /// Whether TLS begins before the greeting (implicit TLS), rather than with STARTTLS.
    pub(crate) has_implicit_tls: bool,
    /// Whether the server speaks LMTP, and so replies to a message once for each recipient.
    pub(crate) is_lmtp: bool,
    /// Whether the server gets only one of our DKIM signatures, because some smart hosts refuse a second signature.
    pub(crate) takes_one_signature: bool,
    /// Whether the server accepts forwarded mail only with one of our own addresses in From.
    pub(crate) rewrites_from: bool,
    /// Whether this target is the fallback route, used because the domain's own servers block our IP address.
    pub(crate) is_fallback: bool,
    /// Whether the server is the provider of a connected (external) account, which a user has chosen.
    pub(crate) is_provider: bool,
    ca_file: Option<PathBuf>,
    ignores_policies: bool,
    login: Option<Login>,
}

/// The credentials with which this server logs in to a smart host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Login {
    name: String,
    proof: LoginSecretSource,
    mechanism: Option<LoginMechanism>,
}

/// The source of the secret for logging in to a smart host: a password or an OAuth token.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum LoginSecretSource {
    Password(SecretReference),
    Token(TokenSource),
}

impl Login {
    fn new(route: &RouteConfig) -> Option<Self> {
        let proof = match (&route.password, &route.token_url) {
            (Some(password), _) => LoginSecretSource::Password(password.clone()),
            (None, Some(url)) => LoginSecretSource::Token(TokenSource {
                url: url.clone(),
                client_id: route.client_id.clone().unwrap_or_default(),
                client_secret: route.client_secret.clone(),
                refresh_token: route.refresh_token.clone(),
                scope: route.scope.clone(),
            }),
            (None, None) => return None,
        };
        let name = route.user.clone()?;
        Some(Self {
            name,
            proof,
            mechanism: route.mechanism,
        })
    }

    async fn fetch_login_secret(&self, connector: &Connector) -> Result<LoginProof, Unreachable> {
        let unusable = |error| Unreachable::temporary(ReasonKind::Login, error);
        match &self.proof {
            LoginSecretSource::Password(password) => match read_secret(password) {
                Ok(text) => Ok(LoginProof::Password(Secret::new(text))),
                Err(error) => Err(unusable(format!(
                    "cannot read the password in {password}: {error}"
                ))),
            },
            LoginSecretSource::Token(source) => {
                let token = connector.tokens.get(source).await.map_err(unusable)?;
                Ok(LoginProof::Token(token))
            }
        }
    }
}

impl NextHop {
    /// Determines the next hop from a message's route. `is_spent` tells whether a source address has reached its daily warm-up
    /// limit.
    ///
    /// # Errors
    /// Fails if the route rejects the message or names an invalid host.
    pub(crate) fn find(
        config: &Config,
        route: Option<&RouteConfig>,
        facts: RouteFacts<'_>,
        is_spent: &dyn Fn(&MailSource) -> bool,
    ) -> Result<Self, Unreachable> {
        let path = route.and_then(|route| route.path.clone());
        match route.map_or(RouteKind::Mx, |route| route.kind) {
            RouteKind::Mx | RouteKind::SmartHost | RouteKind::Lmtp => {
                let source = choose_source(config, route, facts.message, is_spent);
                Target::new(config, route, facts, source).map(|target| Self::Server(Box::new(target)))
            }
            RouteKind::Maildir => Ok(Self::Maildir(
                path.expect_or_default("the check of the configuration requires a path"),
            )),
            RouteKind::Discard => Ok(Self::Discard),
            RouteKind::Reject => Err(Unreachable {
                status: REJECTED_BY_ROUTE,
                why: Reason::new(ReasonKind::Rejected, route.map_or("", RouteConfig::refusal)),
                until: None,
                block: None,
                awaited: None,
                reverse_name: None,
            }),
        }
    }
}

/// Chooses the source address for a message, skipping addresses that have reached their warm-up limit. The choice is derived from
/// the message id, because greylisting servers want each attempt to come from the same address.
fn choose_source(
    config: &Config,
    route: Option<&RouteConfig>,
    message: MessageId,
    is_spent: &dyn Fn(&MailSource) -> bool,
) -> MailSource {
    let sources = route.map(|route| &route.sources).filter(|own| !own.is_empty());
    let sources = sources.unwrap_or(&config.outbound.sources);
    let number = message.id().tail() % (sources.len() as u64).max(1);
    let (before, after) = sources.split_at(number as usize);
    let unspent = after.iter().chain(before).find(|source| !is_spent(source));
    unspent
        .or(after.first())
        .cloned()
        .unwrap_or_else(|| config.usual_source())
}

impl Target {
    pub(super) fn new(
        config: &Config,
        route: Option<&RouteConfig>,
        facts: RouteFacts<'_>,
        source: MailSource,
    ) -> Result<Self, Unreachable> {
        let mut target = Self {
            server: ServerChoice::Domain(facts.domain.clone()),
            source,
            tls: config.outbound.tls,
            has_implicit_tls: false,
            is_lmtp: false,
            takes_one_signature: false,
            rewrites_from: false,
            is_fallback: false,
            is_provider: false,
            ca_file: None,
            ignores_policies: false,
            login: None,
        };
        if facts.signatures.starts_with(TLS_OPTIONAL_FIELD.as_bytes()) {
            target.tls = TlsRequired::Optional;
            target.ignores_policies = true;
        }
        let Some(route) = route else {
            return Ok(target);
        };

        target.is_lmtp = route.kind == RouteKind::Lmtp;
        target.takes_one_signature = route.kind == RouteKind::SmartHost && !route.both_signatures;
        target.rewrites_from = route.rewrite_from;
        target.tls = route.tls.unwrap_or(match route.kind {
            RouteKind::SmartHost => TlsRequired::Verified,
            RouteKind::Lmtp => TlsRequired::Optional,
            _ => target.tls,
        });

        // A route that was chosen by MX host never turns off DANE and MTA-STS, because a forged MX record could choose that route.
        let is_by_mx = config
            .routes
            .iter()
            .any(|(name, other)| std::ptr::eq(other, route) && name.as_ref().starts_with("mx:"));
        target.ignores_policies |= !is_by_mx && route.tls.is_some_and(|tls| tls < TlsRequired::Verified);

        target.ca_file.clone_from(&route.ca_file);
        target.login = Login::new(route);

        if let (RouteKind::Lmtp, Some(path)) = (route.kind, &route.path) {
            target.server = ServerChoice::Socket(path.clone());
            target.tls = TlsRequired::None;
        } else if let Some(host) = &route.host {
            let invalid = |error| {
                let text = format!("the route has an invalid host {:?}: {error}", host.as_str());
                Unreachable::temporary(ReasonKind::LocalError, text)
            };
            target.has_implicit_tls = route.has_implicit_tls();
            target.server = ServerChoice::SmartHost {
                host: ServerName::try_from(host.as_str().to_owned()).map_err(invalid)?,
                port: route.port,
            };
        }
        Ok(target)
    }

    /// Creates the target for the provider of a connected (external) account. The login is left out, because the password must not
    /// outlive the connection.
    pub(super) fn of_provider(config: &Config, host: ServerName<'static>, server: &ProviderServer) -> Self {
        let source = config.outbound.sources.first().cloned();
        Self {
            server: ServerChoice::SmartHost {
                host,
                port: server.port,
            },
            source: source.unwrap_or_else(|| config.usual_source()),
            tls: TlsRequired::Verified,
            has_implicit_tls: !server.is_starttls,
            is_lmtp: false,
            takes_one_signature: false,
            rewrites_from: false,
            is_fallback: false,
            is_provider: true,
            ca_file: None,
            ignores_policies: false,
            login: None,
        }
    }

    /// Builds the settings for one attempt to connect. `is_last` says that mail will bounce if this attempt fails.
    pub(crate) fn attempt_settings(&self, config: &Config, is_last: bool) -> AttemptSettings {
        let listeners = config.listeners.values().flat_map(|listener| &listener.bind);
        let mut own_names = Vec::from_iter(config.hostnames().into_iter().cloned());
        own_names.extend(config.mail_sources().into_iter().map(|source| source.name));

        AttemptSettings {
            rules: RouteRules {
                own_names,
                own_addresses: listeners
                    .map(|bound| bound.ip())
                    .filter(|address| !address.is_loopback() && !address.is_unspecified())
                    .collect(),
                allow_private: config.outbound.allow_private,
                prefer: config.outbound.prefer,
            },
            port: config.outbound.port,
            sources: self.source.addresses.clone(),
            tls: self.tls,
            ignores_policies: self.ignores_policies,
            is_last,
        }
    }

    /// Returns the TLS client that verifies the server's certificate. If the route has a `ca_file`, this does a short blocking read
    /// of that file.
    pub(crate) fn tls_client(&self, connector: &Connector) -> Result<TlsClient, Unreachable> {
        let Some(path) = &self.ca_file else {
            return Ok(connector.tls.clone());
        };
        TlsClient::trusting_only("ca_file of the route", path)
            .map_err(|error| Unreachable::temporary(ReasonKind::Tls, error))
    }

    /// The SASL mechanism that the route prescribes for AUTH, if any.
    pub(crate) fn configured_sasl_mechanism(&self) -> Option<&'static str> {
        Some(self.login.as_ref()?.mechanism?.as_str())
    }

    /// Builds the SMTP client's settings for a session with this target, including the login.
    ///
    /// # Errors
    /// Fails if the password cannot be read or no OAuth token can be obtained.
    pub(crate) async fn build_client_settings(
        &self,
        connector: &Connector,
    ) -> Result<ClientSettings, Unreachable> {
        let login = match &self.login {
            None => None,
            Some(login) => Some(ClientLogin {
                name: login.name.clone(),
                proof: login.fetch_login_secret(connector).await?,
                nonce: [0; NONCE_LENGTH],
            }),
        };
        Ok(ClientSettings {
            hostname: self.source.name.as_str().to_owned(),
            is_lmtp: self.is_lmtp,
            start_tls: StartTls::Never,
            login,
        })
    }

    /// Drops the cached OAuth token after the server has refused the login, because the token may have been revoked.
    pub(crate) async fn forget_token(&self, connector: &Connector) {
        if let Some(LoginSecretSource::Token(source)) = self.login.as_ref().map(|login| &login.proof) {
            connector.tokens.forget(source).await;
        }
    }
}

#[cfg(test)]
mod tests;
