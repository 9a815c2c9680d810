//! Who may send: the addresses of each login, the networks that need no login, and the restrictions on other servers.

use std::collections::BTreeSet;

use config::Network;
use toml_edit::Value;

use super::{
    Postfix, Site,
    access::{action_of, decides_nothing},
    listeners::Service,
    maps::{MapEntry, words},
};
use crate::{
    known::{Handling::*, Known, plan_known},
    mta::{plan_local_senders, plan_trusted_networks, plan_unchecked_senders},
    plan::{Plan, Verdict},
    sockets,
    step::Step,
};

const RESTRICTIONS: &[Known] = &[
    (
        "permit reject permit_mynetworks permit_inet_interfaces permit_sasl_authenticated reject_unauth_destination defer_unauth_destination permit_auth_destination \
         reject_unlisted_recipient reject_unauth_pipelining reject_non_fqdn_recipient reject_unknown_recipient_domain",
        Kept,
        "only users and trusted networks send to other servers, and unknown recipients are refused",
    ),
    (
        "*_sender_login_mismatch reject_unlisted_sender check_sasl_access",
        Elsewhere,
        "see the lines senders, senders:forged and sending:ADDRESS",
    ),
    (
        "reject_unknown_client_hostname reject_unknown_reverse_client_hostname reject_unknown_client",
        Changed,
        "no longer enforced; set inbound.reverse_name",
    ),
    (
        "*_helo_hostname reject_invalid_hostname reject_non_fqdn_hostname reject_unknown_hostname check_helo_access",
        Changed,
        "no longer enforced; set inbound.helo",
    ),
    (
        "reject_non_fqdn_sender reject_unknown_sender_domain",
        Changed,
        "SPF and DMARC are checked instead; see the section inbound",
    ),
    (
        "reject_multi_recipient_bounce reject_unverified_recipient",
        Changed,
        "no longer enforced",
    ),
    (
        "reject_rhsbl_*",
        Changed,
        "names are no longer looked up in this list; [dns_lists.NAME] can do that for the links in a message",
    ),
    (
        "permit_tls_clientcerts permit_tls_all_clientcerts check_ccert_access",
        NotPossible,
        "clients that relay with a certificate are refused; give them an account, or a network in [relays.NAME]",
    ),
    (
        "permit_mx_backup",
        NotPossible,
        "mail for the domains that name this server as a backup MX is refused; give each a route with relay = true",
    ),
    (
        "check_*",
        Changed,
        "its map is no longer asked, so mail that it has refused is left to the spam filter",
    ),
];

impl Postfix {
    pub(super) fn plan_senders(&self, plan: &mut Plan, site: &Site<'_>, services: &[Service]) {
        let mut restrictions = BTreeSet::new();
        for list in services.iter().flat_map(|service| service.restrictions(self)) {
            restrictions.extend(with_arguments(&list));
        }
        let of_postscreen = words(self.get("postscreen_dnsbl_sites"));
        let is_enforced = matches!(self.get("postscreen_dnsbl_action"), "enforce" | "drop");

        for (name, argument) in &restrictions {
            match name.as_str() {
                "check_policy_service" => self.plan_policy_service(plan, argument),
                "check_sender_access" => self.plan_access(plan, argument),
                _ if name.ends_with("_access") && self.are_empty(argument) => {
                    plan.not_needed(format!("restriction:{name}"), "its map is empty");
                }
                "check_client_access" | "check_recipient_access" => {
                    self.plan_access_map(plan, name, argument)
                }
                "permit_dnswl_client" => plan_dns_list(plan, &format!("{argument}*-10")),
                "reject_rbl_client" if of_postscreen.is_empty() => plan_dns_list(plan, argument),
                "reject_rbl_client" => plan_dns_list(
                    plan,
                    &format!("{argument}*{}", self.get("postscreen_dnsbl_threshold")),
                ),
                _ => plan_known(plan, format!("restriction:{name}"), name, RESTRICTIONS),
            }
        }
        if is_enforced && !of_postscreen.is_empty() {
            of_postscreen.iter().for_each(|list| plan_dns_list(plan, list));
            let item = plan.kept("dnsbl:threshold", "inbound.block_threshold");
            plan.set(
                item,
                &["inbound", "block_threshold"],
                self.get("postscreen_dnsbl_threshold").parse().unwrap_or(1_i64),
            );
        }

        self.plan_identities(plan, site, services);
        self.plan_networks(plan, site);
        plan_local_senders(plan);
    }

