//! How a message has arrived, and what that says.

use std::net::IpAddr;

use message::Timestamp;

use crate::{Letter, Report, Signal, domains, is_same_site};

/// The name that DNS has for the address of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ReverseName {
    /// The reverse DNS name was not looked up, or the lookup has failed.
    #[default]
    Unknown,
    /// The client has no reverse DNS name that resolves back to its address.
    Missing,
    /// The forward-confirmed reverse DNS name, in lower case.
    Confirmed(String),
}

/// What is known besides the message. What is unknown gives no signal.
#[derive(Clone, Debug, Default)]
pub struct Arrival {
    /// The address of the client.
    pub client: Option<IpAddr>,
    /// The client's reverse DNS name.
    pub name: ReverseName,
    /// The client's name in EHLO.
    pub helo: Option<String>,
    /// Whether the result of SPF is `fail` or `softfail`.
    pub has_failed_spf: bool,
    /// The domains whose SPF or DKIM has passed. `None` if they were not checked.
    pub proven_domains: Option<Vec<String>>,
    /// The addresses of the envelope, in lower case.
    pub recipients: Vec<String>,
    /// When the message has arrived.
    pub at: Option<Timestamp>,
}

impl Arrival {
    /// Whether SPF or DKIM has passed for a domain with the same registered domain as `domain`. This is like DMARC alignment, but needs
    /// no DMARC policy.
    pub(crate) fn proves(&self, domain: &str) -> bool {
        self.proven_domains
            .iter()
            .flatten()
            .any(|proven| is_same_site(proven, domain))
    }

    /// Whether SPF and DKIM were checked, and neither has passed for a domain aligned with `domain`.
    pub(crate) fn lacks_proof_of(&self, domain: &str) -> bool {
        self.proven_domains.is_some() && !self.proves(domain)
    }
}

/// Whether an address is a public one. Clients with other addresses are printers, or proxies behind which the real client is unknown.
#[must_use]
pub fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => !(address.is_loopback() || address.is_private() || address.is_link_local()),
        IpAddr::V6(address) => {
            !(address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local())
        }
    }
}

pub(crate) fn examine(letter: &Letter, arrival: &Arrival, report: &mut Report) {
    if arrival.client.is_some_and(|client| !is_public(client)) {
        return;
    }

    let name = match &arrival.name {
        ReverseName::Confirmed(name) => name.as_str(),
        ReverseName::Missing | ReverseName::Unknown => "",
    };
    report.add_if(arrival.name == ReverseName::Missing, Signal::NoReverseName);

    // Some large senders also name their servers after the IP address, but they can prove who they are.
    let is_unproven = !report.is_author_proven;
    report.add_if(
        is_unproven && arrival.client.is_some_and(|client| is_made_of(name, client)),
        Signal::DialUpName,
    );
    report.add_if(
        arrival.helo.as_deref().is_some_and(|helo| !is_host_name(helo)),
        Signal::BadGreeting,
    );

    // Skip these signals for a proven author and for discussion lists, because forwarding breaks SPF, and mailing lists break DKIM
    // signatures.
    if is_unproven && !letter.is_discussion() {
        let domain = letter.author_domain();
        report.add_if(
            arrival.proven_domains.as_ref().is_some_and(Vec::is_empty),
            Signal::NoProof,
        );
        report.add_if(arrival.has_failed_spf, Signal::SpfFailure);

        let is_foreign = arrival.name != ReverseName::Unknown && !domains::is_provider_host(name);
        report.add_if(
            is_foreign && domains::is_free_mail(domain),
            Signal::ForeignFreeMail,
        );
    }
}

fn is_made_of(name: &str, address: IpAddr) -> bool {
    let IpAddr::V4(address) = address else {
        return false;
    };
    let numbers = Vec::from_iter(
        name.split(|it: char| !it.is_ascii_digit())
            .filter_map(|it| it.parse::<u8>().ok()),
    );
    address.octets().iter().all(|octet| numbers.contains(octet))
}

fn is_host_name(helo: &str) -> bool {
    let last = helo.trim_end_matches('.').rsplit_once('.').map(|(_, last)| last);
    last.is_some_and(|last| {
        last.starts_with(|it: char| it.is_ascii_alphabetic()) && !["localdomain", "domain"].contains(&last)
    })
}
