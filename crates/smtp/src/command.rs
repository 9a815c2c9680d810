//! Parses command lines. Whether a command is allowed at this point of the session is decided by the session.

mod parameters;
mod path;
mod xclient;

use std::borrow::Cow;

use memchr::{memchr2, memrchr};
use message::envelope::Verp;
use message::{
    AddressError, BodyKind, DomainName, ForwardPath, Greeting, MailOptions, RecipientOptions, ReversePath,
};

pub use xclient::Xclient;

use crate::reply::{SmtpReply, table};
use crate::settings::SmtpSettings;

/// The longest command line in bytes, including CRLF. It has room for all parameters of MAIL together. AUTH has its own limit.
pub(crate) const MAX_COMMAND_LINE_BYTES: usize = 2048;

/// The longest host name in EHLO, in bytes. RFC 5321 §4.5.3.1.2
const MAX_HELLO_NAME_BYTES: usize = 255;

/// A command with valid arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum SmtpCommand<'a> {
    Hello {
        name: Cow<'a, str>,
        greeting: Greeting,
    },
    Mail(Mail),
    Recipient(RecipientPath),
    Data,
    Chunk(Chunk),
    Reset,
    Verify,
    Help,
    Noop,
    Quit,
    StartTls,
    Auth {
        mechanism: &'a [u8],
        initial: Option<&'a [u8]>,
    },
    Xclient(&'a [u8]),
    /// A command of HTTP or of the PROXY protocol.
    OtherProtocol,
}

/// The arguments of MAIL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mail {
    /// Where bounces are sent.
    pub reverse_path: ReversePath,
    /// The size of the message as the client estimates it. RFC 1870
    pub declared_size: Option<u64>,
    /// The BODY parameter: whether the message is 7-bit, 8-bit or binary. RFC 6152
    pub body: BodyKind,
    /// The remaining parameters of MAIL, such as SMTPUTF8, RET and REQUIRETLS.
    pub options: MailOptions,
    /// The XVERP parameter, which asks for a separate return path for each recipient.
    pub verp: Option<Verp>,
}

/// The arguments of RCPT.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecipientPath {
    /// The recipient's address, which RFC 5321 calls the forward-path.
    pub path: ForwardPath,
    /// What the client wrote between the angle brackets, for delivery reports.
    pub original: Box<str>,
    /// The parameters of RCPT: NOTIFY and ORCPT.
    pub options: RecipientOptions,
}

/// The arguments of BDAT. RFC 3030 §2
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Chunk {
    pub(crate) octets: u64,
    pub(crate) is_last: bool,
}

/// The state of the session that decides which commands and parameters are valid.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Syntax<'a> {
    pub(crate) settings: &'a SmtpSettings,
    /// False if the client has greeted with HELO, which allows no parameters for MAIL and RCPT.
    pub(crate) is_extended: bool,
    pub(crate) has_tls: bool,
    /// Whether AUTH is offered, or the client has already logged in.
    pub(crate) has_auth: bool,
    /// Whether MAIL had the parameter SMTPUTF8.
    pub(crate) is_utf8: bool,
}

impl<'a> SmtpCommand<'a> {
    /// Parses a line without its CRLF. Returns the reply if it is not a valid command.
    pub(crate) fn parse(line: &'a [u8], syntax: Syntax<'_>) -> Result<Self, SmtpReply> {
        if memchr2(b'\r', 0, line).is_some() {
            return Err(table::CONTROL_CHARACTER);
        }

        // RFC 5321 §4.1.1: trailing white space is ignored.
        let (verb, mut argument) = split_word(line.trim_ascii_end());
        if !syntax.settings.strict {
            argument = argument.trim_ascii_start();
        }

        let without_argument = |command| match argument {
            [] => Ok(command),
            _ => Err(table::BAD_ARGUMENT),
        };

        match &*verb.to_ascii_uppercase() {
            b"EHLO" => parse_hello(argument, Greeting::Ehlo, syntax),
            b"HELO" => parse_hello(argument, Greeting::Helo, syntax),
            b"LHLO" => parse_hello(argument, Greeting::Lhlo, syntax),
            b"MAIL" => parse_mail(argument, syntax).map(Self::Mail),
            b"RCPT" => parse_recipient(argument, syntax).map(Self::Recipient),
            b"DATA" => without_argument(Self::Data),
            b"BDAT" => parse_chunk(argument).map(Self::Chunk),
            b"RSET" => without_argument(Self::Reset),
            b"QUIT" => Ok(Self::Quit),
            b"STARTTLS" => without_argument(Self::StartTls),
            b"VRFY" => parse_verify(argument, syntax),
            b"HELP" => Ok(Self::Help),
            b"NOOP" => Ok(Self::Noop),
            b"AUTH" => match split_word(argument) {
                ([], _) => Err(table::BAD_ARGUMENT),
                (mechanism, initial) => Ok(Self::Auth {
                    mechanism,
                    initial: Some(initial).filter(|initial| !initial.is_empty()),
                }),
            },
            b"XCLIENT" => Ok(Self::Xclient(argument)),
            b"XFORWARD" | b"EXPN" | b"ETRN" | b"ATRN" | b"TURN" | b"SEND" | b"SOML" | b"SAML" => {
                Err(table::NOT_IMPLEMENTED)
            }
            // Recognise HTTP and PROXY, because cross-protocol attacks such as ALPACA make a browser or a proxy connect to a mail
            // server.
            b"GET" | b"POST" | b"PUT" | b"HEAD" | b"DELETE" | b"PATCH" | b"OPTIONS" | b"TRACE"
            | b"CONNECT" | b"PRI" | b"PROXY" => Ok(Self::OtherProtocol),
            _ => Err(table::UNKNOWN_COMMAND),
        }
    }
}

