//! The reasons for which a command is rejected.

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    key::Damaged,
    literal::{Literal, intern},
    record::RecordError,
};

/// The reason for rejecting a command. A rejected command changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Rejected {
    /// There is no such tenant.
    #[error("no such tenant")]
    NoSuchTenant,
    /// There is no such domain, or it belongs to another tenant.
    #[error("no such domain")]
    NoSuchDomain,
    /// There is no such account.
    #[error("no such account")]
    NoSuchAccount,
    /// There is no such alias.
    #[error("no such alias")]
    NoSuchAlias,
    /// The network is not banned.
    #[error("no such ban")]
    NoSuchBan,
    /// There is no such mailbox, or it belongs to another account.
    #[error("no such mailbox")]
    NoSuchMailbox,
    /// The message is not in the mail queue (spool), or not in the mailbox.
    #[error("no such message")]
    NoSuchMessage,
    /// The queued message has no such recipient that still waits for delivery.
    #[error("no such recipient")]
    NoSuchRecipient,
    /// The domain has no such DKIM key.
    #[error("no such DKIM key")]
    NoSuchDkimKey,
    /// The account has no such application password.
    #[error("no such application password")]
    NoSuchAppPassword,
    /// The account has no such sender identity (an additional address that it may send as).
    #[error("no such identity")]
    NoSuchIdentity,
    /// The account has no such script.
    #[error("no such script")]
    NoSuchScript,
    /// The active script cannot be deleted.
    #[error("the script is active; deactivate it first")]
    ScriptIsActive,
    /// The account is not suspended.
    #[error("the account is not suspended")]
    NotSuspended,
    /// The object to create exists already.
    #[error("{0} exists")]
    Exists(Noun),
    /// The object to delete still contains something.
    #[error("{0} is not empty")]
    NotEmpty(Noun),
    /// The command is invalid. The text says which rule it breaks.
    #[error("not permitted: {0}")]
    NotPermitted(#[serde(deserialize_with = "intern")] Literal),
    /// A quota would be exceeded.
    #[error("over the quota of the {whose}")]
    OverQuota {
        /// Whose quota would be exceeded: the account's or the tenant's.
        whose: Noun,
    },
    /// The tenant has as many accounts or domains as it may have.
    #[error(
        "over the quota of the tenant: its limit of {what} is {limit}; the operator of this server can raise it"
    )]
    TenantLimit {
        /// The name of the limited resource, such as "accounts".
        #[serde(deserialize_with = "intern")]
        what: Literal,
        /// The maximum that the tenant's plan allows.
        limit: u64,
    },
    /// The tenant is not active, so it may neither send mail nor add accounts, domains or aliases. The text names its status,
    /// such as "suspended".
    #[error("the tenant is {0}: nothing can be sent or added; ask the operator of this server")]
    TenantInactive(#[serde(deserialize_with = "intern")] Literal),
    /// The tenant has submitted as many messages as it may in a day.
    #[error("the daily limit of {limit} messages is used up; sending resumes at {resumes}")]
    DailyLimit {
        /// The number of messages that the tenant may submit in a day.
        limit: u64,
        /// The start of the next day (UTC), when sending is allowed again.
        resumes: Timestamp,
    },
    /// The records have changed since the caller read them to build the command.
    #[error("out of date: {0}")]
    Stale(#[serde(deserialize_with = "intern")] Literal),
    /// A size or a count in the command exceeds its limit.
    #[error("{what} is more than {limit}")]
    TooLarge {
        /// The name of the quantity that is too large, for the error text.
        #[serde(deserialize_with = "intern")]
        what: Literal,
        /// The limit, in bytes or items.
        limit: usize,
    },
    /// A required record is damaged.
    #[error(transparent)]
    Damaged(#[from] Damaged),
    /// The engine cannot read a required record.
    #[error("{0}")]
    Unreadable(String),
    /// Records contradict each other, or an internal limit of the store is exceeded. Either indicates a bug.
    #[error("broken: {0}")]
    Broken(String),
    /// There is no such collection (calendar, address book or file folder), or it belongs to another account.
    #[error("no such collection")]
    NoSuchCollection,
    /// The records that an [`IfUnchanged`](crate::command::IfUnchanged) command depends on have changed. Unlike after the
    /// rejection `Stale`, a retry is useless.
    #[error("another client has changed the state")]
    StateChanged,
}

impl Rejected {
    /// Creates the rejection for records that contradict each other, which indicates a bug.
    pub(crate) fn broken(reason: &str) -> Self {
        Self::Broken(reason.to_owned())
    }
}

impl From<RecordError> for Rejected {
    /// Treats a record that cannot be encoded as a bug.
    fn from(error: RecordError) -> Self {
        Self::Broken(error.to_string())
    }
}

macro_rules! nouns {
    ($($name:ident: $text:literal,)+) => {
        /// The kind of object that a rejection is about.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Noun {$(
            #[doc = $text]
            $name,
        )+}

        impl std::fmt::Display for Noun {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self {
                    $(Self::$name => $text,)+
                })
            }
        }
    };
}

nouns! {
    Tenant: "tenant",
    Domain: "domain",
    DkimKey: "DKIM key",
    Account: "account",
    Address: "address",
    Mailbox: "mailbox",
    Message: "message",
    AppPassword: "application password",
    Identity: "identity",
    Script: "script",
    Suspension: "suspension",
    DecoyKey: "secret of unknown accounts",
    Ban: "ban",
    AuditEntry: "audit entry",
    Collection: "collection",
}
