//! An SMTP client that tells a refusal from a missing reply.

use anyhow::{Result, bail, ensure};
use base64ct::{Base64, Encoding as _};

use crate::{
    Account,
    letter::Random,
    model::Outcome,
    wire::{Network, Server, Wire, stuff},
};

const EHLO: &str = "EHLO ledger.invalid\r\n";

/// All lines of a reply, with their ends.
fn reply(wire: &mut Wire) -> Result<String> {
    let mut reply = String::new();
    loop {
        let line = wire.line()?;
        reply.extend([&line, "\r\n"]);
        if line.get(3..4) != Some("-") {
            return Ok(reply);
        }
    }
}

fn expect(wire: &mut Wire, command: &str, code: &str) -> Result<String> {
    wire.send(command)?;
    let reply = reply(wire)?;
    ensure!(reply.starts_with(code), "{}", reply.trim_end());
    Ok(reply)
}

/// What is known of a message so far.
#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) outcome: Outcome,
    /// A bit for each recipient that RCPT refused.
    pub(crate) refused: u64,
}

pub(crate) struct Smtp {
    wire: Wire,
    extensions: String,
}

impl Smtp {
    pub(crate) fn open(network: &Network, server: &Server, account: Option<&Account>) -> Result<Self> {
        let starttls = |wire: &mut Wire| {
            expect(wire, EHLO, "250")?;
            expect(wire, "STARTTLS\r\n", "220").map(drop)
        };
        let mut wire = network.connect(server, |wire| expect(wire, "", "220").map(drop), starttls)?;
        let extensions = expect(&mut wire, EHLO, "250")?.to_ascii_uppercase();
        if let Some(Account { login, password, .. }) = account {
            let plain = Base64::encode_string(format!("\0{login}\0{password}").as_bytes());
            expect(&mut wire, &format!("AUTH PLAIN {plain}\r\n"), "235")?;
        }
        Ok(Self { wire, extensions })
    }

    fn offers(&self, name: &str) -> bool {
        self.extensions
            .lines()
            .any(|line| line.get(4..).is_some_and(|line| line.starts_with(name)))
    }

    pub(crate) fn quit(mut self) -> Result<()> {
        expect(&mut self.wire, "QUIT\r\n", "221").map(drop)
    }

    /// Succeeds if the message is accepted. After an error the session must be dropped.
    pub(crate) fn send(
        &mut self,
        sender: &str,
        recipients: &[&str],
        letter: &[u8],
        random: &mut Random,
        progress: &mut Progress,
    ) -> Result<()> {
        let is_pipelined = random.below(16) > 0 && self.offers("PIPELINING");
        let is_chunked = random.below(2) > 0 && self.offers("CHUNKING");
        let size = self.offers("SIZE").then(|| format!(" SIZE={}", letter.len()));
        let mut commands = vec![format!("MAIL FROM:<{sender}>{}\r\n", size.unwrap_or_default())];
        commands.extend(
            recipients
                .iter()
                .map(|address| format!("RCPT TO:<{address}>\r\n")),
        );
        commands.extend((!is_chunked).then(|| "DATA\r\n".to_owned()));
        if is_pipelined {
            self.wire.send(commands.concat())?;
        }
        for (index, command) in commands.iter().enumerate() {
            let command = if is_pipelined { "" } else { command };
            let Some(refusal) = self.ask(command.as_bytes())? else {
                continue;
            };
            if (1..=recipients.len()).contains(&index) {
                progress.refused |= 1 << (index - 1);
                if (progress.refused.count_ones() as usize) < recipients.len() {
                    continue;
                }
            }
            return progress.refuse(Some(refusal));
        }
        let chunk =
            |bytes: &[u8], last| [format!("BDAT {}{last}\r\n", bytes.len()).as_bytes(), bytes].concat();
        let end = match is_chunked {
            false => stuff(letter),
            true if random.below(4) > 0 => chunk(letter, " LAST"),
            true => {
                let (first, rest) = letter.split_at(random.below(letter.len() + 1));
                progress.refuse(self.ask(&chunk(first, ""))?)?;
                chunk(rest, " LAST")
            }
        };
        progress.outcome = Outcome::NoReply;
        progress.refuse(self.ask(&end)?)?;
        progress.outcome = Outcome::Accepted;
        Ok(())
    }

    /// Returns the reply if it is a refusal. 421 is none: a server may send it at any time before it closes (RFC 5321, 3.8).
    fn ask(&mut self, bytes: &[u8]) -> Result<Option<String>> {
        self.wire.send(bytes)?;
        let reply = reply(&mut self.wire)?;
        match reply.as_bytes() {
            [b'2', ..] | [b'3', b'5', b'4', ..] => Ok(None),
            [b'4' | b'5', ..] if !reply.starts_with("421") => Ok(Some(reply)),
            _ => bail!("{}", reply.trim_end()),
        }
    }
}

impl Progress {
    pub(crate) fn refuse(&mut self, refusal: Option<String>) -> Result<()> {
        let Some(refusal) = refusal else { return Ok(()) };
        self.outcome = Outcome::Refused;
        bail!("{}", refusal.trim_end())
    }
}
