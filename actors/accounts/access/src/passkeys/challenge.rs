//! Challenges. Each has its expiry and a MAC in it, so that the server keeps nothing for clients that have not logged in, and any
//! node of a cluster can check it. Only a right answer is remembered, in the record of the account, until its challenge expires.

use std::time::Duration;

use directory::DirectorySnapshot;
use message::{id::AccountId, time::Timestamp};
use operation_schema::Problem;
use store::record::access::SpentChallenge;

/// How long the user has to answer.
pub(super) const LIFETIME: Duration = Duration::from_mins(5);

/// Whether a WebAuthn challenge is for a login, or for registering a passkey of this account.
#[derive(Clone, Copy)]
pub(super) enum Purpose {
    Login,
    Registration(AccountId),
}

/// Makes and checks the challenges of one purpose at one host.
pub(super) struct Challenges {
    key: [u8; 32],
}

impl Challenges {
    pub(super) fn new(snapshot: &DirectorySnapshot, purpose: Purpose, host: &str) -> Result<Self, Problem> {
        let key = snapshot.derived_key("angarium challenges of passkeys 1");
        let key = key.ok_or_else(|| Problem::unavailable("the store has no key for challenges"))?;
        Ok(Self::with_key(&key, purpose, host))
    }

    fn with_key(key: &[u8; 32], purpose: Purpose, host: &str) -> Self {
        let scope = match purpose {
            Purpose::Login => format!("login at {host}"),
            Purpose::Registration(account) => format!("registration of {account} at {host}"),
        };
        Self {
            key: blake3::keyed_hash(key, scope.as_bytes()).into(),
        }
    }

    pub(super) fn issue(&self, now: Timestamp) -> Vec<u8> {
        let mut challenge = (now + LIFETIME).as_millis().to_be_bytes().to_vec();
        challenge.extend(rand::random::<[u8; 16]>());

        let mac = blake3::keyed_hash(&self.key, &challenge);
        challenge.extend(mac.as_bytes());
        challenge
    }

    /// Verifies a challenge, and returns the entry to store so that it cannot be replayed. `None` if this server did not issue the
    /// challenge, or it has expired.
    pub(super) fn check(&self, challenge: &[u8], now: Timestamp) -> Option<SpentChallenge> {
        let (signed, mac) = challenge.split_last_chunk::<32>()?;
        // The comparison of a `Hash` takes constant time.
        if blake3::keyed_hash(&self.key, signed) != *mac {
            return None;
        }

        let (expires, nonce) = signed.split_first_chunk::<8>()?;
        let expires = Timestamp::from_millis(u64::from_be_bytes(*expires));
        let nonce = nonce.try_into().ok()?;
        (now < expires).then_some(SpentChallenge { nonce, expires })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);

    fn for_login(host: &str) -> Challenges {
        Challenges::with_key(&[7; 32], Purpose::Login, host)
    }

    #[test]
    fn a_challenge_is_valid_for_its_purpose_and_host_until_it_expires() {
        let challenges = for_login("mail.example.org");
        let challenge = challenges.issue(NOW);
        assert_ne!(challenge, challenges.issue(NOW));
        assert!(challenges.check(&challenge, NOW).is_some());
        assert!(challenges.check(&challenge, NOW + LIFETIME).is_none());

        let registration = Purpose::Registration(AccountId::from_bytes([1; message::id::ID_LENGTH]));
        for other in [
            for_login("example.org"),
            Challenges::with_key(&[7; 32], registration, "mail.example.org"),
            Challenges::with_key(&[8; 32], Purpose::Login, "mail.example.org"),
        ] {
            assert!(other.check(&challenge, NOW).is_none());
        }
    }

    #[test]
    fn a_changed_challenge_is_refused() {
        let challenges = for_login("mail.example.org");
        let challenge = challenges.issue(NOW);

        for place in 0..challenge.len() {
            let mut changed = challenge.clone();
            changed[place] ^= 1;
            assert!(challenges.check(&changed, NOW).is_none());
            assert!(challenges.check(&challenge[..place], NOW).is_none());
        }
    }
}
