//! The sections `dns_providers` and `dkim`.

use std::{path::PathBuf, time::Duration};

use message::DomainName;

use crate::{
    Config,
    section::section,
    setting::choices,
    values::{
        duration::{DAY, HOUR, SECOND},
        endpoint::Endpoint,
        secret::SecretReference,
        url::WebhookUrl,
    },
};

choices! {
    /// How the records of a zone are changed.
    pub enum DnsProviderKind {
        /// A name server that takes signed updates.
        Rfc2136 = "rfc2136",
        /// A program of the operator.
        Command = "command",
        /// Bunny.
        Bunny = "bunny",
        /// Cloudflare.
        Cloudflare = "cloudflare",
        /// deSEC.
        Desec = "desec",
        /// DigitalOcean.
        DigitalOcean = "digitalocean",
        /// Gandi.
        Gandi = "gandi",
        /// GoDaddy.
        GoDaddy = "godaddy",
        /// Hetzner.
        Hetzner = "hetzner",
        /// Infomaniak.
        Infomaniak = "infomaniak",
        /// IONOS.
        Ionos = "ionos",
        /// Linode.
        Linode = "linode",
        /// netcup.
        Netcup = "netcup",
        /// OVHcloud.
        Ovh = "ovh",
        /// Porkbun.
        Porkbun = "porkbun",
        /// The API of PowerDNS.
        PowerDns = "powerdns",
        /// Amazon Route 53.
        Route53 = "route53",
        /// Scaleway.
        Scaleway = "scaleway",
        /// Vultr.
        Vultr = "vultr",
    }
}

section! {
    /// Where the server changes DNS records: for domain publish, and for the challenge "dns-01". See docs/start/dns-provider.md.
    pub struct DnsProviderConfig: Shared {
        /// "rfc2136", "powerdns", "command", "bunny", "cloudflare", "desec", "digitalocean", "gandi", "godaddy", "hetzner",
        /// "infomaniak", "ionos", "linode", "netcup", "ovh", "porkbun", "route53", "scaleway" or "vultr". Required.
        kind: Option<DnsProviderKind> = None;

        /// The zones that this provider hosts. Required.
        zones: Vec<DomainName> = Vec::new();

        /// Where the token or the TSIG key is.
        secret: Option<SecretReference> = None;

        /// For "rfc2136": the primary name server and its port.
        server: Option<Endpoint> = None;

        /// For "powerdns": the address of its web server.
        url: Option<WebhookUrl> = None;

        /// For "command": the program that lists, adds and deletes records.
        command: Option<PathBuf> = None => Node;

        /// How long resolvers may remember the records.
        ttl: Duration = HOUR, SECOND..=DAY;

        /// How often the records are compared. What changes on this server is published at once.
        interval: Duration = 6 * HOUR, SECOND..=7 * DAY;
    }
}

section! {
    /// The DKIM keys of domains whose records the server publishes.
    pub struct DkimConfig: Shared {
        /// The age at which a key is replaced; "0s" for never.
        rotate: Duration = 180 * DAY, Duration::ZERO..=3650 * DAY;

        /// How long the name servers must have had a new key before it signs.
        delay: Duration = DAY, Duration::ZERO..=30 * DAY;

        /// How long the record of a retired key stays, for mail that is on its way.
        keep: Duration = 7 * DAY, Duration::ZERO..=365 * DAY;
    }
}

impl Config {
    /// The closest configured zone above a name, with the name and the settings of its provider.
    pub fn dns_provider(&self, name: &str) -> Option<(&DomainName, &str, &DnsProviderConfig)> {
        let mut found = Vec::new();
        for (provider, settings) in &self.dns_providers {
            for zone in &settings.zones {
                if name == zone.as_str() || name.ends_with(&format!(".{zone}")) {
                    found.push((zone, provider.as_str(), settings));
                }
            }
        }
        found.into_iter().max_by_key(|(zone, ..)| zone.as_str().len())
    }
}
