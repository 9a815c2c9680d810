//! A session without a connection, for one message that is in memory. It makes all decisions that a session with a client makes.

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
    accept::Checked,
    text::{forged_author, unlisted_author},
};
pub use super::{
    accept::{ExtraCommands, Together},
    masks::{AnsweredMail, mask_of_draft},
};

/// Octets of the text that the session gets at once.
const PIECE: usize = 64 << 10;
/// The command of a [`Refused`] text.
const TEXT: &str = "the message";

/// Makes what sessions share on the first listener with a protocol, if there is one.
type MakeParts = dyn Fn(&Config, Protocol) -> Option<Parts> + Send + Sync;

/// What sessions of listeners share, for administrators.
#[derive(Clone)]
pub struct ListenerParts(pub Arc<MakeParts>);

/// A message with its envelope.
pub struct DirectMail {
    /// Who has logged in.
    pub login: Option<Login>,
    /// The address of the client, unless it is on this machine.
    pub peer: Option<IpAddr>,
    /// The name of the client, as after EHLO.
    pub client: &'static str,
    /// The sender.
    pub from: ReversePath,
    /// The recipients. If one is refused, none gets the message.
    pub to: Vec<EmailAddress>,
    /// Its text, with CRLF at the ends of lines.
    pub text: Bytes,
    /// Further parameters of MAIL and then of each RCPT, each after a space. They must not contain control characters.
    pub parameters: Vec<String>,
}

/// A command that is refused.
pub struct Refused {
    /// The command, or "the message".
    pub command: String,
    /// The reply.
    pub reply: String,
}

/// A message whose envelope a session has answered. If it is dropped, nothing is sent.
pub struct Transaction {
    /// The recipients that do not get it.
    pub refused: Vec<(EmailAddress, Refused)>,
    mail: DirectMail,
    session: SmtpSession,
}

impl Transaction {
    /// Accepts the message for the other recipients, as [`DirectMail::send_with`] does.
    ///
    /// # Errors
    /// The outer one is an error of this server.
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
    /// Whether another attempt would be refused, too.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        self.reply.starts_with('5')
    }

    /// Whether the reply is to the text of the message, not to a command before it.
    #[must_use]
    pub fn is_of_text(&self) -> bool {
        self.command == TEXT
    }

    /// Whether the message has to wait because a scanner has failed.
    #[must_use]
    pub fn is_scanner_failure(&self) -> bool {
        self.has_reply(&scanners::not_scanned_reply())
    }

    /// Whether From or Sender has an address that the account, or its restricted credential, may not use.
    #[must_use]
    pub fn is_forged_author(&self) -> bool {
        self.has_reply(&forged_author()) || self.has_reply(&unlisted_author())
    }

    /// Replies with the same status codes differ only in their text, so this compares with the value that the session has sent.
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

/// A message with any line ends, with CRLF after each line.
#[must_use]
pub fn with_crlf(text: &[u8]) -> Vec<u8> {
    let mut lines = message::line_ends::normalize(text).into_owned();
    if !lines.is_empty() && !lines.ends_with(b"\n") {
        lines.extend_from_slice(b"\r\n");
    }
    lines
}

impl DirectMail {
    /// The message as it would be accepted into the queue.
    ///
    /// # Errors
    /// The outer one is an error of this server.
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
    /// The outer one is an error of this server.
    pub async fn try_by(
        mut self,
        credential: Option<CredentialRef>,
        mut parts: Parts,
        settings: &Settings,
    ) -> Result<Result<Spooled, Refused>, ActorError> {
        parts.refusals = None;
        let screener = parts.screener.clone().filter(|_| self.peer.is_some());
        let mut session = self.start(parts);
        session.direct_credential = credential.map(Box::new);
        // Of the checks of a stranger, only this one needs no lookup about the client.
        if let Err(reply) = session.screen_sender_with(screener.as_deref(), &self.from) {
            return Ok(Err(Refused::new(
                &format!("MAIL FROM:{}", self.from),
                reply.wire(),
            )));
        }
        if let Err(refused) = self.transfer(&mut session, settings).await {
            return Ok(Err(refused));
        }
        Ok(match session.complete().await? {
            Checked::Passed(checked) => Ok(checked.spooled),
            Checked::Refused(reply) => Err(Refused::new(TEXT, reply.wire())),
        })
    }

