//! Writes the queued replies, up to the output limit for one step, and finds what has changed in the selected mailbox.

use std::{collections::VecDeque, ops::RangeInclusive, sync::Arc};

use parking_lot::Mutex;

use crate::{
    commands::list,
    context::CommandContext,
    failure::{ImapError, Result},
    fetch::{FetchReplies, MAX_OUTPUT_BYTES_PER_TURN},
    numbers::NumberSet,
    query::Query,
    session::{AfterTurn, QueuedReply},
    string::{put, untagged},
};

/// The most ranges of UIDs in one VANISHED reply, which keeps its line under 8 KiB. RFC 7162 §4
const MAX_RANGES_PER_VANISHED_REPLY: usize = 350;

/// Writes queued untagged replies until the output reaches its size limit, and after the last of them the tagged reply. Returns
/// whether all are written.
pub(crate) fn write_queued_replies(cx: &mut CommandContext<'_>) -> bool {
    while let Some(mut reply) = cx.session.replies.pop_front() {
        let is_written = match &mut reply {
            QueuedReply::Changes { may_expunge } => {
                match report_changes(cx, *may_expunge) {
                    Ok(()) => {}
                    Err(ImapError::NoSuchMailbox) => cx.bye("the selected mailbox is no longer available"),
                    Err(error) => untagged!(cx.out, "{error}"),
                }
                Ok(true)
            }
            QueuedReply::Fetch(replies) => write_fetch(cx, replies),
            QueuedReply::Unsolicited(replies) => replies.write(cx.backend, &mut cx.out),
            QueuedReply::Query(query) => continue_query(cx, query).or_else(|error| fail_command(cx, error)),
            QueuedReply::List { replies, done } => {
                list::write_next_replies(cx, replies, done).or_else(|error| fail_command(cx, error))
            }
            QueuedReply::Encoded(rest) => {
                put!(cx.out, rest.split_to(rest.len().min(MAX_OUTPUT_BYTES_PER_TURN)));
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

            // A reply was partly sent and cannot be completed. Close the connection, because the client would take any further
            // output for a part of that reply.
            Err(_) => {
                cx.session.completion = None;
                cx.session.then = AfterTurn::Close;
                break;
            }
        }
    }

    cx.session.replies = VecDeque::new();
    match cx.session.completion.take() {
        Some(Ok(text)) => put!(cx.out, cx.session.tag, " OK ", text, "\r\n"),
        Some(Err(error)) => put!(cx.out, cx.session.tag, " ", error.to_string(), "\r\n"),
        None => {}
    }
    true
}

/// Runs the next step of a search, and returns whether the search has ended. If so, its reply is queued.
fn continue_query(cx: &mut CommandContext<'_>, query: &Mutex<Query>) -> Result<bool> {
    // Do not continue a search after a crash, because the panic may have left its state inconsistent.
    if cx.session.has_crashed {
        return Err(ImapError::Crashed);
    }

    let mut query = query.lock();
    let tag = cx.session.tag.clone();
    let selected = cx.session.require_selected()?;
    let Some(reply) = query.examine_next_messages(&tag, selected, cx.backend, &mut cx.out)? else {
        return Ok(false);
    };
    cx.session.replies.push_front(QueuedReply::Encoded(reply.into()));
    Ok(true)
}

/// Ends the current command with an error, between two of its replies.
fn fail_command(cx: &mut CommandContext<'_>, error: ImapError) -> Result<bool> {
    cx.session.completion = Some(Err(error));
    Ok(true)
}

fn write_fetch(cx: &mut CommandContext<'_>, replies: &mut FetchReplies) -> Result<bool> {
    if cx.session.has_crashed {
        // After a crash, finish only the message whose reply has begun. Skip the others, because the next message may have caused
        // the crash.
        replies.uids = Arc::default();
        replies.failure = Some(ImapError::Crashed);
    }
    let is_written = replies.write(cx.backend, &mut cx.out)?;
    if let Some(error) = replies.failure.take() {
        cx.session.completion = Some(Err(error));
        cx.session.require_selected()?.known_flags = None;
    }
    Ok(is_written)
}

fn write_expunged(numbers: &mut Vec<RangeInclusive<u32>>, out: &mut Vec<u8>) -> bool {
    while let Some(range) = numbers
        .last_mut()
        .filter(|_| out.len() < MAX_OUTPUT_BYTES_PER_TURN)
    {
        match range.next_back() {
            Some(number) => put!(*out, "* ", number, " EXPUNGE\r\n"),
            None => drop(numbers.pop()),
        }
    }
    numbers.is_empty()
}

fn write_vanished(uids: &mut Vec<RangeInclusive<u32>>, is_earlier: bool, out: &mut Vec<u8>) -> bool {
    while !uids.is_empty() && out.len() < MAX_OUTPUT_BYTES_PER_TURN {
        let line =
            NumberSet::of_ranges(uids.drain(uids.len().saturating_sub(MAX_RANGES_PER_VANISHED_REPLY)..));
        untagged!(
            *out,
            "VANISHED {}{line}",
            if is_earlier { "(EARLIER) " } else { "" }
        );
    }
    uids.is_empty()
}

/// Compares the client's knowledge with the selected mailbox, and reports new messages, changed flags and expunges. Expunges come
/// last, so that the sequence numbers in the other replies stay valid.
fn report_changes(cx: &mut CommandContext<'_>, may_expunge: bool) -> Result<()> {
    let view = cx.selected_view()?;
    let modseq = view.counters.modseq;
    let is_qresync = cx.session.enabled.qresync;
    let selected = cx.session.require_selected()?;
    let (known, known_modseq) = selected.known_flags.take().unwrap_or_default();
    if selected.expunge_modseq == modseq {
        return Ok(());
    }

    let changed = view
        .changed_since(selected.modseq)
        .take_while(|row| row.uid < selected.uid_next);
    let changed = changed.filter(|row| row.modseq > known_modseq || !known.contains(row.uid));
    let changed: NumberSet = changed.map(|row| row.uid).collect();

    cx.report_new_messages(&view)?;
    let wanted = cx.session.selected_events();
    if !changed.is_empty() && wanted.is_none_or(|wanted| wanted.flags) {
        let replies = cx.fetch_replies(&view, changed, cx.flag_report_items(true))?;
        cx.session.replies.push_back(QueuedReply::Unsolicited(replies));
    }

    let selected = cx.session.require_selected()?;
    selected.modseq = modseq;
    let has_expunged = selected.uids.len() > view.uids().len();
    if has_expunged && !may_expunge {
        // The expunges cannot be reported now, so tell a QRESYNC client the last MODSEQ without pending expunges. If it
        // resynchronised from a later MODSEQ, it would never learn of them. RFC 7162 §3.2
        let code = format!("[HIGHESTMODSEQ {}]", selected.expunge_modseq);
        match &mut cx.session.completion {
            _ if !is_qresync => {}
            Some(Ok(text)) if !text.starts_with("[MODIFIED") => *text = format!("{code} completed").into(),
            _ => untagged!(cx.out, "OK {code} expunges are pending"),
        }
        return Ok(());
    }

    selected.expunge_modseq = modseq;
    let before = std::mem::replace(&mut selected.uids, Arc::clone(view.uids()));
    if has_expunged {
        let expunged = before.without(view.uids());
        cx.session.replies.push_back(if is_qresync {
            QueuedReply::Vanished {
                uids: expunged.ranges().collect(),
                is_earlier: false,
            }
        } else {
            QueuedReply::Expunged(before.positions(&expunged).ranges().collect())
        });
    }
    Ok(())
}
