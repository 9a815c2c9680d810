//! What has changed since a state. Nothing is logged for this: the rows of messages and the records of expunged
//! ones say when each copy was appended, changed and expunged, and for which time it had `\Deleted`.

mod merges;

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    hash::Hash,
    ops::Range,
    sync::Arc,
};

use message::{MailboxId, MessageId, ThreadId, mailbox::ModSeq};
use operation_schema::Problem;
use store::{
    read::{directory::account_state, mailbox::vanished_after, threads::MergedThreads},
    record::mailbox::VanishedMessage,
};

use super::{EmailState, Emails, IndexRow, mailboxes::Moment};

/// With more expunged messages than this, the client has to read everything again.
const MAX_EXPUNGED: usize = 250_000;
const NEVER: Moment = (u64::MAX, u32::MAX);

/// The changes after a state.
pub struct EmailHistory<'e> {
    emails: &'e Emails,
    since: Moment,
    /// The events of all copies, in the order in which they happened.
    events: Vec<CopyEvent>,
    /// The expunged copies with the moment of their removal, sorted by thread and id.
    expunged: Vec<(CopyLife, Moment)>,
    /// The periods in which copies were hidden from JMAP by `\Deleted`, by mailbox and UID. A period since a copy's last change is not
    /// included.
    hidden: HashMap<(u16, u32), Vec<Range<Moment>>>,
    /// For each mailbox, when the oldest message that it still has was appended.
    oldest: Vec<Moment>,
    /// The thread merges as they were at the state from which the history starts.
    merged: Arc<MergedThreads>,
    /// All copies of emails, also expunged ones, in the threads that were changed by a merge since the client's state.
    regrouped: Vec<CopyLife>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CopyLife {
    thread: ThreadId,
    id: MessageId,
    mailbox: u16,
    appended: Moment,
    stored_thread: ThreadId,
}

struct CopyEvent {
    at: Moment,
    copy: CopyLife,
    /// Whether the copy may have appeared or disappeared. Otherwise only its flags have changed.
    changes_thread: bool,
}

/// The emails or threads that have changed between two states.
pub struct ObjectChanges<T> {
    /// The state up to which these changes go.
    pub state: EmailState,
    /// Whether there are further changes after `state`.
    pub has_more: bool,
    /// The objects that exist only in the new state.
    pub created: Vec<T>,
    /// The changed objects that exist in both states.
    pub updated: Vec<T>,
    /// The objects that exist only in the old state.
    pub destroyed: Vec<T>,
}

impl CopyLife {
    const fn of(row: &IndexRow) -> Self {
        Self {
            thread: row.thread,
            id: row.id,
            stored_thread: row.stored_thread,
            mailbox: row.mailbox,
            appended: (row.appended, row.row.uid),
        }
    }
}

impl Emails {
    /// The changes since a state; `None` if they are not known.
    pub fn history(&self, state: &str) -> Result<Option<EmailHistory<'_>>, Problem> {
        let Some(state) = EmailState::parse(state) else {
            return Ok(None);
        };
        let mut history = EmailHistory {
            emails: self,
            since: state.at,
            events: Vec::new(),
            expunged: Vec::new(),
            hidden: HashMap::new(),
            merged: Arc::clone(&self.index.merged),
            regrouped: Vec::new(),
            oldest: vec![NEVER; self.index.mailboxes.len()],
        };
        if state == self.mailboxes.state() {
            return Ok(Some(history));
        }
        // Changes from before a mailbox's `vanished_floor` are unknown. A restore raises that floor in all mailboxes.
        let mut floors = self.mailboxes.readable().map(|it| it.state.vanished_floor.get());
        if floors.any(|floor| state.at < (floor, u32::MAX))
            || self.is_ahead(state)?
            || !history.read_records()?
        {
            return Ok(None);
        }
        history.read_rows();
        history.expunged.sort_unstable();
        history.read_merges(state)?;
        // Events that change a thread come first among those of the same moment, because a page of changes must not end before the second
        // event of a moment.
        history
            .events
            .sort_unstable_by_key(|event| (event.at, !event.changes_thread));
        Ok((history.state_at(state.at) == state).then_some(history))
    }

    fn is_ahead(&self, state: EmailState) -> Result<bool, Problem> {
        let Some(mailbox) = self.mailboxes.all.first() else {
            return Ok(false);
        };
        let account = account_state(&self.snapshot, mailbox.key.tenant, mailbox.key.account)?;
        Ok(account.is_none_or(|account| state.at.0 > account.modseq.get()))
    }
}

