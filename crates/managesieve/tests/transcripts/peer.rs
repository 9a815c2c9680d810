//! The caller of a ManageSieve server, without sockets, store and Sieve. `ada@example.org` has the password `secret`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use auth::{
    Login, LoginDenial, LoginRequest, LoginStep, Secret,
    sasl::{
        Mechanism,
        lines::{ClientSecurity, Mechanisms},
    },
};
use managesieve::*;
use message::{AccountId, Tick};

pub(crate) struct ManageSievePeer {
    pub(crate) server: ManageSieveServer,
    pub(crate) now: Tick,
    /// What the server has sent.
    pub(crate) output: String,
    pub(crate) scripts: BTreeMap<String, String>,
    unread: Vec<u8>,
}

pub(crate) fn settings() -> ManageSieveSettings {
    ManageSieveSettings {
        starttls: false,
        mechanisms: Mechanisms {
            clear: vec![Mechanism::Plain],
            tls: vec![Mechanism::Plain],
        },
        extensions: &["fileinto"],
        max_redirects: 4,
        max_script: 256 << 10,
        max_errors: 20,
        max_failed_logins: 5,
        login_timeout: Duration::from_secs(180),
        idle_timeout: Duration::from_secs(1800),
    }
}

impl ManageSievePeer {
    pub(crate) fn new(settings: ManageSieveSettings) -> Self {
        let mut server = ManageSieveServer::new(Arc::new(settings), ClientSecurity::Clear, Tick::ZERO);
        Self {
            output: server.output(),
            server,
            now: Tick::ZERO,
            scripts: BTreeMap::new(),
            unread: Vec::new(),
        }
    }

    /// A packet arrives.
    pub(crate) fn receive(&mut self, octets: &[u8]) {
        if self.server.has_ended() || self.server.awaits_tls() {
            return;
        }
        self.unread.extend_from_slice(octets);
        while self.server.is_ready(&self.unread) {
            let consumed = self.server.receive(&self.unread, self.now);
            assert!(consumed > 0);
            self.unread.drain(..consumed);
            match self.server.poll() {
                None => {}
                Some(ManageSieveEvent::Login(request)) => self.log_in(request),
                Some(ManageSieveEvent::Script(_, request)) => self.execute(request),
            }
        }
        self.output += &self.server.output();
    }

    fn log_in(&mut self, request: LoginRequest) {
        let response = match request {
            LoginRequest::Begin { initial, .. } => initial,
            LoginRequest::Response(response) => Some(response),
            LoginRequest::Password { .. } => panic!("ManageSieve has only SASL"),
        };
        let step = match response.as_ref().map(Secret::expose) {
            None => LoginStep::Challenge(Vec::new()),
            Some(b"\0ada@example.org\0secret") => LoginStep::Accepted(Login {
                account: AccountId::from_bytes([1; 16]),
                name: "ada@example.org".into(),
                mechanism: "PLAIN",
            }),
            Some(_) => LoginStep::Denied(LoginDenial::Credentials),
        };
        self.server.answer_login(step);
    }

    /// What depends on the store is tested in `tests/e2e/scripts.rs`.
    fn execute(&mut self, request: ScriptRequest) {
        let answer = match request {
            ScriptRequest::List => Some(ScriptAnswer::Names(self.scripts.keys().cloned().collect(), None)),
            ScriptRequest::Get(name) => self.scripts.get(&name).cloned().map(ScriptAnswer::Source),
            ScriptRequest::Put(name, source) => {
                self.scripts.insert(name, source);
                Some(ScriptAnswer::Done)
            }
            _ => Some(ScriptAnswer::Done),
        };
        self.server.answer_script(answer.ok_or(ScriptRefusal::Missing));
    }
}
