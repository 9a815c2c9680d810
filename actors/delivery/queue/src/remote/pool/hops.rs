//! Decides where a message goes next, taking into account MX records, the daily warm-up limits of new source addresses, and blocks
//! of our IP address.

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
    /// The configured route. `None` means direct delivery to the domain's MX hosts.
    pub usual: Option<&'c RouteConfig>,
    /// The fallback route that the users' mail takes instead, while the domain's servers block our IP address.
    pub fallback: Option<&'c RouteConfig>,
}

impl<'c> ChosenRoute<'c> {
    /// Wraps a message's usual route, for the case that no fallback relay replaces it.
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
    /// Looks up the primary MX hosts of a domain. Skips the lookup and returns an empty list if neither a route nor the fallback
    /// depends on those hosts.
    pub(crate) async fn look_up_primary_mx_hosts(&self, config: &Config, domain: &DomainName) -> MailServers {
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

    /// Replaces direct delivery by the fallback route if the domain's servers block our IP address. `was_refused` says that one of
    /// those servers has just reported a block.
    pub(crate) fn use_fallback_if_blocked(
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

        // A route that requires TLS is never replaced by the fallback, because a smart host would not enforce that requirement.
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

    /// Describes the route of a message in words, including the fallback route if that is in use.
    ///
    /// # Errors
    /// Fails if the route depends on MX records that cannot be looked up.
    pub async fn describe_route(&self, config: &Config, facts: RouteFacts<'_>) -> Result<String, Reason> {
        Ok(self.choose_route(config, facts).await?.to_string())
    }

    /// Chooses the route of a message, including the fallback route if that is in use.
    ///
    /// # Errors
    /// Fails if the route depends on MX records that cannot be looked up.
    pub async fn choose_route<'c>(
        &self,
        config: &'c Config,
        facts: RouteFacts<'_>,
    ) -> Result<ChosenRoute<'c>, Reason> {
        let servers = self.look_up_primary_mx_hosts(config, facts.domain).await;
        let route = routing::choose_configured_route(config, facts, &servers)
            .map_err(|unreachable| unreachable.why)?;

        let hop = self
            .next_hop(config, route, facts)
            .and_then(|hop| self.use_fallback_if_blocked(hop, config, route, facts, &servers, false));
        let is_blocked = matches!(hop, Ok(NextHop::Server(target)) if target.is_fallback);
        Ok(ChosenRoute {
            usual: route,
            fallback: config.fallback_route().filter(|_| is_blocked),
        })
    }

    /// Turns a message's route into its next hop, choosing a source address that is within its warm-up limit.
    ///
    /// # Errors
    /// Fails if the route rejects the message, or if the source address has reached its daily warm-up limit.
    pub(crate) fn next_hop(
        &self,
        config: &Config,
        route: Option<&RouteConfig>,
        facts: RouteFacts<'_>,
    ) -> Result<NextHop, Unreachable> {
        let warm_up = &self.0.warm_up;
        let clock = self.0.node.clock;
        let warm_up_limit_end =
            |source: &_| warm_up.warm_up_limit_end(source, config.outbound.warm_up, clock);

        let next = NextHop::find(config, route, facts, &|source| {
            warm_up_limit_end(source).is_some()
        })?;
        if let NextHop::Server(target) = &next
            && let ServerChoice::Domain(_) = target.server
            && let Some(until) = warm_up_limit_end(&target.source)
        {
            return Err(Unreachable::warm_up_limit_reached(&target.source, until));
        }
        Ok(next)
    }

    /// Lists the servers that a delivery would try, with their IP addresses and TLS requirements, followed by the source address.
    /// No SMTP connection is made. The list is empty if the message would stay on this machine.
    ///
    /// # Errors
    /// Fails with the reason for which the message would be deferred or bounced.
    pub async fn plan(&self, config: &Config, facts: RouteFacts<'_>) -> Result<Vec<String>, Reason> {
        let servers = self.look_up_primary_mx_hosts(config, facts.domain).await;
        let next = routing::choose_configured_route(config, facts, &servers)
            .and_then(|route| self.next_hop(config, route, facts));
        let NextHop::Server(target) = next.map_err(|unreachable| unreachable.why)? else {
            return Ok(Vec::new());
        };

        let connector = self
            .mail_connector(config)
            .map_err(|unreachable| unreachable.why)?;
        let settings = target.attempt_settings(config, false);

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
