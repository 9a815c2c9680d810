//! The folder `cluster` of a data directory: what a node must know without its store. The folder appears and disappears
//! by one rename, and makes the store a replica.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, ErrorKind},
    net::SocketAddr,
    path::{Path, PathBuf},
};

use data_encoding::BASE64;
use message::id::NodeId;
use peers::NodeIdentity;
use serde::{Deserialize, Serialize};
use store::{
    blob::MasterKeySource,
    disk,
    sealing::{Sealer, key_file},
    store::CLUSTER_DIR,
};

const IDENTITY: &str = "identity";
const MAX_IDENTITY_OCTETS: u64 = 64 << 10;
/// The prefix that marks the node's private key as encrypted.
const SEALED: &str = "sealed:";

/// What a node needs to reach the others.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct IdentityFile {
    pub(crate) identity: NodeIdentity,
    pub(crate) address: SocketAddr,
    /// The other nodes, from which this node can copy the store.
    pub(crate) others: BTreeMap<NodeId, SocketAddr>,
}

impl IdentityFile {
    pub(crate) fn is_sealed(&self) -> bool {
        self.identity.key.starts_with(SEALED)
    }

    pub(crate) fn seal(&mut self, sealer: &Sealer) {
        if !self.is_sealed() {
            let mut sealed = Vec::new();
            sealer.seal(IDENTITY.as_bytes(), self.identity.key.as_bytes(), &mut sealed);
            self.identity.key = format!("{SEALED}{}", BASE64.encode(&sealed));
        }
    }

    /// The identity with its private key in clear. This needs no store, which may have to be copied first. Blocks.
    pub(crate) fn unsealed(
        &self,
        data: &Path,
        master_key: Option<&MasterKeySource>,
    ) -> io::Result<NodeIdentity> {
        let mut identity = self.identity.clone();
        if let Some(text) = identity.key.strip_prefix(SEALED) {
            let sealer = key_file::sealer(data, master_key).map_err(io::Error::other)?;
            let sealed = BASE64.decode(text.as_bytes()).ok();
            let key =
                sealed.and_then(|sealed| String::from_utf8(sealer.open(IDENTITY.as_bytes(), &sealed)?).ok());
            identity.key = key.ok_or_else(|| {
                io::Error::other("the key in cluster/identity is damaged, or is that of another store")
            })?;
        }
        Ok(identity)
    }
}

/// An empty file that tells the next start what to do. The file is deleted when the step is done.
#[derive(Clone, Copy)]
pub(crate) enum Marker {
    /// Begin the log of a new cluster.
    Init,
    /// Check once more that the store may be replaced.
    Join,
    /// Replace the store with a copy of that of another node.
    Rebuild,
    /// Refuse to start: a recovery was interrupted.
    Recover,
    /// Refuse to start: the node is not a member any more.
    Removed,
    /// A permanent marker: the log and the identity contain nothing from before encryption was turned on. `encryption status` looks
    /// for it.
    Encrypted,
}

impl Marker {
    const fn name(self) -> &'static str {
        match self {
            Self::Init => "init",
            Self::Join => "join",
            Self::Rebuild => "rebuild",
            Self::Recover => "recover",
            Self::Removed => "removed",
            Self::Encrypted => "encrypted",
        }
    }
}

/// The folder `cluster` of a data directory. All methods block.
#[derive(Clone)]
pub(crate) struct ClusterDir(PathBuf);

impl ClusterDir {
    pub(crate) fn of(data: &Path) -> Self {
        Self(data.join(CLUSTER_DIR))
    }

    pub(crate) fn exists(&self) -> bool {
        self.0.exists()
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.0.join("log")
    }

    pub(crate) fn create(&self, identity: &IdentityFile, marker: Marker) -> io::Result<()> {
        let new = Self(self.temporary()?);
        disk::create_dir_all(&new.0, 0o700)?;
        new.write_identity(identity)?;
        new.mark(marker)?;
        rename(&new.0, &self.0)
    }

    pub(crate) fn remove(&self) -> io::Result<()> {
        let old = self.temporary()?;
        rename(&self.0, &old)?;
        fs::remove_dir_all(old)
    }

    /// A temporary path beside the folder. Anything left there is removed first.
    fn temporary(&self) -> io::Result<PathBuf> {
        let path = self.0.with_extension("tmp");
        match fs::remove_dir_all(&path) {
            Err(why) if why.kind() != ErrorKind::NotFound => Err(why),
            _ => Ok(path),
        }
    }

    pub(crate) fn identity(&self) -> io::Result<IdentityFile> {
        let path = self.0.join(IDENTITY);
        runtime::file::read_file(&path, MAX_IDENTITY_OCTETS)
            .and_then(|json| Ok(serde_json::from_slice(&json)?))
            .map_err(|why| io::Error::other(format!("cannot read {}: {why}", path.display())))
    }

    pub(crate) fn write_identity(&self, identity: &IdentityFile) -> io::Result<()> {
        disk::write_file(
            &self.0.join(IDENTITY),
            0o600,
            &serde_json::to_vec_pretty(identity)?,
        )
    }

    pub(crate) fn has(&self, marker: Marker) -> bool {
        self.0.join(marker.name()).exists()
    }

    pub(crate) fn mark(&self, marker: Marker) -> io::Result<()> {
        disk::write_file(&self.0.join(marker.name()), 0o600, &[])
    }

    pub(crate) fn unmark(&self, marker: Marker) -> io::Result<()> {
        fs::remove_file(self.0.join(marker.name()))?;
        disk::sync_dir(&self.0)
    }
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    to.parent().map_or(Ok(()), disk::sync_dir)
}
