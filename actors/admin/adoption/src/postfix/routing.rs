//! Where Postfix sends the mail for an address. It follows the order of lookups that virtual(5), aliases(5) and transport(5) describe,
//! and asks `postmap` for each. It shares nothing with the plan, so that the comparison can find that plan's mistakes.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    KnownAddresses, Postfix,
    addresses::LocalTargets,
    domain_of, local_of,
    maps::{has_patterns, words},
    routes::NextHop,
};
use crate::{
    dovecot::User,
    routing::{Fate, Fates},
};

/// Aliases that may follow each other.
const MAX_DEPTH: usize = 20;

/// Answers from what was asked so far, and notes what was not. One process then answers all new questions to a map.
struct Tracer<'p> {
    postfix: &'p Postfix,
    accounts: BTreeSet<String>,
    other_names: BTreeMap<String, String>,
    mailbox_domains: Vec<String>,
    alias_domains: Vec<String>,
    relay_domains: Vec<String>,
    /// The text of `.forward`, by user.
    forwards: BTreeMap<String, String>,
    /// By map and key.
    answers: BTreeMap<(String, String), Option<String>>,
    /// The keys, by map and whether that is one of `alias_maps`.
    questions: BTreeMap<(String, bool), BTreeSet<String>>,
}

impl Postfix {
    /// The fates of mail from another server.
    pub(crate) fn routing(
        &self,
        addresses: &KnownAddresses,
        users: &[User],
    ) -> anyhow::Result<BTreeMap<String, Fates>> {
        let domains = |parameter| self.list(parameter).unwrap_or_default();
        let homes = self.homes()?;
        let mut tracer = Tracer {
            postfix: self,
            accounts: users.iter().map(|user| user.address.clone()).collect(),
            other_names: self.other_names(users, &homes),
            mailbox_domains: domains("virtual_mailbox_domains"),
            alias_domains: domains("virtual_alias_domains"),
            relay_domains: domains("relay_domains"),
            forwards: homes
                .into_iter()
                .filter_map(|home| Some((home.user.clone(), home.forward(&self.host).ok()??)))
                .collect(),
            answers: BTreeMap::new(),
            questions: BTreeMap::new(),
        };

        loop {
            let routing = addresses
                .iter()
                .map(|address| (address.clone(), tracer.receive(address)))
                .collect();
            if tracer.questions.is_empty() {
                return Ok(routing);
            }
            for ((map, has_aliases), keys) in std::mem::take(&mut tracer.questions) {
                let mut found = self.query(&map, &Vec::from_iter(&keys), has_aliases)?;
                tracer.answers.extend(keys.into_iter().map(|key| {
                    let value = found.remove(&key);
                    ((map.clone(), key), value)
                }));
            }
        }
    }
}

