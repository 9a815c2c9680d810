//! The table of phases and reply codes: what the client does after each reply.

use message::Greeting;

use super::login::{LoginExchange, allows_next_mechanism};
use super::{
    ClientError, ClientEvent, ClientPhase, DeliveryFailure, ServerExtensions, ServerReply, SmtpClient,
    StartTls,
};

impl SmtpClient {
    pub(super) fn receive_reply(&mut self, reply: ServerReply) {
        use ClientPhase as Phase;
        let is_lmtp = self.settings.is_lmtp;
        let refused = |phase, reply: &ServerReply| Err(DeliveryFailure::Refused(phase, reply.clone()));
        match (self.phase, reply.code) {
            (Phase::Quit, _) => self.phase = Phase::Closed,
            // This server will not read the rest of the text, or take it for commands.
            (Phase::Text, 400..) | (Phase::EndOfText, 421) => {
                self.transaction.decide_all(&refused(self.phase, &reply));
                self.fail(ClientError::Refused(reply));
            }
            (_, 421) => self.fail(ClientError::Refused(reply)),
            (Phase::Greeting, 200..300) => {
                self.hello = if is_lmtp { Greeting::Lhlo } else { Greeting::Ehlo };
                self.greet();
            }
            (Phase::Hello, 200..300) => self.greeted(&reply),
            // RFC 5321 §3.2
            (Phase::Hello, 400..) if self.hello == Greeting::Ehlo => {
                self.ehlo_refusal = Some(reply);
                self.hello = Greeting::Helo;
                self.greet();
            }
            (Phase::StartTls, 200..300) => {
                self.phase = Phase::Handshake;
                self.events.push_back(ClientEvent::StartTls);
            }
            (Phase::StartTls, 400..) if self.settings.start_tls != StartTls::Required => self.log_in(),
            (Phase::Login, 300..400) => match self.login.as_mut().and_then(|login| login.respond(&reply)) {
                Some(response) => self.command(Phase::Login, &response),
                None => self.fail(ClientError::LoginUnproven),
            },
            (Phase::Login, 200..300) => match self.login.take() {
                Some(login) if login.is_complete() => self.become_ready(),
                _ => self.fail(ClientError::LoginUnproven),
            },
            (Phase::Login, 400..) => self.login_refused(reply),
            (Phase::Greeting | Phase::Hello | Phase::StartTls | Phase::Reset, 400..) => {
                self.quit_with_error(ClientError::Refused(reply));
            }
            (Phase::Reset | Phase::Mail, 200..300) => self.continue_envelope(),
            (Phase::Mail | Phase::Data, 400..) => {
                self.transaction.decide_all(&refused(self.phase, &reply));
                self.continue_envelope();
            }
            (Phase::Recipient, 200..300) => {
                self.transaction.has_recipients = true;
                self.continue_envelope();
            }
            (Phase::Recipient, 400..) => {
                self.transaction
                    .decide(self.recipient, refused(self.phase, &reply));
                self.continue_envelope();
            }
            (Phase::Data, 300..400) if !self.transaction.is_decided() => {
                self.phase = Phase::Text;
                self.events.push_back(ClientEvent::SendText);
            }
            // Nobody is left to send the message to: it ends at once. RFC 2920 §3.1. LMTP has no reply to that.
            (Phase::Data, 300..400) if !self.transaction.has_recipients && !is_lmtp => {
                self.command(Phase::EndOfText, ".");
            }
            (Phase::EndOfText, 200..300 | 400..) => {
                // Some servers keep the transaction open when they refuse its text.
                self.needs_reset = !reply.is_positive();
                let result = match reply.is_positive() {
                    true => Ok(reply),
                    false => refused(self.phase, &reply),
                };
                if is_lmtp {
                    self.transaction.decide_next(result);
                } else {
                    self.transaction.decide_all(&result);
                }
                if self.transaction.is_decided() {
                    self.finish();
                }
            }
            _ => self.fail(ClientError::Unexpected(reply)),
        }
    }

    /// Sends EHLO, HELO or LHLO.
    pub(super) fn greet(&mut self) {
        let verb = match self.hello {
            Greeting::Ehlo => "EHLO",
            Greeting::Helo => "HELO",
            Greeting::Lhlo => "LHLO",
        };
        let line = format!("{verb} {}", self.settings.hostname);
        self.command(ClientPhase::Hello, &line);
    }

    fn greeted(&mut self, reply: &ServerReply) {
        self.offered = match self.hello {
            Greeting::Ehlo | Greeting::Lhlo => ServerExtensions::parse(reply),
            Greeting::Helo => ServerExtensions::default(),
        };
        match self.settings.start_tls {
            _ if self.tls.is_some() => self.log_in(),
            StartTls::IfOffered | StartTls::Required if self.offered.start_tls => {
                self.command(ClientPhase::StartTls, "STARTTLS");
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

    fn login_refused(&mut self, reply: ServerReply) {
        let may_go_on = self
            .mechanism
            .is_some_and(|mechanism| allows_next_mechanism(mechanism, &reply));
        if !may_go_on || !self.try_next_mechanism() {
            self.quit_with_error(ClientError::LoginRefused(reply));
        }
    }

    /// Sends AUTH. Returns false if no usable mechanism is left.
    fn try_next_mechanism(&mut self) -> bool {
        let Some(login) = &self.settings.login else {
            return false;
        };
        let is_private = self.tls.is_some() || self.settings.start_tls == StartTls::Never;

        while let Some(mechanism) = self.untried_mechanisms.pop_front() {
            if let Some((exchange, arguments)) =
                LoginExchange::begin(mechanism, login, &self.offered, self.tls.as_ref(), is_private)
            {
                self.mechanism = Some(mechanism);
                self.login = Some(exchange);
                self.command(ClientPhase::Login, &format!("AUTH {arguments}"));
                return true;
            }
        }
        false
    }

    /// Ends a session that the client cannot use.
    fn quit_with_error(&mut self, why: ClientError) {
        self.output.extend_from_slice(b"QUIT\r\n");
        self.fail(why);
    }
}
