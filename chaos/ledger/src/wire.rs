//! Connections that carry lines, with or without TLS.

use std::{
    fmt,
    io::{BufRead as _, BufReader, Read, Write},
    net::{TcpStream, ToSocketAddrs as _},
    str::FromStr,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme, StreamOwned,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, ServerName, UnixTime},
};

#[derive(Clone, Copy, PartialEq)]
enum Security {
    Clear,
    StartTls,
    Tls,
}

#[derive(Clone)]
pub(crate) struct Server {
    security: Security,
    address: String,
}

impl FromStr for Server {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let (security, address) = match text.split_once("://") {
            None if text.contains(':') => (Security::Clear, text),
            Some(("starttls", address)) => (Security::StartTls, address),
            Some(("tls", address)) => (Security::Tls, address),
            _ => bail!("expected HOST:PORT, starttls://HOST:PORT or tls://HOST:PORT"),
        };
        Ok(Self {
            security,
            address: address.to_owned(),
        })
    }
}

impl fmt::Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.address.fmt(formatter)
    }
}

#[derive(clap::Args)]
pub(crate) struct Network {
    /// How long to wait for a connection or a reply
    #[arg(long, default_value = "30s", value_parser = crate::duration)]
    timeout: Duration,
    /// Accept any certificate
    #[arg(long)]
    insecure: bool,
}

impl Network {
    /// `greet` reads the greeting; `ask` requests STARTTLS, if the server's address says so.
    pub(crate) fn connect(
        &self,
        server: &Server,
        greet: impl FnOnce(&mut Wire) -> Result<()>,
        ask: impl FnOnce(&mut Wire) -> Result<()>,
    ) -> Result<Wire> {
        let attempts = server
            .address
            .to_socket_addrs()?
            .map(|address| TcpStream::connect_timeout(&address, self.timeout));
        let mut socket = None;
        for attempt in attempts {
            if socket.insert(attempt).is_ok() {
                break;
            }
        }
        let socket = socket.context("the name has no address")??;
        socket.set_read_timeout(Some(self.timeout))?;
        socket.set_write_timeout(Some(self.timeout))?;
        let mut wire = Wire::new(socket)?;
        if server.security == Security::Tls {
            wire = self.encrypt(server, wire)?;
        }
        greet(&mut wire)?;
        if server.security == Security::StartTls {
            ask(&mut wire)?;
            wire = self.encrypt(server, wire)?;
        }
        Ok(wire)
    }

    fn encrypt(&self, server: &Server, wire: Wire) -> Result<Wire> {
        let builder = ClientConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()?;
        let builder = match self.insecure {
            true => builder
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(AnyCertificate)),
            false => builder.with_root_certificates(RootCertStore {
                roots: webpki_roots::TLS_SERVER_ROOTS.into(),
            }),
        };
        let (host, _) = server.address.rsplit_once(':').context("no port")?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
        let session = ClientConnection::new(builder.with_no_client_auth().into(), name)?;
        Ok(Wire(BufReader::new(Box::new(StreamOwned::new(
            session,
            wire.0.into_inner(),
        )))))
    }
}

trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

pub(crate) struct Wire(BufReader<Box<dyn Stream>>);

impl Wire {
    pub(crate) fn new(socket: TcpStream) -> Result<Self> {
        socket.set_nodelay(true)?;
        Ok(Self(BufReader::with_capacity(1 << 16, Box::new(socket))))
    }

    pub(crate) fn send(&mut self, bytes: impl AsRef<[u8]>) -> Result<()> {
        self.0.get_mut().write_all(bytes.as_ref())?;
        Ok(self.0.get_mut().flush()?)
    }

    pub(crate) fn has_input(&self) -> bool {
        !self.0.buffer().is_empty()
    }

    fn append_line(&mut self, to: &mut Vec<u8>) -> Result<()> {
        let length = self.0.read_until(b'\n', to).context("no reply")?;
        ensure!(length > 0 && to.ends_with(b"\n"), "the connection was closed");
        Ok(())
    }

    /// A line without its end.
    pub(crate) fn line(&mut self) -> Result<String> {
        let mut line = Vec::with_capacity(128);
        self.append_line(&mut line)?;
        Ok(String::from_utf8_lossy(line.trim_ascii_end()).into_owned())
    }

    pub(crate) fn exactly(&mut self, length: u32) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length as usize];
        self.0.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    /// Reads up to a line with only a dot, and removes the dots that `stuff` adds.
    pub(crate) fn dotted(&mut self) -> Result<Vec<u8>> {
        let mut text = Vec::with_capacity(4096);
        loop {
            let start = text.len();
            self.append_line(&mut text)?;
            match text.get(start..) {
                Some(b".\r\n") => {
                    text.truncate(start);
                    return Ok(text);
                }
                Some([b'.', ..]) => _ = text.remove(start),
                _ => {}
            }
        }
    }
}

/// Doubles the dots at the start of lines, and adds the final dot (RFC 5321, 4.5.2).
pub(crate) fn stuff(message: &[u8]) -> Vec<u8> {
    let (mut stuffed, mut start) = (Vec::with_capacity(message.len() * 65 / 64 + 8), 0);
    for end in memchr::memchr_iter(b'\n', message) {
        let line = message.get(start..=end).unwrap_or_default();
        stuffed.extend(line.starts_with(b".").then_some(b'.'));
        stuffed.extend_from_slice(line);
        start = end + 1;
    }
    stuffed.extend_from_slice(b".\r\n");
    stuffed
}

#[derive(Debug)]
struct AnyCertificate;

type Verified<T = HandshakeSignatureValid> = Result<T, rustls::Error>;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer,
        _: &[CertificateDer],
        _: &ServerName,
        _: &[u8],
        _: UnixTime,
    ) -> Verified<ServerCertVerified> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(&self, _: &[u8], _: &CertificateDer, _: &DigitallySignedStruct) -> Verified {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(&self, _: &[u8], _: &CertificateDer, _: &DigitallySignedStruct) -> Verified {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        default_provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}
