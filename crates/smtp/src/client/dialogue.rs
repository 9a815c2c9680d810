//! The SMTP client's state table: for each phase and reply code, what the client does next.

use message::Greeting;

use super::login::{LoginExchange, allows_next_mechanism};
use super::{
    ClientError, ClientEvent, ClientPhase, DeliveryFailure, RecipientResult, ServerExtensions, ServerReply,
    SmtpClient, StartTls,
};

impl SmtpClient {
    /// Advances the session by one complete reply. A reply that the table does not expect ends the session.
    pub(super) fn receive_reply(&mut self, reply: ServerReply) {
        use ClientPhase as Phase;
        let is_lmtp = self.settings.is_lmtp;

        match (self.phase, reply.code) {
            (Phase::Quit, _) => self.phase = Phase::Closed,
            // The server has refused the message early or is closing the connection. The session cannot go on, because the server
            // would ignore any remaining text, or execute that text as commands.
            (Phase::Text, 400..) | (Phase::EndOfText, 421) => {
                self.transaction
                    .set_remaining_results(&refused_result(self.phase, &reply));
                self.fail(ClientError::Refused(reply));
            }
            (_, 421) => self.fail(ClientError::Refused(reply)),

            (Phase::Greeting, 200..300) => {
                self.hello = if is_lmtp { Greeting::Lhlo } else { Greeting::Ehlo };
                self.send_hello();
            }
            (Phase::Hello, 200..300) => self.handle_hello_reply(&reply),
            // Fall back to HELO if the server refuses EHLO. RFC 5321 §3.2
            (Phase::Hello, 400..) if self.hello == Greeting::Ehlo => {
                self.ehlo_refusal = Some(reply);
                self.hello = Greeting::Helo;
                self.send_hello();
            }

            (Phase::StartTls, 200..300) => {
                self.phase = Phase::Handshake;
                self.events.push_back(ClientEvent::StartTls);
            }
            (Phase::StartTls, 400..) if self.settings.start_tls != StartTls::Required => self.log_in(),
            (Phase::Login, 300..400) => match self.login.as_mut().and_then(|login| login.respond(&reply)) {
                Some(response) => self.send_command(Phase::Login, &response),
                None => self.fail(ClientError::LoginUnproven),
            },
            (Phase::Login, 200..300) => match self.login.take() {
                Some(login) if login.is_complete() => self.become_ready(),
                _ => self.fail(ClientError::LoginUnproven),
            },
            (Phase::Login, 400..) => self.handle_login_refusal(reply),
            (Phase::Greeting | Phase::Hello | Phase::StartTls | Phase::Reset, 400..) => {
                self.quit_with_error(ClientError::Refused(reply));
            }

            (Phase::Reset | Phase::Mail, 200..300) => self.continue_envelope(),
            (Phase::Mail | Phase::Data, 400..) => {
                self.transaction
                    .set_remaining_results(&refused_result(self.phase, &reply));
                self.continue_envelope();
            }
            (Phase::Recipient, 200..300) => {
                self.transaction.has_recipients = true;
                self.continue_envelope();
            }
            (Phase::Recipient, 400..) => {
                self.transaction
                    .set_result(self.recipient, refused_result(self.phase, &reply));
                self.continue_envelope();
            }
            (Phase::Data, 300..400) if !self.transaction.has_all_results() => {
                self.phase = Phase::Text;
                self.events.push_back(ClientEvent::SendText);
            }
            // The server has accepted a pipelined DATA although it refused every recipient, so send an empty message
            // (RFC 2920 §3.1). An LMTP server would not reply to such a message.
            (Phase::Data, 300..400) if !self.transaction.has_recipients && !is_lmtp => {
                self.send_command(Phase::EndOfText, ".");
            }
            (Phase::EndOfText, 200..300 | 400..) => self.handle_message_reply(reply),
            _ => self.fail(ClientError::Unexpected(reply)),
        }
    }

    /// Records the reply to the end of the message. SMTP has one such reply for all recipients, while LMTP has one for each
    /// accepted recipient (RFC 2033 §4.2).
    fn handle_message_reply(&mut self, reply: ServerReply) {
        // Some servers keep the transaction open after they have refused the message.
        self.needs_reset = !reply.is_positive();

        let result = if reply.is_positive() {
            Ok(reply)
        } else {
            refused_result(self.phase, &reply)
        };
        if self.settings.is_lmtp {
            self.transaction.set_next_result(result);
        } else {
            self.transaction.set_remaining_results(&result);
        }

        if self.transaction.has_all_results() {
            self.finish_transaction();
        }
    }

    /// Sends EHLO, HELO or LHLO.
    pub(super) fn send_hello(&mut self) {
        let verb = match self.hello {
            Greeting::Ehlo => "EHLO",
            Greeting::Helo => "HELO",
            Greeting::Lhlo => "LHLO",
        };
        let line = format!("{verb} {}", self.settings.hostname);
        self.send_command(ClientPhase::Hello, &line);
    }

    /// Notes the server's extensions, and continues with STARTTLS or AUTH.
    fn handle_hello_reply(&mut self, reply: &ServerReply) {
        self.offered = match self.hello {
            Greeting::Ehlo | Greeting::Lhlo => ServerExtensions::parse(reply),
            Greeting::Helo => ServerExtensions::default(),
        };

        match self.settings.start_tls {
            _ if self.tls.is_some() => self.log_in(),
            StartTls::IfOffered | StartTls::Required if self.offered.start_tls => {
                self.send_command(ClientPhase::StartTls, "STARTTLS");
            }
            StartTls::Required => self.quit_with_error(ClientError::TlsNotOffered),
            StartTls::Never | StartTls::IfOffered => self.log_in(),
        }
    }

    fn log_in(&mut self) {
        if self.settings.login.is_none() {
            self.become_ready();
        } else if !self.try_next_mechanism() {
            self.quit_with_error(ClientError::LoginNotOffered);
        }
    }

    fn handle_login_refusal(&mut self, reply: ServerReply) {
        let may_go_on = self
            .mechanism
            .is_some_and(|mechanism| allows_next_mechanism(mechanism, &reply));
        if !may_go_on || !self.try_next_mechanism() {
            self.quit_with_error(ClientError::LoginRefused(reply));
        }
    }

    /// Sends AUTH with the next usable SASL mechanism. Returns false if none is left.
    fn try_next_mechanism(&mut self) -> bool {
        let Some(login) = &self.settings.login else {
            return false;
        };
        let may_send_secret = self.tls.is_some() || self.settings.start_tls == StartTls::Never;

        while let Some(mechanism) = self.untried_mechanisms.pop_front() {
            if let Some((exchange, arguments)) = LoginExchange::begin(
                mechanism,
                login,
                &self.offered,
                self.tls.as_ref(),
                may_send_secret,
            ) {
                self.mechanism = Some(mechanism);
                self.login = Some(exchange);
                self.send_command(ClientPhase::Login, &format!("AUTH {arguments}"));
                return true;
            }
        }
        false
    }

    /// Ends a session that the client cannot use.
    fn quit_with_error(&mut self, error: ClientError) {
        self.output.extend_from_slice(b"QUIT\r\n");
        self.fail(error);
    }
}

fn refused_result(phase: ClientPhase, reply: &ServerReply) -> RecipientResult {
    Err(DeliveryFailure::Refused(phase, reply.clone()))
}
