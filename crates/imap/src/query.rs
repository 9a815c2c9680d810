//! What SEARCH, SORT and THREAD share: messages are examined in as many turns as it takes, and then the reply is made.

pub(crate) mod criteria;
mod forest;
pub(crate) mod matcher;
pub(crate) mod order;

use std::{mem, sync::Arc};

use self::{
    forest::{Forest, Member},
    matcher::Matcher,
    order::SortKey,
};
use crate::{
    backend::Backend,
    failure::{ImapError, Result},
    fetch::content::OpenMessage,
    numbers::{NumberSet, PartialRange},
    selected::SelectedMailbox,
    string::{put, untagged},
    view::{MailboxView, MessageRow},
};

/// The work of a turn. The unit is a key that is tested or an octet that is decoded: about 10 ns.
const TURN_WORK: usize = 1 << 20;
/// Turns after which something is sent. It keeps the client waiting, and ends the work if the client has gone.
const PROGRESS_TURNS: u32 = 256;
/// The work of reading a record of the store.
const READ_WORK: usize = 1000;

/// A command that is examining messages. Copies of the session share it, because it grows with the mailbox.
#[derive(Debug)]
pub(crate) struct Query {
    view: Arc<MailboxView>,
    matcher: Matcher,
    by_uid: bool,
    /// The last UID that was examined.
    done: u32,
    turns: u32,
    /// The UIDs that match.
    found: NumberSet,
    results: Results,
}

/// The form of the reply, and what is collected for it.
#[derive(Debug)]
pub(crate) enum Results {
    Numbers,
    Extended(ReturnOptions),
    /// The keys, and whether each is reversed; the [value](order::sort_value) and the number of each message.
    Sorted(Vec<(SortKey, bool)>, Vec<(Vec<u8>, u32)>),
    Threads(Algorithm, Vec<Member>),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReturnOptions {
    pub(crate) min: bool,
    pub(crate) max: bool,
    pub(crate) all: bool,
    pub(crate) count: bool,
    pub(crate) save: bool,
    pub(crate) partial: Option<PartialRange>,
}

#[derive(Debug)]
pub(crate) enum Algorithm {
    OrderedSubject,
    References,
}

impl Query {
    pub(crate) fn new(view: Arc<MailboxView>, matcher: Matcher, by_uid: bool, results: Results) -> Self {
        Self {
            view,
            matcher,
            by_uid,
            done: 0,
            turns: 0,
            found: NumberSet::default(),
            results,
        }
    }

    /// Does the work of one turn. Returns the reply if that was all.
    pub(crate) fn step(
        &mut self,
        tag: &str,
        selected: &mut SelectedMailbox,
        backend: &dyn Backend,
        out: &mut Vec<u8>,
    ) -> Result<Option<Vec<u8>>> {
        let (view, mut work) = (Arc::clone(&self.view), 0);
        let (first, last) = self.matcher.criteria.bounds;
        for row in view.range(first.max(self.done.saturating_add(1))..=last) {
            if work >= TURN_WORK {
                self.turns += 1;
                if self.turns.is_multiple_of(PROGRESS_TURNS) {
                    untagged!(*out, "OK still searching");
                }
                return Ok(None);
            }
            match self.examine(row, selected, backend) {
                Ok(()) | Err(ImapError::Expunged) => self.done = row.uid,
                Err(why) => return Err(why),
            }
            work += mem::take(&mut self.matcher.work);
        }
        Ok(Some(self.reply(tag, selected)))
    }

    fn examine(&mut self, row: &MessageRow, selected: &SelectedMailbox, backend: &dyn Backend) -> Result<()> {
        if !self.matcher.matches(row, backend)? {
            return Ok(());
        }
        let number = match self.by_uid {
            true => row.uid,
            false => selected.uids.position(row.uid).ok_or(ImapError::Expunged)?,
        };
        let mut header = || {
            let mut message = OpenMessage::new(selected.mailbox, row, None);
            let fields = message.fields(backend, &[], &order::FIELDS);
            self.matcher.work += READ_WORK + message.octets_read as usize;
            fields
        };
        match &mut self.results {
            Results::Numbers | Results::Extended(_) => {}
            Results::Sorted(keys, values) => values.push((order::sort_value(keys, row, header)?, number)),
            Results::Threads(_, members) => members.push(order::member(number, row, &header()?)),
        }
        self.found.push(row.uid..=row.uid);
        Ok(())
    }

