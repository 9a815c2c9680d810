//! EXPUNGE and CLOSE. RFC 9051 §6.4.1, §6.4.3, §6.4.9

use message::mailbox::Rights;

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::Result,
    namespace::require_rights,
    numbers::NumberSet,
    parser::Parser,
};

pub(super) async fn expunge(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;
    let set = if cx.by_uid {
        Some(args.space()?.sequence_set()?)
    } else {
        None
    };
    args.end()?;

    require_rights(cx.selected_rights()?, Rights::EXPUNGE)?;
    let uids = set.map(|set| cx.resolve_to_uids(&set)).transpose()?;
    remove_deleted(cx, uids).await?;
    complete_after_removal(cx)
}

/// The tagged reply to a command that has removed messages. With QRESYNC, it reports the new HIGHESTMODSEQ. RFC 7162 §3.2.7,
/// RFC 6851 §4.4
pub(super) fn complete_after_removal(cx: &mut CommandContext<'_>) -> Completion {
    if cx.session.enabled.qresync {
        Ok(format!(
            "[HIGHESTMODSEQ {}] completed",
            cx.selected_view()?.counters.modseq
        )
        .into())
    } else {
        COMPLETED
    }
}

pub(super) async fn close(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_selected()?;
    args.end()?;

    if cx.selected_rights()?.has(Rights::EXPUNGE) {
        remove_deleted(cx, None).await?;
    }
    cx.session.selected = None;

    COMPLETED
}

async fn remove_deleted(cx: &mut CommandContext<'_>, among: Option<NumberSet>) -> Result<()> {
    let mailbox = cx.session.require_selected()?.mailbox;
    let view = cx.selected_view()?;
    let deleted = view
        .rows(among.as_ref().unwrap_or(view.uids()))
        .filter(|row| row.flags.deleted());
    let deleted: NumberSet = deleted
        .take(view.counters.deleted as usize)
        .map(|row| row.uid)
        .collect();
    cx.backend.expunge(mailbox, &deleted).await
}
