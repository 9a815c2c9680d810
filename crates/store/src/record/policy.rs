//! Rules for the addresses and the mail of many accounts. They are written with [`Save`](crate::command::Save).

use std::collections::BTreeMap;

use message::address::DomainName;
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    AliasDomain: "alias domain",
    SenderRules: "allowed and denied senders",
    GlobalScript: "global script",
}

/// Makes each address of a domain stand for the same one in another domain of the tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AliasDomain {
    /// The other domain.
    pub of: DomainName,
}

/// Verdicts by the lookup key of an address, or by a domain, which includes its subdomains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderRules(pub BTreeMap<String, SenderVerdict>);

/// What becomes of the mail of a sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SenderVerdict {
    /// It is not junk.
    Allow,
    /// It is refused.
    Deny,
}

/// A Sieve script of the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GlobalScript {
    /// Its text.
    pub source: String,
    /// When it runs.
    pub stage: ScriptStage,
}

/// When a script of the server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScriptStage {
    /// Before the rules and the script of each account.
    Before,
    /// After them.
    After,
    /// Only where a script includes it.
    Included,
}
