//! Commands on very few names, so that those which remove something often find it.

use store::command::*;

use super::{
    Generator, Seed, credential,
    pick::{address, domain},
    retention,
};
use crate::model::Model;

impl Generator {
    pub(super) fn directory(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, a, b, c, d, e] = seed;
        let tenant = DEFAULT_TENANT;
        match kind % 15 {
            0 => Command::CreateDomain(CreateDomain {
                tenant,
                name: domain(2),
                catch_all: None,
            }),
            1 => Command::DeleteDomain(DeleteDomain {
                tenant,
                name: domain(2),
            }),
            2 => Command::SetCatchAll(SetCatchAll {
                tenant,
                name: domain(1 + c % 2),
                catch_all: Some(address(d % 2, 1)),
            }),
            3 | 4 => self.dkim_key(tenant, [kind, a, b, 1, 0, e]),
            5 => Command::CreateAlias(CreateAlias {
                tenant,
                address: address(4, 1),
                targets: vec![address(d % 2, 1)],
            }),
            6 => Command::DeleteAlias(DeleteAlias {
                tenant,
                address: address(4, 1),
            }),
            7 => self.set_list(tenant, seed, model),
            8 | 12 => self.ban([kind, 0, b % 2, c, d, e]),
            9 => self.create_mailbox([kind, a, 0, 0, d, e], model),
            10 => self.rename([kind, a, 0, 0, d, e], model),
            11 => self.delete_mailbox(seed, model),
            _ => retention::generate(tenant, seed, model),
        }
    }

    /// Commands on one application password and one identity of one account.
    pub(super) fn credentials(&self, [kind, a, _, c, d, e]: Seed, model: &Model) -> Command {
        // The remainders by 3 pick the name and the domain.
        credential::generate([kind, a, 0, c, d / 3 * 3, e % 2 * 3 + 1], self.now(), model)
    }
}
