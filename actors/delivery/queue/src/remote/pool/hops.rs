//! Where a message goes next, given the MX records, the daily limits of new addresses, and blocks.

use std::fmt;

use config::{Config, RouteConfig, TlsRequired};
use message::DomainName;
use mx::{RouteError, ServerChoice};
use store::record::reason::Reason;

use super::ConnectionPool;
use crate::remote::{
    routing::{self, MailServers},
    target::{NextHop, RouteFacts, Unreachable},
};

/// The route that a message would take now. `Display` describes it for people.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct ChosenRoute<'c> {
    /// `None` stands for the mail servers of the domain.
    pub usual: Option<&'c RouteConfig>,
    /// The route that mail of users takes instead, while those servers block this one.
    pub fallback: Option<&'c RouteConfig>,
}

impl<'c> ChosenRoute<'c> {
    /// A route without a fallback.
    #[must_use]
    pub const fn new(usual: Option<&'c RouteConfig>) -> Self {
        Self {
            usual,
            fallback: None,
        }
    }
}

impl fmt::Display for ChosenRoute<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.usual {
            Some(route) => write!(f, "{route}")?,
            None => f.write_str("mail servers of the domain")?,
        }
        if let Some(fallback) = self.fallback {
            write!(
                f,
                "; they block this server, so mail of users goes to the {fallback}"
            )?;
        }
        Ok(())
    }
}

impl ConnectionPool {
    /// Looks up the primary mail servers of a domain, if a route or the fallback can depend on them.
    pub(crate) async fn mail_servers(&self, config: &Config, domain: &DomainName) -> MailServers {
        let is_needed = match config.routes.get(domain.as_str()) {
            Some(route) => route.kind == config::RouteKind::Mx && config.outbound.fallback.is_some(),
            None => config.routes_by_mx() || config.outbound.fallback.is_some(),
        };
        if !is_needed {
            return Ok(Vec::new());
        }

        let connector = self.mail_connector(config)?;
        let servers = Box::pin(connector.primary_servers(domain, config.outbound.allow_private)).await;
        servers.map_err(|error| RouteError::from(error).into())
    }

    /// Replaces a direct hop by the fallback route if its servers block this one. `was_refused` tells that one has just said so.
    pub(crate) fn avoid_block(
        &self,
        hop: NextHop,
        config: &Config,
        route: Option<&RouteConfig>,
        facts: RouteFacts<'_>,
        servers: &MailServers,
        was_refused: bool,
    ) -> Result<NextHop, Unreachable> {
        let (NextHop::Server(target), Some(fallback)) = (&hop, config.fallback_route()) else {
            return Ok(hop);
        };

        // A smart host would not keep to what a route requires of TLS.
        let may_leave_route = matches!(target.server, ServerChoice::Domain(_))
            && route.and_then(|route| route.tls) <= Some(TlsRequired::Optional);
        let now = self.0.node.clock.timestamp();
        let is_blocked = was_refused
            || servers
                .iter()
                .flatten()
                .any(|host| self.0.blocks.is_blocked_by(target, host, now));
        if !may_leave_route || !is_blocked {
            return Ok(hop);
        }

        let mut detour = NextHop::find(config, Some(fallback), facts, &|_| false)?;
        if let NextHop::Server(target) = &mut detour {
            target.is_fallback = true;
        }
        Ok(detour)
    }

    /// The route of a message in words, with the fallback if that is in use.
    ///
    /// # Errors
    /// When it depends on MX records that are unknown.
    pub async fn describe_route(&self, config: &Config, facts: RouteFacts<'_>) -> Result<String, Reason> {
        Ok(self.choose_route(config, facts).await?.to_string())
    }

    /// The route of a message, with the fallback if that is in use.
    ///
    /// # Errors
    /// When it depends on MX records that are unknown.
    pub async fn choose_route<'c>(
        &self,
        config: &'c Config,
        facts: RouteFacts<'_>,
    ) -> Result<ChosenRoute<'c>, Reason> {
        let servers = self.mail_servers(config, facts.domain).await;
        let route = routing::choose(config, facts, &servers).map_err(|unreachable| unreachable.why)?;

        let hop = self
            .next_hop(config, route, facts)
            .and_then(|hop| self.avoid_block(hop, config, route, facts, &servers, false));
        let is_blocked = matches!(hop, Ok(NextHop::Server(target)) if target.is_fallback);
        Ok(ChosenRoute {
            usual: route,
            fallback: config.fallback_route().filter(|_| is_blocked),
        })
    }

    /// What happens to a message next.
    ///
    /// # Errors
    /// [`Unreachable`] if a route refuses it, or its source address has reached its daily limit.
    pub(crate) fn next_hop(
        &self,
        config: &Config,
        route: Option<&RouteConfig>,
        facts: RouteFacts<'_>,
    ) -> Result<NextHop, Unreachable> {
        let warm_up = &self.0.warm_up;
        let clock = self.0.node.clock;
        let spent_until = |source: &_| warm_up.spent_until(source, config.outbound.warm_up, clock);

        let next = NextHop::find(config, route, facts, &|source| spent_until(source).is_some())?;
        if let NextHop::Server(target) = &next
            && let ServerChoice::Domain(_) = target.server
            && let Some(until) = spent_until(&target.source)
        {
            return Err(Unreachable::spent(&target.source, until));
        }
        Ok(next)
    }

    /// The servers that would be tried for a message, with their addresses and what TLS must prove, and the source. Nothing is
    /// connected to. Empty if the message stays on this machine.
    ///
    /// # Errors
    /// Why the message would wait or bounce.
    pub async fn plan(&self, config: &Config, facts: RouteFacts<'_>) -> Result<Vec<String>, Reason> {
        let servers = self.mail_servers(config, facts.domain).await;
        let next =
            routing::choose(config, facts, &servers).and_then(|route| self.next_hop(config, route, facts));
        let NextHop::Server(target) = next.map_err(|unreachable| unreachable.why)? else {
            return Ok(Vec::new());
        };

        let connector = self
            .mail_connector(config)
            .map_err(|unreachable| unreachable.why)?;
        let settings = target.attempt(config, false);

        let now = self.0.node.clock.timestamp();
        let attempt = connector
            .attempt(&target.server, &settings, self.0.node.clock.steady())
            .await;
        let mut attempt = attempt.map_err(|error| Unreachable::from(error).why)?;
        self.avoid_missing_reverse_name(&connector, &target, &mut attempt, now)
            .await;

        let mut hops = attempt.describe().await;
        hops.push(format!("from {}", target.source));
        Ok(hops)
    }
}
