//! APPEND and REPLACE, including MULTIAPPEND and CATENATE. RFC 9051 §6.3.12, RFC 3502, RFC 4469, RFC 8508
//!
//! The command runs when its first literal is announced. Messages stream to the backend, and are committed together at the end.

use std::sync::Arc;

use message::mailbox::{Flags, Rights};
use parking_lot::Mutex;

use super::copy::RIGHTS_TO_REMOVE;
use crate::{
    backend::MailboxRef,
    context::{COMPLETED, CommandContext, Completion},
    date,
    failure::{ImapError, Result, bad, no},
    fetch::url::UrlReader,
    flags,
    namespace::require_rights,
    numbers::{NumberSet, SequenceSet},
    parser::Parser,
    reader::Literal,
    repair::MessageRepair,
    session::{AppendInProgress, ExpectedLine},
    string::{put, untagged},
};

/// The most CATENATE URLs in one command.
const MAX_CATENATE_URLS: u32 = 256;

/// The next element that the parser of APPEND expects.
enum NextAppendElement {
    /// The optional flags and date with which a message begins.
    Message,
    /// A part of CATENATE: either `URL` or `TEXT`.
    Part,
    /// The input after a literal or a URL: a further part, a further message, or the end of the command.
    AfterPart,
    /// The content of the literal that the client has just announced.
    Literal,
    End,
}

/// If `text` is an APPEND or REPLACE command that is complete up to its mailbox name, returns the text after that name.
pub(crate) fn arguments_after_mailbox(text: &[u8]) -> Option<&[u8]> {
    let mut args = Parser::new(text);
    args.tag().ok()?;
    if !args.accept(" APPEND") {
        args.accept(" UID");
        args.require(" REPLACE ").ok()?.sequence_set().ok()?;
    }
    args.space().ok()?.astring().ok()?;
    Some(args.rest())
}

/// Whether the literal that is announced at the end of these arguments is a URL.
pub(crate) fn is_announced_literal_a_url(arguments: &[u8]) -> bool {
    let mut words = arguments.rsplit(|byte| matches!(byte, b' ' | b'('));
    let before_literal = words.next().and_then(|_| words.find(|word| !word.is_empty()));
    before_literal.is_some_and(|word| word.eq_ignore_ascii_case(b"URL"))
}

pub(super) async fn append(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_authenticated()?;
    begin_append(cx, args, None).await
}

pub(super) async fn replace(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    let mailbox = cx.session.require_selected()?.mailbox;
    let number = if args.space()?.accept("*") {
        None
    } else {
        Some(args.positive()?)
    };

    require_rights(cx.selected_rights()?, RIGHTS_TO_REMOVE)?;
    let uid = cx
        .resolve_to_uids(&SequenceSet::Ranges(vec![[number; 2]]))?
        .last();

    // If REPLACE is being run again after a crash of the session, its first attempt may already have removed the message. So
    // trust the client's UID even if the mailbox no longer has it.
    let uid = uid.or(number.filter(|_| cx.by_uid && cx.session.has_crashed));
    begin_append(cx, args, Some((mailbox, uid.ok_or(no("no such message"))?))).await
}

async fn begin_append(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    replaced: Option<(MailboxRef, u32)>,
) -> Completion {
    let name = args.space()?.text()?;
    let to = cx
        .namespace()?
        .find(&name, Rights::INSERT)
        .map_err(ImapError::suggest_create)?;
    let appending = AppendInProgress {
        to: to.info.mailbox,
        rights: to.rights,
        replaced,
        messages: 0,
        repair: Arc::new(Mutex::new(MessageRepair::for_text())),
        size: 0,
        is_catenated: false,
        urls: 0,
        copied: 0,
        is_utf8: false,
        is_binary: false,
        failure: None,
    };
    run_to_next_literal(cx, args, Box::new(appending), NextAppendElement::Message).await
}