/// Whether a line begins with this verb of four letters, whatever follows it.
pub(crate) fn has_verb(line: &[u8], verb: &[u8; 4]) -> bool {
    line.get(..4).is_some_and(|word| word.eq_ignore_ascii_case(verb))
}

/// Parses EHLO, HELO or LHLO. Devices send whatever name their owners have typed, so an irregular name is accepted except in
/// strict mode. Characters that are special in header fields or logs become `?`.
fn parse_hello<'a>(
    argument: &'a [u8],
    greeting: Greeting,
    syntax: Syntax<'_>,
) -> Result<SmtpCommand<'a>, SmtpReply> {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"-._:[]".contains(byte);
    let is_regular = (1..=MAX_HELLO_NAME_BYTES).contains(&argument.len()) && argument.iter().all(is_allowed);

    let name = if is_regular {
        String::from_utf8_lossy(argument)
    } else if syntax.settings.strict {
        return Err(table::BAD_HELLO);
    } else {
        let bytes = argument.iter().take(MAX_HELLO_NAME_BYTES);
        bytes
            .map(|byte| if is_allowed(byte) { char::from(*byte) } else { '?' })
            .collect()
    };
    Ok(SmtpCommand::Hello { name, greeting })
}

fn parse_mail(argument: &[u8], syntax: Syntax<'_>) -> Result<Mail, SmtpReply> {
    let settings = syntax.settings;
    let text = strip_keyword(argument, b"FROM:")?;

    let path = read_path(text, settings.sender_domain.as_ref(), syntax, |text| {
        ReversePath::parse_prefix(text, settings.utf8)
    });
    let path = path.map_err(|error| match error {
        AddressError::NotAscii => table::ADDRESS_NOT_ASCII,
        AddressError::UnacceptableDomain(_) => table::BAD_SENDER_DOMAIN,
        _ => table::BAD_SENDER,
    })?;
    let mut mail = parameters::parse_mail_parameters(path.value, path.parameters, syntax)?;

    // A non-ASCII address needs the parameter SMTPUTF8. This is checked last, because the parameters follow the address.
    // RFC 6531 §3.5
    if settings.strict && !mail.options.utf8 && !path.written.is_ascii() {
        return Err(table::ADDRESS_NOT_ASCII);
    }
    mail.options.utf8 |= matches!(&mail.reverse_path, ReversePath::Address(address) if address.needs_utf8());
    Ok(mail)
}

fn parse_recipient(argument: &[u8], syntax: Syntax<'_>) -> Result<RecipientPath, SmtpReply> {
    let settings = syntax.settings;
    let text = strip_keyword(argument, b"TO:")?;

    let allows_utf8 = syntax.is_utf8 || (settings.utf8 && !settings.strict);
    let path = read_path(text, settings.recipient_domain.as_ref(), syntax, |text| {
        ForwardPath::parse_prefix(text, allows_utf8)
    });
    let path = path.map_err(|error| match error {
        AddressError::NotAscii => table::ADDRESS_NOT_ASCII,
        AddressError::UnacceptableDomain(_) => table::BAD_RECIPIENT_DOMAIN,
        _ => table::BAD_RECIPIENT,
    })?;
    let options = parameters::parse_recipient_parameters(path.parameters, syntax)?;

    let original = match &*path.written {
        [b'<', original @ .., b'>'] => std::str::from_utf8(original),
        _ => return Err(table::BAD_RECIPIENT),
    };
    Ok(RecipientPath {
        path: path.value,
        original: original.map_err(|_| table::BAD_RECIPIENT)?.into(),
        options,
    })
}

