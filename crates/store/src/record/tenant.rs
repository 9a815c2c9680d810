//! The service tier, status and daily usage of tenants, their domains that await verification, and the branding of their login
//! pages.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::state::{Limits, TenantState, Usage};

/// A tenant's limits, features and status. A tier is a set of limits and features that the configuration defines. A tenant
/// without this record is active and has no tier.
///
/// The values of the tier are copied here, because commands cannot read the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantPlan {
    /// The name of the tenant's service tier, a set of limits and features that the configuration defines.
    pub tier: Option<String>,
    /// The tenant's limits. The limits on accounts and storage are enforced through their copies in [`TenantState`].
    pub limits: BTreeMap<Resource, u64>,
    /// The limits that were set individually for this tenant, and so do not change with its service tier.
    pub adjusted: BTreeSet<Resource>,
    /// The features that the tenant may use; `None` for all.
    pub features: Option<BTreeSet<String>>,
    /// Whether the features were set individually for this tenant, and so do not change with its service tier.
    pub has_adjusted_features: bool,
    /// Whether the tenant is active, restricted or suspended. The value is ignored while the field `deleted` is set.
    pub standing: Status,
    /// When the tenant was deleted.
    pub deleted: Option<Timestamp>,
}

impl TenantPlan {
    /// Derives a plan (limits, features and status) from the quota in a tenant's counters, for a tenant that has no stored plan.
    #[must_use]
    pub fn of_state(state: &TenantState) -> Self {
        let mut plan = Self::default();
        plan.set_limit(Resource::Accounts, state.max_accounts.map(u64::from));
        plan.set_limit(Resource::Size, state.limits.octets);
        plan.set_limit(Resource::Messages, state.limits.messages);
        plan.adjusted = plan.limits.keys().copied().collect();
        plan
    }

    /// Returns the tenant's effective status: `Deleted` if it was deleted, or else the status that is stored in the field
    /// `standing`.
    #[must_use]
    pub fn status(&self) -> Status {
        self.deleted.map_or(self.standing, |_| Status::Deleted)
    }

    /// Whether the tenant has a feature.
    #[must_use]
    pub fn has(&self, feature: &str) -> bool {
        self.features.as_ref().is_none_or(|all| all.contains(feature))
    }

    /// Returns the tenant's limit for a resource; `None` if it is unlimited.
    #[must_use]
    pub fn limit(&self, resource: Resource) -> Option<u64> {
        self.limits.get(&resource).copied()
    }

    /// Sets the tenant's limit for a resource. `None` removes the limit.
    pub fn set_limit(&mut self, resource: Resource, limit: Option<u64>) {
        match limit {
            Some(limit) => self.limits.insert(resource, limit),
            None => self.limits.remove(&resource),
        };
    }
}

/// The status of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// The tenant can use everything in its plan.
    #[default]
    Active,
    /// The tenant receives mail and its users can read it, but they cannot send or add anything.
    Restricted,
    /// Nobody can log in.
    Suspended {
        /// Whether new mail is refused.
        refuses_mail: bool,
    },
    /// Nobody can log in, and mail is refused.
    Deleted,
}

impl Status {
    /// Returns the status's name in lower case.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Restricted => "restricted",
            Self::Suspended { .. } => "suspended",
            Self::Deleted => "deleted",
        }
    }

    /// Whether accounts and tokens of the tenant can be used.
    #[must_use]
    pub const fn allows_login(self) -> bool {
        matches!(self, Self::Active | Self::Restricted)
    }

    /// Whether mail for the tenant is refused.
    #[must_use]
    pub const fn refuses_mail(self) -> bool {
        matches!(self, Self::Suspended { refuses_mail: true } | Self::Deleted)
    }
}

/// A resource that a tenant's plan can limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Resource {
    /// The number of accounts.
    Accounts,
    /// The number of domains.
    Domains,
    /// The total size of stored messages, in bytes.
    Size,
    /// The number of stored messages.
    Messages,
    /// The number of messages submitted in a day.
    Sent,
    /// The number of concurrent deliveries to mailboxes.
    Deliveries,
}

