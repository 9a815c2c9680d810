//! The TLS certificates of the configuration, or a self-signed one for profiles that allow it.
//!
//! A certificate or key may be a reference to a secret. While the secret cannot be read, the certificate is left out, or replaced by a
//! self-signed certificate.

mod renewed_files;
#[cfg(test)]
mod replacement_tests;
mod self_signed_rsa;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail};
use config::{Config, Listener, Protocol, SecretReference, TlsMode};
use connection::{
    listener::table::{ListenerTable, TlsFiles},
    tls::{
        Certificate, Certificates, RootCertStore, TlsError, TlsSettings, Validity, describe_worse_chain,
        roots,
    },
};
use message::time::Timestamp;
use runtime::{
    admin::AdminContext,
    clock::Clock,
    file::read_file,
    reload::{Loader, reloader},
    secret::{read_secret, secret_changes},
};
use store::disk::write_file;
use supervision::Address;

pub(crate) use self::renewed_files::FileFollower;

/// ALPN protocol names (RFC 7301). SMTP has no registered name; these two are the names that Exim uses.
const SMTP_NAMES: &[&str] = &["smtp", "esmtp"];
const IMAP_NAMES: &[&str] = &["imap"];
const POP3_NAMES: &[&str] = &["pop3"];
const MANAGESIEVE_NAMES: &[&str] = &["managesieve"];
const HTTP_NAMES: &[&str] = &["h2", "http/1.1", "http/1.0"];

/// The largest file with certificates or a key, in bytes: four times the bundle of all authorities that browsers trust.
const MAX_FILE: u64 = 1 << 20;

/// The pause after a changed secret has replaced a certificate. Replacing reads the secrets again, and a secret program may issue a
/// new certificate on each read, which would loop without a pause.
const REPLACE_PAUSE: Duration = Duration::from_secs(60);

/// A certificate that was read from the files that the configuration names.
struct ConfiguredCertificate {
    /// The configuration section that names the certificate: `tls` or `certificates.NAME`.
    section: String,
    key: PathBuf,
    certificate: Certificate,
}

/// Reads the certificates for all listeners. Makes a self-signed one if the profile allows it.
///
/// # Errors
/// Returns one message for each file that cannot be used.
pub fn tls_files(config: &Config) -> Result<TlsFiles, Vec<String>> {
    if !is_needed(config) {
        return Ok(TlsFiles::default());
    }
    let main = configured(config);
    let is_self_signed = matches!(main, Ok(None));
    let main = main.and_then(|main| main.map_or_else(|| self_signed(config), Ok));
    let main = main.map_err(|why| vec![format!("{why:#}")])?;
    let (found, mut errors) = read_all(config, Some(main));
    let mut settings = BTreeMap::new();
    for (name, listener) in config.listeners.iter().filter(|(_, it)| it.tls != TlsMode::None) {
        match tls_settings(config, name, listener) {
            Ok(listener) => drop(settings.insert(name.clone(), listener)),
            Err(why) => errors.push(why),
        }
    }
    if !errors.is_empty() {
        return Err(errors.iter().map(|why| format!("{why:#}")).collect());
    }
    for warning in warnings(config, &found) {
        tracing::warn!(target: "angarium::tls", "{warning}");
    }
    let mut certificates = found.into_iter().map(|found| found.certificate);
    let mut certificates = certificates
        .next()
        .map(|first| Certificates::new(first, certificates));
    if is_self_signed {
        let data = config.server.data.clone();
        let hostname = config.server.hostname.clone();
        let read = {
            let data = data.clone();
            move || self_signed_rsa::read(&data)
        };
        let make = move || self_signed_rsa::read_or_make(&data, hostname.as_str());
        certificates = certificates.map(|all| all.with_first_as_last_resort().with_rsa_on_demand(read, make));
    }
    Ok(TlsFiles {
        certificates,
        settings,
    })
}

