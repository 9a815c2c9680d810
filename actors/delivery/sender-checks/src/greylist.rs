//! Greylisting (RFC 6647). The greylist is a hash table of fixed size in the store: it needs no memory and no sweeping, and stores
//! no addresses. A sender that cannot be recorded passes, because it would otherwise be deferred for ever.
//!
//! A full bucket evicts no entry. Filling a bucket gains an attacker no more than retrying would, while eviction would let them
//! delay somebody's mail for ever.

use std::{net::IpAddr, time::Duration};

use message::{EmailAddress, Timestamp};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    key::{SYSTEM_TENANT, inbound::GREYLIST},
    record::inbound::GreylistBucket,
};
use telemetry::{INBOUND_GREYLIST_PASSED, INBOUND_GREYLIST_SKIPPED};

/// Entries in each of the 65,536 buckets: a million entries in 16 MB.
const BUCKET_ENTRIES: usize = 16;
/// How long greylisting waits for a sender's second attempt.
const RETRY_WINDOW: Duration = Duration::from_secs(2 * 24 * 60 * 60);
/// How long a sender stays known after its last message: enough for monthly mail.
const KNOWN_FOR: Duration = Duration::from_secs(36 * 24 * 60 * 60);
/// The entry of a known sender is renewed at most once in this time.
const RENEWAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The key by which greylisting groups the servers of one provider, since each retry may come from another of them: the registered
/// domain of their confirmed reverse names, or else their network. Names that contain the address belong to customers of an access
/// provider.
pub(crate) fn origin(address: IpAddr, name: Option<&str>) -> String {
    let domain = name.and_then(psl2::registrable_domain);
    match address {
        IpAddr::V4(address) => {
            let [a, b, c, d] = address.octets();
            let numbers = || name.unwrap_or_default().split(|c: char| !c.is_ascii_digit());
            let is_generic = [c, d]
                .into_iter()
                .all(|octet| numbers().any(|number| number.parse() == Ok(octet)));
            domain
                .filter(|_| !is_generic)
                .unwrap_or_else(|| format!("{a}.{b}.{c}/24"))
        }
        IpAddr::V6(address) => domain.unwrap_or_else(|| format!("{:x}/64", address.to_bits() >> 64)),
    }
}

/// A delivery attempt as greylisting sees it: the client's origin, the sender and the recipient.
pub(crate) struct Triplet<'a> {
    pub(crate) origin: &'a str,
    pub(crate) sender: Option<&'a EmailAddress>,
    pub(crate) recipient: &'a EmailAddress,
}

impl Triplet<'_> {
    pub(crate) async fn may_pass(&self, node: &Node, delay: Duration, now: Timestamp) -> bool {
        self.record(node, delay, now).await.unwrap_or_else(|why| {
            INBOUND_GREYLIST_SKIPPED.count(1);
            tracing::warn!(target: "angarium::smtp", %why, "a sender is not greylisted");
            true
        })
    }

    async fn record(&self, node: &Node, delay: Duration, now: Timestamp) -> Result<bool, Problem> {
        // Only the sender's domain counts, because mailing lists change the local part with each attempt.
        let domain = self.sender.map(|sender| sender.domain().to_string());
        let sender = format!("{} {}", self.origin, domain.unwrap_or_default());
        let known = GreylistEntry::read(node, &sender, now).await?;
        match known.age(KNOWN_FOR) {
            Some(age) if age < RENEWAL => return Ok(true),
            Some(_) => {}
            None => {
                let triplet = format!("{sender} {}", self.recipient.lookup_key());
                let waiting = GreylistEntry::read(node, &triplet, now).await?;
                match waiting.age(RETRY_WINDOW) {
                    None => return waiting.write(node, RETRY_WINDOW).await.map(|()| false),
                    Some(age) if age < delay => return Ok(false),
                    Some(_) => INBOUND_GREYLIST_PASSED.count(1),
                }
            }
        }
        known.write(node, KNOWN_FOR).await.map(|()| true)
    }
}

/// An entry, which need not exist, with its bucket.
struct GreylistEntry {
    bucket_name: String,
    bucket: GreylistBucket,
    hash: [u8; 8],
    now: Timestamp,
}

