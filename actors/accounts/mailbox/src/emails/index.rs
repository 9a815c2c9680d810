//! The messages of some mailboxes of one account in memory, about 100 bytes for each: by id, by thread, and for each mailbox its emails
//! and threads by date. Like a view of IMAP, an index is compared with the store whenever it is used.
//!
//! All that is listed or counted of a message depends on its thread alone. So an update takes the changed threads out of the
//! lists, changes the rows, and lists these threads again.

mod saved;

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use imap::view::MessageRow;
use message::{
    MailboxId, MessageId, ThreadId,
    mailbox::{Flags, Keywords, SpecialUse, Uid},
};
use store::{
    key::mailbox::MailboxKey,
    read::{ReadError, mailbox, threads::MergedThreads},
    record::{
        mailbox::{MailboxMessage, MailboxState},
        seen::OwnSeen,
    },
    view::View,
};

use super::{
    UserMailbox, UserMailboxes,
    ids::system_flag,
    lists::{DatedLists, MailboxLists},
    order::{IndexRow, IndexRows, SortedBy, equal_range},
};
use crate::views::message_row;

/// If more than one in this many rows changes, the lists of all threads are rebuilt instead of updated.
const RELIST_SHARE: usize = 16;

/// The messages of some mailboxes at one moment.
#[derive(Clone, Default)]
pub struct EmailIndex {
    pub(super) mailboxes: Vec<IndexedMailbox>,
    trash: Option<MailboxId>,
    pub(super) rows: IndexRows,
    /// The numbers of all rows, sorted by id, including the rows with `\Deleted`.
    pub(super) by_id: Vec<u32>,
    by_thread: Vec<u32>,
    lists: DatedLists,
    pub(super) merged: Arc<MergedThreads>,
    /// The number of rows that were added, changed or removed since the index was saved.
    pub(super) unsaved: usize,
}

#[derive(Clone)]
pub(super) struct IndexedMailbox {
    pub(super) key: MailboxKey,
    state: MailboxState,
    keywords: Keywords,
}

/// The counts of a mailbox. RFC 8621 §2
#[derive(Clone, Copy, Debug, Default)]
#[expect(missing_docs, reason = "they have the names of the RFC")]
pub struct EmailCounts {
    pub total_emails: usize,
    pub unread_emails: usize,
    pub total_threads: usize,
    pub unread_threads: usize,
}

/// The index rows that were added, changed or removed in the store since the index was last updated.
#[derive(Default)]
struct RowChanges {
    added: Vec<u32>,
    changed: Vec<(u32, MessageRow)>,
    removed: Vec<u32>,
    /// Messages with the same keywords share their list.
    keywords: HashSet<Arc<Vec<u8>>>,
    own_seen: Option<Arc<OwnSeen>>,
}

impl RowChanges {
    fn row(&mut self, uid: Uid, message: &MailboxMessage) -> MessageRow {
        let mut row = message_row(uid, message);
        if let Some(marks) = &self.own_seen {
            row.flags = marks.flags(message.document, row.flags);
        }
        self.share_keywords(&mut row);
        row
    }

    fn share_keywords(&mut self, row: &mut MessageRow) {
        if let Some(numbers) = &mut row.keywords {
            match self.keywords.get(numbers) {
                Some(known) => *numbers = Arc::clone(known),
                None => drop(self.keywords.insert(Arc::clone(numbers))),
            }
        }
    }
}