/// Checks that all certificates and keys can be read, without creating a self-signed certificate. Returns warnings.
///
/// # Errors
/// Fails with one line for each file that cannot be used.
pub fn check(config: &Config) -> anyhow::Result<Vec<String>> {
    let of_authorities = check_authorities(config)?;
    if !is_needed(config) {
        return Ok(of_authorities);
    }
    let (found, mut errors) = read_all(config, configured(config)?);
    let listeners = config.listeners.iter();
    errors.extend(listeners.filter_map(|(name, listener)| client_roots(name, listener).err()));
    if errors.is_empty() {
        return Ok([of_authorities, warnings(config, &found)].concat());
    }
    let lines: Vec<String> = errors.iter().map(|why| format!("{why:#}")).collect();
    Err(anyhow!(lines.join("\n")))
}

/// Checks the CA files of the configuration, which would otherwise be read only when they are needed. A fault in the files for outgoing
/// mail, OAuth or S/MIME is an error. Faults in other files are returned as warnings, and do not prevent a reload.
pub(crate) fn check_authorities(config: &Config) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    for (setting, file) in config.needed_files() {
        if !setting.ends_with("ca_file") && setting != "acme.ca" {
            continue;
        }
        let Err(why) = net::TlsClient::trusting_only(&setting, &file) else {
            continue;
        };

        match setting.split('.').next() {
            Some("outbound" | "routes" | "oauth" | "web") => bail!(why),
            _ => warnings.push(why),
        }
    }
    Ok(warnings)
}

/// Hashes each certificate, key and client CA file, by the name of its setting. A changed hash shows that a certificate was renewed.
#[must_use]
pub fn contents(config: &Config) -> BTreeMap<String, [u8; 32]> {
    let authorities = config.listeners.iter().filter_map(|(name, listener)| {
        Some((
            format!("listeners.{name}.client_ca"),
            listener.client_ca.as_deref()?,
        ))
    });
    let hash = |(setting, file)| {
        Some((
            setting,
            *blake3::hash(&read_file(file, MAX_FILE).ok()?).as_bytes(),
        ))
    };
    config
        .certificate_files()
        .chain(authorities)
        .filter_map(hash)
        .collect()
}

/// Reads the certificates and keys that are secrets, for a reload. Blocks.
///
/// # Errors
/// Fails if one of the secrets has no value: a mistake must not replace a good certificate by a self-signed certificate.
pub fn read_secrets(config: &Config) -> anyhow::Result<()> {
    secrets::read_certificates(config)?;
    let mut files = config.certificate_files().filter(|(_, file)| is_missing(file));
    files.try_for_each(|(setting, file)| read_setting(&setting, file).map(drop))
}

/// Watches the secrets, and gives the listeners new certificates whenever a secret changes. `in_use` loads the current configuration.
pub async fn follow_secrets(
    admin: AdminContext,
    ports: ListenerTable,
    in_use: Arc<dyn Loader>,
    reloader: Address<reloader::Msg>,
) {
    let mut changes = secret_changes();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let config = admin.config();
        if config.certificate_references().next().is_none() {
            continue;
        }
        let pause = config.secrets.refresh.min(REPLACE_PAUSE);
        match admin.reads.run(move || tls_files(&config)).await {
            Ok(Ok(files)) if files.certificates == ports.certificates() => continue,
            Ok(Err(why)) => {
                tracing::warn!(target: "angarium::tls", why = why.join("; "), "the old certificates stay in use");
                continue;
            }
            _ => {}
        }
        let loader = Arc::clone(&in_use);
        let follow = |reply| reloader::Msg::Follow { loader, reply };
        if !matches!(reloader.call(reloader::CALL_LIMIT, follow).await, Ok(Ok(_))) {
            tracing::warn!(target: "angarium::tls", "cannot replace the certificates; trying again");
            changes.mark_changed();
        }
        tokio::time::sleep(pause).await;
    }
}

