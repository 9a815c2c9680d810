//! RENAME. RFC 9051 §6.3.6

use message::mailbox::Rights;

use super::{copy::REMOVING, create::NewName};
use crate::{
    backend::{CopyRequest, ListChange},
    context::{COMPLETED, CommandContext, Completion},
    failure::no,
    parser::Parser,
};

pub(super) async fn rename(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let (old, new) = (args.space()?.text()?, args.space()?.text()?);
    args.end()?;

    let (owner, from) = namespace.locate(&old)?;
    // The owner may also rename a level that only has children.
    if owner != namespace.user {
        namespace.find(&old, Rights::DELETE_MAILBOX)?;
    }
    let new = NewName::check(namespace, &new)?;
    if new.owner != owner {
        return Err(no("[CANNOT] a mailbox cannot be moved to another user"));
    }
    if from.is_inbox() {
        // The INBOX stays, and its messages move.
        let from = namespace.find(&old, REMOVING.with(Rights::READ))?.info.mailbox;
        let (to, view) = (new.create(cx, None).await?, cx.backend.view(from)?);
        cx.backend
            .copy(
                CopyRequest {
                    from,
                    to,
                    rights: Rights::ALL,
                    is_move: true,
                },
                view.uids(),
            )
            .await?;
        return COMPLETED;
    }
    if new.name.is_below(&from) {
        return Err(no("[CANNOT] a mailbox cannot be moved into itself"));
    }
    cx.backend
        .change(ListChange::Rename {
            owner,
            from,
            to: new.name.clone(),
        })
        .await?;
    new.create_parents(cx).await;
    COMPLETED
}
