//! The command DELETE. The children of a deleted mailbox stay, and its name is then listed as `\Noselect`. RFC 9051 §6.3.5

use message::mailbox::Rights;

use crate::{
    backend::ListChange,
    context::{COMPLETED, CommandContext, Completion},
    parser::Parser,
    string::untagged,
};

pub(super) async fn delete(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    let name = args.space()?.text()?;
    args.end()?;

    let info = namespace.find(&name, Rights::DELETE_MAILBOX)?.info;
    let mailbox = info.mailbox;
    cx.backend.change(ListChange::Delete(info)).await?;
    if cx
        .session
        .selected
        .take_if(|selected| selected.mailbox == mailbox)
        .is_some()
    {
        untagged!(cx.out, "OK [CLOSED] the selected mailbox is deleted");
    }
    COMPLETED
}
