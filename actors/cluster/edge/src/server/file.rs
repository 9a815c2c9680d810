//! The file in which an edge keeps its key and settings. An edge stores nothing else.

use std::{fs, io, net::IpAddr, path::Path};

use serde::{Deserialize, Serialize};
use store::{disk, record::edge::LinkKey};

use crate::{
    EdgeToken,
    tls::{self, Fingerprint, Secret},
};

/// All that an edge keeps. Its key opens the link, and nothing else.
#[derive(Clone, Serialize, Deserialize)]
pub struct EdgeFile {
    /// The port on which the edge waits for the link from its mail server (home).
    pub(super) port: u16,
    /// The addresses to listen on and to send from. If the list is empty, all addresses of the machine are used.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) home: Fingerprint,
    pub(super) key: LinkKey,
    /// The secret from the join token. It is kept only until the mail server (home) has accepted the edge's key.
    pub(super) secret: Option<Secret>,
}

impl EdgeFile {
    /// Makes the file's content for a machine that is about to join, with a new key.
    ///
    /// # Errors
    /// When no key can be made.
    pub fn new(token: &EdgeToken) -> io::Result<Self> {
        Ok(Self {
            port: token.address.port(),
            addresses: Vec::new(),
            home: token.home,
            key: tls::generate_key()?,
            secret: Some(token.secret),
        })
    }

    /// Reads the edge's file; `None` if it does not exist.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is damaged.
    pub fn read(path: &Path) -> io::Result<Option<Self>> {
        match fs::read(path) {
            Ok(json) => Ok(Some(serde_json::from_slice(&json)?)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Replaces the file durably. Only its owner can read it.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        disk::write_file(path, 0o600, &serde_json::to_vec(self)?)
    }

    /// Whether the file was made from this token.
    #[must_use]
    pub fn is_of(&self, token: &EdgeToken) -> bool {
        self.home == token.home
    }

    /// Whether the mail server (home) is known to have accepted the edge's key.
    #[must_use]
    pub const fn has_joined(&self) -> bool {
        self.secret.is_none()
    }

    /// Forgets the join token's secret, after the mail server (home) has accepted the edge's key.
    pub const fn set_joined(&mut self) {
        self.secret = None;
    }

    /// Limits the edge to these addresses of its machine; with none it uses all.
    pub fn set_addresses(&mut self, addresses: Vec<IpAddr>) {
        self.addresses = addresses;
    }
}
