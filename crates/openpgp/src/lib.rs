//! Reads public OpenPGP keys (RFC 9580 §10.1), to serve them by Web Key Directory (draft-koch-openpgp-webkey-service).
//!
//! It only sorts packets, and verifies no signature: the programs that fetch a key do that.

mod packets;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA256, digest};
use data_encoding::{BASE32_NOPAD, HEXUPPER};
use message::EmailAddress;

use self::packets::{Packet, dearmor};

const SIGNATURE: u8 = 2;
const SECRET_KEY: u8 = 5;
const PUBLIC_KEY: u8 = 6;
const SECRET_SUBKEY: u8 = 7;
const USER_ID: u8 = 13;
const PUBLIC_SUBKEY: u8 = 14;
const PHOTO: u8 = 17;

/// Why a text is not a usable public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The text has no key in ASCII armor.
    #[error("this is no public OpenPGP key: expected a text with -----BEGIN PGP PUBLIC KEY BLOCK-----")]
    NoKey,
    /// The text has a secret key, which must never be published.
    #[error("this is a secret key, which nobody else may see: export the public key")]
    Secret,
    /// The key's base64, its checksum or a packet is wrong.
    #[error("the key is damaged or cut off: export it again")]
    Damaged,
    /// The text is a key ring with several keys.
    #[error("these are several keys: export only one")]
    Several,
    /// The key's version is obsolete or unknown.
    #[error("keys of version {0} are not supported")]
    Version(u8),
}

/// A primary key with its user ids, subkeys and signatures.
#[derive(Debug)]
pub struct PublicKey {
    /// The key's fingerprint in hexadecimal, in upper case and without spaces.
    pub fingerprint: String,
    packets: Vec<Packet>,
}

impl PublicKey {
    /// Reads a key in ASCII armor.
    pub fn parse(text: &str) -> Result<Self, KeyError> {
        let packets = Packet::split(&dearmor(text)?).ok_or(KeyError::Damaged)?;
        if packets
            .iter()
            .any(|it| matches!(it.tag, SECRET_KEY | SECRET_SUBKEY))
        {
            return Err(KeyError::Secret);
        }
        if packets.iter().skip(1).any(|it| it.tag == PUBLIC_KEY) {
            return Err(KeyError::Several);
        }

        let primary = packets
            .first()
            .filter(|it| it.tag == PUBLIC_KEY)
            .ok_or(KeyError::Damaged)?;
        Ok(Self {
            fingerprint: fingerprint(&primary.body)?,
            packets,
        })
    }

    /// The addresses in the key's user ids.
    pub fn addresses(&self) -> impl Iterator<Item = EmailAddress> {
        self.packets.iter().filter_map(address_of)
    }

    /// The key in binary form with only the user ids of `address`. Photos and other addresses are left out, so that they are not
    /// revealed.
    #[must_use]
    pub fn only_for(&self, address: &EmailAddress) -> Vec<u8> {
        let mut key = Vec::new();
        let mut is_kept = true;
        for packet in &self.packets {
            // Signatures belong to the packet before them.
            match packet.tag {
                PUBLIC_KEY | PUBLIC_SUBKEY => is_kept = true,
                USER_ID | PHOTO => {
                    is_kept = address_of(packet).is_some_and(|it| it.lookup_key() == address.lookup_key())
                }
                SIGNATURE => {}
                _ => continue,
            }
            if is_kept {
                packet.write(&mut key);
            }
        }
        key
    }
}

fn address_of(packet: &Packet) -> Option<EmailAddress> {
    if packet.tag != USER_ID {
        return None;
    }
    let text = String::from_utf8_lossy(&packet.body);
    EmailAddress::parse_utf8(text.rsplit('<').next()?.split('>').next()?.trim()).ok()
}

/// Computes the fingerprint of a key packet. RFC 9580 §5.5.4. Version 5 is GnuPG's own.
fn fingerprint(key: &[u8]) -> Result<String, KeyError> {
    let [a, b, c, d] = (key.len() as u32).to_be_bytes();
    let hash = match *key.first().ok_or(KeyError::Damaged)? {
        4 => digest(&SHA1, &[&[0x99, c, d], key].concat()),
        5 => digest(&SHA256, &[&[0x9a, a, b, c, d], key].concat()),
        6 => digest(&SHA256, &[&[0x9b, a, b, c, d], key].concat()),
        version => return Err(KeyError::Version(version)),
    };
    Ok(HEXUPPER.encode(hash.as_ref()))
}

/// The name under which programs ask for the key of a local part: its SHA-1 in z-base-32.
#[must_use]
pub fn directory_hash(local_part: &str) -> String {
    const USUAL: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    const Z_BASE_32: &str = "ybndrfg8ejkmcpqxot1uwisza345h769";

    let hash = BASE32_NOPAD.encode(digest(&SHA1, local_part.to_ascii_lowercase().as_bytes()).as_ref());
    hash.chars()
        .filter_map(|digit| Z_BASE_32.chars().nth(USUAL.find(digit)?))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_that_of_the_specification() {
        assert_eq!(directory_hash("Joe.Doe"), "iy9q119eutrkn8s1mk4r39qejnbu3n5q");
    }
}