impl GreylistEntry {
    async fn read(node: &Node, key: &str, now: Timestamp) -> Result<Self, Problem> {
        let mut octets = [0; 10];
        blake3::Hasher::new()
            .update(key.as_bytes())
            .finalize_xof()
            .fill(&mut octets);
        let [high, low, hash @ ..] = octets;
        let bucket_name = format!("{high:02x}{low:02x}");
        let stored = node.read_saved(GREYLIST, SYSTEM_TENANT, &bucket_name).await?;
        let mut bucket = stored.unwrap_or_default();
        bucket
            .entries
            .retain(|(_, expires)| (now..now + 2 * KNOWN_FOR).contains(expires));
        Ok(Self {
            bucket_name,
            bucket,
            hash,
            now,
        })
    }

    /// The age of the entry, assuming that it was written with this lifetime. `None` if there is no entry, or it was written while
    /// the clock was ahead.
    fn age(&self, lifetime: Duration) -> Option<Duration> {
        let (_, expires) = self.bucket.entries.iter().find(|(hash, _)| *hash == self.hash)?;
        lifetime.checked_sub(expires.since(self.now))
    }

    /// Saves the entry. If two sessions write one bucket at the same time, one entry is lost, and that sender is deferred once
    /// more.
    async fn write(mut self, node: &Node, lifetime: Duration) -> Result<(), Problem> {
        self.bucket.entries.retain(|(hash, _)| *hash != self.hash);
        if self.bucket.entries.len() >= BUCKET_ENTRIES {
            return Err(Problem::failed("the greylist is full"));
        }
        self.bucket.entries.push((self.hash, self.now + lifetime));
        node.save(GREYLIST, SYSTEM_TENANT, &self.bucket_name, Some(&self.bucket))
            .await
    }
}

#[cfg(test)]
mod tests {
    use fixture::Fixture;

    use super::*;

    const DAY: u64 = 24 * 60 * 60;

    async fn passes(node: &Node, recipient: &str, seconds: u64) -> bool {
        let recipient = &EmailAddress::parse(recipient.as_bytes()).unwrap();
        let attempt = Triplet {
            origin: "origin",
            sender: None,
            recipient,
        };
        attempt
            .may_pass(node, Duration::from_secs(60), Timestamp::from_secs(seconds))
            .await
    }

    #[tokio::test]
    async fn a_sender_that_tries_again_is_known_for_a_while() {
        let fixture = Fixture::new().await;
        for (recipient, seconds, expected) in [
            // At first the clock is ahead.
            ("a@x.test", 9 * DAY, false),
            ("a@x.test", 0, false),
            ("a@x.test", 59, false),
            ("b@x.test", 60, false),
            ("a@x.test", 60, true),
            ("c@x.test", 30 * DAY, true),
            ("d@x.test", 60 * DAY, true),
            ("a@x.test", 100 * DAY, false),
            ("a@x.test", 103 * DAY, false),
        ] {
            assert_eq!(
                passes(&fixture, recipient, seconds).await,
                expected,
                "{recipient} {seconds}"
            );
        }
    }

    #[tokio::test]
    async fn a_full_bucket_defers_nobody() {
        let fixture = Fixture::new().await;
        for number in 0..BUCKET_ENTRIES as u8 {
            let mut other = GreylistEntry::read(&fixture, "origin  a@x.test", Timestamp::EPOCH)
                .await
                .unwrap();
            other.hash = [number; 8];
            other.write(&fixture, RETRY_WINDOW).await.unwrap();
        }
        assert!(passes(&fixture, "a@x.test", 0).await);
        assert!(!passes(&fixture, "a@x.test", 3 * DAY).await);
    }

    #[test]
    fn servers_of_a_provider_have_one_origin() {
        for (address, name, expected) in [
            ("192.0.2.7", Some("out7.eu.provider.co.uk"), "provider.co.uk"),
            ("192.0.2.7", Some("dsl-192-000-002-007.isp.net"), "192.0.2/24"),
            ("192.0.2.7", None, "192.0.2/24"),
            ("2001:db8::7", Some("out.provider.net"), "provider.net"),
            ("2001:db8::7", None, "20010db800000000/64"),
        ] {
            assert_eq!(origin(address.parse().unwrap(), name), expected);
        }
    }
}
