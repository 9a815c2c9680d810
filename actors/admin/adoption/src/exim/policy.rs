//! The main options, who may send without a login, and the rules of Exim that are not taken over.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use config::Network;

use super::{
    Exim, THREADS,
    addresses::Accounts,
    candidates::{Domain, words},
    options::size,
    parts,
    routing::tag_separators,
    trial::Checks,
};
use crate::{
    history::History,
    host::Host,
    mta::{
        Envelope, KnownAddresses, Mta as _, OUTSIDER, plan_local_senders, plan_message_size,
        plan_trusted_networks, plan_unchecked_senders,
    },
    plan::{Plan, Verdict},
    program::in_parallel,
    sockets,
};

/// The most networks that are tried as relay clients. A longer list is probably a blocklist of spammers.
const MAX_NETWORKS: usize = 300;

/// The commands with which a filter of Exim, or a Sieve script, changes where a message goes.
const FILTER_ACTIONS: [&str; 12] = [
    "deliver", "save", "pipe", "mail", "vacation", "fail", "freeze", "seen", "fileinto", "redirect",
    "discard", "reject",
];
/// A router that uses one of these decides by the content of the message, which a test of an address cannot supply.
const OF_THE_MESSAGE: [&str; 6] = [
    "$h_",
    "$header_",
    "def:h_",
    "def:header_",
    "$message_body",
    "$message_size",
];

impl Exim {
    pub(super) fn plan_policy(
        &self,
        plan: &mut Plan,
        domains: &[&Domain],
        accounts: &Accounts,
        known: &mut KnownAddresses,
    ) -> anyhow::Result<()> {
        self.plan_main_options(plan, accounts, known)?;
        plan_unchecked_senders(plan);
        plan_local_senders(plan);

        let stranger =
            self.checks_of_strangers(accounts.addresses.first().map_or(OUTSIDER, String::as_str))?;
        self.plan_relay_networks(plan, domains, &stranger)?;
        self.plan_access_rules(plan, domains, &stranger);
        self.plan_scanners(plan);

        plan_filters(plan, domains);
        plan_unlisted_tables(plan, domains);
        self.plan_message_rules(plan, domains)
    }

    /// Marks the routers that the logs show as unused. A hosting panel has a router for each of its features, which looks up whether a
    /// user has chosen that. Only the logs tell whether any user has.
    pub(super) fn excuse_unused_routers(&self, plan: &mut Plan, history: &History) {
        if history.routers.is_empty() || !history.gaps.is_empty() {
            return;
        }
        for (name, router) in &self.routers {
            if !router.get("condition").contains("${lookup") || history.routers.contains(name) {
                continue;
            }

            let of_router = format!("exim:router:{name}");
            let losses = plan
                .items
                .iter_mut()
                .filter(|item| item.verdict == Verdict::NotPossible);
            for item in losses.filter(|item| item.name == of_router) {
                item.verdict = Verdict::Changed;
                "this router decides by the text of a message, and ends; the logs show no message that it has handled"
                    .clone_into(&mut item.detail);
            }
        }
    }

    fn plan_main_options(
        &self,
        plan: &mut Plan,
        accounts: &Accounts,
        known: &mut KnownAddresses,
    ) -> anyhow::Result<()> {
        let detail = format!(
            "the host is {}; logins without a domain are in {}",
            self.hostname(),
            self.default_domain
        );
        let item = plan.kept("exim:primary_hostname", detail);
        plan.set(item, &["server", "hostname"], self.hostname());
        plan.set(item, &["auth", "default_domain"], self.default_domain.as_str());

        let limit = self.expand_one(self.options.get("message_size_limit").to_owned(), OUTSIDER)?;
        plan_message_size(
            plan,
            "exim:message_size_limit",
            limit.ok().and_then(|limit| size(&limit)),
        );

        let separators = BTreeSet::from_iter(self.routers.values().flat_map(tag_separators));
        let item = if separators.contains(&'+') {
            plan.kept("exim:local_part_suffix", "smtp.tag_separators")
        } else {
            plan.changed(
                "exim:local_part_suffix",
                "+ begins a tag, so mail for NAME+TAG reaches NAME",
            )
        };
        let others = String::from_iter(separators.iter().filter(|separator| **separator != '+'));
        plan.set(item, &["smtp", "tag_separators"], format!("+{others}"));

        if let Some((local_part, domain)) = accounts.addresses.first().map(|address| parts(address)) {
            known.extend(
                separators
                    .iter()
                    .map(|separator| format!("{local_part}{separator}tag@{domain}")),
            );
        }
        Ok(())
    }

