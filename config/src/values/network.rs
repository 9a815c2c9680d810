//! Networks: `"192.0.2.0/24"`, `"2001:db8::/32"`, or one address.

use std::{fmt, net::IpAddr, str::FromStr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use crate::setting::{InvalidSetting, from_str, text_setting};

/// The prefix of IPv4 addresses that are written as IPv6 (RFC 4291 §2.5.5.2).
const MAPPED_BITS: u8 = 96;

/// A network. An IPv4 network is the same as the one that is mapped into IPv6 (`::ffff:192.0.2.0/120`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Network(IpNet);

text_setting!(Network: "a network", "\"192.0.2.0/24\" or \"2001:db8::/32\"", from_str);

impl Network {
    /// Whether an address is in the network.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }

    /// The length of the prefix.
    pub fn prefix(&self) -> u8 {
        self.0.prefix_len()
    }

    pub(crate) const fn is_ipv4(&self) -> bool {
        matches!(self.0, IpNet::V4(_))
    }

    /// The number of addresses in the network; one less for `::/0`.
    pub(crate) fn size(&self) -> u128 {
        let bits = self.0.max_prefix_len() - self.0.prefix_len();
        1_u128.checked_shl(bits.into()).unwrap_or(u128::MAX)
    }

    pub(crate) fn includes(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.includes(other) || other.includes(self)
    }

    /// Whether an address is in one of these networks.
    pub fn any_contains(networks: &[Self], address: IpAddr) -> bool {
        networks.iter().any(|network| network.contains(address))
    }
}

fn unmapped(network: Ipv6Net) -> Option<Ipv4Net> {
    let bits = network.prefix_len().checked_sub(MAPPED_BITS)?;
    Ipv4Net::new(network.addr().to_ipv4_mapped()?, bits).ok()
}

const INVALID: InvalidSetting = InvalidSetting("a network such as 192.0.2.0/24");

impl FromStr for Network {
    type Err = InvalidSetting;

    /// `192.0.2.7/24` is an error, because it may mean the address or its network.
    fn from_str(text: &str) -> Result<Self, InvalidSetting> {
        let network = match text.split_once('/') {
            None => text.parse().map(|address: IpAddr| address.into()).ok(),
            // The standard library refuses 010.0.0.0, which some programs read as 8.0.0.0.
            Some((address, prefix)) if prefix.bytes().all(|b| b.is_ascii_digit()) => {
                let address = address.parse().map_err(|_| INVALID)?;
                IpNet::new(address, prefix.parse().map_err(|_| INVALID)?).ok()
            }
            Some(_) => None,
        };
        let network = network.filter(|network| network.addr() == network.network());
        match network.ok_or(INVALID)? {
            IpNet::V6(network) => Ok(Self(unmapped(network).map_or(network.into(), IpNet::V4))),
            network => Ok(Self(network)),
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.prefix_len() == self.0.max_prefix_len() {
            return write!(f, "{}", self.0.addr());
        }
        write!(f, "{}", self.0)
    }
}

/// The networks of this machine.
pub(crate) fn loopback() -> Vec<Network> {
    let networks = ["127.0.0.0/8", "::1"];
    networks
        .iter()
        .filter_map(|network| network.parse().ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_networks_and_addresses() {
        for (text, expected) in [
            ("192.0.2.0/24", Some("192.0.2.0/24")),
            ("192.0.2.7", Some("192.0.2.7")),
            ("192.0.2.7/32", Some("192.0.2.7")),
            ("0.0.0.0/0", Some("0.0.0.0/0")),
            ("2001:db8::/32", Some("2001:db8::/32")),
            ("::ffff:192.0.2.0/120", Some("192.0.2.0/24")),
            ("::ffff:192.0.2.7", Some("192.0.2.7")),
            ("", None),
            ("loopback", None),
            ("192.0.2.0/33", None),
            ("192.0.2.0/", None),
            ("192.0.2.7/24", None),
            ("192.0.2.0/255.255.255.0", None),
            ("010.0.0.0/8", None),
            ("fe80::1%eth0", None),
        ] {
            let network = text.parse::<Network>().ok().map(|network| network.to_string());
            assert_eq!(network.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn a_mapped_address_is_in_the_ipv4_network() {
        for (network, address, expected) in [
            ("192.0.2.0/24", "::ffff:192.0.2.1", true),
            ("::ffff:192.0.2.0/120", "192.0.2.1", true),
            ("192.0.2.0/24", "192.0.3.0", false),
            ("::/0", "192.0.2.1", false),
        ] {
            let network: Network = network.parse().unwrap();
            assert_eq!(
                network.contains(address.parse().unwrap()),
                expected,
                "{network} {address}"
            );
        }
    }
}
