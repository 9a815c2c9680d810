//! Handles one input of an IMAP session, which is called a turn: runs at most one command, and produces output.

use std::mem;

use auth::sasl::lines::ClientSecurity;
use message::Tick;

use crate::{
    backend::Backend,
    commands::{self, append, authenticate, capability, idle, notify},
    context::{CommandContext, Completion},
    failure::{ImapError, bad},
    parser::Parser,
    reader::{Frame, Literal},
    replies,
    session::{AfterTurn, ExpectedLine, ImapServer, QueuedReply},
    string::{put, untagged},
};

/// An event on the connection that the session must handle.
#[derive(Clone, Copy, Debug)]
pub enum ImapInput<'i> {
    /// The connection has just been opened, with or without TLS.
    Connected(ClientSecurity),
    /// The handshake after STARTTLS has succeeded.
    Secured(ClientSecurity),
    /// Data has arrived. The slice holds all input that the session has not consumed yet.
    Received(&'i [u8]),
    /// The previous output was sent, and the session had asked to go on with [`AfterTurn::Continue`].
    Continue,
    /// A mailbox or account that the session [watches](Backend::watch) may have changed.
    Changed,
    /// The deadline that came with the previous output has passed.
    Timeout,
    /// The session must end, for this reason.
    End(&'i str),
}

/// The result of [`ImapServer::turn`], which handles one input: the bytes to send, and what the connection must do next.
#[derive(Debug)]
pub struct ImapOutput {
    /// How many bytes of the input were consumed.
    pub consumed: usize,
    /// The bytes to send to the client.
    pub octets: Vec<u8>,
    /// What the connection must do after it has sent the bytes.
    pub then: AfterTurn,
    /// When [`ImapInput::Timeout`] is due.
    pub deadline: Tick,
    /// Whether the command was malformed.
    pub is_malformed: bool,
}

impl ImapServer {
    /// Handles one input, and returns the output for it. The future waits only for the backend, never for the client.
    pub async fn turn(&mut self, input: ImapInput<'_>, now: Tick, backend: &mut dyn Backend) -> ImapOutput {
        let errors = self.errors;
        let mut cx = CommandContext {
            session: self,
            backend,
            out: Vec::new(),
            by_uid: false,
            may_expunge: false,
        };
        let mut consumed = 0;

        match input {
            ImapInput::Connected(security) => {
                cx.session.security = security;
                untagged!(
                    cx.out,
                    "OK [{}] {} ready",
                    capability::format_capabilities(cx.session),
                    cx.session.settings.hostname
                );
            }
            ImapInput::Secured(security) => cx.session.security = security,
            _ if cx.session.user.is_none() && now >= cx.session.expires => cx.bye("the log-in took too long"),
            ImapInput::Received(octets) => consumed = read_and_run_command(&mut cx, octets).await,
            ImapInput::Continue => {}
            ImapInput::Changed => report_watched_changes(&mut cx),
            ImapInput::Timeout if now < cx.session.expires => untagged!(cx.out, "OK still here"),
            ImapInput::Timeout => cx.bye("inactive for too long"),
            ImapInput::End(reason) => {
                cx.session.completion = None;
                cx.bye(reason);
            }
        }

        // Subscribe to changes before the queued replies read the mailbox, so that no change in between is missed.
        cx.session.watch_for_changes(cx.backend);
        let is_complete = replies::write_queued_replies(&mut cx);
        let octets = cx.out;

        self.has_crashed = false;
        if self.user.is_some() && matches!(input, ImapInput::Received(_) | ImapInput::Continue) {
            self.expires = now + self.settings.idle_timeout;
        }

        ImapOutput {
            consumed,
            octets,
            then: if is_complete {
                mem::take(&mut self.then)
            } else {
                AfterTurn::Continue
            },
            deadline: if self.is_idle() {
                self.expires.min(now + self.settings.keepalive)
            } else {
                self.expires
            },
            is_malformed: self.errors > errors,
        }
    }

    /// Watches the mailbox and the accounts whose changes are reported without a command.
    fn watch_for_changes(&self, backend: &mut dyn Backend) {
        let selected = self
            .mailbox()
            .filter(|_| self.is_idle() || self.notifications.is_some());
        let owners = self
            .notifications
            .iter()
            .flat_map(|notifications| &notifications.owners);
        backend.watch_selected(owners.map(|owner| owner.id()).collect(), selected);
    }
}

/// Reads until a command has ended or waits for the client. Returns how many bytes were consumed.
async fn read_and_run_command(cx: &mut CommandContext<'_>, input: &[u8]) -> usize {
    let mut rest = input;
    let limit = cx.session.max_line();
    while let Some(frame) = cx.session.reader.read(&mut rest, limit) {
        let completion = match frame {
            Frame::Data(octets) => {
                append::receive_literal_bytes(cx, octets).await;
                continue;
            }
            Frame::Line(text, Some(literal)) if !announces_message(cx.session, &text) => {
                if fits_line_limit(cx.session, &text, literal) {
                    if literal.is_synchronizing {
                        put!(cx.out, "+ ready\r\n");
                    }
                    cx.session.reader.collect_literal(text, literal);
                    continue;
                }
                refuse_command(cx.session, &text, "[TOOBIG] the literal is too large")
            }
            Frame::Line(text, _) => handle_line(cx, &text).await,
            Frame::TooLong(text) => refuse_command(cx.session, &text, "[TOOBIG] the line is too long"),
        };
        match cx.session.expecting {
            ExpectedLine::RestOfAppend(_) => continue,
            ExpectedLine::Command => complete_command(cx, completion),
            ExpectedLine::SaslResponse | ExpectedLine::Done => {}
        }
        break;
    }
    input.len() - rest.len()
}

/// Whether the literal at the end of `text` holds a message to append, or a part of one. Such a literal is streamed, not
/// collected.
fn announces_message(session: &ImapServer, text: &[u8]) -> bool {
    let rest = if session.is_appending() {
        Some(text)
    } else {
        append::arguments_after_mailbox(text)
    };
    rest.is_some_and(|rest| !append::is_announced_literal_a_url(rest))
}

fn fits_line_limit(session: &ImapServer, text: &[u8], literal: Literal) -> bool {
    literal.size.saturating_add(text.len() as u64) <= session.max_line() as u64
}

fn refuse_command(session: &mut ImapServer, text: &[u8], reason: &'static str) -> Completion {
    if let ExpectedLine::Command = mem::take(&mut session.expecting) {
        session.tag = Parser::new(text).tag().unwrap_or("*").to_owned();
    }
    Err(bad(reason))
}

async fn handle_line(cx: &mut CommandContext<'_>, text: &[u8]) -> Completion {
    let mut parser = Parser::new(text);
    cx.may_expunge = true;
    match mem::take(&mut cx.session.expecting) {
        ExpectedLine::Command => {
            let tag = parser.tag();
            tag.as_deref().unwrap_or("*").clone_into(&mut cx.session.tag);
            tag?;
            commands::run_command(cx, &mut parser).await
        }
        ExpectedLine::SaslResponse => authenticate::handle_sasl_response(cx, text).await,
        ExpectedLine::Done => idle::handle_done(&mut parser),
        ExpectedLine::RestOfAppend(appending) => {
            append::continue_after_literal(cx, &mut parser, appending).await
        }
    }
}

/// Queues the end of a command: the changes of the selected mailbox, then the tagged reply.
fn complete_command(cx: &mut CommandContext<'_>, completion: Completion) {
    cx.backend.discard_uploads();
    if let Err(error @ ImapError::Unconfirmed) = completion {
        return cx.bye(&error.to_string());
    }

    let session = &mut *cx.session;
    session.errors = if matches!(completion, Err(ImapError::Bad(_))) {
        session.errors.saturating_add(1)
    } else {
        0
    };

    // After a crash, the mailbox is not read for changes, because reading it may have caused the crash.
    if session.selected.is_some() && session.errors == 0 && completion != Err(ImapError::Crashed) {
        session.replies.push_back(QueuedReply::Changes {
            may_expunge: cx.may_expunge,
        });
    }

    session.completion = Some(completion);
    if session.user.is_none() && session.errors >= session.settings.max_errors {
        cx.bye("too many malformed commands");
    } else if session.failed_logins >= session.settings.max_failed_logins {
        cx.bye("too many failed log-ins");
    }
}

/// Reports changes between commands: during IDLE, or after NOTIFY.
fn report_watched_changes(cx: &mut CommandContext<'_>) {
    // Subscribe to changes before reading the mailboxes, because a session that was just restarted has no subscriptions yet.
    cx.session.watch_for_changes(cx.backend);
    notify::report_other_mailboxes(cx);

    let session = &mut *cx.session;
    let wanted = session
        .notifications
        .as_ref()
        .map(|wanted| wanted.selected.as_ref());
    let may_expunge = match wanted {
        Some(Some(wanted)) if wanted.messages => !wanted.is_delayed || session.is_idle(),
        None if session.is_idle() => true,
        _ => return,
    };
    if session.selected.is_some() {
        session.replies.push_back(QueuedReply::Changes { may_expunge });
    }
}
