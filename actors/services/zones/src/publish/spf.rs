//! Adds senders to an SPF record. A sender stays, because others may have come to rely on that sender. The one exception is an
//! address that this server has added for itself and no longer has: see `added_addresses`.
//!
//! A sender is added by name, so that SPF follows a change of address. A name costs a lookup, and a record with too many lookups is
//! an error for its other senders. `forecast` finds that out beforehand, and the sender is then added by its addresses. `terms`
//! edits the text of a record.

mod added_addresses;
mod forecast;
mod terms;

use std::net::IpAddr;

use message::Timestamp;
use operation_schema::Problem;
use sender_auth::{AuthResult, Dns, DnsFailure, DnsRecord, RecordType};
use store::record::zone::Publication;

pub(super) use self::{added_addresses::is_added_address, terms::with_senders};
use self::{
    forecast::{Forecast, MAX_LOOKUPS, MAX_VOID_LOOKUPS, MxChange},
    terms::{Naming, OldServer},
};
use super::{
    hosts::{addresses_after_plan, own_addresses},
    plan::{Decision, Plan, RecordSet},
    rules::only_one,
};

/// Merges the senders of this server into the existing SPF record of a name.
pub(super) struct Merger<'m, D> {
    pub(super) dns: &'m D,
    /// The name that has the SPF record.
    pub(super) name: &'m str,
    /// The stored state of the A and AAAA records that this server publishes for itself.
    pub(super) hosts: &'m Publication,
    /// Whether the MX records lead here after this plan.
    pub(super) has_mail: bool,
    /// The host names of this server that the term `mx` allows after this plan.
    pub(super) mx_hosts: &'m [String],
    /// The mail servers that the term `mx` allows now, and no longer after this plan.
    pub(super) replaced_hosts: &'m [String],
    /// Other domains, whose SPF records may include the merged one.
    pub(super) neighbours: &'m [String],
    pub(super) now: Timestamp,
}

/// Whether each published record already has a term for each sender of this server.
pub(super) fn has_all_senders(set: &RecordSet) -> bool {
    let ours = set.wanted.concat();
    let senders = terms::senders(&ours);
    set.found
        .iter()
        .all(|record| with_senders(record, &senders) == *record)
}