    fn plan_access(&self, plan: &mut Plan, map: &str) {
        for MapEntry {
            key,
            value,
            is_pattern,
        } in self.entries_of(plan, &self.readable(map), false)
        {
            let name = format!("sender_access:{key}");
            let action = action_of(&value);
            let sender = key.trim_start_matches('.').to_owned();
            let is_address = !is_pattern && !key.ends_with('@') && key.contains('.');
            if decides_nothing(&action) {
                plan.not_needed(name, "it decides nothing");
            } else if action == "FILTER" && !self.get("content_filter").is_empty() {
                plan.kept_elsewhere(name, "it chooses a content filter; see postfix:content_filter");
            } else if action == "FILTER" {
                self.plan_content_filter(plan, name, value.split_whitespace().nth(1).unwrap_or_default());
            } else if !is_address && matches!(action.as_str(), "OK" | "PERMIT") {
                plan.changed(
                    name,
                    "mail from these senders gets the same checks as all other mail",
                );
            } else if !is_address {
                plan.impossible(
                    name,
                    format!("mail from {key} no longer gets {action}, and is taken like any other; sender deny takes an address or a domain, and a global Sieve script can test more"),
                );
            } else if action == "REJECT" || action.starts_with('5') {
                let item = plan.kept(name, "its mail is refused");
                if value.contains(' ') {
                    plan.amend(item, Verdict::Changed, "with the usual text");
                }
                plan.step(item, Step::DeniedSender { sender });
            } else if action == "DISCARD" {
                let item = plan.changed(name, "its mail is refused instead of discarded");
                plan.step(item, Step::DeniedSender { sender });
            } else if matches!(action.as_str(), "OK" | "PERMIT") {
                let item = plan.changed(
                    name,
                    "its mail is not junk if its address is proven; DMARC still applies",
                );
                plan.step(item, Step::AllowedSender { sender });
            } else {
                plan.impossible(
                    name,
                    format!("mail from {key} no longer gets {action}, and is taken like any other; use sender deny, or a global Sieve script"),
                );
            }
        }
    }

    fn plan_identities(&self, plan: &mut Plan, site: &Site<'_>, services: &[Service]) {
        let checks = |service: &Service| {
            service
                .restrictions(self)
                .concat()
                .iter()
                .any(|name| name.ends_with("sender_login_mismatch"))
        };
        if !services
            .iter()
            .filter(|service| service.has_logins(self))
            .all(checks)
        {
            plan_unchecked_senders(plan);
        }

        let mut maps = Vec::from_iter(
            services
                .iter()
                .flat_map(|service| words(service.get(self, "smtpd_sender_login_maps"))),
        );
        maps.sort();
        maps.dedup();
        for map in maps {
            for entry in self.entries_of(plan, &self.readable(&map), false) {
                self.plan_identity(plan, site, &entry);
            }
        }
    }

    fn plan_identity(&self, plan: &mut Plan, site: &Site<'_>, entry: &MapEntry) {
        let name = format!("sender_login:{}", entry.key);
        if entry.is_pattern {
            // The usual line that gives each login its own address.
            if matches!(entry.value.as_str(), "$1" | "${1}") {
                plan.kept(name, "each user sends from their own address");
                return;
            }
            plan.impossible(
                name,
                format!("{} can no longer send from the addresses that match {}; account identity add takes an address or a domain", entry.value, entry.key),
            );
            return;
        }

        let identity = if entry.key.starts_with('@') {
            entry.key.clone()
        } else {
            self.address(&entry.key)
        };
        let item = plan.kept(name, format!("{} may send from it", entry.value));
        for login in words(&entry.value.to_lowercase()) {
            let known = site
                .logins
                .get(&login)
                .or_else(|| site.logins.get(&format!("{login}@{}", self.default_domain)));
            match known {
                Some(&address) if address == identity => {}
                Some(&address) => plan.step(
                    item,
                    Step::Identity {
                        address: address.to_owned(),
                        identity: identity.clone(),
                    },
                ),
                None => plan.amend(
                    item,
                    Verdict::Changed,
                    &format!("{login} is no user, and is left out"),
                ),
            }
        }
        if identity.starts_with('@') {
            plan.amend(
                item,
                Verdict::Changed,
                "that includes the addresses of the domain that have a line of their own",
            );
        }
    }

