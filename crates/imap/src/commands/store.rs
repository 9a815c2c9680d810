//! The command STORE, which changes flags, including its conditional form with UNCHANGEDSINCE. RFC 9051 §6.4.6, RFC 7162 §3.1.3

use std::sync::Arc;

use message::mailbox::{FlagChange, Flags, Rights};

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{Result, bad, no},
    fetch::item::FetchItem,
    flags,
    numbers::NumberSet,
    parser::Parser,
    session::QueuedReply,
    view::{MailboxView, MessageRow},
};

pub(super) async fn store(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;

    let set = args.space()?.sequence_set()?;
    let mut unchanged_since = None;
    args.options(|option, args| {
        if option != "UNCHANGEDSINCE" {
            return Err(bad("unknown modifier"));
        }
        unchanged_since = Some(args.space()?.number()?);
        Ok(())
    })?;
    let item = args.space()?.word()?;
    let is_silent = item.ends_with(".SILENT");
    let kind = match item.strip_suffix(".SILENT").unwrap_or(&item) {
        "FLAGS" => FlagChange::Replace,
        "+FLAGS" => FlagChange::Add,
        "-FLAGS" => FlagChange::Remove,
        _ => return Err(bad("expected FLAGS, +FLAGS or -FLAGS")),
    };
    let change = kind(flags::parse(args.space()?)?);
    args.end()?;

    if unchanged_since.is_some() {
        cx.enable_condstore();
    }

    let uids = cx.resolve_to_uids(&set)?;
    let before = cx.selected_view()?;
    let modified = commit_flag_change(cx, &before, &uids, &change, unchanged_since).await?;
    let after = cx.selected_view()?;

    let mut reported = uids.without(&modified);
    let mut items = cx.flag_report_items(cx.by_uid);
    let selected = cx.session.require_selected()?;
    if is_silent {
        // Even with .SILENT, the client must be told a message's flags if another session has changed them too. So a message counts as
        // known to the client only if it has exactly the flags that this STORE predicts. The others are reported at the end of the
        // command.
        let is_expected = |old: &&MessageRow| {
            let expected = apply_change(&before.flags(old), &change);
            old.modseq <= selected.modseq
                && after.row(old.uid).is_some_and(|new| after.flags(new) == expected)
        };
        reported = before
            .rows(&reported)
            .filter(is_expected)
            .map(|row| row.uid)
            .collect();
        items.retain(|item| *item != FetchItem::Flags);
    }
    selected.known_flags = Some((Arc::new(reported.clone()), after.counters.modseq));

    // The response code MODIFIED uses UIDs or sequence numbers, whichever the command has used.
    let modified = if cx.by_uid {
        modified
    } else {
        selected.uids.positions(&modified)
    };
    if !is_silent || cx.session.enabled.condstore {
        let replies = cx.fetch_replies(&after, reported, items)?;
        cx.session.replies.push_back(QueuedReply::Unsolicited(replies));
    }

    if modified.is_empty() {
        COMPLETED
    } else {
        Ok(format!("[MODIFIED {modified}] some messages had changed").into())
    }
}

/// Commits the part of a flag change that the user's rights allow (RFC 4314 §4). Returns the UIDs that failed UNCHANGEDSINCE.
async fn commit_flag_change(
    cx: &mut CommandContext<'_>,
    view: &MailboxView,
    uids: &NumberSet,
    change: &FlagChange,
    unchanged_since: Option<u64>,
) -> Result<NumberSet> {
    let mailbox = cx.session.require_selected()?.mailbox;
    let rights = cx.selected_rights()?;

    let (first, second) = match change {
        FlagChange::Add(flags) => (FlagChange::Add(permitted_flags(flags, rights)?), None),
        FlagChange::Remove(flags) => (FlagChange::Remove(permitted_flags(flags, rights)?), None),
        FlagChange::Replace(_)
            if permitted_flags(&flags::system_flags_and_keywords(&[]), rights)?
                == flags::system_flags_and_keywords(&[]) =>
        {
            (change.clone(), None)
        }
        // Replacing the flags must keep those that the user may not change. So it takes two steps: add the given flags, and then
        // remove the other flags that the user may change.
        FlagChange::Replace(flags) => {
            let others = permitted_flags(&flags::system_flags_and_keywords(view.keywords.all()), rights)?
                .without(flags);
            let added = flags::allowed(flags, rights);
            (FlagChange::Add(added), Some(FlagChange::Remove(others)))
        }
    };

    let modified = cx
        .backend
        .change_flags(mailbox, uids, first, unchanged_since)
        .await?;
    if let Some(second) = second {
        cx.backend
            .change_flags(mailbox, &uids.without(&modified), second, None)
            .await?;
    }
    Ok(modified)
}

/// The subset of `flags` that these rights allow to change. Fails only if `flags` is not empty and none of them may be changed.
fn permitted_flags(flags: &Flags, rights: Rights) -> Result<Flags> {
    let allowed = flags::allowed(flags, rights);
    if allowed == Flags::default() && allowed != *flags {
        return Err(no("[NOPERM] these flags are read-only"));
    }
    Ok(allowed)
}

/// The flags that a message has after a change.
fn apply_change(old: &Flags, change: &FlagChange) -> Flags {
    match change {
        FlagChange::Add(flags) => old.with(flags),
        FlagChange::Remove(flags) => old.without(flags),
        FlagChange::Replace(flags) => flags.clone(),
    }
}
