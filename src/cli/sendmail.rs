//! `angarium sendmail`: gives a message to the server, with the options that programs use for the `sendmail` of Unix.

use std::{
    ffi::OsString,
    io::{self, Read, Write},
    os::unix::net::UnixStream,
    process::ExitCode,
    thread,
    time::Duration,
};

use clap::Args;
use message::{
    ImapEnvelope, Structure,
    address::EmailAddress,
    field::{split_field, split_header},
    structure::ImapAddress,
};
use smtp::client::{ReplyReader, ServerReply};

/// Where the server listens if `ANGARIUM__SERVER__SENDMAIL` does not say anything else.
const SOCKET: &str = "/run/angarium/sendmail.sock";
/// The variable that also sets `server.sendmail`.
const SOCKET_VARIABLE: &str = "ANGARIUM__SERVER__SENDMAIL";

/// The longest wait for a reply: the time for storing the message. RFC 5321 §4.5.3.2.6
const REPLY_LIMIT: Duration = Duration::from_secs(10 * 60);

/// Octets of the longest message that the settings can allow.
const MAX_MESSAGE: u64 = 2 << 30;

/// Options with a value, which follows at once or as the next argument.
const WITH_VALUE: &str = "ABCFLNORVXbfhor";
/// Options that are accepted and have no effect: a message is always queued, and errors are always printed.
const WITHOUT_EFFECT: &str = "ABCGILOUXchmnosx";

/// Exit codes of sysexits.h, which programs expect.
mod exit {
    pub(super) const USAGE: u8 = 64;
    pub(super) const DATA: u8 = 65;
    pub(super) const NO_USER: u8 = 67;
    pub(super) const UNAVAILABLE: u8 = 69;
    pub(super) const TEMPORARY: u8 = 75;
    pub(super) const NOT_ALLOWED: u8 = 77;
}

#[derive(Args)]
// Only --help, because -h is an option of sendmail.
#[command(disable_help_flag = true, arg = clap::arg!(--help "Print help").action(clap::ArgAction::Help))]
pub(super) struct Sendmail {
    /// -t (recipients from To, Cc and Bcc), -i (a dot does not end the message), -f ADDRESS (sender), -F NAME (its name),
    /// -N and -R (delivery reports), -bs (speak SMTP), -v, and recipients
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Why nothing was sent.
struct Failure(u8, String);

impl Failure {
    fn refused(what: &str, reply: &ServerReply) -> Self {
        let code = reply
            .enhanced_code()
            .map_or((0, 0), |code| (code.subject, code.detail));
        let exit = match (reply.code, code) {
            (..500, _) => exit::TEMPORARY,
            (_, (1, _)) => exit::NO_USER,
            (_, (6, _)) => exit::DATA,
            (_, (7, _)) => exit::NOT_ALLOWED,
            _ => exit::UNAVAILABLE,
        };
        Self(exit, format!("{what}: {reply}"))
    }
}

impl From<io::Error> for Failure {
    fn from(why: io::Error) -> Self {
        Self(
            exit::TEMPORARY,
            format!("the connection to the mail server failed: {why}"),
        )
    }
}

#[derive(Default)]
struct Options {
    /// -t
    from_header: bool,
    /// -i
    ignores_dots: bool,
    /// -bs
    speaks_smtp: bool,
    /// -v
    is_verbose: bool,
    /// -f
    sender: Option<String>,
    /// -F
    name: Option<String>,
    /// NOTIFY, RET and ENVID. RFC 3461
    notify: Option<String>,
    ret: Option<String>,
    envelope_id: Option<String>,
    recipients: Vec<String>,
}

impl Sendmail {
    pub(super) fn run(&self) -> ExitCode {
        match Options::parse(&self.arguments).and_then(|options| options.send()) {
            Ok(()) => ExitCode::SUCCESS,
            Err(Failure(exit, why)) => {
                eprintln!("sendmail: {why}");
                ExitCode::from(exit)
            }
        }
    }
}

impl Options {
    fn parse(arguments: &[OsString]) -> Result<Self, Failure> {
        let usage = |why: String| Failure(exit::USAGE, why);
        let mut options = Self::default();
        let mut arguments = arguments
            .iter()
            .map(|argument| argument.to_string_lossy().into_owned());
        while let Some(argument) = arguments.next() {
            let Some(letters) = argument.strip_prefix('-').filter(|letters| !letters.is_empty()) else {
                options.recipients.push(argument);
                continue;
            };
            if letters == "-" {
                options.recipients.extend(arguments);
                break;
            }
            let mut rest = letters.chars();
            while let Some(letter) = rest.next() {
                let mut value = String::new();
                if WITH_VALUE.contains(letter) {
                    value = rest.by_ref().collect();
                    if value.is_empty() {
                        let next = arguments.next();
                        value = next.ok_or_else(|| usage(format!("-{letter} needs a value")))?;
                    }
                }
                match (letter, &*value) {
                    ('t', _) => options.from_header = true,
                    ('i', _) | ('o', "i") => options.ignores_dots = true,
                    ('v', _) => options.is_verbose = true,
                    ('b', "m") => {}
                    ('b', "s") => options.speaks_smtp = true,
                    ('b', "p") => return Err(usage("for the queue use: angarium queue list".to_owned())),
                    ('f' | 'r', _) => options.sender = Some(value),
                    ('F', _) => options.name = Some(value),
                    ('N' | 'R' | 'V', _) if value.contains(char::is_whitespace) => {
                        return Err(usage(format!("the value of -{letter} must not contain blanks")));
                    }
                    ('N', _) => options.notify = Some(value),
                    ('R', _) => options.ret = Some(value),
                    ('V', _) => options.envelope_id = Some(value),
                    _ if WITHOUT_EFFECT.contains(letter) => {}
                    _ => return Err(usage(format!("the option -{letter}{value} is not supported"))),
                }
            }
        }
        Ok(options)
    }

