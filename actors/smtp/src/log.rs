//! The log lines about incoming messages, on the target `angarium::message`. The field `message` is the id of the message, here
//! and in the lines about its deliveries.

use message::{address::ReversePath, id::MessageId};
use smtp::{Mail, RecipientPath, SmtpReply};
use telemetry::{SMTP_MESSAGES_ACCEPTED, SMTP_MESSAGES_REFUSED, SMTP_MESSAGES_SIZE};

use super::SmtpSession;

impl SmtpSession {
    pub(super) fn log_refused_sender(&self, mail: &Mail, reply: &SmtpReply) {
        telemetry::SMTP_SENDERS_REFUSED.count(1);
        tracing::info!(
            target: "angarium::message",
            connection = %self.connection.id,
            peer = %self.state.peer,
            from = %mail.reverse_path,
            login = self.login().map(|login| &*login.name),
            reason = reply.wire().trim_end(),
            "a sender was refused",
        );
    }

    pub(super) fn log_refused_recipient(&self, recipient: &RecipientPath, reply: &SmtpReply) {
        telemetry::SMTP_RECIPIENTS_REFUSED.count(1);
        tracing::info!(
            target: "angarium::message",
            connection = %self.connection.id,
            peer = %self.state.peer,
            from = self.mail().map(|mail| display(&mail.reverse_path)),
            recipient = self.address(recipient).map(display),
            login = self.login().map(|login| &*login.name),
            reason = reply.wire().trim_end(),
            "a recipient was refused",
        );
    }

    /// Logs the reply to a message.
    pub(super) fn log_end(&self, reply: &SmtpReply, octets: Option<u64>) {
        if reply.is_positive() {
            self.log_accepted(octets);
        } else {
            self.log_refused(reply);
        }
    }

    fn log_accepted(&self, octets: Option<u64>) {
        SMTP_MESSAGES_ACCEPTED.count(1);
        octets
            .iter()
            .for_each(|octets| SMTP_MESSAGES_SIZE.record(*octets));
        let server = &self.state.server;
        let Some(transaction) = server.transaction() else {
            return;
        };
        tracing::info!(
            target: "angarium::message",
            message = transaction.message_id().map(display),
            connection = %self.connection.id,
            peer = %self.state.peer,
            from = %transaction.mail.reverse_path,
            recipients = transaction.recipients.len(),
            size = octets,
            tls = self.connection.tls().map(|tls| tls.version),
            login = server.login().map(|login| &*login.name),
            "accepted",
        );
    }

    /// Describes a message whose text begins.
    pub(super) fn incoming(&self, id: MessageId) -> Option<Incoming> {
        let transaction = self.state.server.transaction()?;
        Some(Incoming {
            message: id,
            from: transaction.mail.reverse_path.clone(),
            recipients: transaction.recipients.len(),
        })
    }

    pub(super) fn log_refused(&self, reply: &SmtpReply) {
        SMTP_MESSAGES_REFUSED.count(1);
        let incoming = self.incoming.as_ref();
        tracing::info!(
            target: "angarium::message",
            message = incoming.map(|it| display(it.message)),
            connection = %self.connection.id,
            peer = %self.state.peer,
            from = incoming.map(|it| display(&it.from)),
            recipients = incoming.map(|it| it.recipients),
            login = self.login().map(|login| &*login.name),
            reason = reply.wire().trim_end(),
            "refused",
        );
    }
}

/// A message whose text is arriving. When it is refused, the transaction may have ended already.
pub(super) struct Incoming {
    message: MessageId,
    from: ReversePath,
    recipients: usize,
}
