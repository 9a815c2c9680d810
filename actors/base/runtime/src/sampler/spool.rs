//! Metrics of the spool.

use std::{collections::BTreeSet, time::Duration};

use message::{TenantId, Timestamp};
use store::{
    engine::StoreError,
    read::spool::{domain_after, due_rows, messages, partitions_with_messages, tenants},
    record::spool::Destination,
    store::Store,
    view::View,
};
use telemetry::{QUEUE_SPOOL_DUE, QUEUE_SPOOL_HELD, QUEUE_SPOOL_MESSAGES, QUEUE_SPOOL_OLDEST};

/// The most messages and recipients that a sample counts in the spool.
const MAX_COUNTED: usize = 10_000;

/// The contents of the spool.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct SpoolCounts {
    messages: usize,
    due: usize,
    held: usize,
    oldest: Duration,
}

impl SpoolCounts {
    pub(super) fn record(&self) {
        QUEUE_SPOOL_MESSAGES.set(self.messages as u64);
        QUEUE_SPOOL_DUE.set(self.due as u64);
        QUEUE_SPOOL_HELD.set(self.held as u64);
        QUEUE_SPOOL_OLDEST.set_time(self.oldest);
    }
}

/// Counts the messages and recipients in the spool. Blocks.
pub(super) fn count_spool(store: &Store, now: Timestamp) -> Result<SpoolCounts, StoreError> {
    let snapshot = store.snapshot().skip_unavailable();
    let mut spool = SpoolCounts::default();
    let (mut pending, mut indexed) = (0, 0);
    let ever = Timestamp::from_millis(u64::MAX);
    for tenant in tenants(&snapshot)? {
        for partition in partitions_with_messages(&snapshot, tenant)? {
            let room = MAX_COUNTED - spool.messages;
            if room == 0 {
                break;
            }
            for (_, message) in messages(&snapshot, tenant, partition, None, room)?.rows {
                spool.messages += 1;
                pending += usize::from(message.pending);
                spool.oldest = spool.oldest.max(now.since(message.first_due()));
            }
        }
        for destination in destinations(&snapshot, tenant, MAX_COUNTED - indexed)? {
            let room = MAX_COUNTED - indexed;
            if room == 0 {
                break;
            }
            let due = due_rows(&snapshot, tenant, &destination, ever, room)?.rows;
            spool.due += due.iter().filter(|row| row.due <= now).count();
            indexed += due.len();
        }
    }
    // Pending recipients that are not in the due index are held.
    if indexed < MAX_COUNTED && spool.messages < MAX_COUNTED {
        spool.held = pending.saturating_sub(indexed);
    }
    Ok(spool)
}

/// The local queue of a tenant, and up to `limit` domains for which it has mail.
fn destinations(
    view: &View,
    tenant: TenantId,
    limit: usize,
) -> Result<impl Iterator<Item = Destination>, StoreError> {
    let (mut domains, mut last) = (BTreeSet::new(), None);
    while domains.len() < limit
        && let Some(next) = domain_after(view, tenant, last.as_ref())?
    {
        domains.insert(next.1.clone());
        last = Some(next);
    }
    Ok([Destination::Local]
        .into_iter()
        .chain(domains.into_iter().map(Destination::Remote)))
}

#[cfg(test)]
mod tests {
    use fixture::Fixture;
    use store::{command::Spooled, record::spool::Route};

    use super::*;

    #[tokio::test]
    async fn mail_for_other_servers_is_due_and_not_held() {
        let fixture = Fixture::new().await;
        fixture.accept_text(b"\r\n", |_| ()).await;
        for domain in ["a.test", "b.test", "b.test"] {
            let route = Route::Remote(domain.parse().unwrap());
            let edit = |spooled: &mut Spooled| spooled.recipients[0].route = route;
            fixture.accept_text(b"\r\n", edit).await;
        }
        let later = fixture.clock.timestamp() + Duration::from_hours(1);
        let counts = count_spool(&fixture.store, later).unwrap();
        assert_eq!((counts.messages, counts.due, counts.held), (4, 4, 0));
    }
}
