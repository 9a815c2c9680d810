//! The changes of a zone that are due, and how they are made.

use std::time::Duration;

use dns_provider::{are_rivals, hidden_record};
use operation_schema::{Problem, ProblemKind};
use schemars::JsonSchema;
use serde::Serialize;
use store::record::zone::{OwnRecord, Publication};

use super::{Planner, save};

/// The most records that this server publishes for one domain. The domain's administrator can add DKIM keys, and must not fill the
/// operator's zone with them.
const MAX_OWN_RECORDS: usize = 100;

/// The records with one name and type that serve one purpose.
pub(super) struct RecordSet {
    pub(super) name: String,
    pub(super) kind: &'static str,
    pub(super) wanted: Vec<String>,
    /// The values that the DNS provider has now.
    pub(super) found: Vec<String>,
    /// The values that this server has published, now or earlier.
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
    /// The record set stays different from what is wanted, for this reason.
    Keep(String),
}

struct Change {
    name: String,
    kind: String,
    add: Vec<String>,
    /// The values to delete, with one entry for each copy of a record.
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
    /// The changes that have failed, and faults of the zone that must be mended by hand.
    pub(crate) errors: Vec<String>,
    /// What the name servers have not confirmed, and why.
    pub(crate) not_checked: Vec<String>,
    /// The pause that the provider demands, if the provider's request limit was reached.
    #[serde(skip)]
    pub(crate) retry_after: Option<Duration>,
}

impl ZoneChanges {
    fn add_unchecked(&mut self, remarks: &[String]) {
        for remark in remarks {
            if !self.not_checked.contains(remark) {
                self.not_checked.push(remark.clone());
            }
        }
    }

    fn add_error(&mut self, problem: Problem) {
        if let ProblemKind::TooMany(seconds) = problem.kind {
            self.retry_after = Some(Duration::from_secs(seconds));
        }
        self.errors.push(problem.message);
    }
}

pub(crate) struct Plan {
    key: String,
    /// The stored state of the domain's published records (its publication) after this plan. Its list of own records includes those that
    /// are to be added or deleted.
    pub(crate) publication: Publication,
    changes: Vec<Change>,
    kept: Vec<String>,
    /// What is broken in the zone and stays broken, with what to do by hand.
    faults: Vec<String>,
    not_checked: Vec<String>,
    /// A name whose records the provider's API shows, but that the name servers were not seen to serve.
    unserved: Option<String>,
    /// Name and value of each record that is still needed.
    wanted: Vec<(String, String)>,
    /// The records that this server has published and no longer needs. They are gone once the changes are made.
    expired: Vec<OwnRecord>,
    /// Whether the name `mta-sts` still leads to another server after this plan.
    pub(super) is_policy_elsewhere: bool,
}

