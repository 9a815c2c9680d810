//! What a reader does to a mailbox during `send`: read, delete, flag and append.

use std::{sync::atomic::Ordering::SeqCst, time::Instant};

use anyhow::Result;

use super::{Load, Options, STOP, rest};
use crate::{
    imap::{BATCH, Imap},
    letter::Random,
    model::{Copy, DELETED, Id, Number, Record, Store, User},
    pop3::Pop3,
    reader::{Client, Reader},
    warn,
};

/// Bounds the time until a reader ends or goes on to the next mailbox.
const READS_PER_VISIT: usize = 5000;

impl Load<'_> {
    pub(super) fn visits(&self, readers: &mut [Reader]) {
        let Options {
            imap,
            pop3,
            common,
            pause,
            ..
        } = self.options;
        for round in 0.. {
            for reader in &mut *readers {
                // A mailbox keeps its protocol, because a UID cannot be compared with a unique-id of POP3.
                let is_pop3 = imap.is_empty() || (!pop3.is_empty() && reader.user % 4 == 3);
                let servers = if is_pop3 { pop3 } else { imap };
                let Some(server) = servers.get((round + usize::from(reader.user)) % servers.len()) else {
                    return;
                };
                let client = match is_pop3 {
                    true => Pop3::open(&common.network, server, reader.account).map(Client::Pop3),
                    false => Imap::open(&common.network, server, reader.account).map(Client::Imap),
                };
                match client.and_then(|client| self.visit(reader, client)) {
                    Ok(()) => _ = self.visits.fetch_add(1, SeqCst),
                    Err(error) => warn(error.context(format!("{} on {server}", reader.account.address))),
                }
                rest(Instant::now() + *pause);
                if STOP.load(SeqCst) {
                    return;
                }
            }
        }
    }

    fn visit(&self, reader: &mut Reader, mut client: Client) -> Result<()> {
        let (book, user, seed) = (self.book, reader.user, self.book.run.seed);
        let listing = reader.look(&mut client, READS_PER_VISIT)?;
        let sound = book.with(|model| model.see_flags(user, &listing));
        let (mut doomed, kept): (Vec<_>, Vec<_>) = sound.into_iter().partition(|(number, copy)| {
            Random::new(&[seed, (*number).into(), 3, user.into()]).below(100) < self.options.delete.into()
                && reader
                    .first_read
                    .get(&copy.id)
                    .is_some_and(|time| time.elapsed() >= self.options.hold)
        });
        doomed.truncate(READS_PER_VISIT);
        // Read again: deleting must not hide that a message has changed, or that its UID is now that of another.
        let intact = reader.read(&mut client, &columns(&doomed).1)?;
        doomed.retain(|(number, copy)| intact.get(&copy.id) == Some(number));
        let delete = |copies: &[_], action: &mut dyn FnMut(&[Id]) -> Result<()>| {
            let (numbers, ids) = columns(copies);
            book.attempt(
                Record::Deleting(user, numbers.clone()),
                Record::Deleted(user, numbers),
                || action(&ids),
            )
        };
        let mut imap = match client {
            Client::Pop3(mut pop3) if doomed.is_empty() => return pop3.delete_and_quit(&[]),
            Client::Pop3(mut pop3) => return delete(&doomed, &mut |ids| pop3.delete_and_quit(ids)),
            Client::Imap(imap) => imap,
        };
        for batch in doomed.chunks(BATCH) {
            self.store(&mut imap, user, batch, DELETED, true)?;
            delete(batch, &mut |uids| imap.expunge(uids))?;
        }
        self.change_flags(&mut imap, user, &kept)?;
        if let Some(Some((number, (validity, uid)))) = self
            .submit(Some(user), |number, _, letter, progress| {
                Ok(Some(number).zip(imap.append(letter, progress)?))
            })?
        {
            book.with(|model| {
                model.see_validity(user, validity);
                model.see_message(user, uid, number);
            });
        }
        imap.logout()
    }

    /// A flag is added to a message at most once, and removed only if that was answered. So a STORE without a reply,
    /// however late it takes effect, cannot undo one that was answered.
    fn change_flags(&self, imap: &mut Imap, user: User, copies: &[(Number, Copy)]) -> Result<()> {
        let mut random = Random::new(&[self.book.run.seed, self.visits.load(SeqCst), 4]);
        let flag = random.below(DELETED.into()) as u8;
        for add in [false, true] {
            // Most flags must stay, or their loss would not show.
            let fits = |(number, copy): &&(Number, Copy)| match add {
                true => copy.tried & (1 << flag) == 0,
                false => copy.must & (1 << flag) != 0 && number % 4 == 0,
            };
            let chosen = copies.iter().rev().filter(fits).filter(|_| random.below(4) == 0);
            let chosen: Vec<_> = chosen.take(16).copied().collect();
            if !chosen.is_empty() {
                self.store(imap, user, &chosen, flag, add)?;
            }
        }
        Ok(())
    }

    fn store(
        &self,
        imap: &mut Imap,
        user: User,
        copies: &[(Number, Copy)],
        flag: u8,
        add: bool,
    ) -> Result<()> {
        let (numbers, uids) = columns(copies);
        let store = Store {
            user,
            numbers,
            flag,
            add,
        };
        self.book
            .attempt(Record::Storing(store.clone()), Record::Stored(store), || {
                imap.store(&uids, flag, add)
            })
    }
}

fn columns(copies: &[(Number, Copy)]) -> (Vec<Number>, Vec<Id>) {
    copies.iter().map(|(number, copy)| (*number, copy.id)).unzip()
}
