//! Tracks the results of delivery attempts that the store has not committed yet.
//!
//! A delivery sends its next message while the store syncs, so a slow disk leaves many results waiting. If the queue dies then, the
//! results must not be cancelled, and the restarted queue must not read its due mail from the store before they are committed.
//! Either mistake would send those messages again.

use std::collections::{HashMap, hash_map::Entry};

use message::id::MessageId;
use store::propose::{Answer, ProposeError};
use tokio::sync::watch;

/// Counts the uncommitted delivery results of each message. The counts outlive the queues, and clones share them.
#[derive(Clone, Default)]
pub(super) struct UncommittedResults(watch::Sender<HashMap<MessageId, usize>>);

impl UncommittedResults {
    /// Awaits the store's answer for a delivery result in a separate task, which keeps running even if the returned future is
    /// dropped.
    pub(super) fn track<F>(
        &self,
        message: MessageId,
        answer: F,
    ) -> impl Future<Output = Answer> + Send + use<F>
    where
        F: Future<Output = Answer> + Send + 'static,
    {
        // Returning `false` wakes no watcher: watchers only wait for counts to reach zero.
        self.0.send_if_modified(|counts| {
            *counts.entry(message).or_default() += 1;
            false
        });

        let results = self.clone();
        #[expect(
            clippy::disallowed_methods,
            reason = "a result must reach the store even if its queue dies"
        )]
        let task = tokio::spawn(async move {
            let answer = answer.await;
            results.remove_one(message);
            answer
        });
        async move { task.await.unwrap_or(Err(ProposeError::Unknown)) }
    }

    /// Waits until the store has answered for all pending results of these messages.
    pub(super) async fn wait_for(&self, messages: &[MessageId]) {
        let mut changes = self.0.subscribe();
        // Waiting cannot fail, because `self` keeps the channel open.
        let _ = changes
            .wait_for(|counts| messages.iter().all(|message| !counts.contains_key(message)))
            .await;
    }

    fn remove_one(&self, message: MessageId) {
        self.0.send_modify(|counts| {
            if let Entry::Occupied(mut count) = counts.entry(message) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        });
    }
}
