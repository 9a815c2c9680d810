//! Shares the certificates of `[tls]` and `[certificates.NAME]`, so that a renewal on one node serves all.
//!
//! If a node has files for a section that the cluster has, too, it uses the certificate that is valid for its host name, and
//! otherwise the one that was issued later. So nodes can have certificates of their own, and an old copy never replaces a renewal.
//! A section with a reference to a secret is not shared: each node reads that itself, and the key stays out of the store.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use config::Config;
use connection::tls::Certificate;
use message::{id::NodeId, time::Timestamp};
use runtime::file::read_file;
use store::{command::MAX_SAVED_OCTETS, disk::write_file, record::cluster::SharedCertificate};

/// The folder in the data directory with copies of the shared certificates, which are read like any others.
const COPIES: &str = "cluster/certificates";

type BySection = BTreeMap<String, SharedCertificate>;

/// Adds the certificates of a node to those that the others have shared.
pub(super) fn propose(config: &Config, node: NodeId, mut shared: BySection) -> Result<BySection, String> {
    for (section, files) in configured(config) {
        let own = read(files, node).map_err(|why| format!("{section}: {why}"))?;
        let replaces = |other| match (rank(config, &own), rank(config, other)) {
            // If only one of the two certificates is valid for this host, the nodes have different certificates on purpose.
            (Some(own), Some(other)) => own.covers_host == other.covers_host && own >= other,
            (own, _) => own.is_some(),
        };
        if shared.get(&section).is_none_or(replaces) {
            shared.insert(section, own);
        }
    }
    Ok(shared)
}

/// Writes the shared certificates that this node is to use to files. Returns the settings that name these.
pub(super) fn install(config: &Config, shared: &BySection) -> Result<BTreeMap<String, String>, String> {
    let (configured, mut settings) = (configured(config), BTreeMap::new());
    for (section, shared) in shared {
        let own = configured
            .get(section)
            .and_then(|files| read(*files, shared.node).ok());
        let is_better = |own| own == *shared || rank(config, &own) > rank(config, shared);
        if has_reference(config, section) || own.is_some_and(is_better) {
            continue;
        }
        for (key, content) in [("certificate", &shared.chain), ("key", &shared.key)] {
            let path = write_copy(config, content)
                .map_err(|why| format!("{section}: cannot write to {COPIES}: {why}"))?;
            settings.insert(format!("{section}.{key}"), path.display().to_string());
        }
    }
    Ok(settings)
}

/// Removes the copies that a configuration does not name.
pub(super) fn remove_unused(config: &Config) -> io::Result<()> {
    let (folder, used) = (config.server.data.join(COPIES), configured(config));
    if folder.exists() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if !used.values().any(|(chain, key)| *chain == path || *key == path) {
                fs::remove_file(path)?;
            }
        }
    }
    Ok(())
}

/// A copy is named by its hash, so the one in use stays as it is if the reload fails.
fn write_copy(config: &Config, content: &[u8]) -> io::Result<PathBuf> {
    let folder = config.server.data.join(COPIES);
    let path = folder.join(format!("{:.16}.pem", blake3::hash(content).to_hex().as_str()));
    if !fs::read(&path).is_ok_and(|old| old == content) {
        fs::create_dir_all(folder)?;
        write_file(&path, 0o600, content)?;
    }
    Ok(path)
}

/// The files with chain and key, by section.
fn configured(config: &Config) -> BTreeMap<String, (&Path, &Path)> {
    let others = config.certificates.iter();
    others
        .map(|(name, it)| (format!("certificates.{name}"), &it.certificate, &it.key))
        .chain([("tls".to_owned(), &config.tls.certificate, &config.tls.key)])
        .filter(|(section, ..)| config.tls.enabled && !has_reference(config, section))
        .filter_map(|(section, chain, key)| Some((section, (chain.as_deref()?, key.as_deref()?))))
        .collect()
}

