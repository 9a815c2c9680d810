//! Submits a message from memory through an SMTP session that has no connection. So mail from JMAP, REST and other parts of the
//! server passes the same checks as mail from an SMTP client.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    sync::Arc,
};

use auth::Login;
use bytes::Bytes;
use config::{Config, Protocol};
use connection::{ConnectionState, Session};
use directory::credentials::CredentialRef;
use message::{EmailAddress, MessageId, ReversePath};
use smtp::{SmtpReply, SmtpSettings, reply::table};
use store::command::Spooled;
use supervision::{ActorError, Settings};

use super::{
    Parts, SmtpSession,
    accept::CheckOutcome,
    text::{forged_author_reply, unlisted_author_reply},
};
pub use super::{
    accept::{ExtraCommands, Together},
    masks::{AnsweredMail, mask_of_draft},
};

/// The message text is fed to the session in pieces of this many bytes.
const FEED_CHUNK_BYTES: usize = 64 << 10;
/// The value of [`Refused::command`] when the message text was refused, rather than a command.
const COMMAND_NAME_FOR_MESSAGE_TEXT: &str = "the message";

/// Builds the settings and services ([`Parts`]) for SMTP sessions of the first listener for a protocol, or returns `None` if there
/// is no such listener.
type MakeParts = dyn Fn(&Config, Protocol) -> Option<Parts> + Send + Sync;

/// A factory for the settings and services ([`Parts`]) of a listener's SMTP sessions. With it, administrative commands can run a
/// session that behaves like that listener's.
#[derive(Clone)]
pub struct ListenerParts(pub Arc<MakeParts>);

/// A message with its envelope.
pub struct DirectMail {
    /// The login as which the message is submitted, or `None` for mail from an unauthenticated client.
    pub login: Option<Login>,
    /// The address of the client, unless it is on this machine.
    pub peer: Option<IpAddr>,
    /// The client's host name, which is passed to the session in the simulated EHLO command.
    pub client: &'static str,
    /// The envelope sender, as in MAIL FROM.
    pub from: ReversePath,
    /// The envelope recipients. If one is refused, nobody gets the message, unless it is sent through a [`Transaction`].
    pub to: Vec<EmailAddress>,
    /// The message text, with CRLF line ends.
    pub text: Bytes,
    /// Further ESMTP parameters: the first string is for MAIL, and the following strings are for each RCPT in order. Each
    /// parameter begins with a space. Control characters are not allowed.
    pub parameters: Vec<String>,
}

/// The SMTP command at which a session has refused a [`DirectMail`], with the reply.
pub struct Refused {
    /// The refused command line, or "the message" if the text was refused.
    pub command: String,
    /// The SMTP reply with its codes, without the final CRLF.
    pub reply: String,
}

/// A message whose envelope a session has checked, and whose text is not sent yet. Dropping the transaction sends nothing.
pub struct Transaction {
    /// The recipients that were refused permanently, each with its refusal.
    pub refused: Vec<(EmailAddress, Refused)>,
    mail: DirectMail,
    session: SmtpSession,
}

impl Transaction {
    /// Commits the message for the recipients that were not refused, as [`DirectMail::send_with`] does.
    ///
    /// # Errors
    /// The outer error is an internal failure of this server. The inner error is the session's refusal of the message.
    pub async fn send(
        mut self,
        settings: &Settings,
        extra_commands: ExtraCommands,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        if let Err(refused) = self.mail.transfer_text(&mut self.session, settings).await {
            return Ok(Err(refused));
        }
        self.mail.accept(self.session, Some(extra_commands)).await
    }
}

impl Refused {
    /// Whether the refusal is permanent (5xx), so that a retry would fail too.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        self.reply.starts_with('5')
    }

    /// Whether the message text was refused, rather than a command of the envelope.
    #[must_use]
    pub fn is_of_text(&self) -> bool {
        self.command == COMMAND_NAME_FOR_MESSAGE_TEXT
    }

    /// Whether the message has to wait because a scanner has failed.
    #[must_use]
    pub fn is_scanner_failure(&self) -> bool {
        self.has_reply(&scanners::not_scanned_reply())
    }

    /// Whether From or Sender has an address that the account, or its restricted credential, may not use.
    #[must_use]
    pub fn is_forged_author(&self) -> bool {
        self.has_reply(&forged_author_reply()) || self.has_reply(&unlisted_author_reply())
    }

    /// Whether the session has sent exactly this reply. The whole line is compared, because different refusals share their status
    /// codes.
    fn has_reply(&self, reply: &SmtpReply) -> bool {
        self.reply == reply.wire().trim_end()
    }

    fn new(command: &str, reply: &str) -> Self {
        Self {
            command: command.to_owned(),
            reply: reply.trim_end().to_owned(),
        }
    }
}

