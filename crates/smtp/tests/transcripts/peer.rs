//! The caller of an SMTP server, without sockets and store. example.org has the accounts alice, bob and postmaster, all with the
//! password `secret`, and full, which is over its quota.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use auth::sasl::lines::ClientSecurity;
use auth::sasl::{Exchange, ExchangeContext, ExchangeStep, Refusal};
use auth::{Login, LoginDenial, LoginRequest, LoginStep};
use bytes::{Buf, Bytes};
use message::{AccountId, ForwardPath, HeaderGauge, HeaderLimits, MessageId, Tick};
use smtp::reply::table;
use smtp::{SmtpEvent, SmtpReply, SmtpServer, SmtpSettings};

const HEADER_LIMITS: HeaderLimits = HeaderLimits {
    octets: u64::MAX,
    field_octets: u64::MAX,
    fields: u32::MAX,
    hops: 100,
};

pub(crate) struct SmtpPeer {
    pub(crate) server: SmtpServer<u8>,
    pub(crate) now: Tick,
    /// What the server has sent.
    pub(crate) output: String,
    pub(crate) accepted: Vec<Accepted>,
    /// Whether the next turn ends in a crash, and whether a message that was accepted in it is durable.
    pub(crate) crash: Option<bool>,
    unread: Bytes,
    /// The text of the message, or why it is refused.
    text: Result<Vec<u8>, SmtpReply>,
    /// What the header of a message may have.
    pub(crate) header_limits: HeaderLimits,
    header: HeaderGauge,
    messages: u128,
    /// The messages that were accepted.
    durable: BTreeSet<MessageId>,
    exchange: Option<Exchange>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Accepted {
    pub(crate) reverse_path: String,
    pub(crate) recipients: Vec<String>,
    pub(crate) text: Vec<u8>,
}

impl SmtpPeer {
    pub(crate) fn new(settings: SmtpSettings) -> Self {
        let client = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
        let mut peer = Self {
            server: SmtpServer::new(Arc::new(settings), client, ClientSecurity::Clear, Tick::ZERO),
            now: Tick::ZERO,
            output: String::new(),
            accepted: Vec::new(),
            crash: None,
            unread: Bytes::new(),
            text: Ok(Vec::new()),
            header_limits: HEADER_LIMITS,
            header: HeaderGauge::new(HEADER_LIMITS),
            messages: 0,
            durable: BTreeSet::new(),
            exchange: None,
        };
        peer.collect_output();
        peer
    }

    /// A packet arrives.
    pub(crate) fn receive(&mut self, octets: &[u8]) {
        self.unread = [&*self.unread, octets].concat().into();
        while self.server.is_ready(&self.unread) {
            if let Some(is_durable) = self.crash.take() {
                self.crash(is_durable);
                continue;
            }
            let consumed = self.turn();
            assert!(
                (1..=self.unread.len()).contains(&consumed),
                "{consumed} octets consumed"
            );
            self.unread.advance(consumed);
            self.collect_output();
        }
        if self.server.has_ended() || self.server.awaits_tls() {
            self.unread.clear();
        }
        assert!(self.unread.len() < 13_000, "{} octets wait", self.unread.len());
    }

    pub(crate) fn establish_tls(&mut self) {
        assert!(self.server.awaits_tls());
        self.server.tls_established(ClientSecurity::Encrypted, self.now);
    }

    pub(crate) fn wait(&mut self, time: Duration) {
        self.now += time;
        self.server.timeout(self.now);
        self.handle_events();
        self.collect_output();
    }

    /// Processes input, of which nothing remains except what is durable.
    fn crash(&mut self, is_durable: bool) {
        let checkpoint = self.server.clone();
        let (accepted, durable) = (self.accepted.clone(), self.durable.clone());
        self.turn();
        if !is_durable {
            (self.accepted, self.durable) = (accepted, durable);
        }
        self.exchange = None;
        self.server = checkpoint.recover(true);
    }

    fn turn(&mut self) -> usize {
        let consumed = self.server.receive(&self.unread, self.now);
        self.handle_events();
        consumed
    }

    fn collect_output(&mut self) {
        let output = self.server.output();
        self.output
            .push_str(std::str::from_utf8(&output).expect("replies are ASCII"));
    }

