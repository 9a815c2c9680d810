//! Commands on profiles, groups, aliases, and deleted accounts that can come back.

use message::mailbox::Rights;
use store::{
    command::*,
    record::{
        directory::Password,
        people::{ANYONE, Absence, FormerMembership, Group, Invitation, Origin, Profile},
    },
};

use super::{
    Generator, START, Seed, credential, imap,
    pick::{address, nth, pick_account, pick_mailbox, text},
};
use crate::model::Model;

impl Generator {
    pub(super) fn people(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, _, _, c, d, e] = seed;
        let ((tenant, account), known) = pick_account(seed, model);
        let current = known.filter(|_| c < 220);

        match kind % 16 {
            0 | 1 => Command::Rehash(Rehash {
                tenant,
                account,
                before: current
                    .and_then(|it| it.password.clone())
                    .unwrap_or(Password::hashed("other")),
                after: Password::hashed(format!("${d}")),
            }),
            // Only in the tenant that stays: `DeleteTenant` leaves it to its proposer to delete retired accounts first.
            2 | 3 => Command::RetireAccount(RetireAccount {
                tenant: DEFAULT_TENANT,
                account,
                lists: vec![FormerMembership {
                    list: address(3, 1),
                    member: None,
                    is_moderator: d < 128,
                }],
            }),
            4..=6 => {
                let retired = model
                    .accounts
                    .iter()
                    .find(|(_, it)| it.retired.is_some() && c < 220);
                Command::UndeleteAccount(UndeleteAccount {
                    tenant,
                    account: retired.map_or(account, |((_, id), _)| *id),
                    address: address(d % 8, if e < 220 { 1 } else { 2 }),
                })
            }
            8 | 9 => {
                let alias = address(3 + d % 3, if d < 220 { 1 } else { 2 });
                let before = match c % 5 {
                    0 => None,
                    1 => Some(vec![address(0, 1)]),
                    _ => model.aliases.get(&(tenant, alias.lookup_key())).cloned(),
                };
                Command::SetAlias(SetAlias {
                    tenant,
                    address: alias,
                    before,
                    after: (0..e % 3).map(|user| address(user, 1)).collect(),
                })
            }
            10 => credential::generate(seed, self.now(), model),
            11 if d < 80 => Command::SetAcl(SetAcl {
                mailbox: pick_mailbox(seed, model).0,
                grantee: ANYONE,
                remove: Rights::ALL,
                add: Rights::SEEN,
            }),
            11 => imap::property(2 + kind / 64, seed, model),
            12 if kind < 100 => self.delete_account(seed, model),
            12 => self.account(tenant, address(d % 4, 1), 6),
            _ => Command::SetProfile(Box::new(SetProfile {
                tenant,
                account,
                before: current.map(|it| it.profile.clone()).unwrap_or_default(),
                after: profile(seed, model),
            })),
        }
    }
}

fn profile([_, a, _, _, d, e]: Seed, model: &Model) -> Profile {
    if d < 40 {
        return Profile::default();
    }
    Profile {
        name: text(d, 256),
        groups: nth(model.accounts.keys(), a)
            .map(|(_, id)| *id)
            .into_iter()
            .collect(),
        group: (e % 3 > 0).then(|| Group {
            has_mailbox: e < 128,
            ..Group::default()
        }),
        origin: Some(Origin {
            has_suspended: true,
            ..Origin::default()
        }),
        invitation: Some(Invitation {
            hash: [e; 32],
            expires: START,
        }),
        absence: Some(Absence::default()),
        ..Profile::default()
    }
}
