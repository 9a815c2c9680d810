//! Tiers, and the values in which a tenant differs from its tier.

use std::{collections::BTreeSet, num::NonZeroU32};

use config::{ByteSize, Config, Feature, Tier};
use operation_schema::{Octets, Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Limit, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::tenant::{Resource, TenantPlan};

/// The option value that makes a limit follow the tenant's tier.
const OF_TIER: &str = "tier";

fn limit_of(tier: &Tier, resource: Resource) -> Option<u64> {
    let limit = match resource {
        Resource::Accounts => tier.accounts.into(),
        Resource::Domains => tier.domains.into(),
        Resource::Size => tier.size.as_bytes(),
        Resource::Messages => 0,
        Resource::Sent => tier.sent.into(),
        Resource::Deliveries => tier.deliveries.into(),
    };
    (limit > 0).then_some(limit)
}

/// Returns a tenant's plan with the current limits and features of its tier, except for those that were set for this tenant alone.
pub(crate) fn follow_tier(mut plan: TenantPlan, config: &Config) -> Result<TenantPlan, Problem> {
    let tier = plan.tier.as_ref().map(|name| {
        let unknown =
            || Problem::usage(format!("there is no tier {name:?} in the configuration")).in_field("tier");
        config.tiers.get(name).ok_or_else(unknown)
    });
    let tier = tier.transpose()?;
    for resource in Resource::ALL {
        if !plan.adjusted.contains(&resource) {
            plan.set_limit(resource, tier.and_then(|tier| limit_of(tier, resource)));
        }
    }
    if !plan.has_adjusted_features {
        plan.features = tier.map(|tier| tier.features.iter().map(Feature::to_string).collect());
    }
    Ok(plan)
}

/// A limit that is set for one tenant. `None` means that the tier's value applies.
struct Own<T>(Option<T>);

impl<T: Word> Word for Own<T> {
    const FORMAT: &'static str = T::FORMAT;

    fn parse(word: &str) -> Result<Self, String> {
        (word != OF_TIER).then(|| T::parse(word)).transpose().map(Self)
    }
}

/// The features that a tenant may use, in the form of [`TenantPlan::features`].
struct Features(Option<BTreeSet<String>>);

impl Word for Features {
    const FORMAT: &'static str = "features";

    fn parse(word: &str) -> Result<Self, String> {
        let known = Feature::ALL.map(Feature::word);
        match word {
            "all" => Ok(Self(None)),
            "none" => Ok(Self(Some(BTreeSet::new()))),
            _ if word.split(',').all(|name| known.contains(&name)) => {
                Ok(Self(Some(word.split(',').map(str::to_owned).collect())))
            }
            _ => Err(format!(
                "{word:?}: expected some of {}, or all, none or tier",
                known.join(",")
            )),
        }
    }
}

// The options of `tenant add` and `tenant limit`.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct TierOptions {
    /// A tier of the configuration, or none
    #[schemars(extend("format" = "tier"))]
    tier: Option<String>,
    /// Number of accounts, none, or tier
    accounts: Option<Arg<Own<Limit<u32>>>>,
    /// Number of domains, none, or tier
    domains: Option<Arg<Own<Limit<u32>>>>,
    /// Size of all mail, such as 5 GB, none, or tier
    size: Option<Arg<Own<Limit<ByteSize>>>>,
    /// Number of stored messages, or none
    messages: Option<Arg<Own<Limit<u64>>>>,
    /// Messages sent in a day, none, or tier
    sent: Option<Arg<Own<Limit<u32>>>>,
    /// Deliveries to mailboxes at the same time, none, or tier
    deliveries: Option<Arg<Own<Limit<NonZeroU32>>>>,
    /// Some of api,webhooks,own-domains,virus-filter,spam-filter,lists,archive; or all, none or tier
    features: Option<Arg<Own<Features>>>,
}

