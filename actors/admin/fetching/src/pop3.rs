//! A client of a POP3 server, which is not trusted: everything that it sends is bounded in size and time. RFC 1939, RFC 2595

use std::{collections::BTreeMap, io, time::Duration};

use auth::Secret;
use message::mailbox::SystemFlags;
use migration::provider::{CheckedProvider, MAX_LISTED, ProviderError};
use net::Socket;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    time::{Instant, timeout_at},
};

use crate::connection::{RemoteMessage, remote_id};

/// The longest line outside of a message. Longer lines of a message are read in pieces.
const MAX_LINE_BYTES: usize = 1024;
/// How long the server may be silent.
const SILENCE: Duration = Duration::from_mins(5);
/// How long a command may take.
const COMMAND_TIME: Duration = Duration::from_hours(1);

type Result<T> = std::result::Result<T, ProviderError>;

pub(crate) struct Pop3Client {
    stream: BufReader<Socket>,
    /// The password, kept so that it can be removed from error texts, which are recorded.
    password: Secret,
    deadline: Instant,
    is_at_line_start: bool,
}

impl Pop3Client {
    /// Connects and logs in. Name and password have no control characters.
    pub(crate) async fn open(
        provider: &CheckedProvider,
        is_starttls: bool,
        user: &str,
        password: &Secret,
    ) -> Result<Self> {
        let mut socket = provider.open().await?;
        if is_starttls {
            let mut plain = Self::over(socket, password);
            plain.status().await?;
            plain.command(b"STLS").await?;
            // Drop any plaintext that was buffered before the TLS handshake: an attacker may have injected it.
            socket = plain.stream.into_inner();
        }

        let mut client = Self::over(provider.secure(socket).await?, password);
        if !is_starttls {
            client.status().await?;
        }
        for command in [
            [b"USER ", user.as_bytes()].concat(),
            [b"PASS ", password.expose()].concat(),
        ] {
            match client.command(&command).await {
                Err(ProviderError::Refused(reply)) => return Err(ProviderError::Login(reply)),
                other => other?,
            }
        }
        Ok(client)
    }

    fn over(socket: Socket, password: &Secret) -> Self {
        Self {
            stream: BufReader::new(socket),
            password: password.clone(),
            deadline: Instant::now() + COMMAND_TIME,
            is_at_line_start: true,
        }
    }

    /// All messages, oldest first.
    pub(crate) async fn list(&mut self) -> Result<Vec<RemoteMessage>> {
        let mut sizes = BTreeMap::new();
        self.command(b"LIST").await?;
        while let Some((number, rest)) = self.numbered_line().await? {
            let size = rest.split(' ').next().and_then(|size| size.parse::<u32>().ok());
            if sizes.insert(number, size.ok_or_else(malformed_list)?).is_some() {
                return Err(malformed_list());
            }
            if sizes.len() > MAX_LISTED {
                return Err(ProviderError::too_many());
            }
        }

        let mut messages = Vec::new();
        self.command(b"UIDL").await?;
        while let Some((number, unique_id)) = self.numbered_line().await? {
            let bytes = sizes.remove(&number).ok_or_else(malformed_list)?;
            messages.push(RemoteMessage {
                id: remote_id(&unique_id, bytes),
                number,
                bytes,
                date: None,
                flags: SystemFlags::NONE,
            });
        }
        if !sizes.is_empty() {
            return Err(malformed_list());
        }
        Ok(messages)
    }

    async fn numbered_line(&mut self) -> Result<Option<(u32, String)>> {
        let Some(line) = self.next_piece().await? else {
            return Ok(None);
        };
        if self.is_at_line_start
            && let Some((number, rest)) = String::from_utf8_lossy(&line).trim().split_once(' ')
            && let Ok(number) = number.parse()
        {
            return Ok(Some((number, rest.trim().to_owned())));
        }
        Err(malformed_list())
    }

    /// Sends a command and reads the first line of the answer.
    pub(crate) async fn command(&mut self, command: &[u8]) -> Result<()> {
        self.deadline = Instant::now() + COMMAND_TIME;
        timed(self.deadline, self.stream.write_all(&[command, b"\r\n"].concat())).await?;
        timed(self.deadline, self.stream.flush()).await?;
        self.status().await
    }

    async fn status(&mut self) -> Result<()> {
        let line = self.read_line().await?;
        if self.is_at_line_start && line.starts_with(b"+OK") {
            return Ok(());
        }
        if !self.is_at_line_start || !line.starts_with(b"-ERR") {
            return Err(ProviderError::Broken(
                "the server does not answer as a POP3 server".to_owned(),
            ));
        }

        let reply = String::from_utf8_lossy(line.trim_ascii_end())
            .replace(&*String::from_utf8_lossy(self.password.expose()), "***")
            .replace(char::is_control, "?");
        Err(ProviderError::Refused(format!("the server replied {reply:.200}")))
    }

    /// The next line of a multi-line response, or a part of that line; `None` at the end.
    pub(crate) async fn next_piece(&mut self) -> Result<Option<Vec<u8>>> {
        let is_line_start = self.is_at_line_start;
        let mut piece = self.read_line().await?;
        if is_line_start && piece == b".\r\n" {
            return Ok(None);
        }
        if is_line_start && piece.starts_with(b".") {
            piece.remove(0);
        }
        Ok(Some(piece))
    }

    async fn read_line(&mut self) -> Result<Vec<u8>> {
        let mut line = Vec::new();
        let mut bounded = (&mut self.stream).take(MAX_LINE_BYTES as u64);
        timed(self.deadline, bounded.read_until(b'\n', &mut line)).await?;

        self.is_at_line_start = line.ends_with(b"\n");
        if !self.is_at_line_start && line.len() < MAX_LINE_BYTES {
            return Err(ProviderError::Broken(
                "the server has closed the connection".to_owned(),
            ));
        }
        Ok(line)
    }
}

fn malformed_list() -> ProviderError {
    ProviderError::Broken("the server's list of messages is malformed".to_owned())
}

async fn timed<T>(deadline: Instant, work: impl Future<Output = io::Result<T>>) -> Result<T> {
    match timeout_at(deadline.min(Instant::now() + SILENCE), work).await {
        Ok(done) => done.map_err(|error| ProviderError::Broken(format!("the connection was lost: {error}"))),
        Err(_) => Err(ProviderError::Broken("the server is too slow".to_owned())),
    }
}
