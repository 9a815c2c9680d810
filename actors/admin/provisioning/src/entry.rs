//! What a source says about its people and groups.

use std::collections::{BTreeMap, BTreeSet};

use directory::new_password::GivenPassword;
use message::{AccountId, DomainName, EmailAddress, LocalPart, TenantId};
use store::record::{
    organisation::ProfileField,
    people::{GroupMail, MAX_FULL_NAME_BYTES},
};

/// A person or a group. A field that is `None` leaves the account's value as it is.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The key that identifies the entry in its source, also after a change of its address.
    pub(crate) key: String,
    /// Where the entry is in the source, for reports.
    pub(crate) place: String,
    /// The entry's account, if the source knows its id.
    pub(crate) account: Option<AccountId>,
    pub(crate) address: EmailAddress,
    pub(crate) name: Option<String>,
    /// The fields of the profile for which the source has a value.
    pub(crate) details: BTreeMap<ProfileField, String>,
    /// The LDAP distinguished name. It is set if the person's password is checked by an LDAP bind.
    pub(crate) distinguished_name: Option<String>,
    pub(crate) user_name: Option<String>,
    pub(crate) aliases: BTreeSet<EmailAddress>,
    pub(crate) quota: Option<Quota>,
    pub(crate) is_active: Option<bool>,
    pub(crate) password: GivenPassword,
    /// Set if the entry is a group. The value says where the group's mail goes if the group is newly created.
    pub(crate) group: Option<GroupMail>,
    /// The keys of the groups that the entry is a direct member of.
    pub(crate) groups: Option<BTreeSet<String>>,
    /// The members of a group that have no account.
    pub(crate) guests: BTreeSet<EmailAddress>,
}

/// How many bytes an account may store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quota(pub(crate) Option<u64>);

impl Entry {
    /// A person of whom only the address is known.
    pub(crate) fn new(key: String, place: String, address: EmailAddress) -> Self {
        Self {
            key,
            place,
            account: None,
            address,
            name: None,
            details: BTreeMap::new(),
            distinguished_name: None,
            user_name: None,
            aliases: BTreeSet::new(),
            quota: None,
            is_active: None,
            password: GivenPassword::None,
            group: None,
            groups: None,
            guests: BTreeSet::new(),
        }
    }
}

/// Where entries come from.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    /// A CSV file. It manages no account afterwards, so it only adds and suspends, and sets no password that is set already.
    File,
    /// A SCIM client, which sends one change at a time.
    Scim(TenantId),
    /// An LDAP directory.
    Directory {
        name: String,
        tenant: TenantId,
        /// Whether the entries are all that the directory has, and not a partial answer.
        is_complete: bool,
        /// The keys of entries that the directory has, but that cannot be used. Their accounts stay as they are.
        unusable: BTreeSet<String>,
        /// The keys of the people whom the directory calls disabled or expired, also if their entries cannot be used.
        disabled: BTreeSet<String>,
        max_suspended_percent: u32,
    },
}

/// The source name that is recorded in the accounts that a SCIM client has created.
pub(crate) const SCIM: &str = "scim";

/// The origin of a user that the SCIM client has deleted. The origin stays, so that a namesake does not get the account.
pub(crate) const DELETED_BY_SCIM: &str = "scim (deleted)";

impl Source {
    /// The name that this source records in the accounts that it manages, and the tenant of those accounts. `None` for a file.
    pub(crate) fn owner(&self) -> Option<(&str, TenantId)> {
        match self {
            Self::File => None,
            Self::Scim(tenant) => Some((SCIM, *tenant)),
            Self::Directory { name, tenant, .. } => Some((name, *tenant)),
        }
    }
}

/// A name on one line, shortened to what a profile takes.
pub(crate) fn fitting_name(text: &str) -> String {
    let words = text
        .split(|it: char| it.is_whitespace() || it.is_control())
        .filter(|word| !word.is_empty());
    let mut name = Vec::from_iter(words).join(" ");
    name.truncate(name.floor_char_boundary(MAX_FULL_NAME_BYTES));
    name.trim_end().to_owned()
}

/// An address by which ACLs name a group that has none in its source. The key keeps groups with similar names apart.
pub(crate) fn address_of_group(name: &str, key: Option<&str>, domain: &DomainName) -> Option<EmailAddress> {
    let lower = name.to_ascii_lowercase();
    let words = lower
        .split(|it: char| !it.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let mut local = Vec::from_iter(["group"].into_iter().chain(words)).join("-");
    local.truncate(40);

    if let Some(key) = key {
        let end: String = key
            .chars()
            .rev()
            .filter(char::is_ascii_alphanumeric)
            .take(6)
            .collect();
        local = format!("{}-{end}", local.trim_end_matches('-'));
    }
    EmailAddress::new(LocalPart::from_content(&local).ok()?, domain.clone().into()).ok()
}

/// The address in a value such as `smtp:alice@example.org`. SIP and X.500 addresses give `None`.
pub(crate) fn smtp_address(value: &str) -> Option<&str> {
    match value.split_once(':') {
        Some((kind, address)) => kind.eq_ignore_ascii_case("smtp").then_some(address),
        None => Some(value),
    }
}