    /// Accepts the message into the queue. Returns when it is durable.
    ///
    /// # Errors
    /// The outer one is an error of this server.
    pub async fn send(
        self,
        parts: Parts,
        settings: &Settings,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        self.send_with(parts, settings, None).await
    }

    /// The same in one command with other changes. A command with an id that the store knows is not applied again.
    ///
    /// # Errors
    /// The outer one is an error of this server.
    pub async fn send_with(
        self,
        parts: Parts,
        settings: &Settings,
        extra_commands: Option<ExtraCommands>,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        self.send_by(None, parts, settings, extra_commands).await
    }

    /// The same for a client with a credential, whose restriction applies. A message that is to be sent later leaves only if that
    /// credential still holds.
    ///
    /// # Errors
    /// The outer one is an error of this server.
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

    /// The same for a client that says which message it answers. If that came to a mask, the answer leaves from the mask.
    ///
    /// # Errors
    /// The outer one is an error of this server.
    pub async fn send_answer(
        mut self,
        answered: AnsweredMail,
        credential: Option<CredentialRef>,
        parts: Parts,
        settings: &Settings,
        extra_commands: Option<ExtraCommands>,
    ) -> Result<Result<MessageId, Refused>, ActorError> {
        let mut session = self.start(parts);
        session.answered = Some(Box::new(answered));
        session.direct_credential = credential.map(Box::new);
        if let Err(refused) = self.transfer(&mut session, settings).await {
            return Ok(Err(refused));
        }
        self.accept(session, extra_commands).await
    }

    /// Gives a session the envelope. Recipients that are refused for good are left out.
    ///
    /// # Errors
    /// When the sender is refused, or a recipient for the time being.
    pub async fn begin(self, parts: Parts, settings: &Settings) -> Result<Transaction, Refused> {
        let session = self.start(parts);
        // An 8-bit header alone must not keep the message from servers without SMTPUTF8.
        let extensions = self.extensions(false);
        self.begin_in(session, extensions, settings).await
    }

    /// Begins a transaction for a mail client, whose message is treated as by [`Self::send_answer`].
    ///
    /// # Errors
    /// When the sender is refused, or a recipient for the time being.
    pub async fn begin_answer(
        mut self,
        answered: AnsweredMail,
        parts: Parts,
        settings: &Settings,
    ) -> Result<Transaction, Refused> {
        // Refused recipients must not end the session. The rate limit for recipients still counts each of them.
        let mut session = self.start_with(parts, |limits| {
            let limits = Arc::make_mut(limits);
            limits.max_errors = u32::MAX;
            limits.max_refused_recipients = u32::MAX;
            limits.max_commands_without_mail = u32::MAX;
        });
        session.answered = Some(Box::new(answered));
        let extensions = self.convert_header();
        self.begin_in(session, extensions, settings).await
    }

