//! Deletes scheduled mail that the queue holds for a sender who is deleted for good. Nobody could release it any more.

use message::time::Timestamp;
use store::{
    command::{Command, Remove},
    engine::StoreError,
    key::{
        Partition,
        spool::{MESSAGES, message as message_key},
    },
    read::spool,
    record::spool::{RecipientState, Route},
    view::View,
};

use super::{Search, SweepStep, expiring::is_gone};

/// The most messages that one step reads. The number is large, because the whole spool is searched, and few of its messages are
/// scheduled.
const PAGE: usize = 256;

/// Removes the first scheduled message of a deleted sender after the position of a search.
pub(super) fn next_page(view: &View, search: &Search, _: Timestamp) -> Result<SweepStep, StoreError> {
    let (tenant, position) = (search.tenant, search.position.as_deref());
    let last = position.and_then(|key| MESSAGES.parse(key));
    let reached = last.map(|(_, id)| Partition::of_message(id));

    let partitions = spool::partitions_with_messages(view, tenant)?.into_iter();
    for partition in partitions.filter(|partition| Some(*partition) >= reached) {
        let after = position.filter(|_| Some(partition) == reached);
        let page = spool::messages(view, tenant, partition, after, PAGE)?;
        for (id, message) in page.rows {
            let is_scheduled = message.options.hold.is_some();
            if !is_scheduled || !message.login.is_some_and(|sender| is_gone(view, tenant, sender)) {
                continue;
            }

            // Keep the recipients that stand for the archive or a webhook: a copy for the archive is never given up.
            let mut held = spool::recipients(view, tenant, id)?;
            held.retain(|(_, recipient)| {
                matches!(recipient.state, RecipientState::Held { .. })
                    && !matches!(recipient.route, Route::Archive(_) | Route::Webhook(_))
            });
            if held.is_empty() {
                continue;
            }

            let remove = Remove {
                tenant,
                message: id,
                recipients: held.into_iter().map(|(number, _)| number).collect(),
                why: "it was to be sent later, and the account of its sender was deleted".to_owned(),
                actor: "/store/sweeper".to_owned(),
            };
            return Ok((Some(Command::Remove(remove)), Some(message_key(tenant, id).bytes)));
        }
        if page.next.is_some() {
            return Ok((None, page.next));
        }
    }
    Ok((None, None))
}
