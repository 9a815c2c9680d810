//! Plays `tests/transcripts/client` with [`SmtpClient`], and lets it talk to any server and to ours.

use std::collections::VecDeque;
use std::time::Duration;

use auth::Secret;
use auth::sasl::{Bindings, NONCE_LENGTH};
use message::envelope::{EnvelopeId, Notify, OriginalRecipient, Return};
use message::{BodyKind, EmailAddress, MailOptions, RecipientOptions, ReversePath, Tick};
use proptest::prelude::*;
use smtp::client::{
    ClientEvent, ClientLogin, ClientPhase, ClientSettings, DeliveryFailure, LoginProof, SmtpClient, StartTls,
};
use smtp::{Mail, SmtpSettings};

use crate::format::{Step, Transcript, matches, unescape};
use crate::peer::SmtpPeer;

#[test]
fn transcripts() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/transcripts/client");
    crate::player::play_all::<ClientPeer>(directory);
}

/// A client, and what its caller was told.
struct ClientPeer {
    client: SmtpClient,
    now: Tick,
    output: String,
    events: VecDeque<String>,
    text: Vec<u8>,
    /// The message that follows.
    next: Option<(Envelope, Vec<u8>)>,
}

type Envelope = (Mail, Vec<(EmailAddress, RecipientOptions)>);

impl ClientPeer {
    fn handle_events(&mut self) {
        while let Some(event) = self.client.poll() {
            match event {
                ClientEvent::SendText => {
                    for piece in self.text.chunks(3) {
                        self.client.text(piece, self.now);
                    }
                    if let Some(((mail, recipients), text)) = self.next.take() {
                        assert!(self.client.follow(&mail, &recipients));
                        self.text = text;
                    }
                    self.client.end_text(self.now);
                }
                ClientEvent::Finished(results) => {
                    self.events.extend(results.into_iter().map(|result| match result {
                        Ok(reply) => format!("accepted: {reply}"),
                        Err(why) => why.to_string(),
                    }));
                }
                ClientEvent::Failed(phase, why) => self.events.push_back(format!("{phase}: {why}")),
                event => self.events.push_back(format!("{event:?}")),
            }
        }
        let output = self.client.output();
        self.output.push_str(std::str::from_utf8(&output).expect("UTF-8"));
    }

    fn envelope(sender: &str, words: &[&str], text: &[u8]) -> Envelope {
        let (mut options, mut body) = (MailOptions::default(), BodyKind::SevenBit);
        let mut recipients: Vec<(EmailAddress, RecipientOptions)> = Vec::new();
        for word in words {
            let (keyword, value) = word.split_once('=').unwrap_or((word, ""));
            match keyword {
                "8bit" => body = BodyKind::EightBitMime,
                "utf8" => options.utf8 = true,
                "requiretls" => options.require_tls = true,
                "ret" => options.ret = Some(Return::parse(value.as_bytes()).unwrap()),
                "envid" => options.envelope_id = Some(EnvelopeId::parse(value.as_bytes()).unwrap()),
                "notify" => {
                    recipients.last_mut().unwrap().1.notify = Some(Notify::parse(value.as_bytes()).unwrap());
                }
                "orcpt" => {
                    let original = OriginalRecipient::parse(value.as_bytes()).unwrap();
                    recipients.last_mut().unwrap().1.original = Some(original);
                }
                address => recipients.push((
                    EmailAddress::parse_utf8(address).unwrap(),
                    RecipientOptions::default(),
                )),
            }
        }
        let mail = Mail {
            reverse_path: ReversePath::parse_prefix(sender.as_bytes(), true).unwrap().0,
            declared_size: Some(text.len() as u64),
            body,
            options,
            verp: None,
        };
        (mail, recipients)
    }
}

impl crate::player::Peer for ClientPeer {
    /// What the server sends, this peer receives.
    fn prepare(transcript: Transcript) -> Transcript {
        let steps = transcript.steps.into_iter().map(|(number, step)| {
            let step = match step {
                Step::Expect(line) => Step::Send([unescape(&line), b"\r\n".to_vec()].concat()),
                Step::Send(octets) => {
                    let line = String::from_utf8(octets).unwrap();
                    Step::Expect(line.strip_suffix("\r\n").unwrap().to_owned())
                }
                step => step,
            };
            (number, step)
        });
        Transcript {
            settings: transcript.settings,
            steps: steps.collect(),
        }
    }

    fn new(transcript: &Transcript) -> Self {
        let mut settings = settings();
        let login = |name: &str, proof| {
            Some(ClientLogin {
                name: name.to_owned(),
                proof,
                nonce: [0; NONCE_LENGTH],
            })
        };
        for directive in &transcript.settings {
            match &*directive.words() {
                ["together"] => {}
                ["mode", "lmtp"] => settings.is_lmtp = true,
                ["mode", "clear"] => settings.start_tls = StartTls::Never,
                ["mode", "require-tls"] => settings.start_tls = StartTls::Required,
                ["mode", "password", name, password] => {
                    settings.login = login(name, LoginProof::Password(Secret::new(*password)));
                }
                ["mode", "token", name, token] => {
                    settings.login = login(name, LoginProof::Token(Secret::new(*token)));
                }
                other => panic!("{other:?}"),
            }
        }
        Self {
            client: SmtpClient::new(settings, None, Tick::ZERO),
            now: Tick::ZERO,
            output: String::new(),
            events: VecDeque::new(),
            text: Vec::new(),
            next: None,
        }
    }

