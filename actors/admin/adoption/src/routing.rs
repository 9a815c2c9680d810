//! Where mail goes. `old` asks the old site, `learn` makes the plan follow its answers, `new` asks the new server, and `compare`
//! reports the differences. `logged` handles the recipients that only the logs name, and `postmaster` the
//! mail that the new server must take although the old site has refused it.

mod aliases;
mod compare;
mod learn;
mod logged;
mod new;
mod old;
mod postmaster;

use std::fmt;

pub(crate) use self::{
    aliases::{plan_alias, plan_catch_all},
    logged::LoggedRecipients,
    old::OldRouting,
    postmaster::{ALERT_RECEIVER, ALERTS_ITEM},
};

/// The item about the mail that programs of the machine send to root.
pub(crate) const ROOT_ITEM: &str = "root";

/// What becomes of a copy of a message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    Account(String),
    /// The mailbox of a user of the machine who is no user of Dovecot, with the address of the account that takes its place.
    SystemMailbox(String),
    /// The copy is sent to another server: a smart host, or the MX hosts of the domain.
    Sent {
        to: String,
        by: Option<(String, u16)>,
    },
    Discarded,
    /// The copy is delivered to a program or a file.
    Command(String),
    /// The sender is told to try again, because the mailbox is full.
    Postponed,
    /// The copy is for root. The queue looks up who gets root's mail, and keeps the copy while nobody is named.
    ReadersOfRoot,
    /// Anything else, in words.
    Other(String),
}

/// What becomes of each copy of a message, sorted. Empty if the mail is refused or bounces.
pub(crate) type Fates = Vec<Fate>;

impl Fate {
    /// The address of whoever gets this copy.
    fn receiver(&self) -> Option<&str> {
        match self {
            Self::Account(address) | Self::SystemMailbox(address) | Self::Sent { to: address, .. } => {
                Some(address)
            }
            Self::Discarded | Self::Postponed | Self::ReadersOfRoot | Self::Command(_) | Self::Other(_) => {
                None
            }
        }
    }
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Account(address) => write!(f, "the account {address}"),
            Self::SystemMailbox(address) => write!(f, "the machine's mailbox of {}", local_of(address)),
            Self::Sent { to, by: None } => f.write_str(to),
            Self::Sent {
                to,
                by: Some((host, port)),
            } => write!(f, "{to} by {host}, port {port}"),
            Self::Discarded => f.write_str("nowhere"),
            Self::ReadersOfRoot => f.write_str("whoever is named for root's mail"),
            Self::Postponed => f.write_str("a full mailbox"),
            Self::Command(text) | Self::Other(text) => f.write_str(text),
        }
    }
}

/// What a server does with a message, as the rest of a sentence that begins with the server.
fn in_words(fates: &[Fate]) -> String {
    if fates.is_empty() {
        return "refuses it".to_owned();
    }
    let places = Vec::from_iter(fates.iter().map(ToString::to_string));
    format!("sends it to {}", places.join(" and "))
}

/// Whether an address is a made-up test address, which stands for all unknown addresses of its domain.
fn is_made_up(address: &str) -> bool {
    address.starts_with("no-such-address@") || address.starts_with("somebody@")
}

/// Whether a host name is that of a machine within a domain. A name such as `example.org` may have its mail servers elsewhere.
fn is_name_of_machine(host: &str) -> bool {
    host.split('.').count() > 2
}

/// Whether the name in an address is `root`, with or without a tag.
pub(crate) fn is_for_root(address: &str) -> bool {
    let name = local_of(address).split('+').next();
    name.is_some_and(|name| name.eq_ignore_ascii_case("root"))
}

pub(crate) fn domain_of(address: &str) -> &str {
    address.rsplit('@').next().unwrap_or_default()
}

pub(crate) fn local_of(address: &str) -> &str {
    address.rsplit_once('@').map_or(address, |(local, _)| local)
}