impl EmailHistory<'_> {
    /// Reads the records of expunged and hidden messages. Returns false if there are too many, or if a record has no ids.
    fn read_records(&mut self) -> Result<bool, Problem> {
        let (emails, before) = (self.emails, ModSeq::new(self.since.0.saturating_sub(1)));
        for (number, mailbox) in (0..).zip(&emails.index.mailboxes) {
            for record in vanished_after(&emails.snapshot, mailbox.key, before) {
                let (modseq, record) = record?;
                if (modseq.get(), u32::MAX) <= self.since {
                    continue;
                }
                if record.messages.is_empty() || self.expunged.len() + self.hidden.len() > MAX_EXPUNGED {
                    return Ok(false);
                }
                for message in &record.messages {
                    self.add_record(number, modseq, message, !record.runs.is_empty());
                }
            }
        }
        Ok(true)
    }

    fn add_record(&mut self, mailbox: u16, modseq: ModSeq, message: &VanishedMessage, is_expunged: bool) {
        let uid = message.uid.get();
        let at = |modseq: ModSeq| (modseq.get(), uid);
        let copy = CopyLife {
            thread: self.emails.index.merged.root(message.thread),
            stored_thread: message.thread,
            id: message.message,
            mailbox,
            appended: at(message.appended),
        };
        if let Some(deleted) = message.deleted {
            let times = self.hidden.entry((mailbox, uid)).or_default();
            times.push(at(deleted)..at(modseq));
            self.add_event(at(deleted), copy, true);
        }
        if is_expunged {
            self.expunged.push((copy, at(modseq)));
            self.add_event(copy.appended, copy, true);
        }
        // A copy with `\Deleted` has already disappeared from JMAP, so expunging it is not a further event.
        if !is_expunged || message.deleted.is_none() {
            self.add_event(at(modseq), copy, true);
        }
    }

    fn read_rows(&mut self) {
        let index = &self.emails.index;
        for row in index.by_id.iter().map(|number| index.rows.get(*number)) {
            let (copy, changed) = (CopyLife::of(row), (row.row.modseq, row.row.uid));
            if let Some(oldest) = self.oldest.get_mut(usize::from(row.mailbox)) {
                *oldest = copy.appended.min(*oldest);
            }
            self.add_event(copy.appended, copy, true);
            if changed != copy.appended {
                self.add_event(changed, copy, !row.is_visible());
            }
        }
    }

    fn add_event(&mut self, at: Moment, copy: CopyLife, changes_thread: bool) {
        if at > self.since {
            self.events.push(CopyEvent {
                at,
                copy,
                changes_thread,
            });
        }
    }

    fn state_at(&self, at: Moment) -> EmailState {
        let expunged = self
            .expunged
            .iter()
            .filter(|(copy, end)| (copy.appended..*end).contains(&at));
        let emptied: HashSet<u16> = expunged.map(|(copy, _)| copy.mailbox).collect();
        let mailboxes = (0..).zip(&self.emails.index.mailboxes).zip(&self.oldest);
        let filled = mailboxes.filter(|((number, _), oldest)| **oldest <= at || emptied.contains(number));
        let filled: HashSet<MailboxId> = filled.map(|((_, mailbox), _)| mailbox.key.mailbox).collect();
        let readable = self.emails.mailboxes.readable();
        EmailState::new(at, readable.filter(|it| filled.contains(&it.key.mailbox)))
    }

    /// Whether a thread, or its email `id`, existed at the moment `at`, which must not be before the start of this history.
    fn existed(&self, thread: ThreadId, id: Option<MessageId>, at: Moment) -> bool {
        let index = &self.emails.index;
        let numbers = id.map_or_else(|| index.with_thread(thread), |id| index.with_id(id));
        let present = numbers.iter().map(|number| index.rows.get(*number)).map(|row| {
            let end = if row.is_visible() {
                NEVER
            } else {
                (row.row.modseq, row.row.uid)
            };
            (CopyLife::of(row), end)
        });
        let key = |copy: &CopyLife| (copy.thread, id.map(|_| copy.id));
        let first = self
            .expunged
            .partition_point(|(copy, _)| key(copy) < (thread, id));
        let expunged = self.expunged.iter().skip(first).copied();
        let mut copies = present.chain(expunged.take_while(|(copy, _)| key(copy) == (thread, id)));
        copies.any(|(copy, end)| {
            let mut hidden = self
                .hidden
                .get(&(copy.mailbox, copy.appended.1))
                .into_iter()
                .flatten();
            (copy.appended..end).contains(&at) && !hidden.any(|time| time.contains(&at))
        })
    }

    /// At most `limit` emails that have changed.
    #[must_use]
    pub fn emails(&self, limit: usize) -> ObjectChanges<MessageId> {
        self.changes(limit, |event| Some((event.copy.id, Some(event.copy.id))))
    }

    /// At most `limit` threads whose emails have changed.
    #[must_use]
    pub fn threads(&self, limit: usize) -> ObjectChanges<ThreadId> {
        self.changes(limit, |event| {
            event.changes_thread.then_some((event.copy.thread, None))
        })
    }

    /// Collects at most `limit` changed objects. `object` maps an event to the object that it changes, and to the email concerned.
    fn changes<T: Copy + Eq + Hash>(
        &self,
        limit: usize,
        object: impl Fn(&CopyEvent) -> Option<(T, Option<MessageId>)>,
    ) -> ObjectChanges<T> {
        let (mut known, mut objects, mut last, mut has_more) =
            (HashSet::new(), Vec::new(), self.since, false);
        for event in &self.events {
            if let Some((object, id)) = object(event).filter(|(object, _)| known.insert(*object)) {
                has_more = objects.len() == limit;
                if has_more {
                    break;
                }
                objects.push((object, event.copy.thread, id));
            }
            last = event.at;
        }
        let mut changes = ObjectChanges {
            state: if has_more {
                self.state_at(last)
            } else {
                self.emails.mailboxes.state()
            },
            has_more,
            created: Vec::new(),
            updated: Vec::new(),
            destroyed: Vec::new(),
        };
        for (object, thread, id) in objects {
            match [self.since, last].map(|at| self.existed(thread, id, at)) {
                [false, true] => changes.created.push(object),
                [true, true] => changes.updated.push(object),
                [true, false] => changes.destroyed.push(object),
                [false, false] => {}
            }
        }
        changes
    }

    /// The emails whose position in the results of a query may have changed, each with whether it existed before. With `whole_threads`,
    /// the position also depends on the other emails of the thread.
    #[must_use]
    pub fn moved(&self, whole_threads: bool) -> Vec<(MessageId, bool)> {
        let mut emails: BTreeSet<_> = self.copies().map(|copy| (copy.thread, copy.id)).collect();
        if whole_threads {
            emails.extend(self.rows_of_threads().map(|row| (row.thread, row.id)));
        }
        let existed = |(thread, id)| (id, self.existed(thread, Some(id), self.since));
        emails.into_iter().map(existed).collect()
    }

    /// The mailboxes whose counts may have changed.
    #[must_use]
    pub fn recounted(&self) -> BTreeSet<MailboxId> {
        let numbers = self.events.iter().map(|event| event.copy.mailbox);
        let numbers: BTreeSet<u16> = numbers
            .chain(self.rows_of_threads().map(|row| row.mailbox))
            .collect();
        let mailboxes = numbers
            .iter()
            .filter_map(|it| self.emails.index.mailboxes.get(usize::from(*it)));
        mailboxes.map(|mailbox| mailbox.key.mailbox).collect()
    }

    /// The copies of emails that have changed, or that are in a thread that a merge has changed.
    fn copies(&self) -> impl Iterator<Item = &CopyLife> {
        self.events.iter().map(|event| &event.copy).chain(&self.regrouped)
    }

    /// All rows of the threads in which something has changed.
    fn rows_of_threads(&self) -> impl Iterator<Item = &IndexRow> {
        let threads: BTreeSet<ThreadId> = self.copies().map(|copy| copy.thread).collect();
        let index = &self.emails.index;
        let numbers = threads.into_iter().flat_map(|thread| index.with_thread(thread));
        numbers.map(|number| index.rows.get(*number))
    }
}