impl EmailIndex {
    /// Returns the current index of the readable mailboxes. Updates the `old` index if the changes since then are known, and otherwise
    /// builds a new one.
    pub(super) fn current(
        old: Option<Arc<Self>>,
        snapshot: &View,
        mailboxes: &UserMailboxes,
    ) -> Result<Arc<Self>, ReadError> {
        let trash = mailboxes.with_role(SpecialUse::Trash);
        let trash = trash.map(|it| it.key.mailbox);
        let mut shared = old.unwrap_or_default();
        let known = shared.mailboxes.iter().map(|known| {
            let now = mailboxes.get(known.key.mailbox).filter(|it| it.is_readable());
            now.map(|now| (known.state, now.state))
        });
        let known: Option<Vec<(MailboxState, MailboxState)>> = known.collect();
        let known = known.filter(|_| shared.trash == trash).unwrap_or_default();
        if known.len() == mailboxes.readable().count() && known.iter().all(|(old, new)| old == new) {
            return Ok(if known.is_empty() { Arc::default() } else { shared });
        }
        if known.is_empty()
            || known
                .iter()
                .any(|(old, new)| old.highest_modseq < new.vanished_floor)
        {
            shared = Arc::default();
        }
        let index = Arc::make_mut(&mut shared);
        let mut changes = RowChanges {
            own_seen: mailboxes.own_seen.as_ref().map(|(_, marks)| Arc::clone(marks)),
            ..RowChanges::default()
        };
        index.trash = trash;
        for mailbox in mailboxes.readable() {
            if !index.read(snapshot, mailbox, &mut changes)? {
                return Self::current(None, snapshot, mailboxes);
            }
        }
        index.apply(changes, mailboxes.merged_threads(snapshot, mailboxes.state())?);
        Ok(shared)
    }

    /// Reads the changes of a mailbox. False if an earlier version has expunged messages and not recorded their ids.
    fn read(
        &mut self,
        snapshot: &View,
        now: &UserMailbox,
        changes: &mut RowChanges,
    ) -> Result<bool, ReadError> {
        let key = now.key;
        let position = self.position(key.mailbox).unwrap_or(self.mailboxes.len());
        let old = self.mailboxes.get(position).map(|known| known.state);
        if old == Some(now.state) {
            return Ok(true);
        }
        if let Some(old) = old {
            let number = |id, uid: Uid| {
                let mut rows = self.with_id(id).iter().map(|it| (*it, self.rows.get(*it)));
                let found =
                    rows.find(|(_, it)| (usize::from(it.mailbox), it.row.uid) == (position, uid.get()));
                found.map(|(number, _)| number)
            };
            for record in mailbox::vanished_after(snapshot, key, old.highest_modseq) {
                let (_, record) = record?;
                if record.messages.is_empty() {
                    return Ok(false);
                }
                let expunged = record.messages.iter().filter(|_| !record.runs.is_empty());
                changes
                    .removed
                    .extend(expunged.filter_map(|it| number(it.message, it.uid)));
            }
            for &uid in mailbox::changed_since(snapshot, key, old.highest_modseq)?.range(..old.uid_next) {
                if let Some(message) = mailbox::message(snapshot, key, uid)? {
                    let row = changes.row(uid, &message);
                    changes
                        .changed
                        .extend(number(message.message, uid).zip(Some(row)));
                }
            }
        }
        let first = old.map_or(Uid::new(0), |old| old.uid_next);
        mailbox::each_message(snapshot, key, first..=now.state.uid_next, |uid, message| {
            let number = self.rows.add(IndexRow {
                id: message.message,
                thread: message.thread,
                stored_thread: message.thread,
                row: changes.row(uid, &message),
                appended: message.appended.get(),
                mailbox: position as u16,
                has_others: false,
            });
            changes.added.push(number);
        })?;
        let read = IndexedMailbox {
            key,
            state: now.state,
            keywords: mailbox::keywords(snapshot, key)?,
        };
        match self.mailboxes.get_mut(position) {
            Some(known) => *known = read,
            None => self.mailboxes.push(read),
        }
        Ok(true)
    }