/// Converts all line ends of a message to CRLF, and adds a final CRLF if the last line has none.
#[must_use]
pub fn with_crlf(text: &[u8]) -> Vec<u8> {
    let mut lines = message::line_ends::normalize(text).into_owned();
    if !lines.is_empty() && !lines.ends_with(b"\n") {
        lines.extend_from_slice(b"\r\n");
    }
    lines
}

impl DirectMail {
    /// Makes a dry run: checks the message, and returns the record that would enter the queue, without committing it.
    ///
    /// # Errors
    /// The outer error is an internal failure of this server. The inner error is the session's refusal of the message.
    pub async fn try_on(
        self,
        parts: Parts,
        settings: &Settings,
    ) -> Result<Result<Spooled, Refused>, ActorError> {
        self.try_by(None, parts, settings).await
    }

    /// Like [`Self::try_on`], for a client whose credential may be restricted.
    ///
    /// # Errors
    /// The outer error is an internal failure of this server. The inner error is the session's refusal of the message.
    pub async fn try_by(
        mut self,
        credential: Option<CredentialRef>,
        mut parts: Parts,
        settings: &Settings,
    ) -> Result<Result<Spooled, Refused>, ActorError> {
        parts.refusals = None;
        let screener = parts.screener.clone().filter(|_| self.peer.is_some());
        let mut session = self.start_session(parts);
        session.direct_credential = credential.map(Box::new);
        // A dry run skips the checks for untrusted clients, except for this check of the sender address, which needs no DNS
        // lookup about the client.
        if let Err(reply) = session.screen_sender_with(screener.as_deref(), &self.from) {
            return Ok(Err(Refused::new(
                &format!("MAIL FROM:{}", self.from),
                reply.wire(),
            )));
        }

        if let Err(refused) = self.send_envelope_and_text(&mut session, settings).await {
            return Ok(Err(refused));
        }
        Ok(match session.finish_and_check().await? {
            CheckOutcome::Passed(checked) => Ok(checked.spooled),
            CheckOutcome::Refused(reply) => Err(Refused::new(COMMAND_NAME_FOR_MESSAGE_TEXT, reply.wire())),
        })
    }

    /// Accepts the message into the queue. Returns when it is durable.
    ///
    /// # Errors
    /// The outer error is an internal failure of this server. The inner error is the session's refusal of the message.
    pub async fn send(
        self,
        parts: Parts,
        settings: &Settings,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        self.send_with(parts, settings, None).await
    }

    /// Like [`Self::send`], and commits `extra_commands` atomically with the message. If the store has already seen the id of
    /// that batch, the batch is not applied again.
    ///
    /// # Errors
    /// The outer error is an internal failure of this server. The inner error is the session's refusal of the message.
    pub async fn send_with(
        self,
        parts: Parts,
        settings: &Settings,
        extra_commands: Option<ExtraCommands>,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        self.send_by(None, parts, settings, extra_commands).await
    }

    /// Like [`Self::send_with`], for a client with a credential, whose restriction applies to the message. A scheduled message is
    /// sent only if that credential is still valid when the message is due.
    ///
    /// # Errors
    /// The outer error is an internal failure of this server. The inner error is the session's refusal of the message.
    pub async fn send_by(
        self,
        credential: Option<CredentialRef>,
        parts: Parts,
        settings: &Settings,
        extra_commands: Option<ExtraCommands>,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        self.send_answer(AnsweredMail::Unknown, credential, parts, settings, extra_commands)
            .await
    }

