//! What must hold before the records of a domain may name this server.

use message::DomainName;
use net::Resolver;
use operation_schema::Problem;
use store::record::zone::Publication;

use super::{Mandate, Planner, hosts::owns_address};
use crate::Checker;

impl Planner<'_> {
    /// Refuses an unattended run under host names that the operator has not published the domain for. A copy of the store on another
    /// server, as in a trial of a restore, must not take the mail.
    pub(super) fn require_consent(&self, publication: &mut Publication) -> Result<(), Problem> {
        let hostnames = Vec::from_iter(self.config.hostnames().into_iter().map(ToString::to_string));
        if self.mandate == Mandate::Maintain && publication.hostnames != hostnames {
            return Err(Problem::failed(format!(
                "they were published for {}, and this server now has other names",
                publication.hostnames.join(", ")
            )));
        }

        publication.hostnames = hostnames;
        Ok(())
    }

    /// An MX record must name a host with an address, and no alias. RFC 2181 §10.3
    pub(super) async fn require_addresses(
        &mut self,
        hosts: &Publication,
        dns: &Resolver,
    ) -> Result<(), Problem> {
        for host in self.config.hostnames() {
            let name = host.as_str();
            let has_provider = self.config.dns_provider(name).is_some();
            if has_provider && let Some(target) = self.providers.list(name, "CNAME").await?.first() {
                return Err(Problem::failed(format!(
                    "{host} has the record CNAME {target} Delete that, or choose another host name"
                )));
            }

            if !owns_address(hosts, name) && dns.addresses(name).await?.records.is_empty() {
                let remedy = if has_provider && *host == self.config.server.hostname {
                    "name it (`--address`)"
                } else {
                    "publish its A record by hand"
                };
                return Err(Problem::failed(format!("{host} has no public address: {remedy}")));
            }
        }
        Ok(())
    }

    /// Refuses to add a record that would hide records which a name inherits from a wildcard: any record at or below a name stops the
    /// wildcard from applying to it. RFC 4592 §2.2.2
    pub(super) async fn refuse_inherited_records(
        &mut self,
        domain: &DomainName,
        dns: &Resolver,
    ) -> Result<(), Problem> {
        let name = domain.as_str();
        if self
            .config
            .dns_provider(name)
            .is_some_and(|(zone, ..)| zone == domain)
        {
            return Ok(());
        }
        for kind in ["MX", "TXT", "A", "AAAA"] {
            if !self.providers.list(name, kind).await?.is_empty() {
                return Ok(());
            }
        }

        if !dns.mx(domain).await?.records.is_empty() || !dns.addresses(name).await?.records.is_empty() {
            return Err(Problem::failed(format!(
                "{name} gets its records from a wildcard or a CNAME: first give it those that it needs as its own"
            )));
        }
        Ok(())
    }

    /// Why the host name may lead to another machine, such as the previous mail server.
    pub(super) async fn doubt_about_host(
        &self,
        hosts: &Publication,
        dns: &Resolver,
    ) -> Result<Option<String>, Problem> {
        let host = &self.config.server.hostname;
        if owns_address(hosts, host.as_str()) {
            return Ok(None);
        }

        let checker = Checker::new(self.context, self.config);
        for address in dns.addresses(host.as_str()).await?.records {
            if !net::is_local(address)
                && !self.addresses.contains(&address)
                && !checker.is_this_server(address).await
            {
                return Ok(Some(format!(
                    "{host} leads to {address}, where this server was not seen: name its public addresses (`--address`)"
                )));
            }
        }
        Ok(None)
    }
}
