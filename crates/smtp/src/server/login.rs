//! The server's side of SMTP AUTH, and logins that are assumed without AUTH. RFC 4954

use std::sync::Arc;

use auth::sasl::lines::{LineError, encode_challenge, parse_response};
use auth::{Login, LoginDenial, LoginRequest, LoginStep};
use message::AccountId;

use super::{Expected, SmtpEvent, SmtpServer};
use crate::reply::{SmtpReply, table};

/// The mechanism name that marks a login which was assumed from the client's IP address, without AUTH.
const ASSUMED_MECHANISM: &str = "relay";

impl<R> SmtpServer<R> {
    /// Lets the client send as an account without AUTH, if it [can](Self::can_assume_login). AUTH replaces this login.
    pub fn assume_login(&mut self, account: AccountId, name: Arc<str>) {
        if self.can_assume_login() {
            self.login = Some(Login {
                account,
                name,
                mechanism: ASSUMED_MECHANISM,
            });
        }
    }

    /// Whether the client is between transactions, and has not logged in with credentials.
    pub fn can_assume_login(&self) -> bool {
        self.transaction.is_none() && (self.login.is_none() || self.has_assumed_login())
    }

    /// Whether the current login was set by [`Self::assume_login`].
    pub fn has_assumed_login(&self) -> bool {
        self.login
            .as_ref()
            .is_some_and(|login| login.mechanism == ASSUMED_MECHANISM)
    }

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
        if self.login.is_some() && !self.has_assumed_login() {
            return self.refuse(table::AUTH_ALREADY);
        }

        match self.settings.mechanisms.begin(self.security, mechanism, initial) {
            Ok(request) => self.events.push_back(SmtpEvent::Login(request)),
            Err(error) => self.refuse(line_error_reply(error)),
        }
    }

    pub(super) fn receive_response(&mut self, line: &[u8]) {
        let is_lost = self.expected == Expected::SaslResponse { is_lost: true };
        self.expected = Expected::Command;

        if is_lost {
            return self.refuse(table::AUTH_TEMPORARY_FAILURE);
        }
        if let Some(reply) = self.count_command_and_check_limits() {
            return self.close(reply);
        }

        match parse_response(line).map(LoginRequest::Response) {
            Ok(request) => self.events.push_back(SmtpEvent::Login(request)),
            Err(error) => self.refuse(line_error_reply(error)),
        }
    }
}

const fn line_error_reply(error: LineError) -> SmtpReply {
    match error {
        LineError::UnknownMechanism => table::UNKNOWN_MECHANISM,
        LineError::TlsRequired => table::AUTH_NEEDS_TLS,
        LineError::Cancelled => table::AUTH_CANCELLED,
        LineError::NotBase64 => table::BAD_BASE64,
    }
}