    fn send(self) -> Result<(), Failure> {
        let path = std::env::var_os(SOCKET_VARIABLE).unwrap_or_else(|| SOCKET.into());
        let stream = UnixStream::connect(&path).map_err(|why| {
            let path = path.display();
            Failure(
                exit::TEMPORARY,
                format!("cannot connect to the mail server at {path} (server.sendmail): {why}"),
            )
        })?;
        if self.speaks_smtp {
            return pass_on(stream);
        }
        let mut text = Vec::new();
        io::stdin().lock().take(MAX_MESSAGE).read_to_end(&mut text)?;
        let text = lines(&text, !self.ignores_dots);
        let mut session = Session::begin(stream)?;
        let (text, recipients) = self.complete(&text, &session.domain)?;
        session.envelope(&self, &recipients, !text.is_ascii())?;
        let accepted = session.message(&text)?;
        if self.is_verbose {
            println!("{accepted}");
        }
        Ok(())
    }

    /// The message with the sender that the options name, and its recipients.
    fn complete(&self, text: &[u8], domain: &str) -> Result<(Vec<u8>, Vec<String>), Failure> {
        let end = memchr::memmem::find(text, b"\r\n\r\n").map_or(text.len(), |end| end + 2);
        let has_header = split_header(text).next().and_then(split_field).is_some();
        let (header, body) = match has_header || text.starts_with(b"\r\n") {
            true => text.split_at(if text.starts_with(b"\r\n") { 0 } else { end }),
            false => (&[][..], text),
        };
        let structure = Structure::of(header);
        let ImapEnvelope {
            from, to, cc, bcc, ..
        } = &structure.envelope;
        let mut recipients = self.recipients.clone();
        if self.from_header {
            recipients.extend([to, cc, bcc].into_iter().flatten().filter_map(ImapAddress::text));
        }
        if recipients.is_empty() {
            let why = "there are no recipients: name them, or use -t if they are in To, Cc or Bcc";
            return Err(Failure(exit::USAGE, why.to_owned()));
        }
        if structure.is_truncated {
            return Err(Failure(
                exit::DATA,
                "the header has too many addresses".to_owned(),
            ));
        }
        let recipients = recipients
            .iter()
            .map(|address| qualified(address, domain))
            .collect();
        // Names without a domain, as in the mail of cron, mean users of this machine.
        let incomplete = from.iter().find_map(|author| match author {
            ImapAddress::Mailbox { name, mailbox, host } if host.as_bytes().is_empty() => {
                Some((name, mailbox))
            }
            _ => None,
        });
        let author = match (incomplete, &self.name) {
            (Some((name, mailbox)), _) => {
                let name = name.as_ref().map(ToString::to_string);
                Some((self.name.clone().or(name), mailbox.to_string()))
            }
            (None, Some(name)) if from.is_empty() => {
                Some((Some(name.clone()), self.sender.clone().unwrap_or_else(user)))
            }
            _ => None,
        };
        let mut message = Vec::with_capacity(text.len() + 100);
        if let Some((name, address)) = &author {
            let name = name
                .as_deref()
                .unwrap_or_default()
                .replace(['"', '\\', '\r', '\n'], "");
            let address = qualified(address, domain);
            message.extend_from_slice(format!("From: \"{name}\" <{address}>\r\n").as_bytes());
        }
        let is_kept =
            |field: &&[u8]| author.is_none() || split_field(field).is_none_or(|(name, _)| name != b"from");
        split_header(header)
            .filter(is_kept)
            .for_each(|field| message.extend_from_slice(field));
        if !body.starts_with(b"\r\n") {
            message.extend_from_slice(b"\r\n");
        }
        message.extend_from_slice(body);
        Ok((message, recipients))
    }
}

/// The name of the user who runs the program.
fn user() -> String {
    let user = nix::unistd::User::from_uid(nix::unistd::getuid()).ok().flatten();
    user.map_or_else(String::new, |user| user.name)
}

fn qualified(address: &str, domain: &str) -> String {
    let address = address.trim().trim_start_matches('<').trim_end_matches('>');
    match address.contains('@') || address.is_empty() {
        true => address.to_owned(),
        false => format!("{address}@{domain}"),
    }
}

/// The text with CRLF at the end of all lines, up to a line with a dot if that ends it.
fn lines(text: &[u8], ends_at_dot: bool) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + text.len() / 32);
    for line in text.split_inclusive(|octet| *octet == b'\n') {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if ends_at_dot && line == b"." {
            break;
        }
        out.extend_from_slice(line);
        out.extend_from_slice(b"\r\n");
    }
    out
}

