//! The policies that the snapshot caches: alias domains, sender allowlists and blocklists, rules about second factors and
//! self-service, and the server-wide Sieve scripts.

mod factor_rules;
mod self_service;

use std::{collections::BTreeMap, sync::Arc};

use message::{AccountId, DomainName, EmailAddress, TenantId};
use rpds::HashTrieMapSync;
use store::{
    key::{
        Key, SYSTEM_TENANT,
        organisation::{FACTOR_RULES, SELF_SERVICE_RULES},
        people::{ALIAS_DOMAINS, GLOBAL_SCRIPTS, SENDER_RULES},
        tenant::ONLY,
    },
    read::{self, ReadError},
    record::{
        organisation::{FactorRule, SelfServiceRule},
        policy::{AliasDomain, GlobalScript, ScriptStage, SenderRules, SenderVerdict},
    },
    view::View,
};

use super::{
    DirectorySnapshot,
    index::{IndexEdit, SortedSet},
};

/// The recipients to whose incoming mail a sender rule (allow or deny) applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SenderScope {
    /// All recipients on the server.
    Server,
    /// All recipients in one tenant.
    Tenant(TenantId),
    /// One account, given with its tenant.
    Account(TenantId, AccountId),
}

impl SenderScope {
    /// The tenant and the record name under which the rules of this scope are stored.
    #[must_use]
    pub fn record(self) -> (TenantId, String) {
        match self {
            Self::Server => (SYSTEM_TENANT, ONLY.to_owned()),
            Self::Tenant(tenant) => (tenant, ONLY.to_owned()),
            Self::Account(tenant, account) => (tenant, account.to_string()),
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct PolicyIndex {
    /// Maps each alias domain to its main domain.
    pub(super) alias_domains: HashTrieMapSync<DomainName, DomainName>,
    pub(super) alias_domains_by_main: SortedSet<(DomainName, DomainName)>,
    senders: HashTrieMapSync<(TenantId, String), SenderRules>,
    scripts: Arc<BTreeMap<String, Arc<GlobalScript>>>,
    factor_rules: HashTrieMapSync<TenantId, FactorRule>,
    self_service_rules: HashTrieMapSync<TenantId, SelfServiceRule>,
}

impl PolicyIndex {
    pub(super) fn set_main_domain(&mut self, name: DomainName, main: Option<DomainName>) {
        if let Some(former) = self.alias_domains.get(&name).cloned() {
            self.alias_domains.remove_mut(&name);
            self.alias_domains_by_main
                .edit(IndexEdit::Remove, (former, name.clone()));
        }
        if let Some(main) = main {
            self.alias_domains.insert_mut(name.clone(), main.clone());
            self.alias_domains_by_main.edit(IndexEdit::Add, (main, name));
        }
    }

    /// Re-reads the record with this key if it is a policy record, and ignores other keys. Does blocking I/O.
    pub(super) fn update(&mut self, view: &View, key: &Key) -> Result<(), ReadError> {
        if let Some((_, name)) = ALIAS_DOMAINS.parse(&key.bytes) {
            let found: Option<AliasDomain> = read::record(view, key)?;
            if let Ok(name) = DomainName::parse(name.as_bytes()) {
                self.set_main_domain(name, found.map(|alias| alias.of));
            }
        } else if let Some(scope) = SENDER_RULES.parse(&key.bytes) {
            match read::record(view, key)? {
                Some(rules) => self.senders.insert_mut(scope, rules),
                None => drop(self.senders.remove_mut(&scope)),
            }
        } else if let Some((tenant, _)) = FACTOR_RULES.parse(&key.bytes) {
            self.update_factor_rule(view, tenant, key);
        } else if let Some((tenant, _)) = SELF_SERVICE_RULES.parse(&key.bytes) {
            self.update_self_service_rule(view, tenant, key);
        } else if let Some((_, name)) = GLOBAL_SCRIPTS.parse(&key.bytes) {
            let found = read::record(view, key)?;
            let scripts = Arc::make_mut(&mut self.scripts);
            scripts.remove(&name);
            scripts.extend(found.map(|script| (name, Arc::new(script))));
        }
        Ok(())
    }
}

/// The patterns by which a rule can match a sender, the most specific first: the address, the address without its tag, the domain,
/// and each parent domain.
pub fn sender_patterns(sender: &EmailAddress) -> Vec<String> {
    let mut patterns = vec![sender.lookup_key(), sender.base().lookup_key()];
    let mut domain = sender.domain().name().map(DomainName::as_str);
    while let Some(name) = domain {
        patterns.push(name.to_owned());
        domain = name.split_once('.').map(|(_, parent)| parent);
    }
    patterns
}

impl DirectorySnapshot {
    /// The store keys of all records in the policy index.
    pub(super) fn policy_keys(&self) -> Vec<Key> {
        let mut keys = Vec::new();
        for name in self.policy.alias_domains.keys() {
            if let Some(tenant) = self.tenant_of_domain(name) {
                keys.push(ALIAS_DOMAINS.named(tenant, name.as_str()));
            }
        }
        for (tenant, name) in self.policy.senders.keys() {
            keys.push(SENDER_RULES.named(*tenant, name));
        }
        for name in self.policy.scripts.keys() {
            keys.push(GLOBAL_SCRIPTS.named(SYSTEM_TENANT, name));
        }
        for tenant in self.policy.factor_rules.keys() {
            keys.push(FACTOR_RULES.named(*tenant, ONLY));
        }
        for tenant in self.policy.self_service_rules.keys() {
            keys.push(SELF_SERVICE_RULES.named(*tenant, ONLY));
        }
        keys
    }

    /// Whether the server, any tenant or any account has a rule that allows or denies a sender.
    pub fn has_sender_rules(&self) -> bool {
        !self.policy.senders.is_empty()
    }

    /// The verdict of the most specific rule in one scope that matches the sender.
    pub fn sender_rule(&self, scope: SenderScope, sender: &EmailAddress) -> Option<SenderVerdict> {
        if !self.has_sender_rules() {
            return None;
        }
        let SenderRules(rules) = self.policy.senders.get(&scope.record())?;
        sender_patterns(sender)
            .iter()
            .find_map(|pattern| rules.get(pattern).copied())
    }

    /// The combined verdict on a sender from the rules of the server, a tenant and one of its accounts. A denial in any scope
    /// overrides an allowance in another.
    pub fn sender_verdict(
        &self,
        tenant: TenantId,
        account: Option<AccountId>,
        sender: &EmailAddress,
    ) -> Option<SenderVerdict> {
        let own = account.map(|account| SenderScope::Account(tenant, account));
        let scopes = [SenderScope::Server, SenderScope::Tenant(tenant)]
            .into_iter()
            .chain(own);
        let verdicts = scopes.filter_map(|scope| self.sender_rule(scope, sender));
        verdicts.max_by_key(|verdict| *verdict == SenderVerdict::Deny)
    }

    /// The server-wide Sieve script with this name.
    pub fn global_script(&self, name: &str) -> Option<&GlobalScript> {
        self.policy.scripts.get(name).map(|script| &**script)
    }

    /// All server-wide Sieve scripts, sorted by name.
    pub fn global_scripts(&self) -> impl Iterator<Item = (&str, &GlobalScript)> {
        self.policy
            .scripts
            .iter()
            .map(|(name, script)| (name.as_str(), &**script))
    }

    /// Whether any server-wide Sieve script runs for all mail, and not only when another script includes it.
    pub fn runs_global_scripts(&self) -> bool {
        self.global_scripts()
            .any(|(_, script)| script.stage != ScriptStage::Included)
    }
}