    /// Finds the networks that may relay without a login. Any network that the configuration or a file of the access rules names is a
    /// candidate.
    fn plan_relay_networks(
        &self,
        plan: &mut Plan,
        domains: &[&Domain],
        stranger: &Checks,
    ) -> anyhow::Result<()> {
        let mut texts = vec!["127.0.0.1 ::1".to_owned(), self.printed.clone()];
        texts.extend(
            sockets::own_addresses("/proc/net".as_ref())
                .iter()
                .map(ToString::to_string),
        );
        let paths = self
            .printed
            .lines()
            .filter(|line| line.starts_with("hostlist "))
            .flat_map(words);
        let files = BTreeSet::from_iter(
            paths
                .filter(|word| word.starts_with('/'))
                .chain(stranger.sources.lookups.keys().cloned()),
        );
        texts.extend(files.iter().filter_map(|file| Host::default().text(file).ok()));

        let mut seen = BTreeSet::new();
        let mut candidates = Vec::from_iter(texts.iter().flat_map(|text| networks_in(text)));
        candidates.retain(|(network, _)| seen.insert(network.to_string()));
        if candidates.len() > MAX_NETWORKS {
            let detail = format!(
                "only the first {MAX_NETWORKS} networks that Exim's files name were asked whether they may relay"
            );
            plan.not_checked("exim:networks", detail);
            candidates.truncate(MAX_NETWORKS);
        }

        let envelope = Envelope {
            to: OUTSIDER.to_owned(),
            ..Envelope::default()
        };
        let relays =
            |client: IpAddr| anyhow::Ok(self.session(25, Some(client), &envelope)?.reply.starts_with('2'));
        // One address may relay for a reason of its own, so a network counts only if its last address does too.
        let answers = in_parallel(&candidates, THREADS, |(_, [first, last])| {
            anyhow::Ok(relays(*first)? && (first == last || relays(*last)?))
        });

        let mut trusted = Vec::<Network>::new();
        for ((network, [first, last]), may_relay) in candidates.into_iter().zip(answers) {
            if may_relay?
                && !trusted
                    .iter()
                    .any(|wider| wider.contains(first) && wider.contains(last))
            {
                trusted.push(network);
            }
        }

        // Put the account for the trusted networks into a domain that is local already, so that it makes no further domain local.
        let of_account = domains
            .iter()
            .find(|domain| format!(".{}", self.default_domain).ends_with(&format!(".{}", domain.name)))
            .or(domains.first());
        if let Some(domain) = of_account.filter(|_| !trusted.is_empty()) {
            let networks = trusted.iter().map(ToString::to_string).collect();
            plan_trusted_networks(plan, "exim:relay_from_hosts", networks, &domain.name);
        }
        Ok(())
    }

    fn plan_access_rules(&self, plan: &mut Plan, domains: &[&Domain], stranger: &Checks) {
        plan.changed(
            "exim:acl",
            "Exim's access rules are not taken over; the lines accepts, senders and routing show what was compared. See the section inbound",
        );

        // The files that routing reads need no report, because their content is taken over.
        let routed = BTreeSet::from_iter(
            domains
                .iter()
                .flat_map(|domain| domain.trace.sources.lookups.keys()),
        );
        for file in stranger
            .sources
            .lookups
            .keys()
            .filter(|file| !routed.contains(file))
        {
            let count = Host::default()
                .text(file)
                .map_or(0, |text| rule_lines(&text).count());
            if count > 0 {
                let detail = format!(
                    "the {count} entries of {file} no longer refuse or admit a client or sender; use ban add, sender deny, sender allow or [relays.NAME]"
                );
                plan.impossible(format!("exim:list:{file}"), detail);
            }
        }

        if self.uses_condition("dnslists") {
            let zones = Vec::from_iter(stranger.dns_lists.iter().map(String::as_str));
            let named = if zones.is_empty() {
                "DNS lists".to_owned()
            } else {
                zones.join(" and ")
            };
            let detail = format!(
                "servers that are listed in {named} are no longer refused, so all users may get more spam; add [dns_lists.NAME]"
            );
            plan.impossible("exim:dnslists", detail);
        }
        if self.uses_condition("ratelimit") {
            plan.changed(
                "exim:ratelimit",
                "Angarium's limits for sending take the place of Exim's; see the section limits",
            );
        }
    }