fn has_reference(config: &Config, section: &str) -> bool {
    let mut references = config.certificate_references();
    references.any(|(setting, _)| setting.rsplit_once('.').is_some_and(|(it, _)| it == section))
}

fn read((chain, key): (&Path, &Path), node: NodeId) -> io::Result<SharedCertificate> {
    let [chain, key] = [chain, key].map(|path| read_file(path, MAX_SAVED_OCTETS as u64));
    let (chain, key) = (chain?, key?);
    Certificate::read(&chain, &key).map_err(io::Error::other)?;
    Ok(SharedCertificate { node, chain, key })
}

/// The preference among certificates: one that is valid for this host wins, and then the one that was issued later.
#[derive(PartialEq, PartialOrd)]
struct Rank {
    covers_host: bool,
    issued: Timestamp,
}

fn rank(config: &Config, shared: &SharedCertificate) -> Option<Rank> {
    let certificate = Certificate::read(&shared.chain, &shared.key).ok()?;
    Some(Rank {
        covers_host: certificate.covers(config.server.hostname.as_str()),
        issued: certificate.period().0,
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use tempfile::TempDir;

    use super::*;

    /// The node `mx.example.org` with a certificate for a name, issued in a year.
    fn node(name: &str, year: i32) -> (TempDir, Config) {
        let (dir, mut config) = (TempDir::new().unwrap(), Config::default());
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
        params.not_before = rcgen::date_time_ymd(year, 1, 1);
        let chain = params.self_signed(&key).unwrap().pem();
        fs::write(config.tls.certificate.insert(dir.path().join("chain")), chain).unwrap();
        fs::write(config.tls.key.insert(dir.path().join("key")), key.serialize_pem()).unwrap();
        config.server.hostname = "mx.example.org".parse().unwrap();
        config.server.data = dir.path().to_owned();
        (dir, config)
    }

    fn shared(name: &str, year: i32) -> BySection {
        propose(&node(name, year).1, NodeId::new(1), BySection::new()).unwrap()
    }

    #[test]
    fn the_host_name_decides_and_then_the_date() {
        let ((_dir, config), this) = (node("mx.example.org", 2020), NodeId::new(2));
        for (name, year, is_used, is_replaced) in [
            ("*.example.org", 2021, true, false),
            ("*.example.org", 2019, false, true),
            ("other.example.org", 2021, false, false),
            ("other.example.org", 2019, false, false),
        ] {
            let shared = shared(name, year);
            assert_eq!(
                install(&config, &shared).unwrap().contains_key("tls.key"),
                is_used,
                "{name} {year}"
            );
            let proposed = propose(&config, this, shared).unwrap();
            assert_eq!(proposed["tls"].node == this, is_replaced, "{name} {year}");
        }
    }

    #[test]
    fn a_key_that_is_a_secret_is_neither_shared_nor_replaced() {
        let (_dir, mut config) = node("mx.example.org", 2020);
        config.tls.key = Some("vault:secret/tls#key".into());
        assert!(
            propose(&config, NodeId::new(2), BySection::new())
                .unwrap()
                .is_empty()
        );
        assert!(
            install(&config, &shared("mx.example.org", 2021))
                .unwrap()
                .is_empty()
        );
    }

    #[test]
    fn copies_are_private_and_removed_when_they_are_replaced() {
        let (_dir, mut config) = node("mx.example.org", 2020);
        let [old, new] = [2021, 2022].map(|year| install(&config, &shared("mx.example.org", year)).unwrap());
        config.tls.certificate = Some(new["tls.certificate"].clone().into());
        config.tls.key = Some(new["tls.key"].clone().into());
        remove_unused(&config).unwrap();
        assert!(old.values().all(|path| !Path::new(path).exists()));
        assert!(
            new.values()
                .all(|path| fs::metadata(path).unwrap().mode() & 0o077 == 0)
        );
    }
}
