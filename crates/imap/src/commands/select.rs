//! SELECT, EXAMINE and UNSELECT. RFC 9051 §6.3.2, RFC 7162 §3.2.5

use std::sync::Arc;

use message::mailbox::Rights;

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{ImapError, Result, bad},
    numbers::NumberSet,
    parser::Parser,
    selected::SelectedMailbox,
    session::QueuedReply,
    string::untagged,
};

/// Without any of these rights a mailbox is read-only. RFC 4314 §5.2
const WRITE_RIGHTS: Rights = Rights::INSERT
    .with(Rights::EXPUNGE)
    .with(Rights::SEEN)
    .with(Rights::WRITE)
    .with(Rights::DELETE_MESSAGES);

/// The QRESYNC parameter of SELECT: the state of the mailbox that the client has cached. RFC 7162 §3.2.5
struct Qresync {
    uid_validity: u32,
    modseq: u64,
    uids: NumberSet,
}

pub(super) async fn select(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    is_examine: bool,
) -> Completion {
    cx.session.require_authenticated()?;
    let name = args.space()?.text()?;
    let mut condstore = false;
    let mut qresync = None;
    args.options(|option, args| {
        match option {
            "CONDSTORE" => condstore = true,
            "QRESYNC" if cx.session.enabled.qresync => qresync = Some(parse_qresync(args)?),
            "QRESYNC" => return Err(bad("QRESYNC is not enabled")),
            _ => return Err(bad("unknown option")),
        }
        Ok(())
    })?;
    args.end()?;

    // The previous mailbox is closed even if this command fails. RFC 9051 §6.3.2
    if cx.session.selected.take().is_some() {
        untagged!(cx.out, "OK [CLOSED] the previous mailbox is closed");
    }
    if cx.session.has_crashed {
        return Err(ImapError::Crashed);
    }

    cx.backend.catch_up().await?;
    cx.session.enabled.condstore |= condstore;
    open_mailbox(cx, &name, is_examine, qresync).inspect_err(|_| cx.session.selected = None)
}

fn parse_qresync(args: &mut Parser<'_>) -> Result<Qresync> {
    let uid_validity = args.require(" (")?.positive()?;
    let modseq = args.space()?.number()?;
    let uids = if !args.is_at(" (") && args.accept(" ") {
        args.sequence_set()?.numbers(u32::MAX)
    } else {
        NumberSet::of_ranges(std::iter::once(1..=u32::MAX))
    };
    // Skip the optional pairs of sequence numbers and UIDs, which only help servers that do not record expunges.
    if args.accept(" ") {
        args.list(Parser::sequence_set)?;
    }
    args.require(")")?;
    Ok(Qresync {
        uid_validity,
        modseq,
        uids,
    })
}

/// Selects the mailbox, and writes the untagged replies that describe it. With QRESYNC, also queues the changes that the client
/// has missed.
fn open_mailbox(
    cx: &mut CommandContext<'_>,
    name: &str,
    is_examine: bool,
    qresync: Option<Qresync>,
) -> Completion {
    let found = cx.namespace()?.find(name, Rights::READ)?;
    let mailbox = found.info.mailbox;
    let is_read_only = is_examine || !found.rights.has_any(WRITE_RIGHTS);
    cx.session.selected = Some(SelectedMailbox {
        mailbox,
        is_read_only,
        uids: Arc::default(),
        uid_next: 0,
        modseq: 0,
        expunge_modseq: 0,
        known_flags: None,
        keywords: None,
        recent: Arc::default(),
        saved: Arc::default(),
    });

    let view = cx.selected_view()?;
    cx.backend.note_selection(mailbox);
    cx.report_new_messages(&view)?;
    let counters = view.counters;
    let selected = cx.session.require_selected()?;
    selected.modseq = counters.modseq;
    selected.expunge_modseq = counters.modseq;

    if cx.session.enabled.rev2 {
        let name = cx.namespace()?.encode(&found.name);
        let separator = cx.namespace()?.separator();
        untagged!(
            cx.out,
            "LIST ({}) {separator} {name}",
            found.special_use.unwrap_or_default()
        );
    } else if counters.unseen > 0
        && let Some(index) = view.range(1..=u32::MAX).position(|row| row.flags.unseen())
    {
        untagged!(cx.out, "OK [UNSEEN {}] first unseen message", index + 1);
    }
    untagged!(
        cx.out,
        "OK [UIDVALIDITY {}] UIDs are valid",
        counters.uid_validity
    );
    untagged!(cx.out, "OK [UIDNEXT {}] next UID", counters.uid_next);
    untagged!(cx.out, "OK [HIGHESTMODSEQ {}] highest MODSEQ", counters.modseq);
    untagged!(cx.out, "OK [MAILBOXID (F{})] mailbox id", mailbox.id);

    if let Some(known) = qresync.filter(|known| known.uid_validity == counters.uid_validity) {
        cx.report_vanished(&known.uids, known.modseq)?;
        let changed: NumberSet = view.changed_since(known.modseq).map(|row| row.uid).collect();
        let replies = cx.fetch_replies(
            &view,
            changed.intersection(&known.uids),
            cx.flag_report_items(true),
        )?;
        cx.session.replies.push_back(QueuedReply::Unsolicited(replies));
    }

    let text = if is_read_only {
        "[READ-ONLY] completed"
    } else {
        "[READ-WRITE] completed"
    };
    Ok(text.into())
}

pub(super) fn unselect(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;
    args.end()?;

    cx.session.selected = None;
    COMPLETED
}