/// Checks the certificate files on disk against the valid certificates in `in_use`. Describes the first replacement that is outside
/// its validity period, is for another host, or has a worse chain. Blocks the thread.
fn find_invalid_replacement(config: &Config, in_use: &Certificates, now: Timestamp) -> Option<String> {
    let main = configured(config).ok()?;
    let self_signed_count = usize::from(main.is_none());
    let (found, errors) = read_all(config, main);
    if !errors.is_empty() {
        // Unreadable files need no description here: the reloader refuses them, and reports all errors.
        return None;
    }

    let roots = net::public_and_system_roots();
    let replaced = in_use.all().iter().skip(self_signed_count);
    found
        .iter()
        .zip(replaced)
        .filter(|(_, old)| old.validity(now) == Validity::Valid)
        .find_map(|(new, old)| {
            let worse_chain = || {
                let fault = describe_worse_chain(&new.certificate, old, &roots, now)?;
                let section = &new.section;
                Some(format!(
                    "{section}: {fault}; if that is intended, run `angarium reload`"
                ))
            };
            describe_invalidity(&new.section, &new.certificate, now)
                .or_else(|| describe_lost_name(config, new, old))
                .or_else(worse_chain)
        })
}

/// Returns an error text if the new certificate no longer covers the server's host name, or covers none of the old certificate's
/// names. A renewal may drop other names.
fn describe_lost_name(config: &Config, new: &ConfiguredCertificate, old: &Certificate) -> Option<String> {
    let section = &new.section;
    let hostname = config.server.hostname.as_str();
    if old.covers(hostname) && !new.certificate.covers(hostname) {
        return Some(format!("{section}: the certificate is not valid for {hostname}"));
    }

    let first_name = old.names().first()?;
    // Compare the names in both directions, because either certificate may have a wildcard.
    let new_names = new.certificate.names();
    let is_kept = |name: &str| new.certificate.covers(name) || new_names.contains(&name.into());
    if old.names().iter().any(|name| is_kept(name)) || new_names.iter().any(|name| old.covers(name)) {
        return None;
    }
    Some(format!(
        "{section}: the certificate is not valid for {first_name}"
    ))
}

/// Describes a certificate that has expired or is not valid yet; `None` for a valid certificate.
fn describe_invalidity(section: &str, certificate: &Certificate, now: Timestamp) -> Option<String> {
    match certificate.validity(now) {
        Validity::Valid => None,
        Validity::NotYet(from) => Some(format!("{section}: the certificate is not valid before {from}")),
        Validity::Expired(at) => Some(format!("{section}: the certificate has expired at {at}")),
    }
}

/// Whether `file` is a reference to a secret that cannot be read.
fn is_missing(file: &Path) -> bool {
    SecretReference::in_path(file).is_some_and(|secret| read_secret(&secret).is_err())
}

/// The TLS settings of a listener: minimum version, ALPN names, CAs for client certificates, and handshake timeout.
fn tls_settings(config: &Config, name: &str, listener: &Listener) -> anyhow::Result<TlsSettings> {
    Ok(TlsSettings {
        min_version: listener.min_tls.unwrap_or(config.tls.min_version),
        protocols: match listener.protocol {
            Protocol::Smtp | Protocol::Submission | Protocol::Lmtp => SMTP_NAMES,
            Protocol::Pop3 => POP3_NAMES,
            Protocol::Imap => IMAP_NAMES,
            Protocol::ManageSieve => MANAGESIEVE_NAMES,
            Protocol::Web | Protocol::Acme => HTTP_NAMES,
        },
        client_roots: client_roots(name, listener)?,
        handshake_limit: config.tls.handshake_timeout,
    })
}

fn is_needed(config: &Config) -> bool {
    let mut listeners = config.listeners.values();
    listeners.any(|listener| listener.tls != TlsMode::None)
}

