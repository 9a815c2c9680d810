//! CRAM-MD5, the client's side, for old smart hosts that offer nothing else. RFC 2195

use hmac::{Hmac, KeyInit as _, Mac as _};
use md5::Md5;

use crate::secret::Secret;

/// Computes the CRAM-MD5 response to a server's challenge: the user name, and the HMAC-MD5 of the challenge in hexadecimal.
pub fn cram_md5(name: &str, password: &Secret, challenge: &str) -> Option<Secret> {
    let mut mac = Hmac::<Md5>::new_from_slice(password.expose()).ok()?;
    mac.update(challenge.as_bytes());
    let digest = u128::from_be_bytes(mac.finalize().into_bytes().into());
    Some(Secret::new(format!("{name} {digest:032x}")))
}
