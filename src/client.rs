//! Minimal SMTP and POP3 clients for the load generator and for tests. An unexpected reply is an error.

pub mod pop3;
pub mod smtp;

use std::{
    io::ErrorKind::{ConnectionReset, UnexpectedEof},
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use memchr::memmem;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader},
    net::{TcpSocket, TcpStream},
    time::timeout,
};
use tokio_rustls::TlsConnector;

/// How long the client waits for the server: long enough for a restart or a sync of a slow disk.
const LIMIT: Duration = Duration::from_secs(30);

/// The longest line that is accepted from the server, in bytes.
const MAX_LINE: usize = 16 << 10;

/// The size of the read buffer, in bytes.
const BUFFER: usize = 64 << 10;

/// The largest multi-line response that is accepted, in bytes.
const MAX_TEXT: usize = 256 << 20;

/// The TLS settings of a client: the certificates that it trusts, and the server name that it expects.
#[derive(Clone)]
pub struct Trust {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl Trust {
    /// Trusts only the certificate in this PEM file, and expects the server name `name`.
    ///
    /// # Errors
    /// Fails if the file has no certificate, or the name is invalid.
    pub fn read(certificate: &Path, name: &str) -> anyhow::Result<Self> {
        let mut roots = RootCertStore::empty();
        let read = CertificateDer::from_pem_file(certificate);
        roots.add(read.with_context(|| format!("cannot read the certificate {}", certificate.display()))?)?;
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Self::new(config, name)
    }

    /// Uses a ready-made rustls configuration, and expects the server name `name`.
    ///
    /// # Errors
    /// Fails if the name is invalid.
    pub fn new(config: ClientConfig, name: &str) -> anyhow::Result<Self> {
        Ok(Self {
            connector: TlsConnector::from(Arc::new(config)),
            name: ServerName::try_from(name.to_owned())?,
        })
    }
}

/// A socket with or without TLS.
pub trait ClientStream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> ClientStream for S {}

/// A connection for line-based protocols, with or without TLS. All methods fail when the connection fails or the server times out.
pub struct Connection {
    stream: BufReader<Box<dyn ClientStream>>,
    local: SocketAddr,
    /// The part of the next line that has been read so far.
    line: Vec<u8>,
}

#[expect(clippy::missing_errors_doc, reason = "see the type")]
impl Connection {
    /// Opens a TCP connection without TLS.
    pub async fn open(to: SocketAddr) -> anyhow::Result<Self> {
        Self::over(timeout(LIMIT, TcpStream::connect(to)).await??)
    }

