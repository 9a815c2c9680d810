//! Asks Exim where addresses go, with `-bt`. Its debugging output also tells which files it has read for that.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::ensure;

use super::{
    Exim, THREADS,
    expansion::Variables,
    options::{Options, items},
    parts,
};
use crate::{
    mta::{Destination, Probe, Routed},
    program::{self, in_parallel},
};

/// How many addresses one Exim process routes. Each causes about 10 kB of debugging output.
const ROUTED_AT_ONCE: usize = 500;
/// The reason that Exim gives if DNS does not answer.
const DNS_FAILURE: &str = "host lookup did not complete";
/// The reason that Exim gives if DNS names this machine for a domain that is not local. It freezes such mail for good.
const LOOP: &str = "remote host address is the local host";

/// One delivery of a message, as Exim's routing test reports it.
#[derive(Default)]
pub(super) struct Delivery {
    /// The address of this delivery, in lower case like the parents.
    pub(super) address: String,
    /// The address as Exim has written it. Other servers may mind the case of a local part.
    pub(super) written: String,
    /// The addresses that have led to this one, the nearest first. Exim shows none for a pipe or a file.
    pub(super) parents: Vec<String>,
    /// The last router that was called for the address.
    pub(super) router: String,
    pub(super) transport: String,
    /// The names of the hosts, each with its port if the router has set one.
    pub(super) hosts: Vec<(String, Option<u16>)>,
    end: End,
    /// The results of the lookups in the router's options `domains` and `local_parts`.
    domain_data: String,
    local_part_data: String,
}

#[derive(Default)]
enum End {
    #[default]
    Transport,
    /// A pipe, a file or the reply of a filter, which an alias names.
    Named(String),
    Discarded,
    Failed,
    Deferred(String),
}

/// What a delivery does.
pub(super) enum Effect {
    Reaches(Destination),
    /// A transport of the kind `autoreply` answers the sender.
    Replies,
    /// The program `autorespond` of cPanel answers the sender, with the text in this file.
    RepliesFrom(String),
    /// A filter answers the sender. The loss of that filter has an item in the plan.
    RepliesByFilter,
    Bounces,
    /// Exim cannot tell now what the delivery does, for this reason.
    Unknown(String),
}

/// What Exim has read while it routed addresses or talked to a client.
#[derive(Default)]
pub(super) struct Sources {
    /// The kind of each lookup, such as `lsearch`, by its file or directory.
    pub(super) lookups: BTreeMap<String, String>,
    /// The kinds of the lookups that have no file, such as `mysql`.
    pub(super) databases: BTreeSet<String>,
    /// The addresses for which a filter has run, by its file.
    pub(super) filters: BTreeMap<String, BTreeSet<String>>,
    /// The routers that have passed an address on to others.
    pub(super) redirecting_routers: BTreeSet<String>,
}

/// The deliveries of each address that was asked about.
#[derive(Default)]
pub(super) struct Trace {
    pub(super) deliveries: BTreeMap<String, Vec<Delivery>>,
    pub(super) sources: Sources,
}

impl Exim {
    /// Routes addresses for a message from this sender, and adds the answers to a trace.
    pub(super) fn trace(&self, sender: &str, addresses: &[String], trace: &mut Trace) -> anyhow::Result<()> {
        let sender = if sender.is_empty() { "<>" } else { sender };
        for part in addresses.chunks(ROUTED_AT_ONCE) {
            // Replace control characters and backslashes, so that an address can neither end its input line nor continue it.
            let is_unsafe = |character: char| character.is_control() || character == '\\';
            let input = String::from_iter(part.iter().map(|address| address.replace(is_unsafe, "?") + "\n"));
            let command = self.command(&["-d-all+route+lookup", "-f", sender, "-bt"]);
            let output = program::ask(command, input.into_bytes())?;

            // Expect one more answer than addresses, because Exim prints a last prompt before it sees the end of its input.
            let mut answers = read_answers(&String::from_utf8_lossy(&output.stdout));
            ensure!(
                answers.len() == part.len() + 1,
                "exim -bt has ended early; try it with {}",
                part.get(answers.len().saturating_sub(1))
                    .map_or("an address", String::as_str)
            );

            let debugging = String::from_utf8_lossy(&output.stderr);
            add_debugging(&debugging, &mut answers);
            trace.sources.add(&debugging);
            trace.deliveries.extend(part.iter().cloned().zip(answers));
        }
        Ok(())
    }