    fn plan_scanners(&self, plan: &mut Plan) {
        if self.uses_condition("spam") {
            plan.impossible(
                "exim:spam",
                "SpamAssassin no longer sorts the mail of any user; the built-in filter judges differently. To keep SpamAssassin, add it as [scanners.NAME]",
            );
        }
        if self.options.has("acl_smtp_mime") || self.uses_condition("regex") {
            plan.impossible(
                "exim:attachments",
                "Exim's rules about the parts of a message end, so all users may get attachments that it has refused, such as programs; use sieve global put",
            );
        }
        if self.uses_condition("malware") {
            plan.impossible(
                "exim:malware",
                "the mail of all users is no longer scanned for viruses; add ClamAV as [scanners.NAME]",
            );
        }
    }

    /// Adds to the plan the rules that Exim applies to a message after accepting it, such as the system filter.
    fn plan_message_rules(&self, plan: &mut Plan, domains: &[&Domain]) -> anyhow::Result<()> {
        let written = self.options.get("system_filter");
        match self.expand_one(written.to_owned(), OUTSIDER)? {
            Ok(file) if file.is_empty() => {}
            Ok(file) if !has_actions(&file) => {
                plan.changed(
                    "exim:system_filter",
                    format!("{file} no longer runs; it moves no mail, and at most changes header fields"),
                );
            }
            _ => {
                let detail = format!(
                    "the rules in {written} no longer apply to the mail of all users; use sieve global put"
                );
                plan.impossible("exim:system_filter", detail);
            }
        }

        for (name, router) in self
            .routers
            .iter()
            .filter(|(_, router)| router.get("driver") != "dnslookup")
        {
            let is_reply = self
                .transports
                .get(router.get("transport"))
                .is_some_and(|it| it.get("driver") == "autoreply");
            let is_for_spam = router.mentions(&["spam", "Spam"]);
            if !router.mentions(&OF_THE_MESSAGE) || is_reply || is_for_spam {
                continue;
            }

            let was_seen = domains
                .iter()
                .any(|domain| domain.trace.sources.redirecting_routers.contains(name));
            if was_seen && router.that_mention(&OF_THE_MESSAGE) == ["condition"] {
                let detail = format!(
                    "the forwards of the router {name} are taken over, but no longer depend on the text of a message"
                );
                plan.changed(format!("exim:router:{name}"), detail);
            } else {
                let detail = format!(
                    "the router {name} decides by the text of a message, so its work was not seen, and ends; use sieve global put"
                );
                plan.impossible(format!("exim:router:{name}"), detail);
            }
        }
        for (name, transport) in self
            .transports
            .iter()
            .filter(|(_, it)| it.has("transport_filter"))
        {
            let detail = format!(
                "mail no longer passes through {}; a milter can do that, as [scanners.NAME]",
                transport.get("transport_filter")
            );
            plan.impossible(format!("exim:transport:{name}"), detail);
        }

        if self
            .routers
            .values()
            .any(|router| router.mentions(&["inbound_srs"]))
        {
            plan.changed("exim:srs", "forwarded mail gets new return paths, so a late bounce for mail that Exim has forwarded is refused");
        }
        if !self.text(&["-brw", OUTSIDER])?.starts_with("No rewrite rules") {
            plan.changed("exim:rewrite", "addresses in messages are no longer rewritten; exim -brw ADDRESS shows what Exim does to one");
        }
        Ok(())
    }
}

/// The filters of users and of domains.
fn plan_filters(plan: &mut Plan, domains: &[&Domain]) {
    let mut filters = BTreeMap::<&str, BTreeSet<&str>>::new();
    for (file, addresses) in domains.iter().flat_map(|domain| &domain.trace.sources.filters) {
        filters
            .entry(file)
            .or_default()
            .extend(addresses.iter().map(String::as_str));
    }

    for (file, addresses) in filters.into_iter().filter(|(file, _)| has_actions(file)) {
        // A filter that runs for an unknown address is that of the whole domain.
        let whole = Vec::from_iter(
            addresses
                .iter()
                .filter_map(|address| address.strip_prefix("no-such-address@")),
        );
        let owners = if whole.is_empty() {
            Vec::from_iter(addresses)
        } else {
            whole
        };
        let place = if file.is_empty() {
            "Exim's configuration"
        } else {
            file
        };
        let detail = format!(
            "the filter in {place} no longer sorts, forwards or refuses the mail for {}; write it in Sieve, and use sieve put",
            owners.join(", ")
        );
        plan.impossible(format!("exim:filter:{}", owners.first().unwrap_or(&file)), detail);
    }
}

