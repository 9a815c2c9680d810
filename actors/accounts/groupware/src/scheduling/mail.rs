//! Turns a scheduling message into mail, and that into commands.

use std::{sync::Arc, time::Duration};

use calendar::itip::{ItipMessage, MailText, Method};
use limits::Exceeded;
use message::{
    BodyKind, EmailAddress, MessageId, RecipientOptions, ReversePath, Timestamp,
    compose::{encoded_words, multipart, text_part},
};
use operation_schema::{Problem, ProblemKind};
use search::masking::Masking;
use store::{
    blob::PendingBlob,
    command::{Accept, Addressee, Command, correspondents::REPLY_PROTOCOL},
    record::spool::Route,
};

use crate::{
    error::{GroupwareError, Result},
    outgoing::AuthorSigner,
    user::User,
};

/// The protocol name that the message's history shows for scheduling mail.
const PROTOCOL: &str = "calendar";

/// A recipient, its route, and the number of recipients on other servers that it leads to.
pub(super) type Routed = (EmailAddress, Route, u32);

/// A message that is not counted, scanned or signed yet.
pub(crate) struct MailDraft {
    from: EmailAddress,
    /// The envelope sender, which gets the bounces. This is the delegate, if a delegate has made the change.
    sender: EmailAddress,
    recipients: Vec<Routed>,
    pub(super) text: Vec<u8>,
    /// The rules that hide the user's real name and addresses. Set if the message is from a masked (disposable) address.
    pub(super) masking: Option<Masking>,
    protocol: &'static str,
}

impl MailDraft {
    pub(super) fn new(
        message: &ItipMessage,
        name: Option<&str>,
        delegate: Option<&EmailAddress>,
        recipients: Vec<Routed>,
        now: Timestamp,
    ) -> Result<Self> {
        let from = EmailAddress::parse_utf8(&message.from).map_err(failed)?;
        let MailText { mut subject, body } = MailText::of(message);
        if !subject.is_ascii() || subject.contains("=?") {
            subject = encoded_words(&subject);
        }
        let to: Vec<_> = recipients.iter().map(|(to, ..)| format!("<{to}>")).collect();
        let name = name.map(message::compose::display_name).unwrap_or_default();
        let mut header = format!("Date: {}\r\nFrom: {name}<{from}>\r\n", now.rfc5322());
        header.extend(delegate.map(|delegate| format!("Sender: <{delegate}>\r\n")));
        header += &format!("To: {}\r\nSubject: {subject}\r\n", to.join(",\r\n "));
        // Nobody needs an out-of-office reply to an answer. RFC 3834 §5
        let method = Method::of(&message.calendar);
        if method.is_answer() {
            header += "Auto-Submitted: auto-replied\r\n";
        }
        header += "MIME-Version: 1.0\r\n";

        let part =
            |media: &str, text: &str| text_part(&format!("Content-Type: {media}; charset=utf-8\r\n"), text);
        let method_name = message.calendar.value("METHOD").unwrap_or(method.name());
        let calendar = part(
            &format!("text/calendar; method={method_name}"),
            &message.calendar.to_text(),
        );
        let parts = vec![part("text/plain", &body), calendar];
        let text = [header.into_bytes(), multipart("multipart/alternative", "", parts)].concat();
        Ok(Self {
            sender: delegate.unwrap_or(&from).clone(),
            from,
            recipients,
            text,
            masking: None,
            protocol: if method.is_answer() {
                REPLY_PROTOCOL
            } else {
                PROTOCOL
            },
        })
    }

    /// Counts the message and its recipients towards the user's sending limits.
    fn count(&self, user: &User) -> std::result::Result<(), Exceeded> {
        let limits = &user.groupware.limits;
        limits.composed(user.account, user.tenant, self.recipients.len())?;
        (0..self.leaving()).try_for_each(|_| limits.sent(user.account, user.tenant, 1))
    }

    fn leaving(&self) -> u32 {
        self.recipients.iter().map(|(.., leaving)| leaving).sum()
    }

