//! STORE, also conditional. RFC 9051 §6.4.6, RFC 7162 §3.1.3

use std::sync::Arc;

use message::mailbox::{FlagChange, Flags};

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
    cx.session.selected()?;
    let set = args.space()?.sequence_set()?;
    let mut unchanged_since = None;
    args.options(|option, args| match option {
        "UNCHANGEDSINCE" => args
            .space()?
            .number()
            .map(|modseq| unchanged_since = Some(modseq)),
        _ => Err(bad("unknown modifier")),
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

    let uids = cx.messages(&set)?;
    let before = cx.view()?;
    let modified = commit(cx, &before, &uids, &change, unchanged_since).await?;
    let after = cx.view()?;

    let (mut uids, mut items) = (uids.without(&modified), cx.flag_items(cx.by_uid));
    let selected = cx.session.selected()?;
    if is_silent {
        // The client is still told of flags that it cannot work out, because another session has changed them, too.
        let is_expected = |old: &&MessageRow| {
            let expected = changed(&before.flags(old), &change);
            old.modseq <= selected.modseq
                && after.row(old.uid).is_some_and(|new| after.flags(new) == expected)
        };
        uids = before
            .rows(&uids)
            .filter(is_expected)
            .map(|row| row.uid)
            .collect();
        items.retain(|item| *item != FetchItem::Flags);
    }
    selected.known = Some((Arc::new(uids.clone()), after.counters.modseq));
    let modified = if cx.by_uid {
        modified
    } else {
        selected.uids.positions(&modified)
    };
    if !is_silent || cx.session.enabled.condstore {
        let replies = cx.fetch(&after, uids, items)?;
        cx.session.replies.push_back(QueuedReply::Unsolicited(replies));
    }
    match modified.is_empty() {
        true => COMPLETED,
        false => Ok(format!("[MODIFIED {modified}] some messages had changed").into()),
    }
}

/// Changes those flags that the user may change (RFC 4314 §4). Returns the messages that failed the condition.
async fn commit(
    cx: &mut CommandContext<'_>,
    view: &MailboxView,
    uids: &NumberSet,
    change: &FlagChange,
    unchanged_since: Option<u64>,
) -> Result<NumberSet> {
    let (mailbox, rights) = (cx.session.selected()?.mailbox, cx.rights()?);
    let permitted = |flags: &Flags| match flags::allowed(flags, rights) {
        allowed if allowed == Flags::default() && allowed != *flags => {
            Err(no("[NOPERM] these flags are read-only"))
        }
        allowed => Ok(allowed),
    };
    let (first, second) = match change {
        FlagChange::Add(flags) => (FlagChange::Add(permitted(flags)?), None),
        FlagChange::Remove(flags) => (FlagChange::Remove(permitted(flags)?), None),
        FlagChange::Replace(_) if permitted(&flags::all(&[]))? == flags::all(&[]) => (change.clone(), None),
        FlagChange::Replace(flags) => {
            let others = permitted(&flags::all(view.keywords.all()))?.without(flags);
            (
                FlagChange::Add(flags::allowed(flags, rights)),
                Some(FlagChange::Remove(others)),
            )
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

fn changed(old: &Flags, change: &FlagChange) -> Flags {
    match change {
        FlagChange::Add(flags) => old.with(flags),
        FlagChange::Remove(flags) => old.without(flags),
        FlagChange::Replace(flags) => flags.clone(),
    }
}
