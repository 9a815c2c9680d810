//! Counts, logs and records a refused client, sender, recipient or message.

use std::net::SocketAddr;

use auth::Login;
use directory::DirectorySnapshot;
use message::{
    DomainName, EmailAddress,
    id::{ConnectionId, MessageId},
};
use refusals::{Owner, Refusal, Stage, escaped};
use store::record::trail::MAX_TRAIL_RECIPIENTS;
use telemetry::{SMTP_MESSAGES_REFUSED, SMTP_RECIPIENTS_REFUSED, SMTP_SENDERS_REFUSED};

use crate::Parts;

/// The most recipients that the log line of a refused message lists.
const MAX_LOGGED_RECIPIENTS: usize = 10;

/// A refused sender, recipient or message. Its texts are escaped when it is logged.
#[derive(Clone)]
pub struct RefusedMail {
    /// Whether the client, the sender, a recipient or the message was refused.
    pub stage: Stage,
    /// The id of the connection, or `None` if the mail was refused before it reached a session.
    pub connection: Option<ConnectionId>,
    /// The id of the message, if its text had begun.
    pub message: Option<MessageId>,
    /// The address of the client.
    pub peer: SocketAddr,
    /// The name that the client has given in EHLO.
    pub helo: String,
    /// The client's login, if it has one.
    pub login: Option<Login>,
    /// The envelope sender; empty for `<>`.
    pub from: Option<String>,
    /// The recipients, as far as they are known.
    pub to: Vec<String>,
    /// The command line that was refused, if the refusal concerns a command of the envelope.
    pub command: Option<String>,
    /// The reply that the client gets.
    pub reason: String,
}

impl RefusedMail {
    /// A message of an account that is refused before it gets to a session.
    #[must_use]
    pub fn before_session(login: Login, peer: SocketAddr, client: &str, reason: String) -> Self {
        Self {
            stage: Stage::Message,
            connection: None,
            message: None,
            peer,
            helo: client.to_owned(),
            login: Some(login),
            from: None,
            to: Vec::new(),
            command: None,
            reason,
        }
    }

    /// Counts the refusal in the metrics, logs it, and records it for `angarium find`. Does nothing in a dry run.
    pub fn log(&self, parts: &Parts) {
        let Some(refusals) = &parts.refusals else { return };
        match self.stage {
            Stage::Sender if self.to.is_empty() => SMTP_SENDERS_REFUSED.count(1),
            Stage::Sender | Stage::Recipient => SMTP_RECIPIENTS_REFUSED.count(1),
            Stage::Message => SMTP_MESSAGES_REFUSED.count(1),
            Stage::Client => {}
        }

        let directory = parts.logins.directory.snapshot();
        let account = self
            .login
            .as_ref()
            .map(|login| match directory.address(login.account) {
                Some(address) => address.shown().to_string(),
                None => escape(&login.name),
            });
        let refusal = Refusal {
            stage: self.stage,
            from: self.from.as_deref().map(escape),
            to: None,
            reason: escape(&self.reason),
            command: self.command.as_deref().map(escape),
            client: self.peer.ip().to_canonical(),
            helo: escape(&self.helo),
            owner: account
                .as_deref()
                .and_then(|account| owner_of_address(&directory, account)),
            login: account,
        };
        if refusals.may_log(&refusal) {
            self.write_line(&refusal);
        }

        for to in self.to.iter().take(MAX_TRAIL_RECIPIENTS) {
            let mut of_recipient = refusal.clone();
            of_recipient.to = Some(escape(to));
            if self.login.is_none() {
                of_recipient.owner = owner_of_address(&directory, to);
            }
            refusals.add(&parts.node, of_recipient);
        }
        if self.to.is_empty() {
            refusals.add(&parts.node, refusal);
        }
    }

    fn write_line(&self, refusal: &Refusal) {
        let text = match self.stage {
            Stage::Client => "a client was refused",
            Stage::Sender => "a sender was refused",
            Stage::Recipient => "a recipient was refused",
            Stage::Message => "refused",
        };
        let named = self.to.iter().take(MAX_LOGGED_RECIPIENTS);
        let named = Vec::from_iter(named.map(|to| escape(to))).join(",");

        tracing::info!(
            target: "angarium::message",
            message = self.message.map(display),
            connection = self.connection.map(display),
            peer = %self.peer,
            helo = Some(&refusal.helo).filter(|helo| !helo.is_empty()),
            from = refusal.from.as_ref().map(|from| display(format!("<{from}>"))),
            recipient = (!self.to.is_empty()).then_some(named),
            recipients = (self.stage == Stage::Message).then_some(self.to.len()),
            login = self.login.as_ref().map(|login| &*login.name),
            command = refusal.command,
            reason = refusal.reason,
            "{text}",
        );
    }
}

/// The tenant and domain that own an address. The domain is enough, so the local part may be malformed.
pub(super) fn owner_of_address(directory: &DirectorySnapshot, address: &str) -> Option<Owner> {
    let (_, domain) = address.rsplit_once('@')?;
    let domain = DomainName::parse_utf8(domain).ok()?;
    Some(Owner {
        tenant: directory.tenant_of_domain(&domain)?,
        domain,
        mailbox: EmailAddress::parse_utf8(address)
            .ok()
            .map(|address| address.lookup_key()),
    })
}

fn escape(text: &str) -> String {
    escaped(text.as_bytes())
}
