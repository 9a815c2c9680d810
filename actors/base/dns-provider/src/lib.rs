//! Reads and changes the records of a zone at its provider. It has no actors, and does not decide what is published.
//!
//! Names have no dot at their end. A value is written as in a zone file, but a TXT value is one string without quotes.
//!
//! Each change passes the `guard`, which compares the provider with the `name_servers`, and is made by `write`, which rolls back
//! what fails. `failure` finds out what is left of a failed change. The kinds of provider are in `hosted`, `rfc2136`, `command` and
//! `api`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod api;
mod command;
mod failure;
mod guard;
mod hosted;
mod name_servers;
mod provider;
mod rfc2136;
mod spelling;
mod tsig_key;
mod write;

use std::{
    collections::{HashMap, hash_map::Entry},
    mem,
};

use config::Config;
use operation_schema::Problem;

use self::{
    guard::Effect,
    name_servers::NameServers,
    provider::{Edit, Listed, Provider, RecordSet, limited, read},
};
pub use self::{
    guard::{Comparison, hidden_record},
    spelling::{are_rivals, record_version},
};

/// The providers of a configuration, for one comparison or one series of changes: it remembers what it has read.
pub struct DnsProviders<'c> {
    config: &'c Config,
    opened: HashMap<&'c str, Box<dyn Provider>>,
    /// The records of each zone that was read as a whole.
    zones: HashMap<String, Vec<Listed>>,
    /// The records of the other zones, by name and type.
    sets: HashMap<(String, String), Vec<Listed>>,
    name_servers: NameServers<'c>,
    /// The name and type of each changed record set whose change the name servers do not serve yet.
    late: Vec<String>,
    /// Whether a wait for the name servers has timed out. They are then not waited for again.
    has_waited_in_vain: bool,
}

impl<'c> DnsProviders<'c> {
    /// Makes no request yet. Each provider's secret is read at that provider's first use.
    #[must_use]
    pub fn new(config: &'c Config) -> Self {
        Self {
            config,
            opened: HashMap::new(),
            zones: HashMap::new(),
            sets: HashMap::new(),
            name_servers: NameServers::new(config),
            late: Vec::new(),
            has_waited_in_vain: false,
        }
    }

    /// Whether a provider has the zone of the name, and takes TLSA records.
    #[must_use]
    pub fn takes_tlsa(&self, name: &str) -> bool {
        self.config
            .dns_provider(name)
            .and_then(|(.., settings)| settings.kind)
            .is_some_and(|kind| !api::WITHOUT_TLSA.contains(&kind))
    }

    /// The values of the records with a name and a type. Some providers can have several copies of a value.
    pub async fn list(&mut self, name: &str, kind: &str) -> Result<Vec<String>, Problem> {
        let records = self.records(name, kind).await?;
        Ok(records.into_iter().map(|record| record.value).collect())
    }

    /// The names with an SPF record, in those zones that a provider has listed as a whole so far. Makes no request.
    #[must_use]
    pub fn names_with_spf(&self) -> Vec<String> {
        let records = self.zones.values().flatten();
        records
            .filter(|record| record.kind == "TXT" && record_version(&record.value) == Some("v=spf1"))
            .map(|record| record.name.clone())
            .collect()
    }

    /// Compares the records with a name and a type with what the name servers answer.
    pub async fn compare(&mut self, name: &str, kind: &str) -> Result<Comparison, Problem> {
        let set = record_set(self.config, name, kind)?;
        let listed = self.records(name, kind).await?;
        Ok(self.compare_set(&set, &listed).await?.0)
    }

    /// Fails if [`Self::change`] would refuse to begin. Changes no record.
    pub async fn check_change(
        &mut self,
        name: &str,
        kind: &str,
        add: &[String],
        delete: &[String],
    ) -> Result<(), Problem> {
        let set = record_set(self.config, name, kind)?;
        let edit = Edit::new(&self.records(name, kind).await?, add, delete);
        self.admit(&set, &edit).await?;
        Ok(())
    }

