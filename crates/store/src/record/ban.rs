//! Bans of networks.

use std::{
    fmt,
    net::{IpAddr, Ipv6Addr},
    str::FromStr,
};

use message::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Maximum size in bytes of the reason of a ban.
pub const MAX_REASON_OCTETS: usize = 256;

/// A ban of a network. The record is kept for some time after the ban has ended, so that the next ban lasts longer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ban {
    /// When the ban began.
    pub since: Timestamp,
    /// When the ban ends; `None` if it lasts until it is lifted.
    pub until: Option<Timestamp>,
    /// The reason for the ban, at most [`MAX_REASON_OCTETS`] bytes.
    pub reason: String,
    /// Who banned the network.
    pub origin: Origin,
    /// How many automatic bans there were in a row, including this ban; 0 for an administrator's ban.
    pub count: u32,
}

/// Who banned a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// An administrator has banned the network.
    Operator,
    /// The server has banned the network automatically.
    Automatic,
}

impl Ban {
    /// Whether the ban is in force at a time.
    #[must_use]
    pub fn holds(&self, at: Timestamp) -> bool {
        self.until.is_none_or(|until| at < until)
    }
}

/// A network such as `192.0.2.0/24`, or one address. IPv4 is stored as IPv4-mapped IPv6 (RFC 4291 §2.5.5.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Network {
    bits: u128,
    /// The prefix length in IPv6 terms: 0 to 128, and at least [`IPV4_MAPPED_PREFIX_BITS`] for an IPv4 network.
    prefix: u8,
}

/// The number of bits before the IPv4 address in an IPv4-mapped IPv6 address (`::ffff:a.b.c.d`).
const IPV4_MAPPED_PREFIX_BITS: u8 = 96;

impl Network {
    /// Returns the network that contains `address` and has this prefix length, which counts up to 32 for IPv4 and up to 128 for
    /// IPv6. A longer prefix gives a network of just that address.
    #[must_use]
    pub fn of(address: IpAddr, prefix: u8) -> Self {
        let address = address.to_canonical();
        let (address, prefix) = match address {
            IpAddr::V4(v4) => (v4.to_ipv6_mapped(), IPV4_MAPPED_PREFIX_BITS + prefix.min(32)),
            IpAddr::V6(v6) => (v6, prefix.min(128)),
        };
        Self::with_host_bits_cleared(address.to_bits(), prefix)
    }

    /// Returns the network that contains only this address.
    #[must_use]
    pub fn one(address: IpAddr) -> Self {
        Self::of(address, u8::MAX)
    }

    /// Whether an address is in this network.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        Self::around(address, self.prefix) == Some(*self)
    }

    /// Returns the network that contains `address` and has this IPv6 prefix length (see [`Network::shared_bits`]); `None` if the
    /// network would contain both IPv4 and IPv6 addresses.
    #[must_use]
    pub fn around(address: IpAddr, shared_bits: u8) -> Option<Self> {
        let is_of_one_family = shared_bits >= IPV4_MAPPED_PREFIX_BITS || address.to_canonical().is_ipv6();
        if !is_of_one_family {
            return None;
        }
        Some(Self::with_host_bits_cleared(
            Self::one(address).bits,
            shared_bits.min(128),
        ))
    }

    /// Returns the first address of the network.
    #[must_use]
    pub fn first(&self) -> IpAddr {
        IpAddr::V6(Ipv6Addr::from_bits(self.bits)).to_canonical()
    }

    /// Returns the prefix length in IPv6 terms, which for an IPv4 network is 96 more than its own prefix length.
    #[must_use]
    pub const fn shared_bits(&self) -> u8 {
        self.prefix
    }

    /// Returns the first address and the prefix length, as they are stored in keys.
    pub(crate) const fn octets_and_prefix(&self) -> ([u8; 16], u8) {
        (self.bits.to_be_bytes(), self.prefix)
    }

    /// Makes a network from its first address and prefix length, as [`octets_and_prefix`](Self::octets_and_prefix) returns them.
    /// Returns `None` if the prefix is too long, or if host bits are set.
    pub(crate) fn from_octets_and_prefix(octets: [u8; 16], prefix: u8) -> Option<Self> {
        if prefix > 128 {
            return None;
        }

        let bits = u128::from_be_bytes(octets);
        let network = Self::with_host_bits_cleared(bits, prefix);
        if network.bits != bits {
            return None;
        }
        Some(network)
    }

    const fn with_host_bits_cleared(bits: u128, prefix: u8) -> Self {
        let mask = match 128_u8.checked_sub(prefix) {
            Some(128) => 0,
            Some(rest) => u128::MAX << rest,
            None => u128::MAX,
        };
        Self {
            bits: bits & mask,
            prefix,
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let address = Ipv6Addr::from_bits(self.bits);
        let mapped = self
            .prefix
            .checked_sub(IPV4_MAPPED_PREFIX_BITS)
            .zip(address.to_ipv4_mapped());
        match mapped {
            Some((32, v4)) => write!(f, "{v4}"),
            Some((prefix, v4)) => write!(f, "{v4}/{prefix}"),
            None if self.prefix == 128 => write!(f, "{address}"),
            None => write!(f, "{address}/{}", self.prefix),
        }
    }
}

