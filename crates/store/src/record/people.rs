//! What is known of an account besides its login and its mail: its name, its groups, and where it comes from.
//!
//! A group is an account whose profile says so. So it can have an address, mailboxes and a calendar, and ACLs can name it, in the
//! same way as any account. Memberships are in the profiles of the members, which keeps every record small.

use std::collections::BTreeSet;

use message::{
    address::EmailAddress,
    id::{AccountId, ID_LENGTH},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Record, directory::Account, list::ListMember, mailbox::Rights, records};

/// Stands in an ACL for every account of the tenant. No account has this id.
pub const ANYONE: AccountId = AccountId::from_bytes([u8::MAX; ID_LENGTH]);

/// What members may do in the mailboxes of their group: everything but granting rights.
pub const MEMBER_RIGHTS: Rights = Rights::ALL.without(Rights::ADMINISTER);

/// Bytes of a full name.
pub const MAX_FULL_NAME_BYTES: usize = 256;
/// How many groups an account may be in. Active Directory allows 1,015.
pub const MAX_GROUPS: usize = 1024;
/// How many members of a group may be addresses without an account.
pub const MAX_GUESTS: usize = 10_000;

records! {
    Profile: "profile of an account",
    DeletedAccount: "deleted account",
}

/// The profile of an account. One without a record has the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The full name; empty if there is none.
    pub name: String,
    /// The groups that it is directly in. Some may have been deleted.
    pub groups: BTreeSet<AccountId>,
    /// Set if the account is a group.
    pub group: Option<Group>,
    /// Set if it is synchronised from elsewhere.
    pub origin: Option<Origin>,
    /// Earlier addresses, which log in for as long as they are its aliases.
    pub former_logins: Vec<EmailAddress>,
    /// Lets somebody choose the password, once.
    pub invitation: Option<Invitation>,
    /// What it may send although it is suspended.
    pub absence: Option<Absence>,
    /// The percentage of its quota at which the owner was last warned; 0 if there is no warning.
    pub quota_warning: u8,
}

/// What a group has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Where mail for its address goes.
    pub mail: GroupMail,
    /// Whether its members share its mailboxes.
    pub has_mailbox: bool,
    /// Whether each reader of these has their own `\Seen`.
    pub has_own_seen: bool,
    /// Whether its members share its calendars.
    pub has_calendar: bool,
    /// Whether its members may send from its address.
    pub may_send_as: bool,
    /// Whether its mailboxes are the public folders of its tenant.
    pub is_public: bool,
    /// Members without an account in the tenant. They only get mail.
    pub guests: BTreeSet<EmailAddress>,
}

/// Where mail for the address of a group goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupMail {
    /// To each member.
    #[default]
    Members,
    /// Into the shared mailbox.
    Mailbox,
    /// Into the shared mailbox, and to each member.
    Both,
    /// It is refused like mail for an unknown address.
    Refused,
}

/// Where an account is synchronised from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The name of the directory in the configuration, or `scim`.
    pub source: String,
    /// Identifies it there, also after a change of its address.
    pub key: String,
    /// Set if its password is checked by a bind to that directory.
    pub distinguished_name: Option<String>,
    /// The `userName` of SCIM, which need not be an address.
    pub user_name: Option<String>,
    /// The aliases, and the guests of a group, that the source has named. It removes no others.
    pub aliases: BTreeSet<EmailAddress>,
    /// Whether the source has suspended it. It does not resume what an administrator has suspended.
    pub has_suspended: bool,
}

/// An invitation to choose a password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The hash of its code, which is long and random.
    pub hash: [u8; 32],
    /// When it ends.
    pub expires: Timestamp,
}

/// What an administrator has set up for a suspended account. Its own scripts send nothing: a thief may have written them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Absence {
    /// The address to which its mail may be forwarded.
    pub forwards_to: Option<EmailAddress>,
    /// Whether it may answer the sender of a message.
    pub replies: bool,
}

/// An account that was deleted and can come back. Its address is free, and all its other records are unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedAccount {
    /// Its record.
    pub account: Account,
    /// When it was deleted.
    pub at: Timestamp,
    /// The mailing lists that it has left.
    pub lists: Vec<FormerMembership>,
}

/// What a deleted account was in a mailing list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerMembership {
    /// The address of the list.
    pub list: EmailAddress,
    /// Set if it was a member.
    pub member: Option<ListMember>,
    /// Whether it was a moderator.
    pub is_moderator: bool,
}
