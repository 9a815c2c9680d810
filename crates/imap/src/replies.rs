//! Writes the queued replies, as many as fit into a turn, and finds what has changed in the selected mailbox.

use std::{collections::VecDeque, ops::RangeInclusive, sync::Arc};

use parking_lot::Mutex;

use crate::{
    commands::list,
    context::CommandContext,
    failure::{ImapError, Result},
    fetch::{FetchReplies, TURN_OCTETS},
    numbers::NumberSet,
    query::Query,
    session::{AfterTurn, QueuedReply},
    string::{put, untagged},
};

/// Ranges of UIDs in one VANISHED reply, which then has less than 8 KiB. RFC 7162 §4
const VANISHED_RANGES: usize = 350;

/// Returns whether all replies are written.
pub(crate) fn write(cx: &mut CommandContext<'_>) -> bool {
    while let Some(mut reply) = cx.session.replies.pop_front() {
        let is_written = match &mut reply {
            QueuedReply::Changes { may_expunge } => {
                match report_changes(cx, *may_expunge) {
                    Ok(()) => {}
                    Err(ImapError::NoSuchMailbox) => cx.bye("the selected mailbox is no longer available"),
                    Err(why) => untagged!(cx.out, "{why}"),
                }
                Ok(true)
            }
            QueuedReply::Fetch(replies) => write_fetch(cx, replies),
            QueuedReply::Unsolicited(replies) => replies.write(cx.backend, &mut cx.out),
            QueuedReply::Query(query) => continue_query(cx, query).or_else(|why| fail(cx, why)),
            QueuedReply::List { replies, done } => {
                list::write(cx, replies, done).or_else(|why| fail(cx, why))
            }
            QueuedReply::Octets(rest) => {
                put!(cx.out, rest.split_to(rest.len().min(TURN_OCTETS)));
                Ok(rest.is_empty())
            }
            QueuedReply::Expunged(numbers) => Ok(write_expunged(numbers, &mut cx.out)),
            QueuedReply::Vanished { uids, is_earlier } => Ok(write_vanished(uids, *is_earlier, &mut cx.out)),
        };
        match is_written {
            Ok(true) => {}
            Ok(false) => {
                cx.session.replies.push_front(reply);
                return false;
            }
            // Anything that is sent now would be taken for a part of the message.
            Err(_) => {
                (cx.session.completion, cx.session.then) = (None, AfterTurn::Close);
                break;
            }
        }
    }
    cx.session.replies = VecDeque::new();
    match cx.session.completion.take() {
        Some(Ok(text)) => put!(cx.out, cx.session.tag, " OK ", text, "\r\n"),
        Some(Err(why)) => put!(cx.out, cx.session.tag, " ", why.to_string(), "\r\n"),
        None => {}
    }
    true
}

/// Returns whether the query has ended; then its reply is queued.
fn continue_query(cx: &mut CommandContext<'_>, query: &Mutex<Query>) -> Result<bool> {
    // A panic may have left the query half advanced.
    if cx.session.has_crashed {
        return Err(ImapError::Crashed);
    }

    let mut query = query.lock();
    let (tag, selected) = (cx.session.tag.clone(), cx.session.selected()?);
    let Some(reply) = query.step(&tag, selected, cx.backend, &mut cx.out)? else {
        return Ok(false);
    };
    cx.session.replies.push_front(QueuedReply::Octets(reply.into()));
    Ok(true)
}

/// Ends the current command with an error, between two of its replies.
fn fail(cx: &mut CommandContext<'_>, why: ImapError) -> Result<bool> {
    cx.session.completion = Some(Err(why));
    Ok(true)
}

fn write_fetch(cx: &mut CommandContext<'_>, replies: &mut FetchReplies) -> Result<bool> {
    if cx.session.has_crashed {
        // The current message is completed. The next one may be the cause.
        (replies.uids, replies.failure) = (Arc::default(), Some(ImapError::Crashed));
    }
    let is_written = replies.write(cx.backend, &mut cx.out)?;
    if let Some(why) = replies.failure.take() {
        cx.session.completion = Some(Err(why));
        cx.session.selected()?.known = None;
    }
    Ok(is_written)
}

fn write_expunged(numbers: &mut Vec<RangeInclusive<u32>>, out: &mut Vec<u8>) -> bool {
    while let Some(range) = numbers.last_mut().filter(|_| out.len() < TURN_OCTETS) {
        match range.next_back() {
            Some(number) => put!(*out, "* ", number, " EXPUNGE\r\n"),
            None => drop(numbers.pop()),
        }
    }
    numbers.is_empty()
}

fn write_vanished(uids: &mut Vec<RangeInclusive<u32>>, is_earlier: bool, out: &mut Vec<u8>) -> bool {
    while !uids.is_empty() && out.len() < TURN_OCTETS {
        let line = NumberSet::of_ranges(uids.drain(uids.len().saturating_sub(VANISHED_RANGES)..));
        untagged!(
            *out,
            "VANISHED {}{line}",
            if is_earlier { "(EARLIER) " } else { "" }
        );
    }
    uids.is_empty()
}

/// Compares what the client knows with the mailbox, and reports new messages, changed flags and expunges, in this order: so
/// all sequence numbers hold until the last step.
fn report_changes(cx: &mut CommandContext<'_>, may_expunge: bool) -> Result<()> {
    let view = cx.view()?;
    let (modseq, is_qresync) = (view.counters.modseq, cx.session.enabled.qresync);
    let selected = cx.session.selected()?;
    let (known, known_modseq) = selected.known.take().unwrap_or_default();
    if selected.complete_modseq == modseq {
        return Ok(());
    }
    let changed = view
        .changed_since(selected.modseq)
        .take_while(|row| row.uid < selected.uid_next);
    let changed = changed.filter(|row| row.modseq > known_modseq || !known.contains(row.uid));
    let changed: NumberSet = changed.map(|row| row.uid).collect();
    cx.report_new(&view)?;
    let wanted = cx.session.selected_events();
    if !changed.is_empty() && wanted.is_none_or(|wanted| wanted.flags) {
        let replies = cx.fetch(&view, changed, cx.flag_items(true))?;
        cx.session.replies.push_back(QueuedReply::Unsolicited(replies));
    }

    let selected = cx.session.selected()?;
    selected.modseq = modseq;
    let has_expunged = selected.uids.len() > view.uids().len();
    if has_expunged && !may_expunge {
        // RFC 7162 §3.2: a client that resynchronises from a later MODSEQ would never learn of the expunges.
        let code = format!("[HIGHESTMODSEQ {}]", selected.complete_modseq);
        match &mut cx.session.completion {
            _ if !is_qresync => {}
            Some(Ok(text)) if !text.starts_with("[MODIFIED") => *text = format!("{code} completed").into(),
            _ => untagged!(cx.out, "OK {code} expunges are pending"),
        }
        return Ok(());
    }
    selected.complete_modseq = modseq;
    let before = std::mem::replace(&mut selected.uids, Arc::clone(view.uids()));
    if has_expunged {
        let expunged = before.without(view.uids());
        cx.session.replies.push_back(match is_qresync {
            true => QueuedReply::Vanished {
                uids: expunged.ranges().collect(),
                is_earlier: false,
            },
            false => QueuedReply::Expunged(before.positions(&expunged).ranges().collect()),
        });
    }
    Ok(())
}
