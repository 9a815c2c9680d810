//! An SMTP client with PIPELINING.

use std::net::SocketAddr;

use anyhow::ensure;
use auth::Secret;
use base64ct::{Base64, Encoding as _};
use smtp::client::{ReplyReader, ServerReply};

use super::{Connection, Trust};

/// The result of sending a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sent {
    /// The server has accepted the message with a 250 reply.
    Accepted,
    /// The server has refused the message. This is the first negative reply of the transaction.
    Refused(ServerReply),
}

/// An SMTP session. Its methods fail when the connection fails or a reply is not the expected one.
pub struct Smtp {
    connection: Connection,
}

impl Smtp {
    /// Connects and reads the greeting.
    pub async fn connect(to: SocketAddr) -> anyhow::Result<Self> {
        Self::greeted(Connection::open(to).await?).await
    }

    /// Connects with implicit TLS and reads the greeting.
    pub async fn connect_tls(to: SocketAddr, trust: &Trust) -> anyhow::Result<Self> {
        Self::greeted(Connection::open(to).await?.secure(trust).await?).await
    }

    async fn greeted(connection: Connection) -> anyhow::Result<Self> {
        let mut smtp = Self { connection };
        let greeting = smtp.reply().await?;
        ensure!(greeting.code == 220, "the greeting is {greeting}");
        Ok(smtp)
    }

    /// Logs in with AUTH PLAIN (RFC 4616).
    pub async fn login(&mut self, user: &str, password: &Secret) -> anyhow::Result<()> {
        let message = [b"\0", user.as_bytes(), b"\0", password.expose()].concat();
        self.expect(&format!("AUTH PLAIN {}", Base64::encode_string(&message)), 235)
            .await
    }

    /// Sends EHLO.
    pub async fn hello(&mut self) -> anyhow::Result<()> {
        self.expect("EHLO sender.example", 250).await
    }

    /// Starts TLS and sends EHLO again.
    pub async fn start_tls(mut self, trust: &Trust) -> anyhow::Result<Self> {
        self.expect("STARTTLS", 220).await?;
        let connection = self.connection.secure(trust).await?;
        let mut secured = Self { connection };
        secured.hello().await?;
        Ok(secured)
    }

    /// The local IP address and port of the connection.
    #[must_use]
    pub const fn local(&self) -> SocketAddr {
        self.connection.local
    }

    /// Sends raw bytes, without waiting for a reply.
    pub async fn write(&mut self, data: &[u8]) -> anyhow::Result<()> {
        self.connection.write(data).await
    }

    /// Reads one SMTP reply, which may have several lines.
    pub async fn reply(&mut self) -> anyhow::Result<ServerReply> {
        let mut reader = ReplyReader::default();
        loop {
            if let (_, Some(reply)) = reader.receive(&self.connection.line().await?)? {
                return Ok(reply);
            }
        }
    }

    /// Sends a command and reads its reply.
    pub async fn command(&mut self, line: &str) -> anyhow::Result<ServerReply> {
        self.write(format!("{line}\r\n").as_bytes()).await?;
        self.reply().await
    }

    async fn expect(&mut self, line: &str, code: u16) -> anyhow::Result<()> {
        let reply = self.command(line).await?;
        let verb = line.split(' ').next().unwrap_or_default();
        ensure!(reply.code == code, "{verb} was answered {reply}");
        Ok(())
    }

    /// Sends a message. `commands` comes from the function [`commands`]. `message` must already be dot-stuffed, and must end with the
    /// terminating dot.
    ///
    /// # Errors
    /// Fails if the connection fails. It is then unknown whether the message was accepted.
    pub async fn send(&mut self, commands: &str, message: &[u8]) -> anyhow::Result<Sent> {
        self.write(commands.as_bytes()).await?;
        let (mail, recipient, data) = (self.reply().await?, self.reply().await?, self.reply().await?);
        if data.code == 354 {
            self.write(message).await?;
            let reply = self.reply().await?;
            return Ok(match reply.code {
                250 => Sent::Accepted,
                _ => Sent::Refused(reply),
            });
        }
        let first = [mail, recipient].into_iter().find(|reply| !reply.is_positive());
        self.command("RSET").await?;
        Ok(Sent::Refused(first.unwrap_or(data)))
    }

    /// Sends QUIT, and waits until the server closes the connection.
    pub async fn quit(mut self) -> anyhow::Result<()> {
        self.expect("QUIT", 221).await?;
        self.connection.end().await
    }
}

/// The commands MAIL FROM, RCPT TO and DATA as one string, to be pipelined before a message.
#[must_use]
pub fn commands(from: &str, to: &str) -> String {
    format!("MAIL FROM:<{from}>\r\nRCPT TO:<{to}>\r\nDATA\r\n")
}