    fn handle_events(&mut self) {
        while let Some(event) = self.server.poll() {
            match event {
                SmtpEvent::Mail(mail) => self.server.begin_transaction(mail),
                SmtpEvent::Recipient(named) => {
                    let route = route(&named.path);
                    self.server.answer_recipient(named, route);
                }
                SmtpEvent::BodyBegin => {
                    self.text = Ok(Vec::new());
                    self.header = HeaderGauge::new(self.header_limits);
                    self.messages += 1;
                    let id = MessageId::from_bytes(self.messages.to_be_bytes());
                    self.server.answer_data(Ok(id));
                }
                SmtpEvent::Body(octets) => {
                    assert!(!octets.is_empty());
                    if self.header.feed(&octets).is_err() {
                        self.text = Err(table::TOO_MANY_HOPS);
                    }
                    if let Ok(text) = &mut self.text {
                        text.extend_from_slice(&octets);
                    }
                }
                SmtpEvent::BodyAborted(_) => self.text = Err(table::LOCAL_ERROR),
                SmtpEvent::BodyEnd { octets } => {
                    let reply = self.accept(octets);
                    self.server.answer_message(reply);
                }
                SmtpEvent::BodyLost => {
                    let id = self.server.transaction().unwrap().message_id().unwrap();
                    let is_durable = self.durable.contains(&id);
                    self.server.answer_message(if is_durable {
                        table::ACCEPTED
                    } else {
                        table::LOCAL_ERROR
                    });
                }
                SmtpEvent::Login(LoginRequest::Begin {
                    mechanism, initial, ..
                }) => {
                    let mut exchange = Exchange::new(mechanism, ExchangeContext::default());
                    let step = exchange.begin(initial.as_ref().map(|initial| initial.expose()));
                    self.exchange = Some(exchange);
                    self.server.answer_login(log_in(step));
                }
                SmtpEvent::Login(LoginRequest::Response(response)) => {
                    let step = self.exchange.as_mut().unwrap().receive(response.expose());
                    self.server.answer_login(log_in(step));
                }
                SmtpEvent::Login(LoginRequest::Password { .. }) => panic!("SMTP has only SASL"),
                SmtpEvent::Xclient(client) => match client.login {
                    Some(name) if name != "alice@example.org" => self.server.reply(table::AUTH_FAILED),
                    name => {
                        let address = client.address.unwrap_or(self.server.peer());
                        let settings = Arc::new(self.server.settings().clone());
                        self.server
                            .restart(settings, address, name.map(|name| login(&name)));
                    }
                },
            }
        }
    }

    fn accept(&mut self, octets: u64) -> SmtpReply {
        let text = match std::mem::replace(&mut self.text, Ok(Vec::new())) {
            Ok(text) => text,
            Err(reply) => return reply,
        };
        assert_eq!(octets, text.len() as u64);
        let transaction = self.server.transaction().unwrap();
        let recipients = transaction.recipients.iter();
        self.accepted.push(Accepted {
            reverse_path: transaction.mail.reverse_path.to_string(),
            recipients: recipients
                .map(|recipient| recipient.named.original.to_string())
                .collect(),
            text,
        });
        self.durable.insert(transaction.message_id().unwrap());
        table::ACCEPTED
    }
}

fn route(path: &ForwardPath) -> Result<u8, SmtpReply> {
    let address = match path {
        ForwardPath::Postmaster => return Ok(0),
        ForwardPath::Address(address) => address.lookup_key(),
    };
    match address.rsplit_once('@') {
        Some(("postmaster", "example.org")) => Ok(0),
        Some(("alice", "example.org")) => Ok(1),
        Some(("bob", "example.org")) => Ok(2),
        Some(("full", "example.org")) => Err(table::MAILBOX_FULL),
        Some((_, "example.org")) => Err(table::NO_SUCH_MAILBOX),
        _ => Err(table::RELAY_DENIED),
    }
}

fn log_in(step: ExchangeStep) -> LoginStep {
    match step {
        ExchangeStep::Challenge(challenge) => LoginStep::Challenge(challenge),
        ExchangeStep::Password(name, password) if password.expose() == b"secret" => {
            LoginStep::Accepted(login(name.key()))
        }
        ExchangeStep::Refused(_, Refusal::Malformed(_)) => LoginStep::Denied(LoginDenial::Malformed),
        _ => LoginStep::Denied(LoginDenial::Credentials),
    }
}

fn login(name: &str) -> Login {
    Login {
        account: AccountId::from_bytes([1; 16]),
        name: name.into(),
        mechanism: "PLAIN",
    }
}
