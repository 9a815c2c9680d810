//! Tells public addresses from private and reserved ones, and finds those of this machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// Addresses for documentation, to which the default routes lead. RFC 5737, RFC 3849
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

/// Whether an address is reached through the Internet. Networks for documentation are: they lead nowhere.
#[must_use]
pub fn is_public(address: IpAddr) -> bool {
    /// Translates to IPv4 (NAT64, RFC 6052 §2.1); the IPv4 address is at its end.
    const NAT64: [u16; 6] = [0x64, 0xff9b, 0, 0, 0, 0];
    match address.to_canonical() {
        IpAddr::V4(v4) => {
            let [first, second, ..] = v4.octets();
            let is_shared = first == 100 && second & 0xc0 == 64; // RFC 6598
            // From 224 on: multicast, reserved, broadcast.
            !(first == 0
                || first >= 224
                || is_shared
                || v4.is_private()
                || v4.is_loopback()
                || v4.is_link_local())
        }
        IpAddr::V6(v6) => match v6.segments() {
            [prefix @ .., high, low] if prefix == NAT64 => {
                let [a, b] = high.to_be_bytes();
                let [c, d] = low.to_be_bytes();
                is_public(Ipv4Addr::new(a, b, c, d).into())
            }
            // Only 2000::/3 is assigned (RFC 4291 §2.4).
            [first, ..] => first & 0xe000 == 0x2000,
        },
    }
}