impl<D: Dns> Merger<'_, D> {
    /// The published record, with the senders of the wanted one.
    ///
    /// Fails if DNS does not answer, or if the move of the MX records would turn SPF into an error for a sender.
    pub(super) async fn merge(&self, plan: &mut Plan, set: &RecordSet) -> Result<Decision, Problem> {
        let name = self.name;
        let ours = set.wanted.concat();
        let senders = terms::senders(&ours);
        let without_former = self.without_former_addresses(plan, set, &senders);
        let record = match published_record(&without_former, &ours, &senders) {
            Decision::Set(values) => values.concat(),
            kept @ Decision::Keep(_) => return Ok(kept),
        };

        let missing = self.missing_senders(&record, &senders);
        let by_name = with_senders(&record, &missing);
        if !forecast::is_well_formed(name, &by_name, self.now).await {
            let reason = format!(
                "the SPF record {record:?} is invalid, so no mail passes SPF: correct it, and publish again"
            );
            return Ok(plan.leave_broken(set, set.found.clone(), reason, self.has_mail));
        }

        // Take the first form of the merged record that keeps every domain within SPF's lookup limits. Each form costs fewer lookups
        // than the one before.
        let old_servers = self.old_servers(&record).await;
        let stand_ins = self.senders_by_address(&record, &missing).await?;
        let by_address = with_senders(&record, &Vec::from_iter(stand_ins.iter().map(String::as_str)));
        let attempts = [
            (&by_name, Naming::ByName),
            (&by_name, Naming::ByAddress),
            (&by_address, Naming::ByAddress),
            (&record, Naming::ByAddress),
        ];

        let mut harmed = String::new();
        for (with_ours, naming) in attempts {
            let merged = terms::with_old_servers(with_ours, name, &old_servers, naming);
            if let Some(domain) = Box::pin(self.harmed_domain(&record, &merged)).await? {
                harmed = domain;
                continue;
            }

            if merged != *with_ours {
                plan.add_remark(old_servers_remark(name, &old_servers, naming));
            }

            let mut fault = Box::pin(self.why_our_mail_fails(&merged, &senders)).await?;
            if *with_ours != by_name && *with_ours != by_address {
                fault = Some(format!(
                    "mail from this server fails SPF, and with {} {}: add the addresses with ip4: and ip6: instead",
                    missing.join(" "),
                    beyond_limits(&harmed)
                ));
            } else if fault.is_none() && *with_ours != by_name && *with_ours != record {
                plan.add_remark(format!(
                    "{name} TXT: SPF allows this server by address, because with {} {}; \
                     publishing replaces the address when it moves the host name to another one",
                    missing.join(" "),
                    beyond_limits(&harmed)
                ));
            }

            self.note_added_addresses(plan, &record, with_ours, &senders);
            return Ok(match fault {
                Some(reason) => plan.leave_broken(set, vec![merged], reason, self.has_mail),
                None => Decision::Set(vec![merged]),
            });
        }

        Err(Problem::failed(format!(
            "after the move of the mail of {name}, {}, so a sender that passes SPF now would get an error: \
             replace its terms a and mx with ip4: and ip6:, and publish again",
            beyond_limits(&harmed)
        )))
    }

    /// The senders that the SPF record allows neither by name nor by all their IP addresses.
    fn missing_senders<'s>(&self, record: &str, senders: &[&'s str]) -> Vec<&'s str> {
        let mut missing = Vec::new();
        for &sender in senders {
            let host = terms::host_of(sender, self.name).unwrap_or_default();
            let addresses = own_addresses(self.hosts, host);
            let has_addresses = !addresses.is_empty()
                && addresses
                    .iter()
                    .all(|&address| terms::has_term(record, &terms::address_term(address, "")));
            if !has_addresses && !terms::has_term(record, sender) {
                missing.push(sender);
            }
        }
        missing
    }

    /// The terms that allow these senders with the fewest lookups. A sender that passes already needs no term.
    ///
    /// Only addresses that this server has published stand in for a name, because this server learns when those change.
    async fn senders_by_address(&self, record: &str, senders: &[&str]) -> Result<Vec<String>, Problem> {
        let mut stand_ins = Vec::new();
        for &sender in senders {
            let Some(host) = terms::host_of(sender, self.name) else {
                stand_ins.push(sender.to_owned());
                continue;
            };

            let addresses = self.addresses_of(host).await?;
            let is_published_by_us = !own_addresses(self.hosts, host).is_empty();
            // While the mail is elsewhere, foreign addresses of the host name may be those of the previous server.
            let mut passes = is_published_by_us || (self.has_mail && !addresses.is_empty());
            for &address in &addresses {
                passes &= self.after_plan(record).result(self.name, address).await == AuthResult::Pass;
            }
            if passes {
                continue;
            }

            if is_published_by_us {
                stand_ins.extend(addresses.iter().map(|&address| terms::address_term(address, "")));
            } else {
                stand_ins.push(sender.to_owned());
            }
        }
        Ok(stand_ins)
    }

    /// The replaced mail servers that the record allows only by the domain's MX records.
    async fn old_servers(&self, record: &str) -> Vec<OldServer> {
        let has_mx_term = terms::has_own_mx_term(record, self.name);
        let mut servers = Vec::new();
        for host in self.replaced_hosts {
            // An MX record may have an IP address or `localhost`. In an SPF record, such a name is an error for all senders.
            if !forecast::is_well_formed(self.name, &format!("v=spf1 a:{host}"), self.now).await {
                continue;
            }

            let addresses = match look_up_addresses(self.dns, host).await {
                Ok(addresses) if addresses.is_empty() => continue,
                Ok(addresses) => addresses,
                Err(DnsFailure) => Vec::new(),
            };
            // The term `mx` may also have a macro, or stand in an included record.
            if has_mx_term || self.depends_on_mx(record, &addresses).await {
                servers.push(OldServer {
                    host: host.clone(),
                    addresses,
                });
            }
        }
        servers
    }

    /// Whether one of these addresses passes SPF with the present MX records, and would not with the new ones.
    async fn depends_on_mx(&self, record: &str, addresses: &[IpAddr]) -> bool {
        for &address in addresses {
            if self.before_move(record).result(self.name, address).await == AuthResult::Pass
                && self.after_plan(record).result(self.name, address).await != AuthResult::Pass
            {
                return true;
            }
        }
        false
    }

    /// A domain whose SPF would exceed a limit of lookups if `merged` replaced `record`.
    async fn harmed_domain(&self, record: &str, merged: &str) -> Result<Option<String>, Problem> {
        if merged == record && self.replaced_hosts.is_empty() {
            return Ok(None);
        }

        let adds_lookups = terms::lookups(merged).len() > terms::lookups(record).len();
        if adds_lookups && forecast::needs_too_many_lookups(self.dns, merged).await? {
            return Ok(Some(self.name.to_owned()));
        }

        let mut domains = vec![self.name.to_owned()];
        domains.extend_from_slice(self.neighbours);
        Ok(self
            .before_move(record)
            .find_harm(&self.after_plan(merged), &domains)
            .await)
    }

    /// Says why mail of this server does not pass the merged record, with the remedy. A term that excludes this server is the
    /// operator's decision, and stays.
    async fn why_our_mail_fails(&self, merged: &str, senders: &[&str]) -> Result<Option<String>, Problem> {
        for &sender in senders {
            let mut addresses = Vec::new();
            if let Some(host) = terms::host_of(sender, self.name) {
                addresses = self.addresses_of(host).await?;
            }

            let mut is_proven = !addresses.is_empty();
            let mut failure = None;
            for address in addresses {
                let result = self.after_plan(merged).result(self.name, address).await;
                is_proven &= result == AuthResult::Pass;
                if !matches!(result, AuthResult::Pass | AuthResult::TempError) {
                    failure = Some(address);
                }
            }

            if !is_proven && let Some(term) = terms::excluding_term(merged, sender) {
                return Ok(Some(format!(
                    "mail from this server fails SPF, because the record has {term}: replace that term with {sender}"
                )));
            }
            if let Some(address) = failure {
                return Ok(Some(format!(
                    "mail from this server fails SPF, because an earlier term of the record excludes {address} or is an error: \
                     put {sender} directly after v=spf1"
                )));
            }
        }
        Ok(None)
    }

    /// The IP addresses that a host name will have once the plan is published.
    async fn addresses_of(&self, host: &str) -> Result<Vec<IpAddr>, Problem> {
        let found = addresses_after_plan(self.hosts, host, look_up_addresses(self.dns, host)).await;
        found.map_err(|DnsFailure| forecast::unanswered(host))
    }

    /// A simulated DNS that has this SPF record, and the present MX records.
    fn before_move<'f>(&'f self, record: &'f str) -> Forecast<'f, D> {
        Forecast {
            dns: self.dns,
            name: self.name,
            record,
            hosts: self.hosts,
            mx: MxChange::default(),
            now: self.now,
        }
    }

    /// A simulated DNS that has this SPF record, and the MX records as they are after the plan.
    fn after_plan<'f>(&'f self, record: &'f str) -> Forecast<'f, D> {
        Forecast {
            mx: MxChange {
                added: self.mx_hosts,
                deleted: self.replaced_hosts,
            },
            ..self.before_move(record)
        }
    }
}