    fn apply(&mut self, changes: RowChanges, merged: MergedThreads) {
        let regrouped = BTreeSet::from_iter(self.merged.differences(&merged));
        self.merged = Arc::new(merged);
        self.follow_merges(&changes.added);

        let numbers = changes.changed.iter().map(|(number, _)| number);
        let numbers = numbers.chain(&changes.added).chain(&changes.removed);
        let count = numbers.clone().count();
        self.unsaved += count;
        let is_few = count <= self.by_id.len() / RELIST_SHARE;
        let threads: Option<BTreeSet<ThreadId>> = is_few.then(|| {
            numbers
                .map(|it| self.rows.get(*it).thread)
                .chain(regrouped.clone())
                .collect()
        });
        match &threads {
            Some(threads) => {
                let old = self.list_threads(&self.rows_of(threads));
                self.lists.remove(&self.rows, &old);
            }
            None => self.lists = DatedLists::default(),
        }

        let moved = self.rows_of(&regrouped);
        SortedBy::Thread.remove(&self.rows, &mut self.by_thread, &moved);
        self.follow_merges(&moved);
        SortedBy::Thread.insert(&self.rows, &mut self.by_thread, moved);

        for (number, row) in changes.changed {
            self.rows.get_mut(number).row = row;
        }
        for (order, list) in [
            (SortedBy::Id, &mut self.by_id),
            (SortedBy::Thread, &mut self.by_thread),
        ] {
            order.remove(&self.rows, list, &changes.removed);
            order.insert(&self.rows, list, changes.added.clone());
        }
        self.rows.free.extend(changes.removed);
        let numbers = threads.map(|threads| self.rows_of(&threads));
        self.mark_copies(numbers.as_deref());
        let new = self.list_threads(numbers.as_ref().unwrap_or(&self.by_thread));
        self.lists.insert(&self.rows, new);
    }

    /// Moves rows to the threads into which their stored threads were merged. The rows must not be in the sorted list `by_thread` at this
    /// time.
    fn follow_merges(&mut self, numbers: &[u32]) {
        for &number in numbers {
            let row = self.rows.get_mut(number);
            row.thread = self.merged.root(row.stored_thread);
        }
    }

    /// Updates the flag `has_others` (the email has further copies) of these rows, which must be whole threads, or of all rows.
    fn mark_copies(&mut self, numbers: Option<&[u32]>) {
        let (numbers, rows) = (numbers.unwrap_or(&self.by_id), &self.rows);
        let emails = numbers.chunk_by(|one, other| rows.get(*one).id == rows.get(*other).id);
        let wrong = emails.flat_map(|all| {
            all.iter()
                .filter(|it| rows.get(**it).has_others != (all.len() > 1))
        });
        for number in wrong.copied().collect::<Vec<u32>>() {
            self.rows.get_mut(number).has_others ^= true;
        }
    }

    fn rows_of(&self, threads: &BTreeSet<ThreadId>) -> Vec<u32> {
        threads
            .iter()
            .flat_map(|it| self.with_thread(*it))
            .copied()
            .collect()
    }

    fn list_threads(&self, numbers: &[u32]) -> DatedLists {
        let trash = self.trash.and_then(|id| self.position(id));
        DatedLists::of(&self.rows, numbers, self.mailboxes.len(), trash)
    }

    pub(super) fn with_id(&self, id: MessageId) -> &[u32] {
        equal_range(&self.by_id, &id, |it| self.rows.get(it).id)
    }

    pub(super) fn with_thread(&self, thread: ThreadId) -> &[u32] {
        equal_range(&self.by_thread, &thread, |it| self.rows.get(it).thread)
    }

    fn position(&self, mailbox: MailboxId) -> Option<usize> {
        self.mailboxes.iter().position(|it| it.key.mailbox == mailbox)
    }

    #[expect(
        clippy::indexing_slicing,
        reason = "mailboxes are never removed from an index"
    )]
    fn mailbox_of(&self, copy: &IndexRow) -> &IndexedMailbox {
        &self.mailboxes[usize::from(copy.mailbox)]
    }

    /// The approximate memory that the index takes, in bytes.
    pub(super) fn octets(&self) -> usize {
        self.rows.len() * (size_of::<IndexRow>() + 5 * size_of::<u32>())
            + self.mailboxes.len() * (size_of::<IndexedMailbox>() + size_of::<MailboxLists>())
    }
}

/// The read methods of the index. An email is represented by one of its copies.
impl EmailIndex {
    /// The email with this id.
    #[must_use]
    pub fn find(&self, id: MessageId) -> Option<&IndexRow> {
        self.rows.first(self.with_id(id)).map(|it| self.rows.get(it))
    }

    /// The copies of an email.
    pub fn copies<'i>(&'i self, email: &'i IndexRow) -> impl Iterator<Item = &'i IndexRow> {
        let (only, numbers) = match email.has_others {
            true => (None, self.with_id(email.id)),
            false => (Some(email), &[][..]),
        };
        let rows = numbers.iter().map(|it| self.rows.get(*it));
        only.into_iter().chain(rows.filter(|it| it.is_visible()))
    }