    fn receive(&mut self, octets: &[u8]) {
        self.client.receive(octets, self.now);
        self.handle_events();
    }

    fn output(&mut self) -> &mut String {
        &mut self.output
    }

    fn has_ended(&self) -> bool {
        self.client.has_ended()
    }

    fn act(&mut self, words: &[&str], text: &[u8]) {
        match words {
            ["event", pattern @ ..] => {
                let (pattern, event) = (pattern.join(" "), self.events.pop_front());
                let event = event.unwrap_or_else(|| panic!("no event, but expected {pattern}"));
                assert!(matches(&pattern, &event), "{event}");
            }
            ["send", sender, words @ ..] => {
                let (mail, recipients) = Self::envelope(sender, words, text);
                self.text = text.to_owned();
                self.client.send(&mail, &recipients, self.now);
            }
            ["follow", sender, words @ ..] => {
                self.next = Some((Self::envelope(sender, words, text), text.to_owned()));
            }
            ["tls"] => {
                let bindings = Bindings {
                    exporter: Some(Secret::new([7; 32])),
                    end_point: None,
                };
                self.client.tls_established(bindings, self.now);
            }
            ["wait", seconds] => {
                self.now += Duration::from_secs(seconds.parse().unwrap());
                self.client.timeout(self.now);
            }
            ["disconnect"] => self.client.disconnected(),
            ["quit"] => self.client.quit(self.now),
            other => panic!("{other:?}"),
        }
        self.handle_events();
    }

    fn finish(&self) {
        assert_eq!(self.events, Vec::<String>::new());
    }
}

fn settings() -> ClientSettings {
    ClientSettings {
        hostname: "client.example".to_owned(),
        is_lmtp: false,
        start_tls: StartTls::IfOffered,
        login: None,
    }
}

fn mail(size: usize) -> (Mail, Vec<(EmailAddress, RecipientOptions)>) {
    let mail = Mail {
        reverse_path: ReversePath::Null,
        declared_size: Some(size as u64),
        body: BodyKind::SevenBit,
        options: MailOptions::default(),
        verp: None,
    };
    let recipients = ["alice@example.org", "bob@example.org", "nobody@example.org"];
    let recipients = recipients.map(|address| (address.parse().unwrap(), RecipientOptions::default()));
    (mail, recipients.into())
}

/// Messages of a client that talks to any server.
const MESSAGES: usize = 3;

/// What a server sends: mostly the reply that is expected, for which there is `None`.
fn replies() -> impl Strategy<Value = Vec<Option<Vec<u8>>>> {
    let codes = prop::sample::select(vec![
        "199", "220", "235", "250", "334", "354", "421", "451", "451", "500", "550", "550",
    ]);
    let ends = prop::sample::select(vec![
        " Ok\r\n", " Ok\r\n", " Ok\r\n", "-Ok\r\n", "\n", " \0\r\n", "",
    ]);
    let reply = (codes, ends).prop_map(|(code, end)| Some(format!("{code}{end}").into_bytes()));
    let octets = prop::collection::vec(any::<u8>(), 0..20).prop_map(Some);
    prop::collection::vec(prop_oneof![40 => Just(None), 8 => reply, 1 => octets], 0..60)
}

const fn expected_reply(phase: ClientPhase) -> &'static [u8] {
    match phase {
        ClientPhase::Greeting | ClientPhase::StartTls => b"220 Ok\r\n",
        ClientPhase::Hello => b"250-a\r\n250-STARTTLS\r\n250-AUTH PLAIN\r\n250 PIPELINING\r\n",
        ClientPhase::Login => b"235 Ok\r\n",
        ClientPhase::Data => b"354 Ok\r\n",
        _ => b"250 Ok\r\n",
    }
}

#[test]
fn an_acceptance_needs_no_line_end() {
    let mut client = SmtpClient::new(settings(), None, Tick::ZERO);
    client.receive(b"220 a\r\n250 a\r\n", Tick::ZERO);
    let (mail, recipients) = mail(0);
    client.send(&mail, &recipients[..1], Tick::ZERO);
    client.receive(b"250 a\r\n250 a\r\n354 a\r\n", Tick::ZERO);
    client.end_text(Tick::ZERO);
    client.receive(b"250 ok", Tick::ZERO);
    client.disconnected();

    let mut events = std::iter::from_fn(|| client.poll());
    assert!(events.any(|event| matches!(event, ClientEvent::Finished(results) if results[0].is_ok())));
}

