//! Jobs, mirrors and the flags of readers: the less usual commands on messages in mailboxes.

use message::{
    id::CommandId,
    mailbox::{ModSeq, Rights, Uid, UidValidity},
};
use store::{
    command::*,
    record::bulk::{BulkRemoval, BulkStep},
};

use super::{
    Generator, Seed,
    pick::{flags, nth, pick_account, pick_mailbox, pick_message, tight_quota},
};
use crate::model::Model;

impl Generator {
    pub(super) fn messages(&mut self, seed: Seed, model: &Model) -> Command {
        match seed[0] % 16 {
            0 if seed[0] < 128 => tight_quota(seed, model),
            0..=3 => self.place(seed, model),
            4 | 5 => align(seed, model),
            6..=8 => own_flags(seed, model),
            _ => bulk(seed, model),
        }
    }

    fn place(&mut self, seed: Seed, model: &Model) -> Command {
        let [_, a, b, c, d, e] = seed;
        let uids = [c % 13, d % 11].map(|uid| Uid::new(uid.into()));
        let messages = (0..2).map(|number| self.new_message(number, seed));
        Command::PlaceMessages(PlaceMessages {
            // Few mailboxes, so that UIDs meet.
            mailbox: pick_mailbox([0, a, b, 0, 0, e % 3], model).0,
            messages: uids.into_iter().zip(messages).collect(),
        })
    }
}

fn align(seed: Seed, model: &Model) -> Command {
    let [_, a, _, c, d, _] = seed;
    let validities = [7, 8, 2_000_000_000, u32::MAX];
    Command::AlignMailbox(AlignMailbox {
        mailbox: pick_mailbox(seed, model).0,
        uid_validity: validities.get(usize::from(c % 6)).copied().map(UidValidity::new),
        uid_next: Uid::new(u32::from(d % 12)),
        modseq: ModSeq::new(a.into()),
    })
}

fn own_flags(seed: Seed, model: &Model) -> Command {
    let [_, a, _, _, d, e] = seed;
    let (mailbox, uid) = pick_message(seed, model);
    let ((_, reader), _) = pick_account(seed, model);
    // Often only `\Seen`.
    let flags = flags(if e < 128 { 1 } else { e });
    let change = match a % 3 {
        0 => FlagChange::Add(flags),
        1 => FlagChange::Remove(flags),
        _ => FlagChange::Replace(flags),
    };
    let change = ChangeFlags {
        mailbox,
        uids: vec![uid, LAST_UID],
        change,
        unchanged_since: (d < 40).then(|| ModSeq::new(d.into())),
    };
    Command::ChangeOwnFlags(ChangeOwnFlags { reader, change })
}

fn bulk(seed: Seed, model: &Model) -> Command {
    let [kind, a, b, _, d, e] = seed;
    let stored = nth(model.bulk_steps.keys().copied(), b).filter(|_| kind < 170);
    let (job, number) = stored.unwrap_or((CommandId::from_bytes([b % 4; 16]), u32::from(e % 2)));
    let (from, uid) = pick_message(seed, model);
    let (to, _) = pick_mailbox(seed, model);
    let uids = if d < 240 {
        vec![uid, Uid::new(2)]
    } else {
        vec![uid; 513]
    };

    let action = match a % 10 {
        0 => BulkAction::Forget(number..if d < 200 { 2 } else { 3002 }),
        1 | 2 => {
            let removals = [BulkRemoval::MoveTo(to, Rights::SEEN), BulkRemoval::Expunge];
            BulkAction::Plan(
                removals
                    .map(|removal| BulkStep {
                        mailbox: from,
                        uids: uids.clone(),
                        removal,
                    })
                    .into(),
            )
        }
        3..=5 => BulkAction::Copy(
            number,
            CopyMessages {
                from,
                to,
                uids,
                remove: false,
                rights: Rights::ALL,
            },
        ),
        _ => BulkAction::Run(number),
    };
    Command::Bulk(Box::new(Bulk { job, action }))
}
