//! The common part of SEARCH, SORT and THREAD: messages are examined in steps of limited work, and then the reply is built.
//!
//! Without an index, a search of a large mailbox can take minutes. Split into steps, it does not occupy a thread or exceed a time
//! limit, and a shutdown can end it.

pub(crate) mod criteria;
mod forest;
pub(crate) mod matcher;
pub(crate) mod order;
pub(crate) mod returned;

use std::{mem, sync::Arc};

use self::{
    forest::{Forest, ThreadedMessage},
    matcher::Matcher,
    order::SortKey,
    returned::ReturnOptions,
};
use crate::{
    backend::{Backend, MessageContent},
    failure::{ImapError, Result},
    fetch::content::OpenMessage,
    numbers::NumberSet,
    read_ahead::ReadAhead,
    selected::SelectedMailbox,
    string::{put, untagged},
    view::{MailboxView, MessageRow},
};

/// How much work a search does before it pauses and frees its thread. One unit is a tested search key or a decoded byte, and
/// takes about 10 ns.
const MAX_WORK_PER_TURN: usize = 1 << 20;
/// A progress reply is sent after this many steps of a search, each of [`MAX_WORK_PER_TURN`]. The reply keeps the client from
/// timing out, and ends the search if the client has disconnected.
const STEPS_BETWEEN_PROGRESS_REPLIES: u32 = 256;
/// The cost of reading one record from the store, in the units of [`MAX_WORK_PER_TURN`].
const WORK_PER_RECORD_READ: usize = 1000;

/// A SEARCH, SORT or THREAD in progress. The session is copied after each input, so that it can recover from a crash. Those copies
/// share this state instead of cloning it, because it grows with the mailbox.
#[derive(Debug)]
pub(crate) struct Query {
    view: Arc<MailboxView>,
    matcher: Matcher,
    by_uid: bool,
    /// The last UID that was examined.
    done: u32,
    turns: u32,
    read_ahead: ReadAhead,
    /// The UIDs that match.
    found: NumberSet,
    results: Results,
    /// The RETURN options of the command. If there are any, the reply is ESEARCH.
    options: Option<ReturnOptions>,
}

/// The kind of command, and what is collected for its reply.
#[derive(Debug)]
pub(crate) enum Results {
    Numbers,
    /// For SORT: the sort keys, each with whether it is reversed; and for each matching message, its [sort
    /// value](order::sort_value) and number.
    Sorted(Vec<(SortKey, bool)>, Vec<(Vec<u8>, u32)>),
    Threads(ThreadAlgorithm, Vec<ThreadedMessage>),
}

#[derive(Debug)]
pub(crate) enum ThreadAlgorithm {
    OrderedSubject,
    References,
}

impl Query {
    pub(crate) fn new(
        view: Arc<MailboxView>,
        matcher: Matcher,
        by_uid: bool,
        results: Results,
        options: Option<ReturnOptions>,
    ) -> Self {
        Self {
            view,
            matcher,
            by_uid,
            done: 0,
            turns: 0,
            read_ahead: ReadAhead::default(),
            found: NumberSet::default(),
            results,
            options,
        }
    }

    /// Examines the next messages, until [`MAX_WORK_PER_TURN`] is used up. Returns the reply once all messages are examined.
    pub(crate) fn examine_next_messages(
        &mut self,
        tag: &str,
        selected: &mut SelectedMailbox,
        backend: &dyn Backend,
        out: &mut Vec<u8>,
    ) -> Result<Option<Vec<u8>>> {
        let view = Arc::clone(&self.view);
        let mut work = 0;
        let (first, last) = self.matcher.criteria.bounds;
        for row in view.range(first.max(self.done.saturating_add(1))..=last) {
            if work >= MAX_WORK_PER_TURN {
                self.turns += 1;
                if self.turns.is_multiple_of(STEPS_BETWEEN_PROGRESS_REPLIES) {
                    untagged!(*out, "OK still searching");
                }
                return Ok(None);
            }

            let mut content = None;
            if self.matcher.should_read_ahead() {
                content = self.read_ahead.content_of_first_row(
                    selected.mailbox,
                    view.range(row.uid..=last),
                    backend,
                );
            }

            match self.examine(row, content.as_ref(), selected, backend) {
                Ok(()) | Err(ImapError::Expunged) => self.done = row.uid,
                Err(error) => return Err(error),
            }
            work += mem::take(&mut self.matcher.work);
        }
        Ok(Some(self.reply(tag, selected)))
    }

