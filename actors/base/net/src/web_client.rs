//! The resolver and the TLS client for requests to URLs that users have named.

use std::{net::SocketAddr, sync::Arc};

use config::Config;
use parking_lot::Mutex;

use crate::{
    dns::{DnsError, DnsSettings, Resolver},
    tls::{TlsClient, public_roots},
};

/// What a [`WebhookTarget`](crate::WebhookTarget) needs to send a request.
pub trait WebAccess: Send + Sync {
    /// Finds the web server.
    fn resolver(&self) -> &Resolver;

    /// Checks the web server's certificate.
    fn tls(&self) -> &TlsClient;
}

impl<T: WebAccess> WebAccess for Arc<T> {
    fn resolver(&self) -> &Resolver {
        T::resolver(self)
    }

    fn tls(&self) -> &TlsClient {
        T::tls(self)
    }
}

/// A resolver and a TLS client, and nothing for mail.
#[derive(Clone)]
pub struct WebClient {
    /// A resolver that does not validate DNSSEC, because a web server may be in a private zone.
    pub dns: Resolver,
    /// Trusts the authorities that browsers trust.
    pub tls: TlsClient,
}

impl WebClient {
    /// A client with an empty DNS cache.
    ///
    /// # Errors
    /// [`DnsError::NoServer`] if `/etc/resolv.conf` is needed, and cannot be read.
    pub fn new(dns: &DnsSettings) -> Result<Self, DnsError> {
        Ok(Self {
            dns: Resolver::new(dns, false)?,
            tls: TlsClient::new(public_roots()),
        })
    }
}

impl WebAccess for WebClient {
    fn resolver(&self) -> &Resolver {
        &self.dns
    }

    fn tls(&self) -> &TlsClient {
        &self.tls
    }
}

/// Keeps one [`WebClient`], and with it its DNS cache, until a reload changes the DNS servers. Copies share it.
#[derive(Clone, Default)]
pub struct WebClients(Arc<Mutex<Option<Kept>>>);

struct Kept {
    servers: Vec<SocketAddr>,
    client: WebClient,
}

impl WebClients {
    /// The client for these settings.
    ///
    /// # Errors
    /// Fails if no resolver can be made for the settings.
    pub fn client(&self, config: &Config) -> Result<WebClient, DnsError> {
        let mut kept = self.0.lock();
        if let Some(kept) = &*kept
            && kept.servers == config.outbound.dns
        {
            return Ok(kept.client.clone());
        }

        let client = WebClient::new(&DnsSettings::of(config))?;
        *kept = Some(Kept {
            servers: config.outbound.dns.clone(),
            client: client.clone(),
        });
        Ok(client)
    }
}
