//! Talks to a port as a mail program does at its start: greeting, capabilities, TLS, and perhaps a login.

use std::{
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use base64ct::{Base64, Encoding as _};
use config::TlsRequired;
use net::{ServerName, TlsClient, TlsPolicy, TlsRequirement, public_roots};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader},
    net::TcpSocket,
};

/// The timeout for the whole dialogue. postscreen and a refused password each take seconds.
const TIMEOUT: Duration = Duration::from_secs(45);
const MAX_REPLY_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Smtp,
    Imap,
    Pop3,
    Sieve,
}

/// How a client of the old site is set up.
pub(super) struct Client {
    pub(super) protocol: Protocol,
    pub(super) has_implicit_tls: bool,
    pub(super) hostname: String,
    /// The login name and password to try, if any.
    pub(super) login: Option<(String, String)>,
}

/// What a port has shown.
#[derive(Default)]
pub(super) struct Offer {
    /// The certificate that the port has shown; `None` without TLS.
    pub(super) certificate: Option<Vec<u8>>,
    pub(super) takes_passwords: bool,
    pub(super) has_logged_in: bool,
}

impl Client {
    pub(super) fn visit(&self, address: SocketAddr, source: Option<Ipv4Addr>) -> anyhow::Result<Offer> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(async {
            tokio::time::timeout(TIMEOUT, self.talk(address, source))
                .await
                .context("it does not answer")?
        })
    }

    async fn talk(&self, address: SocketAddr, source: Option<Ipv4Addr>) -> anyhow::Result<Offer> {
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()?
        } else {
            TcpSocket::new_v6()?
        };
        if let Some(source) = source {
            socket.bind((source, 0).into())?;
        }
        let mut stream = socket.connect(address).await?;
        stream.set_nodelay(true)?;

        if !self.has_implicit_tls {
            let mut session = Session {
                stream: BufReader::new(&mut stream),
                protocol: self.protocol,
            };
            session.expect("").await?;
            let capabilities = session.capabilities().await?;
            let command = if self.protocol == Protocol::Pop3 {
                "STLS"
            } else {
                "STARTTLS"
            };
            if !capabilities.contains(command) {
                return self.log_in(session).await;
            }
            session.expect(command).await?;
        }

        let requirement = TlsRequirement::new(
            ServerName::try_from(self.hostname.clone())?,
            TlsPolicy::None,
            TlsRequired::Encrypted,
        );
        let stream = TlsClient::new(public_roots())
            .handshake(stream, &requirement)
            .await?
            .stream;
        let certificate = stream
            .get_ref()
            .1
            .peer_certificates()
            .and_then(|chain| Some(chain.first()?.to_vec()));

        let mut session = Session {
            stream: BufReader::new(stream),
            protocol: self.protocol,
        };
        // ManageSieve greets again after STARTTLS. RFC 5804 §2.2
        if self.has_implicit_tls || self.protocol == Protocol::Sieve {
            session.expect("").await?;
        }
        Ok(Offer {
            certificate,
            ..self.log_in(session).await?
        })
    }

    async fn log_in<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        mut session: Session<S>,
    ) -> anyhow::Result<Offer> {
        let capabilities = session.capabilities().await?;
        let mut offer = Offer {
            takes_passwords: capabilities
                .split([' ', '=', '"', '\r'])
                .any(|word| word == "PLAIN" || word == "LOGIN"),
            ..Offer::default()
        };

        if offer.takes_passwords
            && let Some((name, password)) = &self.login
        {
            let response = Base64::encode_string(format!("\0{name}\0{password}").as_bytes());
            let command = match self.protocol {
                Protocol::Smtp | Protocol::Pop3 => format!("AUTH PLAIN {response}"),
                Protocol::Imap => format!("AUTHENTICATE PLAIN {response}"),
                Protocol::Sieve => format!("AUTHENTICATE \"PLAIN\" \"{response}\""),
            };
            offer.has_logged_in = session.expect(&command).await.is_ok();
        }

        // Log out, only so that the server's log does not show a lost connection.
        let _ = session
            .expect(if matches!(self.protocol, Protocol::Smtp | Protocol::Pop3) {
                "QUIT"
            } else {
                "LOGOUT"
            })
            .await;
        Ok(offer)
    }
}

struct Session<S> {
    stream: BufReader<S>,
    protocol: Protocol,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    async fn capabilities(&mut self) -> anyhow::Result<String> {
        let command = match self.protocol {
            Protocol::Smtp => "EHLO angarium.invalid",
            Protocol::Pop3 => "CAPA",
            Protocol::Imap | Protocol::Sieve => "CAPABILITY",
        };
        Ok(self.expect(command).await?.to_uppercase())
    }

    /// The reply to a command, which must be positive. Without a command, it is the greeting.
    async fn expect(&mut self, command: &str) -> anyhow::Result<String> {
        if !command.is_empty() {
            let tag = if self.protocol == Protocol::Imap { "a " } else { "" };
            self.stream
                .write_all(format!("{tag}{command}\r\n").as_bytes())
                .await?;
            self.stream.flush().await?;
        }

        let mut reply = String::new();
        loop {
            let mut line = String::new();
            let room = MAX_REPLY_BYTES - reply.len();
            ensure!(
                (&mut self.stream).take(room as u64).read_line(&mut line).await? > 0,
                "the connection has ended"
            );
            reply += &line;

            let (is_last, positive) = match self.protocol {
                Protocol::Smtp => (line.get(3..4) != Some("-"), "2"),
                Protocol::Imap if command.is_empty() => (true, "* OK"),
                Protocol::Imap => (!line.starts_with('*'), "a OK"),
                Protocol::Pop3 if command == "CAPA" => (line.starts_with(['.', '-']), "."),
                Protocol::Pop3 => (true, "+OK"),
                Protocol::Sieve => (!line.starts_with('"'), "OK"),
            };
            if is_last {
                ensure!(line.starts_with(positive), "it answers {:.200}", line.trim_end());
                return Ok(reply);
            }
        }
    }
}
