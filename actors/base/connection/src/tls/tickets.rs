//! Encrypts session tickets. Unlike those of rustls' own ticketer, these keys can be passed on to the next process.
//!
//! A ticket is a random salt and the session, encrypted by AES-256-GCM with a key that is derived from the salt.

use std::{collections::BTreeMap, fmt, sync::Arc};

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    digest::{SHA256, digest},
    hkdf,
};
use parking_lot::Mutex;
use runtime::clock::Clock;
use rustls::server::ProducesTickets;

/// The rotation period of ticket keys. A key encrypts during one period, and still decrypts during the next. Then it is forgotten,
/// for forward secrecy.
const PERIOD_SECONDS: u32 = 6 * 3600;

const SALT_OCTETS: usize = 32;

/// Keys by the number of their period since 1970.
pub type TicketSecrets = BTreeMap<u64, [u8; 32]>;

/// The ticket keys of all listeners. Clones share them.
#[derive(Clone, Default)]
pub struct TicketKeys(Arc<Mutex<TicketSecrets>>);

impl TicketKeys {
    /// The keys that are valid now; the last one encrypts.
    #[must_use]
    pub fn current(&self) -> TicketSecrets {
        self.in_period(Clock::system().timestamp().as_millis() / 1000 / u64::from(PERIOD_SECONDS))
    }

    /// Replaces the session ticket keys with the keys of another process, so that its tickets stay valid.
    pub fn import(&self, secrets: TicketSecrets) {
        *self.0.lock() = secrets;
    }

    /// Makes a ticketer whose tickets are bound to this listener and certificate, so that a session cannot be resumed with others.
    pub(super) fn ticketer(&self, listener: &str, certificate: &[u8]) -> Arc<dyn ProducesTickets> {
        Arc::new(Ticketer {
            keys: self.clone(),
            scope: [digest(&SHA256, certificate).as_ref(), listener.as_bytes()].concat(),
        })
    }

    fn in_period(&self, now: u64) -> TicketSecrets {
        let mut secrets = self.0.lock();
        secrets.retain(|period, _| (now.saturating_sub(1)..=now).contains(period));
        secrets.entry(now).or_insert_with(rand::random);
        secrets.clone()
    }
}

impl fmt::Debug for TicketKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TicketKeys").finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct Ticketer {
    keys: TicketKeys,
    scope: Vec<u8>,
}

impl Ticketer {
    /// Derives the key of one ticket from its salt. Each ticket has its own key, so the nonce can be constant.
    fn cipher(&self, secret: &[u8], salt: &[u8]) -> Option<(LessSafeKey, Nonce)> {
        let extracted = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(secret);
        let key = UnboundKey::from(extracted.expand(&[self.scope.as_slice()], &AES_256_GCM).ok()?);
        Some((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12])))
    }
}

impl ProducesTickets for Ticketer {
    fn enabled(&self) -> bool {
        true
    }

    fn lifetime(&self) -> u32 {
        2 * PERIOD_SECONDS
    }

    fn encrypt(&self, session: &[u8]) -> Option<Vec<u8>> {
        let salt: [u8; SALT_OCTETS] = rand::random();
        let (key, nonce) = self.cipher(&self.keys.current().pop_last()?.1, &salt)?;
        let mut sealed = session.to_vec();
        key.seal_in_place_append_tag(nonce, Aad::empty(), &mut sealed)
            .ok()?;
        Some([salt.as_slice(), sealed.as_slice()].concat())
    }

    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        let (salt, sealed) = ticket.split_at_checked(SALT_OCTETS)?;
        self.keys.current().values().rev().find_map(|secret| {
            let (key, nonce) = self.cipher(secret, salt)?;
            Some(
                key.open_in_place(nonce, Aad::empty(), &mut sealed.to_vec())
                    .ok()?
                    .to_vec(),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_needs_its_keys_its_listener_and_its_certificate() {
        let (keys, next) = (TicketKeys::default(), TicketKeys::default());
        let ticket = keys.ticketer("imaps", b"one").encrypt(b"session").unwrap();
        assert_eq!(next.ticketer("imaps", b"one").decrypt(&ticket), None);
        next.import(keys.current());
        assert_eq!(
            next.ticketer("imaps", b"one").decrypt(&ticket).unwrap(),
            b"session"
        );
        assert_eq!(next.ticketer("mx", b"one").decrypt(&ticket), None);
        assert_eq!(next.ticketer("imaps", b"two").decrypt(&ticket), None);
        for length in 0..ticket.len() {
            assert_eq!(next.ticketer("imaps", b"one").decrypt(&ticket[..length]), None);
        }
    }

    #[test]
    fn a_key_is_forgotten_after_two_periods() {
        let keys = TicketKeys::default();
        let first = keys.in_period(7)[&7];
        assert_eq!(keys.in_period(8)[&7], first);
        assert!(keys.in_period(9).values().all(|key| *key != first));
    }
}