impl Tracer<'_> {
    /// The value of the first key that a map of the parameter has. Patterns are only tried with the first.
    fn find(&mut self, parameter: &str, keys: &[String]) -> Option<String> {
        let maps = self.postfix.live_maps(parameter);
        for (index, key) in keys.iter().enumerate() {
            for map in maps.iter().filter(|map| index == 0 || !has_patterns(map)) {
                match self.answers.get(&(map.clone(), key.clone())) {
                    Some(Some(value)) => return Some(value.clone()),
                    Some(None) => {}
                    None => drop(
                        self.questions
                            .entry((map.clone(), parameter == "alias_maps"))
                            .or_default()
                            .insert(key.clone()),
                    ),
                }
            }
        }
        None
    }

    fn untagged(&self, address: &str) -> String {
        let separators = self.postfix.get("recipient_delimiter");
        let local = local_of(address)
            .split(|it| separators.contains(it))
            .next()
            .unwrap_or_default();
        format!("{local}@{}", domain_of(address))
    }

    fn account(&self, address: &str) -> Option<Fate> {
        self.accounts
            .get(address)
            .or(self.other_names.get(address))
            .cloned()
            .map(Fate::Account)
    }

    fn is_local(&self, address: &str) -> bool {
        self.postfix
            .local_domains
            .iter()
            .any(|domain| domain == domain_of(address))
    }

    fn find_address(&mut self, parameter: &str, address: &str) -> Option<String> {
        let mut keys = vec![address.to_owned(), self.untagged(address)];
        if self.is_local(address) || domain_of(address) == self.postfix.origin() {
            keys.extend(keys.clone().iter().map(|key| local_of(key).to_owned()));
        }
        keys.push(format!("@{}", domain_of(address)));
        keys.dedup();
        self.find(parameter, &keys)
    }

    fn receive(&mut self, address: &str) -> Fates {
        let domain = domain_of(address).to_owned();
        let is_relayed = self.relay_domains.contains(&domain);
        let is_ours = self.is_local(address)
            || self.mailbox_domains.contains(&domain)
            || self.alias_domains.contains(&domain);
        let has_list = !self.postfix.get("relay_recipient_maps").is_empty();
        let is_listed = !has_list
            || ["relay_recipient_maps", "virtual_alias_maps"]
                .iter()
                .any(|it| self.find_address(it, address).is_some());
        if !(is_ours || is_relayed && is_listed) {
            return Fates::new();
        }

        let mut finals = BTreeSet::new();
        self.expand(address, 0, &mut finals);
        if let Some(copy) = self.find_address("recipient_bcc_maps", address) {
            self.expand(&self.qualified(&copy), 0, &mut finals);
        }

        let mut fates = BTreeSet::new();
        for address in finals {
            self.deliver(&address, 0, &mut fates);
        }
        fates.into_iter().collect()
    }

    fn qualified(&self, word: &str) -> String {
        if word.contains('@') {
            word.to_lowercase()
        } else {
            format!("{word}@{}", self.postfix.origin()).to_lowercase()
        }
    }

    /// Follows virtual aliases. One that names itself ends there.
    fn expand(&mut self, address: &str, depth: usize, finals: &mut BTreeSet<String>) {
        let Some(value) = self
            .find_address("virtual_alias_maps", address)
            .filter(|_| depth < MAX_DEPTH)
        else {
            finals.insert(address.to_owned());
            return;
        };
        for word in words(&value) {
            let target = if word.starts_with('@') {
                format!("{}{word}", local_of(address)).to_lowercase()
            } else {
                self.qualified(&word)
            };
            if target == address || target == self.untagged(address) {
                finals.insert(target);
            } else {
                self.expand(&target, depth + 1, finals);
            }
        }
    }

    fn deliver(&mut self, address: &str, depth: usize, fates: &mut BTreeSet<Fate>) {
        let domain = domain_of(address).to_owned();
        let untagged = self.untagged(address);
        let transport = self.find(
            "transport_maps",
            &[address.to_owned(), untagged.clone(), domain.clone()],
        );
        let transport = transport.filter(|value| {
            !value.contains("dovecot")
                && !value.starts_with("virtual")
                && !value.starts_with("local")
                && value != ":"
        });

        if transport.is_none() && self.is_local(address) {
            self.deliver_locally(address, depth, fates);
        } else if transport.is_none() && self.mailbox_domains.contains(&domain) {
            fates.extend(
                [address.to_owned(), untagged]
                    .iter()
                    .find_map(|address| self.account(address)),
            );
        } else if transport.is_some() || !self.alias_domains.contains(&domain) {
            let transport = transport.or_else(|| self.find("transport_maps", &["*".to_owned()]));
            let (name, next_hop) = transport
                .as_deref()
                .map_or(("", self.postfix.get("relayhost")), |value| {
                    value.split_once(':').unwrap_or((value, ""))
                });
            let hop = NextHop::parse(
                next_hop.trim_start_matches("inet:"),
                if name == "lmtp" { 24 } else { 25 },
            );
            match name {
                "error" => {}
                "discard" => drop(fates.insert(Fate::Discarded)),
                _ => drop(fates.insert(Fate::Sent {
                    to: untagged,
                    by: hop.map(|hop| (hop.host, hop.port)),
                })),
            }
        }
    }

    fn deliver_locally(&mut self, address: &str, depth: usize, fates: &mut BTreeSet<Fate>) {
        let user = self.postfix.address(&self.untagged(address));
        let keys = [local_of(address).to_owned(), local_of(&user).to_owned()];
        let found = self.find("alias_maps", &keys).filter(|_| depth < MAX_DEPTH);
        let Some(targets) = found.and_then(|value| self.postfix.local_targets(&value).ok()) else {
            return self.deliver_to_user(user, depth, fates);
        };
        if self.follow(targets, &user, depth, fates) {
            self.deliver_to_user(user, depth, fates);
        }
    }

    fn deliver_to_user(&mut self, user: String, depth: usize, fates: &mut BTreeSet<Fate>) {
        let forward = self.forwards.get(local_of(&user)).filter(|_| depth < MAX_DEPTH);
        let targets = forward.and_then(|value| self.postfix.local_targets(value).ok());
        if targets.is_none_or(|targets| self.follow(targets, &user, depth, fates)) {
            fates.extend(self.account(&user));
        }
    }

    /// Delivers to all targets but the user itself, and returns whether that is among them.
    fn follow(
        &mut self,
        targets: LocalTargets,
        user: &str,
        depth: usize,
        fates: &mut BTreeSet<Fate>,
    ) -> bool {
        let mut names_user = false;

        fates.extend(targets.has_discard.then_some(Fate::Discarded));
        fates.extend(targets.others.into_iter().map(Fate::Command));
        for target in targets.addresses {
            if target == user {
                names_user = true;
            } else if domain_of(&target) == self.postfix.home {
                self.deliver_locally(&target, depth + 1, fates);
            } else {
                let mut finals = BTreeSet::new();
                self.expand(&target, 0, &mut finals);
                finals
                    .iter()
                    .for_each(|address| self.deliver(address, depth + 1, fates));
            }
        }
        names_user
    }
}
