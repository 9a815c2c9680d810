//! Chooses the name servers at which the records of a local domain are looked up.

use config::Config;
use message::DomainName;
use net::{DnsError, DnsSettings, DnsZone, Resolver};

/// Resolvers with empty caches. They query the authoritative name servers of a domain and of this host, if those can be reached.
#[derive(Clone)]
#[non_exhaustive]
pub struct Lookups {
    /// A resolver that accepts the answer of any of the name servers.
    pub any: Resolver,
    /// One resolver for each name server of the domain, with the server's name. Empty if only the system's resolver answers.
    pub each: Vec<(String, Resolver)>,
}

impl Lookups {
    /// All resolvers: one for each name server, followed by [`Self::any`]. The result is never empty.
    pub fn resolvers(&self) -> Vec<&Resolver> {
        self.each
            .iter()
            .map(|(_, resolver)| resolver)
            .chain([&self.any])
            .collect()
    }

    /// Finds the authoritative name servers of the domain and of this host, and creates the resolvers.
    ///
    /// # Errors
    /// Fails if the DNS servers of the system cannot be determined.
    pub async fn new(domain: &DomainName, config: &Config) -> Result<Self, DnsError> {
        let settings = DnsSettings::of(config);
        let allow_private = config.outbound.allow_private;

        // Find the DNS zone of this server's host name by querying its parent domain. The host name itself may not be in DNS yet, and
        // the system's resolver would cache that negative answer.
        let host = config.server.hostname.as_str();
        let above_host = host
            .split_once('.')
            .map(|(_, parent)| parent)
            .filter(|parent| parent.contains('.'));
        let (of_domain, of_host) = tokio::join!(
            Box::pin(DnsZone::find(&settings, domain.as_str(), allow_private)),
            Box::pin(DnsZone::find(
                &settings,
                above_host.unwrap_or(host),
                allow_private
            )),
        );

        let mut each = Vec::new();
        for (name, zone) in of_domain.iter().flat_map(DnsZone::each_server) {
            // The domain's zone, limited to this one name server, must come last in the list. If this server's host name is in the same
            // zone, the list has that zone twice, and the resolver uses the later entry.
            let zones = Vec::from_iter(of_host.iter().cloned().chain([zone]));
            each.push((name.to_owned(), Resolver::of_zones(&settings, &zones)?));
        }

        let zones = Vec::from_iter(of_host.into_iter().chain(of_domain));
        Ok(Self {
            any: Resolver::of_zones(&settings, &zones)?,
            each,
        })
    }
}
