//! A connection to another IMAP server, which is not trusted: everything that it sends is bounded in size and time.

use std::{io, net::SocketAddr, time::Duration};

use auth::Secret;
use base64ct::{Base64, Encoding as _};
use net::{ServerName, Socket, TlsClient, TlsFailure, TlsRequirement, dial, public_roots};
use operation_schema::Problem;
use runtime::secret::read_secret;
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::lookup_host,
    time::{Instant, timeout_at},
};

use super::{
    response::ResponseItem,
    session::{ImportTls, Source},
};
use crate::{import::too_many, report::shortened};

/// The largest response, in bytes, not counting a message in it.
const MAX_RESPONSE: usize = 1 << 20;
/// The most bytes of all responses to one command: enough for the UIDs of the largest folder, or the largest message.
const MAX_RESPONSES: usize = 512 << 20;
/// How many bytes are read at once.
const BUFFER: usize = 64 << 10;
/// How long the server may be silent.
const IDLE_TIME: Duration = Duration::from_secs(5 * 60);
/// How long a command may take.
const COMMAND_TIME: Duration = Duration::from_secs(60 * 60);

/// Why a command has failed.
pub(crate) enum RemoteError {
    /// The server has answered NO or BAD, with this text.
    Refused(String),
    /// The connection was lost. A new connection may help.
    Lost(String),
    /// An error that ends the import.
    Fatal(Problem),
}

impl From<Problem> for RemoteError {
    fn from(why: Problem) -> Self {
        Self::Fatal(why)
    }
}

impl From<RemoteError> for Problem {
    fn from(why: RemoteError) -> Self {
        match why {
            RemoteError::Refused(why) | RemoteError::Lost(why) => Self::failed(why),
            RemoteError::Fatal(why) => why,
        }
    }
}

pub(crate) fn fatal(why: impl ToString) -> RemoteError {
    Problem::failed(why.to_string()).into()
}

pub(crate) type Result<T> = std::result::Result<T, RemoteError>;

/// What a server has sent.
pub(crate) enum Received {
    /// An untagged response, or a continuation request (`+`).
    Response(ResponseItem),
    /// The beginning of a response, which is followed by a message of this many bytes.
    Body(ResponseItem, usize),
    /// The command is done.
    Done,
}

/// A connection with one command at a time.
pub(crate) struct ImapClient {
    stream: BufReader<Socket>,
    pub(crate) capabilities: ResponseItem,
    /// The lowest UID that the current command has handled, if the server has stopped there for its limit. RFC 9738 §3.1
    pub(crate) stopped_at_uid: Option<u32>,
    /// The response that is being read.
    line: Vec<u8>,
    /// How many more bytes the responses to the current command may have.
    octets: usize,
    deadline: Instant,
    /// The secrets that are removed from the server's error texts, because errors are recorded.
    secrets: Vec<Secret>,
}

impl ImapClient {
    /// Connects and logs in.
    pub(crate) async fn connect(source: &Source) -> Result<Self> {
        let mut client = Self::greeted(source, BUFFER).await?;
        client.log_in(source).await.map_err(|error| match error {
            RemoteError::Refused(reply) => Problem::failed(format!("the log-in failed: {reply}"))
                .in_field("password")
                .into(),
            other => other,
        })?;
        client.ask_capabilities().await?;
        client.show_all_messages().await?;
        Ok(client)
    }

    /// Connects and begins TLS, with a read buffer of `buffer` bytes.
    pub(crate) async fn greeted(source: &Source, buffer: usize) -> Result<Self> {
        let mut socket = open(source).await?;
        if source.tls == ImportTls::Implicit {
            socket = secure(socket, source).await?;
        }
        let mut client = Self::over(socket, buffer);
        if !matches!(client.receive().await?, Received::Response(greeting) if greeting.at(1).is("OK")) {
            return Err(fatal(
                "the server does not greet as an IMAP server that wants a log-in",
            ));
        }
        if source.tls == ImportTls::Starttls {
            client
                .run(b"STARTTLS", |_| Ok(()))
                .await
                .map_err(|why| refusal_of("STARTTLS", why))?;
            // Drop any plaintext that was buffered before the TLS handshake: an attacker may have injected it.
            client = Self::over(secure(client.stream.into_inner(), source).await?, buffer);
        }
        client.ask_capabilities().await?;

        Ok(client)
    }

