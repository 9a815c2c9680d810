//! Hides passwords in traces, and everything that may be meant as one, such as the argument of an AUTH that is refused.

use super::TracedProtocol;

/// Replaces a password.
pub(super) const MASKED: &str = "***";
/// The most bytes that a trace shows of one line.
const MAX_SHOWN: usize = 512;

/// SMTP commands whose arguments contain no password. RFC 5321 and its extensions
const SMTP: &str = "HELO EHLO LHLO MAIL RCPT DATA BDAT RSET NOOP QUIT VRFY EXPN HELP STARTTLS ETRN";
/// POP3 commands without passwords. RFC 1939 and its extensions
const POP3: &str = "USER STAT LIST RETR DELE NOOP RSET QUIT TOP UIDL CAPA STLS UTF8 LANG";
/// ManageSieve commands without passwords and scripts. RFC 5804
const MANAGESIEVE: &str = "CAPABILITY STARTTLS LOGOUT NOOP UNAUTHENTICATE HAVESPACE LISTSCRIPTS SETACTIVE \
    GETSCRIPT DELETESCRIPT RENAMESCRIPT";
/// IMAP commands without passwords. RFC 9051 and its extensions
const IMAP: &str = "APPEND CAPABILITY CHECK CLOSE COMPRESS COPY CREATE DELETE DELETEACL ENABLE EXAMINE EXPUNGE FETCH \
    GETACL GETMETADATA GETQUOTA GETQUOTAROOT ID IDLE LIST LISTRIGHTS LOGOUT LSUB MOVE MYRIGHTS NAMESPACE NOOP NOTIFY RENAME \
    REPLACE SEARCH SELECT SETACL SETQUOTA SORT STARTTLS STATUS STORE SUBSCRIBE THREAD UID UNSELECT UNSUBSCRIBE XLIST";
/// A trace cuts a FETCH reply after the first of these item names, because message content follows. Metadata may be secret, too.
const PRIVATE: [&str; 8] = [
    "BODY",
    "BINARY",
    "RFC822 ",
    "RFC822.HEADER",
    "RFC822.TEXT",
    "ENVELOPE",
    "PREVIEW",
    "METADATA",
];
/// The names of SASL mechanisms, which a trace may show after AUTH. Any other word there may be a password.
const MECHANISMS: &str = "PLAIN LOGIN CRAM-MD5 DIGEST-MD5 SCRAM-SHA-1 SCRAM-SHA-1-PLUS SCRAM-SHA-256 \
    SCRAM-SHA-256-PLUS EXTERNAL OAUTHBEARER XOAUTH2";

/// Returns the first line of a command, with passwords masked. The session may have consumed more input with it, such as the text
/// after a refused DATA.
pub(super) fn command(protocol: TracedProtocol, line: &[u8]) -> String {
    let text = String::from_utf8_lossy(split_line(line).0);
    let text = text.trim_end_matches(['\r', '\n']);
    let mut words = text.split_ascii_whitespace();
    let verb = words.next().unwrap_or_default();
    let open = match protocol {
        TracedProtocol::Smtp => SMTP,
        TracedProtocol::Pop3 => POP3,
        TracedProtocol::Imap => return imap_command(line),
        // The string arguments of these commands may be scripts or passwords.
        TracedProtocol::ManageSieve if has_word("AUTHENTICATE PUTSCRIPT CHECKSCRIPT", verb) => {
            return match words
                .next()
                .filter(|word| has_word(MECHANISMS, word.trim_matches('"')))
            {
                Some(mechanism) => shown(&format!("{verb} {mechanism} {MASKED}")),
                None => format!("{verb} {MASKED}"),
            };
        }
        TracedProtocol::ManageSieve => MANAGESIEVE,
    };
    // A line that begins with a space is no command, so it may be a password.
    if has_word(open, verb) && text.starts_with(verb) {
        return shown(text);
    }
    if has_word("AUTH", verb) {
        return match (words.next(), words.next()) {
            (None, _) => verb.to_owned(),
            (Some(name), None) if has_word(MECHANISMS, name) => format!("{verb} {name}"),
            (Some(name), _) if has_word(MECHANISMS, name) => format!("{verb} {name} {MASKED}"),
            (Some(_), _) => format!("{verb} {MASKED}"),
        };
    }
    match protocol {
        TracedProtocol::Smtp if has_word("XCLIENT", verb) => format!("{verb} {MASKED}"),
        TracedProtocol::Pop3 if has_word("PASS APOP", verb) => format!("{verb} {MASKED}"),
        _ => {
            format!("<{} bytes that are not a command>", line.len())
        }
    }
}

