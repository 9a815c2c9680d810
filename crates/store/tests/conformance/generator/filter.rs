//! Commands on Sieve scripts, rules and the training of the spam filter.

use message::id::MessageId;
use store::{
    command::*,
    key::filter::ModelKey,
    record::{
        filter::{Label, LabelSource},
        script::{MailRule, MailRules, RuleAction, RuleField, VacationReply},
    },
};

use super::{
    Generator, Seed,
    pick::{pick_account, text},
};
use crate::model::Model;

impl Generator {
    pub(super) fn filter(&self, seed: Seed, model: &Model) -> Command {
        let [kind, a, _, c, ..] = seed;
        let ((tenant, account), known) = pick_account(seed, model);
        match kind % 7 {
            0 => Command::SetMailRules(Box::new(SetMailRules {
                tenant,
                account,
                old: known
                    .filter(|_| c < 200)
                    .and_then(|it| it.rules.clone())
                    .unwrap_or_default(),
                new: rules(seed),
            })),
            1..=3 => Command::ChangeScripts(ChangeScripts {
                tenant,
                account,
                change: script_change(seed),
            }),
            _ => Command::Train(Train {
                model: if a < 40 {
                    ModelKey::SERVER
                } else {
                    ModelKey { tenant, account }
                },
                change: self.training_change(seed),
            }),
        }
    }

    fn training_change(&self, [_, _, _, c, d, e]: Seed) -> TrainingChange {
        let messages = (d % 5..d % 5 + 4).map(|number| MessageId::from_bytes([number; 16]));
        let source = match c % 10 {
            0 => return TrainingChange::Share(d < 128),
            1 | 2 => return TrainingChange::Forget(messages.collect()),
            3 => LabelSource::File,
            4..=6 => LabelSource::Move,
            _ => LabelSource::Implicit {
                sender: u32::from(d > 200),
            },
        };
        let label = Label {
            is_spam: c < 128,
            source,
            at: self.now(),
        };
        TrainingChange::Learn(messages.map(|id| (id, label, text(e, 4096).into())).collect())
    }
}

fn script_change([_, _, _, c, d, e]: Seed) -> ScriptChange {
    let name = text(d, 512);
    match c % 8 {
        0 => ScriptChange::Activate((e > 60).then_some(name)),
        1 | 2 => ScriptChange::Rename(name, text(e, 512)),
        3 | 4 => ScriptChange::Delete(name),
        _ => ScriptChange::Put {
            name,
            source: format!("# {e}"),
            activate: e < 128,
        },
    }
}

fn rules([_, a, _, _, d, e]: Seed) -> MailRules {
    let rule = MailRule {
        id: e.into(),
        field: RuleField::Subject,
        value: "offer".to_owned(),
        action: RuleAction::Junk,
    };
    let reply = VacationReply {
        subject: None,
        text: "away".to_owned(),
        first_day: None,
        last_day: None,
        zone: "+0000".to_owned(),
    };
    MailRules {
        rules: vec![rule; [0, 0, 0, 1, 200, 201][usize::from(d % 6)]],
        vacation: (e % 4 == 0).then(|| reply.clone()),
        source: if a % 4 == 0 { "# search-rules []" } else { "keep;" }.to_owned(),
        disabled_vacation: (e % 4 == 1).then_some(reply),
    }
}