    /// The emails of a thread, by id.
    pub fn thread(&self, thread: ThreadId) -> impl Iterator<Item = &IndexRow> {
        let id = |it: &u32| self.rows.get(*it).id;
        let emails = self
            .with_thread(thread)
            .chunk_by(move |one, other| id(one) == id(other));
        emails.filter_map(|copies| self.rows.first(copies).map(|it| self.rows.get(it)))
    }

    /// The mailbox of a copy.
    #[must_use]
    pub fn mailbox(&self, copy: &IndexRow) -> MailboxKey {
        self.mailbox_of(copy).key
    }

    /// The flags of a copy. IMAP can set a keyword that has the name of a system flag in JMAP; it is left out.
    pub(super) fn flags(&self, copy: &IndexRow) -> Flags {
        let (all, numbers) = (self.mailbox_of(copy).keywords.all(), copy.row.keyword_numbers());
        let keywords = numbers.iter().filter_map(|it| all.get(usize::from(*it)));
        Flags::new(
            copy.row.flags,
            keywords.filter(|it| system_flag(it.as_str()).is_none()).cloned(),
        )
    }

    /// Whether an email has the one flag or keyword in `wanted`.
    #[must_use]
    pub fn has_keyword(&self, email: &IndexRow, wanted: &Flags) -> bool {
        self.copies(email).any(|copy| match wanted.keywords().first() {
            None => copy.row.flags.has(wanted.system),
            wanted => {
                let (all, numbers) = (self.mailbox_of(copy).keywords.all(), copy.row.keyword_numbers());
                numbers.iter().any(|it| all.get(usize::from(*it)) == wanted)
            }
        })
    }

    /// The emails of a mailbox or of all. With `collapsed`, a mailbox lists only the newest one of each thread.
    #[must_use]
    pub fn list(&self, mailbox: Option<MailboxId>, collapsed: bool) -> EmailList<'_> {
        let numbers = match mailbox.map(|id| self.lists_of(id)) {
            None => &self.lists.emails[..],
            Some(None) => &[],
            Some(Some(lists)) if collapsed => &lists.threads,
            Some(Some(lists)) => &lists.emails,
        };
        EmailList { index: self, numbers }
    }

    /// The counts of a mailbox; 0 if the user may not read it.
    #[must_use]
    pub fn counts(&self, mailbox: MailboxId) -> EmailCounts {
        self.lists_of(mailbox)
            .map_or_else(EmailCounts::default, |lists| EmailCounts {
                total_emails: lists.emails.len(),
                unread_emails: lists.unread_emails,
                total_threads: lists.threads.len(),
                unread_threads: lists.unread_threads,
            })
    }

    fn lists_of(&self, mailbox: MailboxId) -> Option<&MailboxLists> {
        self.lists.mailboxes.get(self.position(mailbox)?)
    }
}

/// Emails by date and id, the newest first.
#[derive(Clone, Copy)]
pub struct EmailList<'i> {
    index: &'i EmailIndex,
    numbers: &'i [u32],
}

impl<'i> EmailList<'i> {
    /// The number of emails in the list.
    #[must_use]
    pub const fn len(self) -> usize {
        self.numbers.len()
    }

    /// Whether the list has no emails.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.numbers.is_empty()
    }

    /// All emails of the list, the newest first.
    pub fn rows(self) -> impl DoubleEndedIterator<Item = &'i IndexRow> {
        self.numbers.iter().rev().map(|it| self.index.rows.get(*it))
    }

    /// The email at a position.
    #[must_use]
    pub fn get(self, position: usize) -> Option<&'i IndexRow> {
        let number = self.numbers.iter().rev().nth(position)?;
        Some(self.index.rows.get(*number))
    }

    /// The position of an email.
    #[must_use]
    pub fn position(self, id: MessageId) -> Option<usize> {
        let position = |it: &u32| SortedBy::Date.position(&self.index.rows, self.numbers, *it).ok();
        let from_oldest = self.index.with_id(id).iter().find_map(position)?;
        Some(self.len() - 1 - from_oldest)
    }
}
