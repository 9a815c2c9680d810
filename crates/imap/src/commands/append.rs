//! APPEND with one or several messages, and REPLACE. RFC 9051 §6.3.12, RFC 3502, RFC 8508
//!
//! The command runs when its first message is announced. Messages stream to the backend, and are committed together at the end.

use message::mailbox::{Flags, Rights};

use super::copy::REMOVING;
use crate::{
    backend::MailboxRef,
    context::{COMPLETED, CommandContext, Completion},
    date,
    failure::{ImapError, Result, bad, no},
    flags,
    namespace::require,
    numbers::{NumberSet, SequenceSet},
    parser::Parser,
    session::{Appending, Expecting},
    string::{put, untagged},
};

/// Whether a command that ends with the announcement of a literal is one of these, and complete up to its mailbox.
pub(crate) fn is_before_message(text: &[u8]) -> bool {
    let parse = |args: &mut Parser<'_>| -> Result<()> {
        args.tag()?;
        if !args.accept(" APPEND") {
            args.accept(" UID");
            args.require(" REPLACE ")?.sequence_set()?;
        }
        args.space()?.astring().map(drop)
    };
    parse(&mut Parser::new(text)).is_ok()
}

pub(super) fn append(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.authenticated()?;
    begin(cx, args, None)
}

pub(super) fn replace(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let mailbox = cx.session.selected()?.mailbox;
    let number = (!args.space()?.accept("*"))
        .then(|| args.positive())
        .transpose()?;
    require(cx.rights()?, REMOVING)?;
    let uid = cx.messages(&SequenceSet::Ranges(vec![[number; 2]]))?.last();
    // After a crash, this command itself may have removed the message.
    let uid = uid.or(number.filter(|_| cx.by_uid && cx.session.has_crashed));
    begin(cx, args, Some((mailbox, uid.ok_or(no("no such message"))?)))
}

fn begin(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    replaced: Option<(MailboxRef, u32)>,
) -> Completion {
    let name = args.space()?.text()?;
    let to = cx
        .namespace()?
        .find(&name, Rights::INSERT)
        .map_err(ImapError::suggest_create)?;
    let appending = Appending {
        to: to.info.mailbox,
        rights: to.rights,
        replaced,
        messages: 0,
        is_utf8: false,
        is_binary: false,
        failure: None,
    };
    before_message(cx, args, Box::new(appending))
}

fn before_message(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    mut appending: Box<Appending>,
) -> Completion {
    let flags = if args.is_at(" (") {
        flags::parse(args.space()?)?
    } else {
        Flags::default()
    };
    let date = args
        .is_at(" \"")
        .then(|| date::parse_date_time(&args.space()?.text()?).ok_or(bad("invalid date")));
    let date = date.transpose()?;
    // IMAPClient for Python sends two spaces between messages.
    args.space()?.accept(" ");
    appending.is_utf8 = args.accept("UTF8 (");
    appending.is_binary = args.accept("~");
    let (size, is_synchronizing) = args.literal_size()?;
    if !args.rest().is_empty() {
        return Err(bad("expected the end of the line"));
    }
    if size == 0 {
        return Err(no("the message is empty"));
    }
    if size > cx.session.settings.max_message {
        return Err(no("[TOOBIG] the message is too large"));
    }
    cx.backend
        .begin_upload(size, flags::allowed(&flags, appending.rights), date)?;
    if is_synchronizing {
        put!(cx.out, "+ ready\r\n");
    }
    appending.messages += 1;
    cx.session.reader.stream(size);
    cx.session.expecting = Expecting::RestOfAppend(appending);
    COMPLETED
}

/// Handles a part of a message.
pub(crate) async fn receive(cx: &mut CommandContext<'_>, octets: &[u8]) {
    if let Expecting::RestOfAppend(appending) = &mut cx.session.expecting
        && appending.failure.is_none()
    {
        // RFC 3516 §4.4. Clients without BINARY could not read such a part.
        appending.failure = match appending.is_binary && octets.contains(&0) {
            true => Some(no("[UNKNOWN-CTE] binary parts must be encoded")),
            false => cx.backend.upload(octets).await.err(),
        };
    }
}

/// Handles the line after a message: another message, or the end.
pub(crate) async fn after_message(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    appending: Box<Appending>,
) -> Completion {
    if let Some(why) = appending.failure {
        return Err(why);
    }
    if appending.is_utf8 {
        args.require(")")?;
    }
    if args.end().is_err() && appending.replaced.is_none() {
        return before_message(cx, args, appending);
    }
    args.end()?;
    let Appending {
        to,
        replaced,
        messages,
        ..
    } = *appending;
    // They may have been withdrawn during the upload.
    let rights = cx.namespace()?.rights(to)?;
    require(rights, Rights::INSERT)?;
    if replaced.is_some() {
        require(cx.rights()?, REMOVING)?;
    }
    let (uid_validity, first) = cx
        .backend
        .append(to, messages, replaced)
        .await
        .map_err(ImapError::suggest_create)?;
    if !rights.has(Rights::READ) {
        return COMPLETED;
    }
    let code = format!(
        "[APPENDUID {uid_validity} {}]",
        NumberSet::of_ranges([first..=first + (messages - 1)])
    );
    if replaced.is_some() {
        untagged!(cx.out, "OK {code} stored");
        return COMPLETED;
    }
    Ok(format!("{code} completed").into())
}
