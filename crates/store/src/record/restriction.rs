//! What restricted app passwords and tokens may do, and when app passwords were last used.
//!
//! The record of a restricted credential grants nothing by itself: an app password has an empty list of protocols, and a token has
//! only [`RESTRICTED_SCOPE`]. Its rights stand here, and are committed in the same batch. So a build that does not know this
//! module, or a node that cannot read the record, refuses the credential.

use message::{EmailAddress, MailboxId, Timestamp, mailbox::Rights};
use serde::{Deserialize, Serialize};

use super::{
    Record,
    collection::AccessLevel,
    credential::{CredentialSource, Fingerprint},
    directory::Protocol,
    records,
};

/// The format level of a cluster whose nodes all know the records of this module.
pub const RESTRICTIONS_FORMAT_LEVEL: u32 = 14;

/// The only scope in the record of a restricted token. No route has it.
pub const RESTRICTED_SCOPE: &str = "restricted";

records! {
    RestrictedCredentials: "restricted credentials of an account",
    AppPasswordUses: "last uses of app passwords",
}

/// The restricted credentials of one account. Those that were removed stay until the next one is added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestrictedCredentials(pub Vec<RestrictedCredential>);

/// An app password or a token with its restriction. It is never changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestrictedCredential {
    /// The app password or the token.
    pub source: CredentialSource,
    /// The protocols to which an app password logs in. Empty for a token.
    pub protocols: Vec<Protocol>,
    /// What it may do there.
    pub restriction: Restriction,
}

/// All that a restricted credential may do, if its account may do that too. The default allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restriction {
    /// Whether it reads every folder, including later ones and those that others share with the account.
    pub reads_all_folders: bool,
    /// Its rights to single folders. They are ids, so a rename changes nothing, and a new folder with an old name is not opened.
    pub folders: Vec<(MailboxId, Rights)>,
    /// The folder to which it adds drafts. This alone does not let it read that folder.
    pub drafts: Option<MailboxId>,
    /// The addresses from which it sends.
    pub senders: Vec<EmailAddress>,
    /// Its highest access to calendars, task lists and notes.
    pub calendars: Option<AccessLevel>,
    /// Its highest access to address books.
    pub contacts: Option<AccessLevel>,
    /// A token with any of these scopes opens the MCP endpoint, and nothing else.
    pub mcp: Vec<McpScope>,
}

/// A group of tools of the MCP endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum McpScope {
    /// Lists folders, and searches and reads mail.
    Read,
    /// Writes drafts.
    Draft,
    /// Flags and moves mail.
    Organize,
    /// Lists events, finds free time and adds events.
    Calendar,
    /// Searches contacts.
    Contacts,
}

impl McpScope {
    /// Its name in requests and answers.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Draft => "draft",
            Self::Organize => "organize",
            Self::Calendar => "calendar",
            Self::Contacts => "contacts",
        }
    }
}

/// The last login with each app password of an account, by the fingerprint of its hash. A password's time is written once an hour.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPasswordUses(pub Vec<(Fingerprint, Timestamp)>);
