//! What SEARCH, SORT and THREAD share: messages are examined in as many turns as it takes, and then the reply is made.

mod criteria;
mod forest;
pub(crate) mod matcher;
pub(crate) mod order;

use std::{
    mem,
    sync::{Arc, Mutex},
};

use self::{
    criteria::Criteria,
    forest::{Forest, Member},
    matcher::Matcher,
    order::SortKey,
};
use crate::{
    backend::Backend,
    context::{COMPLETED, CommandContext, Completion},
    failure::{ImapError, Result},
    fetch::content::OpenMessage,
    numbers::{NumberSet, PartialRange},
    parser::Parser,
    session::{QueuedReply, SelectedMailbox},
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

/// Parses the search keys with which a command ends, and queues its work.
pub(crate) fn begin(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    charset: &[u8],
    results: Results,
) -> Completion {
    let view = cx.view()?;
    cx.report_new(&view)?;
    let criteria = Criteria::parse(
        args.space()?,
        charset,
        cx.session.selected()?,
        &view,
        cx.backend.now(),
    )?;
    // RFC 7162 §3.2.10.2
    cx.may_expunge &= !criteria.has_sequence_numbers;
    if criteria.has_modseq {
        cx.enable_condstore();
    }
    let query = Query {
        view,
        matcher: Matcher::new(cx.session.selected()?.mailbox, criteria),
        by_uid: cx.by_uid,
        done: 0,
        turns: 0,
        found: NumberSet::default(),
        results,
    };
    cx.session
        .replies
        .push_back(QueuedReply::Query(Arc::new(Mutex::new(query))));
    COMPLETED
}

/// Does the work of one turn. Returns whether that was all; then the reply is queued.
pub(crate) fn step(cx: &mut CommandContext<'_>, query: &Mutex<Query>) -> Result<bool> {
    let query = query.lock().ok().filter(|_| !cx.session.has_crashed);
    let mut query = query.ok_or(ImapError::Crashed)?;
    let (tag, selected) = (cx.session.tag.clone(), cx.session.selected()?);
    let (view, mut work) = (Arc::clone(&query.view), 0);
    let (first, last) = query.matcher.criteria.bounds;
    for row in view.range(first.max(query.done.saturating_add(1))..=last) {
        if work >= TURN_WORK {
            query.turns += 1;
            if query.turns % PROGRESS_TURNS == 0 {
                untagged!(cx.out, "OK still searching");
            }
            return Ok(false);
        }
        match query.examine(row, selected, cx.backend) {
            Ok(()) | Err(ImapError::Expunged) => query.done = row.uid,
            Err(why) => return Err(why),
        }
        work += mem::take(&mut query.matcher.work);
    }
    let reply = query.reply(&tag, selected);
    cx.session.replies.push_front(QueuedReply::Octets(reply.into()));
    Ok(true)
}

impl Query {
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