/// Passes the next received bytes of an APPEND literal to the backend. A failure is remembered, and reported after the literal.
pub(crate) async fn receive_literal_bytes(cx: &mut CommandContext<'_>, bytes: &[u8]) {
    let ExpectedLine::RestOfAppend(mut appending) = std::mem::take(&mut cx.session.expecting) else {
        return;
    };
    if appending.failure.is_none() {
        appending.failure = repair_and_upload(cx, &appending, Some(bytes)).await.err();
    }
    cx.session.expecting = ExpectedLine::RestOfAppend(appending);
}

/// Handles the rest of an APPEND line after a literal: another CATENATE part, another message, or the end of the command.
pub(crate) async fn continue_after_literal(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    appending: Box<AppendInProgress>,
) -> Completion {
    if let Some(error) = appending.failure {
        return Err(error);
    }
    if appending.is_utf8 {
        args.require(")")?;
    }
    run_to_next_literal(cx, args, appending, NextAppendElement::AfterPart).await
}

/// Parses and runs an APPEND or REPLACE command up to its next literal, or to its end.
async fn run_to_next_literal(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    mut appending: Box<AppendInProgress>,
    mut next: NextAppendElement,
) -> Completion {
    loop {
        next = match next {
            NextAppendElement::Message => begin_message(cx, args, &mut appending)?,
            NextAppendElement::Part => handle_catenate_part(cx, args, &mut appending).await?,
            NextAppendElement::AfterPart if appending.is_catenated && !args.accept(")") => {
                args.space()?;
                NextAppendElement::Part
            }
            NextAppendElement::AfterPart => end_message(cx, args, &appending).await?,
            NextAppendElement::Literal => {
                cx.session.expecting = ExpectedLine::RestOfAppend(appending);
                return COMPLETED;
            }
            NextAppendElement::End => return commit_uploaded_messages(cx, &appending).await,
        };
    }
}

fn begin_message(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    appending: &mut AppendInProgress,
) -> Result<NextAppendElement> {
    let flags = if args.is_at(" (") {
        flags::parse(args.space()?)?
    } else {
        Flags::default()
    };
    let flags = flags::allowed(&flags, appending.rights);
    let mut date = None;
    if args.is_at(" \"") {
        let text = args.space()?.text()?;
        date = Some(date::parse_date_time(&text).ok_or(bad("invalid date"))?);
    }

    appending.messages += 1;
    appending.size = 0;
    appending.is_catenated = args.space()?.accept("CATENATE (");
    if appending.is_catenated {
        appending.repair = Arc::new(Mutex::new(MessageRepair::for_binary()));
        cx.backend.begin_upload(0, flags, date)?;
        return Ok(NextAppendElement::Part);
    }

    let literal = parse_literal_announcement(cx, args, appending)?;
    if literal.size == 0 {
        return Err(no("the message is empty"));
    }
    appending.repair = Arc::new(Mutex::new(if appending.is_binary {
        MessageRepair::for_binary()
    } else {
        MessageRepair::for_text()
    }));
    cx.backend.begin_upload(literal.size, flags, date)?;
    Ok(request_literal(cx, literal))
}

/// Reads the announcement of a literal, which ends the line.
fn parse_literal_announcement(
    cx: &CommandContext<'_>,
    args: &mut Parser<'_>,
    appending: &mut AppendInProgress,
) -> Result<Literal> {
    appending.is_utf8 = args.accept("UTF8 (");
    appending.is_binary = args.accept("~");
    let (size, is_synchronizing) = args.literal_size()?;
    if !args.rest().is_empty() {
        return Err(bad("expected the end of the line"));
    }

    add_to_message_size(cx, appending, size)?;
    Ok(Literal {
        size,
        is_synchronizing,
    })
}

fn request_literal(cx: &mut CommandContext<'_>, literal: Literal) -> NextAppendElement {
    if literal.is_synchronizing {
        put!(cx.out, "+ ready\r\n");
    }
    cx.session.reader.stream_literal(literal.size);
    NextAppendElement::Literal
}

fn add_to_message_size(cx: &CommandContext<'_>, appending: &mut AppendInProgress, size: u64) -> Result<()> {
    appending.size = appending.size.saturating_add(size);
    if appending.size > cx.session.settings.max_message {
        return Err(no("[TOOBIG] the message is too large"));
    }
    Ok(())
}