    async fn begin_in(
        self,
        mut session: SmtpSession,
        extensions: &'static str,
        settings: &Settings,
    ) -> Result<Transaction, Refused> {
        let (opening, recipients) = self.envelope(extensions);
        for command in opening {
            session.command(settings, &command).await?;
        }

        let mut refused = Vec::new();
        for (to, command) in self.to.iter().zip(recipients) {
            match session.command(settings, &command).await {
                Ok(()) => {}
                Err(why) if why.is_permanent() => refused.push((to.clone(), why)),
                Err(why) => return Err(why),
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
        session.log_end(&reply, Some(self.text.len() as u64));
        if reply == table::UNCONFIRMED {
            return Err(ActorError::because(
                "the store has not confirmed the message; it may still be sent",
            ));
        }
        let accepted = session.message_id().filter(|_| reply.is_positive());
        Ok(accepted.ok_or_else(|| Refused::new(TEXT, reply.wire())))
    }

    fn start(&self, parts: Parts) -> SmtpSession {
        self.start_with(parts, |_| ())
    }

    fn start_with(&self, mut parts: Parts, adjust: impl FnOnce(&mut Arc<SmtpSettings>)) -> SmtpSession {
        let peer = SocketAddr::new(self.peer.unwrap_or(Ipv4Addr::LOCALHOST.into()), 0);
        let connection = Arc::new(ConnectionState::new(parts.node.ids.id(), peer));
        // There is no client to check.
        parts.screener = None;
        if self.peer.is_none() {
            parts.relays.clear();
        }
        let mut settings = parts.settings(peer.ip());
        adjust(&mut settings);
        let mut session = SmtpSession::start(Arc::new(parts), connection);
        let server = &mut session.state.server;
        server.restart(settings, peer.ip(), self.login.clone());
        // Discards the greeting.
        server.output();
        session.assume_relay_login();
        session
    }

    /// Gives the session the envelope and the text. The end of the text is not answered yet.
    async fn transfer(&mut self, session: &mut SmtpSession, settings: &Settings) -> Result<(), Refused> {
        let extensions = self.convert_header();
        let (opening, recipients) = self.envelope(extensions);
        for command in opening.iter().chain(&recipients) {
            session.command(settings, command).await?;
        }
        self.transfer_text(session, settings).await
    }

    /// Converts the header to ASCII where that is possible. Returns the parameters of MAIL that the message needs then.
    fn convert_header(&mut self) -> &'static str {
        if let Some(converted) = message::ascii::with_ascii_header(&self.text) {
            self.text = converted.into();
        }

        let mut header = self
            .text
            .split(|octet| *octet == b'\n')
            .take_while(|line| *line != b"\r");
        let has_utf8_header = !header.all(<[u8]>::is_ascii);
        self.extensions(has_utf8_header)
    }

    /// EHLO and MAIL, and RCPT for each recipient.
    fn envelope(&self, extensions: &str) -> ([String; 2], Vec<String>) {
        let mut parameters = self.parameters.iter();
        let mut more = || parameters.next().map_or("", String::as_str);
        let mail = format!(
            "MAIL FROM:{} SIZE={}{extensions}{}",
            self.from,
            self.text.len(),
            more()
        );
        let recipients = self.to.iter().map(|to| format!("RCPT TO:<{to}>{}", more()));
        ([format!("EHLO {}", self.client), mail], recipients.collect())
    }

    async fn transfer_text(&self, session: &mut SmtpSession, settings: &Settings) -> Result<(), Refused> {
        session
            .command(settings, &format!("BDAT {} LAST", self.text.len()))
            .await?;
        for piece in self.text.chunks(PIECE) {
            session.feed(settings, &self.text.slice_ref(piece), TEXT).await?;
        }
        Ok(())
    }

    /// SMTPUTF8 only if it is needed, because many servers do not have it.
    fn extensions(&self, has_utf8_header: bool) -> &'static str {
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
    async fn command(&mut self, settings: &Settings, command: &str) -> Result<(), Refused> {
        self.feed(settings, &format!("{command}\r\n").into(), command)
            .await
    }

    async fn feed(&mut self, settings: &Settings, input: &Bytes, command: &str) -> Result<(), Refused> {
        let asked = self.note_input(input);
        self.state.server.receive(input, self.parts.node.clock.tick());
        while let Some(event) = self.state.server.poll() {
            // Its type is erased: the futures of the callers would be nested too deeply for the compiler.
            let answer: Pin<Box<dyn Future<Output = ()> + Send + '_>> =
                Box::pin(self.answer(|| settings.clone(), event));
            answer.await;
        }

        let output = self.state.server.output();
        self.log_reply(asked, &output);
        match &*output {
            [] | [b'2', ..] => Ok(()),
            reply => Err(Refused::new(command, &String::from_utf8_lossy(reply))),
        }
    }
}
