//! The rights of restricted app passwords and tokens, and when app passwords were last used.
//!
//! The record of a restricted credential grants nothing by itself: an app password has an empty list of protocols, and a token
//! has only [`RESTRICTED_SCOPE`]. The credential's rights are in a record of this module, which is committed in the same batch.
//! So a build that does not know this module, or a node that cannot read the record, refuses the credential.

use message::{EmailAddress, MailboxId, Timestamp, mailbox::Rights};
use serde::{Deserialize, Serialize};

use super::{
    Record,
    collection::AccessLevel,
    credential::{CredentialSource, Fingerprint},
    directory::Protocol,
    records,
};

/// The cluster's format level (the newest data format that all its nodes support) from which all nodes know the records of this
/// module.
pub const RESTRICTIONS_FORMAT_LEVEL: u32 = 14;

/// The only scope that is stored in the main record of a token with restricted rights; its real rights are in a separate record.
/// No API route accepts this scope, so the main record alone grants nothing.
pub const RESTRICTED_SCOPE: &str = "restricted";

records! {
    RestrictedCredentials: "restricted credentials of an account",
    AppPasswordUses: "last uses of app passwords",
}

/// The app passwords and tokens of one account that have restricted rights. The entry of a deleted password or token stays until
/// the next entry is added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestrictedCredentials(pub Vec<RestrictedCredential>);

/// An app password or a token with its restriction. The entry is never changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestrictedCredential {
    /// Identifies the app password or the token.
    pub source: CredentialSource,
    /// The protocols to which an app password logs in. Empty for a token.
    pub protocols: Vec<Protocol>,
    /// The rights that the credential has.
    pub restriction: Restriction,
}

/// All that a restricted app password or token may do. It never gets more rights than its account has. The default allows
/// nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restriction {
    /// Whether the credential may read every folder, including folders that are created later or shared with the account.
    pub reads_all_folders: bool,
    /// The credential's rights to single folders. Folders are named by id, so a rename changes nothing, and a new folder with an
    /// old name is not accessible.
    pub folders: Vec<(MailboxId, Rights)>,
    /// The folder to which the credential may add drafts. This alone gives no right to read that folder.
    pub drafts: Option<MailboxId>,
    /// The addresses from which the credential may send.
    pub senders: Vec<EmailAddress>,
    /// The credential's highest access level for calendars, task lists and notes.
    pub calendars: Option<AccessLevel>,
    /// The credential's highest access level for address books.
    pub contacts: Option<AccessLevel>,
    /// The groups of MCP tools that a token may use. A token with any of these scopes works only at the MCP endpoint.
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
    /// Returns the scope's name in requests and answers.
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

/// The last login with each app password of an account, by the fingerprint of the password's hash. Each time is written at most
/// once an hour.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppPasswordUses(pub Vec<(Fingerprint, Timestamp)>);