    /// Adds and deletes records, one copy for each entry of `delete`. A change that fails is rolled back.
    ///
    /// # Errors
    /// `Unavailable` if the provider has refused a mere addition, so that other changes can go on, and `TooMany` if the provider
    /// wants a pause. After any other error, the caller should stop.
    pub async fn change(
        &mut self,
        name: &str,
        kind: &str,
        add: &[String],
        delete: &[String],
    ) -> Result<(), Problem> {
        let set = record_set(self.config, name, kind)?;
        let edit = Edit::new(&read(self.provider(name)?, &set).await?, add, delete);
        let changed = Box::pin(self.change_guarded(&set, &edit)).await;

        self.zones.remove(set.zone.as_str());
        self.sets.remove(&(name.to_owned(), kind.to_owned()));
        changed
    }

    /// Asks the provider to publish the zone of a name to its name servers, if the provider needs a separate request for that. Our
    /// process may have been killed before it sent that request.
    pub async fn deploy(&mut self, name: &str) -> Result<(), Problem> {
        let set = record_set(self.config, name, "SOA")?;
        limited(self.provider(name)?.deploy(set.zone), "refresh", &set).await
    }

    /// What the name servers have not confirmed since the last call, as sentences for the operator.
    pub fn take_unchecked(&mut self) -> Vec<String> {
        let mut unchecked = mem::take(&mut self.name_servers.unchecked);
        if !self.late.is_empty() {
            let sets = mem::take(&mut self.late).join(", ");
            unchecked.push(format!(
                "the changes of {sets}: not all name servers have them yet; look again later (`domain check`)"
            ));
        }
        unchecked
    }

    async fn change_guarded(&mut self, set: &RecordSet<'_>, edit: &Edit) -> Result<(), Problem> {
        if edit.is_empty() {
            return Ok(());
        }
        // ACME challenges skip the comparison with the name servers: the name servers may still serve the previous challenge, and
        // Cloudflare hides the challenges of its own certificates.
        if write::is_challenge(set) {
            return write::apply(self.provider(set.name)?, set, edit).await;
        }

        let before = self.admit(set, edit).await?;
        if let Err(problem) = write::apply(self.provider(set.name)?, set, edit).await {
            return Err(self.review_failure(set, edit, &before, problem).await);
        }

        match self.observe(set, edit, &before).await {
            Effect::Shown => {}
            Effect::Late => self.late.push(format!("{} {}", set.name, set.kind)),
            Effect::Mixed(value) => {
                let cause = format!(
                    "cannot change {} of {}: the name servers keep {value:?} beside the new record, though the API does not show it",
                    set.kind, set.name
                );
                let problem = write::take_back(self.provider(set.name)?, set, edit, &cause).await;
                let problem = Problem::failed(problem.message);
                return Err(self.review_failure(set, edit, &before, problem).await);
            }
        }
        Ok(())
    }

    /// The records with a name and a type. A zone or a set is read once and then cached, because providers limit the requests of a
    /// day.
    async fn records(&mut self, name: &str, kind: &str) -> Result<Vec<Listed>, Problem> {
        let set = record_set(self.config, name, kind)?;
        let zone = set.zone.as_str();
        if !self.zones.contains_key(zone)
            && let Some(records) = limited(self.provider(name)?.list_zone(set.zone), "read", &set).await?
        {
            self.zones.insert(zone.to_owned(), records);
        }
        if let Some(records) = self.zones.get(zone) {
            return Ok(records
                .iter()
                .filter(|record| set.contains(record))
                .cloned()
                .collect());
        }

        let key = (name.to_owned(), kind.to_owned());
        if let Some(records) = self.sets.get(&key) {
            return Ok(records.clone());
        }
        let records = read(self.provider(name)?, &set).await?;
        self.sets.insert(key, records.clone());
        Ok(records)
    }

    fn provider(&mut self, name: &str) -> Result<&mut dyn Provider, Problem> {
        let (_, section, settings) = self.config.dns_provider(name).ok_or_else(|| no_section(name))?;
        let provider = match self.opened.entry(section) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(
                provider::open(settings)
                    .map_err(|error| Problem::failed(format!("dns_providers.{section}: {error}")))?,
            ),
        };
        Ok(&mut **provider)
    }
}

fn record_set<'s>(config: &'s Config, name: &'s str, kind: &'s str) -> Result<RecordSet<'s>, Problem> {
    let (zone, _, settings) = config.dns_provider(name).ok_or_else(|| no_section(name))?;
    Ok(RecordSet {
        zone,
        name,
        kind,
        ttl: u32::try_from(settings.ttl.as_secs())?,
        settings,
    })
}

fn no_section(name: &str) -> Problem {
    Problem::failed(format!("no section dns_providers has the zone of {name}"))
}