impl TierOptions {
    /// Returns a tenant's plan (its tier, limits and features) with the given options applied.
    pub(crate) fn applied_to(self, mut plan: TenantPlan, config: &Config) -> Result<TenantPlan, Problem> {
        if let Some(tier) = self.tier {
            plan.tier = (tier != "none").then_some(tier);
        }
        adjust(&mut plan, Resource::Accounts, self.accounts, u64::from);
        adjust(&mut plan, Resource::Domains, self.domains, u64::from);
        adjust(&mut plan, Resource::Size, self.size, ByteSize::as_bytes);
        adjust(&mut plan, Resource::Messages, self.messages, u64::from);
        adjust(&mut plan, Resource::Sent, self.sent, u64::from);
        adjust(&mut plan, Resource::Deliveries, self.deliveries, |most| {
            most.get().into()
        });
        if let Some(Arg(Own(features))) = self.features {
            plan.has_adjusted_features = features.is_some();
            plan.features = features.and_then(|features| features.0);
        }
        follow_tier(plan, config)
    }
}

fn adjust<T>(
    plan: &mut TenantPlan,
    resource: Resource,
    option: Option<Arg<Own<Limit<T>>>>,
    number: fn(T) -> u64,
) {
    let Some(Arg(Own(own))) = option else { return };
    plan.adjusted.remove(&resource);
    if let Some(Limit(limit)) = own {
        plan.adjusted.insert(resource);
        plan.set_limit(resource, limit.map(number));
    }
}

/// The command-line options that turn one plan into another, each preceded by a space.
pub(crate) fn options(from: &TenantPlan, to: &TenantPlan) -> String {
    let before = all_options(from);
    all_options(to)
        .into_iter()
        .filter(|option| !before.contains(option))
        .collect()
}

fn all_options(plan: &TenantPlan) -> Vec<String> {
    let mut options = vec![format!(" --tier {}", Limit(plan.tier.as_ref()))];
    for resource in Resource::ALL {
        let value = match resource {
            _ if !plan.adjusted.contains(&resource) => OF_TIER.to_owned(),
            Resource::Size => Limit(plan.limit(resource).map(ByteSize::bytes)).to_string(),
            _ => Limit(plan.limit(resource)).to_string(),
        };
        options.push(format!(" --{} {value}", resource.word()));
    }
    let features = match &plan.features {
        _ if !plan.has_adjusted_features => OF_TIER.to_owned(),
        None => "all".to_owned(),
        Some(features) if features.is_empty() => "none".to_owned(),
        Some(features) => Vec::from_iter(features.iter().cloned()).join(","),
    };
    options.push(format!(" --features {features}"));
    options
}

/// List the tiers of the configuration, the smallest first
#[derive(Deserialize, JsonSchema)]
pub struct TierList {}

/// A tier. A limit is null if there is none.
#[derive(Serialize, JsonSchema)]
pub struct TierRow {
    tier: String,
    accounts: Option<u64>,
    domains: Option<u64>,
    size: Option<Octets>,
    /// Messages sent in a day.
    sent: Option<u64>,
    /// Deliveries to mailboxes at the same time.
    deliveries: Option<u64>,
    features: Vec<&'static str>,
}

impl Operation for TierList {
    const SPEC: Spec = Spec::read("tier list");
    type Answer = Vec<TierRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let config = context.config();
        let mut rows = Vec::from_iter(config.tiers.iter().map(|(name, tier)| TierRow {
            tier: name.clone(),
            accounts: limit_of(tier, Resource::Accounts),
            domains: limit_of(tier, Resource::Domains),
            size: limit_of(tier, Resource::Size).map(Octets),
            sent: limit_of(tier, Resource::Sent),
            deliveries: limit_of(tier, Resource::Deliveries),
            features: tier.features.iter().map(|feature| feature.word()).collect(),
        }));
        rows.sort_by_key(|row| row.accounts.unwrap_or(u64::MAX));
        Ok(rows)
    }
}
