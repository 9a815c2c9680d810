//! Smart hosts, transports and the domains that Postfix passes on.

use std::collections::BTreeMap;

use super::{Postfix, Site, domain_of};
use crate::{
    plan::{ItemId, Plan, Verdict::*},
    settings::SettingValue,
    step::Step,
};

/// A server that mail is given to.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NextHop {
    pub(super) host: String,
    pub(super) port: u16,
    /// Whether Postfix has looked up the MX records of the host.
    has_mx: bool,
}

impl NextHop {
    /// Parses a next hop such as `[smtp.example.org]:587`.
    pub(super) fn parse(text: &str, usual_port: u16) -> Option<Self> {
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => rest
                .split_once(']')
                .map(|(host, port)| (host, port.trim_start_matches(':')))?,
            None => text.split_once(':').unwrap_or((text, "")),
        };
        let port = match port {
            "" => usual_port,
            "smtp" => 25,
            "submission" => 587,
            "smtps" | "submissions" => 465,
            number => number.parse().ok()?,
        };
        let host = host.strip_prefix("ipv6:").unwrap_or(host).to_lowercase();
        (!host.is_empty()).then_some(Self {
            host,
            port,
            has_mx: !text.starts_with('['),
        })
    }
}

/// The logins of `smtp_sasl_password_maps`, by next hop or sender.
type Credentials = BTreeMap<String, String>;

impl Postfix {
    pub(super) fn plan_routes(&self, plan: &mut Plan, site: &mut Site<'_>) {
        let mut credentials = Credentials::new();
        if self.get("smtp_sasl_auth_enable") == "yes" {
            credentials.extend(
                self.entries(plan, "smtp_sasl_password_maps")
                    .into_iter()
                    .map(|entry| (entry.key, entry.value)),
            );
        }

        for entry in self.entries(plan, "transport_maps") {
            if self.host.is_container() && entry.is_pattern && entry.key.ends_with("localhost$/") {
                plan.not_needed(
                    format!("transport:{}", entry.key),
                    "it is for the programs in the container",
                );
                continue;
            }

            let item = plan.kept(
                format!("transport:{}", entry.key),
                format!("a route to {}", entry.value),
            );
            if entry.is_pattern || entry.key.starts_with('.') || entry.key.contains('@') {
                plan.amend(
                    item,
                    NotPossible,
                    &format!("mail for {} no longer goes to {}; a route is for one whole domain, so add one for each, or an alias to a domain that has one", entry.key, entry.value),
                );
            } else {
                self.plan_transport(plan, site, item, &entry.key, &entry.value, &credentials);
            }
        }
        for entry in self.entries(plan, "sender_dependent_relayhost_maps") {
            let item = plan.kept(
                format!("sender_relay:{}", entry.key),
                format!("its mail goes by {}", entry.value),
            );
            if entry.is_pattern {
                plan.amend(
                    item,
                    NotPossible,
                    &format!("mail from {} no longer goes by {}; a route is for one address or domain: [routes.\"from:example.org\"]", entry.key, entry.value),
                );
                continue;
            }
            let route = format!("from:{}", entry.key.trim_start_matches('@'));
            let of_sender = credentials
                .get(&entry.key)
                .filter(|_| self.get("smtp_sender_dependent_authentication") == "yes");
            self.plan_smart_host(
                plan,
                item,
                &route,
                &entry.value,
                of_sender.or(login_at(&credentials, &entry.value)),
            );
        }

        let relay_host = self.get("relayhost");
        if !relay_host.is_empty() && !has_route(plan, "*") {
            let item = plan.kept("postfix:relayhost", format!("other mail goes by {relay_host}"));
            self.plan_smart_host(plan, item, "*", relay_host, login_at(&credentials, relay_host));
        }
        self.plan_relay_domains(plan, site, &credentials);
    }

    fn plan_transport(
        &self,
        plan: &mut Plan,
        site: &mut Site<'_>,
        item: ItemId,
        domain: &str,
        value: &str,
        credentials: &Credentials,
    ) {
        let (transport, next_hop) = value.split_once(':').unwrap_or((value, ""));
        if domain != "*" {
            site.known.insert(format!("somebody@{domain}"));
        }

        match transport {
            _ if site.domains.contains(domain) && (value.contains("dovecot") || matches!(transport, "virtual" | "local")) => {}
            "smtp" | "relay" | "" if !next_hop.is_empty() => self.plan_smart_host(plan, item, domain, next_hop, login_at(credentials, next_hop)),
            "" => {}
            "smtp" | "relay" => plan.set(item, &["routes", domain, "kind"], "mx"),
            "discard" => plan.set(item, &["routes", domain, "kind"], "discard"),
            "error" => {
                plan.set(item, &["routes", domain, "kind"], "reject");
                plan.set(item, &["routes", domain, "text"], next_hop.trim());
            }
            "lmtp" if let Some(path) = next_hop.strip_prefix("unix:") => {
                let path = std::path::Path::new(self.get("queue_directory")).join(path);
                plan.set(item, &["routes", domain, "kind"], "lmtp");
                plan.set(item, &["routes", domain, "path"], path.display().to_string());
                plan.amend(item, Changed, "the user of the server must be able to open this socket");
            }
            "lmtp" if let Some(hop) = NextHop::parse(next_hop.trim_start_matches("inet:"), 24) => {
                plan.set(item, &["routes", domain, "kind"], "lmtp");
                plan.set(item, &["routes", domain, "host"], hop.host);
                plan.set(item, &["routes", domain, "port"], i64::from(hop.port));
            }
            _ => plan.amend(item, NotPossible, &format!("mail for {domain} no longer goes to {transport}, which is a service of Postfix; add a route of the kind smarthost, lmtp or maildir")),
        }
    }