/// Handles one part of CATENATE.
async fn handle_catenate_part(
    cx: &mut CommandContext<'_>,
    args: &mut Parser<'_>,
    appending: &mut AppendInProgress,
) -> Result<NextAppendElement> {
    if args.accept("TEXT ") || args.is_at("UTF8 (") {
        let literal = parse_literal_announcement(cx, args, appending)?;
        return Ok(request_literal(cx, literal));
    }
    if !args.accept("URL ") {
        return Err(bad("expected TEXT or URL"));
    }
    let url = args.astring()?;

    // If the command is being run again after a crash of the session, only its outcome is looked up. Do not read the URL, because
    // REPLACE may already have removed the message that it names.
    if cx.session.has_crashed {
        return Ok(NextAppendElement::AfterPart);
    }

    // Limit the data that URLs copy, so that a short command cannot make the server write more than a large message would.
    let mut source = UrlReader::open(cx.namespace()?, cx.session.mailbox(), &url)?;
    add_to_message_size(cx, appending, source.size())?;
    appending.urls += 1;
    appending.copied += source.size();
    if appending.urls > MAX_CATENATE_URLS || appending.copied > cx.session.settings.max_message {
        return Err(no(format!(
            "[LIMIT] a command has at most {MAX_CATENATE_URLS} URLs, which name at most APPENDLIMIT bytes"
        )));
    }

    appending.is_binary = false;
    while let Some(bytes) = source.read(cx.backend)? {
        repair_and_upload(cx, appending, Some(&bytes)).await?;
    }
    Ok(NextAppendElement::AfterPart)
}

/// Repairs the line ends in the next bytes of the message, and passes those bytes to the backend. `None` marks the end of the
/// message.
async fn repair_and_upload(
    cx: &mut CommandContext<'_>,
    appending: &AppendInProgress,
    bytes: Option<&[u8]>,
) -> Result<()> {
    // After a crash, the session is given these bytes a second time. Skip them, because the filter that repairs line ends has already
    // seen them. The message was either committed or lost by then, and the backend knows which.
    if cx.session.has_crashed {
        return Ok(());
    }

    let repaired = {
        let mut repair = appending.repair.lock();
        match bytes {
            Some(bytes) => repair.feed(bytes),
            None => repair.finish(),
        }
    };
    let repaired =
        repaired.map_err(|error| no(format!("[UNKNOWN-CTE] cannot encode the binary parts: {error}")))?;

    // Refuse NUL outside of a binary MIME part, because clients without BINARY could not read such a message. RFC 3516 §4.4
    if appending.is_binary && repaired.contains(&0) {
        return Err(no(
            "[UNKNOWN-CTE] binary data must be in a MIME part with the encoding binary",
        ));
    }
    if repaired.is_empty() {
        return Ok(());
    }
    cx.backend.upload(&repaired).await
}

async fn end_message(
    cx: &mut CommandContext<'_>,
    args: &Parser<'_>,
    appending: &AppendInProgress,
) -> Result<NextAppendElement> {
    if appending.size == 0 && !cx.session.has_crashed {
        return Err(no("the message is empty"));
    }
    repair_and_upload(cx, appending, None).await?;

    if args.end().is_err() && appending.replaced.is_none() {
        return Ok(NextAppendElement::Message);
    }
    args.end()?;
    Ok(NextAppendElement::End)
}

async fn commit_uploaded_messages(cx: &mut CommandContext<'_>, appending: &AppendInProgress) -> Completion {
    let AppendInProgress {
        to,
        replaced,
        messages,
        ..
    } = *appending;

    // Check the rights again, because they may have been withdrawn during the upload.
    let rights = cx.namespace()?.rights(to)?;
    require_rights(rights, Rights::INSERT)?;
    if replaced.is_some() {
        require_rights(cx.selected_rights()?, RIGHTS_TO_REMOVE)?;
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
        NumberSet::of_ranges(std::iter::once(first..=first + (messages - 1)))
    );
    if replaced.is_some() {
        untagged!(cx.out, "OK {code} stored");
        return COMPLETED;
    }
    Ok(format!("{code} completed").into())
}
