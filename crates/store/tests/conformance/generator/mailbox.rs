//! Commands on mailboxes, and those that remove what is left of deleted ones.

use message::{id::BlobId, time::Timestamp};
use store::{
    command::*,
    key::trail::TrailKey,
    record::mailbox::{ModSeq, Uid},
};

use super::{
    Generator, Seed,
    pick::{flags, name, nth, pick_account, pick_mailbox},
};
use crate::model::Model;

impl Generator {
    pub(super) fn flags(&mut self, seed: Seed, model: &Model) -> Command {
        let (mailbox, known) = pick_mailbox(seed, model);
        let [_, _, _, c, d, e] = seed;
        let change = match c % 3 {
            0 => FlagChange::Add(flags(d)),
            1 => FlagChange::Remove(flags(d)),
            _ => FlagChange::Replace(flags(d)),
        };
        let newest = known.map_or(0, |mailbox| mailbox.highest);
        let unchanged_since = (e > 128).then(|| ModSeq::new(newest.saturating_sub(u64::from(e % 5))));
        let uids = (1..=u32::from(d % 6))
            .map(|uid| Uid::new(uid * u32::from(1 + e % 2)))
            .collect();
        Command::ChangeFlags(ChangeFlags {
            mailbox,
            uids,
            change,
            unchanged_since,
        })
    }

    pub(super) fn expunge(&mut self, seed: Seed, model: &Model) -> Command {
        let (mailbox, known) = pick_mailbox(seed, model);
        let [_, _, _, c, d, e] = seed;
        let there = known.into_iter().flat_map(|mailbox| &mailbox.messages);
        let mut uids: Vec<_> = there
            .map(|(uid, _)| *uid)
            .skip(usize::from(c % 3))
            .step_by(1 + usize::from(d % 2))
            .take(3)
            .collect();
        if e % 8 == 0 {
            uids.push(Uid::new(u32::from(d)));
        }
        Command::Expunge(Expunge {
            mailbox,
            uids,
            only_deleted: c > 190,
        })
    }

    pub(super) fn create_mailbox(&mut self, seed: Seed, model: &Model) -> Command {
        let ((tenant, account), _) = pick_account(seed, model);
        let id = self.new_id().into();
        let mailbox = NewMailbox {
            id,
            name: name(seed[3]),
            special_use: None,
            subscribed: seed[4].is_multiple_of(2),
        };
        Command::CreateMailbox(CreateMailbox {
            tenant,
            account,
            mailbox,
            parent: (seed[4] > 60).then(|| pick_mailbox(seed, model).0.mailbox),
        })
    }

    pub(super) fn rename(&mut self, seed: Seed, model: &Model) -> Command {
        let ((tenant, account), known) = pick_account(seed, model);
        let [_, _, _, c, d, e] = seed;
        let (from, to) = (name(c), name(d));
        let mailboxes = known.into_iter().flat_map(|account| &account.mailboxes);
        let below = mailboxes.filter(|(_, mailbox)| mailbox.name == from || mailbox.name.is_below(&from));
        let mailboxes = below
            .map(|(id, mailbox)| RenamedMailbox {
                id: *id,
                name: mailbox.name.clone(),
            })
            .collect();
        let list_modseq = known.map_or(1, |account| account.list_modseq) - u64::from(e > 240);
        let list_modseq = ModSeq::new(list_modseq);
        Command::RenameMailbox(RenameMailbox {
            tenant,
            account,
            from,
            to,
            mailboxes,
            list_modseq,
        })
    }

    pub(super) fn delete_mailbox(&mut self, seed: Seed, model: &Model) -> Command {
        let (mailbox, known) = pick_mailbox(seed, model);
        let right = known
            .map(|mailbox| mailbox.name.clone())
            .filter(|_| seed[4] < 240);
        Command::DeleteMailbox(DeleteMailbox {
            mailbox,
            name: right.unwrap_or(name(seed[4])),
        })
    }

    pub(super) fn reap(&mut self, [_, _, b, c, ..]: Seed, model: &Model) -> Command {
        let deleted = nth(model.deleted_mailboxes.iter(), b);
        let rest = nth(model.deleted_blobs.iter(), b);
        let (tenant, step) = match (deleted, rest) {
            (_, Some((blob, (tenant, _)))) if c % 4 == 0 => (*tenant, ReapStep::Chunks(*blob)),
            (Some((mailbox, deleted)), _) if c % 4 == 1 => {
                let modseqs = deleted
                    .vanished
                    .iter()
                    .take(2)
                    .map(|modseq| ModSeq::new(*modseq))
                    .collect();
                (
                    deleted.tenant,
                    ReapStep::Vanished {
                        account: deleted.owner,
                        mailbox: *mailbox,
                        modseqs,
                    },
                )
            }
            (Some((mailbox, deleted)), _) => {
                let uids = deleted.messages.keys().take(2).copied().collect();
                (
                    deleted.tenant,
                    ReapStep::Messages {
                        account: deleted.owner,
                        mailbox: *mailbox,
                        uids,
                    },
                )
            }
            (None, _) => (DEFAULT_TENANT, ReapStep::Chunks(BlobId::from_bytes([b; 16]))),
        };
        Command::Reap(Reap { tenant, step })
    }

    pub(super) fn sweep(&mut self, seed: Seed, model: &Model) -> Command {
        let [_, _, b, c, d, _] = seed;
        let back = u64::from(d) * 100;
        let before = Timestamp::from_millis(self.now().as_millis().saturating_sub(back));
        let few = usize::from(c % 16);
        let rows = match b % 5 {
            0 => SweepRows::Results(model.results.keys().copied().take(few).collect()),
            1 => {
                let steps = model
                    .trail
                    .keys()
                    .take(few)
                    .map(|&(message, recipient, step)| TrailKey {
                        message,
                        recipient,
                        step,
                    });
                SweepRows::Trail(steps.collect())
            }
            2 => SweepRows::Bans(model.bans.keys().copied().take(few).collect()),
            3 => SweepRows::Audit(model.audit.keys().copied().take(few).collect()),
            _ => {
                let (mailbox, known) = pick_mailbox(seed, model);
                let modseqs = known
                    .into_iter()
                    .flat_map(|mailbox| mailbox.vanished.keys().take(few));
                let modseqs = modseqs.map(|modseq| ModSeq::new(*modseq)).collect();
                return Command::Sweep(Sweep {
                    tenant: mailbox.tenant,
                    before,
                    rows: SweepRows::Vanished { mailbox, modseqs },
                });
            }
        };
        Command::Sweep(Sweep {
            tenant: DEFAULT_TENANT,
            before,
            rows,
        })
    }
}