/// The certificate and key files of `[tls]`. `None` means that a self-signed certificate may be used, for example until ACME has
/// issued a real certificate.
fn configured(config: &Config) -> anyhow::Result<Option<(PathBuf, PathBuf)>> {
    match (&config.tls.certificate, &config.tls.key) {
        (Some(certificate), Some(key)) if is_missing(certificate) || is_missing(key) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some((certificate.clone(), key.clone()))),
        _ if config.server.profile.makes_certificate() || config.acme.enabled => Ok(None),
        _ => bail!("tls.certificate and tls.key are required for listeners with TLS"),
    }
}

/// Reads the certificate `main` and all certificates of `[certificates.NAME]`. Returns the usable certificates, and an error for each
/// of the rest.
fn read_all(
    config: &Config,
    main: Option<(PathBuf, PathBuf)>,
) -> (Vec<ConfiguredCertificate>, Vec<anyhow::Error>) {
    let main = main.map(|(certificate, key)| ("tls".to_owned(), certificate, key));
    let others = config.certificates.iter().filter_map(|(name, pair)| {
        let (certificate, key) = (pair.certificate.clone()?, pair.key.clone()?);
        let is_there = !is_missing(&certificate) && !is_missing(&key);
        is_there.then(|| (format!("certificates.{name}"), certificate, key))
    });
    let (mut found, mut errors) = (Vec::new(), Vec::new());
    for (section, certificate, key) in main.into_iter().chain(others) {
        match read_pair(&section, &certificate, &key) {
            Ok(certificate) => found.push(ConfiguredCertificate {
                section,
                key,
                certificate,
            }),
            Err(why) => errors.push(why),
        }
    }
    (found, errors)
}

fn read_pair(section: &str, certificate: &Path, key: &Path) -> anyhow::Result<Certificate> {
    let chain = read_setting(&format!("{section}.certificate"), certificate)?;
    let private = read_setting(&format!("{section}.key"), key)?;
    Certificate::read(&chain, &private).map_err(|error| {
        let other_form = match error {
            TlsError::Certificate | TlsError::NoCertificate => {
                name_other_form(&format!("{section}.certificate"), certificate, &chain)
            }
            TlsError::Key => name_other_form(&format!("{section}.key"), key, &private),
            _ => None,
        };
        let pair = format!("{section}: {} with {}", certificate.display(), key.display());
        other_form.unwrap_or_else(|| anyhow::Error::new(error).context(pair))
    })
}

/// Returns an error that names the file's format, if the content is in a known format other than PEM.
fn name_other_form(setting: &str, file: &Path, content: &[u8]) -> Option<anyhow::Error> {
    let cause = config::text::describe_not_pem(content)?;
    Some(anyhow!("{setting}: {}: {cause}", file.display()))
}

fn read_setting(setting: &str, file: &Path) -> anyhow::Result<Vec<u8>> {
    let content = match SecretReference::in_path(file) {
        Some(secret) => read_secret(&secret).map(String::into_bytes),
        None => read_file(file, MAX_FILE),
    };
    content.with_context(|| format!("{setting}: cannot read {}", file.display()))
}

fn client_roots(name: &str, listener: &Listener) -> anyhow::Result<Option<Arc<RootCertStore>>> {
    let Some(file) = &listener.client_ca else {
        return Ok(None);
    };
    let setting = format!("listeners.{name}.client_ca");
    let content = read_setting(&setting, file)?;
    let roots = roots(&content).map_err(|error| {
        name_other_form(&setting, file, &content)
            .unwrap_or_else(|| anyhow::Error::new(error).context(format!("{setting}: {}", file.display())))
    })?;
    Ok(Some(Arc::new(roots)))
}

