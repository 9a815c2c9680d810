//! EXPUNGE and CLOSE. RFC 9051 §6.4.1, §6.4.3, §6.4.9

use message::mailbox::Rights;

use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::Result,
    namespace::require,
    numbers::NumberSet,
    parser::Parser,
};

pub(super) async fn expunge(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.selected()?;
    let set = cx.by_uid.then(|| args.space()?.sequence_set()).transpose()?;
    args.end()?;
    require(cx.rights()?, Rights::EXPUNGE)?;
    let uids = set.map(|set| cx.messages(&set)).transpose()?;
    remove_deleted(cx, uids).await?;
    completion(cx)
}

/// The end of a command that has removed messages. RFC 7162 §3.2.7, RFC 6851 §4.4
pub(super) fn completion(cx: &mut CommandContext<'_>) -> Completion {
    match cx.session.enabled.qresync {
        true => Ok(format!("[HIGHESTMODSEQ {}] completed", cx.view()?.counters.modseq).into()),
        false => COMPLETED,
    }
}

pub(super) async fn close(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.selected()?;
    args.end()?;
    if cx.rights()?.has(Rights::EXPUNGE) {
        remove_deleted(cx, None).await?;
    }
    cx.session.selected = None;
    COMPLETED
}

async fn remove_deleted(cx: &mut CommandContext<'_>, among: Option<NumberSet>) -> Result<()> {
    let (mailbox, view) = (cx.session.selected()?.mailbox, cx.view()?);
    let deleted = view
        .rows(among.as_ref().unwrap_or(view.uids()))
        .filter(|row| row.flags.deleted());
    let deleted: NumberSet = deleted
        .take(view.counters.deleted as usize)
        .map(|row| row.uid)
        .collect();
    cx.backend.expunge(mailbox, &deleted).await
}
