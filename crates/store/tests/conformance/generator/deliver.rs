//! Deliveries with the effects of scripts.

use std::{sync::Arc, time::Duration};

use store::{
    command::*,
    record::{mailbox::MessageSummary, trail::Settlement},
};

use super::{
    Generator, Seed,
    imap::data,
    pick::{flags, name},
};
use crate::model::Model;

impl Generator {
    pub(super) fn deliver(&mut self, seed: Seed, model: &Model) -> Command {
        let [_, a, b, c, d, e] = seed;
        let Command::Append(append) = self.append(seed, model) else {
            panic!("not an append")
        };
        let new = (a % 3 == 0).then(|| NewMailbox {
            id: self.new_id().into(),
            name: name(d),
            special_use: None,
            subscribed: false,
        });
        let filings = Vec::from_iter((0..b % 3).map(|number| {
            let sealed = data(self.new_id().into());
            Filing {
                edited: (number > 0 || d > 128).then(|| Arc::new(sealed.into())),
                summary: MessageSummary {
                    prefix: append.prefix.clone(),
                    parsed: append.parsed,
                    summary: append.summary.clone(),
                },
                thread: append.thread,
                internal_date: append.internal_date,
                mailboxes: new
                    .iter()
                    .map(|new| (new.id, flags(c)))
                    .chain([(append.mailbox, flags(e))])
                    .collect(),
            }
        }));
        let sent = Vec::from_iter((0..c % 3).map(|_| {
            let spooled = Arc::unwrap_or_clone(self.accept(append.tenant, seed, model).0.spooled);
            let sealed = data(spooled.blob.id);
            (
                Accept::new(spooled, sealed.clone(), "", "250"),
                Arc::new(sealed.into()),
            )
        }));
        Command::Deliver(Box::new(Deliver {
            tenant: append.tenant,
            message: append.message,
            recipient: append.recipient,
            attempt: append.attempt,
            account: append.account,
            new_mailboxes: Vec::from_iter(new),
            filings,
            unfiled: Settlement::Delivered {
                reply: "discarded".to_owned(),
            },
            sent,
            tracked: vec![TrackedName {
                name: "digest".to_owned(),
                expires: self.now() + Duration::from_secs(d.into()),
                is_new: e % 2 == 0,
            }],
            note: "a note".to_owned(),
        }))
    }
}
