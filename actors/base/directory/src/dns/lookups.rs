//! Where the records of a local domain are looked up.

use config::Config;
use message::DomainName;
use net::{DnsError, DnsSettings, DnsZone, Resolver};

/// Resolvers with empty caches. They ask the name servers of a domain and of this host, if those can be reached.
#[derive(Clone)]
#[non_exhaustive]
pub struct Lookups {
    /// Takes the first answer.
    pub any: Resolver,
    /// One for each name server of the domain, with its name. Empty if only the system's resolver answers.
    pub each: Vec<(String, Resolver)>,
}

impl Lookups {
    /// At least one.
    pub fn resolvers(&self) -> Vec<&Resolver> {
        self.each
            .iter()
            .map(|(_, resolver)| resolver)
            .chain([&self.any])
            .collect()
    }

    /// Finds the name servers.
    ///
    /// # Errors
    /// When the DNS servers of the system cannot be found out.
    pub async fn new(domain: &DomainName, config: &Config) -> Result<Self, DnsError> {
        let settings = DnsSettings::of(config);
        let allow_private = config.outbound.allow_private;

        // The host may not be in DNS yet, and the resolver would remember that.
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
            // Of two equal zones, the later one is asked.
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