    async fn accept(self, user: &User) -> Result<(Accept, Arc<PendingBlob>)> {
        let (node, directory) = (&user.groupware.node, &user.groupware.directory);
        let (id, at): (MessageId, _) = (node.ids.id(), node.clock.timestamp());
        let author = (self.leaving() > 0).then_some(&self.from);
        let mut signer = AuthorSigner::new(node, directory, author).await?;
        let host = self.from.domain().to_string();
        let mut blob = signer.write(node, user.tenant, (id, &host), &self.text).await?;

        let mut spooled = node.generated_message(user.tenant, id, &blob.sealed.blob);
        spooled.reverse_path = ReversePath::Address(self.sender);
        spooled.arrival.login = Some(user.account);
        spooled.arrival.protocol = self.protocol.to_owned();
        // The parts are encoded, so only addresses can have non-ASCII characters.
        if !self.text.is_ascii() {
            (spooled.body, spooled.options.utf8) = (BodyKind::EightBitMime, true);
        }
        let addressees = self.recipients.into_iter().map(|(address, route, _)| Addressee {
            original: address.to_string(),
            address,
            route,
            options: RecipientOptions::default(),
        });
        spooled.recipients = addressees.collect();

        if let Some(scanner) = node.mail_scanner()
            && let Some(mut changed) = scanner.scan(&mut spooled, &blob.sealed).await.map_err(refused)?
        {
            // A scanner may have added the user's login name to the message, so mask the message again.
            if let Some(masking) = self.masking {
                let masked = user.read(move |_| masking.message(&changed).map_err(GroupwareError::Forbidden));
                changed = masked.await?;
            }
            signer = AuthorSigner::new(node, directory, author).await?;
            signer.feed(&changed);
            let mut writer = node.store.blob_writer(user.tenant, node.ids.id());
            writer.push(&changed).await?;
            blob = Arc::new(writer.seal_pending());
            spooled.blob = blob.sealed.blob.clone();
        }

        spooled.signatures = signer.finish(at)?.unwrap_or_default();
        // From is an address of the calendar's owner, also if the log-in is that of a delegate.
        spooled.screening.is_author_proven = true;
        Ok((
            Accept::generated(spooled, blob.sealed.clone(), "/groupware"),
            blob,
        ))
    }
}

/// Messages for the spool. Their data is deleted when this is dropped, unless their command was applied.
#[derive(Default)]
pub struct Mailing(pub Vec<(Accept, Arc<PendingBlob>)>);

impl Mailing {
    /// Counts, scans, signs and writes the drafts.
    pub(crate) async fn of(user: &User, drafts: Vec<MailDraft>) -> Result<Self> {
        for draft in &drafts {
            user.check_sending(&draft.from)?;
        }

        let mut mailing = Self::default();
        for draft in drafts {
            if user.groupware.directory.is_suspended(user.account) {
                return Err(GroupwareError::Forbidden("the account is suspended"));
            }
            if user
                .groupware
                .directory
                .snapshot()
                .is_sending_banned(user.account)
            {
                return Err(refused(Problem::not_allowed(
                    directory::restrictions::SENDING_BANNED,
                )));
            }
            draft.count(user).map_err(|why| {
                let wait = match why {
                    Exceeded::Messages(wait) | Exceeded::Recipients(wait) => wait,
                    _ => Duration::ZERO,
                };
                Problem::too_many(format!("the attendees cannot be notified: {why}"), wait)
            })?;
            mailing.0.push(draft.accept(user).await?);
        }
        Ok(mailing)
    }

    /// Like [`Self::of`], for the removal of an event. An attendee cannot change its text, so a reply that is refused is left out:
    /// otherwise the event could never be removed.
    pub(crate) async fn of_removal(user: &User, drafts: Vec<MailDraft>) -> Result<Self> {
        let is_reply = drafts.iter().all(|draft| draft.protocol == REPLY_PROTOCOL);
        match Self::of(user, drafts).await {
            Err(GroupwareError::Scheduling { .. }) if is_reply => Ok(Self::default()),
            mailing => mailing,
        }
    }

    /// Returns `changes`, followed by the commands that accept the messages into the spool.
    pub(crate) fn after(&self, mut changes: Vec<Command>) -> Vec<Command> {
        changes.extend(self.0.iter().map(|(accept, _)| Command::Accept(accept.clone())));
        changes
    }
}

/// The error for mail that is refused, as by a scanner. After a temporary error, clients keep the change and try again.
fn refused(problem: Problem) -> GroupwareError {
    let why = format!("the mail about this event is refused: {}", problem.message);
    match problem.kind {
        ProblemKind::NotAllowed => GroupwareError::Scheduling {
            precondition: "valid-scheduling-message",
            why,
        },
        kind => Problem::new(kind, why).into(),
    }
}

fn failed(why: impl ToString) -> Problem {
    Problem::failed(why.to_string())
}