/// The error for a text that is neither an IP address nor a network in CIDR notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an address or a network such as 192.0.2.0/24")]
pub struct NotANetwork;

impl FromStr for Network {
    type Err = NotANetwork;

    /// Parses an address, or a network in CIDR notation. `192.0.2.7/24` is refused, because it is not clear whether the host or
    /// its network is meant.
    fn from_str(text: &str) -> Result<Self, NotANetwork> {
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) if prefix.bytes().all(|octet| octet.is_ascii_digit()) => {
                (address, Some(prefix.parse().map_err(|_| NotANetwork)?))
            }
            Some(_) => return Err(NotANetwork),
            None => (text, None),
        };

        let address: IpAddr = address.parse().map_err(|_| NotANetwork)?;
        let bits = if address.is_ipv4() { 32 } else { 128 };
        let Some(prefix) = prefix else {
            return Ok(Self::one(address));
        };

        // In a text such as `::ffff:192.0.2.0/120`, the prefix length counts the bits of the whole IPv6 address, although the
        // network is IPv4.
        let network = match address {
            IpAddr::V4(_) => Self::of(address, prefix),
            IpAddr::V6(v6) => Self::with_host_bits_cleared(v6.to_bits(), prefix),
        };
        if prefix > bits || network.bits != Self::one(address).bits {
            return Err(NotANetwork);
        }
        Ok(network)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn networks_are_read_and_written() {
        for (text, printed) in [
            ("192.0.2.7", Some("192.0.2.7")),
            ("192.0.2.7/32", Some("192.0.2.7")),
            ("192.0.2.0/24", Some("192.0.2.0/24")),
            ("0.0.0.0/0", Some("0.0.0.0/0")),
            ("::ffff:192.0.2.0/120", Some("192.0.2.0/24")),
            ("::ffff:192.0.2.7", Some("192.0.2.7")),
            ("2001:db8::/64", Some("2001:db8::/64")),
            ("2001:db8::1", Some("2001:db8::1")),
            ("::/0", Some("::/0")),
            ("192.0.2.7/24", None),
            ("192.0.2.0/33", None),
            ("192.0.2.0/+4", None),
            ("192.0.2.0/", None),
            ("2001:db8::1/64", None),
            ("::/129", None),
            ("::/999", None),
            ("example.org", None),
            ("", None),
        ] {
            let network = text.parse::<Network>().ok();
            assert_eq!(network.map(|it| it.to_string()).as_deref(), printed, "{text}");
        }
    }

    #[test]
    fn an_address_is_in_its_network_also_when_it_is_mapped() {
        let contains = |network: &str, address: &str| {
            network
                .parse::<Network>()
                .unwrap()
                .contains(address.parse().unwrap())
        };
        assert!(contains("192.0.2.0/24", "192.0.2.9"));
        assert!(contains("192.0.2.0/24", "::ffff:192.0.2.9"));
        assert!(!contains("192.0.2.0/24", "192.0.3.9"));
        assert!(contains("2001:db8::/64", "2001:db8::9"));
        assert!(!contains("2001:db8::/64", "2001:db8:0:1::9"));
        assert!(contains("0.0.0.0/0", "192.0.2.9"));
        assert!(!contains("0.0.0.0/0", "2001:db8::9"));
        assert!(!contains("::/0", "192.0.2.9"));
    }

    proptest! {
        #[test]
        fn printing_and_parsing_are_inverse(address: IpAddr, prefix: u8) {
            let network = Network::of(address, prefix);
            prop_assert_eq!(network.to_string().parse(), Ok(network));
            let (octets, bits) = network.octets_and_prefix();
            prop_assert_eq!(Network::from_octets_and_prefix(octets, bits), Some(network));
            prop_assert!(network.contains(address));
            prop_assert_eq!(Network::around(address, bits), Some(network));
        }

        #[test]
        fn any_text_is_answered(text in "[0-9a-f:./]{0,50}") {
            if let Ok(network) = text.parse::<Network>() {
                prop_assert_eq!(network.to_string().parse(), Ok(network));
            }
        }
    }
}
