//! The messages that an account had when an import began, and which message of the source each of them matches.
//!
//! A stored message is claimed by at most one message of the source, so duplicates in a source are all imported. The best claim is that
//! of a message that was imported from the same place ([`Fingerprint`]), then of one with the same [`Digest`] for the same mailbox,
//! then of one for another mailbox. Since the source comes as a stream, a better claim can follow a worse one; the folder that loses
//! its claim then gets a copy.
//!
//! Summaries are read once, and only if a fingerprint is unknown. Texts are read once, and only if the source has their Message-ID.

use std::collections::{BTreeMap, BTreeSet};

use message::mailbox::Uid;
use operation_schema::Problem;
use store::{
    read::mailbox::{self as read, ALL_UIDS},
    store::Store,
};

use super::{
    Fingerprint,
    digest::{self, Digest},
    folders::{Folders, Target},
    repaired,
};
use crate::{
    exporter::{Unreadable, read_text},
    inspect::PAGE,
};

/// The placeholder for the hash of a Message-ID, if the store has no summary.
const UNKNOWN_ID: u64 = 1;

struct StoredMessage {
    /// The last 64 bits of the message's id. For an imported message, they are the hash of its place in the source.
    fingerprint: Fingerprint,
    /// The number of the message's mailbox in [`Folders`].
    mailbox: u32,
    uid: Uid,
    is_deleted: bool,
    claim: Claim,
}

#[derive(Clone, Copy)]
enum Claim {
    None,
    ByFingerprint,
    ByText { target: Target, text: u64 },
}

/// Where a message is: its mailbox, and whether it has `\Deleted`.
type Place = (u32, bool);

/// A copy of a stored message that a folder must get, because the message that it was matched with turned out to match another folder
/// better.
pub(super) struct OwedCopy {
    pub(super) target: Target,
    pub(super) mailbox: u32,
    pub(super) uid: Uid,
}

/// Whether the account has a message.
pub(super) enum Found {
    No,
    Yes,
    Displacing(OwedCopy),
}

/// The messages that an account had when the import began. The last number of each entry in the sets is an index into `messages`.
pub(super) struct StoredMessages {
    /// All stored messages, sorted by fingerprint.
    messages: Vec<StoredMessage>,
    /// The messages whose text was not read yet, by Message-ID; `None` before the summaries are read.
    unread: Option<BTreeSet<(u64, u32)>>,
    /// The stored messages whose text was read and that no imported message has matched yet, by the hash of their text. Some may have
    /// been matched by fingerprint since.
    free: BTreeSet<(u64, Place, u32)>,
    /// The stored messages that match an imported message for another mailbox than their own, by the hash of their text.
    lent: BTreeSet<(u64, Place, u32)>,
}

impl StoredMessages {
    pub(super) fn new(store: &Store, folders: &Folders) -> Result<Self, Problem> {
        let view = store.snapshot();
        let mut messages = Vec::new();
        for (mailbox, key) in (0..).zip(folders.keys()) {
            read::each_message(&view, key, ALL_UIDS, |uid, row| {
                messages.push(StoredMessage {
                    fingerprint: Fingerprint(row.message.id().tail()),
                    mailbox,
                    uid,
                    is_deleted: row.flags.system.deleted(),
                    claim: Claim::None,
                });
            })?;
        }
        messages.sort_unstable_by_key(|message| message.fingerprint);

        Ok(Self {
            messages,
            unread: None,
            free: BTreeSet::new(),
            lent: BTreeSet::new(),
        })
    }

    pub(super) const fn len(&self) -> usize {
        self.messages.len()
    }

    /// Finds and reserves the stored message that an earlier run has imported from the same position, wherever the user has moved it.
    pub(super) fn claim_fingerprint(
        &mut self,
        fingerprint: Fingerprint,
        target: Target,
        folders: &Folders,
        may_lend: bool,
    ) -> Found {
        let start = self
            .messages
            .partition_point(|message| message.fingerprint < fingerprint);
        let copies = self.messages.iter_mut().enumerate().skip(start);
        let copies = copies.take_while(|(_, message)| message.fingerprint == fingerprint);
        let best = copies.min_by_key(|(_, message)| {
            let is_taken = matches!(message.claim, Claim::ByFingerprint);
            let is_claimed = !matches!(message.claim, Claim::None);
            (is_taken, is_claimed, message.mailbox != target.mailbox)
        });
        let Some((index, message)) = best else {
            return Found::No;
        };

        let before = std::mem::replace(&mut message.claim, Claim::ByFingerprint);
        let Claim::ByText { target: loser, text } = before else {
            return Found::Yes;
        };
        let (place, uid) = ((message.mailbox, message.is_deleted), message.uid);
        self.lent.remove(&(text, place, index as u32));
        match self.claim_read(text, loser, folders, may_lend) {
            Found::No => Found::Displacing(OwedCopy {
                target: loser,
                mailbox: place.0,
                uid,
            }),
            found => found,
        }
    }

    /// Finds and reserves a stored message with the same text. Unless `may_lend` is set, the message must be in the mailbox of `target`.
    pub(super) fn claim_text(
        &mut self,
        store: &Store,
        digest: Digest,
        target: Target,
        folders: &Folders,
        may_lend: bool,
    ) -> Result<Found, Problem> {
        for id in [digest.id, UNKNOWN_ID] {
            self.read_texts(store, id, folders)?;
        }
        Ok(self.claim_read(digest.text, target, folders, may_lend))
    }