    fn reply(&mut self, tag: &str, selected: &mut SelectedMailbox) -> Vec<u8> {
        let mut out = Vec::new();
        match &mut self.results {
            Results::Numbers => {
                put!(out, "* SEARCH");
                self.numbers(selected)
                    .iter()
                    .for_each(|number| put!(out, " ", number));
            }
            &mut Results::Extended(options) => return self.extended_reply(options, tag, selected),
            Results::Sorted(_, values) => {
                values.sort_unstable();
                put!(out, "* SORT");
                values.iter().for_each(|(_, number)| put!(out, " ", number));
            }
            Results::Threads(algorithm, members) => {
                let forest = match algorithm {
                    Algorithm::OrderedSubject => Forest::by_subject(members),
                    Algorithm::References => Forest::by_references(members),
                };
                untagged!(
                    out,
                    "THREAD{}{}",
                    if members.is_empty() { "" } else { " " },
                    forest.text()
                );
                return out;
            }
        }
        if let Some(modseq) = self.modseq(&self.found) {
            put!(out, " (MODSEQ ", modseq, ")");
        }
        put!(out, "\r\n");
        out
    }

    /// ESEARCH. Also saves the result.
    fn extended_reply(&self, options: ReturnOptions, tag: &str, selected: &mut SelectedMailbox) -> Vec<u8> {
        let ends = |set: &NumberSet| {
            [
                set.at(1).filter(|_| options.min),
                set.last().filter(|_| options.max),
            ]
        };
        let is_selective = options.min || options.max || options.partial.is_some();
        // `$` and MODSEQ are about the messages that the reply is about.
        let returned = if options.all || options.count || !is_selective {
            self.found.clone()
        } else {
            let page = options
                .partial
                .map(|range| range.of(&self.found))
                .unwrap_or_default();
            let ends = ends(&self.found).into_iter().flatten();
            NumberSet::of_ranges(page.ranges().chain(ends.map(|uid| uid..=uid)))
        };
        let (modseq, numbers, mut out) = (self.modseq(&returned), self.numbers(selected), Vec::new());
        if options.save {
            selected.saved = Arc::new(returned);
        }
        if !(options.all || options.count || is_selective) {
            return out;
        }
        put!(
            out,
            "* ESEARCH (TAG \"",
            tag,
            "\")",
            if self.by_uid { " UID" } else { "" }
        );
        let ([min, max], count) = (ends(&numbers), options.count.then_some(numbers.len()));
        for (name, number) in [(" MIN ", min), (" MAX ", max), (" COUNT ", count)] {
            number.inspect(|number| put!(out, name, number));
        }
        if options.all && !numbers.is_empty() {
            put!(out, " ALL ", numbers.to_string());
        }
        if let Some(range) = options.partial {
            let (sign, page) = (
                if range.is_from_end { "-" } else { "" },
                range.of(&numbers).to_string(),
            );
            put!(out, " PARTIAL (", sign, range.first, ":", sign, range.last, " ");
            put!(out, if page.is_empty() { "NIL" } else { &page }, ")");
        }
        if let Some(modseq) = modseq {
            put!(out, " MODSEQ ", modseq);
        }
        put!(out, "\r\n");
        out
    }

    fn numbers(&self, selected: &SelectedMailbox) -> NumberSet {
        match self.by_uid {
            true => self.found.clone(),
            false => selected.uids.positions(&self.found),
        }
    }

    /// The highest MODSEQ of these messages, if the client has searched by it. RFC 7162 §3.1.5
    fn modseq(&self, uids: &NumberSet) -> Option<u64> {
        let rows = self.matcher.criteria.has_modseq.then(|| self.view.rows(uids))?;
        rows.map(|row| row.modseq).max()
    }
}
