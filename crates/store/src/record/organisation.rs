//! The rules that a tenant sets for its users: required two-factor authentication, an email signature that is filled in from each
//! user's profile, and the features that users may not set up for themselves.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use message::{id::AccountId, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Record, records};

records! {
    FactorRule: "rule about second factors",
    SignatureTemplate: "signature template",
    ProfileDetails: "details of a profile",
    SelfServiceRule: "rule about self-service",
}

/// Maximum size in bytes of the value of a [`ProfileField`].
pub const MAX_DETAIL_BYTES: usize = 200;

/// Who in a tenant must have a second factor, and from when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FactorRule {
    /// When the second factor became required. `None` while a second factor is optional.
    pub since: Option<Timestamp>,
    /// The grace period for setting up a second factor, counted from `since` or from the creation of a newer account.
    pub grace: Duration,
    /// The exempt accounts, each with the end of its exemption; `None` for a permanent exemption.
    pub exemptions: BTreeMap<AccountId, Option<Timestamp>>,
}

impl FactorRule {
    /// Returns the time from which an account needs a second factor besides its password; `None` if it never does.
    #[must_use]
    pub fn deadline(&self, account: AccountId) -> Option<Timestamp> {
        let end_of_grace = self.since?.max(account.id().timestamp()) + self.grace;
        match self.exemptions.get(&account) {
            None => Some(end_of_grace),
            Some(Some(end)) => Some(end_of_grace.max(*end)),
            Some(None) => None,
        }
    }

    /// Whether an account has an exemption that has not ended.
    #[must_use]
    pub fn exempts(&self, account: AccountId, now: Timestamp) -> bool {
        let exemption = self.exemptions.get(&account);
        exemption.is_some_and(|end| end.is_none_or(|end| now < end))
    }
}

/// The template for the email signature of all users of a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignatureTemplate {
    /// The template as the administrator wrote it, with placeholders such as `{name}`. Empty if the template was removed.
    pub source: String,
    /// Whether the source is HTML, not plain text.
    pub is_html: bool,
    /// Whether a user who has a signature of their own gets that instead of the tenant's template.
    pub allows_own: bool,
}

/// The fields of a person's profile besides the name, such as title and phone number. No value is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProfileDetails(pub BTreeMap<ProfileField, String>);

impl ProfileDetails {
    /// The value of a field; empty if there is none.
    #[must_use]
    pub fn get(&self, field: ProfileField) -> &str {
        self.0.get(&field).map_or("", String::as_str)
    }
}

/// A field of [`ProfileDetails`]. Variants are stored by their position, so add new variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names are those on a business card")]
pub enum ProfileField {
    Title,
    Department,
    Company,
    Office,
    Phone,
    Mobile,
    Pronouns,
}

impl ProfileField {
    /// All profile fields.
    pub const ALL: &[Self] = &[
        Self::Title,
        Self::Department,
        Self::Company,
        Self::Office,
        Self::Phone,
        Self::Mobile,
        Self::Pronouns,
    ];

    /// Returns the profile field's name in command-line options and in the placeholders of signature templates.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Title => "title",
            Self::Department => "department",
            Self::Company => "company",
            Self::Office => "office",
            Self::Phone => "phone",
            Self::Mobile => "mobile",
            Self::Pronouns => "pronouns",
        }
    }
}

/// The self-service features that a tenant has turned off for its users. The tenant's service tier may turn off more. This record
/// is written only when all nodes of a cluster support data format level 10.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfServiceRule {
    /// The features that users may not use. Empty for a tenant without this record.
    pub turned_off: BTreeSet<SelfService>,
}

/// A feature that users can use unless their organisation turns it off. Variants are stored by their position, so add new
/// variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SelfService {
    /// Creating masked (disposable) addresses, and sending from them.
    Masks,
    /// Connecting accounts at other providers, and fetching their mail.
    ConnectedAccounts,
    /// Sending mail through the SMTP server of the user's account at another provider.
    ProviderSending,
    /// Using AI assistants through MCP. Stored only when all nodes have [format level 14](super::assistant::ASSISTANT_FORMAT_LEVEL).
    Assistants,
}

impl SelfService {
    /// All self-service features.
    pub const ALL: &[Self] = &[
        Self::Masks,
        Self::ConnectedAccounts,
        Self::ProviderSending,
        Self::Assistants,
    ];

    /// Returns the feature's name in API requests and responses.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Masks => "masks",
            Self::ConnectedAccounts => "connected_accounts",
            Self::ProviderSending => "provider_sending",
            Self::Assistants => "assistants",
        }
    }

    /// Returns the words by which messages for people refer to the feature.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::Masks => "masked addresses",
            Self::ConnectedAccounts => "connected accounts",
            Self::ProviderSending => "sending through other providers",
            Self::Assistants => "AI assistants",
        }
    }
}
