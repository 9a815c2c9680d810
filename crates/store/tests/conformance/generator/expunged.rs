//! Commands that delete messages, bring them back, and forget them.

use store::{
    command::*,
    key::{SYSTEM_TENANT, expunged::KEEPS_EXPUNGED, tenant::ONLY},
    record::expunged::KeepsExpunged,
};

use super::{
    Generator, Seed,
    pick::{pick_mailbox, pick_message, tight_quota},
};
use crate::model::Model;

impl Generator {
    pub(super) fn deleted_mail(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, a, _, c, d, e] = seed;
        if !model.keeps_expunged() {
            return Command::Save(Save::new(&KEEPS_EXPUNGED, SYSTEM_TENANT, ONLY, &KeepsExpunged).unwrap());
        }

        let (mailbox, uid) = pick_message(seed, model);
        let expunge = Expunge {
            mailbox,
            uids: vec![uid],
            only_deleted: e > 200,
        };
        // Also those of other accounts, and one twice.
        let names = model.expunged.keys().map(|(_, name)| name.clone()).cycle();
        let count = if a < 12 { 1001 } else { usize::from(1 + c % 2) };
        let names = names.skip(d.into()).take(count).collect();

        match kind % 20 {
            0 => Command::Save(Save::delete(&KEEPS_EXPUNGED, SYSTEM_TENANT, ONLY)),
            1 => self.delete_mailbox(seed, model),
            2 => self.reap(seed, model),
            3 if kind < 128 => tight_quota(seed, model),
            4 => Command::ForgetExpunged(ForgetExpunged {
                tenant: mailbox.tenant,
                names,
            }),
            5 | 6 => Command::ExpungeForGood(ExpungeForGood(expunge)),
            7..=11 => Command::Expunge(expunge),
            12..=14 => Command::Unexpunge(Unexpunge {
                to: pick_mailbox(seed, model).0,
                names,
            }),
            _ => self.import(seed, model),
        }
    }
}
