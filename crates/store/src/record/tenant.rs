//! Tier, status and daily usage of tenants, and what their domains have besides mail.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use message::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::state::{Limits, TenantState, Usage};

/// What a tenant may do. Without this record it is active and has no tier.
///
/// The values of the tier are copied here, because commands cannot read the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantPlan {
    /// The name of its tier.
    pub tier: Option<String>,
    /// Its limits. Accounts and storage are enforced by those in its [`TenantState`].
    pub limits: BTreeMap<Resource, u64>,
    /// The limits that do not follow the tier.
    pub adjusted: BTreeSet<Resource>,
    /// Its features; `None` for all.
    pub features: Option<BTreeSet<String>>,
    /// Whether the features do not follow the tier.
    pub has_adjusted_features: bool,
    /// Its status while it is not deleted.
    pub standing: Status,
    /// When it was deleted.
    pub deleted: Option<Timestamp>,
}

impl TenantPlan {
    /// The plan of a tenant without this record, which may have a quota.
    #[must_use]
    pub fn of_state(state: &TenantState) -> Self {
        let mut plan = Self::default();
        plan.set_limit(Resource::Accounts, state.max_accounts.map(u64::from));
        plan.set_limit(Resource::Size, state.limits.octets);
        plan.set_limit(Resource::Messages, state.limits.messages);
        plan.adjusted = plan.limits.keys().copied().collect();
        plan
    }

    /// The status.
    #[must_use]
    pub fn status(&self) -> Status {
        self.deleted.map_or(self.standing, |_| Status::Deleted)
    }

    /// Whether the tenant has a feature.
    #[must_use]
    pub fn has(&self, feature: &str) -> bool {
        self.features.as_ref().is_none_or(|all| all.contains(feature))
    }

    /// A limit, if there is one.
    #[must_use]
    pub fn limit(&self, resource: Resource) -> Option<u64> {
        self.limits.get(&resource).copied()
    }

    /// Sets or removes a limit.
    pub fn set_limit(&mut self, resource: Resource, limit: Option<u64>) {
        self.limits.remove(&resource);
        self.limits.extend(limit.map(|limit| (resource, limit)));
    }
}

/// The status of a tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// Everything works.
    #[default]
    Active,
    /// Mail is received and can be read; nothing can be sent or added.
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
    /// Its name.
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

/// What can be limited for a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Resource {
    /// Accounts.
    Accounts,
    /// Domains.
    Domains,
    /// Octets of stored messages.
    Size,
    /// Stored messages.
    Messages,
    /// Messages submitted in a day.
    Sent,
    /// Deliveries to mailboxes at the same time.
    Deliveries,
}

impl Resource {
    /// All resources.
    pub const ALL: [Self; 6] = [
        Self::Accounts,
        Self::Domains,
        Self::Size,
        Self::Messages,
        Self::Sent,
        Self::Deliveries,
    ];

    /// Its name in options and settings.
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

/// Seconds of a day.
const DAY: u64 = 24 * 60 * 60;

/// A day in UTC, counted from 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Day(pub u32);

impl Day {
    /// The day of a time.
    #[must_use]
    pub const fn of(time: Timestamp) -> Self {
        Self((time.as_secs() / DAY) as u32)
    }

    /// Its first moment.
    #[must_use]
    pub const fn begin(self) -> Timestamp {
        Timestamp::from_secs(self.0 as u64 * DAY)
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
    /// Its accounts when they were last counted.
    pub accounts: u32,
    /// Its domains at that time.
    pub domains: u32,
    /// Octets of its mail at that time.
    pub octets: u64,
    /// Requests with its tokens.
    pub api_calls: u64,
    /// Messages for it, by hour.
    pub received: [u32; 24],
    /// Messages that its accounts submitted, by hour.
    pub sent: [u32; 24],
}

impl DayUsage {
    /// The same with the current accounts, domains and octets.
    #[must_use]
    pub const fn with(&self, state: &TenantState) -> Self {
        Self {
            accounts: state.accounts,
            domains: state.domains,
            octets: state.usage.octets,
            ..*self
        }
    }

    /// Messages received in all hours.
    #[must_use]
    pub fn all_received(&self) -> u64 {
        self.received.into_iter().map(u64::from).sum()
    }

    /// Messages submitted in all hours.
    #[must_use]
    pub fn all_sent(&self) -> u64 {
        self.sent.into_iter().map(u64::from).sum()
    }
}

/// What a tenant was told about its limits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notices(pub BTreeMap<Resource, Notice>);

/// The last notice about a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// The threshold that was reached.
    pub percent: u64,
    /// When.
    pub day: Day,
}

/// The first refusal of mail for a full tenant. It is out of date when usage or quota have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageFull {
    /// When it happened.
    pub since: Timestamp,
    /// What the tenant stored.
    pub usage: Usage,
    /// Its quota.
    pub limits: Limits,
}

/// The report on the erasure of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasure {
    /// The name of the tenant.
    pub name: String,
    /// When it was deleted.
    pub deleted: Timestamp,
    /// When the erasure began.
    pub begun: Timestamp,
    /// When nothing was left.
    pub finished: Option<Timestamp>,
    /// Its domains.
    pub domains: u32,
    /// Its accounts.
    pub accounts: u32,
    /// Its mail.
    pub usage: Usage,
}

/// A domain that a tenant has yet to prove. It does not claim the name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingDomain {
    /// What the TXT record must contain.
    pub token: u128,
    /// When it was added.
    pub created: Timestamp,
}

/// How the login page of a domain looks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branding {
    /// The name of the organisation.
    pub name: Option<String>,
    /// Red, green and blue of the accent colour.
    pub accent: Option<[u8; 3]>,
    /// A PNG image.
    pub logo: Option<Bytes>,
}
