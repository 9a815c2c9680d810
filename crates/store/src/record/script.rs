//! The Sieve scripts and the rules of an account.

use std::collections::{BTreeMap, BTreeSet};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::deserialize_trailing_field;

/// The most Sieve scripts that an account may have.
pub const MAX_SCRIPTS: usize = 32;
/// Maximum size in bytes of a Sieve script, including the script that is generated from the mail rules.
pub const MAX_SCRIPT_OCTETS: usize = 256 << 10;
/// Maximum size in bytes of a script's name, enough for 128 characters. RFC 5804 §1.6
pub const MAX_NAME_OCTETS: usize = 512;
/// The most mail rules that an account may have.
pub const MAX_RULES: usize = 200;

/// The names of the scripts of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptList {
    /// The names of all the account's scripts.
    pub names: BTreeSet<String>,
    /// The name of the active script, which runs at delivery.
    pub active: Option<String>,
    /// The JMAP ids of scripts, by name. Only ids that differ from the default, which is the CRC-32 of the script's name, are
    /// stored.
    #[serde(
        skip_serializing_if = "BTreeMap::is_empty",
        deserialize_with = "deserialize_trailing_field"
    )]
    ids: BTreeMap<String, u32>,
}

impl ScriptList {
    /// Returns the id of a script, which stays the same when the script is renamed. RFC 9661 §2.1
    #[must_use]
    pub fn id(&self, name: &str) -> u32 {
        self.ids
            .get(name)
            .copied()
            .unwrap_or_else(|| crc32fast::hash(name.as_bytes()))
    }

    /// Adds a script name with this id, or with the next free id if this id is taken.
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

/// The mail rules of an account. They run before the account's active Sieve script.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailRules {
    /// The filter rules in order. The first rule that matches decides.
    pub rules: Vec<MailRule>,
    /// The automatic reply (out of office), if it is turned on.
    pub vacation: Option<VacationReply>,
    /// The rules and the automatic reply, translated into a Sieve script.
    pub source: String,
    /// The text and dates of the automatic reply while it is turned off, kept because JMAP's `VacationResponse` has them even then.
    /// RFC 8621 §8
    #[serde(
        skip_serializing_if = "Option::is_none",
        deserialize_with = "deserialize_trailing_field"
    )]
    pub disabled_vacation: Option<VacationReply>,
}

impl MailRules {
    /// The name of the [annotation](Self::annotation) that stores the mail rules whose condition is a search query. An annotation
    /// is a comment `# NAME VALUE` at the top of the generated Sieve script.
    pub const SEARCH_RULES: &str = "search-rules";

    /// Returns the name and value of each annotation: a comment `# NAME VALUE` at the top of the generated Sieve script.
    /// Annotations hold data that this record has no field for, because a new field would make the record unreadable for older
    /// versions of the server. Comments further down do not count, because they may be a part of the text of an automatic reply.
    pub fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        let lines = self.source.lines();
        lines.map_while(|line| line.strip_prefix("# ")?.split_once(' '))
    }

    /// Returns the value of the comment `# NAME VALUE` with this name at the top of the generated Sieve script; see
    /// [`annotations`](Self::annotations).
    #[must_use]
    pub fn annotation(&self, name: &str) -> Option<&str> {
        let found = self.annotations().find(|(other, _)| *other == name);
        found.map(|(_, value)| value)
    }

    /// Whether there are no rules and no automatic reply, so that the record need not be stored.
    pub(crate) fn is_empty(&self) -> bool {
        self.rules.is_empty()
            && self.vacation.is_none()
            && self.disabled_vacation.is_none()
            && self.annotation(Self::SEARCH_RULES).is_none()
    }
}

/// A filter rule: a condition on one field of a message, and an action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailRule {
    /// The rule's id, which stays the same when other rules are added or deleted.
    pub id: u32,
    /// The part of the message that is compared with `value`.
    pub field: RuleField,
    /// The address, domain or text that `field` must match.
    pub value: String,
    /// What is done with a matching message.
    pub action: RuleAction,
}

/// The part of a message that a mail rule compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleField {
    /// The address in From, or its domain.
    From,
    /// The addresses in To and Cc, or their domains.
    To,
    /// The rule's value must be a part of the subject.
    Subject,
    /// The rule's value must be a part of the List-Id header field.
    List,
    /// No field is compared: all messages match except junk.
    NotJunk,
}

/// What a mail rule does with a matching message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleAction {
    /// Files the message into Junk.
    Junk,
    /// Files the message into the INBOX, even if it looks like junk.
    NeverJunk,
    /// Files the message into the mailbox with this name.
    Folder(String),
    /// Forwards the message to another address.
    Forward {
        /// The address to which the message is forwarded.
        to: String,
        /// Whether the account also keeps the message. The following rules then decide into which mailbox it goes.
        keep: bool,
    },
}

/// An automatic reply (out of office).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VacationReply {
    /// The subject of the reply. With `None`, it is derived from the subject of the incoming message.
    pub subject: Option<String>,
    /// The body text of the reply.
    pub text: String,
    /// The first day on which the reply is sent, such as `2027-07-01`, or a time in UTC, such as `2027-07-01T08:00:00Z`.
    pub first_day: Option<String>,
    /// The last day on which the reply is sent, or the time in UTC from which it is no longer sent.
    pub last_day: Option<String>,
    /// The offset from UTC in which `first_day` and `last_day` are meant, such as `+0200`.
    pub zone: String,
}

impl VacationReply {
    /// Returns the times at which the automatic reply begins and ends. `None` means no limit on that side.
    #[must_use]
    pub fn period(&self) -> [Option<Timestamp>; 2] {
        [
            self.parse_boundary(self.first_day.as_deref(), 0),
            self.parse_boundary(self.last_day.as_deref(), 24 * 3600),
        ]
    }

    /// Parses the start or end of an automatic reply's period (`first_day` or `last_day`). For a date, the result is `seconds`
    /// after the local midnight at which that date begins. For a full time, the result is exactly that time.
    fn parse_boundary(&self, day: Option<&str>, seconds: u64) -> Option<Timestamp> {
        let day = day?;
        let (hours, minutes) = self.zone.split_at_checked(3).unwrap_or_default();
        match Timestamp::parse_rfc3339(&format!("{day}T00:00:00{hours}:{minutes}")) {
            Some(midnight) => Some(Timestamp::from_secs(midnight.as_secs() + seconds)),
            None => Timestamp::parse_rfc3339(day),
        }
    }
}
