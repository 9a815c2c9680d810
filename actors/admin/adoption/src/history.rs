//! What has happened on the old site in the last weeks, according to its logs. `rehearsal::history` replays it as questions to both
//! servers.
//!
//! `places` finds and reads the logs, `line` takes a line apart, and `postfix`, `exim` and `dovecot` read the messages of these
//! programs. `collector` joins the lines of a message. `watch` tells the new server what has worked.
//!
//! Strangers write much of a log: addresses, names of hosts and refused login names. So each parser reads from the start of the
//! line, field by field, never searches it for a pattern, and takes only [plain](is_plain) names and addresses.

mod collector;
mod dovecot;
mod exim;
mod line;
mod places;
mod postfix;
mod watch;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use jiff::civil::Date;

pub(crate) use self::{
    places::{LogPlaces, day_of},
    watch::begin_watch,
};
use crate::{
    mta::KnownAddresses,
    plan::{ItemId, Plan},
    routing::domain_of,
    settings::Listener,
};

/// The most recipients from the logs that are tested besides those in the tables. Each costs a probe of the old site.
const MAX_FURTHER_RECIPIENTS: usize = 10_000;
/// The most sender addresses of one account that are tested. A newsletter can have one for each recipient.
const MAX_SENDERS: usize = 50;

/// The distinct logins, senders and recipients that have succeeded according to the logs. Names and addresses are in lower case.
#[derive(Default)]
pub(crate) struct History {
    /// The successful logins, each with some of its client addresses.
    pub(crate) logins: BTreeMap<LoginUse, BTreeSet<IpAddr>>,
    /// Login names, each with a sender that it has used.
    pub(crate) senders: BTreeSet<(String, String)>,
    /// The addresses of this site whose mail was delivered, each with the number of deliveries.
    pub(crate) recipients: BTreeMap<String, u64>,
    pub(crate) local_mail: BTreeSet<LocalMail>,
    /// The routers of Exim that have delivered, discarded or bounced a message.
    pub(crate) routers: BTreeSet<String>,
    /// The day of the oldest log entry that has contributed.
    pub(crate) since: Option<Date>,
    /// The files and the journal that were searched, in words.
    pub(crate) places: Vec<String>,
    /// What could not be read, or was left out because of a limit, in words.
    pub(crate) gaps: BTreeSet<String>,
}

/// A name that has logged in to a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LoginUse {
    pub(crate) name: String,
    pub(crate) service: Service,
    /// The ports on which the login may have happened. Empty if the log does not narrow it down.
    pub(crate) ports: Vec<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Service {
    Imap,
    Pop3,
    ManageSieve,
    Smtp,
}

/// Mail that a program of the machine, such as cron, has given to `sendmail`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LocalMail {
    /// The name of the machine's user.
    pub(crate) user: String,
    pub(crate) from: String,
    /// An address of this site; [`OUTSIDER`](crate::mta::OUTSIDER) stands for all others.
    pub(crate) to: String,
}

impl History {
    /// Adds the recipients that the tables lack, the most frequent first, and returns them.
    pub(crate) fn add_recipients(&self, known: &mut KnownAddresses) -> BTreeSet<String> {
        let mut further = Vec::from_iter(
            self.recipients
                .iter()
                .filter(|(address, _)| !known.contains(*address)),
        );
        further.sort_by_key(|(_, deliveries)| Reverse(**deliveries));
        further.truncate(MAX_FURTHER_RECIPIENTS);

        let further = BTreeSet::from_iter(further.into_iter().map(|(address, _)| address.clone()));
        for address in &further {
            // Also test an unknown address in the same domain, which shows whether the mail has arrived only through a catch-all.
            known.insert(format!("no-such-address@{}", domain_of(address)));
            known.insert(address.clone());
        }
        further
    }

    /// The pairs of account and sender address from the logs that are to be tested. `accounts` maps each login name to its account's
    /// address.
    pub(crate) fn senders_by_account(
        &self,
        accounts: &BTreeMap<String, String>,
    ) -> BTreeSet<(String, String)> {
        let mut senders = BTreeMap::<&String, BTreeSet<&String>>::new();
        for (name, from) in &self.senders {
            if let Some(account) = accounts.get(name) {
                senders.entry(account).or_default().insert(from);
            }
        }

        let mut pairs = BTreeSet::new();
        for (account, of_account) in senders {
            pairs.extend(
                of_account
                    .into_iter()
                    .take(MAX_SENDERS)
                    .map(|from| (account.clone(), from.clone())),
            );
        }
        pairs
    }

    pub(crate) fn login_names(&self) -> BTreeSet<&str> {
        self.logins.keys().map(|login| login.name.as_str()).collect()
    }
}

impl LoginUse {
    /// The planned listeners that could receive this login on the new server.
    pub(crate) fn listeners<'p>(&self, plan: &'p Plan) -> Vec<&'p (ItemId, Listener)> {
        let is_possible = |listener: &Listener| {
            self.service.is_served_by(listener.protocol)
                && (self.ports.is_empty() || self.ports.contains(&listener.port()))
        };
        plan.listeners
            .iter()
            .filter(|(_, listener)| is_possible(listener))
            .collect()
    }
}

impl Service {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Imap => "IMAP",
            Self::Pop3 => "POP3",
            Self::ManageSieve => "ManageSieve",
            Self::Smtp => "SMTP",
        }
    }

    /// Whether a listener with this protocol on the new server replaces the old site's ports for this service.
    fn is_served_by(self, protocol: &str) -> bool {
        match self {
            Self::Imap => protocol == "imap",
            Self::Pop3 => protocol == "pop3",
            Self::ManageSieve => protocol == "managesieve",
            Self::Smtp => matches!(protocol, "smtp" | "submission"),
        }
    }
}

/// Whether a name or an address from a log is safe to use. It must not be able to be part of a forged log line, or to act as an option, a
/// pattern or a route for the old programs.
fn is_plain(text: &str) -> bool {
    // The longest address, in bytes. RFC 5321 §4.5.3.1.3
    const MAX_BYTES: usize = 254;

    let is_part = |part: &str| {
        part.starts_with(|first: char| first.is_alphanumeric() || first == '_')
            && part
                .chars()
                .all(|it| it.is_alphanumeric() || "._-+='&#".contains(it))
    };
    let is_well_formed = match text.split_once('@') {
        Some((local, domain)) => is_part(local) && is_part(domain),
        None => is_part(text),
    };
    is_well_formed && text.len() <= MAX_BYTES
}

#[cfg(test)]
mod tests;