    /// The deliveries of one address.
    pub(super) fn deliveries(&self, sender: &str, address: &str) -> anyhow::Result<Vec<Delivery>> {
        let mut trace = Trace::default();
        self.trace(sender, &[address.to_owned()], &mut trace)?;
        Ok(trace.deliveries.remove(address).unwrap_or_default())
    }

    pub(super) fn route_probes(&self, probes: &[Probe]) -> anyhow::Result<Vec<Routed>> {
        let mut by_sender = BTreeMap::<&str, Vec<String>>::new();
        for probe in probes {
            by_sender.entry(&probe.from).or_default().push(probe.to.clone());
        }
        let batches = Vec::from_iter(by_sender.iter().flat_map(|(sender, addresses)| {
            addresses.chunks(ROUTED_AT_ONCE).map(move |part| (*sender, part))
        }));
        let traces = in_parallel(&batches, THREADS, |(sender, addresses)| {
            let mut trace = Trace::default();
            self.trace(sender, addresses, &mut trace).map(|()| trace)
        });

        let mut answers = BTreeMap::new();
        for ((sender, _), trace) in batches.iter().zip(traces) {
            for (to, deliveries) in trace?.deliveries {
                let from = (*sender).to_owned();
                answers.insert(Probe { from, to }, self.destinations(&deliveries));
            }
        }
        let answer = |probe| {
            answers
                .get(probe)
                .cloned()
                .unwrap_or(Err("Exim has not answered".to_owned()))
        };
        Ok(probes.iter().map(answer).collect())
    }

    /// The distinct destinations of some deliveries. Exim makes one copy for a destination, however many aliases lead there.
    fn destinations(&self, deliveries: &[Delivery]) -> Routed {
        let mut destinations = BTreeSet::new();
        for delivery in deliveries {
            match self.effect(delivery) {
                Effect::Reaches(destination) => {
                    destinations.insert(destination);
                }
                Effect::Unknown(reason) => return Err(reason),
                Effect::Replies | Effect::RepliesFrom(_) | Effect::RepliesByFilter | Effect::Bounces => {}
            }
        }

        if destinations.len() > 1 {
            destinations.remove(&Destination::Discarded);
        }
        Ok(destinations.into_iter().collect())
    }

    pub(super) fn effect(&self, delivery: &Delivery) -> Effect {
        let no_options = Options::default();
        let router = self.routers.get(&delivery.router).unwrap_or(&no_options);
        let transport = self.transports.get(&delivery.transport).unwrap_or(&no_options);
        let to_mx = Effect::Reaches(Destination::Sent {
            to: delivery.address.clone(),
            by: None,
        });

        // Ignore the result of a DNS lookup: what DNS says about another domain today does not depend on this site's configuration.
        let asks_dns = router.get("driver") == "dnslookup";
        match &delivery.end {
            End::Failed if asks_dns => to_mx,
            End::Deferred(reason) if asks_dns && reason == DNS_FAILURE => to_mx,
            End::Transport if asks_dns => to_mx,
            End::Failed => Effect::Bounces,
            End::Deferred(reason) if reason == LOOP => Effect::Bounces,
            End::Deferred(reason) => Effect::Unknown(reason.clone()),
            End::Discarded => Effect::Reaches(Destination::Discarded),
            End::Named(path) if let Some(owner) = self.inboxes.lock().get(Path::new(path)) => {
                Effect::Reaches(Destination::Mailbox(owner.clone()))
            }
            End::Named(target) => named_effect(target, &delivery.address),
            End::Transport => transport_effect(delivery, router, transport),
        }
    }

    /// The variables that the options of a delivery's transport can use.
    pub(super) fn variables(&self, delivery: &Delivery) -> Variables {
        let no_options = Options::default();
        let router = self.routers.get(&delivery.router).unwrap_or(&no_options);
        let (local_part, domain) = parts(&delivery.address);
        let local_part = without_suffix(local_part, router);
        let (host, _) = delivery.hosts.first().cloned().unwrap_or_default();

        Variables::default()
            .with("local_part", local_part)
            .with("original_local_part", local_part)
            .with("domain", domain)
            .with("original_domain", domain)
            .with("domain_data", &delivery.domain_data)
            .with("local_part_data", &delivery.local_part_data)
            .with("host", &host)
            .with("host_address", &host)
            .with_option("home", router.get("transport_home_directory"))
            .with_option("home", router.get("router_home_directory"))
            .with_option("address_data", router.get("address_data"))
    }
}