/// Connects standard input and output with the server.
fn pass_on(mut stream: UnixStream) -> Result<(), Failure> {
    let mut to_server = stream.try_clone()?;
    thread::spawn(move || {
        // The server ends the session when the client has gone.
        drop(io::copy(&mut io::stdin().lock(), &mut to_server));
        drop(to_server.shutdown(std::net::Shutdown::Write));
    });
    io::copy(&mut stream, &mut io::stdout().lock())?;
    Ok(())
}

/// An SMTP session, in which each reply is awaited.
struct Session {
    stream: UnixStream,
    /// The domain of users of this machine.
    domain: String,
}

impl Session {
    fn begin(stream: UnixStream) -> Result<Self, Failure> {
        stream.set_read_timeout(Some(REPLY_LIMIT))?;
        stream.set_write_timeout(Some(REPLY_LIMIT))?;
        let mut session = Self {
            stream,
            domain: String::new(),
        };
        let greeting = session.reply()?;
        if !greeting.is_positive() {
            return Err(Failure::refused("the mail server", &greeting));
        }
        let name = greeting.lines().next().and_then(|line| line.split(' ').next());
        session.domain = name.unwrap_or_default().to_owned();
        session.command("EHLO localhost", "the mail server")?;
        Ok(session)
    }

    fn envelope(
        &mut self,
        options: &Options,
        recipients: &[String],
        has_eight_bits: bool,
    ) -> Result<(), Failure> {
        let parameter = |name: &str, value: &Option<String>| {
            let value = value.as_ref();
            value.map(|value| format!(" {name}={value}")).unwrap_or_default()
        };
        let sender = qualified(options.sender.as_deref().unwrap_or(&user()), &self.domain);
        // It may come from a form on the web.
        if !sender.is_empty() && EmailAddress::parse_utf8(&sender).is_err() {
            return Err(Failure(exit::DATA, format!("{sender:?} is not an address")));
        }
        let body = if has_eight_bits { " BODY=8BITMIME" } else { "" };
        let (ret, id) = (
            parameter("RET", &options.ret),
            parameter("ENVID", &options.envelope_id),
        );
        self.command(
            &format!("MAIL FROM:<{sender}>{body}{ret}{id}"),
            &format!("sender {sender}"),
        )?;
        let notify = parameter("NOTIFY", &options.notify);
        for recipient in recipients {
            if EmailAddress::parse_utf8(recipient).is_err() {
                return Err(Failure(exit::NO_USER, format!("{recipient:?} is not an address")));
            }
            // If one is refused, nothing is sent: the program can try again.
            self.command(&format!("RCPT TO:<{recipient}>{notify}"), recipient)?;
        }
        self.command("DATA", "the message").map(drop)
    }

    fn message(&mut self, text: &[u8]) -> Result<ServerReply, Failure> {
        let mut stuffed = Vec::with_capacity(text.len() + 1000);
        for line in text.split_inclusive(|octet| *octet == b'\n') {
            if line.starts_with(b".") {
                stuffed.push(b'.');
            }
            stuffed.extend_from_slice(line);
        }
        self.stream.write_all(&stuffed)?;
        self.command(".", "the message")
    }

    fn command(&mut self, line: &str, what: &str) -> Result<ServerReply, Failure> {
        self.stream.write_all(format!("{line}\r\n").as_bytes())?;
        let reply = self.reply()?;
        match reply.is_positive() {
            true => Ok(reply),
            false => Err(Failure::refused(what, &reply)),
        }
    }

    fn reply(&mut self) -> Result<ServerReply, Failure> {
        let mut reader = ReplyReader::default();
        let mut input = [0; 4096];
        loop {
            let octets = self.stream.read(&mut input)?;
            if octets == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            let read = reader.receive(input.get(..octets).unwrap_or_default());
            if let (_, Some(reply)) = read.map_err(io::Error::other)? {
                return Ok(reply);
            }
        }
    }
}
