//! Replies of other servers: what is read is bounded and printable, and does not depend on how the octets arrive.

use auth::Secret;
use auth::sasl::{Bindings, NONCE_LENGTH};
use message::{BodyKind, EmailAddress, MailOptions, RecipientOptions, ReversePath, Tick};
use smtp::Mail;
use smtp::client::{ClientEvent, ClientLogin, ClientSettings, LoginProof, SmtpClient, StartTls};
use smtp::client::{MAX_LINE, MAX_TEXT, ReplyError, ReplyReader, ServerReply};

use crate::corpus::{Cuts, fuzz, same_in_any_pieces};

#[test]
fn replies() {
    fuzz("replies", |octets, cuts| {
        let (replies, _) = same_in_any_pieces(octets, cuts, read);
        replies.iter().for_each(check);
    });
}

/// The replies up to the end or the first error.
fn read(octets: &[u8], cuts: &Cuts) -> (Vec<ServerReply>, Option<ReplyError>) {
    let mut reader = ReplyReader::default();
    let (mut replies, mut unread) = (Vec::new(), Vec::new());
    for piece in cuts.of(octets) {
        unread.extend_from_slice(piece);
        loop {
            match reader.receive(&unread) {
                Ok((consumed, reply)) => {
                    assert!(consumed <= unread.len());
                    unread.drain(..consumed);
                    match reply {
                        Some(reply) => replies.push(reply),
                        None => break,
                    }
                }
                Err(why) => return (replies, Some(why)),
            }
        }
        assert!(unread.len() < MAX_LINE, "{} octets wait", unread.len());
    }
    (replies, None)
}

fn check(reply: &ServerReply) {
    assert!((200..600).contains(&reply.code), "{reply:?}");
    let octets: usize = reply.lines().map(str::len).sum();
    assert!(octets <= MAX_TEXT, "{octets} octets");
    assert!(!reply.to_string().contains(char::is_control), "{reply:?}");
}

/// Whatever a server says, each message gets one result for each recipient, and none is delivered without its text.
#[test]
fn smtp_client() {
    let login = ClientLogin {
        name: "alice".to_owned(),
        proof: LoginProof::Password(Secret::new("secret")),
        nonce: [0; NONCE_LENGTH],
    };
    fuzz("replies", |octets, _| {
        for (is_lmtp, login) in [(false, None), (true, None), (false, Some(login.clone()))] {
            let settings = ClientSettings {
                hostname: "mx.example.org".to_owned(),
                is_lmtp,
                start_tls: StartTls::IfOffered,
                login,
            };
            deliver(SmtpClient::new(settings, None, Tick::ZERO), octets);
        }
    });
}

fn deliver(mut client: SmtpClient, replies: &[u8]) {
    const MESSAGES: usize = 3;
    let now = Tick::ZERO;
    let mail = Mail {
        reverse_path: ReversePath::parse_prefix(b"<a@example.org>", false).unwrap().0,
        declared_size: Some(6),
        body: BodyKind::SevenBit,
        options: MailOptions::default(),
        verp: None,
    };
    let recipients = [b"b@b.example", b"c@b.example"]
        .map(|address| (EmailAddress::parse(address).unwrap(), RecipientOptions::default()));
    let (mut begun, mut finished, mut has_sent_text) = (0, 0, false);
    let mut lines = replies.split_inclusive(|octet| *octet == b'\n');
    while !client.has_ended() {
        match lines.next() {
            Some(line) => client.receive(line, now),
            None => client.disconnected(),
        }
        while let Some(event) = client.poll() {
            match event {
                ClientEvent::StartTls => client.tls_established(Bindings::default(), now),
                ClientEvent::Ready if begun == MESSAGES => client.quit(now),
                ClientEvent::Ready => {
                    (begun, has_sent_text) = (begun + 1, false);
                    client.send(&mail, &recipients, now);
                }
                ClientEvent::SendText => {
                    client.text(b"text\r\n", now);
                    client.end_text(now);
                    has_sent_text = true;
                }
                ClientEvent::Finished(results) => {
                    assert_eq!(results.len(), recipients.len());
                    assert!(
                        results
                            .iter()
                            .flatten()
                            .all(|reply| has_sent_text && reply.code < 300)
                    );
                    finished += 1;
                }
                ClientEvent::Failed(..) => {}
            }
        }
        client.output();
    }
    assert_eq!(finished, begun);
}
