//! Another mail server, which takes all mail except what a test wants refused, or behaves badly.

use std::{
    net::{Ipv4Addr, Shutdown, SocketAddr},
    os::fd::OwnedFd,
    sync::Arc,
};

use anyhow::{Context, bail, ensure};
use parking_lot::Mutex;
use rustls::ServerConfig;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;

use crate::DEADLINE;

/// What a server does instead of its usual reply.
#[derive(Clone, Copy, Debug)]
pub enum Answer {
    /// Replies.
    Reply(&'static str),
    /// Replies with this line again and again.
    Endless(&'static str),
    /// Says nothing more, and keeps the connection.
    Silence,
    /// Closes the connection.
    Close,
}

/// Gives the answer to a line, unless it is the usual one. The line is empty when the connection begins, and a dot at the end of a
/// message.
type Answers = Box<dyn FnMut(&str) -> Option<Answer> + Send>;

/// A mail server. It ends when it is dropped.
pub struct MailServer {
    /// Its port.
    pub port: u16,
    received: mpsc::UnboundedReceiver<ReceivedMail>,
    _acceptor: JoinSet<()>,
}

/// A message that it has received.
#[derive(Debug)]
pub struct ReceivedMail {
    /// The lines with MAIL and RCPT that it has accepted.
    pub envelope: Vec<String>,
    /// The text.
    pub text: String,
}

impl MailServer {
    /// A port on which nothing listens.
    pub async fn free_port() -> anyhow::Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;

        // This leaves the port in TIME_WAIT, so for a minute the system does not choose it for another test.
        let _client = TcpStream::connect(address).await?;
        drop(listener.accept().await?);

        // A child that another test has just forked holds a copy of the socket, which would go on listening if this only closed it.
        let socket = OwnedFd::from(listener.into_std()?);
        std::net::TcpStream::from(socket).shutdown(Shutdown::Read)?;
        Ok(address.port())
    }

    /// Settings with which a server sends all mail to this port.
    #[must_use]
    pub fn settings(port: u16) -> [String; 3] {
        [
            "routes.\"*\".host=127.0.0.1".to_owned(),
            format!("routes.\"*\".port={port}"),
            "routes.\"*\".tls=none".to_owned(),
        ]
    }

    /// Starts a server; port 0 chooses a free one. `refuse` gives the reply to a command line, unless it is the usual one.
    pub async fn start(
        port: u16,
        mut refuse: impl FnMut(&str) -> Option<&'static str> + Send + 'static,
    ) -> anyhow::Result<Self> {
        let answers = move |line: &str| match line {
            "" | "." => None,
            line => refuse(line).map(Answer::Reply),
        };
        Self::start_at((Ipv4Addr::LOCALHOST, port).into(), None, answers).await
    }

    /// Starts a server on any address; with a certificate, it offers STARTTLS.
    pub async fn start_at(
        address: SocketAddr,
        tls: Option<Arc<ServerConfig>>,
        answers: impl FnMut(&str) -> Option<Answer> + Send + 'static,
    ) -> anyhow::Result<Self> {
        Self::start_on(TcpListener::bind(address).await?, tls, answers)
    }

    /// Starts a server on a socket that listens already.
    pub fn start_on(
        listener: TcpListener,
        tls: Option<Arc<ServerConfig>>,
        answers: impl FnMut(&str) -> Option<Answer> + Send + 'static,
    ) -> anyhow::Result<Self> {
        let port = listener.local_addr()?.port();
        let (sender, received) = mpsc::unbounded_channel();
        let answers: Arc<Mutex<Answers>> = Arc::new(Mutex::new(Box::new(answers)));
        let mut acceptor = JoinSet::new();
        acceptor.spawn(async move {
            let mut sessions = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let session = Session {
                    stream: BufReader::new(Box::new(stream)),
                    tls: tls.clone().map(TlsAcceptor::from),
                    has_tls: false,
                    answers: Arc::clone(&answers),
                    received: sender.clone(),
                };
                sessions.spawn(session.run());
            }
        });
        Ok(Self {
            port,
            received,
            _acceptor: acceptor,
        })
    }

