//! IP warm-up: a new source address may send `outbound.warm_up` messages on its first day, and the limit doubles each day.
//!
//! Warm-up is off by default, because a migrated server keeps an address that is new only to this program. The first use of each
//! address is always recorded, so that turning warm-up on later does not limit older addresses.

use std::{collections::HashMap, time::Duration};

use config::MailSource;
use message::time::Timestamp;
use operation_schema::Problem;
use parking_lot::{Mutex, MutexGuard};
use runtime::{clock::Clock, node::Node};
use store::{
    key::{SYSTEM_TENANT, outbound::SOURCE_ADDRESSES},
    read::outbound::all_saved,
    record::outbound::SourceAddress,
};

/// How many saved source addresses are loaded from the store.
const MAX_LOADED_SOURCE_ADDRESSES: usize = 1024;

/// A source address's daily count is saved after this many messages, so a crash loses at most this many from the count.
const MESSAGES_PER_SAVE: u32 = 20;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The daily limit stops doubling after this many days, when it is too high to matter.
const MAX_DAILY_LIMIT_DOUBLINGS: u32 = 31;

/// The warm-up state of each source address: when it was first used, and how many messages it has sent today.
#[derive(Default)]
pub(super) struct WarmUp(Mutex<HashMap<String, SourceAddress>>);

impl WarmUp {
    fn lock(&self) -> MutexGuard<'_, HashMap<String, SourceAddress>> {
        self.0.lock()
    }

    pub(super) async fn load(&self, node: &Node) -> Result<(), Problem> {
        let read = node.try_read(|store| {
            let view = store.snapshot();
            all_saved(
                &view,
                &SOURCE_ADDRESSES,
                SYSTEM_TENANT,
                None,
                MAX_LOADED_SOURCE_ADDRESSES,
            )
        });
        let saved = read.await?;
        self.lock().extend(saved.rows);
        Ok(())
    }

    /// If a source has reached today's warm-up limit, returns when it may send again. `first` is the limit for the first day, and 0
    /// turns warm-up off.
    pub(super) fn warm_up_limit_end(
        &self,
        source: &MailSource,
        first: u32,
        clock: Clock,
    ) -> Option<Timestamp> {
        if first == 0 {
            return None;
        }

        // The warm-up days are counted in steady time (which ignores clock jumps), but the queue waits by the system time, so
        // convert the result.
        let now = clock.steady();
        let until = warm_up_limit_end(self.lock().get(&source_name(source))?, first, now)?;
        Some(clock.timestamp() + until.since(now))
    }

    /// Counts a sent message for its source address. The address's first use is saved even while warm-up is off, because it may be
    /// turned on later.
    pub(super) async fn count_sent_message(&self, node: &Node, source: &MailSource, first: u32) {
        let name = source_name(source);
        let now = node.clock.steady();
        let address = {
            let mut sources = self.lock();
            let address = sources.entry(name.clone()).or_insert(SourceAddress {
                since: now,
                ..SourceAddress::default()
            });
            count_sent(address, now);
            *address
        };

        let is_new = address.day == 0 && address.sent == 1;
        if (is_new || (first > 0 && address.sent.is_multiple_of(MESSAGES_PER_SAVE)))
            && let Err(error) =
                Box::pin(node.save(SOURCE_ADDRESSES, SYSTEM_TENANT, &name, Some(&address))).await
        {
            tracing::warn!(target: "angarium::outbound", why = %error, "cannot save a source address");
        }
    }
}

/// The store key for the warm-up state of a source of outgoing mail. The key is the source's first local IP address.
fn source_name(source: &MailSource) -> String {
    let first = source.addresses.first();
    first.map_or_else(|| "chosen by the system".to_owned(), ToString::to_string)
}

fn warm_up_limit_end(address: &SourceAddress, first: u32, now: Timestamp) -> Option<Timestamp> {
    let day = days_since_first_use(address, now);
    let most = u64::from(first) << day.min(MAX_DAILY_LIMIT_DOUBLINGS);
    let is_spent = address.since <= now && address.day == day && u64::from(address.sent) >= most;
    if is_spent {
        Some(address.since + DAY * (day + 1))
    } else {
        None
    }
}

fn count_sent(address: &mut SourceAddress, now: Timestamp) {
    // Correct a first use that was recorded while the clock was ahead. Otherwise the first day would not end.
    address.since = address.since.min(now);
    let day = days_since_first_use(address, now);
    let before = if address.day == day { address.sent } else { 0 };
    address.day = day;
    address.sent = before.saturating_add(1);
}

/// The number of whole days since a source address was first used.
fn days_since_first_use(address: &SourceAddress, now: Timestamp) -> u32 {
    (now.since(address.since).as_secs() / DAY.as_secs()) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_address_sends_more_each_day() {
        let start = Timestamp::EPOCH + DAY * 100;
        let mut address = SourceAddress {
            since: start,
            ..SourceAddress::default()
        };
        for (day, most) in [(0, 10), (1, 20), (2, 40), (5, 320)] {
            let now = start + DAY * day + Duration::from_secs(5);
            for _ in 0..most {
                assert_eq!(warm_up_limit_end(&address, 10, now), None);
                count_sent(&mut address, now);
            }
            assert_eq!(
                warm_up_limit_end(&address, 10, now),
                Some(start + DAY * (day + 1))
            );
        }
        assert_eq!(warm_up_limit_end(&address, u32::MAX, start + DAY * 10_000), None);
    }
}
