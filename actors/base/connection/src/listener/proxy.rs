//! The PROXY protocol: a header in which a proxy sends the address of its client, before anything else.
//!
//! Versions 1 and 2 of HAProxy's `proxy-protocol.txt`. Headers are accepted only from the networks in `proxy_from`,
//! because rate limits, log-ins without TLS and trust depend on the address.
//!
//! The parser is our own, because the available crates read from whole buffers or wrap the stream.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use config::Network;
use tokio::{
    io::AsyncReadExt,
    net::TcpStream,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

/// The first bytes of a version 2 header. `proxy-protocol.txt` §2.2
const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";

/// The first bytes of a version 1 header. `proxy-protocol.txt` §2.1
const WORD: &[u8; 6] = b"PROXY ";

/// The longest version 1 header in bytes, with its CRLF. `proxy-protocol.txt` §2.1
const MAX_LINE: usize = 107;

/// The longest block after the fixed part of version 2: addresses, and extensions such as certificates, which are
/// ignored. The protocol allows 64 KiB; §2.2 requires support for 536 bytes in all.
const MAX_BLOCK: usize = 4096;

/// The length in bytes of the fixed part of a version 2 header: signature, version and command, family, length.
/// `proxy-protocol.txt` §2.2
const FIXED: usize = 16;

/// The longest header of either version.
pub const MAX_HEADER: usize = FIXED + MAX_BLOCK;

/// How long a proxy may take to send its header.
const HEADER_LIMIT: Duration = Duration::from_secs(5);

/// The most connections of one listener that may wait for their header. They do not count for the connection limit yet.
const MAX_WAITING: usize = 1024;

/// The trusted proxies of a listener.
#[derive(Clone, Debug)]
pub struct Proxies {
    networks: Arc<[Network]>,
    waiting: Arc<Semaphore>,
}

impl Proxies {
    /// Trusts these networks.
    #[must_use]
    pub fn in_networks(networks: &[Network]) -> Self {
        Self {
            networks: networks.into(),
            waiting: Arc::new(Semaphore::new(MAX_WAITING)),
        }
    }

    /// Whether a host is a trusted proxy, which must send a header.
    pub(super) fn contains(&self, peer: IpAddr) -> bool {
        Network::any_contains(&self.networks, peer)
    }

    /// Takes one of the `MAX_WAITING` permits for connections that are still waiting for their PROXY header.
    pub(super) fn permit(&self) -> Result<OwnedSemaphorePermit, ProxyError> {
        Arc::clone(&self.waiting)
            .try_acquire_owned()
            .map_err(|_| ProxyError::TooMany)
    }
}

/// Why the connection of a proxy was closed.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// Too many connections (`MAX_WAITING`) are already waiting for their PROXY header.
    #[error("too many connections wait for a PROXY header")]
    TooMany,
    /// The header did not arrive within `HEADER_LIMIT`.
    #[error("timeout while waiting for a PROXY header")]
    Timeout,
    /// The data is not a header.
    #[error("malformed PROXY header: {0}")]
    Malformed(&'static str),
    /// The connection was closed before the header was complete.
    #[error("incomplete PROXY header: {0}")]
    Incomplete(#[from] io::Error),
}

/// Whether input begins with the signature of a version 2 header, which only trusted proxies may send. A version 1 header looks
/// like an unknown command, and is refused as such.
pub(crate) fn is_signature(input: &[u8]) -> bool {
    input.starts_with(SIGNATURE)
}

/// Reads the header of a connection, and nothing after it. Returns the address of the client, or that of the proxy if
/// the header has none (`LOCAL`, `UNKNOWN`), as in health checks.
pub(super) async fn read_header(stream: &mut TcpStream, proxy: SocketAddr) -> Result<SocketAddr, ProxyError> {
    let read = timeout(HEADER_LIMIT, read(stream, proxy));
    read.await.map_err(|_| ProxyError::Timeout)?
}

async fn read(stream: &mut TcpStream, proxy: SocketAddr) -> Result<SocketAddr, ProxyError> {
    let mut header_bytes = Vec::new();
    let mut buffer = [0; MAX_LINE + 1];
    loop {
        let length = stream.peek(&mut buffer).await?;
        let peeked = buffer.get(..length).unwrap_or_default();
        if peeked.is_empty() {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        let before = header_bytes.len();
        header_bytes.extend_from_slice(peeked);
        let found = header(&header_bytes, proxy)?;
        if let Some((_, length)) = found {
            header_bytes.truncate(length);
        }
        // All bytes peeked so far belong to the header, so they can be consumed from the socket before more arrive.
        let part = header_bytes.get_mut(before..).unwrap_or_default();
        stream.read_exact(part).await?;
        if let Some((peer, _)) = found {
            return Ok(peer);
        }
    }
}

/// Parses the header at the beginning of `input`. Returns the address of the client and the length of the header;
/// `None` if it is incomplete.
///
/// # Errors
/// [`ProxyError::Malformed`] if this is not the beginning of a header.
pub fn header(input: &[u8], proxy: SocketAddr) -> Result<Option<(SocketAddr, usize)>, ProxyError> {
    match Header::parse(input)? {
        None => Ok(None),
        Some((header, length)) => Ok(Some((header.peer(proxy)?, length))),
    }
}

/// The content of a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Header {
    /// The proxy has opened the connection for itself, or does not know the client's address.
    Local,
    /// The address of the client.
    Client(SocketAddr),
}

/// A header with its length; `None` if it is incomplete.
type ParsedHeader = Result<Option<(Header, usize)>, ProxyError>;

impl Header {
    fn peer(self, proxy: SocketAddr) -> Result<SocketAddr, ProxyError> {
        let Self::Client(peer) = self else {
            return Ok(proxy);
        };
        let address = peer.ip().to_canonical();
        // Clients on this host are trusted more. A loopback address of another host must not count as a client on this host.
        if address.is_unspecified() || (address.is_loopback() && !proxy.ip().to_canonical().is_loopback()) {
            return Err(ProxyError::Malformed("impossible address"));
        }
        Ok(SocketAddr::new(address, peer.port()))
    }

    fn parse(input: &[u8]) -> ParsedHeader {
        if is_prefix(input, SIGNATURE) {
            return Self::parse_block(input);
        }
        if is_prefix(input, WORD) {
            return Self::parse_line(input);
        }
        Err(ProxyError::Malformed("unknown beginning"))
    }

    /// Version 1: `PROXY TCP4 192.0.2.1 192.0.2.9 56324 25` and CRLF.
    fn parse_line(input: &[u8]) -> ParsedHeader {
        let line = input.get(..MAX_LINE).unwrap_or(input);
        let Some(end) = memchr::memchr(b'\n', line) else {
            return match line.len() < MAX_LINE {
                true => Ok(None),
                false => Err(ProxyError::Malformed("line too long")),
            };
        };
        // Health checks in shell scripts leave the CR out.
        let line = line
            .get(..end)
            .map(|line| line.strip_suffix(b"\r").unwrap_or(line));
        let line = line.and_then(|line| std::str::from_utf8(line).ok());
        let header = line.and_then(parse_words);
        let header = header.ok_or(ProxyError::Malformed("line without an address"))?;
        Ok(Some((header, end + 1)))
    }

    /// Parses a version 2 header. Its fixed part contains the length of the rest.
    fn parse_block(input: &[u8]) -> ParsedHeader {
        let Some(fixed) = input.first_chunk::<FIXED>() else {
            return Ok(None);
        };
        let [.., command, family, high, low] = *fixed;
        let length = usize::from(u16::from_be_bytes([high, low]));
        if length > MAX_BLOCK {
            return Err(ProxyError::Malformed("block too long"));
        }
        let Some(block) = input.get(FIXED..FIXED + length) else {
            return Ok(None);
        };
        let header = match command {
            0x20 => Self::Local,
            0x21 => {
                parse_addresses(family, block).ok_or(ProxyError::Malformed("block without an address"))?
            }
            _ => return Err(ProxyError::Malformed("unknown version or command")),
        };
        Ok(Some((header, FIXED + length)))
    }
}

/// Whether the input begins with `start`, or may do so when it is complete.
fn is_prefix(input: &[u8], start: &[u8]) -> bool {
    let length = input.len().min(start.len());
    length > 0 && input.get(..length) == start.get(..length)
}

fn parse_words(line: &str) -> Option<Header> {
    let mut words = line.split(' ');
    let mut next = || words.next();
    if next()? != "PROXY" {
        return None;
    }
    let family = next()?;
    if family == "UNKNOWN" {
        return Some(Header::Local);
    }
    let (source, destination) = (next()?, next()?);
    let (source_port, destination_port) = (next()?, next()?);
    let source: IpAddr = match family {
        "TCP4" => {
            let _: Ipv4Addr = destination.parse().ok()?;
            source.parse::<Ipv4Addr>().ok()?.into()
        }
        "TCP6" => {
            let _: Ipv6Addr = destination.parse().ok()?;
            source.parse::<Ipv6Addr>().ok()?.into()
        }
        _ => return None,
    };
    port(destination_port)?;
    let header = Header::Client(SocketAddr::new(source, port(source_port)?));
    next().is_none().then_some(header)
}

/// Parses a port number, which must be decimal, without sign and leading zeros. `proxy-protocol.txt` §2.1
fn port(word: &str) -> Option<u16> {
    let is_plain =
        word == "0" || (!word.starts_with('0') && word.bytes().all(|octet| octet.is_ascii_digit()));
    word.parse().ok().filter(|_| is_plain)
}

/// Parses the address block of a version 2 PROXY header. Extensions after the addresses are ignored. `proxy-protocol.txt` §2.2
fn parse_addresses(family: u8, block: &[u8]) -> Option<Header> {
    match family {
        // AF_INET and AF_INET6, SOCK_STREAM.
        0x11 => {
            let [a, b, c, d, _, _, _, _, high, low, _, _] = *block.first_chunk()?;
            let port = u16::from_be_bytes([high, low]);
            Some(Header::Client((Ipv4Addr::new(a, b, c, d), port).into()))
        }
        0x21 => {
            let source: [u8; 16] = *block.first_chunk()?;
            let [high, low, _, _] = *block.get(32..)?.first_chunk()?;
            let port = u16::from_be_bytes([high, low]);
            Some(Header::Client((Ipv6Addr::from(source), port).into()))
        }
        // AF_UNSPEC, and AF_UNIX with SOCK_STREAM: no IP address.
        0x00 | 0x31 => Some(Header::Local),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
