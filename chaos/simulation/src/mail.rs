//! The promises about mail, checked after each entry on the first node that applies it. The other replicas must be equal.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use message::id::{MessageId, NodeId};
use rand::{rng, seq::IteratorRandom as _};
use runtime::admin::DEFAULT_TENANT;
use store::{
    key::mailbox::MailboxKey,
    read::{mailbox, spool},
    record::{
        mailbox::{MailboxMessage, MailboxState, Uid},
        spool::RecipientNumber,
    },
    store::Store,
};

#[derive(Default)]
pub(crate) struct MailPromises {
    pub(crate) inboxes: Vec<Inbox>,
    pub(crate) is_spool_empty: bool,
    /// The nodes that have accepted a message after the faults.
    pub(crate) served: BTreeSet<NodeId>,
    messages: BTreeMap<MessageId, Sent>,
    /// Acknowledged messages that some recipient does not have yet.
    owed: BTreeSet<MessageId>,
}

struct Sent {
    text: blake3::Hash,
    /// It goes to so many of the first inboxes.
    recipients: usize,
    is_refused: bool,
}

pub(crate) struct Inbox {
    pub(crate) key: MailboxKey,
    /// What clients have tried to expunge.
    pub(crate) expunged: BTreeSet<Uid>,
    state: Option<MailboxState>,
    present: BTreeMap<Uid, MailboxMessage>,
    delivered: BTreeSet<MessageId>,
}

impl Inbox {
    pub(crate) fn new(key: MailboxKey) -> Self {
        let (expunged, present, delivered) = Default::default();
        Self {
            key,
            expunged,
            state: None,
            present,
            delivered,
        }
    }
}

impl MailPromises {
    pub(crate) fn has_accounts(&self) -> bool {
        !self.inboxes.is_empty()
    }

    pub(crate) fn sending(&mut self, id: MessageId, text: blake3::Hash, recipients: usize) {
        self.messages.insert(
            id,
            Sent {
                text,
                recipients,
                is_refused: false,
            },
        );
    }

    /// The node that acknowledges a message must have it.
    pub(crate) fn accepted(&mut self, id: MessageId, store: &Store) -> Result<()> {
        self.owed.insert(id);
        self.check_owed(id, store)
    }

    pub(crate) fn refused(&mut self, id: MessageId) -> Result<()> {
        self.messages.get_mut(&id).context("not sent")?.is_refused = true;
        let is_delivered = self.inboxes.iter().any(|inbox| inbox.delivered.contains(&id));
        ensure!(!is_delivered, "a refused message is delivered: {id}");
        Ok(())
    }

    pub(crate) fn check(&mut self, store: &Store) -> Result<()> {
        for number in 0..self.inboxes.len() {
            self.check_inbox(number, store)?;
        }
        self.is_spool_empty = spool::oldest_message(&store.snapshot())?.is_none();
        self.owed
            .clone()
            .into_iter()
            .try_for_each(|id| self.check_owed(id, store))
    }

    fn check_owed(&mut self, id: MessageId, store: &Store) -> Result<()> {
        let (view, mut is_done) = (store.snapshot(), true);
        for (number, inbox) in (0..).zip(&self.inboxes).take(self.messages[&id].recipients) {
            if !inbox.delivered.contains(&id) {
                let spooled = spool::recipient(&view, DEFAULT_TENANT, id, RecipientNumber::new(number))?;
                ensure!(
                    spooled.is_some(),
                    "an acknowledged message is lost: {id} is neither in the spool nor delivered"
                );
                is_done = false;
            }
        }
        self.owed.retain(|other| !is_done || *other != id);
        Ok(())
    }

    fn check_inbox(&mut self, number: usize, store: &Store) -> Result<()> {
        let (inbox, view, mut present) = (&mut self.inboxes[number], store.snapshot(), BTreeMap::new());
        let state = mailbox::state(&view, inbox.key)?.context("a mailbox is lost")?;
        let before = inbox.state.replace(state);
        let has_grown = |old: MailboxState| {
            old.uid_validity == state.uid_validity
                && old.uid_next <= state.uid_next
                && old.highest_modseq <= state.highest_modseq
        };
        ensure!(
            before.is_none_or(has_grown),
            "UIDs go back: from {before:?} to {state:?}"
        );
        mailbox::each_message(&view, inbox.key, mailbox::ALL_UIDS, |uid, row| {
            drop(present.insert(uid, row))
        })?;
        for (uid, old) in &inbox.present {
            match present.get(uid) {
                Some(new) => ensure!(new == old, "a UID is reused: {uid:?} was {old:?}, and is {new:?}"),
                None => ensure!(
                    inbox.expunged.contains(uid),
                    "a delivered message is lost: {}",
                    old.message
                ),
            }
        }
        // Reading all of them every time would take too long.
        let sample = present.keys().choose(&mut rng());
        for (uid, row) in &present {
            let (id, is_new) = (row.message, !inbox.present.contains_key(uid));
            let sent = self.messages.get(&id).filter(|sent| number < sent.recipients);
            let sent =
                sent.with_context(|| format!("a message is delivered that nobody sent there: {id}"))?;
            if is_new {
                let is_next = before.is_none_or(|old| old.uid_next <= *uid) && *uid < state.uid_next;
                ensure!(is_next, "a UID is reused: {uid:?} for {id}, after {before:?}");
                ensure!(inbox.delivered.insert(id), "a message is delivered twice: {id}");
                ensure!(!sent.is_refused, "a refused message is delivered: {id}");
            }
            if is_new || sample == Some(uid) {
                let content = mailbox::content(&view, inbox.key, *uid)?.context("no content")?;
                let text = store.blob_reader(DEFAULT_TENANT, &content.blob).whole(u64::MAX);
                ensure!(
                    text.is_ok_and(|text| blake3::hash(&text) == sent.text),
                    "a message is changed: {id}"
                );
            }
        }
        inbox.present = present;
        Ok(())
    }
}
