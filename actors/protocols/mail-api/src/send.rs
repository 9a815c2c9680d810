//! Sends a message through a submission session, and keeps a copy of it.

pub(crate) mod partial;

use std::{
    borrow::Cow,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use auth::Login;
use bytes::Bytes;
use config::Config;
use directory::{Directory, credentials::CredentialRef};
use limits::Limits;
use mailbox::upload::Upload;
use message::{
    CommandId, EmailAddress, MailboxId, MessageId, ReversePath, Structure,
    header_end::{HeaderEnd, Origin},
    mailbox::{Flags, Rights, SpecialUse, SystemFlags},
    structure::MAX_HEADER,
};
use operation_schema::{Problem, ProblemKind, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smtp_server::{
    Parts, RefusedMail,
    direct::{AnsweredMail, DirectMail, Refused, with_crlf},
};
use store::{
    apply::Outcome,
    command::{Command, ImportMessages},
    read::mailbox::mailboxes,
};

use crate::{
    account::{MailAccount, MailId},
    overview::addresses,
};

/// The name of the client in the Received field, the message's history and the log.
const CLIENT: &str = "api";
/// The value of Retry-After when a limit of submission is reached. The reply's text says how long the limit lasts.
const RETRY_AFTER: Duration = Duration::from_secs(60);

/// Send a complete message (RFC 5322) as an account
#[derive(Deserialize, JsonSchema)]
pub struct MailSendRaw {
    /// Address of the account
    pub(crate) address: Arg<EmailAddress>,
    /// The envelope sender (default: the address in From)
    pub(crate) from: Option<Arg<EmailAddress>>,
    /// The recipients (those in To, Cc and Bcc)
    #[serde(default)]
    pub(crate) to: Vec<Arg<EmailAddress>>,
    /// Keep a copy in the mailbox for sent mail
    #[serde(default)]
    pub(crate) keep: bool,
}

/// A message that is durable in the queue.
#[derive(Default, Serialize, JsonSchema)]
pub struct SentMail {
    /// The message's id in the queue and in trails; null after a dry run.
    message: Option<String>,
    /// The message's Message-ID field.
    message_id: Option<String>,
    /// The id of the copy.
    kept: Option<String>,
    /// Why there is no copy, although the message was sent.
    not_kept: Option<String>,
    /// Whether the message was only checked.
    dry_run: bool,
}

impl Operation for MailSendRaw {
    const SPEC: Spec = Spec::permanent("mail send-raw", "sent mail cannot be recalled")
        .on(Server::Running)
        .hidden();
    type Answer = SentMail;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<SentMail, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let upload = call.upload()?;
        if upload.is_empty() {
            return Err(Problem::usage("the message is empty"));
        }
        let text = account.read(move |_| Ok(with_crlf(&upload))).await?;
        self.submit(context, call, account, text).await
    }
}

/// Ends the header of a text with CRLF where a submission session will end it, so that no line of the body is taken for a
/// field with recipients.
#[must_use]
pub fn with_header_end(text: Vec<u8>, config: &Config) -> Vec<u8> {
    if config.smtp.strict {
        return text;
    }
    let mut header_end = HeaderEnd::new(Origin::Submission);
    let Cow::Owned(mut repaired) = header_end.repair(&text) else {
        return text;
    };
    repaired.extend(header_end.finish());
    repaired
}

impl MailSendRaw {
    /// Sends a text with CRLF at the ends of its lines.
    pub(crate) async fn submit(
        self,
        context: &AdminContext,
        call: &Call,
        account: MailAccount,
        text: Vec<u8>,
    ) -> Result<SentMail, Problem> {
        let (config, settings) = (context.config(), context.running()?.settings());
        let sent_mailbox = match self.keep {
            true => Some(account.read(sent_mailbox).await?),
            false => None,
        };
        let credential = restricted_credential(context, call, &account)?;
        let mut parts = (account.service.submission)(&config);
        if call.is_dry_run {
            parts.refusals = None;
        }
        let log_refusal = self.refusal_log(&parts, call.caller.peer, CLIENT, &account);
        let completed = self.complete(context, call.caller.peer, CLIENT, &account, text);
        let (mail, message_id) = completed.inspect_err(log_refusal)?;
        if call.is_dry_run {
            // A dry run gets its own counters, so that it does not use up the account's rate limits.
            parts.logins.limits = Limits::new(&config, context.clock);
            mail.try_by(credential, parts, &settings)
                .await?
                .map_err(refusal)?;
            return Ok(SentMail {
                dry_run: true,
                ..SentMail::default()
            });
        }

        #[expect(
            clippy::disallowed_methods,
            reason = "the copy is kept even if the client goes away"
        )]
        let sending = tokio::spawn(async move {
            let text = mail.text.clone();
            let message = mail
                .send_by(credential, parts, &settings, None)
                .await?
                .map_err(refusal)?;
            let mut sent = SentMail {
                message: Some(message.to_string()),
                message_id: Some(message_id),
                ..SentMail::default()
            };
            if let Some(mailbox) = sent_mailbox {
                // A failure to keep the copy is not an error, because the client would then send the message again.
                match keep(&account, mailbox, &text).await {
                    Ok(id) => sent.kept = Some(id.to_string()),
                    Err(problem) => sent.not_kept = Some(problem.message),
                }
            }
            Ok(sent)
        });
        sending.await?
    }

    /// Returns a function that logs why the message was refused before it reached an SMTP submission session.
    fn refusal_log<'a>(
        &self,
        parts: &'a Parts,
        peer: Option<IpAddr>,
        client: &'static str,
        account: &MailAccount,
    ) -> impl FnOnce(&Problem) + use<'a> {
        let login = self.login(account, client);
        let peer = SocketAddr::new(peer.unwrap_or(Ipv4Addr::LOCALHOST.into()), 0);
        move |why| RefusedMail::before_session(login, peer, client, why.message.clone()).log(parts)
    }

    fn login(&self, account: &MailAccount, client: &'static str) -> Login {
        Login {
            account: account.id,
            name: self.address.lookup_key().into(),
            mechanism: client,
        }
    }

    /// The message with its envelope, and its Message-ID. Missing fields are added here instead of by the SMTP session, so that the
    /// kept copy has them, too. The copy also keeps Bcc, which the session removes.
    fn complete(
        self,
        context: &AdminContext,
        peer: Option<IpAddr>,
        client: &'static str,
        account: &MailAccount,
        text: Vec<u8>,
    ) -> Result<(DirectMail, String), Problem> {
        let login = self.login(account, client);
        let mut text = with_header_end(text, &context.config());
        let header = header_of(&text);
        let header_end = header.len();
        let envelope = Structure::of(header).envelope;
        let parse = |text: String| <EmailAddress as Word>::parse(&text).map_err(Problem::usage);
        let mut to: Vec<_> = self.to.into_iter().map(|to| to.0).collect();
        if to.is_empty() {
            let Some(named) = named_recipients(header) else {
                return Err(Problem::usage("the header is too large; name the recipients").in_field("to"));
            };
            to = named.into_iter().map(parse).collect::<Result<_, _>>()?;
        }
        if to.is_empty() {
            return Err(Problem::usage("the message has no recipients").in_field("to"));
        }
        // A From field without a valid address is left for the SMTP session to judge.
        let author = addresses(&envelope.from).find_map(|author| EmailAddress::parse_utf8(&author).ok());
        let from = self.from.map(|from| from.0).or(author);
        let from = from.unwrap_or_else(|| self.address.0.clone());
        let message_id = match &envelope.message_id {
            Some(given) => given.to_string(),
            None => format!(
                "<{}@{}>",
                context.ids.id::<MessageId>(),
                context.config().server.hostname
            ),
        };
        let missing = [
            envelope
                .from
                .is_empty()
                .then(|| from_field(context, &self.address, &from)),
            envelope
                .date
                .is_none()
                .then(|| format!("Date: {}\r\n", context.clock.timestamp().rfc5322())),
            envelope
                .message_id
                .is_none()
                .then(|| format!("Message-ID: {message_id}\r\n")),
        ];
        text.splice(
            header_end..header_end,
            String::from_iter(missing.into_iter().flatten()).into_bytes(),
        );
        let mail = DirectMail {
            login: Some(login),
            peer,
            client,
            from: ReversePath::Address(from),
            to,
            text: Bytes::from(text),
            parameters: Vec::new(),
        };
        Ok((mail, message_id))
    }
}

