//! The profile of an account, which has its full name, its groups and the directory it is synchronised from; and soft-deleted
//! accounts.
//!
//! A group is an account whose profile marks it as a group. So a group can have an address, mailboxes and a calendar, and ACLs
//! can name it, in the same way as any account. Memberships are in the profiles of the members, which keeps every record small.

use std::collections::BTreeSet;

use message::{
    address::EmailAddress,
    id::{AccountId, ID_LENGTH},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::{Record, directory::Account, list::ListMember, mailbox::Rights, records};

/// The grantee in an ACL that stands for every account of the tenant. No account has this id.
pub const ANYONE: AccountId = AccountId::from_bytes([u8::MAX; ID_LENGTH]);

/// The rights of a group's members in the group's mailboxes: everything but granting rights.
pub const MEMBER_RIGHTS: Rights = Rights::ALL.without(Rights::ADMINISTER);

/// Maximum size in bytes of a full name.
pub const MAX_FULL_NAME_BYTES: usize = 256;
/// How many groups an account may be in. Active Directory allows 1,015.
pub const MAX_GROUPS: usize = 1024;
/// How many members of a group may be external addresses ("guests"), which have no account in the tenant.
pub const MAX_GUESTS: usize = 10_000;

records! {
    Profile: "profile of an account",
    DeletedAccount: "deleted account",
}

/// The profile of an account. An account without this record has the default profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// The full name; empty if there is none.
    pub name: String,
    /// The groups of which the account is a direct member. Some of these groups may have been deleted.
    pub groups: BTreeSet<AccountId>,
    /// Set if the account is a group.
    pub group: Option<Group>,
    /// Set if the account is synchronised from an LDAP directory or through SCIM.
    pub origin: Option<Origin>,
    /// The addresses that the account had before it was renamed. Each works as a login name for as long as it is an alias of the
    /// account.
    pub former_logins: Vec<EmailAddress>,
    /// A pending invitation, which lets its holder choose the account's password once.
    pub invitation: Option<Invitation>,
    /// For a suspended account, the forwarding and automatic replies that an administrator has allowed to continue.
    pub absence: Option<Absence>,
    /// The percentage of the account's quota at which its owner was last warned; 0 if there is no warning.
    pub quota_warning: u8,
}

/// The settings of an account that is a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Where mail for the group's address goes.
    pub mail: GroupMail,
    /// Whether the members share the group's mailboxes.
    pub has_mailbox: bool,
    /// Whether each reader of the group's mailboxes has a private `\Seen` flag.
    pub has_own_seen: bool,
    /// Whether the members share the group's calendars.
    pub has_calendar: bool,
    /// Whether the members may send from the group's address.
    pub may_send_as: bool,
    /// Whether the group's mailboxes are the public folders of its tenant.
    pub is_public: bool,
    /// Members without an account in the tenant. These members only receive the group's mail.
    pub guests: BTreeSet<EmailAddress>,
}

/// Where mail for the address of a group goes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupMail {
    /// Each member gets a copy of the mail.
    #[default]
    Members,
    /// The mail goes into the group's shared mailbox.
    Mailbox,
    /// The mail goes into the group's shared mailbox, and each member gets a copy.
    Both,
    /// The mail is refused like mail for an unknown address.
    Refused,
}

/// Where an account is synchronised from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The name of the LDAP directory in the configuration, or `scim`.
    pub source: String,
    /// The account's id in the source directory, which stays the same when its address changes.
    pub key: String,
    /// The account's LDAP DN. Set if its password is checked by a bind to the directory.
    pub distinguished_name: Option<String>,
    /// The `userName` of SCIM, which need not be an address.
    pub user_name: Option<String>,
    /// The account's aliases, and a group's external members, that came from the LDAP directory or from SCIM. Synchronisation
    /// removes only these, never those that an administrator has added on this server.
    pub aliases: BTreeSet<EmailAddress>,
    /// Whether synchronisation has suspended the account. Synchronisation does not resume an account that an administrator has
    /// suspended.
    pub has_suspended: bool,
}

/// An invitation to choose a password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The hash of the invitation's code, which is long and random.
    pub hash: [u8; 32],
    /// When the invitation expires.
    pub expires: Timestamp,
}

/// The forwarding and automatic replies that an administrator has allowed for a suspended account. The account's own scripts
/// send nothing else, because an intruder may have written them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Absence {
    /// The address to which the suspended account's mail may be forwarded.
    pub forwards_to: Option<EmailAddress>,
    /// Whether the suspended account may send automatic replies.
    pub replies: bool,
}

/// An account that was soft-deleted and can be restored. Its address is free, and all its other records are unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedAccount {
    /// The directory record that the account had.
    pub account: Account,
    /// When the account was deleted.
    pub at: Timestamp,
    /// The mailing lists from which the account was removed when it was deleted, so that undeleting can add it again.
    pub lists: Vec<FormerMembership>,
}

/// The membership or moderator role that a deleted account had in a mailing list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerMembership {
    /// The address of the list.
    pub list: EmailAddress,
    /// The account's member record, if it was a member of the list.
    pub member: Option<ListMember>,
    /// Whether the account was a moderator of the list.
    pub is_moderator: bool,
}