    fn claim_read(&mut self, text: u64, mut target: Target, folders: &Folders, may_lend: bool) -> Found {
        let mut found = Found::No;
        // Each round takes back a message that was lent to another mailbox, and then looks for a replacement for the folder that has
        // lost it.
        loop {
            let own = (text, (target.mailbox, false), 0)..=(text, (target.mailbox, true), u32::MAX);
            while let Some(entry) = self.free.range(own.clone()).next().copied() {
                if self.take(entry, target) {
                    return Found::Yes;
                }
            }

            let lent = self.lent.range(own).next().copied();
            let Some(entry) = lent else { break };
            self.lent.remove(&entry);
            if let Some(message) = self.messages.get_mut(entry.2 as usize)
                && let Claim::ByText { target: loser, .. } = message.claim
            {
                message.claim = Claim::ByText { target, text };
                target = loser;
                found = Found::Displacing(OwedCopy {
                    target,
                    mailbox: message.mailbox,
                    uid: message.uid,
                });
            }
        }

        if may_lend && self.borrow(text, target, folders) {
            return Found::Yes;
        }
        found
    }

    /// Finds and reserves a stored message with the same text that is in another mailbox than the target's.
    fn borrow(&mut self, text: u64, target: Target, folders: &Folders) -> bool {
        let mut from = 0;
        while let Some(entry) = self.free.range((text, (from, false), 0)..).next().copied()
            && entry.0 == text
        {
            let (mailbox, is_deleted) = entry.1;
            if is_deleted || !folders.may_stand_in(mailbox, target.mailbox) {
                from = mailbox + 1;
            } else if self.take(entry, target) {
                self.lent.insert(entry);
                return true;
            }
        }
        false
    }

    /// Removes an entry from the unmatched messages (`free`), and reserves its message for `target`. Returns false if the message is
    /// reserved already.
    fn take(&mut self, entry: (u64, Place, u32), target: Target) -> bool {
        self.free.remove(&entry);
        let (text, _, index) = entry;
        match self.messages.get_mut(index as usize) {
            Some(message) if matches!(message.claim, Claim::None) => {
                message.claim = Claim::ByText { target, text };
                true
            }
            _ => false,
        }
    }

    /// Moves the messages with a Message-ID from `unread` to `free`. A message that is gone or damaged matches nothing.
    fn read_texts(&mut self, store: &Store, id: u64, folders: &Folders) -> Result<(), Problem> {
        let unread = match self.unread.take() {
            Some(unread) => unread,
            None => self.read_summaries(store, folders)?,
        };
        let unread = self.unread.insert(unread);

        while let Some(entry) = unread.range((id, 0)..=(id, u32::MAX)).next().copied() {
            unread.remove(&entry);
            let message = self.messages.get(entry.1 as usize);
            let Some(message) = message.filter(|message| matches!(message.claim, Claim::None)) else {
                continue;
            };
            match read_text(
                store,
                &store.snapshot(),
                folders.key(message.mailbox)?,
                message.uid,
            ) {
                Ok(text) => {
                    let place = (message.mailbox, message.is_deleted);
                    self.free
                        .insert((Digest::of(&repaired(&text)).text, place, entry.1));
                }
                Err(Unreadable::Damaged(_)) => {}
                Err(Unreadable::Outage(why)) => return Err(why.into()),
            }
        }
        Ok(())
    }

    fn read_summaries(&self, store: &Store, folders: &Folders) -> Result<BTreeSet<(u64, u32)>, Problem> {
        let mut wanted: Vec<(u32, u32, u32)> = (0..)
            .zip(&self.messages)
            .filter(|(_, message)| matches!(message.claim, Claim::None))
            .map(|(index, message)| (message.mailbox, message.uid.get(), index))
            .collect();
        wanted.sort_unstable();

        let mut unread = BTreeSet::new();
        for page in wanted
            .chunk_by(|one, other| one.0 == other.0)
            .flat_map(|all| all.chunks(PAGE))
        {
            let Some((mailbox, ..)) = page.first() else {
                continue;
            };
            let uids: Vec<u32> = page.iter().map(|(_, uid, _)| *uid).collect();
            // Without summaries, as when one is damaged, the texts are read.
            let summaries = read::summaries(&store.snapshot(), folders.key(*mailbox)?, &uids);
            let mut summaries = summaries.unwrap_or_default().into_iter();
            for (.., index) in page {
                let id = summaries
                    .next()
                    .flatten()
                    .and_then(|summary| digest::id_of(&summary));
                unread.insert((id.unwrap_or(UNKNOWN_ID), *index));
            }
        }
        Ok(unread)
    }

    /// For each folder of the source, how many of its messages the account has only in other mailboxes.
    pub(super) fn elsewhere(&self) -> BTreeMap<Target, u64> {
        let mut counts = BTreeMap::new();
        for (.., index) in &self.lent {
            if let Some(Claim::ByText { target, .. }) = self.messages.get(*index as usize).map(|it| it.claim)
            {
                *counts.entry(target).or_default() += 1;
            }
        }
        counts
    }
}
