//! The program under test, the mail server that gets what it sends, and the requests that are not HTTP.

use std::{collections::BTreeMap, net::SocketAddr};

use anyhow::{Context, Result, bail, ensure};
use operation_schema::protocol::VERSION;
use serde_json::{Value, json};
use testkit::{Imap, MailServer, PASSWORD, Process, Program, Shell, message_id, request, retry};

use super::{response::Response, steps::first_word, text::from_bytes};

pub(super) struct Server {
    pub(super) program: Program,
    process: Option<Process>,
    /// By the address of the user.
    imap: BTreeMap<String, Imap>,
    smart_host: MailServer,
    /// The messages that the smart host has got.
    sent: Vec<Value>,
}

impl Server {
    pub(super) async fn new(dns: SocketAddr) -> Result<Self> {
        let refuse = |line: &str| line.contains("<nobody@").then_some("550 5.1.1 Who?");
        let smart_host = MailServer::start(0, refuse).await?;

        let dns = format!("outbound.dns={dns}");
        let program = crate::program(&[&dns, "listeners.mx.xclient_from=127.0.0.0/8"])?;
        let route = MailServer::settings(smart_host.port);
        program.home.set(&route.each_ref().map(String::as_str));

        Ok(Self {
            program,
            process: None,
            imap: BTreeMap::new(),
            smart_host,
            sent: Vec::new(),
        })
    }

    /// The process, which is started if none runs.
    pub(super) async fn running(&mut self) -> Result<&Process> {
        if self.process.is_none() {
            self.imap.clear();
            self.process = Some(self.program.serve().await?);
        }
        Ok(self.process.as_ref().unwrap())
    }

    pub(super) async fn stop(&mut self) -> Result<()> {
        self.imap.clear();
        let process = self.process.take().context("no server runs")?;
        process.stop().await.map(drop)
    }

    pub(super) async fn kill(&mut self) -> Result<()> {
        self.process.take().context("no server runs")?.kill().await
    }

    /// Runs an operation over the administration socket.
    pub(super) async fn admin(&mut self, line: &str) -> Result<Response> {
        self.operation(&request(line)?).await
    }

    async fn operation(&mut self, request: &str) -> Result<Response> {
        self.running().await?;
        let mut shell = Shell::connect(&self.program.home.socket()).await?;
        shell.send(request).await?;
        let answer = shell.answer().await?;

        if answer.exit != 0 {
            let told = format!("{} {}", answer.error, answer.value);
            return Ok(Response::of_text(&answer.exit.to_string(), false, told));
        }
        Ok(Response::of_json("0", true, &answer.value))
    }

    /// Runs the program, whether a server runs or not. It must succeed.
    pub(super) async fn command(&self, line: &str, input: &str) -> Result<Response> {
        Ok(Response::of_text(
            "0",
            true,
            self.program.run_with(line, input).await?,
        ))
    }

    /// Sends a command, with a literal at its end unless that is empty.
    pub(super) async fn imap(&mut self, user: &str, command: &str, literal: &[u8]) -> Result<Response> {
        let address = self.running().await?.of("imap")?;
        if !self.imap.contains_key(user) {
            let mut imap = Imap::connect(address).await?;
            imap.ok(&format!("LOGIN {user} {PASSWORD}")).await?;
            self.imap.insert(user.to_owned(), imap);
        }

        let imap = self.imap.get_mut(user).unwrap();
        if literal.is_empty() {
            imap.send(format!("t {command}\r\n")).await?;
        } else {
            imap.send(format!("t {command} {{{}}}\r\n", literal.len()))
                .await?;
        }

        let mut replies = String::new();
        loop {
            let reply = from_bytes(&imap.read().await?);
            replies += &reply;
            match first_word(&reply) {
                ("*", _) => {}
                ("+", _) => imap.send([literal, b"\r\n"].concat()).await?,
                ("t", rest) => {
                    let (status, _) = first_word(rest);
                    return Ok(Response::of_text(status, status == "OK", replies));
                }
                _ => bail!("an unexpected reply {reply:?}"),
            }
        }
    }

    /// Sends a message to the MX port, or as its sender to the submission port. Returns its trail once it is delivered.
    pub(super) async fn smtp(&mut self, line: &str, message: &str) -> Result<Response> {
        let process = self.running().await?;
        let words: Vec<_> = line.split_whitespace().collect();
        let mut client = match words[..] {
            [_, _] => process.smtp().await?,
            [from, _, "submission"] => process.submission(from, PASSWORD).await?,
            [_, _, address] => {
                let mut client = process.smtp().await?;
                client.ask(&format!("XCLIENT ADDR={address}"), "220").await?;
                client.ask("EHLO mail.far.test", "250").await?;
                client
            }
            _ => bail!("expected a sender, a recipient and perhaps the address of a client"),
        };
        let id = message_id(&client.send_message(words[0], &[words[1]], message).await?)?;

        let request =
            json!({"version": VERSION, "operation": "trail", "request": {"message": id.to_string()}});
        retry("the delivery", async || {
            let trail = self.operation(&format!("{request}\n")).await?;
            ensure!(trail.tree.select("/state")? == ["delivered"], "{}", trail.body);
            Ok(trail)
        })
        .await
    }

    /// The texts of all messages that have gone to other servers.
    pub(super) fn sent(&mut self) -> Response {
        while let Some(mail) = self.smart_host.try_next() {
            self.sent.push(mail.text.into());
        }
        Response::of_json("ok", true, &self.sent.clone().into())
    }
}
