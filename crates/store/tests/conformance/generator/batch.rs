//! Batches and conditions, which contain commands of all other subjects.

use message::mailbox::Rights;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use store::{
    command::*,
    key::{expunged::keeps_expunged, mailbox::account_state, people::profile},
};

use super::{
    Generator, Seed, Subject, about,
    imap::data,
    pick::{flags, nth, pick_account, pick_mailbox, pick_message},
};
use crate::model::Model;

impl Generator {
    pub(super) fn compound(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, _, _, c, d, _] = seed;
        let (mailbox, uid) = pick_message(seed, model);
        match kind % 12 {
            0 => Command::RequireMessage(RequireMessage { mailbox, uid }),
            1 if d < 128 => Command::RequireEmpty(RequireEmpty(mailbox)),
            1 => Command::RequireEmpty(RequireEmpty(pick_mailbox(seed, model).0)),
            2 => move_and_flag(seed, model),
            3 if c < 40 => Command::Batch(Batch(vec![Command::RequireEmpty(RequireEmpty(mailbox)); 1001])),
            3 if c < 150 => Command::Batch(Batch(vec![self.batch(seed, model)])),
            3 => Command::Batch(Batch(vec![condition(self.batch(seed, model), seed, model)])),
            4 if c < 100 => condition(condition(self.batch(seed, model), seed, model), seed, model),
            4 | 5 => condition(self.batch(seed, model), seed, model),
            _ => self.batch(seed, model),
        }
    }

    /// Each command builds on those before it. Sometimes the last one is rejected, which must undo the others.
    fn batch(&mut self, [_, a, b, c, d, e]: Seed, model: &Model) -> Command {
        let mut rng = SmallRng::seed_from_u64(u32::from_be_bytes([a, b, c, d]).into());
        // The id of an emitted event depends on all changes before it, which the model does not count.
        let subjects = Vec::from_iter(
            Subject::ALL
                .into_iter()
                .filter(|it| !matches!(it, Subject::Batches | Subject::Events)),
        );
        let subject = nth(subjects.into_iter(), a).unwrap();

        let mut model = model.clone();
        let mut commands = Vec::new();
        for _ in 0..d % 8 {
            let subject = if rng.random() { subject } else { Subject::Mail };
            let Some(command) = self.member(subject, rng.random(), &model) else {
                continue;
            };
            if model.apply(&self.action(command.clone()).proposal).is_ok() {
                commands.push(command);
            } else if e < 100 && !commands.is_empty() {
                commands.push(command);
                break;
            }
        }
        Command::Batch(Batch(commands))
    }

    /// A command for a batch: no repetition and no batch, and with all data of its message.
    fn member(&mut self, subject: Subject, seed: Seed, model: &Model) -> Option<Command> {
        let action = self.generate((subject, seed), model);
        let command = action.proposal.command;
        if action.proposal.at < self.now() || matches!(command, Command::Batch(_)) {
            return None;
        }
        // Their records may be in any shard, where only a command that is proposed alone finds them.
        let sweeps_results =
            matches!(&command, Command::Sweep(it) if matches!(it.rows, SweepRows::Results(_)));
        if sweeps_results || matches!(command, Command::Offload(_)) {
            return None;
        }

        if action.body.is_some() {
            let blob = command.accepted()?.spooled.blob.id;
            return Some(about(command, data(blob)));
        }
        Some(command)
    }
}

/// What JMAP proposes: the last command names the message that the one before has added.
fn move_and_flag(seed: Seed, model: &Model) -> Command {
    let (from, uid) = pick_message(seed, model);
    let (to, _) = pick_mailbox(seed, model);
    Command::Batch(Batch(vec![
        Command::RequireMessage(RequireMessage { mailbox: from, uid }),
        Command::CopyMessages(CopyMessages {
            from,
            to,
            uids: vec![uid],
            remove: true,
            rights: Rights::ALL,
        }),
        Command::ChangeFlags(ChangeFlags {
            mailbox: to,
            uids: vec![LAST_UID],
            change: FlagChange::Add(flags(seed[4])),
            unchanged_since: None,
        }),
    ]))
}

/// Sometimes the proposer has read another state of one of the records.
fn condition(command: Command, seed: Seed, model: &Model) -> Command {
    let ((tenant, account), _) = pick_account(seed, model);
    let mut read = model.clone();
    if let Some(known) = read.accounts.get_mut(&(tenant, account)) {
        match seed[5] % 6 {
            0 => known.modseq -= 1,
            1 => known.profile.name.push('x'),
            _ => {}
        }
    }

    let keys = vec![
        account_state(tenant, account),
        keeps_expunged(),
        profile(tenant, account),
    ];
    Command::IfUnchanged(Box::new(IfUnchanged {
        digest: read.digest(&keys),
        keys,
        command,
    }))
}
