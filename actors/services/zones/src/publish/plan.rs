//! The changes of a zone that are due, and how they are made.

use std::time::Duration;

use operation_schema::Problem;
use schemars::JsonSchema;
use serde::Serialize;
use store::record::zone::{OwnRecord, Publication};

use super::{Planner, save};

/// Records of one domain. Its administrator can add keys, and must not fill the operator's zone with them.
const MAX_OWN_RECORDS: usize = 100;

/// The records with one name and type that serve one purpose.
pub(super) struct RecordSet {
    pub(super) name: String,
    pub(super) kind: &'static str,
    pub(super) wanted: Vec<String>,
    /// What the provider has.
    pub(super) found: Vec<String>,
    /// What this server has published, now or earlier.
    pub(super) own: Vec<String>,
}

impl RecordSet {
    pub(super) fn foreign(&self) -> Option<&String> {
        self.found
            .iter()
            .find(|value| !self.own.contains(value) && !self.wanted.contains(value))
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The set is to have exactly these values.
    Set(Vec<String>),
    /// It stays different from what is wanted, for this reason.
    Keep(String),
}

struct Change {
    name: String,
    kind: String,
    add: Vec<String>,
    delete: Vec<String>,
}

impl Change {
    fn lines(&self) -> Vec<String> {
        let Self { name, kind, .. } = self;
        let deleted = self
            .delete
            .iter()
            .map(|value| format!("delete {name} {kind} {value}"));
        deleted
            .chain(self.add.iter().map(|value| format!("add {name} {kind} {value}")))
            .collect()
    }
}

/// What happens to the records of a domain.
#[derive(Default, Serialize, JsonSchema)]
pub struct ZoneChanges {
    /// The records that were added and deleted; after a dry run, that would be.
    pub(crate) changes: Vec<String>,
    /// What stays different from what this server needs, and why.
    pub(crate) kept: Vec<String>,
    /// The changes that have failed.
    pub(crate) errors: Vec<String>,
}

pub(crate) struct Plan {
    key: String,
    /// Its own records include those that are to be added or deleted.
    pub(super) publication: Publication,
    changes: Vec<Change>,
    kept: Vec<String>,
    /// Name and value of each record that is still needed.
    wanted: Vec<(String, String)>,
    /// Own records that are no longer needed, and are gone once the changes are made.
    expired: Vec<OwnRecord>,
}

impl Plan {
    pub(super) fn new(key: &str, publication: Publication) -> Self {
        Self {
            key: key.to_owned(),
            publication,
            changes: Vec::new(),
            kept: Vec::new(),
            wanted: Vec::new(),
            expired: Vec::new(),
        }
    }

    pub(super) fn own(&self, name: &str, kind: &str) -> Vec<String> {
        let records = self
            .publication
            .own
            .iter()
            .filter(|record| record.name == name && record.kind == kind);
        records.map(|record| record.value.clone()).collect()
    }

    pub(super) fn changes_addresses(&self) -> bool {
        self.changes
            .iter()
            .any(|change| change.kind == "A" || change.kind == "AAAA")
    }

    pub(super) fn describe(&self, outcome: &mut ZoneChanges) {
        outcome
            .changes
            .extend(self.changes.iter().flat_map(Change::lines));
        outcome.kept.extend_from_slice(&self.kept);
    }

    fn set(&mut self, set: RecordSet, values: &[String]) {
        for value in values
            .iter()
            .filter(|value| set.wanted.contains(value) && !set.own.contains(value))
        {
            // Other senders may rely on SPF, and on a key or a policy that was there before.
            let is_shared = value.starts_with("v=spf1")
                || (set.name.starts_with("_dmarc.") && self.publication.replaced_dmarc.is_some())
                || (set.name.contains("._domainkey.") && set.found.contains(value));
            if !is_shared {
                self.publication.own.push(OwnRecord {
                    name: set.name.clone(),
                    kind: set.kind.to_owned(),
                    value: value.clone(),
                    unneeded_since: None,
                });
            }
        }

        let add = Vec::from_iter(values.iter().filter(|value| !set.found.contains(value)).cloned());
        let delete = Vec::from_iter(set.found.into_iter().filter(|value| !values.contains(value)));
        if !add.is_empty() || !delete.is_empty() {
            self.changes.push(Change {
                name: set.name,
                kind: set.kind.to_owned(),
                add,
                delete,
            });
        }
    }
}

impl Planner<'_> {
    pub(super) async fn read_set(
        &mut self,
        plan: &Plan,
        name: &str,
        kind: &'static str,
        wanted: Vec<String>,
    ) -> Result<RecordSet, Problem> {
        Ok(RecordSet {
            name: name.to_owned(),
            kind,
            wanted,
            found: self.providers.list(name, kind).await?,
            own: plan.own(name, kind),
        })
    }