    /// Starts a session that needs no login, because the server greets with PREAUTH.
    pub(crate) async fn logged_in(socket: Socket) -> Result<Self> {
        let mut client = Self::over(socket, BUFFER);
        match client.receive().await? {
            Received::Response(greeting) if greeting.at(1).is("PREAUTH") => {}
            _ => return Err(fatal("the server does not greet as an IMAP server with a user")),
        }
        client.ask_capabilities().await?;
        Ok(client)
    }

    /// Resets the timeout and the byte limit of the current command. Call it once for each message that was requested.
    pub(crate) fn renew_limits(&mut self) {
        self.octets = MAX_RESPONSES;
        self.deadline = Instant::now() + COMMAND_TIME;
    }

    /// Waits for a response without reading it. A lost connection counts as input, so that the next read reports it.
    pub(crate) async fn has_input_before(&mut self, deadline: Instant) -> bool {
        Instant::now() < deadline && timeout_at(deadline, self.stream.fill_buf()).await.is_ok()
    }

    fn over(socket: Socket, buffer: usize) -> Self {
        Self {
            stream: BufReader::with_capacity(buffer, socket),
            capabilities: ResponseItem::List(Vec::new()),
            stopped_at_uid: None,
            line: Vec::new(),
            octets: MAX_RESPONSES,
            deadline: Instant::now() + COMMAND_TIME,
            secrets: Vec::new(),
        }
    }

    pub(crate) async fn ask_capabilities(&mut self) -> Result<()> {
        self.send(b"CAPABILITY").await?;
        while let Some(response) = self.response().await? {
            if response.at(1).is("CAPABILITY") {
                self.capabilities = response;
            }
        }
        Ok(())
    }

    /// How many messages the server handles in one command, if it has a limit. Never 0. RFC 9738
    pub(crate) fn message_limit(&self) -> Option<usize> {
        self.capabilities.items().iter().find_map(|capability| {
            let name = capability.text().to_ascii_uppercase();
            let limit: usize = name.strip_prefix("MESSAGELIMIT=")?.parse().ok()?;
            (limit > 0).then_some(limit)
        })
    }

    /// Whether a folder that shows this many messages may have older ones that the server hides, because the number equals its message
    /// limit.
    pub(crate) fn may_hide_older(&self, shown: usize) -> bool {
        !self.capabilities.has("UIDONLY") && self.message_limit() == Some(shown)
    }

    /// Enables UIDONLY, without which Yahoo and AOL show only the newest part of a large folder, and count only that. All
    /// commands of this client use UIDs anyway. RFC 9586
    pub(crate) async fn show_all_messages(&mut self) -> Result<()> {
        if !self.capabilities.has("UIDONLY") {
            return Ok(());
        }

        let mut is_enabled = false;
        let enable = self.run(b"ENABLE UIDONLY", |response| {
            is_enabled |= response.at(1).is("ENABLED") && response.has("UIDONLY");
            Ok(())
        });
        match enable.await {
            Ok(()) | Err(RemoteError::Refused(_)) => {}
            Err(error) => return Err(error),
        }

        // Fail if UIDONLY could not be enabled on a server with a message limit, because nothing else would reveal that messages are
        // missing.
        if !is_enabled && self.message_limit().is_some() {
            return Err(RemoteError::Lost(
                "the server does not enable UIDONLY, so it may hide older messages".to_owned(),
            ));
        }
        Ok(())
    }

    pub(crate) async fn log_in(&mut self, source: &Source) -> Result<()> {
        // A password file is read at each login, so that a token in it can be renewed.
        let secret = match (&source.password_from, &source.password) {
            (Some(place), _) => {
                read_secret(place).map_err(|why| fatal(format!("cannot read {}: {why}", place)))?
            }
            (None, Some(password)) => String::from_utf8_lossy(password.expose()).into_owned(),
            (None, None) => return Err(fatal("no password was given")),
        };
        let user = &source.user;
        let (command, answer) = match source.is_token {
            _ if let Some(master) = &source.master => (
                b"AUTHENTICATE PLAIN".to_vec(),
                format!("{user}\0{master}\0{secret}"),
            ),
            true => (
                b"AUTHENTICATE XOAUTH2".to_vec(),
                format!("user={user}\x01auth=Bearer {secret}\x01\x01"),
            ),
            false if self.capabilities.has("AUTH=PLAIN") => {
                (b"AUTHENTICATE PLAIN".to_vec(), format!("\0{user}\0{secret}"))
            }
            false => (
                [
                    b"LOGIN".to_vec(),
                    quoted(user.as_bytes())?,
                    quoted(secret.as_bytes())?,
                ]
                .join(&b' '),
                String::new(),
            ),
        };
        let mut answer = Base64::encode_string(answer.as_bytes());
        self.secrets = vec![Secret::new(answer.clone()), Secret::new(secret)];
        self.send(&command).await?;
        while let Some(response) = self.response().await? {
            // XOAUTH2 reports an error as a further challenge, which must get an empty answer.
            if response.at(0).is("+") {
                self.write(std::mem::take(&mut answer).as_bytes()).await?;
            }
        }
        Ok(())
    }

