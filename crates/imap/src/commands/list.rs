//! LIST with its options, its older forms LSUB and XLIST, and NAMESPACE. RFC 9051 §6.3.9, §6.3.10, RFC 6154

use std::sync::Arc;

use super::status;
use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{ImapError, Result},
    list::{ListCommand, ListReplies, ListRequest},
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
        let separator = namespace.separator();
        untagged!(cx.out, r#"{} (\Noselect) {separator} """#, request.name());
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
    let namespace = cx.namespace()?;
    args.end()?;

    let naming = cx.backend.naming();
    let entry = |prefix: &str| {
        let prefix = if prefix.is_empty() {
            String::new()
        } else {
            format!("{prefix}/")
        };
        // NAMESPACE has strings, not atoms.
        let encoded = namespace.encode_shown(&prefix);
        let quote = if encoded.starts_with(['"', '{']) { "" } else { "\"" };
        format!("(({quote}{encoded}{quote} {}))", namespace.separator())
    };
    let public = match cx.backend.public_owner() {
        Some(_) => entry(&naming.public),
        None => "NIL".to_owned(),
    };

    let line = format!(
        "NAMESPACE {} {} {public}",
        entry(&naming.personal),
        entry(&naming.shared)
    );
    untagged!(cx.out, "{line}");
    COMPLETED
}
