//! The caller of a POP3 server, without sockets and store. `ada@example.org` has the password `secret`.

use std::sync::Arc;
use std::time::Duration;

use auth::sasl::lines::{ClientSecurity, Mechanisms};
use auth::sasl::{Exchange, ExchangeContext, ExchangeStep, Mechanism, Refusal};
use auth::{LoginDenial, LoginRequest, Secret};
use bytes::{Buf, Bytes};
use message::Tick;
use pop3::{ListedMessage, Maildrop, MessagePart, Pop3Event, Pop3Login, Pop3Server, Pop3Settings};

pub(crate) struct Pop3Peer {
    pub(crate) server: Pop3Server,
    pub(crate) now: Tick,
    /// What the server has sent.
    pub(crate) output: String,
    /// Octets of a part of a message.
    pub(crate) part_size: usize,
    /// The numbers of the removed messages.
    pub(crate) removed: Vec<u32>,
    messages: Vec<Vec<u8>>,
    unread: Bytes,
    exchange: Option<Exchange>,
}

pub(crate) fn settings() -> Pop3Settings {
    let mechanisms = vec![Mechanism::Plain, Mechanism::Login];
    Pop3Settings {
        hostname: "mail.example.org".to_owned(),
        stls: false,
        mechanisms: Mechanisms {
            clear: mechanisms.clone(),
            tls: mechanisms,
        },
        max_line: 255,
        max_errors: 20,
        max_failed_logins: 5,
        idle_timeout: Duration::from_secs(600),
        login_timeout: Duration::from_secs(180),
        session_timeout: Duration::from_secs(86_400),
    }
}

impl Pop3Peer {
    pub(crate) fn new(settings: Pop3Settings, messages: Vec<Vec<u8>>) -> Self {
        let mut peer = Self {
            server: Pop3Server::new(Arc::new(settings), ClientSecurity::Clear, Tick::ZERO),
            now: Tick::ZERO,
            output: String::new(),
            part_size: 5,
            removed: Vec::new(),
            messages,
            unread: Bytes::new(),
            exchange: None,
        };
        peer.collect_output();
        peer
    }

    /// A packet arrives.
    pub(crate) fn receive(&mut self, octets: &[u8]) {
        self.unread = [&*self.unread, octets].concat().into();
        while self.server.is_ready(&self.unread) {
            let consumed = self.server.receive(&self.unread, self.now);
            assert!(
                (1..=self.unread.len()).contains(&consumed),
                "{consumed} octets consumed"
            );
            self.unread.advance(consumed);
            self.answer();
            while self.server.has_more() {
                self.server.continue_reply(self.now);
                self.answer();
            }
        }
        if self.server.has_ended() || self.server.awaits_tls() {
            self.unread.clear();
        }
        assert!(self.unread.len() < 13_000, "{} octets wait", self.unread.len());
    }

    fn collect_output(&mut self) {
        let output = self.server.output();
        self.output
            .push_str(std::str::from_utf8(&output).expect("replies and messages are ASCII"));
    }

    fn answer(&mut self) {
        match self.server.poll() {
            None => {}
            Some(Pop3Event::Login(LoginRequest::Password { name, password, .. })) => {
                let login = self.log_in(&name, &password);
                self.server.answer_login(login);
            }
            Some(Pop3Event::Login(LoginRequest::Begin {
                mechanism, initial, ..
            })) => {
                let mut exchange = Exchange::new(mechanism, ExchangeContext::default());
                let step = exchange.begin(initial.as_ref().map(Secret::expose));
                self.exchange = Some(exchange);
                self.follow(step);
            }
            Some(Pop3Event::Login(LoginRequest::Response(response))) => {
                let step = self.exchange.as_mut().unwrap().receive(response.expose());
                self.follow(step);
            }
            Some(Pop3Event::Retrieve { uid, part }) => {
                let message = &self.messages[uid as usize / 10 - 1];
                let start = (part as usize * self.part_size).min(message.len());
                let end = (start + self.part_size).min(message.len());
                self.server.answer_message(Some(MessagePart {
                    octets: Bytes::copy_from_slice(&message[start..end]),
                    is_last: end == message.len(),
                }));
            }
            Some(Pop3Event::Remove(uids)) => {
                self.removed = uids.iter().map(|uid| uid / 10).collect();
                self.server.answer_quit(true);
            }
        }
        self.collect_output();
    }

    fn follow(&mut self, step: ExchangeStep) {
        let login = match step {
            ExchangeStep::Challenge(challenge) => Pop3Login::Challenge(challenge),
            ExchangeStep::Password(name, password) => self.log_in(name.key(), &password),
            ExchangeStep::Refused(_, Refusal::Malformed(_)) => Pop3Login::Denied(LoginDenial::Malformed),
            _ => Pop3Login::Denied(LoginDenial::Credentials),
        };
        self.server.answer_login(login);
    }

    fn log_in(&self, name: &str, password: &Secret) -> Pop3Login {
        if name != "ada@example.org" || password.expose() != b"secret" {
            return Pop3Login::Denied(LoginDenial::Credentials);
        }
        let messages = (1..).zip(&self.messages).map(|(number, message)| ListedMessage {
            uid: number * 10,
            octets: message.len() as u64,
        });
        Pop3Login::Opened(Arc::new(Maildrop {
            uid_validity: 1_700_000_000,
            messages: messages.collect(),
        }))
    }
}
