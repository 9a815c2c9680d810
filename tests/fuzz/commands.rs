//! Command lines of SMTP: replies are well-formed, and do not depend on how the input is cut into packets.

use auth::sasl::Mechanism;
use smtp::SmtpSettings;

use crate::corpus::{Cuts, fuzz, same_in_any_pieces};
use crate::smtp_peer::{Accepted, SmtpPeer};

#[test]
fn commands() {
    fuzz("commands", |octets, cuts| {
        check_replies(&same_in_any_pieces(octets, cuts, converse).0);
    });
}

/// The replies and the accepted messages. Like every honest client this one waits for the reply to DATA: if it did not, the
/// server could close the connection.
fn converse(octets: &[u8], cuts: &Cuts) -> (String, Vec<Accepted>) {
    let mut settings = SmtpSettings {
        starttls: true,
        utf8: true,
        binary_mime: true,
        dsn: true,
        xclient: true,
        require_tls: true,
        max_message_size: 2_000,
        max_errors: 50,
        ..SmtpSettings::new("mx.example.org")
    };
    settings.mechanisms.clear = vec![Mechanism::Plain, Mechanism::Login];
    let mut peer = SmtpPeer::new(settings);
    let mut rest = octets;
    while !rest.is_empty() {
        let lines = rest.split_inclusive(|octet| *octet == b'\n');
        // After a chunk of BDAT, a command can begin anywhere in a line.
        let is_data = |line: &[u8]| line.windows(4).any(|verb| verb.eq_ignore_ascii_case(b"DATA"));
        let mut lengths = Vec::new();
        for line in lines {
            lengths.push(line.len());
            if is_data(line) {
                break;
            }
        }
        let (piece, behind) = rest.split_at(lengths.iter().sum());
        cuts.of(piece).for_each(|packet| peer.receive(packet));
        rest = behind;
    }
    (peer.output, peer.accepted)
}

/// Every reply consists of lines with a code and printable text.
pub(crate) fn check_replies(output: &str) {
    assert!(output.ends_with("\r\n"), "{output:?}");
    for line in output.split_terminator("\r\n") {
        let code: Option<u16> = line.get(..3).and_then(|code| code.parse().ok());
        assert!(code.is_some_and(|code| (200..600).contains(&code)), "{line:?}");
        assert!(matches!(line.as_bytes().get(3), Some(b' ' | b'-')), "{line:?}");
        // RFC 5321 §4.5.3.1.5
        assert!(line.len() <= 510, "{} octets", line.len());
        assert!(line.bytes().all(|octet| (32..127).contains(&octet)), "{line:?}");
    }
}