    fn plan_networks(&self, plan: &mut Plan, site: &Site<'_>) {
        let networks = match self.list("mynetworks") {
            Ok(networks) if networks.iter().any(|network| network.starts_with('!')) => {
                Err("the clients in mynetworks can no longer send without a login, because a relay has no exceptions; list their networks in [relays.NAME]".to_owned())
            }
            listed => listed,
        };
        let mut networks = match networks {
            Ok(networks) => Vec::from_iter(networks.iter().map(|network| network.replace(['[', ']'], ""))),
            Err(why) => {
                plan.impossible("postfix:mynetworks", why);
                return;
            }
        };

        // The container's own addresses need care: on the machine, they would stand for other programs than in the container.
        if self.host.is_container() {
            let mut own = sockets::own_addresses(&self.host.network().unwrap_or_default());
            own.extend(
                ["127.0.0.1", "::1", "fe80::1"]
                    .iter()
                    .filter_map(|address| address.parse::<std::net::IpAddr>().ok()),
            );
            let inner = networks.extract_if(.., |network| {
                network.starts_with("::ffff:127.")
                    || network
                        .parse::<Network>()
                        .is_ok_and(|network| own.iter().any(|address| network.contains(*address)))
            });
            for network in inner {
                plan.changed(
                    format!("mynetworks:{network}"),
                    "the networks of the containers need a login now; see [relays.NAME]",
                );
            }
        }
        if !networks.is_empty() {
            // Put the account for the trusted networks into a domain that is local already. Mail for a newly local domain would no longer
            // leave the server.
            let preferred = [&self.default_domain, &self.home];
            let local = preferred
                .into_iter()
                .find(|domain| site.domains.contains(*domain));
            let domain = local.or(site.domains.first()).unwrap_or(&self.default_domain);
            plan_trusted_networks(plan, "postfix:mynetworks", networks, domain);
        }
    }
}

/// The restrictions of a list, each with its map or zone. Those after `warn_if_reject` refuse nothing.
pub(super) fn with_arguments(list: &[String]) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut words = list.iter();
    while let Some(first) = words.next() {
        let is_warning = first == "warn_if_reject";
        let Some(name) = (if is_warning { words.next() } else { Some(first) }) else {
            break;
        };
        let has_argument = name.starts_with("check_")
            || name.contains("_rbl_")
            || name.contains("_rhs")
            || name.contains("_dnswl_")
            || name == "sleep";
        let argument = has_argument
            .then(|| words.next())
            .flatten()
            .cloned()
            .unwrap_or_default();
        found.extend((!is_warning).then(|| (name.clone(), argument)));
    }
    found
}

/// Plans a DNS blocklist that is written as `zone=filter*weight`, where filter and weight are optional.
fn plan_dns_list(plan: &mut Plan, list: &str) {
    let (rest, weight) = list.split_once('*').unwrap_or((list, "1"));
    let (zone, filter) = rest.split_once('=').unwrap_or((rest, ""));
    // Hide the first label of the zone if it may be the secret key of a subscription.
    let shown = zone
        .split_once('.')
        .filter(|(first, _)| first.len() > 20)
        .map_or(zone, |(_, rest)| rest);
    let name = format!("{:.32}", shown.replace('.', "-"));

    let item = plan.kept(format!("dnsbl:{shown}"), format!("[dns_lists.{name}]"));
    plan.set(item, &["dns_lists", &name, "zone"], zone);
    plan.set(
        item,
        &["dns_lists", &name, "weight"],
        weight.parse().unwrap_or(1_i64),
    );
    match codes(filter) {
        Some(codes) => plan.set(item, &["dns_lists", &name, "codes"], Value::from_iter(codes)),
        None if filter.is_empty() => {}
        None => plan.amend(
            item,
            Verdict::Changed,
            &format!("all its answers count, not only {filter}"),
        ),
    }
}

/// The answers of a filter such as `127.0.0.[2..4;9]`.
fn codes(filter: &str) -> Option<Vec<String>> {
    let (start, last) = filter
        .strip_suffix(']')
        .and_then(|rest| rest.split_once('['))
        .or_else(|| filter.rfind('.').map(|dot| filter.split_at(dot + 1)))?;
    let mut codes = Vec::new();
    for range in last.split(';') {
        let (first, last) = range.split_once("..").unwrap_or((range, range));
        codes.extend(
            (first.parse::<u8>().ok()?..=last.parse().ok()?).map(|number| format!("{start}{number}")),
        );
    }
    (!start.contains('[')).then_some(codes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restrictions_keep_their_arguments() {
        let list = words(
            "permit_mynetworks, warn_if_reject reject_rbl_client a.example check_sender_access hash:/x reject",
        );
        let found = with_arguments(&list);
        assert_eq!(
            Vec::from_iter(found.iter().map(|(name, it)| format!("{name} {it}"))),
            ["permit_mynetworks ", "check_sender_access hash:/x", "reject "]
        );
    }

    #[test]
    fn filters_of_dns_lists_become_codes() {
        assert_eq!(
            codes("127.0.0.[2..3;9]").unwrap(),
            ["127.0.0.2", "127.0.0.3", "127.0.0.9"]
        );
        assert_eq!(codes("127.0.0.2").unwrap(), ["127.0.0.2"]);
        assert_eq!(codes("127.0.[0..255].[1..3]"), None);
        assert_eq!(codes(""), None);
    }
}