    /// Like [`Self::send_by`], for a client that says which message it is replying to. If that message came to a masked address,
    /// the reply is sent from that address.
    ///
    /// # Errors
    /// The outer error is an internal failure of this server. The inner error is the session's refusal of the message.
    pub async fn send_answer(
        mut self,
        answered: AnsweredMail,
        credential: Option<CredentialRef>,
        parts: Parts,
        settings: &Settings,
        extra_commands: Option<ExtraCommands>,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        let mut session = self.start_session(parts);
        session.answered = Some(Box::new(answered));
        session.direct_credential = credential.map(Box::new);
        if let Err(refused) = self.send_envelope_and_text(&mut session, settings).await {
            return Ok(Err(refused));
        }
        self.accept(session, extra_commands).await
    }

    /// Starts a session and gives it the envelope. Permanently refused recipients are left out, and listed in the transaction.
    ///
    /// # Errors
    /// Fails if the sender is refused, or if a recipient is refused temporarily.
    pub async fn begin(self, parts: Parts, settings: &Settings) -> Result<Transaction, Refused> {
        let session = self.start_session(parts);
        // Do not ask for SMTPUTF8 just for a non-ASCII header, because servers without that extension could then not get the
        // message.
        let extensions = self.mail_parameters(false);
        self.begin_transaction_in(session, extensions, settings).await
    }

    /// Begins a transaction for a mail client that says which message it is replying to. As with [`Self::send_answer`], a reply to
    /// mail for a masked address (a private alias) is sent from that address.
    ///
    /// # Errors
    /// Fails if the sender is refused, or if a recipient is refused temporarily.
    pub async fn begin_answer(
        mut self,
        answered: AnsweredMail,
        parts: Parts,
        settings: &Settings,
    ) -> Result<Transaction, Refused> {
        // Lift the error limits, so that many refused recipients do not end the session. The rate limit for recipients still
        // counts each.
        let mut session = self.start_adjusted_session(parts, |limits| {
            let limits = Arc::make_mut(limits);
            limits.max_errors = u32::MAX;
            limits.max_refused_recipients = u32::MAX;
            limits.max_commands_without_mail = u32::MAX;
        });
        session.answered = Some(Box::new(answered));
        let extensions = self.convert_header_to_ascii();
        self.begin_transaction_in(session, extensions, settings).await
    }

    async fn begin_transaction_in(
        self,
        mut session: SmtpSession,
        extensions: &'static str,
        settings: &Settings,
    ) -> Result<Transaction, Refused> {
        let (opening, recipients) = self.envelope_commands(extensions);
        for command in opening {
            session.run_command(settings, &command).await?;
        }

        let mut refused = Vec::new();
        for (to, command) in self.to.iter().zip(recipients) {
            match session.run_command(settings, &command).await {
                Ok(()) => {}
                Err(error) if error.is_permanent() => refused.push((to.clone(), error)),
                Err(error) => return Err(error),
            }
        }

        Ok(Transaction {
            refused,
            mail: self,
            session,
        })
    }

    async fn accept(
        self,
        mut session: SmtpSession,
        extra_commands: Option<ExtraCommands>,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        let reply = session.accept(String::new(), extra_commands).await?;
        session.log_message_result(&reply, Some(self.text.len() as u64));
        if reply == table::UNCONFIRMED {
            return Err(ActorError::because(
                "the store has not confirmed the message; it may still be sent",
            ));
        }

        let accepted = session.message_id().filter(|_| reply.is_positive());
        Ok(accepted.ok_or_else(|| Refused::new(COMMAND_NAME_FOR_MESSAGE_TEXT, reply.wire())))
    }

    fn start_session(&self, parts: Parts) -> SmtpSession {
        self.start_adjusted_session(parts, |_| ())
    }

    fn start_adjusted_session(
        &self,
        mut parts: Parts,
        adjust: impl FnOnce(&mut Arc<SmtpSettings>),
    ) -> SmtpSession {
        let peer = SocketAddr::new(self.peer.unwrap_or(Ipv4Addr::LOCALHOST.into()), 0);
        let connection = Arc::new(ConnectionState::new(parts.node.ids.id(), peer));

        // Reputation and SPF checks are skipped, because there is no remote SMTP client to check.
        parts.screener = None;
        if self.peer.is_none() {
            parts.relays.clear();
        }
        let mut settings = parts.settings(peer.ip());
        adjust(&mut settings);

        let mut session = SmtpSession::start(Arc::new(parts), connection);
        let server = &mut session.state.server;
        server.restart(settings, peer.ip(), self.login.clone());
        // Discard the session's 220 greeting, so that it is not taken for the reply to the first command.
        server.output();
        session.assume_relay_login();
        session
    }

