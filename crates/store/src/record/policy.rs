//! Rules that apply to many accounts: alias domains, allowlists and denylists of senders, and global Sieve scripts. They are
//! written with [`Save`](crate::command::Save).

use std::collections::BTreeMap;

use message::address::DomainName;
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    AliasDomain: "alias domain",
    SenderRules: "allowed and denied senders",
    GlobalScript: "global script",
}

/// An alias domain: each of its addresses stands for the same local part in another domain of the tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AliasDomain {
    /// The domain that receives the alias domain's mail.
    pub of: DomainName,
}

/// The allowlist and denylist of senders. Each key of the map is either a normalised email address, or a domain, which also
/// covers its subdomains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderRules(pub BTreeMap<String, SenderVerdict>);

/// What becomes of the mail of a sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SenderVerdict {
    /// The sender is on the allowlist: its mail is not treated as junk.
    Allow,
    /// The sender is on the denylist: its mail is refused.
    Deny,
}

/// A server-wide Sieve script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalScript {
    /// The script's Sieve source.
    pub source: String,
    /// When the script runs during a delivery.
    pub stage: ScriptStage,
}

/// When a server-wide Sieve script runs during a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptStage {
    /// The script runs before the rules and the script of each account.
    Before,
    /// The script runs after the rules and the script of each account.
    After,
    /// The script runs only when another script includes it.
    Included,
}
