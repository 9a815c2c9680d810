//! The rules that keep a change from making a zone worse, whatever the provider.
//!
//! Before a change, the API must show all that the name servers have: a plan that does not know of a record would put a second
//! record beside the first. After a change, the name servers must not have the old record beside the new one. Name servers that are only late,
//! or cannot be asked, stop nothing, and the operator is told what was not checked.

use std::time::Duration;

use operation_schema::Problem;
use tokio::time::{Instant, sleep};

use crate::{
    DnsProviders,
    name_servers::Served,
    provider::{Edit, Listed, RecordSet, Serving},
    spelling::are_rivals,
    write::by_hand,
};

/// How long the name servers may take to drop a deleted record. Hosted providers document about a minute.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL_PAUSE: Duration = Duration::from_secs(1);

/// How the name servers differ from the API for one name and type.
#[non_exhaustive]
pub struct Comparison {
    /// The values that all name servers have, and the API does not show.
    pub hidden: Vec<String>,
    /// Whether all name servers were seen to have all values that the API shows.
    pub is_served: bool,
    /// Whether the name servers answer with the addresses of the provider's web proxy instead.
    pub is_proxied: bool,
}

/// How far the name servers reflect a change.
pub(crate) enum Effect {
    /// All name servers that could be asked have the result of the change.
    Shown,
    /// Some or all name servers do not have the result yet.
    Late,
    /// A name server has the new record, and still has this value, which the change should have replaced.
    Mixed(String),
}

impl DnsProviders<'_> {
    pub(crate) async fn compare_set(
        &mut self,
        set: &RecordSet<'_>,
        listed: &[Listed],
    ) -> Result<(Comparison, Served), Problem> {
        let values = Vec::from_iter(listed.iter().map(|record| record.value.clone()));
        let served = self.name_servers.ask(set).await;
        let mut hidden = self.name_servers.hidden(set, &served, &values).await;
        if !hidden.is_empty() && self.has_computed_answers(set, listed).await? {
            hidden.clear();
        }

        let is_served = !served.is_unknown() && values.iter().all(|value| served.is_everywhere(value));
        let comparison = Comparison {
            hidden,
            is_served,
            is_proxied: listed.iter().any(|record| record.serving == Serving::Proxied),
        };
        Ok((comparison, served))
    }

    /// Whether the provider computes the DNS answers for a record set, instead of serving stored values. A proxied or aliased A, AAAA or
    /// CNAME record gives the name addresses of both families that no API lists.
    async fn has_computed_answers(
        &mut self,
        set: &RecordSet<'_>,
        listed: &[Listed],
    ) -> Result<bool, Problem> {
        let mut records = listed.to_vec();
        if matches!(set.kind, "A" | "AAAA") {
            for kind in ["A", "AAAA", "CNAME"] {
                records.extend(self.records(set.name, kind).await?);
            }
        }
        Ok(records.iter().any(|record| record.serving != Serving::Plain))
    }

    /// Fails if the edit could do harm. Returns what the name servers have before the edit.
    pub(crate) async fn admit(&mut self, set: &RecordSet<'_>, edit: &Edit) -> Result<Served, Problem> {
        let RecordSet { name, kind, .. } = set;
        for record in &edit.present {
            if let Serving::Computed(feature) = record.serving {
                return Err(Problem::failed(format!(
                    "cannot change {kind} of {name}: it is {feature}, which this server leaves alone. {}",
                    by_hand(set, edit)
                )));
            }
        }

        for record in &edit.keep {
            if edit.add.iter().any(|value| are_rivals(value, &record.value)) {
                return Err(Problem::failed(format!(
                    "cannot change {kind} of {name}: the name now has \"{}\", and may have only one such record. \
                     Publish again. If this error stays, correct or delete that record on the provider's web site",
                    record.value
                )));
            }
        }

        let (comparison, served) = self.compare_set(set, &edit.present).await?;
        match comparison.hidden.first() {
            Some(value) => Err(hidden_record(name, kind, value)),
            None => Ok(served),
        }
    }

    /// Asks the name servers whether they show the edit. Waits only while a deleted record is still served.
    pub(crate) async fn observe(&mut self, set: &RecordSet<'_>, edit: &Edit, before: &Served) -> Effect {
        // Wait until the name servers drop a deleted record. Otherwise the next change would find a record that the API does not list,
        // and refuse. Servers that never had the record may not serve this zone at all.
        let is_removal_due = edit
            .delete
            .iter()
            .any(|record| before.is_anywhere(&record.value) || record.serving == Serving::Proxied);
        let deadline = Instant::now() + PATIENCE;

        loop {
            let served = self.name_servers.ask(set).await;
            let mut right = 0;
            let mut mixed = None;
            for values in &served.0 {
                if !edit.add.iter().all(|value| values.contains(value)) {
                    continue;
                }
                match stale_value(edit, values) {
                    None => right += 1,
                    Some(value) if !edit.add.is_empty() => mixed = Some(value.clone()),
                    Some(_) => {}
                }
            }

            if right == served.0.len() {
                return Effect::Shown;
            }
            let is_waiting = mixed.is_some() || (is_removal_due && !self.has_waited_in_vain);
            if right > 0 || !is_waiting {
                return Effect::Late;
            }
            if Instant::now() >= deadline {
                self.has_waited_in_vain = true;
                return mixed.map_or(Effect::Late, Effect::Mixed);
            }
            sleep(POLL_PAUSE).await;
        }
    }
}

/// The first of a name server's `values` that the edit should have removed.
fn stale_value<'v>(edit: &Edit, values: &'v [String]) -> Option<&'v String> {
    let result = edit.result();
    values.iter().find(|value| {
        !result.contains(value) && (edit.deletes(value) || edit.add.iter().any(|new| are_rivals(new, value)))
    })
}

/// The error for a record that the name servers have and the API does not show, with what the operator can do.
#[must_use]
pub fn hidden_record(name: &str, kind: &str, value: &str) -> Problem {
    let value = value.replace(char::is_control, " ");
    Problem::failed(format!(
        "the name servers have the record {name} {kind} \"{value}\", but the provider's API does not show it, so this server \
         leaves the {kind} records of that name alone. If it was deleted a moment ago, try again in a few minutes. Otherwise \
         delete it on the provider's web site, and enter it there as a plain {kind} record if it is still needed. If the domain \
         still uses the name servers of another provider, copy the record from there"
    ))
}
