//! The Sieve scripts and the rules of an account.

use std::collections::{BTreeMap, BTreeSet};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::empty_at_end;

/// Scripts of an account.
pub const MAX_SCRIPTS: usize = 32;
/// Octets of a script, also of the one that is made of the rules.
pub const MAX_SCRIPT_OCTETS: usize = 256 << 10;
/// Octets of the name of a script: 128 characters. RFC 5804 §1.6
pub const MAX_NAME_OCTETS: usize = 512;
/// Rules of an account.
pub const MAX_RULES: usize = 200;

/// The names of the scripts of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptList {
    /// All names.
    pub names: BTreeSet<String>,
    /// The one of them that runs at delivery.
    pub active: Option<String>,
    /// The ids that are not the checksum of the name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "empty_at_end")]
    ids: BTreeMap<String, u32>,
}

impl ScriptList {
    /// The id of a script, which stays the same when it is renamed. RFC 9661 §2.1
    #[must_use]
    pub fn id(&self, name: &str) -> u32 {
        self.ids
            .get(name)
            .copied()
            .unwrap_or_else(|| crc32fast::hash(name.as_bytes()))
    }

    /// Adds a name with this id, or with the next that is free.
    pub(crate) fn add(&mut self, name: &str, mut id: u32) {
        while self.names.iter().any(|other| self.id(other) == id) {
            id = id.wrapping_add(1);
        }
        if id != self.id(name) {
            self.ids.insert(name.to_owned(), id);
        }
        self.names.insert(name.to_owned());
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.names.remove(name);
        self.ids.remove(name);
    }
}

/// The text of a script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptSource(pub String);

/// The rules of an account. They run before its active script.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailRules {
    /// The first one that matches decides.
    pub rules: Vec<MailRule>,
    /// The automatic reply.
    pub vacation: Option<VacationReply>,
    /// Both as a Sieve script.
    pub source: String,
    /// A reply that is kept while it is turned off. RFC 8621 §8
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "empty_at_end")]
    pub disabled_vacation: Option<VacationReply>,
}

impl MailRules {
    /// The [annotation](Self::annotation) with the rules that are searches.
    pub const SEARCH_RULES: &str = "search-rules";

    /// What the record has no field for is a comment `# NAME VALUE` at the top of the script. So the record stays readable for
    /// every version that shares a store or a cluster. Later lines do not count: they may be the text of a reply.
    pub fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        let lines = self.source.lines();
        lines.map_while(|line| line.strip_prefix("# ")?.split_once(' '))
    }

    /// The value of one of the [annotations](Self::annotations).
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&str> {
        let found = self.annotations().find(|(other, _)| *other == name);
        found.map(|(_, value)| value)
    }

    /// Whether there is nothing to store.
    pub(crate) fn is_empty(&self) -> bool {
        self.rules.is_empty()
            && self.vacation.is_none()
            && self.disabled_vacation.is_none()
            && self.annotation(Self::SEARCH_RULES).is_none()
    }
}

/// Where certain messages go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailRule {
    /// Stays the same when other rules are added or deleted.
    pub id: u32,
    /// What is compared.
    pub field: RuleField,
    /// What it is compared with.
    pub value: String,
    /// Where the message goes.
    pub action: RuleAction,
}

/// What a rule compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleField {
    /// The address in From, or its domain.
    From,
    /// The addresses in To and Cc, or their domains.
    To,
    /// A part of the subject.
    Subject,
    /// A part of List-Id.
    List,
    /// Nothing: all messages match but junk.
    NotJunk,
}

/// Where a rule puts a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleAction {
    /// Into Junk.
    Junk,
    /// Into the INBOX, also if it looks like junk.
    NeverJunk,
    /// Into the mailbox with this name.
    Folder(String),
    /// To another address.
    Forward {
        /// That address.
        to: String,
        /// Whether the account gets the message, too. The next rules then decide where.
        keep: bool,
    },
}

/// An automatic reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VacationReply {
    /// Its subject, if it is not made of that of the message.
    pub subject: Option<String>,
    /// Its text.
    pub text: String,
    /// The first day on which it is sent, such as `2027-07-01`, or a time in UTC, such as `2027-07-01T08:00:00Z`.
    pub first_day: Option<String>,
    /// The last day, or the time from which it is not sent any more.
    pub last_day: Option<String>,
    /// The offset of these days from UTC, such as `+0200`.
    pub zone: String,
}

impl VacationReply {
    /// When it begins and when it ends.
    #[must_use]
    pub fn period(&self) -> [Option<Timestamp>; 2] {
        let (hours, minutes) = self.zone.split_at_checked(3).unwrap_or_default();
        [(&self.first_day, 0), (&self.last_day, 24 * 3600)].map(|(day, seconds)| {
            let day = day.as_deref()?;
            let midnight = Timestamp::parse_rfc3339(&format!("{day}T00:00:00{hours}:{minutes}"));
            let end = midnight.map(|time| Timestamp::from_secs(time.as_secs() + seconds));
            end.or_else(|| Timestamp::parse_rfc3339(day))
        })
    }
}