    fn examine(
        &mut self,
        row: &MessageRow,
        content: Option<&Arc<dyn MessageContent>>,
        selected: &SelectedMailbox,
        backend: &dyn Backend,
    ) -> Result<()> {
        if !self.matcher.matches_with_content(row, content, backend)? {
            return Ok(());
        }

        let number = if self.by_uid {
            row.uid
        } else {
            selected.uids.position(row.uid).ok_or(ImapError::Expunged)?
        };
        let mut header = || {
            let mut message = OpenMessage::new(selected.mailbox, row, None);
            let fields = message.fields(backend, &[], &order::FIELDS);
            self.matcher.work += WORK_PER_RECORD_READ + message.octets_read as usize;
            fields
        };

        match &mut self.results {
            Results::Numbers => {}
            Results::Sorted(keys, values) => values.push((order::sort_value(keys, row, header)?, number)),
            Results::Threads(_, members) => {
                members.push(order::extract_threading_data(number, row, &header()?))
            }
        }
        self.found.push(row.uid..=row.uid);
        Ok(())
    }

    fn reply(&mut self, tag: &str, selected: &mut SelectedMailbox) -> Vec<u8> {
        let mut out = Vec::new();
        let (name, numbers): (_, Vec<u32>) = match &mut self.results {
            Results::Numbers => ("SEARCH", self.matching_numbers(selected).iter().collect()),
            Results::Sorted(_, values) => {
                values.sort_unstable();
                ("SORT", values.iter().map(|(_, number)| *number).collect())
            }
            Results::Threads(algorithm, members) => {
                let forest = match algorithm {
                    ThreadAlgorithm::OrderedSubject => Forest::by_subject(members),
                    ThreadAlgorithm::References => Forest::by_references(members),
                };
                untagged!(
                    out,
                    "THREAD{}{}",
                    if members.is_empty() { "" } else { " " },
                    forest.format_threads()
                );
                return out;
            }
        };
        if let Some(options) = self.options {
            return self.extended_reply(options, &numbers, tag, selected);
        }

        put!(out, "* ", name);
        for number in &numbers {
            put!(out, " ", number);
        }
        if let Some(modseq) = self.highest_modseq_if_wanted(&self.found) {
            put!(out, " (MODSEQ ", modseq, ")");
        }
        put!(out, "\r\n");
        out
    }

    /// Builds the ESEARCH reply, and saves the result as `$` if the client has asked for SAVE.
    fn extended_reply(
        &self,
        options: ReturnOptions,
        numbers: &[u32],
        tag: &str,
        selected: &mut SelectedMailbox,
    ) -> Vec<u8> {
        let returned = match options.returned_subset(numbers) {
            None => self.found.clone(),
            Some(uids) if self.by_uid => uids,
            Some(positions) => selected.uids.at_positions(&positions),
        };
        let modseq = self.highest_modseq_if_wanted(&returned);
        if options.save {
            selected.saved = Arc::new(returned);
        }

        let mut out = Vec::new();
        if !options.has_reply() {
            return out;
        }
        put!(out, "* ESEARCH (TAG \"", tag, "\")");
        if self.by_uid {
            put!(out, " UID");
        }
        options.write(numbers, &mut out);
        if let Some(modseq) = modseq {
            put!(out, " MODSEQ ", modseq);
        }
        put!(out, "\r\n");
        out
    }

    fn matching_numbers(&self, selected: &SelectedMailbox) -> NumberSet {
        if self.by_uid {
            self.found.clone()
        } else {
            selected.uids.positions(&self.found)
        }
    }

    /// The highest MODSEQ among these messages, if the search has used the key MODSEQ. RFC 7162 §3.1.5
    fn highest_modseq_if_wanted(&self, uids: &NumberSet) -> Option<u64> {
        if !self.matcher.criteria.has_modseq {
            return None;
        }
        self.view.rows(uids).map(|row| row.modseq).max()
    }
}