    /// The next message that it has received already.
    pub fn try_next(&mut self) -> Option<ReceivedMail> {
        self.received.try_recv().ok()
    }

    /// Waits for the next message.
    pub async fn next(&mut self) -> anyhow::Result<ReceivedMail> {
        let next = timeout(DEADLINE, self.received.recv()).await;
        next.context("the other server gets no mail")?
            .context("the other server has ended")
    }
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

struct Session {
    stream: BufReader<Box<dyn Stream>>,
    tls: Option<TlsAcceptor>,
    has_tls: bool,
    answers: Arc<Mutex<Answers>>,
    received: mpsc::UnboundedSender<ReceivedMail>,
}

impl Session {
    /// The error only ends the connection.
    async fn run(mut self) -> anyhow::Result<()> {
        self.answer("", "220 mx.elsewhere.test ESMTP").await?;
        let (mut line, mut envelope) = (String::new(), Vec::new());
        while self.stream.read_line(&mut line).await? > 0 {
            let command = line.trim_end().to_owned();
            line.clear();
            let verb = command.split([' ', ':']).next().unwrap_or_default();
            let usual = match verb {
                "EHLO" if self.tls.is_some() && !self.has_tls => {
                    "250-mx.elsewhere.test\r\n250-PIPELINING\r\n250-STARTTLS\r\n250 8BITMIME"
                }
                "EHLO" if self.has_tls => {
                    "250-mx.elsewhere.test\r\n250-PIPELINING\r\n250-REQUIRETLS\r\n250 8BITMIME"
                }
                "EHLO" => "250-mx.elsewhere.test\r\n250-PIPELINING\r\n250 8BITMIME",
                "STARTTLS" => "220 2.0.0 begin",
                "DATA" if envelope.len() < 2 => "503 5.5.1 no recipients",
                "DATA" => "354 go on",
                "QUIT" => "221 2.0.0 bye",
                _ => "250 2.0.0 ok",
            };
            let reply = self.answer(&command, usual).await?;
            match verb {
                "STARTTLS" if reply.starts_with("220") => self = self.secure().await?,
                "MAIL" => envelope = vec![command],
                "RCPT" if reply.starts_with("250") => envelope.push(command),
                "DATA" if reply.starts_with("354") => {
                    let mut text = String::new();
                    while line != ".\r\n" {
                        text += line.strip_prefix('.').unwrap_or(&line);
                        line.clear();
                        ensure!(
                            self.stream.read_line(&mut line).await? > 0,
                            "a message without its end"
                        );
                    }
                    line.clear();
                    let envelope = std::mem::take(&mut envelope);
                    // The test may have ended.
                    let _ = self.received.send(ReceivedMail { envelope, text });
                    let taken = match self.has_tls {
                        true => "250 2.0.0 taken under TLS",
                        false => "250 2.0.0 taken in clear text",
                    };
                    self.answer(".", taken).await?;
                }
                "QUIT" => break,
                _ => {}
            }
        }
        Ok(())
    }

    /// Answers a line, and returns the reply.
    async fn answer(&mut self, line: &str, usual: &'static str) -> anyhow::Result<&'static str> {
        let answer = self.answers.lock()(line);
        match answer.unwrap_or(Answer::Reply(usual)) {
            Answer::Reply(reply) => {
                self.stream.write_all(format!("{reply}\r\n").as_bytes()).await?;
                self.stream.flush().await?;
                Ok(reply)
            }
            Answer::Endless(reply) => loop {
                self.stream.write_all(format!("{reply}\r\n").as_bytes()).await?;
            },
            Answer::Silence => std::future::pending().await,
            Answer::Close => bail!("closed as the test wants"),
        }
    }

    async fn secure(self) -> anyhow::Result<Self> {
        let acceptor = self.tls.as_ref().context("TLS without a certificate")?;
        let stream = acceptor.accept(self.stream.into_inner()).await?;
        Ok(Self {
            stream: BufReader::new(Box::new(stream)),
            has_tls: true,
            ..self
        })
    }
}