/// Warnings about probable mistakes: an expired certificate, a missing host name, or a key that all users can read.
fn warnings(config: &Config, found: &[ConfiguredCertificate]) -> Vec<String> {
    let now = Clock::system().timestamp();
    let hostname = config.server.hostname.as_str();
    let mut warnings = Vec::new();
    for ConfiguredCertificate {
        section,
        key,
        certificate,
    } in found
    {
        warnings.extend(describe_invalidity(section, certificate, now));
        if section == "tls" && !certificate.covers(hostname) {
            let warning = format!("tls: the certificate is not valid for {hostname} (server.hostname)");
            warnings.push(warning);
        }
        if certificate.names().is_empty() {
            warnings.push(format!("{section}: the certificate has no DNS name"));
        }
        if fs::metadata(key).is_ok_and(|file| file.mode() & 0o007 != 0) {
            warnings.push(format!("{section}.key: all users can read {}", key.display()));
        }
    }
    warnings
}

/// Returns the certificate and key files of the self-signed certificate in the data directory. They are created at the first start,
/// and again whenever they cannot be used.
fn self_signed(config: &Config) -> anyhow::Result<(PathBuf, PathBuf)> {
    let data = &config.server.data;
    let (certificate, key) = (
        data.join("development-certificate.pem"),
        data.join("development-key.pem"),
    );
    match read_pair("tls", &certificate, &key) {
        Ok(_) => return Ok((certificate, key)),
        Err(why) if certificate.exists() => {
            tracing::warn!(target: "angarium::tls", "replacing the self-signed certificate: {why:#}");
        }
        Err(_) => {}
    }

    let key_pair =
        rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).context("cannot make a key")?;
    let made = rcgen::CertificateParams::new([config.server.hostname.as_str().to_owned()])
        .and_then(|parameters| parameters.self_signed(&key_pair))
        .context("cannot make a self-signed certificate")?;
    for (path, mode, text) in [
        (&key, 0o600, key_pair.serialize_pem()),
        (&certificate, 0o644, made.pem()),
    ] {
        write_file(path, mode, text.as_bytes())
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok((certificate, key))
}

#[cfg(test)]
mod tests {
    use config::Profile;

    use super::*;

    #[test]
    fn pipes_directories_and_large_files_are_errors() {
        let dir = tempfile::tempdir().unwrap();
        let whole = dir.path().join("whole");
        fs::write(&whole, vec![b'x'; MAX_FILE as usize]).unwrap();
        assert_eq!(read_setting("tls.key", &whole).unwrap().len() as u64, MAX_FILE);
        let larger = dir.path().join("larger");
        fs::write(&larger, vec![b'x'; MAX_FILE as usize + 1]).unwrap();
        let pipe = dir.path().join("pipe");
        let made = std::process::Command::new("mkfifo").arg(&pipe).status().unwrap();
        assert!(made.success());
        for path in [
            &larger,
            &pipe,
            &dir.path().to_path_buf(),
            &dir.path().join("none"),
        ] {
            assert!(read_setting("tls.key", path).is_err(), "{}", path.display());
        }
        assert!(read_setting("tls.key", Path::new("/dev/zero")).is_err());
    }

    #[test]
    fn a_development_certificate_that_a_power_cut_damaged_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::of(Profile::Development);
        dir.path().clone_into(&mut config.server.data);
        tls_files(&config).unwrap();
        let key = dir.path().join("development-key.pem");
        let certificate = dir.path().join("development-certificate.pem");
        let whole = [&key, &certificate].map(|path| fs::read(path).unwrap());
        tls_files(&config).unwrap();
        assert_eq!([&key, &certificate].map(|path| fs::read(path).unwrap()), whole);
        for (path, left) in [
            (&key, &whole[0][..0]),
            (&key, &whole[0][..100]),
            (&certificate, &whole[1][..0]),
            (&certificate, &whole[1][..100]),
            // The new key with the old certificate.
            (&certificate, &whole[1]),
        ] {
            fs::write(path, left).unwrap();
            tls_files(&config).unwrap();
        }
    }
}