/// The caller's token if it is restricted to a part of the account. The submission session uses the token to decide which sender
/// addresses are allowed.
fn restricted_credential(
    context: &AdminContext,
    call: &Call,
    account: &MailAccount,
) -> Result<Option<CredentialRef>, Problem> {
    if account.access().is_unrestricted() {
        return Ok(None);
    }

    let snapshot = context.service::<Directory>()?.snapshot();
    match snapshot.credential_of_caller(&call.caller) {
        Some(credential) => Ok(Some(credential)),
        None => Err(Problem::unauthorized("the credential is no longer valid")),
    }
}

/// The header fields of a text with CRLF, without the empty line.
fn header_of(text: &[u8]) -> &[u8] {
    let lines = text
        .split_inclusive(|octet| *octet == b'\n')
        .take_while(|line| *line != b"\r\n");
    text.get(..lines.map(<[u8]>::len).sum::<usize>())
        .unwrap_or_default()
}

/// The addresses in To, Cc and Bcc, which need not be valid. `None` if the header is too large to find them all.
fn named_recipients(header: &[u8]) -> Option<Vec<String>> {
    let Structure {
        envelope,
        is_truncated,
        ..
    } = Structure::of(header);
    if is_truncated || header.len() > MAX_HEADER {
        return None;
    }
    let named = addresses(&envelope.to)
        .chain(addresses(&envelope.cc))
        .chain(addresses(&envelope.bcc));
    Some(named.collect())
}

