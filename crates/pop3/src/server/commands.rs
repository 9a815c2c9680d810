//! What each command does, before and after the log-in.

use auth::sasl::lines::{ClientSecurity, LineError};
use auth::{LoginRequest, Secret};

use super::{Expected, Pop3Event, Pop3Server};
use crate::command::Pop3Command;
use crate::text::MessageText;

/// How many messages LIST and UIDL put into one part of their reply.
const LISTED_AT_ONCE: usize = 4096;

const NO_SUCH_MESSAGE: &str = "no such message";
const WRONG_STATE: &str = "not possible in this state";
const TLS_REQUIRED: &str = "login needs TLS, use STLS first";

impl Pop3Server {
    pub(super) fn execute(&mut self, command: Pop3Command<'_>) {
        let Some(maildrop) = &mut self.maildrop else {
            return self.execute_before_login(command);
        };
        let reply = match command {
            Pop3Command::Capa => return self.capabilities(),
            Pop3Command::Noop => "+OK".to_owned(),
            Pop3Command::Stat => {
                let (count, octets) = maildrop.total();
                format!("+OK {count} {octets}")
            }
            Pop3Command::List(None) | Pop3Command::Uidl(None) => {
                let (count, octets) = maildrop.total();
                self.send(&format!("+OK {count} messages ({octets} octets)"));
                return self.list_after(0, command == Pop3Command::Uidl(None));
            }
            Pop3Command::List(Some(number)) => match maildrop.message(number) {
                Some(message) => format!("+OK {number} {}", message.octets),
                None => return self.fail(NO_SUCH_MESSAGE),
            },
            Pop3Command::Uidl(Some(number)) => match maildrop.message(number) {
                Some(message) => format!("+OK {number} {}", maildrop.unique_id(message)),
                None => return self.fail(NO_SUCH_MESSAGE),
            },
            Pop3Command::Retr { number, lines } => {
                let Some(message) = maildrop.message(number) else {
                    return self.fail(NO_SUCH_MESSAGE);
                };
                self.event = Some(Pop3Event::Retrieve {
                    uid: message.uid,
                    part: 0,
                });
                self.expected = Expected::Message {
                    uid: message.uid,
                    reply: match lines {
                        None => format!("+OK {} octets", message.octets),
                        Some(_) => "+OK top of message follows".to_owned(),
                    },
                    part: 0,
                    text: MessageText::new(lines),
                };
                return;
            }
            // This does not count as an error of the client: a client that deletes what it has fetched must still get all messages.
            Pop3Command::Dele(_) if maildrop.is_read_only => {
                "-ERR [SYS/PERM] this password may not delete mail".to_owned()
            }
            Pop3Command::Dele(number) => match maildrop.delete(number) {
                true => "+OK marked as deleted".to_owned(),
                false => return self.fail(NO_SUCH_MESSAGE),
            },
            Pop3Command::Rset => {
                maildrop.undelete_all();
                "+OK".to_owned()
            }
            Pop3Command::Quit => {
                let deleted = maildrop.deleted();
                if deleted.is_empty() {
                    return self.close("+OK bye");
                }
                self.event = Some(Pop3Event::Remove(deleted));
                return;
            }
            Pop3Command::Auth { .. }
            | Pop3Command::Mechanisms
            | Pop3Command::User(_)
            | Pop3Command::Pass(_)
            | Pop3Command::Stls => {
                return self.refuse(WRONG_STATE);
            }
        };
        self.send(&reply);
    }

    fn execute_before_login(&mut self, command: Pop3Command<'_>) {
        match command {
            Pop3Command::Capa => self.capabilities(),
            Pop3Command::Quit => self.close("+OK bye"),
            Pop3Command::User(_) | Pop3Command::Pass(_) if !self.can_log_in() => self.refuse(TLS_REQUIRED),
            // USER is accepted for any name, so that it does not reveal whether the account exists. RFC 1939 §13
            Pop3Command::User(name) => {
                self.user = Some(name.into());
                self.send("+OK send PASS");
            }
            Pop3Command::Pass(password) => match self.user.take() {
                Some(name) => self.log_in(Ok(LoginRequest::Password {
                    command: "USER",
                    name,
                    password: Secret::new(password),
                })),
                None => self.refuse("send USER first"),
            },
            Pop3Command::Mechanisms => {
                self.send("+OK mechanisms follow");
                for name in self.settings.mechanisms.names(self.security).split_whitespace() {
                    self.send(name);
                }
                self.send(".");
            }
            Pop3Command::Auth { mechanism, initial } => {
                let initial = initial.map(str::as_bytes);
                let mechanisms = &self.settings.mechanisms;
                self.log_in(mechanisms.begin(self.security, mechanism.as_bytes(), initial));
            }
            Pop3Command::Stls if self.security != ClientSecurity::Clear => {
                self.refuse("TLS is active already")
            }
            Pop3Command::Stls if self.settings.stls => {
                self.send("+OK begin TLS");
                self.expected = Expected::TlsHandshake;
            }
            Pop3Command::Stls => self.refuse("TLS is not available"),
            _ => self.refuse(WRONG_STATE),
        }
    }

    pub(super) fn log_in(&mut self, request: Result<LoginRequest, LineError>) {
        match request {
            Ok(request) => self.event = Some(Pop3Event::Login(request)),
            Err(LineError::UnknownMechanism) => self.refuse("unknown mechanism"),
            Err(LineError::TlsRequired) => self.refuse(TLS_REQUIRED),
            Err(LineError::Cancelled) => self.refuse("the exchange is cancelled"),
            Err(LineError::NotBase64) => self.refuse("not base64"),
        }
    }

    /// Writes the reply to CAPA. RFC 2449 §5
    fn capabilities(&mut self) {
        let is_before_login = self.maildrop.is_none();
        let sasl = format!("SASL {}", self.settings.mechanisms.names(self.security));
        let has_stls = self.settings.stls && self.security == ClientSecurity::Clear;
        for (is_offered, line) in [
            (true, "+OK capability list follows"),
            (true, "TOP"),
            (true, "UIDL"),
            (self.can_log_in(), "USER"),
            (is_before_login && has_stls, "STLS"),
            (is_before_login && self.can_log_in(), &sasl),
            (true, "RESP-CODES"),
            (true, "AUTH-RESP-CODE"),
            (true, "PIPELINING"),
            (true, "EXPIRE NEVER"),
            (true, "."),
        ] {
            if is_offered {
                self.send(line);
            }
        }
    }

    /// The next lines of the reply to LIST or UIDL.
    pub(super) fn list_after(&mut self, last: usize, has_unique_ids: bool) {
        let Some(maildrop) = &self.maildrop else { return };
        let mut listed = None;
        for (number, message) in maildrop.messages_after(last).take(LISTED_AT_ONCE) {
            let line = match has_unique_ids {
                true => format!("{number} {}\r\n", maildrop.unique_id(message)),
                false => format!("{number} {}\r\n", message.octets),
            };
            self.output.extend_from_slice(line.as_bytes());
            listed = Some(number);
        }
        match listed {
            Some(last) if maildrop.messages_after(last).next().is_some() => {
                self.expected = Expected::Listing { has_unique_ids, last };
            }
            _ => {
                self.expected = Expected::Command;
                self.send(".");
            }
        }
    }

    fn can_log_in(&self) -> bool {
        self.settings.mechanisms.offered(self.security).next().is_some()
    }
}
