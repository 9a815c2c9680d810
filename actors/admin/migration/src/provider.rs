//! What connected accounts share with imports: the guarded connection to a user's provider, IMAP, and the recognition of messages.

mod inbox;

use auth::Secret;
use config::{Config, WebhookUrl};
use net::{Socket, WebClient};
use operation_schema::Problem;
use store::record::fetching::ProviderServer;

pub use self::inbox::{InboxEntry, RemoteInbox};
pub use crate::import::{
    digest::{Digest, Digester, FETCHED_COMMENT},
    existing::ExistingMail,
};
use crate::{
    owner_import::resolve_with,
    remote::{
        client::{self, RemoteError},
        session::{ImportTls, Source},
    },
};

/// The most messages that the INBOX at a provider may have. Each takes memory while the INBOX is compared with what was fetched.
pub const MAX_LISTED: usize = 500_000;

/// Why a request to a provider has failed.
#[derive(Debug)]
pub enum ProviderError {
    /// The provider has refused the login with this reply.
    Login(String),
    /// The provider has refused a command. The connection can be used further.
    Refused(String),
    /// The connection has failed for this reason, and cannot be used any more.
    Broken(String),
}

impl ProviderError {
    /// The error for more than [`MAX_LISTED`] messages.
    #[must_use]
    pub fn too_many() -> Self {
        Self::Broken(format!(
            "the inbox at the provider has more than {MAX_LISTED} messages"
        ))
    }
}

impl From<RemoteError> for ProviderError {
    fn from(error: RemoteError) -> Self {
        match error {
            RemoteError::Refused(text) => Self::Refused(text),
            RemoteError::Lost(text) => Self::Broken(text),
            RemoteError::Fatal(problem) => Self::Broken(problem.message),
        }
    }
}

/// A server whose addresses have passed the guard against private networks, and the login for it.
pub struct CheckedProvider(Source);

impl CheckedProvider {
    /// Resolves the name of a server. Connections go only to the addresses that are found now.
    ///
    /// # Errors
    /// Fails if the DNS fails, or an address is not allowed.
    pub async fn resolve(
        web: WebClient,
        config: &Config,
        server: &ProviderServer,
        user: &str,
        password: &Secret,
    ) -> Result<Self, Problem> {
        let url = WebhookUrl::new(&format!("https://{}", server.host));
        let url = url.ok_or_else(|| Problem::usage("expected the name of a host"))?;

        Ok(Self(Source {
            host: server.host.clone(),
            port: Some(server.port),
            tls: if server.is_starttls {
                ImportTls::Starttls
            } else {
                ImportTls::Implicit
            },
            certificate: None,
            checked: Some(resolve_with(web, &url, config).await?),
            user: user.to_owned(),
            master: None,
            password: Some(password.clone()),
            password_from: None,
            is_token: false,
        }))
    }

    /// Opens a connection, still without TLS.
    ///
    /// # Errors
    /// Fails if no address answers.
    pub async fn open(&self) -> Result<Socket, ProviderError> {
        Ok(client::open(&self.0).await?)
    }

    /// Begins TLS.
    ///
    /// # Errors
    /// Fails if the certificate is not valid for the name of the server.
    pub async fn secure(&self, socket: Socket) -> Result<Socket, ProviderError> {
        Ok(client::secure(socket, &self.0).await?)
    }
}
