//! Compares where the mail for each known address goes: on the old site, and according to `whatif`.

use std::fmt;

use serde_json::{Value, json};

use crate::{
    plan::Plan,
    program::in_parallel,
    server::{Failure, Server},
};

/// Forwardings that may follow each other.
const MAX_DEPTH: usize = 10;
const THREADS: usize = 4;

/// What becomes of a copy of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    Account(String),
    /// To another server: a smart host, or those of the domain.
    Sent {
        to: String,
        by: Option<(String, u16)>,
    },
    Discarded,
    Command(String),
    /// Anything else that `whatif` says.
    Other(String),
}

/// In order. There are none if the mail is refused or bounces.
pub(crate) type Fates = Vec<Fate>;

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account(address) => write!(f, "the account {address}"),
            Self::Sent { to, by: None } => f.write_str(to),
            Self::Sent {
                to,
                by: Some((host, port)),
            } => write!(f, "{to} by {host}, port {port}"),
            Self::Discarded => f.write_str("nowhere"),
            Self::Command(text) | Self::Other(text) => f.write_str(text),
        }
    }
}

/// Adds an item for each address that differs, and one for the others.
pub(crate) fn compare(
    plan: &mut Plan,
    server: &Server,
    addresses: Vec<(&String, &Fates)>,
) -> anyhow::Result<()> {
    let count = addresses.len();
    let results = in_parallel(&addresses, THREADS, |(address, _)| fates(server, address));

    let mut same = 0;
    for ((address, old), new) in addresses.into_iter().zip(results) {
        let mut new = match new {
            Err(Failure::Refused(why)) => {
                plan.impossible(format!("routing:{address}"), format!("whatif cannot tell: {why}"));
                continue;
            }
            new => new?,
        };
        new.sort();
        // To discard one copy of several is to make none.
        let kept = |fates: &Fates| {
            Vec::from_iter(
                fates
                    .iter()
                    .filter(|fate| fates.len() == 1 || **fate != Fate::Discarded)
                    .cloned(),
            )
        };
        if kept(old) == kept(&new) {
            // An alias whose mailbox is not known here may still have one there.
            if old.is_empty() && !address.starts_with("no-such-address@") && !address.starts_with("somebody@")
            {
                plan.changed(
                    format!("routing:{address}"),
                    "it leads to no account, so its mail is refused",
                );
                continue;
            }
            same += 1;
            plan.observe(format!("routing:{address}"));
            continue;
        }

        let name = format!("routing:{address}");
        let detail = format!("Postfix {}; Angarium {}", in_words(old), in_words(&new));
        new.dedup();
        if old.is_empty() && address.starts_with("postmaster@") || kept(old) == kept(&new) {
            plan.changed(name, detail);
        } else {
            plan.impossible(name, format!("{detail}; mend it with alias add or a route"));
        }
    }
    plan.agreed(
        "routing",
        format!("the mail for {same} of {count} known addresses goes where it went"),
    );
    Ok(())
}

fn in_words(fates: &Fates) -> String {
    if fates.is_empty() {
        return "refuses it".to_owned();
    }
    format!(
        "sends it to {}",
        Vec::from_iter(fates.iter().map(ToString::to_string)).join(" and ")
    )
}

fn fates(server: &Server, address: &str) -> Result<Fates, Failure> {
    let direct = what_if(server, address, None)?;
    let mut fates = Fates::new();
    for fate in &direct {
        follow_forwarding(server, fate.clone(), &direct, 0, &mut fates)?;
    }
    Ok(fates)
}

/// `whatif` ends at an account. Forwarding makes no second copy for one that gets the message directly.
fn follow_forwarding(
    server: &Server,
    fate: Fate,
    direct: &Fates,
    depth: usize,
    fates: &mut Fates,
) -> Result<(), Failure> {
    let Fate::Account(account) = &fate else {
        fates.push(fate);
        return Ok(());
    };
    let forwarding = server.ask("forwarding show", json!({"address": account}))?;
    let target = forwarding
        .get("to")
        .and_then(Value::as_str)
        .filter(|_| depth < MAX_DEPTH);

    if let Some(target) = target.filter(|target| !direct.contains(&Fate::Account((*target).to_owned()))) {
        let next = what_if(server, target, Some(account))?;
        for fate in &next {
            follow_forwarding(server, fate.clone(), &next, depth + 1, fates)?;
        }
    }
    if target.is_none() || forwarding.get("keep").is_some_and(|keep| keep == true) {
        fates.push(fate);
    }
    Ok(())
}

/// With `forwarder`, the address may be on another server.
fn what_if(server: &Server, address: &str, forwarder: Option<&str>) -> Result<Fates, Failure> {
    let ask = |from: Option<&str>| {
        server.ask(
            "whatif",
            json!({"from": from, "to": [address], "no_servers": true}),
        )
    };
    let mut answer = ask(None)?;
    if forwarder.is_some() && answer.get("refused").is_some_and(Value::is_string) {
        answer = ask(forwarder)?;
    }

    let recipients = answer
        .get("recipients")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let text = |row: &Value, field| {
        row.get(field)
            .and_then(Value::as_str)
            .unwrap_or_default()
            .to_owned()
    };
    Ok(recipients
        .filter_map(|row| fate(text(row, "recipient").to_lowercase(), &text(row, "route")))
        .collect())
}

fn fate(to: String, route: &str) -> Option<Fate> {
    let next_hop = ["smart host ", "LMTP server "]
        .iter()
        .find_map(|kind| route.strip_prefix(kind)?.split_once(", port "));
    Some(match route {
        "refused" => return None,
        "discarded" => Fate::Discarded,
        _ if let Some(account) = route.strip_prefix("account ") => Fate::Account(account.to_lowercase()),
        _ if let Some((host, port)) = next_hop => Fate::Sent {
            to,
            by: Some((host.to_owned(), port.parse().ok()?)),
        },
        _ if route == "mail servers of the domain" || route.starts_with("LMTP server at") => {
            Fate::Sent { to, by: None }
        }
        _ => Fate::Other(format!("{to} ({route})")),
    })
}
