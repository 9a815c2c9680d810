//! Reads a mailbox and applies the rules to it. Each mailbox has one reader, so the requests for it have one order.

use std::{collections::BTreeMap, time::Instant};

use anyhow::Result;

use crate::{
    Account,
    book::Book,
    imap::Imap,
    letter::Content,
    model::{Id, Kind, Number, POP3, Record, Subject, User},
    pop3::Pop3,
    rules::Listing,
};

pub(crate) enum Client {
    Imap(Imap),
    Pop3(Pop3),
}

pub(crate) struct Reader<'a> {
    book: &'a Book,
    pub(crate) user: User,
    pub(crate) account: &'a Account,
    validity: u32,
    /// When this process first read each entry of the last listing.
    pub(crate) first_read: BTreeMap<Id, Instant>,
    /// The failures that reports in this mailbox name.
    pub(crate) bounces: Vec<(User, Number)>,
    pub(crate) other_mail: u64,
}

impl<'a> Reader<'a> {
    pub(crate) fn all(book: &'a Book, accounts: &'a [Account]) -> Vec<Self> {
        let new = |(account, user)| Self {
            book,
            user,
            account,
            validity: POP3,
            first_read: BTreeMap::new(),
            bounces: Vec::new(),
            other_mail: 0,
        };
        accounts.iter().zip(0..).map(new).collect()
    }

    /// Lists the mailbox and reads at most `limit` entries that are new.
    pub(crate) fn look(&mut self, client: &mut Client, limit: usize) -> Result<Listing> {
        let (book, user) = (self.book, self.user);
        let listing = match client {
            Client::Imap(imap) => imap.list(book.with(|model| model.is_final))?,
            Client::Pop3(pop3) => pop3.list()?,
        };
        book.with(|model| model.see_listing(user, &listing));
        self.first_read
            .retain(|id, _| self.validity == listing.validity && listing.entries.contains_key(id));
        self.validity = listing.validity;
        let new: Vec<Id> = self.unread(&listing).take(limit).collect();
        self.read(client, &new)?;
        if listing.validity != POP3 {
            let end = listing
                .entries
                .keys()
                .next_back()
                .map(|uid| uid + 1)
                .max(listing.next);
            let floor = self.unread(&listing).next().or(end).unwrap_or(0);
            book.with(|model| {
                if floor > model.mailbox(user).floor {
                    model.record(Record::Floor(user, floor));
                }
            });
        }
        Ok(listing)
    }

    pub(crate) fn unread(&self, listing: &Listing) -> impl Iterator<Item = Id> {
        listing
            .entries
            .keys()
            .copied()
            .filter(|id| !self.first_read.contains_key(id))
    }

    /// Returns the entries that are intact messages of this run.
    pub(crate) fn read(&mut self, client: &mut Client, ids: &[Id]) -> Result<BTreeMap<Id, Number>> {
        let mut contents = Vec::new();
        let each = |id, bytes: &[u8]| contents.push((id, self.book.run.recognize(bytes), bytes.len()));
        let result = match client {
            Client::Imap(imap) => imap.read(ids, each),
            Client::Pop3(pop3) => pop3.read(ids, each),
        };
        let (user, now, mut intact) = (self.user, Instant::now(), BTreeMap::new());
        self.book.with(|model| {
            for (id, content, length) in contents {
                self.first_read.entry(id).or_insert(now);
                match content {
                    Content::Intact(number) => {
                        model.see_message(user, id, number);
                        intact.insert(id, number);
                    }
                    Content::Changed(number) => {
                        model.see_message(user, id, number);
                        let text = format!("UID {id}, with {length} octets, is not what was sent");
                        model.find(user, Subject::Message(number), Kind::Changed, text);
                    }
                    Content::Bounce(number, users) => {
                        self.bounces.extend(users.iter().map(|&user| (user, number)))
                    }
                    Content::Other => self.other_mail += 1,
                    Content::Unknown => {
                        let text = format!("UID {id}, with {length} octets, was not sent by ledger");
                        model.find(user, Subject::Mailbox(id), Kind::Unknown, text);
                    }
                }
            }
        });
        result.map(|()| intact)
    }
}