    /// Opens a TCP connection from the local IPv4 address `source`.
    pub async fn open_from(source: IpAddr, to: SocketAddr) -> anyhow::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(source, 0))?;
        Self::over(timeout(LIMIT, socket.connect(to)).await??)
    }

    fn over(socket: TcpStream) -> anyhow::Result<Self> {
        socket.set_nodelay(true)?;
        let local = socket.local_addr()?;
        Ok(Self::new(Box::new(socket), local))
    }

    fn new(stream: Box<dyn ClientStream>, local: SocketAddr) -> Self {
        Self {
            stream: BufReader::with_capacity(BUFFER, stream),
            local,
            line: Vec::new(),
        }
    }

    /// Returns the buffered socket, for protocols that are not line-based.
    #[must_use]
    pub fn into_stream(self) -> Box<dyn ClientStream> {
        Box::new(self.stream)
    }

    /// The local IP address and port of the connection.
    #[must_use]
    pub const fn local(&self) -> SocketAddr {
        self.local
    }

    /// Performs the TLS handshake, and returns the encrypted connection.
    pub async fn secure(self, trust: &Trust) -> anyhow::Result<Self> {
        ensure!(
            self.stream.buffer().is_empty(),
            "the server sent data before the handshake"
        );
        let handshake = trust
            .connector
            .connect(trust.name.clone(), self.stream.into_inner());
        let stream = timeout(LIMIT, handshake)
            .await?
            .context("the TLS handshake failed")?;
        Ok(Self::new(Box::new(stream), self.local))
    }

    /// Writes and flushes all of `bytes`.
    pub async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        let written = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        };
        Ok(timeout(LIMIT, written).await??)
    }

    /// Reads a line with its CRLF.
    pub async fn line(&mut self) -> anyhow::Result<Vec<u8>> {
        self.next_line()
            .await?
            .context("the server closed the connection")
    }

    /// Reads a line with its CRLF; `None` when the server has closed the connection. This method is cancel safe.
    pub async fn next_line(&mut self) -> anyhow::Result<Option<Vec<u8>>> {
        while !self.line.ends_with(b"\n") {
            ensure!(self.line.len() < MAX_LINE, "a line is too long");
            let read = timeout(LIMIT, fill(&mut self.stream)).await;
            let read = read.context("the server does not answer")??;
            if read.is_empty() {
                ensure!(self.line.is_empty(), "an incomplete line");
                return Ok(None);
            }
            let end = memchr::memchr(b'\n', read).map_or(read.len(), |end| end + 1);
            self.line.extend(read.iter().take(end));
            self.stream.consume(end);
        }
        ensure!(self.line.ends_with(b"\r\n"), "a line without CRLF");
        Ok(Some(std::mem::take(&mut self.line)))
    }

    /// Reads a multi-line POP3 response up to its terminating dot, and removes the dot-stuffing (RFC 1939 §3).
    pub async fn text(&mut self) -> anyhow::Result<Vec<u8>> {
        const END: &[u8] = b"\r\n.\r\n";
        // Start with a CRLF, so that the terminator `CRLF.CRLF` is also found in an empty response.
        let mut text = b"\r\n".to_vec();
        loop {
            let read = timeout(LIMIT, fill(&mut self.stream)).await;
            let read = read.context("the server does not answer")??;
            ensure!(!read.is_empty(), "the server closed the connection");
            let (before, length) = (text.len(), read.len());
            text.extend_from_slice(read);
            let searched = before.saturating_sub(END.len() - 1);
            let found = memmem::find(text.get(searched..).unwrap_or_default(), END);
            let Some(at) = found else {
                self.stream.consume(length);
                ensure!(text.len() < MAX_TEXT, "an answer is too long");
                continue;
            };
            let end = searched + at + END.len();
            self.stream.consume(end - before);
            text.truncate(end - b".\r\n".len());
            return Ok(without_stuffed_dots(&text));
        }
    }

    /// Waits until the server closes the connection. Fails if the server sends more data first.
    pub async fn end(&mut self) -> anyhow::Result<()> {
        let read = timeout(LIMIT, fill(&mut self.stream)).await??;
        match read.is_empty() {
            true => Ok(()),
            false => bail!(
                "unexpected data from the server: {:?}",
                String::from_utf8_lossy(read)
            ),
        }
    }

    /// Waits until the server closes the connection, and ignores what it sends.
    pub async fn drain(&mut self) -> anyhow::Result<()> {
        loop {
            let length = timeout(LIMIT, fill(&mut self.stream)).await??.len();
            if length == 0 {
                return Ok(());
            }
            self.stream.consume(length);
        }
    }
}

/// Returns the buffered unread data, or an empty slice when the connection is closed. A reset or a missing TLS close_notify also
/// counts as closed: a server resets the connection if it closes with unread input, and a killed server does not end TLS.
async fn fill(stream: &mut BufReader<Box<dyn ClientStream>>) -> anyhow::Result<&[u8]> {
    match stream.fill_buf().await {
        Err(why) if matches!(why.kind(), ConnectionReset | UnexpectedEof) => Ok(&[]),
        read => read.context("the connection failed"),
    }
}

/// Removes the dot-stuffing from a text that begins with an extra CRLF, and drops that CRLF.
fn without_stuffed_dots(text: &[u8]) -> Vec<u8> {
    let mut lines = Vec::with_capacity(text.len());
    let mut rest = text;
    let stuffed_dot = memmem::Finder::new(b"\r\n.");
    while let Some(at) = stuffed_dot.find(rest) {
        let (line, behind) = rest.split_at(at + 2);
        lines.extend_from_slice(line);
        rest = behind.get(1..).unwrap_or_default();
    }
    lines.extend_from_slice(rest);
    lines.split_off(2)
}
