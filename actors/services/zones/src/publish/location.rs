//! Whether the address records of the host name lead to this machine, or to one that the server has left.
//!
//! The store cannot tell, because a restore copies the store to the new machine. An address is ours if this machine or an edge has
//! the address, or if the operator has named the address on this machine. Named addresses are noted in a file of the data directory,
//! which is in no backup.

use std::{fs, io, net::IpAddr};

use directory::dns::Lookups;
use operation_schema::Problem;
use store::{disk::write_file, record::zone::Publication};

use super::{Mandate, Planner, hosts::own_addresses};
use crate::Checker;

/// The file with a line for the machine, and one for each address that `--address` has named.
const NAMED_ADDRESSES: &str = "named-addresses";

/// Where the published addresses of the host name lead.
#[derive(PartialEq, Eq)]
pub(super) enum Location {
    /// The addresses lead to this server.
    Here,
    /// The operator has given these public addresses with `--address` on this machine. Behind NAT, the server often cannot verify them.
    AsNamed,
    /// The published addresses do not lead to this machine, which has these addresses instead.
    Moved(Vec<IpAddr>),
    /// This machine has these addresses, but a server with our TLS key answers at the published ones. That is either a gateway, or the
    /// machine from before a move.
    Ambiguous(Vec<IpAddr>),
    /// This server was not seen at the published addresses, and does not know its public addresses.
    Unknown,
}

impl Planner<'_> {
    pub(super) async fn locate(&self, published: &[IpAddr]) -> Result<Location, Problem> {
        let edges = edge::public_addresses(self.context).await?;
        let mut doubtful = published.to_vec();
        doubtful.retain(|address| {
            !net::is_local(*address) && !edges.contains(address) && !self.addresses.contains(address)
        });
        if doubtful.is_empty() {
            return Ok(Location::Here);
        }

        let named = self.named_addresses().await?;
        let is_named = doubtful.iter().all(|address| named.contains(address));
        if is_named && self.mandate == Mandate::Maintain {
            return Ok(Location::AsNamed);
        }
        if !is_named && !edges.is_empty() {
            return Ok(Location::Moved(edges));
        }

        let checker = Checker::new(self.context, self.config);
        let mut is_seen = true;
        for address in doubtful {
            is_seen = is_seen && checker.is_this_server(address).await;
        }

        // The name of a node may be that of a load balancer, whose address must not be replaced by the node's address.
        let machine = if is_named || self.context.cluster.is_some() {
            Vec::new()
        } else {
            self.public_addresses()
        };
        Ok(match (is_seen, machine.is_empty()) {
            (true, true) => Location::Here,
            (true, false) => Location::Ambiguous(machine),
            (false, false) => Location::Moved(machine),
            (false, true) if is_named => Location::AsNamed,
            (false, true) => Location::Unknown,
        })
    }

    /// Fails unless the host name leads to this server. Returns a remark if the only evidence is that the operator has given the
    /// addresses with `--address`.
    ///
    /// Addresses that the server has not published matter only if mail comes here: before that, such addresses may belong to
    /// the previous server.
    pub(crate) async fn confirm_location(
        &self,
        hosts: &Publication,
        has_mail: bool,
    ) -> Result<Option<String>, Problem> {
        let host = &self.config.server.hostname;
        let mut published = own_addresses(hosts, host.as_str());
        let is_own = !published.is_empty();
        if !is_own && has_mail {
            let zone = self
                .config
                .dns_provider(host.as_str())
                .map_or(host, |(zone, ..)| zone);
            let dns = Lookups::new(zone, self.config).await?.any;
            published = dns.addresses(host.as_str()).await?.records;
        }

        let record = format!("{host} leads to {}", listed(&published));
        let remedy = if self.config.dns_provider(host.as_str()).is_some() {
            "name the public addresses of this server (`domain publish --address`)"
        } else {
            "correct its records by hand, or confirm them (`domain publish --address`)"
        };
        let doubt = match self.locate(&published).await? {
            Location::Here => return Ok(None),
            Location::AsNamed => {
                return Ok(Some(format!(
                    "{record}, as was named on this machine; that cannot be checked from here, and `--address` changes it"
                )));
            }
            // In a cluster, an unattended run does not fail here. Otherwise the operator would have to give `--address` on each node that
            // may become the leader.
            Location::Unknown if self.mandate == Mandate::Maintain && self.context.cluster.is_some() => {
                return Ok(None);
            }
            Location::Unknown => format!("{record}, where this server was not seen: {remedy}"),
            Location::Moved(machine) if is_own => format!(
                "{record}, but this server has {}: `domain publish` replaces the records, and `--address` names other addresses",
                listed(&machine)
            ),
            Location::Moved(machine) => {
                format!("{record}, but this server has {}: {remedy}", listed(&machine))
            }
            Location::Ambiguous(machine) => format!(
                "{record}, which is a gateway or the machine before a move; this one has {}: {remedy}",
                listed(&machine)
            ),
        };
        Err(Problem::failed(doubt))
    }

    /// Saves the IP addresses that the operator has given with `--address`, if any, to a file in the data directory. Later runs on this
    /// machine then count them as this server's addresses.
    pub(super) async fn remember_named_addresses(&self) -> Result<(), Problem> {
        if self.addresses.is_empty() {
            return Ok(());
        }

        let mut text = machine_line() + "\n";
        for address in self.addresses {
            text += &format!("{address}\n");
        }
        let path = self.config.server.data.join(NAMED_ADDRESSES);
        let written = self
            .context
            .reads
            .run(move || write_file(&path, 0o600, text.as_bytes()));
        written.await?.map_err(|error| {
            Problem::failed(format!(
                "cannot write {NAMED_ADDRESSES} in the data directory: {error}"
            ))
        })
    }

    async fn named_addresses(&self) -> Result<Vec<IpAddr>, Problem> {
        let path = self.config.server.data.join(NAMED_ADDRESSES);
        let text = match self.context.reads.run(move || fs::read_to_string(path)).await? {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => {
                return Err(Problem::failed(format!(
                    "cannot read {NAMED_ADDRESSES} in the data directory: {error}"
                )));
            }
        };

        let mut lines = text.lines();
        if lines.next() != Some(machine_line().as_str()) {
            return Ok(Vec::new());
        }
        Ok(lines.filter_map(|line| line.parse().ok()).collect())
    }
}

/// The line that identifies this machine by its public IPv4 addresses, so that a data directory that was copied to another machine is
/// noticed. Private and IPv6 addresses are left out, because they change without a move.
fn machine_line() -> String {
    let mut addresses = net::default_sources();
    addresses.retain(|address| address.is_ipv4() && net::is_public(*address));
    format!("machine {}", listed(&addresses))
}

fn listed(addresses: &[IpAddr]) -> String {
    Vec::from_iter(addresses.iter().map(ToString::to_string)).join(", ")
}
