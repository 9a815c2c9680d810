//! An IMAP client for INBOX. Deleting needs UID EXPUNGE (RFC 4315, RFC 9051).

use anyhow::{Context, Result, bail, ensure};

use crate::{
    Account,
    model::{FLAGS, Id, Outcome},
    rules::Listing,
    smtp::Progress,
    wire::{Network, Server, Wire},
};

/// So many UIDs fit into the 8,192 octets that RFC 7162, section 4, allows a command.
pub(crate) const BATCH: usize = 700;

pub(crate) struct Imap(Wire);

impl Imap {
    pub(crate) fn open(network: &Network, server: &Server, account: &Account) -> Result<Self> {
        let greet = |wire: &mut Wire| {
            let line = wire.line()?;
            ensure!(line.starts_with("* OK"), "{line}");
            Ok(())
        };
        let mut wire = network.connect(server, greet, |wire| run(wire, "STARTTLS", |_, _| {}))?;
        let [login, password] =
            [&account.login, &account.password].map(|text| text.replace('\\', "\\\\").replace('"', "\\\""));
        run(&mut wire, &format!("LOGIN \"{login}\" \"{password}\""), |_, _| {})?;
        Ok(Self(wire))
    }

    pub(crate) fn list(&mut self, is_read_only: bool) -> Result<Listing> {
        let (mut validity, mut next, mut is_empty) = (None, None, false);
        let command = if is_read_only {
            "EXAMINE INBOX"
        } else {
            "SELECT INBOX"
        };
        run(&mut self.0, command, |line, _| {
            validity = validity.or(after(line, "[UIDVALIDITY").next());
            next = next.or(after(line, "[UIDNEXT").next());
            is_empty = if line.ends_with(" EXISTS") {
                line == "* 0 EXISTS"
            } else {
                is_empty
            };
        })?;
        let validity = validity
            .filter(|&validity| validity > 0)
            .context("no UIDVALIDITY")?
            .try_into()?;
        let mut listing = Listing {
            validity,
            next,
            ..Listing::default()
        };
        if !is_empty {
            run(&mut self.0, "UID FETCH 1:* (FLAGS)", |line, _| {
                let has = |flag: &str| words(line).any(|word| word.eq_ignore_ascii_case(flag));
                let flags = FLAGS
                    .iter()
                    .rfold(0, |flags, flag| flags << 1 | u8::from(has(flag)));
                listing.entries.extend(
                    after(line, "UID")
                        .next()
                        .filter(|_| has("FETCH"))
                        .map(|uid| (uid, flags)),
                );
            })?;
        }
        Ok(listing)
    }

    /// Leaves out what the server does not hand out.
    pub(crate) fn read(&mut self, uids: &[Id], mut each: impl FnMut(Id, &[u8])) -> Result<()> {
        for uids in uids.chunks(BATCH) {
            self.0
                .send(format!("a UID FETCH {} (BODY.PEEK[])\r\n", set(uids)))?;
            responses(&mut self.0, |line, literal| {
                if let (Some(uid), Some(literal)) = (after(line, "UID").next(), literal) {
                    each(uid, literal);
                }
            })?;
        }
        Ok(())
    }

    pub(crate) fn store(&mut self, uids: &[Id], flag: u8, add: bool) -> Result<()> {
        let (sign, flag) = (
            if add { '+' } else { '-' },
            FLAGS.get(usize::from(flag)).context("no such flag")?,
        );
        run(
            &mut self.0,
            &format!("UID STORE {} {sign}FLAGS.SILENT ({flag})", set(uids)),
            |_, _| {},
        )
    }

    /// A plain EXPUNGE would also remove a deleted message that has come back, and so hide it.
    pub(crate) fn expunge(&mut self, uids: &[Id]) -> Result<()> {
        run(&mut self.0, &format!("UID EXPUNGE {}", set(uids)), |_, _| {})
    }

    /// Succeeds if the message is accepted, with UIDVALIDITY and UID if the server names them.
    pub(crate) fn append(&mut self, letter: &[u8], progress: &mut Progress) -> Result<Option<(u32, Id)>> {
        self.0.send(format!("a APPEND INBOX {{{}}}\r\n", letter.len()))?;
        let mut line = responses(&mut self.0, |_, _| {})?;
        if line.starts_with('+') {
            progress.outcome = Outcome::NoReply;
            self.0.send([letter, b"\r\n"].concat())?;
            line = responses(&mut self.0, |_, _| {})?;
        }
        progress.refuse((!line.starts_with("A OK")).then(|| line.clone()))?;
        progress.outcome = Outcome::Accepted;
        let mut numbers = after(&line, "[APPENDUID");
        Ok(numbers
            .next()
            .and_then(|validity| validity.try_into().ok())
            .zip(numbers.next()))
    }

    pub(crate) fn logout(&mut self) -> Result<()> {
        run(&mut self.0, "LOGOUT", |_, _| {})
    }
}

fn run(wire: &mut Wire, command: &str, each: impl FnMut(&str, Option<&[u8]>)) -> Result<()> {
    wire.send(format!("a {command}\r\n"))?;
    let line = responses(wire, each)?;
    ensure!(line.starts_with("A OK"), "{line}");
    Ok(())
}

/// Passes on each untagged response, in upper case, with its literal. Returns the tagged response or continuation request.
fn responses(wire: &mut Wire, mut each: impl FnMut(&str, Option<&[u8]>)) -> Result<String> {
    loop {
        let (mut line, mut literal) = (wire.line()?, None);
        while let Some(length) = line
            .strip_suffix('}')
            .and_then(|line| line.rsplit_once('{')?.1.parse().ok())
        {
            literal = Some(wire.exactly(length)?);
            line.extend([" ", &wire.line()?]);
        }
        line.make_ascii_uppercase();
        match line.as_bytes() {
            [b'*', ..] => each(&line, literal.as_deref()),
            [b'+', ..] | [b'A', b' ', ..] => return Ok(line),
            _ => bail!("not an IMAP response: {line}"),
        }
    }
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split([' ', '(', ')', ']'])
}

/// The numbers that follow a word.
fn after(line: &str, name: &str) -> impl Iterator<Item = u64> {
    words(line)
        .skip_while(move |word| *word != name)
        .skip(1)
        .map_while(|word| word.parse().ok())
}

fn set(uids: &[Id]) -> String {
    uids.iter().map(Id::to_string).collect::<Vec<_>>().join(",")
}