/// The path of MAIL or RCPT.
struct Path<'a, T> {
    value: T,
    /// The path as the client wrote it, or as it was repaired, including the angle brackets.
    written: Cow<'a, [u8]>,
    parameters: &'a [u8],
}

/// Parses the path at the beginning of `text`. Except in strict mode, a malformed path is repaired and parsed again. If no repair
/// is possible, the error of the first attempt is returned.
fn read_path<'a, T>(
    text: &'a [u8],
    domain: Option<&DomainName>,
    syntax: Syntax<'_>,
    parse: impl Fn(&[u8]) -> Result<(T, &[u8]), AddressError>,
) -> Result<Path<'a, T>, AddressError> {
    let error = match parse(text) {
        Ok((value, parameters)) => {
            let written = without_suffix(text, parameters).into();
            return Ok(Path {
                value,
                written,
                parameters,
            });
        }
        Err(error) if syntax.settings.strict => return Err(error),
        Err(error) => error,
    };

    let (repaired, parameters) = path::repair(text, domain).ok_or(error)?;
    let (value, _) = parse(repaired.as_bytes())?;
    let written = repaired.into_bytes().into();
    Ok(Path {
        value,
        written,
        parameters,
    })
}

fn without_suffix<'a>(text: &'a [u8], end: &[u8]) -> &'a [u8] {
    text.strip_suffix(end).unwrap_or(text)
}

/// The text after `FROM:` or `TO:`. Many clients insert spaces there, which RFC 5321 §3.3 does not allow.
fn strip_keyword<'a>(argument: &'a [u8], keyword: &[u8]) -> Result<&'a [u8], SmtpReply> {
    match argument.split_at_checked(keyword.len()) {
        Some((word, text)) if word.eq_ignore_ascii_case(keyword) => Ok(text.trim_ascii_start()),
        _ => Err(table::BAD_ARGUMENT),
    }
}

pub(crate) fn parse_chunk(argument: &[u8]) -> Result<Chunk, SmtpReply> {
    let (size, last) = split_word(argument);
    let is_last = last.eq_ignore_ascii_case(b"LAST");
    if size.is_empty() || !size.iter().all(u8::is_ascii_digit) || !(is_last || last.is_empty()) {
        return Err(table::BAD_ARGUMENT);
    }
    let octets = std::str::from_utf8(size).ok().and_then(|size| size.parse().ok());
    let octets = octets.ok_or(table::TOO_LARGE)?;
    Ok(Chunk { octets, is_last })
}

/// Parses VRFY. A name that is not ASCII needs the parameter SMTPUTF8. RFC 6531 §3.7.4.2
fn parse_verify<'a>(argument: &[u8], syntax: Syntax<'_>) -> Result<SmtpCommand<'a>, SmtpReply> {
    let last_word = memrchr(b' ', argument).and_then(|at| argument.get(at..));
    let is_utf8 =
        syntax.settings.utf8 && last_word.is_some_and(|word| word.eq_ignore_ascii_case(b" SMTPUTF8"));
    if !argument.is_ascii() && !is_utf8 {
        return Err(table::ADDRESS_NOT_ASCII);
    }
    if argument.is_empty() || std::str::from_utf8(argument).is_err() {
        return Err(table::BAD_ARGUMENT);
    }
    Ok(SmtpCommand::Verify)
}