    /// Runs a command that fetches no message.
    pub(crate) async fn run(
        &mut self,
        command: &[u8],
        mut each: impl FnMut(ResponseItem) -> Result<()>,
    ) -> Result<()> {
        self.send(command).await?;
        while let Some(response) = self.response().await? {
            each(response)?;
        }
        Ok(())
    }

    pub(crate) async fn send(&mut self, command: &[u8]) -> Result<()> {
        self.renew_limits();
        self.stopped_at_uid = None;
        self.write(&[b"a ", command].concat()).await
    }

    pub(crate) async fn write(&mut self, line: &[u8]) -> Result<()> {
        timed(self.deadline, self.stream.write_all(&[line, b"\r\n"].concat())).await?;
        timed(self.deadline, self.stream.flush()).await
    }

    /// Reads the next response, or the rest of the response whose message text was just read. `None` when the command is done.
    pub(crate) async fn response(&mut self) -> Result<Option<ResponseItem>> {
        match self.receive().await? {
            Received::Response(response) => Ok(Some(response)),
            Received::Body(..) => Err(fatal("the server sends a message that was not requested")),
            Received::Done => Ok(None),
        }
    }

    pub(crate) async fn receive(&mut self) -> Result<Received> {
        while let Some((start, mut size)) = self.read_line().await? {
            let name = self.line.get(start.saturating_sub(b"BODY[] ".len())..start);
            if name.is_some_and(|name| name.eq_ignore_ascii_case(b"BODY[] ")) {
                // The literal's announcement, such as `{123}`, stays in the parsed response in place of the message.
                return Ok(Received::Body(ResponseItem::parse(&self.line), size));
            }
            if self.line.len().saturating_add(size) > MAX_RESPONSE {
                return Err(too_many(MAX_RESPONSE, "octets in a response of the server").into());
            }
            self.line.extend_from_slice(b"\r\n");
            while size > 0 {
                let part = self.read_part(&mut size).await?;
                self.line.extend(part);
            }
        }
        let line = std::mem::take(&mut self.line);
        let response = ResponseItem::parse(&line);
        // `[MESSAGELIMIT limit uid]` is in the tagged OK, or in an untagged NO if the OK has another code.
        if response.at(2).is("[MESSAGELIMIT") && !response.at(3).octets().ends_with(b"]") {
            self.stopped_at_uid = response.at(4).number();
        }
        match (response.at(0).is("a"), response.at(1)) {
            (true, status) if status.is("OK") => Ok(Received::Done),
            (true, _) => Err(RemoteError::Refused(self.shown(&line))),
            (false, status) if status.is("BYE") => Err(RemoteError::Lost(self.shown(&line))),
            (false, _) => Ok(Received::Response(response)),
        }
    }

    /// Adds a line to the response. Returns the place and size of the literal that it announces.
    async fn read_line(&mut self) -> Result<Option<(usize, usize)>> {
        let before = self.line.len();
        let mut bounded = (&mut self.stream).take(MAX_RESPONSE.saturating_sub(before) as u64);
        let read = timed(self.deadline, bounded.read_until(b'\n', &mut self.line)).await?;
        if self.line.len() >= MAX_RESPONSE {
            return Err(too_many(MAX_RESPONSE, "octets in a response of the server").into());
        }
        self.count(if self.line.ends_with(b"\n") { read } else { 0 })?;
        self.line.truncate(self.line.trim_ascii_end().len().max(before));
        let literal = || {
            let start = self
                .line
                .iter()
                .rposition(|octet| *octet == b'{')
                .filter(|start| *start >= before)?;
            let digits = self.line.get(start + 1..)?.strip_suffix(b"}")?;
            Some((start, str::from_utf8(digits).ok()?.parse().ok()?))
        };
        Ok(literal())
    }

    /// Reads the next part of a literal of which `left` bytes remain, and reduces `left`.
    pub(crate) async fn read_part(&mut self, left: &mut usize) -> Result<Vec<u8>> {
        let buffered = timed(self.deadline, self.stream.fill_buf()).await?;
        let part = buffered.get(..*left).unwrap_or(buffered).to_vec();
        self.stream.consume(part.len());
        *left -= part.len();
        self.count(part.len()).map(|()| part)
    }

