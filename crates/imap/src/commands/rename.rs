//! The command RENAME, which renames a mailbox together with its children. RFC 9051 §6.3.6

use message::mailbox::Rights;

use super::{copy::RIGHTS_TO_REMOVE, create::NewName};
use crate::{
    backend::{CopyRequest, ListChange},
    context::{COMPLETED, CommandContext, Completion},
    failure::no,
    parser::Parser,
};

pub(super) async fn rename(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let old = args.space()?.text()?;
    let new = args.space()?.text()?;
    args.end()?;

    let (owner, from) = namespace.split_owner_and_name(&old)?;

    // Look the mailbox up only if it belongs to another user. The owner may also rename a name that is not a mailbox itself, but only
    // the parent of some.
    if owner != namespace.user {
        namespace.find(&old, Rights::DELETE_MAILBOX)?;
    }
    let new = NewName::check(namespace, &new)?;
    if new.owner != owner {
        return Err(no("[CANNOT] a mailbox cannot be moved to another user"));
    }

    if from.is_inbox() {
        // Renaming INBOX moves its messages to a new mailbox, and leaves INBOX empty. RFC 9051 §6.3.6

        let from = namespace
            .find(&old, RIGHTS_TO_REMOVE.with(Rights::READ))?
            .info
            .mailbox;
        let to = new.create(cx, None).await?;
        let view = cx.backend.view(from)?;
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