    fn plan_smart_host(
        &self,
        plan: &mut Plan,
        item: ItemId,
        route: &str,
        next_hop: &str,
        login: Option<&String>,
    ) {
        let Some(hop) = NextHop::parse(next_hop, 25) else {
            return plan.amend(item, NotPossible, &format!("mail no longer goes by {next_hop}, because a route has one host and port; add [routes.\"{route}\"]"));
        };
        let mut tls = match self.get("smtp_tls_security_level") {
            "encrypt" => "encrypted",
            "verify" | "secure" | "fingerprint" | "dane-only" => "verified",
            _ => "optional",
        };
        if hop.has_mx {
            plan.amend(
                item,
                Changed,
                &format!("mail goes to {} itself, not to its MX records", hop.host),
            );
        }

        if let Some((user, password)) = login.and_then(|login| login.split_once(':')) {
            plan.set(item, &["routes", route, "user"], user);
            plan.set(
                item,
                &["routes", route, "password"],
                SettingValue::Secret(password.to_owned()),
            );
            if tls == "optional" {
                tls = "encrypted";
                plan.amend(item, Changed, "TLS is required, because of the password");
            }
        }
        plan.set(item, &["routes", route, "host"], hop.host);
        plan.set(item, &["routes", route, "port"], i64::from(hop.port));
        plan.set(item, &["routes", route, "tls"], tls);
        if self.get("smtp_tls_wrappermode") == "yes" {
            plan.set(item, &["routes", route, "implicit_tls"], true);
        }
    }

    fn plan_relay_domains(&self, plan: &mut Plan, site: &mut Site<'_>, credentials: &Credentials) {
        let domains = match self.list("relay_domains") {
            Ok(domains) => domains,
            Err(why) => {
                plan.impossible("domains:relay_domains", why);
                return;
            }
        };
        let has_recipients = !self.get("relay_recipient_maps").is_empty();
        let recipients = self.entries(plan, "relay_recipient_maps");

        // Old versions have `mydestination` in this list, with address literals such as `[::1]`.
        for domain in domains
            .into_iter()
            .filter(|domain| !domain.starts_with('['))
            .filter(|domain| !self.local_domains.contains(domain) && !site.domains.contains(domain))
        {
            let item = plan.kept(format!("relay:{domain}"), "its mail is accepted and passed on");
            match self.get("relayhost") {
                _ if has_route(plan, &domain) => {}
                "" => plan.set(item, &["routes", &domain, "kind"], "mx"),
                host => self.plan_smart_host(plan, item, &domain, host, login_at(credentials, host)),
            }

            let addresses = Vec::from_iter(
                recipients
                    .iter()
                    .map(|entry| entry.key.clone())
                    .filter(|key| domain_of(key) == domain),
            );
            site.known.insert(format!("no-such-address@{domain}"));
            if !has_recipients || addresses.iter().any(|address| address.starts_with('@')) {
                plan.set(item, &["routes", &domain, "relay"], true);
                continue;
            }
            site.known.extend(addresses.iter().cloned());
            for address in &addresses {
                plan.kept(
                    format!("relay_recipient:{address}"),
                    "its mail is passed on; that of unknown addresses is refused",
                );
            }
            plan.step(
                item,
                Step::Domain {
                    domain: domain.clone(),
                },
            );
            plan.step(item, Step::Recipients { domain, addresses });
        }
        for entry in recipients.iter().filter(|entry| entry.is_pattern) {
            plan.impossible(
                format!("relay_recipient:{}", entry.key),
                format!("mail for the addresses that match {} is refused; domain recipients takes a list of addresses", entry.key),
            );
        }
    }
}

fn has_route(plan: &Plan, route: &str) -> bool {
    plan.settings.iter().any(|(_, setting)| matches!(setting.path.as_slice(), [section, name, _] if section == "routes" && name == route))
}

/// The login for a next hop. Postfix looks for the name of the host, and then for the next hop as it is written.
fn login_at<'c>(credentials: &'c Credentials, next_hop: &str) -> Option<&'c String> {
    let of_host = NextHop::parse(next_hop, 25).and_then(|hop| credentials.get(&hop.host));
    of_host.or_else(|| credentials.get(&next_hop.to_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_hops_have_the_forms_of_postfix() {
        for (text, host, port, has_mx) in [
            ("[SMTP.example.org]:587", "smtp.example.org", 587, false),
            ("[::1]", "::1", 25, false),
            ("example.org:submission", "example.org", 587, true),
        ] {
            assert_eq!(
                NextHop::parse(text, 25),
                Some(NextHop {
                    host: host.into(),
                    port,
                    has_mx
                })
            );
        }
        assert_eq!(NextHop::parse("[a]:25, [b]:25", 25), None);
    }
}
