//! Remembers the terms `ip4:` and `ip6:` that this server adds for itself, and removes them when the server has moved. The former
//! address may go to a stranger, whose mail would pass SPF.
//!
//! Each term is stored among the own records of the domain, as a TXT record with the term as its value. No zone has such a record,
//! so a release that does not know these entries forgets them and deletes nothing.

use std::net::IpAddr;

use store::record::zone::OwnRecord;

use super::{Merger, terms};
use crate::publish::{
    hosts::own_addresses,
    plan::{Plan, RecordSet},
};

/// Whether a stored entry is not a real DNS record, but stands for an `ip4:` or `ip6:` term that this server has added to an SPF record.
pub(in crate::publish) fn is_added_address(record: &OwnRecord) -> bool {
    record.kind == "TXT" && (record.value.starts_with("ip4:") || record.value.starts_with("ip6:"))
}

impl<D> Merger<'_, D> {
    /// The published SPF records, without the added addresses that this server no longer has.
    ///
    /// A term is forgotten only after the provider has shown that the term is gone, so a failed change or a crash loses nothing.
    pub(super) fn without_former_addresses(
        &self,
        plan: &mut Plan,
        set: &RecordSet,
        senders: &[&str],
    ) -> Vec<String> {
        let name = self.name;
        let is_added_here = |own: &OwnRecord| own.name == name && is_added_address(own);
        let is_published = |term: &str| set.found.iter().any(|record| terms::has_term(record, term));
        let own_records = &mut plan.publication.own;
        own_records.retain(|own| !is_added_here(own) || is_published(&own.value));

        let present = self.present_terms();
        let added = own_records.iter().filter(|own| is_added_here(own));
        let mut former = Vec::from_iter(added.map(|own| own.value.clone()));
        former.retain(|term| !present.contains(term) && !senders.contains(&term.as_str()));

        // Remove an added address only if this server publishes the addresses of its hosts itself. Addresses that the operator has set
        // may be a gateway's, while mail still leaves from the added address.
        let mut hosts = senders.iter().filter_map(|sender| terms::host_of(sender, name));
        let knows_addresses = hosts.all(|host| !own_addresses(self.hosts, host).is_empty());

        let mut records = set.found.clone();
        for term in former {
            if !knows_addresses {
                plan.add_remark(format!(
                    "{name} TXT: this server has added {term} to SPF, and no longer publishes that address; \
                     delete the term unless your mail is still sent from there"
                ));
                continue;
            }
            for record in &mut records {
                *record = terms::without_term(record, &term);
            }
            // A crash during the replacement may have left two records that differ only in the term.
            records.dedup();
        }
        records
    }

    /// Remembers the addresses of this server that `merged` has and `record` lacks.
    pub(super) fn note_added_addresses(&self, plan: &mut Plan, record: &str, merged: &str, senders: &[&str]) {
        for term in self.present_terms() {
            let is_new = terms::has_term(merged, &term) && !terms::has_term(record, &term);
            let is_configured = senders.contains(&term.as_str());
            if is_new && !is_configured && !plan.own(self.name, "TXT").contains(&term) {
                plan.publication.own.push(OwnRecord {
                    name: self.name.to_owned(),
                    kind: "TXT".to_owned(),
                    value: term,
                    unneeded_since: None,
                });
            }
        }
    }

    /// A term for each address that this server publishes for any of its host names.
    fn present_terms(&self) -> Vec<String> {
        let addresses = self
            .hosts
            .own
            .iter()
            .filter_map(|own| own.value.parse::<IpAddr>().ok());
        addresses
            .map(|address| terms::address_term(address, ""))
            .collect()
    }
}
