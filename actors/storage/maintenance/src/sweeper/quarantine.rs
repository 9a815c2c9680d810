//! Deletes mail that nobody has released from quarantine.

use std::time::Duration;

use config::print_duration;
use message::time::Timestamp;
use store::{
    command::{Command, Remove},
    engine::StoreError,
    key::{
        Partition,
        spool::{MESSAGES, message as message_key},
    },
    read::spool,
    view::View,
};

use super::{Search, SweepStep};

/// The most messages that one step reads. The number is small, because a step removes only one.
const PAGE: usize = 16;

/// Removes the first expired message after the position of a search. Only messages that are old enough are read.
pub(super) fn first_expired(
    view: &View,
    search: &Search,
    retention: Duration,
    now: Timestamp,
) -> Result<SweepStep, StoreError> {
    let (tenant, position) = (search.tenant, search.position.as_deref());
    let last = position.and_then(|key| MESSAGES.parse(key));
    let reached = last.map(|(_, id)| Partition::of_message(id));
    let partitions = spool::partitions_with_messages(view, tenant)?.into_iter();
    'partitions: for partition in partitions.filter(|partition| Some(*partition) >= reached) {
        let after = position.filter(|_| Some(partition) == reached);
        let page = spool::messages(view, tenant, partition, after, PAGE)?;
        for (id, message) in page.rows {
            if id.id().timestamp() + retention > now {
                continue 'partitions;
            }
            // Junk that is not forwarded enters the quarantine after it was accepted. Users do not submit such mail.
            let may_be_quarantined = message.screening.quarantine.is_some() || message.login.is_none();
            if !may_be_quarantined || message.arrived + retention > now {
                continue;
            }
            let mut held = spool::recipients(view, tenant, id)?;
            held.retain(|(_, recipient)| recipient.is_quarantined());
            if !held.is_empty() {
                let remove = Remove {
                    tenant,
                    message: id,
                    recipients: held.into_iter().map(|(number, _)| number).collect(),
                    why: format!(
                        "not released from quarantine within {}",
                        print_duration(retention)
                    ),
                    actor: "/store/sweeper".to_owned(),
                };
                return Ok((Some(Command::Remove(remove)), Some(message_key(tenant, id).bytes)));
            }
        }
        if page.next.is_some() {
            return Ok((None, page.next));
        }
    }
    Ok((None, None))
}
