//! Finds the thread of a reply to a message whose Message-ID the store has not recorded, because an earlier version has stored that
//! message.

use std::cmp::Reverse;

use imap::Summary;
use message::id::{AccountId, TenantId, ThreadId};
use runtime::node::Node;
use store::{
    command::NewMessage,
    key::{mailbox::MailboxKey, threads::KNOWN_THREADS},
    read::{ReadError, mailbox},
    record::mailbox::Uid,
    view::View,
};

/// The search covers the last `RECENT_UIDS` UIDs of this many most recently changed mailboxes.
const RECENT_MAILBOXES: usize = 5;
const RECENT_UIDS: u32 = 200;

/// Corrects the thread of a message that the owner of a mailbox has written. If the parent had no References, the reply's References has
/// at most two ids, and the first may itself be a reply instead of the thread's root. RFC 5322 §3.6.4
pub async fn join(node: &Node, key: MailboxKey, message: &mut NewMessage) {
    let summary = message.summary.as_deref().and_then(Summary::read);
    if let Some(thread) = message.thread
        && summary.is_some_and(|it| it.references().is_some_and(|count| count <= 2))
    {
        message.thread = Some(of_ancestor(node, key.tenant, key.account, thread).await);
    }
}

/// Finds the thread of the recent message whose Message-ID has this hash, unless the store has recorded that Message-ID. If there is no
/// such message, or the store cannot be read, the thread is the hash itself: threading never fails a delivery.
pub async fn of_ancestor(node: &Node, tenant: TenantId, account: AccountId, hash: ThreadId) -> ThreadId {
    let found = node.try_read(move |store| find(&store.snapshot(), tenant, account, hash));
    found.await.ok().flatten().unwrap_or(hash)
}

fn find(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    hash: ThreadId,
) -> Result<Option<ThreadId>, ReadError> {
    if view.has(&KNOWN_THREADS.entry(tenant, account, hash))? {
        return Ok(None);
    }

    let mut mailboxes = mailbox::mailboxes(view, tenant, account)?;
    mailboxes.retain(|it| it.state.usage.messages > 0);
    mailboxes.sort_unstable_by_key(|it| Reverse(it.state.highest_modseq));
    for entry in mailboxes.iter().take(RECENT_MAILBOXES) {
        let (key, end) = (
            MailboxKey::new(tenant, account, entry.id),
            entry.state.uid_next.get(),
        );
        let uids = Vec::from_iter(end.saturating_sub(RECENT_UIDS).max(1)..end);
        for (uid, summary) in uids.iter().zip(mailbox::summaries(view, key, &uids)?) {
            let summary = summary.as_deref().and_then(Summary::read);
            if summary.and_then(|it| it.message_id_hash()) == Some(hash) {
                return Ok(mailbox::message(view, key, Uid::new(*uid))?.map(|it| it.thread));
            }
        }
    }
    Ok(None)
}
