//! For tests: clients that trust the DNS server and the authority of the crate `testdns`.

#![allow(
    dead_code,
    unused_imports,
    reason = "the tests of `net` and those of `mx` each use a part"
)]

#[path = "testing/forwarder.rs"]
mod forwarder;

use std::{ops::Deref, time::Duration};

use config::Dnssec;
use hickory_resolver::proto::op::{Message, Query};
use rustls::RootCertStore;
pub(crate) use testdns::{Identity, web_server};

use self::forwarder::Forwarder;
use crate::{DnsSettings, Resolver, TlsClient};

/// The timeout for DNS answers in tests. It is far more than loopback needs, because the machine may be busy.
const ANSWER_TIME: Duration = Duration::from_secs(20);

pub(crate) struct DnsServer {
    pub(crate) settings: DnsSettings,
    _server: testdns::DnsServer,
}

impl DnsServer {
    pub(crate) async fn start(root: &str, plain: &str) -> Self {
        Self::of(testdns::DnsServer::start(root, plain).await)
    }

    pub(crate) async fn without_signatures(root: &str) -> Self {
        Self::of(testdns::DnsServer::without_signatures(root).await)
    }

    pub(crate) async fn without_root(plain: &str) -> Self {
        Self::of(testdns::DnsServer::without_root(plain).await)
    }

    fn of(server: testdns::DnsServer) -> Self {
        Self {
            settings: DnsSettings {
                servers: vec![server.address],
                timeout: ANSWER_TIME,
                trust_anchors: server.trust_anchors.clone(),
                dnssec: Dnssec::Auto,
            },
            _server: server,
        }
    }

    /// Another server with the same zones, whose responses are changed or dropped.
    pub(crate) async fn forwarder(
        &self,
        change: impl Fn(&Query, Message) -> Option<Message> + Send + Sync + 'static,
    ) -> Forwarder {
        Forwarder::start(self.settings.servers[0], change).await
    }

    pub(crate) fn resolver(&self) -> Resolver {
        Resolver::new(&self.settings, true).unwrap()
    }

    /// A resolver with a short timeout, for tests of names that get no answer.
    pub(crate) fn impatient_resolver(&self) -> Resolver {
        let settings = DnsSettings {
            timeout: Duration::from_secs(1),
            ..self.settings.clone()
        };
        Resolver::new(&settings, true).unwrap()
    }
}

pub(crate) struct Authority(testdns::Authority);

impl Deref for Authority {
    type Target = testdns::Authority;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl Authority {
    pub(crate) fn new() -> Self {
        Self(testdns::Authority::new())
    }

    /// A client that trusts this authority.
    pub(crate) fn client(&self) -> TlsClient {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate().clone()).unwrap();
        TlsClient::new(roots)
    }
}