fn named_effect(target: &str, owner: &str) -> Effect {
    let words = Vec::from_iter(
        target
            .split_whitespace()
            .map(|word| word.trim_matches(['"', '\''])),
    );
    match words[..] {
        [program, address, directory]
            if program.ends_with("/autorespond") && address.eq_ignore_ascii_case(owner) =>
        {
            Effect::RepliesFrom(format!("{directory}/{address}"))
        }
        ["mail", ..] => Effect::RepliesByFilter,
        ["/dev/null"] => Effect::Reaches(Destination::Discarded),
        _ => Effect::Reaches(Destination::Command(target.to_owned())),
    }
}

fn transport_effect(delivery: &Delivery, router: &Options, transport: &Options) -> Effect {
    let is_on_loopback = |(host, _): &(String, _)| matches!(host.as_str(), "localhost" | "127.0.0.1" | "::1");
    let is_mailbox = match transport.get("driver") {
        "autoreply" => return Effect::Replies,
        "appendfile" if transport.get("file") == "/dev/null" => {
            return Effect::Reaches(Destination::Discarded);
        }
        "smtp" if !is_store(transport) || !delivery.hosts.iter().all(is_on_loopback) => {
            return sent_effect(delivery, transport);
        }
        _ => is_store(transport),
    };

    // A router with `unseen` stores a further copy, as for an archive.
    if !is_mailbox || router.is_on("unseen") {
        return Effect::Reaches(Destination::Command(format!(
            "the transport {}",
            delivery.transport
        )));
    }

    let (local_part, domain) = parts(&delivery.address);
    let local_part = without_suffix(local_part, router);
    Effect::Reaches(if router.is_on("check_local_user") {
        Destination::SystemMailbox(local_part.to_owned())
    } else {
        Destination::Mailbox(format!("{local_part}@{domain}"))
    })
}

/// Whether a transport puts mail into mailboxes, by itself or through Dovecot.
pub(super) fn is_store(transport: &Options) -> bool {
    match transport.get("driver") {
        "appendfile" => transport.get("file") != "/dev/null",
        "pipe" => transport.get("command").contains("dovecot"),
        "smtp" => transport.get("protocol") == "lmtp",
        driver => driver == "lmtp",
    }
}

fn sent_effect(delivery: &Delivery, transport: &Options) -> Effect {
    let Some((host, port)) = delivery.hosts.first() else {
        return Effect::Unknown(format!(
            "the transport {} chooses its host during the delivery",
            delivery.transport
        ));
    };
    let of_transport = match transport.get("port") {
        "smtp" | "" => Some(25),
        "submission" => Some(587),
        "smtps" | "submissions" => Some(465),
        number => number.parse().ok(),
    };

    match port.or(of_transport) {
        Some(port) => Effect::Reaches(Destination::Sent {
            to: delivery.address.clone(),
            by: Some((host.clone(), port)),
        }),
        None => Effect::Unknown(format!(
            "the transport {} chooses its port during the delivery",
            delivery.transport
        )),
    }
}

/// The characters with which a router lets a tag begin, from suffixes such as `+*`.
pub(super) fn tag_separators(router: &Options) -> Vec<char> {
    let suffixes = items(router.get("local_part_suffix"));
    let separator = |suffix: &String| suffix.strip_suffix('*')?.parse().ok();
    suffixes.iter().filter_map(separator).collect()
}

fn without_suffix<'l>(local_part: &'l str, router: &Options) -> &'l str {
    local_part
        .split(&tag_separators(router)[..])
        .next()
        .unwrap_or(local_part)
}

/// The deliveries after each prompt of `exim -bt`.
fn read_answers(text: &str) -> Vec<Vec<Delivery>> {
    let mut answers = Vec::<Vec<Delivery>>::new();
    for mut line in text.lines() {
        while let Some(rest) = line.strip_prefix("> ") {
            answers.push(Vec::new());
            line = rest;
        }
        let Some(deliveries) = answers.last_mut().filter(|_| !line.is_empty()) else {
            continue;
        };

        if !line.starts_with(' ') {
            deliveries.push(Delivery::begin(line));
        } else if let Some(delivery) = deliveries.last_mut() {
            delivery.add_detail(line.trim());
        }
    }
    answers
}

