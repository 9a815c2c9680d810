//! LIST with its options, its older forms LSUB and XLIST, and NAMESPACE. RFC 9051 §6.3.9, §6.3.10, RFC 6154

use std::sync::Arc;

use super::status;
use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{ImapError, Result},
    list::{ListCommand, ListReplies, ListRequest},
    namespace::Namespace,
    parser::Parser,
    session::QueuedReply,
    string::untagged,
};

/// How many mailbox names LIST matches and writes before it pauses, so that the output can be sent.
const MAX_NAMES_BEFORE_PAUSE: usize = 128;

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

/// Writes the LIST replies for the next batch of names, starting at index `done`. Returns whether all names are written.
pub(crate) fn write_next_replies(
    cx: &mut CommandContext<'_>,
    replies: &ListReplies,
    done: &mut usize,
) -> Result<bool> {
    if cx.session.has_crashed {
        return Err(ImapError::Crashed);
    }
    for entry in replies.entries.iter().skip(*done).take(MAX_NAMES_BEFORE_PAUSE) {
        let Some((line, mailbox)) = replies.reply(&cx.namespace()?, entry) else {
            continue;
        };
        untagged!(cx.out, "{line}");
        match mailbox.map(|mailbox| status::write_status_reply(cx, mailbox, &replies.request.status)) {
            None | Some(Err(ImapError::NoSuchMailbox)) => {}
            Some(written) => written?,
        }
    }

    *done += MAX_NAMES_BEFORE_PAUSE;
    Ok(*done >= replies.entries.len())
}

pub(super) fn namespace(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let namespace = cx.namespace()?;
    args.end()?;

    let naming = cx.backend.naming();
    let public = match cx.backend.public_owner() {
        Some(_) => format_namespace(namespace, &naming.public),
        None => "NIL".to_owned(),
    };

    let line = format!(
        "NAMESPACE {} {} {public}",
        format_namespace(namespace, &naming.personal),
        format_namespace(namespace, &naming.shared)
    );
    untagged!(cx.out, "{line}");
    COMPLETED
}

/// One entry of the NAMESPACE reply: a prefix and the hierarchy separator. RFC 2342 §5
fn format_namespace(namespace: Namespace<'_>, prefix: &str) -> String {
    let prefix = if prefix.is_empty() {
        String::new()
    } else {
        format!("{prefix}/")
    };

    // The grammar of NAMESPACE allows only strings, so a prefix that was encoded as an atom needs quotes.
    let encoded = namespace.encode_shown(&prefix);
    let quote = if encoded.starts_with(['"', '{']) { "" } else { "\"" };
    format!("(({quote}{encoded}{quote} {}))", namespace.separator())
}
