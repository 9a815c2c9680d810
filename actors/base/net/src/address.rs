//! Tells public addresses from private and reserved ones, and finds those of this machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// For finding this machine's source addresses: the wildcard address to bind, and a documentation address (RFC 5737, RFC 3849) to connect
/// to, which is reached through the default route.
const ELSEWHERE: [(IpAddr, IpAddr); 2] = [
    (
        IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1)),
    ),
    (
        IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
    ),
];

/// The addresses that the system chooses for connections to the internet. Connecting a UDP socket sends nothing.
#[must_use]
pub fn default_sources() -> Vec<IpAddr> {
    let sources = ELSEWHERE.into_iter().filter_map(|(any, elsewhere)| {
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((elsewhere, 25)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    });
    sources.collect()
}

/// Whether this machine has the address, which is so if a socket can be bound to it. Loopback and the unspecified address count.
#[must_use]
pub fn is_local(address: IpAddr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

/// The networks of IANA's special-purpose registry for IPv4 (RFC 6890) that are not globally reachable, and multicast. Each has the
/// length of its prefix.
const SPECIAL_IPV4: [(Ipv4Addr, u32); 12] = [
    (Ipv4Addr::UNSPECIFIED, 8),          // "this network", RFC 791
    (Ipv4Addr::new(10, 0, 0, 0), 8),     // private, RFC 1918
    (Ipv4Addr::new(100, 64, 0, 0), 10),  // carrier-grade NAT, RFC 6598
    (Ipv4Addr::new(127, 0, 0, 0), 8),    // loopback, RFC 1122
    (Ipv4Addr::new(169, 254, 0, 0), 16), // link-local, RFC 3927
    (Ipv4Addr::new(172, 16, 0, 0), 12),  // private, RFC 1918
    (Ipv4Addr::new(192, 0, 0, 0), 24), // IETF protocols, RFC 6890; its anycast addresses lead to nearby gateways
    (Ipv4Addr::new(192, 88, 99, 0), 24), // former relays of 6to4, RFC 7526
    (Ipv4Addr::new(192, 168, 0, 0), 16), // private, RFC 1918
    (Ipv4Addr::new(198, 18, 0, 0), 15), // benchmarks, RFC 2544
    (Ipv4Addr::new(224, 0, 0, 0), 4),  // multicast, RFC 5771
    (Ipv4Addr::new(240, 0, 0, 0), 4),  // reserved, and broadcast, RFC 1112
];

/// Whether an address is public, which means routed through the Internet. Documentation networks count as public: they lead
/// nowhere.
#[must_use]
pub fn is_public(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => is_public_ipv4(v4),
        IpAddr::V6(v6) => is_public_ipv6(v6),
    }
}

fn is_public_ipv4(address: Ipv4Addr) -> bool {
    !SPECIAL_IPV4
        .iter()
        .any(|(network, prefix)| (address.to_bits() ^ network.to_bits()).leading_zeros() >= *prefix)
}

fn is_public_ipv6(address: Ipv6Addr) -> bool {
    match address.segments() {
        // NAT64 (RFC 6052 §2.1) and 6to4 (RFC 3056 §2) lead to the IPv4 address that they contain.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
            is_public_ipv4(Ipv4Addr::from_bits((u32::from(high) << 16) | u32::from(low)))
        }
        // 2001::/23 is for IETF protocols (RFC 2928), such as Teredo and benchmarks. None of them has servers for mail or the web.
        [0x2001, ..0x200, ..] => false,
        // Only 2000::/3 is assigned (RFC 4291 §2.4).
        [first, ..] => first & 0xe000 == 0x2000,
    }
}