/// A server that sends an octet every second, or a reply every four minutes, is not waited for.
#[test]
fn slow_servers_are_left() {
    let check = |before: &[u8], every: u64, octets: &[u8], expected_seconds: u64| {
        let mut client = SmtpClient::new(settings(), None, Tick::ZERO);
        client.receive(before, Tick::ZERO);
        let (mail, recipients) = mail(5);
        client.send(&mail, &vec![recipients[0].clone(); 300], Tick::ZERO);
        let mut seconds = 0;
        while !client.has_ended() {
            seconds += every;
            let now = Tick::ZERO + Duration::from_secs(seconds);
            client.timeout(now);
            client.receive(octets, now);
        }
        assert_eq!(seconds, expected_seconds, "{}", octets.escape_ascii());
    };
    check(b"", 1, b"2", 5 * 60);
    check(b"220 a\r\n250 a\r\n", 4 * 60, b"250 Ok\r\n", 2 * 60 * 60);
}

proptest! {
    /// Each message has one result for each recipient, and the session ends.
    #[test]
    fn any_server_leads_to_an_outcome(
        replies in replies(),
        is_lmtp in any::<bool>(),
        has_login in any::<bool>(),
    ) {
        let login = has_login.then(|| ClientLogin {
            name: "alice".to_owned(),
            proof: LoginProof::Password(Secret::new("secret")),
            nonce: [0; NONCE_LENGTH],
        });
        let mut client = SmtpClient::new(ClientSettings { is_lmtp, login, ..settings() }, None, Tick::ZERO);
        let (mail, recipients) = mail(5);
        let (mut sent, mut finished, mut failed, mut has_ended_text) = (0, 0, 0, false);
        for round in 0..=replies.len() {
            match replies.get(round) {
                Some(reply) => {
                    let expected = expected_reply(client.phase());
                    client.receive(reply.as_deref().unwrap_or(expected), Tick::ZERO);
                }
                None => client.timeout(client.deadline()),
            }
            while let Some(event) = client.poll() {
                match event {
                    ClientEvent::StartTls => client.tls_established(Bindings::default(), Tick::ZERO),
                    ClientEvent::Ready if sent == MESSAGES => client.quit(Tick::ZERO),
                    ClientEvent::Ready => {
                        sent += 1;
                        client.send(&mail, &recipients, Tick::ZERO);
                    }
                    ClientEvent::SendText => {
                        client.text(b"text", Tick::ZERO);
                        if sent < MESSAGES && client.follow(&mail, &recipients) {
                            sent += 1;
                        }
                        client.end_text(Tick::ZERO);
                        has_ended_text = true;
                    }
                    ClientEvent::Finished(results) => {
                        finished += 1;
                        prop_assert_eq!(results.len(), recipients.len());
                        let may_be_delivered =
                            |result: &_| matches!(result, Ok(_) | Err(DeliveryFailure::Unconfirmed));
                        prop_assert!(has_ended_text || !results.iter().any(may_be_delivered));
                        has_ended_text = false;
                    }
                    ClientEvent::Failed(..) => failed += 1,
                }
            }
        }
        // An idle connection has no deadline, but this client never waits with one.
        prop_assert!(client.has_ended());
        prop_assert_eq!(finished, sent);
        prop_assert!(failed <= 1);
    }

    /// Our server gets what our client was given, however both are cut into pieces.
    #[test]
    fn messages_arrive_unchanged(
        lines in prop::collection::vec("[.a]{0,4}", 0..8),
        size in 1..9_usize,
        last_end in any::<bool>(),
    ) {
        let mut text = lines.join("\r\n");
        if last_end {
            text.push_str("\r\n");
        }
        let mut server = SmtpPeer::new(SmtpSettings::new("mx.example.org"));
        let mut client = SmtpClient::new(settings(), None, Tick::ZERO);
        let (mail, recipients) = mail(text.len());
        let mut results = Vec::new();
        while !client.has_ended() {
            let replies = std::mem::take(&mut server.output);
            prop_assert!(!replies.is_empty(), "both wait in {}", client.phase());
            for piece in replies.as_bytes().chunks(size) {
                client.receive(piece, Tick::ZERO);
            }
            while let Some(event) = client.poll() {
                match event {
                    ClientEvent::Ready if results.is_empty() => client.send(&mail, &recipients, Tick::ZERO),
                    ClientEvent::Ready => client.quit(Tick::ZERO),
                    ClientEvent::SendText => {
                        for piece in text.as_bytes().chunks(size) {
                            client.text(piece, Tick::ZERO);
                        }
                        client.end_text(Tick::ZERO);
                    }
                    ClientEvent::Finished(finished) => results = finished,
                    event => prop_assert!(false, "{:?}", event),
                }
            }
            server.receive(&client.output());
        }
        prop_assert!(matches!(&results[..], [Ok(_), Ok(_), Err(DeliveryFailure::Refused(..))]), "{:?}", results);
        if !text.is_empty() && !text.ends_with("\r\n") {
            text.push_str("\r\n");
        }
        prop_assert_eq!(&server.accepted[0].text, text.as_bytes());
        prop_assert_eq!(&server.accepted[0].recipients, &["alice@example.org", "bob@example.org"]);
    }
}
