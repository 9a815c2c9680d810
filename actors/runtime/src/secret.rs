//! Reads the secrets to which the configuration refers.

use std::{
    env, fs,
    io::{Error, ErrorKind, Read as _, Result},
};

use config::SecretReference;

/// The longest secret, in bytes. Refresh tokens can have several KiB.
const MAX_SECRET: u64 = 16 * 1024;

/// Reads a secret. Blocks for a moment if it is in a file, which is read each time, so that it can be replaced.
///
/// # Errors
/// If there is none, or if it is too long or not text.
pub fn read_secret(secret: &SecretReference) -> Result<String> {
    let text = match secret {
        SecretReference::File(path) => {
            let mut text = String::new();
            fs::File::open(path)?
                .take(MAX_SECRET + 1)
                .read_to_string(&mut text)?;
            if text.len() as u64 > MAX_SECRET {
                return Err(Error::new(
                    ErrorKind::FileTooLarge,
                    format!("it has more than {MAX_SECRET} bytes"),
                ));
            }
            text.trim_end_matches(['\r', '\n']).to_owned()
        }
        SecretReference::Variable(name) => {
            env::var(name).map_err(|why| Error::new(ErrorKind::NotFound, why))?
        }
    };
    match text.is_empty() {
        true => Err(Error::new(ErrorKind::InvalidData, "it is empty")),
        false => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_secret_is_refused_and_not_cut() {
        let read = read_secret(&SecretReference::File("/dev/zero".into()));
        assert_eq!(read.unwrap_err().kind(), ErrorKind::FileTooLarge);
    }
}