/// A message of a client that may repeat its request.
pub struct SendOnce {
    /// The address of the account.
    pub address: EmailAddress,
    /// The address of the client.
    pub peer: IpAddr,
    /// The client's name in the Received field, the message's history and the log.
    pub client: &'static str,
    /// The message, with CRLF at the ends of its lines. Its header names the recipients.
    pub text: Vec<u8>,
    /// The id of the store command, which is the same for each retry of the request.
    pub id: CommandId,
    /// The mailbox that gets a copy.
    pub copy: Option<MailboxId>,
    /// Further store commands, which are committed together with the message.
    pub also: Vec<Command>,
}

impl SendOnce {
    /// Sends the message, keeps the copy and makes the other changes: all or nothing.
    ///
    /// # Errors
    /// Fails with the reason why the message is refused.
    pub async fn send(self, context: &AdminContext, account: &MailAccount) -> Result<(), Problem> {
        self.send_answer(context, account, AnsweredMail::Unknown).await
    }

    /// Like [`Self::send`], for a client that says which message it answers.
    ///
    /// # Errors
    /// Fails with the reason why the message is refused.
    pub async fn send_answer(
        mut self,
        context: &AdminContext,
        account: &MailAccount,
        answered: AnsweredMail,
    ) -> Result<(), Problem> {
        let (envelope, parts) = self.prepare(context, account)?;
        let log_refusal = envelope.refusal_log(&parts, Some(self.peer), self.client, account);
        let completed = envelope.complete(context, Some(self.peer), self.client, account, self.text);
        let (mail, _) = completed.inspect_err(log_refusal)?;
        if let Some(mailbox) = self.copy {
            self.also.push(sent_copy(account, mailbox, &mail.text).await?);
        }
        let settings = context.running()?.settings();
        let sent = mail.send_answer(
            answered,
            None,
            parts,
            &settings,
            Some(Box::new(move |_| (self.id, self.also))),
        );
        sent.await?.map(drop).map_err(refusal)
    }

    /// An envelope that leaves the sender and the recipients to the header, and the parts of a submission session.
    fn prepare(
        &self,
        context: &AdminContext,
        account: &MailAccount,
    ) -> Result<(MailSendRaw, Parts), Problem> {
        // The session gets no credential from here, so it could not enforce a restriction.
        account.access().require_unrestricted("sending this message")?;

        let envelope = MailSendRaw {
            address: Arg(self.address.clone()),
            from: None,
            to: Vec::new(),
            keep: false,
        };
        Ok((envelope, (account.service.submission)(&context.config())))
    }
}