impl Resource {
    /// All resources that a plan can limit.
    pub const ALL: [Self; 6] = [
        Self::Accounts,
        Self::Domains,
        Self::Size,
        Self::Messages,
        Self::Sent,
        Self::Deliveries,
    ];

    /// Returns the resource's name in options and settings.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Accounts => "accounts",
            Self::Domains => "domains",
            Self::Size => "size",
            Self::Messages => "messages",
            Self::Sent => "sent",
            Self::Deliveries => "deliveries",
        }
    }
}

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// A day in UTC, counted from 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Day(pub u32);

impl Day {
    /// Returns the day (UTC) that contains a time.
    #[must_use]
    pub const fn of(time: Timestamp) -> Self {
        Self((time.as_secs() / SECONDS_PER_DAY) as u32)
    }

    /// Returns the first moment of the day.
    #[must_use]
    pub const fn begin(self) -> Timestamp {
        Timestamp::from_secs(self.0 as u64 * SECONDS_PER_DAY)
    }

    /// The first moment of the next day.
    #[must_use]
    pub const fn end(self) -> Timestamp {
        Self(self.0.saturating_add(1)).begin()
    }
}

/// What a tenant used on one day.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayUsage {
    /// The number of the tenant's accounts when they were last counted on this day.
    pub accounts: u32,
    /// The number of the tenant's domains when they were last counted on this day.
    pub domains: u32,
    /// The size in bytes of the tenant's mail when it was last counted on this day.
    pub octets: u64,
    /// The number of API requests made with the tenant's tokens.
    pub api_calls: u64,
    /// The number of messages that the tenant received, by hour (UTC).
    pub received: [u32; 24],
    /// The number of messages that the tenant's accounts submitted, by hour (UTC).
    pub sent: [u32; 24],
}

impl DayUsage {
    /// Returns this day's usage, with the numbers of accounts, domains and bytes replaced by the tenant's current counters in
    /// `state`.
    #[must_use]
    pub const fn with(&self, state: &TenantState) -> Self {
        Self {
            accounts: state.accounts,
            domains: state.domains,
            octets: state.usage.octets,
            ..*self
        }
    }

    /// Returns the number of messages received on the whole day.
    #[must_use]
    pub fn all_received(&self) -> u64 {
        self.received.into_iter().map(u64::from).sum()
    }

    /// Returns the number of messages submitted on the whole day.
    #[must_use]
    pub fn all_sent(&self) -> u64 {
        self.sent.into_iter().map(u64::from).sum()
    }
}

/// The last warning that a tenant got about each of its limits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices(pub BTreeMap<Resource, Notice>);

/// The last warning that a tenant was sent about approaching or reaching one of its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The threshold that the usage had reached, in percent of the limit.
    pub percent: u64,
    /// The day on which the notice was sent.
    pub day: Day,
}

/// Records when mail for a tenant was first refused because its storage was full. The record no longer applies once the tenant's
/// usage or quota differs from the values stored here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageFull {
    /// When mail was first refused.
    pub since: Timestamp,
    /// The tenant's usage at the first refusal.
    pub usage: Usage,
    /// The tenant's quota at the first refusal.
    pub limits: Limits,
}

/// The report on the permanent deletion ("erasure") of a tenant's data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasure {
    /// The name of the tenant.
    pub name: String,
    /// When the tenant was deleted.
    pub deleted: Timestamp,
    /// When the erasure began.
    pub begun: Timestamp,
    /// When the erasure was finished; `None` while data remains.
    pub finished: Option<Timestamp>,
    /// How many domains the tenant had when the erasure began.
    pub domains: u32,
    /// How many accounts the tenant had when the erasure began.
    pub accounts: u32,
    /// The size and number of the tenant's messages when the erasure began.
    pub usage: Usage,
}

/// A domain whose ownership a tenant has yet to prove. The record does not reserve the domain's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingDomain {
    /// The token that the tenant must publish in a TXT record to prove its ownership.
    pub token: u128,
    /// When the domain was added.
    pub created: Timestamp,
}

/// How the login page of a domain looks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branding {
    /// The name of the organisation.
    pub name: Option<String>,
    /// Red, green and blue of the accent colour.
    pub accent: Option<[u8; 3]>,
    /// The logo as a PNG image.
    pub logo: Option<Bytes>,
}
