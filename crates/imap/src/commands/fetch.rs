//! FETCH, with the modifiers of CONDSTORE, QRESYNC and PARTIAL. RFC 9051 §6.4.5

use std::sync::Arc;

use message::mailbox::{FlagChange, Flags, Rights, SystemFlags};

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{Result, bad},
    fetch::item::FetchItem,
    numbers::{NumberSet, PartialRange},
    parser::Parser,
    session::QueuedReply,
};

pub(super) async fn fetch(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let mailbox = cx.session.require_selected()?.mailbox;
    let set = args.space()?.sequence_set()?;
    let mut items = FetchItem::parse_all(args.space()?)?;
    let Modifiers {
        changed_since,
        vanished,
        partial,
    } = parse_modifiers(args, cx.by_uid)?;
    args.end()?;

    if vanished && !(cx.by_uid && cx.session.enabled.qresync && changed_since.is_some()) {
        return Err(bad("VANISHED needs ENABLE QRESYNC, UID FETCH and CHANGEDSINCE"));
    }

    if cx.by_uid {
        items.push(FetchItem::Uid);
    }
    if changed_since.is_some() {
        items.push(FetchItem::ModSeq);
    }
    if items.contains(&FetchItem::ModSeq) {
        cx.enable_condstore();
    }

    // Find the messages that the command names, and narrow them by its modifiers.
    let mut view = cx.selected_view()?;
    if cx.by_uid {
        cx.report_new_messages(&view)?;
    }
    let named = if cx.by_uid {
        cx.session.require_selected()?.resolve(&set, true)
    } else {
        cx.resolve_to_uids(&set)?
    };
    let mut uids = view.uids().intersection(&named);
    let has_expunged = !cx.by_uid && uids.len() < named.len();
    if let Some(partial) = partial {
        uids = partial.select_page(&uids);
    }
    if let Some(modseq) = changed_since {
        uids = uids.intersection(&view.changed_since(modseq).map(|row| row.uid).collect());
        if vanished {
            // For VANISHED, `*` also covers UIDs above the last remaining message. RFC 7162 §3.2.6
            cx.report_vanished(&set.numbers(u32::MAX), modseq)?;
        }
    }

    // Fetching a body without PEEK sets `\Seen`, and the replies then include the new flags.
    if items.iter().any(FetchItem::sets_seen) && cx.selected_rights()?.has(Rights::SEEN) {
        let unseen: NumberSet = view
            .rows(&uids)
            .filter(|row| row.flags.unseen())
            .map(|row| row.uid)
            .collect();
        if !unseen.is_empty() {
            let seen = FlagChange::Add(Flags::new(SystemFlags::SEEN, []));

            // Ignore a temporary failure, so that mail stays readable on a full disk. The flags in the reply then show it as
            // unseen.
            if let Err(error) = cx.backend.change_flags(mailbox, &unseen, seen, None).await
                && !error.is_unavailable()
            {
                return Err(error);
            }
            view = cx.selected_view()?;
            items.extend(cx.flag_report_items(false));
        }
    }

    // Remember which messages' flags these FETCH replies report, so that the flags are not reported again at the end of the
    // command.
    let reports_flags = cx
        .flag_report_items(false)
        .iter()
        .all(|item| items.contains(item));
    let replies = cx.fetch_replies(&view, uids, FetchItem::sort_and_deduplicate(items))?;
    cx.session.require_selected()?.known_flags = if reports_flags {
        Some((Arc::clone(&replies.uids), view.counters.modseq))
    } else {
        None
    };
    cx.session.replies.push_back(QueuedReply::Fetch(replies));

    if has_expunged {
        Ok("[EXPUNGEISSUED] some of the messages no longer exist".into())
    } else {
        COMPLETED
    }
}

/// The optional modifiers after the items of FETCH.
#[derive(Default)]
struct Modifiers {
    /// CHANGEDSINCE: fetch only messages that have changed after this MODSEQ. RFC 7162 §3.1.4.1
    changed_since: Option<u64>,
    /// VANISHED: also report the messages that were expunged after `changed_since`. RFC 7162 §3.2.6
    vanished: bool,
    /// PARTIAL: fetch only this page of the messages. RFC 9394
    partial: Option<PartialRange>,
}

fn parse_modifiers(args: &mut Parser<'_>, by_uid: bool) -> Result<Modifiers> {
    let mut modifiers = Modifiers::default();
    args.options(|option, args| {
        match option {
            "CHANGEDSINCE" => modifiers.changed_since = Some(args.space()?.number()?),
            "VANISHED" => modifiers.vanished = true,
            "PARTIAL" if by_uid => modifiers.partial = Some(args.space()?.partial_range()?),
            _ => return Err(bad("unknown modifier")),
        }
        Ok(())
    })?;
    Ok(modifiers)
}