/// Returns a line of a reply, with SASL challenges masked.
pub(super) fn reply(protocol: TracedProtocol, line: &[u8]) -> String {
    let challenge: &[u8] = match protocol {
        TracedProtocol::Smtp => b"334",
        TracedProtocol::Pop3 => b"+ ",
        TracedProtocol::Imap => return imap_reply(line),
        TracedProtocol::ManageSieve => return shown(&String::from_utf8_lossy(line)),
    };
    match line.starts_with(challenge) {
        true => format!("{} {MASKED}", String::from_utf8_lossy(challenge).trim_end()),
        false => shown(&String::from_utf8_lossy(line)),
    }
}

/// Returns the first line of an IMAP command, with passwords masked. The further lines are literals and the arguments between them.
fn imap_command(input: &[u8]) -> String {
    let line = String::from_utf8_lossy(split_line(input).0);
    let mut words = line.split(' ');
    let [tag, verb, argument] = [(); 3].map(|()| words.next().unwrap_or_default());
    let is_mechanism = has_word(MECHANISMS, argument);
    match verb.to_ascii_uppercase().as_str() {
        "AUTHENTICATE" if is_mechanism => shown(&format!("{tag} {verb} {argument} {MASKED}")),
        "AUTHENTICATE" | "LOGIN" | "SETMETADATA" => shown(&format!("{tag} {verb} {MASKED}")),
        verb if has_word(IMAP, verb) || line.eq_ignore_ascii_case("DONE") => shown(&line),
        _ => format!("<{} bytes that are not a command>", input.len()),
    }
}

/// The first line of an IMAP reply without challenges and contents of messages.
fn imap_reply(line: &[u8]) -> String {
    let line = String::from_utf8_lossy(line);
    match line.splitn(4, ' ').collect::<Vec<_>>().as_slice() {
        ["+", ..] => format!("+ {MASKED}"),
        // The tag of a line that is not a command may be a password.
        [tag, "BAD", ..] if *tag != "*" => shown(&line.replacen(tag, MASKED, 1)),
        ["*", _, "FETCH", ..] | ["*", "METADATA", ..] => {
            let ends = PRIVATE
                .iter()
                .filter_map(|name| Some(line.find(name)? + name.len()));
            match ends.min().and_then(|end| line.get(..end)) {
                Some(open) => shown(&format!("{open} {MASKED}")),
                None => shown(&line),
            }
        }
        _ => shown(&line),
    }
}

fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

/// Whether a reply of ManageSieve is a string alone, which is a SASL challenge.
pub(super) fn is_one_string(reply: &[u8]) -> bool {
    reply.starts_with(b"\"") && split_line(reply).1.is_empty()
}

/// The placeholder that a trace shows instead of message data.
pub(super) fn omitted(count: u64) -> String {
    format!("<{count} bytes>")
}

/// The first line without its end, and the rest.
pub(super) fn split_line(text: &[u8]) -> (&[u8], &[u8]) {
    let end = text.iter().position(|&octet| octet == b'\n');
    let (line, rest) = match end {
        Some(end) => text.split_at(end + 1),
        None => (text, [].as_slice()),
    };
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    (line.strip_suffix(b"\r").unwrap_or(line), rest)
}

/// Escapes control characters and limits the length, because the text is shown on a terminal.
fn shown(text: &str) -> String {
    let mut shown = String::with_capacity(text.len().min(MAX_SHOWN));
    for char in text.chars() {
        if shown.len() >= MAX_SHOWN {
            shown.push('\u{2026}');
            break;
        }
        if char.is_control() || is_format(char) {
            shown.extend(char.escape_unicode());
        } else {
            shown.push(char);
        }
    }
    shown
}

