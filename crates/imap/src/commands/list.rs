//! LIST with its options, its older forms LSUB and XLIST, and NAMESPACE. RFC 9051 §6.3.9, §6.3.10, RFC 6154

use std::sync::Arc;

use super::status;
use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{ImapError, Result},
    list::{ListCommand, ListReplies, ListRequest},
    namespace::{OTHER_USERS, PUBLIC_FOLDERS},
    parser::Parser,
    session::QueuedReply,
    string::untagged,
};

/// Names that are matched and written in one turn.
const BATCH: usize = 128;

pub(super) fn list(cx: &mut CommandContext<'_>, args: &mut Parser<'_>, command: ListCommand) -> Completion {
    let namespace = cx.namespace()?;
    let mut request = ListRequest::parse(args, command)?;
    if request.patterns.is_empty() && !request.is_extended && command != ListCommand::Lsub {
        untagged!(cx.out, r#"{} (\Noselect) "/" """#, request.name());
        return COMPLETED;
    }
    request.is_extended |= cx.session.enabled.rev2 && command == ListCommand::List;
    let replies = Arc::new(ListReplies::new(request, &namespace)?);
    cx.session
        .replies
        .push_back(QueuedReply::List { replies, done: 0 });
    COMPLETED
}

/// Writes the replies for the next names after `done`, and returns whether that was all.
pub(crate) fn write(cx: &mut CommandContext<'_>, replies: &ListReplies, done: &mut usize) -> Result<bool> {
    if cx.session.has_crashed {
        return Err(ImapError::Crashed);
    }
    for entry in replies.entries.iter().skip(*done).take(BATCH) {
        let Some((line, mailbox)) = replies.reply(&cx.namespace()?, entry) else {
            continue;
        };
        untagged!(cx.out, "{line}");
        match mailbox.map(|mailbox| status::write(cx, mailbox, &replies.request.status)) {
            None | Some(Err(ImapError::NoSuchMailbox)) => {}
            Some(written) => written?,
        }
    }
    *done += BATCH;
    Ok(*done >= replies.entries.len())
}

pub(super) fn namespace(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.authenticated()?;
    args.end()?;
    let public = match cx.backend.public_owner() {
        Some(_) => format!(r#"(("{PUBLIC_FOLDERS}/" "/"))"#),
        None => "NIL".to_owned(),
    };
    untagged!(
        cx.out,
        r#"NAMESPACE (("" "/")) (("{OTHER_USERS}/" "/")) {public}"#
    );
    COMPLETED
}
