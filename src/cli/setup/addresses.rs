//! The part of `angarium setup` that resolves the host name, and checks whether another mail server runs at its addresses.

use std::{
    io::Read as _,
    net::{IpAddr, SocketAddr, TcpStream},
    time::Duration,
};

use config::Config;
use directory::dns::Lookups;

use crate::cli::runtime;

/// The ports on which to look for an SMTP greeting. Many providers block outgoing connections to port 25, so the submission port is
/// tried too.
const GREETING_PORTS: [u16; 2] = [25, 587];
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// The timeout for the SMTP greeting. It is long because some servers delay their greeting to catch spammers.
const GREETING_LIMIT: Duration = Duration::from_secs(15);

/// Looks up the IP addresses of the host name at its authoritative name servers.
pub(super) fn in_dns(config: &Config) -> anyhow::Result<Vec<IpAddr>> {
    let hostname = &config.server.hostname;
    runtime()?.block_on(async {
        let lookups = Lookups::new(hostname, config).await?;
        Ok(lookups.any.addresses(hostname.as_str()).await?.records)
    })
}

/// The IP addresses of the host name that belong to other machines: they are neither local, nor among the public addresses that the
/// operator has given in `named`.
pub(super) fn of_other_machines(config: &Config, named: &[IpAddr]) -> anyhow::Result<Vec<IpAddr>> {
    let mut addresses = in_dns(config)?;
    addresses.retain(|address| !net::is_local(*address) && !named.contains(address));
    Ok(addresses)
}

/// Whether a mail server sends an SMTP greeting at this address. A successful connection is not enough: an edge whose home server is
/// gone may accept it.
pub(super) fn has_mail_server(address: IpAddr) -> bool {
    GREETING_PORTS.into_iter().any(|port| {
        let mut code = [0; 3];
        let greeting = TcpStream::connect_timeout(&SocketAddr::new(address, port), CONNECT_LIMIT).and_then(
            |mut stream| {
                stream.set_read_timeout(Some(GREETING_LIMIT))?;
                stream.read_exact(&mut code)
            },
        );
        greeting.is_ok() && code == *b"220"
    })
}
