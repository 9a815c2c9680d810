//! AUTH. RFC 4954

use auth::sasl::lines::{LineError, encode_challenge, parse_response};
use auth::{LoginDenial, LoginRequest, LoginStep};

use super::{Expected, SmtpEvent, SmtpServer};
use crate::reply::{SmtpReply, table};

impl<R> SmtpServer<R> {
    /// Answers [`SmtpEvent::Login`].
    pub fn answer_login(&mut self, step: LoginStep) {
        match step {
            LoginStep::Challenge(challenge) => {
                self.expected = Expected::SaslResponse { is_lost: false };
                self.send(&SmtpReply::new_challenge(&encode_challenge(&challenge)));
            }
            LoginStep::Accepted(login) => {
                self.login = Some(login);
                self.send(&table::AUTHENTICATED);
            }
            LoginStep::Denied(LoginDenial::Malformed) => self.refuse(table::BAD_RESPONSE),
            LoginStep::Denied(LoginDenial::Credentials) => self.refuse(table::AUTH_FAILED),
            LoginStep::Denied(LoginDenial::Temporary) => self.refuse(table::AUTH_TEMPORARY_FAILURE),
        }
    }

    pub(super) fn authenticate(&mut self, mechanism: &[u8], initial: Option<&[u8]>) {
        if self.settings.mechanisms.is_empty() {
            return self.refuse(table::NOT_IMPLEMENTED);
        }
        if self.login.is_some() {
            return self.refuse(table::AUTH_ALREADY);
        }
        match self.settings.mechanisms.begin(self.security, mechanism, initial) {
            Ok(request) => self.events.push_back(SmtpEvent::Login(request)),
            Err(why) => self.refuse(refusal(why)),
        }
    }

    pub(super) fn receive_response(&mut self, line: &[u8]) {
        let is_lost = self.expected == Expected::SaslResponse { is_lost: true };
        self.expected = Expected::Command;
        if is_lost {
            return self.refuse(table::AUTH_TEMPORARY_FAILURE);
        }
        if let Some(reply) = self.exceeded_limit() {
            return self.close(reply);
        }
        match parse_response(line).map(LoginRequest::Response) {
            Ok(request) => self.events.push_back(SmtpEvent::Login(request)),
            Err(why) => self.refuse(refusal(why)),
        }
    }
}

const fn refusal(why: LineError) -> SmtpReply {
    match why {
        LineError::UnknownMechanism => table::UNKNOWN_MECHANISM,
        LineError::TlsRequired => table::AUTH_NEEDS_TLS,
        LineError::Cancelled => table::AUTH_CANCELLED,
        LineError::NotBase64 => table::BAD_BASE64,
    }
}