impl Delivery {
    fn begin(line: &str) -> Self {
        let line = line
            .trim_end_matches("[duplicate, would not be delivered]")
            .trim_end();
        let (address, end) = if let Some((address, target)) = line.split_once(" -> ") {
            (address, End::Named(target.to_owned()))
        } else if let Some((address, _)) = line.split_once(" is undeliverable") {
            (address, End::Failed)
        } else if let Some((address, reason)) = line.split_once(" cannot be resolved at this time") {
            (
                address,
                End::Deferred(reason.trim_start_matches([':', ' ']).to_owned()),
            )
        } else if let Some(rest) = line.strip_suffix(" is discarded") {
            (rest.trim_start_matches("mail to "), End::Discarded)
        } else if line.starts_with("syntax error") {
            ("", End::Failed)
        } else {
            (line, End::Transport)
        };

        Self {
            address: address.to_lowercase(),
            written: address.to_owned(),
            end,
            ..Self::default()
        }
    }

    fn add_detail(&mut self, line: &str) {
        if let Some(parent) = line.strip_prefix("<-- ") {
            self.parents.push(parent.to_lowercase());
        } else if let Some(host) = line.strip_prefix("host ") {
            let name = host.split(' ').next().unwrap_or_default();
            let port = host
                .split(' ')
                .find_map(|word| word.strip_prefix("port=")?.parse().ok());
            self.hosts.push((name.to_lowercase(), port));
        } else if let Some((before, transport)) = line.split_once("transport = ") {
            transport.clone_into(&mut self.transport);
            before
                .trim_start_matches("router = ")
                .trim_end_matches(", ")
                .clone_into(&mut self.router);
        }
    }

    /// The pipe or file that an alias names.
    pub(super) fn named_target(&self) -> Option<&str> {
        match &self.end {
            End::Named(target) => Some(target),
            _ => None,
        }
    }

    /// The first address to which the `asked` address has passed the mail. `None` if this delivery is for the `asked` address itself.
    pub(super) fn first_step(&self, asked: &str) -> Option<&str> {
        let way = self.parents.iter().rev().chain([&self.address]);
        way.map(String::as_str).find(|address| *address != asked)
    }
}

/// Adds what only the debugging output shows: the router that has failed or deferred an address, and the data of lookups.
fn add_debugging(debugging: &str, answers: &mut [Vec<Delivery>]) {
    let mut last_routers = BTreeMap::new();
    let mut data = BTreeMap::new();
    let mut address = String::new();
    let mut router = "";
    for line in debugging.lines() {
        if let Some(routed) = line.strip_prefix("routing ") {
            address = routed.to_lowercase();
        } else if let Some(name) = line
            .strip_prefix("calling ")
            .and_then(|it| it.strip_suffix(" router"))
        {
            router = name;
            last_routers.insert(address.clone(), name);
        } else if let Some(both) = line.trim_start().strip_prefix("domain_data=") {
            let values = both
                .split_once(" local_part_data=")
                .or(both.split_once(" localpart_data="));
            data.insert((address.clone(), router.to_owned()), values.unwrap_or_default());
        }
    }

    let unless_null = |value: &str| {
        if value == "NULL" {
            String::new()
        } else {
            value.to_owned()
        }
    };
    for delivery in answers.iter_mut().flatten() {
        if delivery.router.is_empty()
            && let Some(router) = last_routers.get(&delivery.address)
        {
            (*router).clone_into(&mut delivery.router);
        }
        if let Some((of_domain, of_local_part)) =
            data.get(&(delivery.address.clone(), delivery.router.clone()))
        {
            delivery.domain_data = unless_null(of_domain);
            delivery.local_part_data = unless_null(of_local_part);
        }
    }
}

impl Sources {
    pub(super) fn add(&mut self, debugging: &str) {
        let mut address = "";
        let mut last_file = None;
        for line in debugging.lines().map(str::trim) {
            if let Some(routed) = line.strip_prefix("routing ") {
                address = routed;
            } else if line.starts_with("calling ") {
                last_file = None;
            } else if let Some((router, _)) = line.split_once(" router generated ") {
                self.redirecting_routers.insert(router.to_owned());
            } else if let Some((_, file)) = line.split_once(" bytes read from ") {
                last_file = Some(file);
            } else if line.starts_with("data is a") && line.ends_with(" filter program") {
                let addresses = self.filters.entry(last_file.unwrap_or_default().to_owned());
                addresses.or_default().insert(address.to_lowercase());
            } else if let Some((kind, file)) = line
                .strip_prefix("search_open: ")
                .and_then(|it| it.split_once(' '))
            {
                let file = file.trim_matches('"');
                if file.starts_with('/') && kind != "sqlite" {
                    self.lookups.insert(file.to_owned(), kind.to_owned());
                } else if !matches!(kind, "dnsdb" | "passwd" | "spf") {
                    self.databases.insert(kind.to_owned());
                }
            }
        }
    }
}