/// The text before and after the first space or tab.
fn split_word(text: &[u8]) -> (&[u8], &[u8]) {
    let (word, rest) = text.split_at(memchr2(b' ', b'\t', text).unwrap_or(text.len()));
    (word, rest.get(1..).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_accepted_or_refused_in_strict_mode() {
        let settings = SmtpSettings {
            strict: true,
            utf8: true,
            ..SmtpSettings::new("mx.example.org")
        };
        let syntax = Syntax {
            settings: &settings,
            is_extended: true,
            has_tls: false,
            has_auth: false,
            is_utf8: false,
        };
        let check = |line: &[u8], expected: &str| {
            let reply = SmtpCommand::parse(line, syntax).err();
            let reply = reply.as_ref().map_or("ok", |reply| reply.wire().trim_end());
            assert!(reply.starts_with(expected), "{}: {reply}", line.escape_ascii());
        };
        for line in [
            "noop with a word",
            "Rset \t ",
            "BDAT 18446744073709551615",
            "bdat 0086 last ",
            "EHLO [IPv6:2001:db8::1]",
            "HELO my_host",
            "VRFY j\u{fc}rgen smtputf8",
            "MAIL FROM: <a@b.example>  body=7bit  size=99999999999999999999",
            "MAIL FROM:<\"a>b\\\" \"@b.example> SIZE=1",
            "MAIL FROM:<j\u{fc}rgen@b\u{fc}cher.example> BODY=8BITMIME SMTPUTF8",
            "RCPT TO:<PostMaster>",
            "RCPT TO:<|`id`/etc@example.org>",
        ] {
            check(line.as_bytes(), "ok");
        }
        for (line, expected) in [
            ("", "500 5.5.2"),
            (" NOOP", "500 5.5.2"),
            ("NO\0OP", "501 5.5.2"),
            ("RSET now", "501 5.5.4"),
            ("BDAT", "501 5.5.4"),
            ("BDAT +1", "501 5.5.4"),
            ("BDAT 6 LAST now", "501 5.5.4"),
            ("BDAT 18446744073709551616", "552 5.3.4"),
            ("EHLO my computer", "501 5.5.4"),
            ("EHLO <script>", "501 5.5.4"),
            ("VRFY j\u{fc}rgen", "553 5.6.7"),
            ("MAIL FROM:", "501 5.1.7"),
            ("MAIL FROM:<a@b.example", "501 5.1.7"),
            ("MAIL FROM:<a@b.example>SIZE=1", "501 5.5.4"),
            ("MAIL FROM:<a@b.example> SIZE=1 SIZE=1", "501 5.5.4"),
            ("MAIL FROM:<a@b.example> SIZE=-1", "501 5.5.4"),
            ("MAIL FROM:<a@b.example> BODY=BINARYMIME", "555 5.5.4"),
            ("MAIL FROM:<a@b.example> AUTH=<>", "555 5.5.4"),
            ("MAIL FROM:<\u{fc}@b.example> BODY=8BITMIME", "553 5.6.7"),
            ("MAIL FROM:<a@\u{5d0}a.example> SMTPUTF8", "553 5.1.8"),
            ("RCPT TO:<>", "501 5.1.3"),
            ("RCPT TO:<alice>", "501 5.1.3"),
            ("RCPT TO:<a@example.org>x", "501 5.5.4"),
            ("RCPT TO:<\u{fc}@example.org>", "553 5.6.7"),
        ] {
            check(line.as_bytes(), expected);
        }
        // Attack 30: overlong UTF-8 encodings of CR and LF must not pass as part of an address.
        check(b"MAIL FROM:<u\xc0\x8d\xc0\x8a@x.org> SMTPUTF8", "501 5.1.7");
    }

    #[test]
    fn proxies_describe_their_clients() {
        let check = |argument: &str, expected: Option<(Option<&str>, Option<u16>, Option<&str>)>| {
            let expected = expected.map(|(address, port, login)| Xclient {
                address: address.map(|address| address.parse().unwrap()),
                port,
                login: login.map(str::to_owned),
            });
            assert_eq!(Xclient::parse(argument.as_bytes()), expected, "{argument}");
        };
        check(
            "addr=IPV6:2001:db8::9 PORT=4711",
            Some((Some("2001:db8::9"), Some(4711), None)),
        );
        check(
            "ADDR=IPV6:::ffff:192.0.2.9",
            Some((Some("192.0.2.9"), None, None)),
        );
        check(
            "NAME=x.example ADDR=192.0.2.9 LOGIN=alice+2Btag@example.org PROTO=ESMTP HELO=x",
            Some((Some("192.0.2.9"), None, Some("alice+tag@example.org"))),
        );
        check("ADDR=[UNAVAILABLE] LOGIN=[TEMPUNAVAIL]", Some((None, None, None)));
        for argument in [
            "",
            "ADDR",
            "ADDR=",
            "ADDR=localhost",
            "ADDR=2001:db8::9",
            "COLOUR=red",
            "LOGIN=a+0D+0Ab",
            "LOGIN=+FF",
        ] {
            check(argument, None);
        }
    }
}
