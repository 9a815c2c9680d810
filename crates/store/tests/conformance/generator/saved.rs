//! Records that are written as a whole.

use message::id::NodeId;
use store::{
    command::*,
    key::outbox::PREFERENCES,
    record::{
        maintenance::{MaintenanceJob, MaintenanceTask},
        outbox::Preferences,
    },
};

use super::{
    Generator, Seed,
    pick::{pick_account, text},
};
use crate::model::Model;

impl Generator {
    pub(super) fn record(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, a, b, c, d, e] = seed;
        if kind > 80 {
            return Command::Save(save(seed, model));
        }

        let job = MaintenanceJob {
            receipt: self.new_id().into(),
            at: self.now(),
            who: "uid 0".to_owned(),
            line: text(c, 4096),
            reason: None,
            task: MaintenanceTask::Check,
            position: Some(text(d, 4096).into()),
            done: e.into(),
            found: 0,
        };
        Command::SetMaintenanceJob(SetMaintenanceJob {
            job: (b > 80).then_some(job),
            node: NodeId::new(u16::from(a % 3)),
        })
    }
}

fn save(seed: Seed, model: &Model) -> Save {
    let [_, _, _, c, d, e] = seed;
    let ((tenant, account), _) = pick_account(seed, model);
    let name = account.to_string();
    let new = Preferences(if e < 250 {
        e.to_string()
    } else {
        "x".repeat(256 << 10)
    });
    let read = match d % 4 {
        0 => None,
        1 => Some(Preferences("other".to_owned())),
        _ => model.saved(&PREFERENCES.named(tenant, &name)),
    };

    let save = match c % 4 {
        0 => Save::unchanged(&PREFERENCES, tenant, &name, read.as_ref()).unwrap(),
        1 => Save::delete(&PREFERENCES, tenant, &name),
        _ => Save::new(&PREFERENCES, tenant, &name, &new).unwrap(),
    };
    if c < 128 {
        save
    } else {
        save.replacing(read.as_ref()).unwrap()
    }
}
