//! Connects and logs in to the SMTP server of a connected (external) account.
//!
//! A user has chosen this server, so its IP address is checked before each connection, and its replies must not affect other users'
//! mail. These connections therefore stay out of the pool, which learns limits and blocks from replies.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use auth::{Secret, sasl::NONCE_LENGTH};
use config::{Config, TlsRequired, WebhookUrl};
use message::dsn::EnhancedCode;
use net::{
    DnsSettings, ServerName, TlsClient, TlsPolicy, TlsRequirement, WebAccess, WebClient, WebhookTarget, dial,
};
use operation_schema::Problem;
use runtime::{admin::AdminContext, clock::Clock};
use smtp::client::{ClientLogin, ClientSettings, LoginProof, StartTls};
use store::record::{fetching::ProviderServer, reason::ReasonKind};
use tokio::time::timeout;

use super::{
    connection::{Connection, ConnectionKey},
    target::{Target, Unreachable},
};

/// The words by which trails (delivery histories) and queue listings refer to the SMTP server of a connected (external) account.
pub const PROVIDER: &str = "the provider of a connected account";

/// The timeout for resolving a provider's server, connecting to it and logging in.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(45);

/// The status after a provider has refused the password. It is permanent, so the message bounces at once: the bounce tells the
/// user, whereas retries could lock the account at the provider. RFC 4954 §6
pub(super) const WRONG_PASSWORD: EnhancedCode = EnhancedCode::new(5, 7, 8);

/// The server, user name and password with which a connected (external) account sends mail through its provider.
pub(super) struct ProviderLogin<'a> {
    pub(super) server: &'a ProviderServer,
    pub(super) user: &'a str,
    pub(super) password: &'a Secret,
}

/// Tests a connected (external) account's SMTP login as a delivery would use it, without sending mail.
///
/// # Errors
/// Fails if the provider's server cannot be reached or refuses the login.
pub async fn check_login(
    context: &AdminContext,
    config: &Config,
    server: &ProviderServer,
    user: &str,
    password: &Secret,
) -> Result<(), Problem> {
    let network = WebClient::new(&DnsSettings::of(config))?;
    let login = ProviderLogin {
        server,
        user,
        password,
    };

    match login.connect(&network, config, context.node.clock).await {
        Ok(connection) => {
            connection.quit().await;
            Ok(())
        }
        Err(error) => Err(Problem::usage(error.why.text).in_field("send_through")),
    }
}

impl ProviderLogin<'_> {
    /// Connects to the provider and logs in. The returned connection is ready for MAIL.
    pub(super) async fn connect(
        &self,
        network: &dyn WebAccess,
        config: &Config,
        clock: Clock,
    ) -> Result<Connection, Unreachable> {
        let mut error = match timeout(
            LOGIN_TIMEOUT,
            Box::pin(self.try_addresses(network, config, clock)),
        )
        .await
        {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => error,
            Err(_) => Unreachable::temporary(ReasonKind::Unreachable, "the server did not answer in time"),
        };

        error.why.text = format!("cannot send through {}: {}", self.server, error.why.text);
        Err(error)
    }

    async fn try_addresses(
        &self,
        network: &dyn WebAccess,
        config: &Config,
        clock: Clock,
    ) -> Result<Connection, Unreachable> {
        // Check the host by the same rules as the URLs that users configure, so that a user cannot reach internal addresses (SSRF).
        let url = WebhookUrl {
            has_tls: true,
            authority: self.server.to_string(),
            host: self.server.host.clone(),
            port: self.server.port,
            path: String::new(),
        };
        let guard = WebhookTarget {
            url: &url,
            is_private: false,
            config,
        };
        let addresses = guard
            .resolve(network)
            .await
            .map_err(|error| Unreachable::temporary(ReasonKind::Dns, error))?;
        let own_tls = guard
            .own_authorities()
            .map_err(|error| Unreachable::temporary(ReasonKind::Tls, error))?;
        let tls = own_tls.as_ref().unwrap_or(network.tls());

        let mut last_error = Unreachable::temporary(ReasonKind::Dns, "the name has no address");
        for address in addresses {
            match self.log_in(address, tls, config, clock).await {
                Err(error) if error.status != WRONG_PASSWORD => last_error = error,
                result => return result,
            }
        }
        Err(last_error)
    }

    async fn log_in(
        &self,
        address: IpAddr,
        tls: &TlsClient,
        config: &Config,
        clock: Clock,
    ) -> Result<Connection, Unreachable> {
        let host = ServerName::try_from(self.server.host.clone())
            .map_err(|error| Unreachable::temporary(ReasonKind::Dns, error))?;
        let target = Target::of_provider(config, host.clone(), self.server);
        let mut requirement = TlsRequirement::new(host.clone(), TlsPolicy::None, TlsRequired::Verified);
        requirement.is_host_proven = true;
        let key = ConnectionKey::new(&target, &host, &requirement);

        let settings = ClientSettings {
            hostname: target.source.name.to_string(),
            is_lmtp: false,
            start_tls: StartTls::Required,
            login: Some(ClientLogin {
                name: self.user.to_owned(),
                proof: LoginProof::Password(self.password.clone()),
                nonce: [0; NONCE_LENGTH],
            }),
        };

        let dialled = dial(
            SocketAddr::new(address, self.server.port),
            &target.source.addresses,
        )
        .await;
        let stream = dialled.map_err(|error| Unreachable::temporary(ReasonKind::Unreachable, error))?;
        let peer = (self.server.host.clone(), address);
        match Connection::greet(tls, settings, None, stream, key, peer, clock).await {
            Ok(connection) => Ok(connection),
            Err((error, ReasonKind::Login)) => Err(Unreachable {
                status: WRONG_PASSWORD,
                ..Unreachable::temporary(ReasonKind::Login, error)
            }),
            Err((error, kind)) => Err(Unreachable::temporary(kind, error)),
        }
    }
}
