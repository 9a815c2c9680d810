//! Whether a tenant lets its users have masked addresses, connected accounts and AI assistants, and send through other providers.
//!
//! Each use of a feature checks here, and nothing is deleted or paused when a feature is turned off. So a reload, a change of tier
//! or the tenant's own rule takes effect at once, and everything resumes by itself when the feature is turned on again.

use std::{collections::HashMap, sync::Arc};

use config::{Config, Tier};
use message::TenantId;
use operation_schema::Problem;
use store::{
    key::Key,
    read,
    record::organisation::{SelfService, SelfServiceRule},
    view::View,
};

use super::{DirectorySnapshot, PolicyIndex};

impl PolicyIndex {
    /// Re-reads the rule by which a tenant turns off user features such as masked addresses. If the record is unreadable, all these
    /// features are turned off. Does blocking I/O.
    pub(super) fn update_self_service_rule(&mut self, view: &View, tenant: TenantId, key: &Key) {
        match read::record(view, key) {
            Ok(Some(rule)) => self.self_service_rules.insert_mut(tenant, rule),
            Ok(None) => {
                self.self_service_rules.remove_mut(&tenant);
            }
            Err(error) => {
                tracing::error!(target: "angarium::directory", %tenant, %error, "cannot read the rule about self-service; turning off masks, connected accounts and assistants in the tenant");
                let turned_off = SelfService::ALL.iter().copied().collect();
                self.self_service_rules
                    .insert_mut(tenant, SelfServiceRule { turned_off });
            }
        }
    }
}

fn features_disabled_by_tier(tier: &Tier) -> Vec<SelfService> {
    let mut features = Vec::new();
    if !tier.allow_masks {
        features.push(SelfService::Masks);
    }
    if !tier.allow_connected_accounts {
        features.push(SelfService::ConnectedAccounts);
    }
    if !tier.allow_provider_sending {
        features.push(SelfService::ProviderSending);
    }
    features
}

/// Whether a list of disabled features disables `feature`. Disabling connected accounts also disables sending through them.
fn disables_feature<'a>(turned_off: impl IntoIterator<Item = &'a SelfService>, feature: SelfService) -> bool {
    turned_off.into_iter().any(|&off| {
        off == feature || (off == SelfService::ConnectedAccounts && feature == SelfService::ProviderSending)
    })
}

impl DirectorySnapshot {
    pub(in crate::snapshot) fn configure_self_service(&mut self, config: &Config) {
        let mut by_tier = HashMap::new();
        for (name, tier) in &config.tiers {
            by_tier.insert(name.clone(), features_disabled_by_tier(tier));
        }
        self.turned_off_by_tier = Arc::new(by_tier);
    }

    /// Whether the users of a tenant may use a self-service feature, such as masked addresses. Both the tenant's tier (its plan in
    /// the configuration) and the tenant's own rule must allow the feature.
    pub fn allows(&self, tenant: TenantId, feature: SelfService) -> bool {
        self.tier_allows(tenant, feature) && self.tenant_allows(tenant, feature)
    }

    /// Checks that a tenant [allows](Self::allows) a self-service feature.
    ///
    /// # Errors
    /// Fails with a message for the user if the feature is turned off.
    pub fn require_allowed(&self, tenant: TenantId, feature: SelfService) -> Result<(), Problem> {
        if !self.allows(tenant, feature) {
            let reason = format!("the organisation has turned off {}", feature.description());
            return Err(Problem::not_allowed(reason));
        }
        Ok(())
    }

    /// Whether the tier of a tenant allows a feature. A tenant without a tier has all features.
    pub fn tier_allows(&self, tenant: TenantId, feature: SelfService) -> bool {
        let tier = self.plan(tenant).and_then(|plan| plan.tier.as_ref());
        let turned_off = tier.and_then(|tier| self.turned_off_by_tier.get(tier));
        !turned_off.is_some_and(|turned_off| disables_feature(turned_off, feature))
    }

    /// Whether the tenant's own rule allows a feature, whatever its tier says.
    pub fn tenant_allows(&self, tenant: TenantId, feature: SelfService) -> bool {
        let rule = self.policy.self_service_rules.get(&tenant);
        !rule.is_some_and(|rule| disables_feature(&rule.turned_off, feature))
    }
}
