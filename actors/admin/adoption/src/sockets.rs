//! Which process listens on a socket of this machine, as `/proc` shows it.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The state of a TCP socket that listens.
const LISTEN: &str = "0A";

/// The command lines of the processes that listen on a port.
pub(crate) fn on_port(port: u16) -> Vec<String> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"]
        .map(|table| fs::read_to_string(table).unwrap_or_default())
        .concat();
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

/// The same for a Unix socket.
pub(crate) fn at_path(path: &Path) -> Vec<String> {
    let Ok(path) = fs::canonicalize(path) else {
        return Vec::new();
    };
    let table = fs::read_to_string("/proc/net/unix").unwrap_or_default();
    let mut inodes = Vec::new();
    for line in table.lines() {
        if let [_, _, _, _, _, _, inode, bound] = Vec::from_iter(line.split_whitespace())[..]
            && fs::canonicalize(bound).is_ok_and(|bound| bound == path)
        {
            inodes.push(inode);
        }
    }
    owners(&inodes)
}

fn owners(inodes: &[&str]) -> Vec<String> {
    let sockets = Vec::from_iter(
        inodes
            .iter()
            .map(|inode| PathBuf::from(format!("socket:[{inode}]"))),
    );
    let mut commands = Vec::new();
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let mut descriptors = fs::read_dir(process.path().join("fd"))
            .into_iter()
            .flatten()
            .flatten();
        if descriptors
            .any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|target| sockets.contains(&target)))
        {
            let command = fs::read(process.path().join("cmdline")).unwrap_or_default();
            commands.push(String::from_utf8_lossy(&command).replace('\0', " "));
        }
    }
    commands
}
