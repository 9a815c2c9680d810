//! Tests outgoing connections: begins SMTP sessions as a delivery would, and ends them before MAIL.

use std::{net::IpAddr, time::Duration};

use config::{Config, RouteConfig};
use edge::Edges;
use message::{DomainName, ReversePath};
use mx::{Connector, HostError};
use net::{DnsSettings, Socket, TlsClient, TlsRequirement, public_roots};
use operation_schema::Problem;
use runtime::{admin::AdminContext, node::Node};
use smtp::client::StartTls;
use store::record::reason::{Reason, ReasonKind};
use tokio::time::timeout;

use super::{
    connection::{Connection, ConnectionKey},
    pool::ConnectionPool,
    target::{RouteFacts, Target, Unreachable},
};

/// The timeout of a connection test, for whose result a person waits. It leaves enough time to give up on one address and reach the
/// next.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);

/// Tests SMTP connections. It shares no DNS cache and no connection with the queue, so its results show the current state.
pub struct Prober<'p> {
    node: &'p Node,
    config: &'p Config,
    connector: Connector,
    edges: Edges,
}

impl<'p> Prober<'p> {
    /// Creates a prober with its own DNS resolver. No connection is made yet.
    ///
    /// # Errors
    /// Fails if there is no DNS server, or `outbound.ca_file` cannot be read.
    pub fn new(context: &'p AdminContext, config: &'p Config) -> Result<Self, Problem> {
        let mut tls = TlsClient::new(public_roots());
        if let Some(path) = &config.outbound.ca_file {
            tls = tls
                .trusting_also("outbound.ca_file", path)
                .map_err(Problem::failed)?;
        }

        let node = &context.node;
        let mut connector = Connector::with_tls(node, &DnsSettings::of(config), tls)?;
        // Share the queue's OAuth tokens, because a refresh token may be valid for only one use.
        if let Ok(pool) = context.service::<ConnectionPool>() {
            connector.tokens = pool.connector(config)?.tokens.clone();
        }
        Ok(Self {
            node,
            config,
            connector,
            edges: context.service::<Edges>().cloned().unwrap_or_default(),
        })
    }

    /// The prober's connector, which has its DNS resolvers and its TLS client.
    pub const fn connector(&self) -> &Connector {
        &self.connector
    }

    /// Connects and logs in as a delivery to `domain` by this route would. Returns the name and address of the server that
    /// answered.
    ///
    /// # Errors
    /// Fails with the reason for which mail would be deferred or bounced.
    pub async fn try_route(
        &self,
        route: Option<&RouteConfig>,
        domain: &DomainName,
    ) -> Result<String, Reason> {
        self.try_route_through(&self.edges, route, domain).await
    }

    /// Connects and logs in as [`Self::try_route`] does, but only through the given edges (rented servers that lend us their public
    /// IP address).
    ///
    /// # Errors
    /// Fails with the reason for which mail would be deferred or bounced.
    pub async fn try_route_through(
        &self,
        edges: &Edges,
        route: Option<&RouteConfig>,
        domain: &DomainName,
    ) -> Result<String, Reason> {
        match timeout(PROBE_TIMEOUT, Box::pin(self.open(edges, route, domain))).await {
            Ok(Ok(connection)) => {
                let server = connection.server.clone();
                connection.quit().await;
                Ok(server)
            }
            Ok(Err(unreachable)) => Err(unreachable.why),
            Err(_) => Err(Reason::new(ReasonKind::Unreachable, "no server answered in time")),
        }
    }

    async fn open(
        &self,
        edges: &Edges,
        route: Option<&RouteConfig>,
        domain: &DomainName,
    ) -> Result<Connection, Unreachable> {
        let target = self.target(route, domain)?;
        let settings = target.attempt_settings(self.config, false);
        let mut attempt = self
            .connector
            .attempt(&target.server, &settings, self.node.clock.steady())
            .await?;
        attempt.use_edges(edges);
        Connection::open(&self.connector, attempt, &target, None, self.node.clock).await
    }

    /// Greets a mail server over `stream`, and tests that STARTTLS meets the requirement `tls`.
    ///
    /// # Errors
    /// Fails with the reason for which a sender with this TLS requirement would not deliver.
    pub async fn try_server(
        &self,
        stream: Socket,
        address: IpAddr,
        tls: &TlsRequirement,
    ) -> Result<(), HostError> {
        let target = self
            .target(None, &self.config.server.hostname)
            .map_err(host_error)?;
        let mut settings = target
            .build_client_settings(&self.connector)
            .await
            .map_err(host_error)?;
        settings.start_tls = StartTls::Required;

        let key = ConnectionKey::new(&target, &tls.name, tls);
        let peer = (tls.name.to_str().into_owned(), address);
        let greeting = Connection::greet(
            &self.connector.tls,
            settings,
            None,
            stream,
            key,
            peer,
            self.node.clock,
        );
        match timeout(PROBE_TIMEOUT, Box::pin(greeting)).await {
            Ok(Ok(connection)) => {
                connection.quit().await;
                Ok(())
            }
            Ok(Err((error, _))) => Err(error),
            Err(_) => Err(HostError::Smtp("it does not answer in time".into())),
        }
    }

    fn target(&self, route: Option<&RouteConfig>, domain: &DomainName) -> Result<Target, Unreachable> {
        let facts = RouteFacts {
            domain,
            sender: &ReversePath::Null,
            tenant: "",
            signatures: b"",
            message: self.node.ids.id(),
        };
        let source = route
            .and_then(|route| route.sources.first())
            .or(self.config.outbound.sources.first());
        Target::new(
            self.config,
            route,
            facts,
            source.cloned().unwrap_or_else(|| self.config.usual_source()),
        )
    }
}

fn host_error(unreachable: Unreachable) -> HostError {
    HostError::Smtp(unreachable.why.text.into())
}
