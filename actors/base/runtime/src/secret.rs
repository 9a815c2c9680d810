//! The secrets to which the configuration refers. Their last values belong to the process, like its environment, and are only in
//! memory. The actor in the crate `secrets` keeps them up to date.
//!
//! The table is a static, because the bucket needs its key on threads that have no `Node`, and the values must survive a crash of
//! that actor while their source is down.

use std::{
    collections::BTreeMap,
    env,
    io::{Error, ErrorKind, Result},
    sync::LazyLock,
};

use auth::Secret;
use config::{
    SecretReference,
    text::{BYTE_ORDER_MARK, from_utf16},
};
use message::time::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::{clock::Clock, file::read_file};

/// The longest secret, in bytes. Refresh tokens can have several KiB.
pub const MAX_SECRET: u64 = 16 * 1024;

static KNOWN: Mutex<BTreeMap<SecretReference, SecretState>> = Mutex::new(BTreeMap::new());
static CHANGES: LazyLock<watch::Sender<()>> = LazyLock::new(watch::Sender::default);

/// What is known about a secret.
#[derive(Clone, Debug, Default)]
pub struct SecretState {
    value: Option<Secret>,
    /// When the secret was last read successfully.
    pub read: Option<Timestamp>,
    /// When its value was first seen.
    pub changed: Option<Timestamp>,
    /// Why the last attempt failed.
    pub error: Option<String>,
}

/// The value of a secret; the last one if its source fails. It never waits for another program. Blocks for a moment if the secret
/// is in a file, which is read each time.
///
/// # Errors
/// Fails if the secret has never been read successfully.
pub fn read_secret(secret: &SecretReference) -> Result<String> {
    read_master_key(secret).map(without_mark)
}

/// Like [`read_secret`], but keeps a UTF-8 byte order mark: stored mail may be encrypted with a key that includes one.
///
/// # Errors
/// Fails if the secret has never been read successfully.
pub fn read_master_key(secret: &SecretReference) -> Result<String> {
    if secret.is_local() {
        let read = read_local(secret);
        if !known().contains_key(secret) {
            return read;
        }
        record_secrets([(secret, read.map_err(|why| why.to_string()))]);
    }
    let SecretState { value, error, .. } = secret_state(secret);
    let value = value.ok_or_else(|| Error::other(error.as_deref().unwrap_or("it has not been read yet")))?;
    Ok(String::from_utf8_lossy(value.expose()).into_owned())
}

/// Removes the byte order mark that an editor may have put at the start of a secret.
pub fn without_mark(secret: String) -> String {
    match secret.strip_prefix(BYTE_ORDER_MARK) {
        Some(rest) => rest.to_owned(),
        None => secret,
    }
}

/// Reads a file or a variable.
///
/// # Errors
/// Fails if the file or variable cannot be read, or for the reasons of [`secret_text`].
pub fn read_local(secret: &SecretReference) -> Result<String> {
    secret_text(match secret {
        SecretReference::File(path) => read_file(path, MAX_SECRET)?,
        SecretReference::Variable(name) => env::var_os(name)
            .ok_or_else(|| Error::new(ErrorKind::NotFound, "the variable is not set"))?
            .into_encoded_bytes(),
        _ => return Err(ErrorKind::Unsupported.into()),
    })
}

/// A secret without the line end that files and programs add.
///
/// # Errors
/// Fails if the secret is empty, too long or not text. No error contains a part of the secret.
pub fn secret_text(octets: Vec<u8>) -> Result<String> {
    let invalid = |why: &str| Error::new(ErrorKind::InvalidData, why);
    if octets.len() as u64 > MAX_SECRET {
        return Err(invalid(&format!("it has more than {MAX_SECRET} bytes")));
    }
    let text = match String::from_utf8(octets) {
        Ok(text) => text,
        Err(other) => {
            from_utf16(other.as_bytes()).ok_or_else(|| invalid("it is not text in UTF-8 or UTF-16"))?
        }
    };
    match text.trim_end_matches(['\r', '\n']) {
        "" | "\u{feff}" => Err(invalid("it is empty")),
        text => Ok(text.to_owned()),
    }
}

/// Stores the results of one attempt to read secrets, all at once, and logs what has changed.
pub fn record_secrets<'s>(
    results: impl IntoIterator<Item = (&'s SecretReference, std::result::Result<String, String>)>,
) {
    let (mut known, now) = (known(), Some(Clock::system().timestamp()));
    for (secret, result) in results {
        let state = known.entry(secret.clone()).or_default();
        let value = match result {
            Ok(value) => Secret::new(value),
            Err(why) => {
                if state.error.as_ref() != Some(&why) {
                    tracing::warn!(target: "angarium::secrets", %secret, why, "cannot read a secret");
                    state.error = Some(why);
                    CHANGES.send_replace(());
                }
                continue;
            }
        };
        if state.error.take().is_some() {
            tracing::info!(target: "angarium::secrets", %secret, "a secret can be read again");
        }
        if state.value.as_ref().map(Secret::expose) != Some(value.expose()) {
            if state.value.replace(value).is_some() {
                tracing::info!(target: "angarium::secrets", %secret, "a secret has a new value");
            }
            state.changed = now;
            CHANGES.send_replace(());
        }
        state.read = now;
    }
}

/// Wipes a secret that the configuration no longer names.
pub fn forget_secret(secret: &SecretReference) {
    known().remove(secret);
}

/// The state of a secret.
pub fn secret_state(secret: &SecretReference) -> SecretState {
    known().get(secret).cloned().unwrap_or_default()
}

/// Tells when any secret gets another value or another error.
pub fn secret_changes() -> watch::Receiver<()> {
    CHANGES.subscribe()
}

fn known() -> MutexGuard<'static, BTreeMap<SecretReference, SecretState>> {
    KNOWN.lock()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_secret_is_refused_and_not_cut() {
        assert!(secret_text(vec![b'x'; MAX_SECRET as usize]).is_ok());
        assert!(secret_text(vec![b'x'; MAX_SECRET as usize + 1]).is_err());
    }

    #[test]
    fn a_file_from_windows_has_the_same_secret() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let secret = SecretReference::File(file.path().into());
        for content in [&b"pw\r\n"[..], b"\xff\xfep\0w\0\r\0\n\0", b"\xef\xbb\xbfpw\r\n"] {
            std::fs::write(&file, content).unwrap();
            assert_eq!(read_secret(&secret).unwrap(), "pw");
        }
        assert_eq!(read_master_key(&secret).unwrap(), "\u{feff}pw");

        std::fs::write(&file, b"p\xe4ss").unwrap();
        assert!(read_secret(&secret).unwrap_err().to_string().contains("UTF-8"));
    }

    #[test]
    fn the_last_value_outlasts_a_failure_but_not_the_setting() {
        for text in ["vault:a/b#c", "file:/nonexistent/secret"] {
            let secret = SecretReference::new(text).unwrap();
            assert!(read_secret(&secret).is_err());
            record_secrets([
                (&secret, Ok("first".to_owned())),
                (&secret, Err("sealed".to_owned())),
            ]);
            assert_eq!(read_secret(&secret).unwrap(), "first");
            assert!(secret_state(&secret).error.is_some());
            forget_secret(&secret);
            assert!(read_secret(&secret).is_err());
        }
    }
}