impl Plan {
    pub(super) fn new(key: &str, publication: Publication) -> Self {
        Self {
            key: key.to_owned(),
            publication,
            changes: Vec::new(),
            kept: Vec::new(),
            faults: Vec::new(),
            not_checked: Vec::new(),
            unserved: None,
            wanted: Vec::new(),
            expired: Vec::new(),
            is_policy_elsewhere: false,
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

    /// Tells the operator something, also in a dry run.
    pub(super) fn add_remark(&mut self, remark: String) {
        self.kept.push(remark);
    }

    /// Decides about records that the operator must mend by hand.
    ///
    /// With `is_error`, the set gets `values` and the command fails, but its other changes are made. Otherwise the set stays as
    /// published, and the reason is only a remark.
    pub(super) fn leave_broken(
        &mut self,
        set: &RecordSet,
        values: Vec<String>,
        reason: String,
        is_error: bool,
    ) -> Decision {
        if !is_error {
            return Decision::Keep(reason);
        }
        self.faults.push(format!("{} {}: {reason}", set.name, set.kind));
        Decision::Set(values)
    }

    #[cfg(test)]
    pub(super) fn faults(&self) -> &[String] {
        &self.faults
    }

    fn deletes(&self, name: &str, value: &String) -> bool {
        self.changes
            .iter()
            .any(|change| change.name == name && change.delete.contains(value))
    }

    /// Makes the changes of these records before all others.
    pub(super) fn change_first(&mut self, name: &str, kind: &str) {
        self.changes
            .sort_by_key(|change| change.name != name || change.kind != kind);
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
        outcome.kept.extend_from_slice(&self.faults);
        outcome.kept.extend_from_slice(&self.kept);
        outcome.add_unchecked(&self.not_checked);
    }

    /// Records which of the values this server publishes as its own, and returns the change that gives the record set exactly these
    /// values.
    fn set(&mut self, set: &RecordSet, values: &[String]) -> Option<Change> {
        for value in set
            .wanted
            .iter()
            .filter(|value| values.contains(value) && !set.own.contains(value))
        {
            // Do not count a record as this server's own if other senders may rely on it: SPF, and a DKIM key or DMARC policy that was
            // there before.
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
        let mut delete = Vec::new();
        for (index, value) in set.found.iter().enumerate() {
            // Also delete duplicates of a wanted value. At OVH, version 1.1.0 added its TXT records again with each attempt.
            let is_copy =
                set.wanted.contains(value) && set.found.iter().take(index).any(|other| other == value);
            if is_copy || !values.contains(value) {
                delete.push(value.clone());
            }
        }

        if add.is_empty() && delete.is_empty() {
            return None;
        }
        Some(Change {
            name: set.name.clone(),
            kind: set.kind.to_owned(),
            add,
            delete,
        })
    }
}

/// An error text if the values contain two TXT records of a kind, such as SPF, of which a name may have only one.
fn rivalry(name: &str, values: &[String]) -> Option<String> {
    let (first, second) = values
        .iter()
        .find_map(|first| Some((first, values.iter().find(|other| are_rivals(first, other))?)))?;
    Some(format!(
        "{name} has the TXT records {first:?} and {second:?}. Receivers accept only one such record, so neither works: \
         merge them into one by hand"
    ))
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

    /// Adds the decision about one set of DNS records to the plan.
    pub(super) async fn enter(
        &mut self,
        plan: &mut Plan,
        set: RecordSet,
        mut decision: Decision,
    ) -> Result<(), Problem> {
        plan.wanted
            .extend(set.wanted.iter().map(|value| (set.name.clone(), value.clone())));

        // A CNAME record must be the only record at its name. RFC 1034 §3.6.2
        if set.found.is_empty() && matches!(&decision, Decision::Set(values) if !values.is_empty()) {
            let rivals: &[&str] = if set.kind == "CNAME" {
                &["A", "AAAA", "TXT"]
            } else {
                &["CNAME"]
            };
            for rival in rivals {
                let listed = self.providers.list(&set.name, rival).await?;
                if let Some(value) = listed.iter().find(|value| !plan.deletes(&set.name, value)) {
                    decision = Decision::Keep(format!("the name has the record {rival} {value}"));
                } else if let Some(value) = self.providers.compare(&set.name, rival).await?.hidden.first() {
                    decision = Decision::Keep(format!(
                        "the name servers have the record {rival} {value}, which the provider's API does not show"
                    ));
                }
            }
        }

        let (change, fault) = match &decision {
            Decision::Set(values) => (plan.set(&set, values), rivalry(&set.name, values)),
            Decision::Keep(_) => (None, rivalry(&set.name, &set.found)),
        };
        if let Some(fault) = fault {
            plan.faults.push(fault);
        } else if let Decision::Keep(reason) = decision {
            plan.kept.push(format!("{} {}: {reason}", set.name, set.kind));
        }

        // A change that would be refused ends the plan, so that none of the plan's other changes is made either.
        if let Some(change) = change {
            self.providers
                .check_change(&change.name, &change.kind, &change.add, &change.delete)
                .await?;
            plan.changes.push(change);
        } else if !set.found.is_empty() {
            self.inspect_unchanged(plan, &set).await?;
        }
        plan.not_checked.extend(self.providers.take_unchecked());
        Ok(())
    }

    /// Looks for what the API cannot tell: whether the records are served, and whether hidden records make them invalid.
    async fn inspect_unchanged(&mut self, plan: &mut Plan, set: &RecordSet) -> Result<(), Problem> {
        let comparison = self.providers.compare(&set.name, set.kind).await?;
        if comparison.is_proxied && matches!(set.kind, "A" | "AAAA") {
            return Err(Problem::failed(format!(
                "the {} record of {} leads to the provider's web proxy, which passes no mail: set it to \"DNS only\"",
                set.kind, set.name
            )));
        }
        if !comparison.is_served {
            // Name servers that lack a record may still have the record's predecessor.
            plan.unserved.get_or_insert_with(|| set.name.clone());
            return Ok(());
        }

        for value in &comparison.hidden {
            if set.kind == "MX" || set.found.iter().any(|listed| are_rivals(listed, value)) {
                plan.faults
                    .push(hidden_record(&set.name, set.kind, value).message);
            }
        }
        Ok(())
    }

    /// Plans to delete the records that this server has published, once they have been unneeded for their grace period. A record for
    /// which `grace` returns `None` stays.
    pub(super) async fn expire(
        &mut self,
        plan: &mut Plan,
        grace: impl Fn(&OwnRecord) -> Option<Duration>,
    ) -> Result<(), Problem> {
        let (earliest, latest) = (self.context.clock.earliest(), self.context.clock.latest());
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
            if !grace.is_zero() && earliest < *record.unneeded_since.get_or_insert(latest) + grace {
                continue;
            }
            let mut copies = self.providers.list(&record.name, &record.kind).await?;
            copies.retain(|value| *value == record.value);
            if !copies.is_empty() {
                plan.changes.push(Change {
                    name: record.name.clone(),
                    kind: record.kind.clone(),
                    add: Vec::new(),
                    delete: copies,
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

    /// Makes the changes of a plan at the DNS provider. An addition that the provider refuses does not stop the other changes. Any
    /// other failure does.
    pub(crate) async fn carry_out(
        &mut self,
        mut plan: Plan,
        outcome: &mut ZoneChanges,
    ) -> Result<(), Problem> {
        save(self.context, &plan.key, Some(&plan.publication)).await?;
        let earlier_errors = outcome.errors.len();
        outcome.kept.append(&mut plan.kept);
        outcome.add_unchecked(&plan.not_checked);

        if let Some(name) = &plan.unserved
            && let Err(problem) = self.providers.deploy(name).await
        {
            outcome.add_error(problem);
        }

        let mut is_stopped = false;
        for change in &plan.changes {
            if is_stopped {
                plan.expired.retain(|record| record.name != change.name);
                outcome.kept.push(format!(
                    "{} {}: not changed, because of the error",
                    change.name, change.kind
                ));
                continue;
            }
            if let Err(problem) = self
                .providers
                .change(&change.name, &change.kind, &change.add, &change.delete)
                .await
            {
                plan.expired.retain(|record| record.name != change.name);
                is_stopped = !matches!(problem.kind, ProblemKind::Unavailable);
                outcome.add_error(problem);
                continue;
            }
            for line in change.lines() {
                tracing::info!(target: "angarium::directory", change = line, "changed a DNS record");
                outcome.changes.push(line);
            }
        }

        outcome.errors.append(&mut plan.faults);
        outcome.add_unchecked(&self.providers.take_unchecked());
        plan.publication.error = outcome.errors.get(earlier_errors).cloned();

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
