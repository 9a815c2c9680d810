//! The MX records of a domain while the host name changes.
//!
//! The record of a new name is added only when that name is ready. The record of an earlier name stays until no sender can
//! remember an MTA-STS policy without the new name. RFC 8461 §5, §8.1

use directory::{discovery::targets, host_names::HostNames};
use message::{DomainName, time::Timestamp};
use net::Resolver;
use operation_schema::Problem;
use store::record::zone::Publication;

use super::{Mandate, Planner, hosts::owns_address, plan::RecordSet, rules};

impl Planner<'_> {
    /// Adjusts the wanted MX records while the server's host name changes. Returns whether the MX records of new names, and the records
    /// for mail clients, have to wait.
    pub(super) async fn order_mx_of_host_names(
        &self,
        set: &mut RecordSet,
        names: &HostNames,
        hosts: &Publication,
        dns: &Resolver,
    ) -> Result<bool, Problem> {
        let now = self.context.clock.earliest();
        for mx in set.found.clone() {
            let Some(earlier) = names
                .earlier
                .iter()
                .find(|name| name.as_str() == rules::host(&mx))
            else {
                continue;
            };
            let is_needed = !names.new.is_empty()
                || (names.needs_earlier_mx(now) && self.may_lead_here(earlier, hosts, dns).await);
            if is_needed {
                set.wanted.push(mx.clone());
            }
            set.own.push(mx);
        }

        let Some(new) = names.new.first() else {
            return Ok(false);
        };
        let mut ready = set.wanted.clone();
        ready.retain(|mx| names.new_target("MX", mx).is_none() || has_host(&set.found, mx));
        if ready.iter().any(|mx| has_host(&set.found, mx)) {
            set.wanted = ready;
            return Ok(true);
        }

        // A domain without any MX record has no mail to lose.
        if self.mandate == Mandate::MoveMail && !set.found.is_empty() {
            return Err(Problem::failed(format!(
                "{new} still lacks its address in DNS, or its certificate: publish without `--mx` first, and see `certificate list`"
            )));
        }
        Ok(false)
    }

    /// Whether an earlier host name of the server may still resolve to this machine. An MX record of a name that leads to another machine
    /// would send a part of the mail there.
    async fn may_lead_here(&self, name: &DomainName, hosts: &Publication, dns: &Resolver) -> bool {
        if owns_address(hosts, name.as_str()) {
            return true;
        }
        for host in self.config.hostnames() {
            let found = targets(dns, name.as_str(), host.as_str()).await;
            if found.ok().is_none_or(|found| found == [host.as_str()]) {
                return true;
            }
        }
        false
    }
}

/// Whether one of these MX records has the host of `mx`, with any preference.
fn has_host(records: &[String], mx: &str) -> bool {
    records.iter().any(|other| rules::host(other) == rules::host(mx))
}

/// Tells the operator which records wait for a new host name, and which MX records must stay.
pub(crate) fn notes(names: &HostNames, now: Timestamp) -> Vec<String> {
    let mut notes = Vec::new();
    for name in &names.new {
        notes.push(format!(
            "the MX, SRV and CNAME records for {name} wait until all name servers have its address, and it has a certificate"
        ));
    }

    if names.new.is_empty() && names.needs_earlier_mx(now) {
        for name in &names.earlier {
            notes.push(format!(
                "an MX record for {name} must stay until {}, because senders remember the MTA-STS policy",
                names.earlier_mx_until
            ));
        }
    }
    notes
}
