//! Which process listens on a socket, as `/proc` shows it.

use std::{
    collections::BTreeSet,
    fs,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use crate::{host::Host, processes::Process};

/// The state of a TCP socket that listens.
const LISTEN: &str = "0A";

/// The command lines of the processes that answer a host's connection to a name and port. None if that is another machine.
pub(crate) fn on_port(host: &Host, name: &str, port: u16) -> Vec<String> {
    let Some(network) = network_of(host, name) else {
        return Vec::new();
    };

    let tables = table(&network, "tcp") + &table(&network, "tcp6");
    let mut inodes = Vec::new();
    for line in tables.lines() {
        if let [_, local, _, LISTEN, _, _, _, _, _, inode, ..] = Vec::from_iter(line.split_whitespace())[..]
            && local.ends_with(&format!(":{port:04X}"))
        {
            inodes.push(inode);
        }
    }
    owners(&inodes)
}

/// Like [`on_port`], for a Unix socket.
pub(crate) fn at_path(host: &Host, path: &Path) -> Vec<String> {
    let (Ok(socket), Some(network)) = (host.metadata(path), host.network()) else {
        return Vec::new();
    };

    let table = table(&network, "unix");
    let mut inodes = Vec::new();
    for line in table.lines() {
        if let [_, _, _, _, _, _, inode, bound] = Vec::from_iter(line.split_whitespace())[..]
            && host
                .metadata(bound)
                .is_ok_and(|bound| bound.dev() == socket.dev() && bound.ino() == socket.ino())
        {
            inodes.push(inode);
        }
    }
    owners(&inodes)
}

/// The addresses on which a process listens.
pub(crate) fn listening_of(process: Process) -> Vec<SocketAddr> {
    let descriptors = fs::read_dir(process.file("fd")).into_iter().flatten().flatten();
    let targets = Vec::from_iter(descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok()));

    let network = process.file("net");
    let tables = table(&network, "tcp") + &table(&network, "tcp6");
    let mut addresses = Vec::new();
    for line in tables.lines() {
        if let [_, local, _, LISTEN, _, _, _, _, _, inode, ..] = Vec::from_iter(line.split_whitespace())[..]
            && targets.contains(&format!("socket:[{inode}]").into())
        {
            addresses.extend(socket_address(local));
        }
    }
    addresses
}

/// Parses a socket address from a text such as `0100007F:0019`. The kernel prints each four bytes of the address as a number in this
/// machine's byte order.
fn socket_address(text: &str) -> Option<SocketAddr> {
    let (digits, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..digits.len()).step_by(8) {
        bytes.extend(
            u32::from_str_radix(digits.get(start..start + 8)?, 16)
                .ok()?
                .to_ne_bytes(),
        );
    }

    let address = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(of_ipv4) => IpAddr::from(of_ipv4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some((address, u16::from_str_radix(port, 16).ok()?).into())
}

/// The `/proc` directory with the socket tables of the network namespace that has this host name's address: that of `host`, or of another
/// container.
pub(crate) fn network_of(host: &Host, name: &str) -> Option<PathBuf> {
    let addresses = host.resolve(name);
    if addresses.iter().any(IpAddr::is_loopback) {
        return host.network();
    }

    let mut networks = Vec::from_iter(host.network());
    if host.is_container() {
        let mut seen = BTreeSet::new();
        networks.extend(
            Process::all()
                .filter(|process| seen.insert(process.namespace("net")))
                .map(|process| process.file("net")),
        );
    }
    networks
        .into_iter()
        .find(|network| own_addresses(network).iter().any(|own| addresses.contains(own)))
}

/// The addresses of a network's interfaces.
pub(crate) fn own_addresses(network: &Path) -> Vec<IpAddr> {
    let mut addresses = Vec::new();
    let mut last = None;
    for line in table(network, "fib_trie").lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            last = address.parse::<IpAddr>().ok();
        } else if line == "/32 host LOCAL" {
            addresses.extend(last);
        }
    }

    for line in table(network, "if_inet6").lines() {
        if let Ok(bits) = u128::from_str_radix(line.split(' ').next().unwrap_or_default(), 16) {
            addresses.push(Ipv6Addr::from_bits(bits).into());
        }
    }
    addresses
}

fn table(network: &Path, name: &str) -> String {
    String::from_utf8_lossy(&fs::read(network.join(name)).unwrap_or_default()).into_owned()
}

fn owners(inodes: &[&str]) -> Vec<String> {
    let sockets = Vec::from_iter(
        inodes
            .iter()
            .map(|inode| PathBuf::from(format!("socket:[{inode}]"))),
    );
    let mut commands = Vec::new();
    for process in Process::all() {
        let mut descriptors = fs::read_dir(process.file("fd")).into_iter().flatten().flatten();
        if descriptors
            .any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|target| sockets.contains(&target)))
        {
            commands.push(process.arguments().join(" "));
        }
    }
    commands
}
