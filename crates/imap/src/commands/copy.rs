//! COPY and MOVE. RFC 9051 §6.4.7, §6.4.8

use message::mailbox::Rights;

use super::expunge;
use crate::{
    backend::{CopiedUids, CopyRequest},
    context::{COMPLETED, CommandContext, Completion},
    failure::ImapError,
    namespace::require_rights,
    parser::Parser,
    string::untagged,
};

/// The rights to take a message out of a mailbox. RFC 6851 §4.2
pub(super) const RIGHTS_TO_REMOVE: Rights = Rights::DELETE_MESSAGES.with(Rights::EXPUNGE);

pub(super) async fn copy(cx: &mut CommandContext<'_>, args: &mut Parser<'_>, is_move: bool) -> Completion {
    let from = cx.session.require_selected()?.mailbox;
    let set = args.space()?.sequence_set()?;
    let name = args.space()?.text()?;
    args.end()?;

    let uids = cx.resolve_to_uids(&set)?;
    require_rights(
        cx.selected_rights()?,
        if is_move { RIGHTS_TO_REMOVE } else { Rights::READ },
    )?;
    let to = cx
        .namespace()?
        .find(&name, Rights::INSERT)
        .map_err(ImapError::suggest_create)?;
    // Fail if a sequence number names a message that another session has expunged (RFC 2180 §4.4.1). Skip this check after a
    // crash, because this command itself may have moved the messages.
    if !cx.by_uid && !cx.session.has_crashed && cx.selected_view()?.uids().intersection(&uids) != uids {
        return Err(ImapError::Expunged);
    }

    let request = CopyRequest {
        from,
        to: to.info.mailbox,
        rights: to.rights,
        is_move,
    };
    let CopiedUids {
        uid_validity,
        originals,
        copies,
    } = cx.backend.copy(request, &uids).await?;

    // Omit COPYUID if the user cannot read the destination, because the UIDs would reveal something about that mailbox.
    // RFC 4315 §6
    if copies.is_empty() || !to.rights.has(Rights::READ) {
        return COMPLETED;
    }

    let code = format!("[COPYUID {uid_validity} {originals} {copies}]");
    if is_move {
        untagged!(cx.out, "OK {code} moved");
        return expunge::complete_after_removal(cx);
    }
    Ok(format!("{code} completed").into())
}
