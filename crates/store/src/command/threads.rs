//! Finds the conversation thread of a message that is new to an account. Messages that have or refer to a common Message-ID
//! belong to one thread.
//!
//! The threads form a union-find structure in two tables. The command that adds a message also updates the structure, so
//! messages that arrive at the same time cannot miss each other. A damaged record counts as absent, and never fails a delivery.

use message::{id::ThreadId, references::MessageIds};

use crate::{
    apply::{Rejected, Transaction},
    key::{
        mailbox::MailboxKey,
        threads::{KNOWN_THREADS, THREAD_MERGES},
    },
    record::{
        mailbox::ModSeq,
        threads::{KnownThread, ThreadMerge},
    },
};

/// How many ancestors' Message-IDs are looked up for one message. This bounds the reads that a sender can cause.
const MAX_MESSAGE_IDS_READ: usize = 32;
/// How many new Message-IDs are recorded for one message. This bounds the writes that a sender can cause.
const MAX_MESSAGE_IDS_WRITTEN: usize = 12;
/// The longest chain of thread merges that a command follows to find a thread's root.
const MAX_FOLLOWED_MERGES: usize = 16;

/// Records the Message-IDs of a message, merges the threads that they connect, and returns the thread to store the message with.
/// That thread is `suggested` if the account knows none of the Message-IDs.
pub(super) fn assign_thread(
    mailbox: &MailboxKey,
    summary: &[u8],
    suggested: ThreadId,
    modseq: ModSeq,
    tx: &mut Transaction<'_>,
) -> Result<ThreadId, Rejected> {
    let mut known = Vec::new();
    let mut new_keys = Vec::new();
    let mut thread_of_own_id = None;
    for (position, hash) in hash_message_ids(summary, suggested).into_iter().enumerate() {
        let key = KNOWN_THREADS.entry(mailbox.tenant, mailbox.account, hash);
        let Some(thread) = tx.find_undamaged::<KnownThread>(&key)? else {
            new_keys.push(key);
            continue;
        };
        if position == 0 {
            thread_of_own_id = Some(thread.id);
        }
        if !known.contains(&thread) {
            known.push(thread);
        }
    }

    let thread = merge_threads(mailbox, &known, modseq, tx)?.unwrap_or(KnownThread {
        begun: modseq,
        id: suggested,
    });
    for key in new_keys.into_iter().take(MAX_MESSAGE_IDS_WRITTEN) {
        tx.put(key, &thread)?;
    }

    // All copies of a message must be stored with the same thread, even if that thread was merged between the arrival of two
    // copies.
    Ok(thread_of_own_id.unwrap_or(thread.id))
}

/// Returns the hashes by which a message's conversation thread is looked up: that of its own Message-ID, then the `suggested`
/// thread id, then those of the Message-IDs that it replies or refers to. The Message-IDs come from `summary`, the message's
/// encoded cache of header fields.
fn hash_message_ids(summary: &[u8], suggested: ThreadId) -> Vec<ThreadId> {
    // The encoded cache of a message's metadata (`summary`) begins with a version number, the IMAP envelope and the common header
    // fields. Only the header fields are needed here.
    let Ok((1, _, header)) = postcard::from_bytes::<(u8, &[u8], &[u8])>(summary) else {
        return Vec::new();
    };
    let ids = MessageIds::of(header);
    if ids.root().is_none() {
        return Vec::new();
    }

    let ancestors = ids
        .parents
        .iter()
        .chain(ids.references.first())
        .chain(ids.references.iter().rev());
    let ancestors = ancestors
        .take(MAX_MESSAGE_IDS_READ)
        .map(|id| ThreadId::of_message_id(id));
    let mut hashes = Vec::from_iter(ids.own.as_deref().map(ThreadId::of_message_id));
    for hash in [suggested].into_iter().chain(ancestors) {
        if !hashes.contains(&hash) {
            hashes.push(hash);
        }
    }
    hashes
}

/// Merges threads into the oldest of them, and returns that thread. Because the oldest wins, a stranger who knows one Message-ID
/// of a conversation cannot change the conversation's thread id.
fn merge_threads(
    mailbox: &MailboxKey,
    threads: &[KnownThread],
    modseq: ModSeq,
    tx: &mut Transaction<'_>,
) -> Result<Option<KnownThread>, Rejected> {
    let mut roots = Vec::new();
    for &thread in threads {
        if let Some(root) = find_root(mailbox, thread, tx)? {
            roots.push(root);
        }
    }
    let Some(&oldest) = roots.iter().min() else {
        // No root was found: each conversation thread has been merged into others more often than a command may follow. The
        // message can still join the first thread, because queries follow any number of merges.
        return Ok(threads.first().copied());
    };

    for root in roots {
        if root.id != oldest.id {
            let key = THREAD_MERGES.entry(mailbox.tenant, mailbox.account, root.id);
            let merge = ThreadMerge {
                into: oldest,
                at: modseq,
            };
            tx.put(key, &merge)?;
        }
    }
    Ok(Some(oldest))
}

/// Follows merges to the thread that `thread` is now a part of, which may be `thread` itself. Returns `None` if the chain of
/// merges is too long.
fn find_root(
    mailbox: &MailboxKey,
    mut thread: KnownThread,
    tx: &Transaction<'_>,
) -> Result<Option<KnownThread>, Rejected> {
    for _ in 0..MAX_FOLLOWED_MERGES {
        let key = THREAD_MERGES.entry(mailbox.tenant, mailbox.account, thread.id);
        match tx.find_undamaged::<ThreadMerge>(&key)? {
            Some(merge) => thread = merge.into,
            None => return Ok(Some(thread)),
        }
    }
    Ok(None)
}