    /// Feeds the envelope and the text to the session. The message is not checked or committed yet.
    async fn send_envelope_and_text(
        &mut self,
        session: &mut SmtpSession,
        settings: &Settings,
    ) -> Result<(), Refused> {
        let extensions = self.convert_header_to_ascii();
        let (opening, recipients) = self.envelope_commands(extensions);
        for command in opening.iter().chain(&recipients) {
            session.run_command(settings, command).await?;
        }
        self.transfer_text(session, settings).await
    }

    /// Converts the header to ASCII if possible, and returns the parameters of MAIL that the converted message needs.
    fn convert_header_to_ascii(&mut self) -> &'static str {
        if let Some(converted) = message::ascii::with_ascii_header(&self.text) {
            self.text = converted.into();
        }

        let mut header = self
            .text
            .split(|byte| *byte == b'\n')
            .take_while(|line| *line != b"\r");
        let has_utf8_header = !header.all(<[u8]>::is_ascii);
        self.mail_parameters(has_utf8_header)
    }

    /// The command lines of the envelope: EHLO and MAIL, and then one RCPT for each recipient.
    fn envelope_commands(&self, extensions: &str) -> ([String; 2], Vec<String>) {
        let mut parameters = self.parameters.iter();
        let mut next_parameters = || parameters.next().map_or("", String::as_str);
        let mail = format!(
            "MAIL FROM:{} SIZE={}{extensions}{}",
            self.from,
            self.text.len(),
            next_parameters()
        );
        let recipients = self
            .to
            .iter()
            .map(|to| format!("RCPT TO:<{to}>{}", next_parameters()));
        ([format!("EHLO {}", self.client), mail], recipients.collect())
    }

    async fn transfer_text(&self, session: &mut SmtpSession, settings: &Settings) -> Result<(), Refused> {
        session
            .run_command(settings, &format!("BDAT {} LAST", self.text.len()))
            .await?;
        for piece in self.text.chunks(FEED_CHUNK_BYTES) {
            session
                .feed(
                    settings,
                    &self.text.slice_ref(piece),
                    COMMAND_NAME_FOR_MESSAGE_TEXT,
                )
                .await?;
        }
        Ok(())
    }

    /// The BODY and SMTPUTF8 parameters for MAIL. SMTPUTF8 is added only if it is needed, because many servers do not support it.
    fn mail_parameters(&self, has_utf8_header: bool) -> &'static str {
        if has_utf8_header
            || !self.from.to_string().is_ascii()
            || self.to.iter().any(EmailAddress::needs_utf8)
        {
            " BODY=8BITMIME SMTPUTF8"
        } else if self.text.is_ascii() {
            ""
        } else {
            " BODY=8BITMIME"
        }
    }
}

impl SmtpSession {
    async fn run_command(&mut self, settings: &Settings, command: &str) -> Result<(), Refused> {
        self.feed(settings, &format!("{command}\r\n").into(), command)
            .await
    }

    async fn feed(&mut self, settings: &Settings, input: &Bytes, command: &str) -> Result<(), Refused> {
        let input_kind = self.classify_input_for_log(input);
        self.state.server.receive(input, self.parts.node.clock.tick());
        while let Some(event) = self.state.server.poll() {
            // Box the future as a trait object. Otherwise the callers' future types would be nested too deeply for the compiler.
            let answer: Pin<Box<dyn Future<Output = ()> + Send + '_>> =
                Box::pin(self.handle_event(|| settings.clone(), event));
            answer.await;
        }

        let output = self.state.server.output();
        self.log_reply_if_refusal(input_kind, &output);
        match &*output {
            [] | [b'2', ..] => Ok(()),
            reply => Err(Refused::new(command, &String::from_utf8_lossy(reply))),
        }
    }
}
