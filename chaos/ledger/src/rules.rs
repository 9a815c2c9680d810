//! Compares what a mailbox shows with what the model allows. The readers of `send` and `check` use the same rules.

use std::collections::BTreeMap;

use crate::model::{Copy, FLAGS, Id, Kind, Model, Number, POP3, Record, State, Subject, User};

/// What a mailbox has.
#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) validity: u32,
    /// UIDNEXT, from before the entries were listed.
    pub(crate) next: Option<Id>,
    /// With their flags.
    pub(crate) entries: BTreeMap<Id, u8>,
}

impl Model {
    pub(crate) fn find(&mut self, user: User, subject: Subject, kind: Kind, text: String) {
        if !self.findings.contains_key(&(user, subject, kind)) {
            self.record(Record::Finding(user, subject, kind, text));
        }
    }

    /// Reports what a node that lags would show, too. Readers leave such a message alone, so if it lasts, `check` sees it.
    fn find_older(&mut self, user: User, subject: Subject, kind: Kind, text: String) {
        self.find(
            user,
            subject,
            if self.is_final { kind } else { Kind::Stale },
            text,
        );
    }

    pub(crate) fn has_finding(&self, user: User, subject: Subject) -> bool {
        let mut findings = self
            .findings
            .range((user, subject, Kind::Lost)..(user, subject, Kind::Stale));
        findings.next().is_some()
    }

    pub(crate) fn see_validity(&mut self, user: User, new: u32) {
        match self.mailbox(user).validity {
            Some(old) if old == new => return,
            Some(old) if old != POP3 && new != POP3 => {
                let text = format!("UIDVALIDITY was {old} and is {new}");
                self.find(user, Subject::Mailbox(new.into()), Kind::UidvalidityChanged, text);
            }
            _ => {}
        }
        self.record(Record::Validity(user, new));
    }

    /// Notes what is missing. It is lost only if it is still missing at the end of `check`.
    pub(crate) fn see_listing(&mut self, user: User, listing: &Listing) {
        self.see_validity(user, listing.validity);
        let mailbox = self.mailbox(user);
        let missing = mailbox
            .live
            .iter()
            .filter(|(id, _)| !listing.entries.contains_key(id));
        let (missing, floor) = (
            missing.map(|(_, &number)| number).collect::<Vec<_>>(),
            mailbox.floor,
        );
        for number in missing {
            if self
                .copy(user, number)
                .is_some_and(|copy| copy.state == State::Present)
            {
                self.find(
                    user,
                    Subject::Message(number),
                    Kind::Stale,
                    "was missing for a while".into(),
                );
            }
            self.record(Record::Gone(user, number));
        }
        if let Some(next) = listing.next.filter(|&next| next < floor) {
            let text = format!("UIDNEXT fell from {floor} to {next}");
            self.find_older(user, Subject::Mailbox(floor), Kind::UidReused, text);
        }
    }

    /// The entry `id` is this message.
    pub(crate) fn see_message(&mut self, user: User, id: Id, number: Number) {
        let subject = Subject::Message(number);
        match self.mailbox(user).live.get(&id) {
            Some(&known) if known == number => return,
            Some(&known) => {
                self.find(
                    user,
                    subject,
                    Kind::UidReused,
                    format!("has UID {id}, as message {known} had"),
                );
                self.record(Record::Gone(user, known));
            }
            None => {}
        }
        let Some(&mut copy) = self.copy(user, number) else {
            return self.find(
                user,
                subject,
                Kind::Misdelivered,
                "was not sent to this user".into(),
            );
        };
        let mailbox = self.mailbox(user);
        let (old, floor) = ((copy.epoch == mailbox.epoch).then_some(copy.id), mailbox.floor);
        match (copy.state, old) {
            (State::Awaited, Some(old)) if old != id => {
                self.find(
                    user,
                    subject,
                    Kind::UidChanged,
                    format!("had UID {old} and has {id}"),
                );
            }
            (state, Some(old)) if old != id => {
                let note = if state == State::Present {
                    ""
                } else {
                    ", after its deletion"
                };
                return self.find(
                    user,
                    subject,
                    Kind::Doubled,
                    format!("has UID {old} and also {id}{note}"),
                );
            }
            (State::Deleted, _) => {
                return self.find_older(
                    user,
                    subject,
                    Kind::Returned,
                    "was there after its deletion".into(),
                );
            }
            (State::Absent, _) => {
                self.find(
                    user,
                    subject,
                    Kind::Stale,
                    "was gone after an unanswered deletion, and came back".into(),
                );
            }
            (_, None) if id < floor => {
                self.find(
                    user,
                    subject,
                    Kind::UidReused,
                    format!("got UID {id} after UIDNEXT was {floor}"),
                );
            }
            _ => {}
        }
        self.record(Record::Seen(user, number, id));
    }

    /// Compares the flags, and returns the messages that are in order.
    pub(crate) fn see_flags(&mut self, user: User, listing: &Listing) -> Vec<(Number, Copy)> {
        let mut sound = Vec::new();
        for (id, &flags) in &listing.entries {
            let number = self.mailbox(user).live.get(id).copied();
            let Some((number, copy)) = number.and_then(|number| Some((number, *self.copy(user, number)?)))
            else {
                continue;
            };
            let wrong = (copy.must & !flags) | (flags & !copy.may);
            match FLAGS.get(wrong.trailing_zeros() as usize) {
                Some(name) if listing.validity != POP3 => {
                    let text = format!("{name} was not as the last STORE left it");
                    self.find_older(user, Subject::Message(number), Kind::FlagLost, text);
                }
                _ if self.has_finding(user, Subject::Message(number)) => {}
                _ => sound.push((number, copy)),
            }
        }
        sound
    }
}