/// The one record into which the senders are merged.
fn published_record(found: &[String], ours: &str, senders: &[&str]) -> Decision {
    // Version 1.1.0 has put its own record beside one that it did not recognise. The merged record has the senders of both.
    let mut records = found.to_vec();
    if records.iter().any(|record| *record != ours) {
        records.retain(|record| *record != ours);
    }

    // A crash during a replacement has left the old record beside the merged one.
    let all = records.clone();
    records.retain(|old| !all.iter().any(|new| terms::only_adds_senders(old, new, senders)));
    only_one(records)
}

/// The A and AAAA records of a host. Fails only if a lookup fails and the other finds nothing.
async fn look_up_addresses(dns: &impl Dns, host: &str) -> Result<Vec<IpAddr>, DnsFailure> {
    let mut addresses = Vec::new();
    let mut has_failed = false;
    for kind in [RecordType::A, RecordType::Aaaa] {
        let Ok(records) = dns.lookup(host, kind).await else {
            has_failed = true;
            continue;
        };
        for record in records.unwrap_or_default().iter() {
            if let DnsRecord::Address(address) = record {
                addresses.push(*address);
            }
        }
    }

    if has_failed && addresses.is_empty() {
        return Err(DnsFailure);
    }
    Ok(addresses)
}

fn old_servers_remark(name: &str, servers: &[OldServer], naming: Naming) -> String {
    let hosts = Vec::from_iter(servers.iter().map(|server| server.host.as_str())).join(", ");
    let way = match naming {
        Naming::ByName => "by name",
        Naming::ByAddress => "by address, to save lookups",
    };
    format!(
        "{name} TXT: SPF allowed {hosts} by the term mx, and now does {way}; delete that when no mail is sent from there"
    )
}

fn beyond_limits(domain: &str) -> String {
    format!(
        "the SPF record of {domain} would need more than {MAX_LOOKUPS} lookups, or more than {MAX_VOID_LOOKUPS} that find nothing"
    )
}

#[cfg(test)]
mod tests;
