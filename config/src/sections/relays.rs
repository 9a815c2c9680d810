//! The section `relays`.

use std::{collections::BTreeMap, net::IpAddr};

use message::EmailAddress;

use crate::{section::section, sections::listener::Protocol, values::network::Network};

section! {
    /// Printers and applications that send without a login. On all SMTP and submission listeners they send as an account, with
    /// its identities, limits and DKIM signatures.
    pub struct RelayConfig: Shared {
        /// The IP addresses or networks of these senders. All relays together may have at most 4,096 public IPv4 addresses and one
        /// public /48 of IPv6, and no proxy of a listener. Required.
        networks: Vec<Network> = Vec::new();

        /// The address of the account as which they send. Required.
        account: Option<EmailAddress> = None;

        /// Whether the account may send from any address that is not another tenant's, as mynetworks of Postfix may.
        any_sender: bool = false;
    }
}

impl RelayConfig {
    /// The name and the account of the relay whose network contains `client`. The smallest such network wins.
    pub fn find(relays: &BTreeMap<String, Self>, client: IpAddr) -> Option<(&str, &EmailAddress)> {
        let networks = relays.iter().flat_map(|(name, relay)| {
            let with_client = relay.networks.iter().filter(|network| network.contains(client));
            with_client.map(move |network| (network.prefix(), name, relay))
        });
        let (_, name, relay) = networks.max_by_key(|(prefix, ..)| *prefix)?;
        Some((name, relay.account.as_ref()?))
    }
}

impl Protocol {
    /// Whether relays can send on listeners with this protocol.
    pub const fn has_relays(self) -> bool {
        matches!(self, Self::Smtp | Self::Submission)
    }
}
