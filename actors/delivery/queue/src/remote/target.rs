//! Where a message goes next, and how: by the route of the configuration, or else to the mail servers of the recipient's domain.
//!
//! The first route that exists is used whole. Routes are not merged, so each means the same whatever others there are.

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
    recorded_reply::judge_recorded,
    traffic::{AwaitedLimit, Traffic},
};
use crate::replies::{RefusalCause, block_texts::is_block};

/// The status when no server could be connected to. RFC 3463 §3.5
pub(crate) const NO_ANSWER: EnhancedCode = EnhancedCode::new(4, 4, 1);

/// The status of mail that a route refuses. RFC 3463 §3.8
const REFUSED: EnhancedCode = EnhancedCode::new(5, 7, 1);

/// The field before the signatures of a message that must arrive even if TLS fails. RFC 8689 §5
pub(crate) const TLS_OPTIONAL_FIELD: &str = "TLS-Required: No\r\n";

/// Why a message cannot be sent on.
#[derive(Clone)]
pub(crate) struct Unreachable {
    /// With class 5 it never can.
    pub(crate) status: EnhancedCode,
    /// The reason.
    pub(crate) why: Reason,
    /// When the next attempt makes sense, if that is known.
    pub(crate) until: Option<Timestamp>,
    /// A server that has refused the address of this one, and its reply.
    pub(crate) block: Option<(String, String)>,
    /// The limit of a site whose end makes an earlier attempt worthwhile.
    pub(crate) awaited: Option<Box<AwaitedLimit>>,
    /// A server that has refused the session for the reverse name of this one.
    pub(crate) reverse_name: Option<Box<RefusedSession>>,
}