/// Reports the lookup tables of Exim whose addresses cannot be listed. Only addresses that are known from elsewhere were tested against
/// them.
fn plan_unlisted_tables(plan: &mut Plan, domains: &[&Domain]) {
    let sources = || domains.iter().map(|domain| &domain.trace.sources);
    for kind in BTreeSet::from_iter(sources().flat_map(|sources| &sources.databases)) {
        let detail = format!(
            "Exim looks addresses up in {kind}, which cannot be listed, so mail for its aliases and domains may be refused, and a catch-all may get mail that was refused; use alias add"
        );
        plan.impossible(format!("exim:lookup:{kind}"), detail);
    }

    let lookups = sources().flat_map(|sources| &sources.lookups);
    for (file, _) in BTreeMap::from_iter(lookups.filter(|(_, kind)| kind.contains("wildlsearch"))) {
        let text = Host::default().text(file).unwrap_or_default();
        let is_catch_all = |line: &str| ["*:", "*@", "* "].iter().any(|start| line.starts_with(start));
        if rule_lines(&text).any(|line| line.starts_with(['^', '*', '\\']) && !is_catch_all(line)) {
            let detail = format!(
                "mail for the addresses that match a pattern in {file} is refused; use alias add with *"
            );
            plan.impossible(format!("exim:patterns:{file}"), detail);
        }
    }
}

fn rule_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Whether a filter file has any rule. Hosting panels write a filter for each user, even an empty one. A file that cannot be read
/// counts as having rules.
fn has_actions(file: &str) -> bool {
    let Ok(text) = Host::default().text(file) else {
        return true;
    };
    rule_lines(&text)
        .flat_map(words)
        .any(|word| FILTER_ACTIONS.contains(&word.as_str()))
}

/// The networks that a text names, each with its first and last address. In a list with colons, the colons of IPv6 addresses are
/// doubled.
fn networks_in(text: &str) -> Vec<(Network, [IpAddr; 2])> {
    let is_in_network = |character: char| character.is_ascii_alphanumeric() || ".:/".contains(character);
    let mut networks = Vec::new();
    for word in text.split(|character| !is_in_network(character)) {
        let spellings = [word.to_owned(), word.replace("::", ":")];
        let of_ipv4 = word.split(':').map(str::to_owned);
        networks.extend(
            spellings
                .into_iter()
                .chain(of_ipv4)
                .filter_map(|spelling| network(&spelling)),
        );
    }
    networks
}

/// Parses a network, with its first and last address. Exim also takes `192.0.2.7/24` for the network of that address.
fn network(text: &str) -> Option<(Network, [IpAddr; 2])> {
    let (address, prefix) = text.split_once('/').unwrap_or((text, "128"));
    let prefix: u32 = prefix.parse().ok().filter(|prefix| *prefix > 0)?;
    let (prefix, [first, last]): (u32, [IpAddr; 2]) = match address.parse().ok()? {
        IpAddr::V4(address) => {
            let of_host = u32::MAX.checked_shr(prefix).unwrap_or(0);
            let ends = [address.to_bits() & !of_host, address.to_bits() | of_host];
            (prefix.min(32), ends.map(|bits| IpAddr::V4(bits.into())))
        }
        IpAddr::V6(address) => {
            let of_host = u128::MAX.checked_shr(prefix).unwrap_or(0);
            let ends = [address.to_bits() & !of_host, address.to_bits() | of_host];
            (prefix, ends.map(|bits| IpAddr::V6(bits.into())))
        }
    };
    let network = format!("{first}/{prefix}")
        .parse()
        .ok()
        .filter(|_| !first.is_unspecified())?;
    Some((network, [first, last]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_are_found_in_lists_of_each_spelling() {
        let found =
            networks_in("hostlist a = 127.0.0.1:192.0.2.7/24 : ::::1 : 0.0.0.0/0 <; 2001:db8::/32 4.96");
        let names = BTreeSet::from_iter(found.iter().map(|(network, _)| network.to_string()));
        assert_eq!(
            Vec::from_iter(names),
            ["127.0.0.1", "192.0.2.0/24", "2001:db8::/32", "::1"]
        );
    }
}
