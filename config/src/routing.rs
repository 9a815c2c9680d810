//! Routes by MX record, the fallback route, and the order in which routes are looked for.

use message::{DomainName, EmailAddress, ReversePath};

use crate::{Config, RouteConfig, RouteName, section::Name as _};

impl Config {
    /// The names of the routes that take precedence over routes by MX and over `*`, in order of precedence. These routes need not
    /// exist.
    pub fn specific_route_names(to: &DomainName, from: &ReversePath, tenant: &str) -> Vec<String> {
        let mut names = vec![to.to_string()];
        if let ReversePath::Address(sender) = from {
            names.extend(sender_route_names(sender));
        }
        names.push(format!("tenant:{tenant}"));
        names
    }

    /// The route for the recipient's domain, the sender or the tenant.
    pub fn specific_route(&self, to: &DomainName, from: &ReversePath, tenant: &str) -> Option<&RouteConfig> {
        // This runs several times for each message, so names are only built if a route may have them.
        if let Some(route) = self.routes.get(to.as_str()) {
            return Some(route);
        }
        if !self.routes.keys().any(|name| name.as_ref().contains(':')) {
            return None;
        }

        let names = Self::specific_route_names(to, from, tenant);
        names.iter().find_map(|name| self.routes.get(name.as_str()))
    }

    /// Whether there is a route for this sender's own address.
    pub fn has_address_route(&self, sender: &EmailAddress) -> bool {
        sender_route_names(sender)
            .iter()
            .any(|name| name.contains('@') && self.routes.contains_key(name.as_str()))
    }

    /// Whether there is a route for this sender's address or domain.
    pub fn has_sender_route(&self, sender: &EmailAddress) -> bool {
        sender_route_names(sender)
            .iter()
            .any(|name| self.routes.contains_key(name.as_str()))
    }

    /// Whether any route is chosen by the sender.
    pub fn routes_by_sender(&self) -> bool {
        self.routes.keys().any(|name| name.as_ref().starts_with("from:"))
    }

    /// Whether any route is chosen by an MX record.
    pub fn routes_by_mx(&self) -> bool {
        self.routes.keys().any(|name| name.as_ref().starts_with("mx:"))
    }

    /// The route for a mail server, whose name is in lower case. The longest match wins.
    pub fn route_of_mx(&self, host: &str) -> Option<&RouteConfig> {
        let mut route = self.routes.get(format!("mx:{host}").as_str());
        let mut parent = host;
        while route.is_none() {
            (_, parent) = parent.split_once('.')?;
            route = self.routes.get(format!("mx:*.{parent}").as_str());
        }
        route
    }

    /// The route that `outbound.fallback` names.
    pub fn fallback_route(&self) -> Option<&RouteConfig> {
        self.routes
            .get(&RouteName::read(self.outbound.fallback.as_ref()?).ok()?)
    }
}

fn sender_route_names(sender: &EmailAddress) -> [String; 3] {
    [
        sender.lookup_key(),
        sender.base().lookup_key(),
        sender.domain().to_string(),
    ]
    .map(|name| format!("from:{name}"))
}