/// A refusal in the greeting or after EHLO.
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
        if judge_recorded(reply)?.cause != Some(RefusalCause::ReverseName) {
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

    /// All servers have failed. `kind` is that of the last SMTP session, if there was one.
    pub(super) fn all_failed(kind: Option<ReasonKind>, failures: &[HostFailure]) -> Self {
        let kind = kind.unwrap_or(match failures.last().map(|last| &last.why) {
            Some(HostError::Dns(_)) => ReasonKind::Dns,
            Some(HostError::Tls(_)) => ReasonKind::Tls,
            Some(_) => ReasonKind::Unreachable,
            None => return Self::temporary(ReasonKind::Unreachable, "no server answered in time"),
        });

        let block = failures.iter().find_map(|failure| match &failure.why {
            HostError::Smtp(reply) if is_block(reply) => {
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

    /// A new source address has reached its daily limit.
    pub(super) fn spent(source: &MailSource, until: Timestamp) -> Self {
        let reason =
            format!("mail is sent from a new address, {source}, which has sent its messages of today");
        Self {
            until: Some(until),
            ..Self::temporary(ReasonKind::WarmUp, reason)
        }
    }

    /// The site gets none of this mail for a while.
    pub(super) fn paused(site: &str, traffic: Traffic<'_>, limit: SiteLimit) -> Self {
        let reason = format!(
            "{site} gets no {traffic} until {}, because of: {}",
            limit.until, limit.why
        );
        let name = traffic.name_at(site);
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

/// What decides about the route of a message, beside the settings.
#[derive(Clone, Copy)]
pub struct RouteFacts<'e> {
    /// The domain of the recipients.
    pub domain: &'e DomainName,
    /// The sender whose route it takes; usually its return path.
    pub sender: &'e ReversePath,
    /// The name of the tenant.
    pub tenant: &'e str,
    /// The header fields that are sent before the message; they may say `TLS-Required: No`.
    pub signatures: &'e [u8],
    /// The message, which keeps its source address over all attempts.
    pub message: MessageId,
}

/// What happens to a message next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextHop {
    /// It is sent to a server.
    Server(Box<Target>),
    /// It is written into a Maildir. The path has placeholders for the recipient.
    Maildir(PathBuf),
    /// It is deleted.
    Discard,
}

/// A server, and how mail is sent to it. Messages with equal targets can share connections.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Target {
    /// The server.
    pub(crate) server: ServerChoice,
    /// The name in EHLO, and the addresses of this machine.
    pub(crate) source: MailSource,
    tls: TlsRequired,
    /// Whether TLS begins before the greeting.
    pub(crate) has_implicit_tls: bool,
    /// Whether the server speaks LMTP, and so answers a message for each recipient.
    pub(crate) is_lmtp: bool,
    /// Whether it gets only one of our DKIM signatures.
    pub(crate) takes_one_signature: bool,
    /// Whether it takes forwarded mail only with one of our addresses in From.
    pub(crate) rewrites_from: bool,
    /// Whether it stands in for servers that block this one.
    pub(crate) is_fallback: bool,
    /// Whether a user has named the server for a connected account.
    pub(crate) is_provider: bool,
    ca_file: Option<PathBuf>,
    ignores_policies: bool,
    login: Option<Login>,
}

/// The account of this server on a smart host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Login {
    name: String,
    proof: Proof,
    mechanism: Option<LoginMechanism>,
}

/// Where the proof comes from that the account may be used.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Proof {
    Password(SecretReference),
    Token(TokenSource),
}

impl Login {
    fn new(route: &RouteConfig) -> Option<Self> {
        let proof = match (&route.password, &route.token_url) {
            (Some(password), _) => Proof::Password(password.clone()),
            (None, Some(url)) => Proof::Token(TokenSource {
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

    async fn prove(&self, connector: &Connector) -> Result<LoginProof, Unreachable> {
        let unusable = |error| Unreachable::temporary(ReasonKind::Login, error);
        match &self.proof {
            Proof::Password(password) => match read_secret(password) {
                Ok(text) => Ok(LoginProof::Password(Secret::new(text))),
                Err(error) => Err(unusable(format!(
                    "cannot read the password in {password}: {error}"
                ))),
            },
            Proof::Token(source) => {
                let token = connector.tokens.get(source).await.map_err(unusable)?;
                Ok(LoginProof::Token(token))
            }
        }
    }
}

impl NextHop {
    /// Follows the route of a message. `is_spent` tells whether a source address has reached its daily limit.
    ///
    /// # Errors
    /// [`Unreachable`] if a route refuses the message.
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
                status: REFUSED,
                why: Reason::new(ReasonKind::Rejected, route.map_or("", RouteConfig::refusal)),
                until: None,
                block: None,
                awaited: None,
                reverse_name: None,
            }),
        }
    }
}

/// The source address of a message. It follows from the id, because servers that greylist want each attempt from the same address.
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

        // A forged MX record must not choose a route that turns DANE and MTA-STS off.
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

    /// The server of a connected account. The login is left out, because the password must not outlive the connection.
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

    /// How to connect. `is_last` tells that mail is returned if that fails.
    pub(crate) fn attempt(&self, config: &Config, is_last: bool) -> AttemptSettings {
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

    /// The client that verifies the server's certificate. Blocks for a moment if the route names a file.
    pub(crate) fn tls_client(&self, connector: &Connector) -> Result<TlsClient, Unreachable> {
        let Some(path) = &self.ca_file else {
            return Ok(connector.tls.clone());
        };
        TlsClient::trusting_only("ca_file of the route", path)
            .map_err(|error| Unreachable::temporary(ReasonKind::Tls, error))
    }

    /// The mechanism of AUTH that its route prescribes.
    pub(crate) fn mechanism(&self) -> Option<&'static str> {
        Some(self.login.as_ref()?.mechanism?.as_str())
    }

    /// The settings of the SMTP session.
    ///
    /// # Errors
    /// [`Unreachable`] if there is no password or token.
    pub(crate) async fn session(&self, connector: &Connector) -> Result<ClientSettings, Unreachable> {
        let login = match &self.login {
            None => None,
            Some(login) => Some(ClientLogin {
                name: login.name.clone(),
                proof: login.prove(connector).await?,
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

    /// Called when the server has refused the log-in: a token may have been revoked.
    pub(crate) async fn forget_token(&self, connector: &Connector) {
        if let Some(Proof::Token(source)) = self.login.as_ref().map(|login| &login.proof) {
            connector.tokens.forget(source).await;
        }
    }
}

#[cfg(test)]
mod tests;