/// Invisible characters and those that change the direction of text.
const fn is_format(char: char) -> bool {
    matches!(char, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn hides_passwords_and_shows_the_rest() {
        let smtp = |line: &str| command(TracedProtocol::Smtp, line.as_bytes());
        for (line, expected) in [
            ("EHLO client.example\r\n", "EHLO client.example"),
            (
                "mail FROM:<a@example.org> SIZE=5\r\n",
                "mail FROM:<a@example.org> SIZE=5",
            ),
            ("DATA\r\nSubject: private\r\nAUTH PLAIN AGEAYg==\r\n", "DATA"),
            ("AUTH\r\n", "AUTH"),
            ("AUTH PLAIN\r\n", "AUTH PLAIN"),
            ("AUTH PLAIN AGEAYg==\r\n", "AUTH PLAIN ***"),
            ("auth\tlogin\tYW5uYQ==\r\n", "auth login ***"),
            ("AUTH AGEAYg==\r\n", "AUTH ***"),
            ("AUTH  PLAIN  a  b  c\r\n", "AUTH PLAIN ***"),
            ("XCLIENT ADDR=192.0.2.1 LOGIN=anna\r\n", "XCLIENT ***"),
            ("AGEAYg==\r\n", "<10 bytes that are not a command>"),
            (" EHLO secret\r\n", "<14 bytes that are not a command>"),
            ("PASS secret\r\n", "<13 bytes that are not a command>"),
            ("NOOP \u{1b}[2J\u{202e}x\r\n", "NOOP \\u{1b}[2J\\u{202e}x"),
            ("\r\n", "<2 bytes that are not a command>"),
        ] {
            assert_eq!(smtp(line), expected, "{line:?}");
        }
        let pop3 = |line: &str| command(TracedProtocol::Pop3, line.as_bytes());
        for (line, expected) in [
            ("USER anna\r\n", "USER anna"),
            ("pass se cret\r\n", "pass ***"),
            ("APOP anna c4c9334bac560ecc979e58001b3e22fb\r\n", "APOP ***"),
            ("AUTH PLAIN AGEAYg==\r\n", "AUTH PLAIN ***"),
            ("XCLIENT a\r\n", "<11 bytes that are not a command>"),
        ] {
            assert_eq!(pop3(line), expected, "{line:?}");
        }
        assert_eq!(reply(TracedProtocol::Smtp, b"334 cj1hYmM="), "334 ***");
        assert_eq!(reply(TracedProtocol::Smtp, b"334"), "334 ***");
        assert_eq!(reply(TracedProtocol::Smtp, b"235 2.7.0 Ok"), "235 2.7.0 Ok");
        assert_eq!(reply(TracedProtocol::Pop3, b"+ cj1hYmM="), "+ ***");
        assert_eq!(reply(TracedProtocol::Pop3, b"+OK"), "+OK");
    }

    proptest! {
        #[test]
        fn never_shows_a_password(
            before in "(?i)(auth|auth plain|auth [a-z0-9+/=]{1,20}|pass|apop anna|xclient|[ \t]*pass|)[ \t]{1,3}",
            pop3: bool,
        ) {
            let protocol = if pop3 { TracedProtocol::Pop3 } else { TracedProtocol::Smtp };
            let line = format!("{before}S3cretS3cret\r\n");
            prop_assert!(!command(protocol, line.as_bytes()).contains("S3cret"), "{}", command(protocol, line.as_bytes()));
        }

        #[test]
        fn any_input_becomes_a_short_printable_line(line: Vec<u8>, pop3: bool) {
            let protocol = if pop3 { TracedProtocol::Pop3 } else { TracedProtocol::Smtp };
            for text in [command(protocol, &line), reply(protocol, &line)] {
                prop_assert!(!text.contains(char::is_control));
                prop_assert!(text.len() <= MAX_SHOWN + 16);
            }
            let (first, rest) = split_line(&line);
            prop_assert!(first.len() + rest.len() <= line.len());
        }
    }
}
