//! Connects to an LDAP directory, and checks passwords with a bind.

use std::{pin::pin, sync::Arc};

use config::DirectoryConfig;
use ldap3::{Ldap, LdapConnAsync, LdapConnSettings};
use net::{ServiceVerifier, Verification};
use runtime::secret::read_secret;
use rustls::ClientConfig;
use supervision::{Tasks, blocking, catching, report_panic};

/// The LDAP result code invalidCredentials (RFC 4511 §A.2). Active Directory also sends this code for an account that is disabled,
/// locked or expired.
const INVALID_CREDENTIALS: u32 = 49;

/// An LDAP server's answer to a bind with a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BindAnswer {
    Accepted,
    Wrong,
    /// The account is locked, disabled or expired, or must change its password. The password may be right, and may work again soon.
    Barred,
}

impl BindAnswer {
    /// Classifies the diagnostic text of a refused bind. Active Directory gives a reason code, as in
    /// `AcceptSecurityContext error, data 775, v1db1`. The code for a wrong password is 52e.
    fn from_refusal_text(text: &str) -> Self {
        match text.split_once(", data ") {
            Some((_, reason)) if !reason.starts_with("52e") => Self::Barred,
            _ => Self::Wrong,
        }
    }
}

/// A connection to an LDAP server. Dropping this value closes the connection.
pub struct LdapConnection {
    /// The handle through which searches and other requests are sent.
    pub ldap: Ldap,
    _driver: Tasks,
}

impl LdapConnection {
    /// Connects to the LDAP server, with TLS unless the server is on loopback.
    async fn open(config: &DirectoryConfig) -> Result<Self, String> {
        let url = config.url.as_ref().ok_or("the directory has no url")?;
        let verifier = match config.ca_file.clone() {
            Some(path) => {
                blocking(move || ServiceVerifier::from_file(Verification::Name, "ca_file", &path)).await?
            }
            None => ServiceVerifier::new(Verification::Name, Vec::new()),
        };
        let tls =
            ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()))
                .with_safe_default_protocol_versions()
                .map_err(|error| error.to_string())?
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(verifier))
                .with_no_client_auth();

        let settings = LdapConnSettings::new()
            .set_conn_timeout(config.timeout)
            .set_starttls(url.needs_starttls())
            .set_config(Arc::new(tls));
        let connected = LdapConnAsync::with_settings(settings, &url.to_string()).await;
        let (connection, ldap) = connected.map_err(|error| format!("cannot connect to {url}: {error}"))?;

        let mut driver = Tasks::nested();
        driver.spawn("LDAP connection", async move {
            // Catch a panic, so that a malformed answer cannot crash the actor at each login. After an error or a panic, the
            // pending request fails.
            if let Err(panic) = catching(pin!(connection.drive())).await {
                report_panic("LDAP connection", panic);
            }
        });
        Ok(Self {
            ldap,
            _driver: driver,
        })
    }

    /// Connects, and binds as the service user `bind_dn` that reads the directory, if one is configured.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, or the password of `bind_dn` cannot be read or is refused.
    pub async fn for_reading(config: &DirectoryConfig) -> Result<Self, String> {
        let mut connection = Self::open(config).await?;
        if let (Some(name), Some(password)) = (&config.bind_dn, &config.password) {
            let password = read_secret(password)
                .map_err(|error| format!("cannot read the password of bind_dn: {error}"))?;
            if connection.bind(config, name, &password).await? != BindAnswer::Accepted {
                return Err(format!("the directory refuses the password of {name}"));
            }
        }
        Ok(connection)
    }

    async fn bind(
        &mut self,
        config: &DirectoryConfig,
        name: &str,
        password: &str,
    ) -> Result<BindAnswer, String> {
        // A bind with an empty password is unauthenticated, and may succeed, so refuse it here. RFC 4513 §5.1.2
        if name.is_empty() || password.is_empty() || password.contains('\0') {
            return Ok(BindAnswer::Wrong);
        }

        let result = self
            .ldap
            .with_timeout(config.timeout)
            .simple_bind(name, password)
            .await;
        let result = result.map_err(|error| format!("the bind has no answer: {error}"))?;
        match result.rc {
            0 => Ok(BindAnswer::Accepted),
            INVALID_CREDENTIALS => Ok(BindAnswer::from_refusal_text(&result.text)),
            _ => Err(format!("the bind has failed: {result}")),
        }
    }
}

/// Checks with a bind whether a password is right for the LDAP entry with the distinguished name `name`.
///
/// # Errors
/// Fails if the LDAP server cannot be reached, or answers with an error other than invalid credentials.
pub async fn check_password(config: &DirectoryConfig, name: &str, password: &[u8]) -> Result<bool, String> {
    Ok(try_password(config, name, password).await? == BindAnswer::Accepted)
}

pub(crate) async fn try_password(
    config: &DirectoryConfig,
    name: &str,
    password: &[u8],
) -> Result<BindAnswer, String> {
    let Ok(password) = str::from_utf8(password) else {
        return Ok(BindAnswer::Wrong);
    };
    LdapConnection::open(config)
        .await?
        .bind(config, name, password)
        .await
}