/// Writes the copy of a sent message, and returns the command that keeps it.
async fn sent_copy(account: &MailAccount, mailbox: MailboxId, text: &[u8]) -> Result<Command, Problem> {
    let seen = Flags::new(SystemFlags::SEEN, []);
    Ok(Command::ImportMessages(
        account.upload(mailbox, text, seen).await?,
    ))
}

fn sent_mailbox(account: &MailAccount) -> Result<MailboxId, Problem> {
    let all = mailboxes(&account.node.store.snapshot(), account.tenant, account.id)?;
    let sent = all
        .iter()
        .find(|entry| entry.mailbox.special_use == Some(SpecialUse::Sent));
    let sent =
        sent.ok_or_else(|| Problem::failed("the account has no mailbox for sent mail").in_field("keep"))?;

    account
        .require(sent.id, Rights::INSERT)
        .map_err(|problem| problem.in_field("keep"))?;
    Ok(sent.id)
}

impl MailAccount {
    /// Writes the data of a message, and returns the command that adds it to a mailbox.
    ///
    /// # Errors
    /// Fails if the message's data cannot be written.
    pub async fn upload(
        &self,
        mailbox: MailboxId,
        text: &[u8],
        flags: Flags,
    ) -> Result<ImportMessages, Problem> {
        let mut upload = Upload::new(&self.node, self.tenant).with_access(self.access());
        // Write in pieces, so that other tasks can run while the message is scanned.
        for piece in text.chunks(64 << 10) {
            upload.push(piece).await?;
        }

        let key = self.key(mailbox);
        let messages = vec![upload.finish(flags, self.node.clock.timestamp())];
        if !self.access().is_unrestricted() {
            ::mailbox::restricted::record(&self.node, key, &messages).await?;
        }
        Ok(ImportMessages {
            mailbox: key,
            messages,
            replace: None,
        })
    }
}

async fn keep(account: &MailAccount, mailbox: MailboxId, text: &[u8]) -> Result<MailId, Problem> {
    let import = account
        .upload(mailbox, text, Flags::new(SystemFlags::SEEN, []))
        .await?;
    match account.node.propose(Command::ImportMessages(import)).await? {
        Outcome::Appended(appended) => Ok(MailId {
            mailbox,
            uid: appended.uid.get(),
        }),
        _ => Err(Problem::failed("the copy was not stored")),
    }
}

/// Converts an SMTP refusal into a problem. The enhanced status code (RFC 3463) decides the problem's kind.
fn refusal(Refused { command, reply }: Refused) -> Problem {
    let kind = match reply.as_bytes().get(4..9).unwrap_or_default() {
        [b'4', _, b'7', ..] => ProblemKind::TooMany(RETRY_AFTER.as_secs()),
        [b'5', _, b'7', ..] => ProblemKind::NotAllowed,
        b"5.3.4" => ProblemKind::TooLarge,
        [_, _, b'2', ..] => ProblemKind::Failed,
        b"4.5.3" | [b'5', ..] => ProblemKind::Usage,
        _ => ProblemKind::Unavailable,
    };
    let what = command.strip_prefix("RCPT TO:").unwrap_or("the message");
    Problem::new(
        kind,
        format!("nothing was sent, because {what} is refused: {reply}"),
    )
}

/// The From field, with the account's display name if it has one.
fn from_field(context: &AdminContext, account: &EmailAddress, from: &EmailAddress) -> String {
    let name = context.service::<Directory>().ok().and_then(|directory| {
        let snapshot = directory.snapshot();
        snapshot
            .name(snapshot.account(&account.lookup_key())?)
            .map(message::compose::display_name)
    });
    match name.filter(|_| !message::mask::has_form(from)) {
        Some(name) => format!("From: {name}<{from}>\r\n"),
        None => format!("From: {from}\r\n"),
    }
}