    /// Counts bytes that were read against the command's limit. A read of zero bytes means that the connection has ended.
    fn count(&mut self, octets: usize) -> Result<()> {
        if octets == 0 {
            return Err(RemoteError::Lost(
                "the server has closed the connection".to_owned(),
            ));
        }
        let left = self.octets.checked_sub(octets);
        self.octets = left.ok_or_else(|| too_many(MAX_RESPONSES, "octets of responses to one command"))?;
        Ok(())
    }

    fn shown(&self, line: &[u8]) -> String {
        let mut text = String::from_utf8_lossy(line.get(2..).unwrap_or_default()).into_owned();
        for secret in self.secrets.iter().filter(|secret| !secret.is_empty()) {
            text = text.replace(&*String::from_utf8_lossy(secret.expose()), "***");
        }
        shortened(format!(
            "the server replied {}",
            text.replace(char::is_control, "?")
        ))
    }
}

async fn timed<T>(deadline: Instant, work: impl Future<Output = io::Result<T>>) -> Result<T> {
    match timeout_at(deadline.min(Instant::now() + IDLE_TIME), work).await {
        Ok(done) => done.map_err(|why| RemoteError::Lost(format!("the connection was lost: {why}"))),
        Err(_) => Err(RemoteError::Lost("the server is too slow".to_owned())),
    }
}

fn refusal_of(what: &str, why: RemoteError) -> RemoteError {
    match why {
        RemoteError::Refused(why) => fatal(format!("{what} failed: {why}")),
        other => other,
    }
}

pub(crate) async fn open(source: &Source) -> Result<Socket> {
    let (host, is_implicit) = (source.host.as_str(), source.tls == ImportTls::Implicit);
    let port = source.port.unwrap_or(if is_implicit { 993 } else { 143 });
    let unreachable = |why| RemoteError::Lost(format!("cannot connect to port {port} of {host}: {why}"));
    let addresses: Vec<_> = match &source.checked {
        Some(server) => server
            .addresses
            .iter()
            .map(|ip| SocketAddr::new(*ip, port))
            .collect(),
        None => lookup_host((host, port)).await.map_err(unreachable)?.collect(),
    };

    let mut last = io::Error::other("it has no address");
    for address in addresses {
        if source.tls == ImportTls::None && !address.ip().is_loopback() {
            return Err(fatal(
                "--tls none is only for a server or a tunnel on this machine",
            ));
        }
        match dial(address, &[]).await {
            Ok(socket) => return Ok(socket),
            Err(why) => last = why,
        }
    }
    Err(unreachable(last))
}

pub(crate) async fn secure(socket: Socket, source: &Source) -> Result<Socket> {
    let name = ServerName::try_from(source.host.clone()).map_err(fatal)?;
    let pinned = source
        .certificate
        .as_ref()
        .map(CertificateDer::from_pem_file)
        .transpose();
    let pinned = pinned.map_err(|why| fatal(format!("cannot read --certificate: {why}")))?;
    let mut requirement = TlsRequirement::verified(name, pinned.clone());
    if let Some(pinned) = &pinned {
        requirement = requirement.or_issued_by(pinned);
    }

    let client = match &source.checked {
        Some(server) => server.tls.clone(),
        None => TlsClient::new(public_roots()),
    };

    match client.handshake(socket, &requirement).await {
        Ok(secured) => Ok(Box::new(secured.stream)),
        Err(why @ TlsFailure::Handshake(_)) => Err(RemoteError::Lost(why.to_string())),
        Err(TlsFailure::TlsaMismatch | TlsFailure::Untrusted(_)) if pinned.is_some() => {
            Err(fatal("the server has another certificate than --certificate"))
        }
        Err(why) if source.checked.is_some() => Err(fatal(why)),
        Err(why) => Err(fatal(format!(
            "{why}; --certificate FILE accepts one that you know"
        ))),
    }
}

pub(crate) fn quoted(text: &[u8]) -> Result<Vec<u8>> {
    let mut quoted = vec![b'"'];
    for octet in text {
        match octet {
            b'\r' | b'\n' | 0 => {
                return Err(RemoteError::Refused(
                    "a name or password has a line end".to_owned(),
                ));
            }
            b'"' | b'\\' => quoted.extend([b'\\', *octet]),
            _ => quoted.push(*octet),
        }
    }
    quoted.push(b'"');
    Ok(quoted)
}
