//! A POP3 client.

use std::collections::HashMap;

use anyhow::{Context, Result, ensure};

use crate::{
    Account,
    letter::Random,
    model::{Id, POP3},
    rules::Listing,
    wire::{Network, Server, Wire},
};

pub(crate) struct Pop3 {
    wire: Wire,
    positions: HashMap<Id, u32>,
}

impl Pop3 {
    pub(crate) fn open(network: &Network, server: &Server, account: &Account) -> Result<Self> {
        let mut wire = network.connect(server, |wire| run(wire, ""), |wire| run(wire, "STLS\r\n"))?;
        run(&mut wire, &format!("USER {}\r\n", account.login))?;
        run(&mut wire, &format!("PASS {}\r\n", account.password))?;
        Ok(Self {
            wire,
            positions: HashMap::new(),
        })
    }

    pub(crate) fn list(&mut self) -> Result<Listing> {
        run(&mut self.wire, "UIDL\r\n")?;
        for line in String::from_utf8(self.wire.dotted()?)?.lines() {
            let (position, name) = line.split_once(' ').context("not a line of UIDL")?;
            // Equal messages may have the same unique-id (RFC 1939, 7). Each gets an id, so that both are counted.
            let mut ids = Random::new(&name.bytes().map(u64::from).collect::<Vec<_>>());
            let id = std::iter::repeat_with(|| ids.next()).find(|id| !self.positions.contains_key(id));
            self.positions.extend(id.zip(Some(position.parse::<u32>()?)));
        }
        let entries = self.positions.keys().map(|&id| (id, 0)).collect();
        Ok(Listing {
            validity: POP3,
            next: None,
            entries,
        })
    }

    /// Leaves out what the server does not hand out.
    pub(crate) fn read(&mut self, ids: &[Id], mut each: impl FnMut(Id, &[u8])) -> Result<()> {
        for &id in ids {
            self.wire.send(self.command("RETR", id)?)?;
            if self.wire.line()?.starts_with("+OK") {
                each(id, &self.wire.dotted()?);
            }
        }
        Ok(())
    }

    /// Only the reply to QUIT says that the messages are deleted.
    pub(crate) fn delete_and_quit(&mut self, ids: &[Id]) -> Result<()> {
        for &id in ids {
            let command = self.command("DELE", id)?;
            run(&mut self.wire, &command)?;
        }
        run(&mut self.wire, "QUIT\r\n")
    }

    fn command(&self, verb: &str, id: Id) -> Result<String> {
        Ok(format!(
            "{verb} {}\r\n",
            self.positions.get(&id).context("not listed")?
        ))
    }
}

fn run(wire: &mut Wire, command: &str) -> Result<()> {
    wire.send(command)?;
    let line = wire.line()?;
    ensure!(line.starts_with("+OK"), "{line}");
    Ok(())
}
