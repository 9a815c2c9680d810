//! Caches one [`Connector`], with its DNS and policy caches, until the settings for DNS or TLS change.

use std::{fs, net::SocketAddr, path::PathBuf, sync::Arc};

use config::{Config, Dnssec};
use mx::Connector;
use net::{DnsError, DnsSettings, TlsClient, public_roots};
use store::record::reason::ReasonKind;

use super::ConnectionPool;
use crate::remote::target::Unreachable;

/// A cached connector, with the settings from which it was built.
pub(super) struct CachedConnector {
    servers: Vec<SocketAddr>,
    dnssec: Dnssec,
    /// The path and the content of `outbound.ca_file`. The content is kept so that a change of the file is noticed.
    ca_file: Option<(PathBuf, Option<Vec<u8>>)>,
    /// The error that has prevented using `outbound.ca_file`, if any.
    ca_error: Option<String>,
    connector: Arc<Connector>,
}

impl ConnectionPool {
    /// The cached connector, or `None` if no connector has been needed since the server started.
    pub(crate) fn current_connector(&self) -> Option<Arc<Connector>> {
        let current = self.0.connector.lock();
        current.as_ref().map(|current| Arc::clone(&current.connector))
    }

    /// Returns the connector for the current settings, building a new connector if the DNS or TLS settings have changed.
    ///
    /// # Errors
    /// Fails if no DNS resolver can be created from the settings.
    pub fn connector(&self, config: &Config) -> Result<Arc<Connector>, DnsError> {
        self.connector_with_error(config).map(|(connector, _)| connector)
    }

    /// Returns the connector for delivering mail. Unlike [`Self::connector`], this also fails while `outbound.ca_file` cannot be
    /// read. Mail must then wait, because MTA-STS policies would be missed.
    pub(crate) fn mail_connector(&self, config: &Config) -> Result<Arc<Connector>, Unreachable> {
        match self.connector_with_error(config) {
            Ok((connector, None)) => Ok(connector),
            Ok((_, Some(error))) => Err(Unreachable::temporary(ReasonKind::Tls, error)),
            Err(error) => Err(Unreachable::temporary(ReasonKind::Dns, error)),
        }
    }

    fn connector_with_error(&self, config: &Config) -> Result<(Arc<Connector>, Option<String>), DnsError> {
        let outbound = &config.outbound;
        let ca_file = outbound
            .ca_file
            .as_ref()
            .map(|path| (path.clone(), fs::read(path).ok()));
        let mut current = self.0.connector.lock();
        if let Some(current) = &*current
            && current.servers == outbound.dns
            && current.dnssec == outbound.dnssec
            && current.ca_file == ca_file
        {
            return Ok((Arc::clone(&current.connector), current.ca_error.clone()));
        }

        let mut tls = TlsClient::new(public_roots());
        let mut ca_error = None;
        if let Some(path) = &outbound.ca_file {
            match tls.clone().trusting_also("outbound.ca_file", path) {
                Ok(extended) => tls = extended,
                Err(error) => ca_error = Some(error),
            }
        }

        let connector = Arc::new(Connector::with_tls(&self.0.node, &DnsSettings::of(config), tls)?);
        *current = Some(CachedConnector {
            servers: outbound.dns.clone(),
            dnssec: outbound.dnssec,
            ca_file,
            ca_error: ca_error.clone(),
            connector: Arc::clone(&connector),
        });
        Ok((connector, ca_error))
    }
}