    /// Adds a decision to the plan.
    pub(super) async fn enter(
        &mut self,
        plan: &mut Plan,
        set: RecordSet,
        mut decision: Decision,
    ) -> Result<(), Problem> {
        plan.wanted
            .extend(set.wanted.iter().map(|value| (set.name.clone(), value.clone())));

        // An alias must be alone at its name. RFC 1034 §3.6.2
        if set.found.is_empty() && matches!(&decision, Decision::Set(values) if !values.is_empty()) {
            let rivals: &[&str] = if set.kind == "CNAME" {
                &["A", "AAAA", "TXT"]
            } else {
                &["CNAME"]
            };
            for rival in rivals {
                if let Some(value) = self.providers.list(&set.name, rival).await?.first() {
                    decision = Decision::Keep(format!("the name has the record {rival} {value}"));
                }
            }
        }

        match decision {
            Decision::Set(values) => plan.set(set, &values),
            Decision::Keep(reason) => plan.kept.push(format!("{} {}: {reason}", set.name, set.kind)),
        }
        Ok(())
    }

    /// Plans to delete the own records that have not been wanted for their time of grace. With `None`, a record stays.
    pub(super) async fn expire(
        &mut self,
        plan: &mut Plan,
        grace: impl Fn(&OwnRecord) -> Option<Duration>,
    ) -> Result<(), Problem> {
        let now = self.context.clock.timestamp();
        for record in &mut plan.publication.own {
            if plan.wanted.contains(&(record.name.clone(), record.value.clone())) {
                record.unneeded_since = None;
                continue;
            }
            if plan
                .changes
                .iter()
                .any(|change| change.name == record.name && change.delete.contains(&record.value))
            {
                plan.expired.push(record.clone());
                continue;
            }

            let Some(grace) = grace(record) else { continue };
            if now < *record.unneeded_since.get_or_insert(now) + grace {
                continue;
            }
            if self
                .providers
                .list(&record.name, &record.kind)
                .await?
                .contains(&record.value)
            {
                plan.changes.push(Change {
                    name: record.name.clone(),
                    kind: record.kind.clone(),
                    add: Vec::new(),
                    delete: vec![record.value.clone()],
                });
            }
            plan.expired.push(record.clone());
        }

        if plan.publication.own.len() - plan.expired.len() > MAX_OWN_RECORDS {
            return Err(Problem::failed(format!(
                "a domain may have {MAX_OWN_RECORDS} records; those of retired keys go after dkim.keep"
            )));
        }
        Ok(())
    }

    /// A change that fails does not stop the others.
    pub(crate) async fn carry_out(
        &mut self,
        mut plan: Plan,
        outcome: &mut ZoneChanges,
    ) -> Result<(), Problem> {
        save(self.context, &plan.key, Some(&plan.publication)).await?;
        plan.publication.error = None;
        outcome.kept.append(&mut plan.kept);

        for change in &plan.changes {
            if let Err(error) = self
                .providers
                .change(&change.name, &change.kind, &change.add, &change.delete)
                .await
            {
                plan.expired.retain(|record| record.name != change.name);
                plan.publication.error.get_or_insert(error.message.clone());
                outcome.errors.push(error.message);
                continue;
            }
            for line in change.lines() {
                tracing::info!(target: "angarium::directory", change = line, "changed a DNS record");
                outcome.changes.push(line);
            }
        }

        if !plan.changes.is_empty()
            && let Ok(renewals) = self.context.service::<acme::Renewals>()
        {
            renewals.dns_has_changed();
        }
        plan.publication
            .own
            .retain(|record| !plan.expired.contains(record));
        save(self.context, &plan.key, Some(&plan.publication)).await
    }
}
