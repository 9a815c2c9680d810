//! Commands on plans, usage and erasure of tenants.

use message::id::TenantId;
use store::{
    command::*,
    key::tenant::{DAYS, ONLY, PLANS, day_name},
    record::tenant::{Day, Resource, Status, TenantPlan},
};

use super::{
    Generator, START, Seed,
    pick::{address, domain},
};
use crate::model::Model;

impl Generator {
    pub(super) fn plan(&mut self, seed: Seed, model: &Model) -> Command {
        let [kind, a, b, c, d, _] = seed;
        let other = TenantId::new(2 + u32::from(a % 2));
        let any = if a < 128 { DEFAULT_TENANT } else { other };
        let name = format!("tenant {other}");

        match kind % 16 {
            0 | 1 => Command::CreateTenant(CreateTenant {
                tenant: other,
                name,
                limits: Default::default(),
                max_accounts: None,
            }),
            2 => Command::DeleteTenant(DeleteTenant {
                tenant: other,
                name: model.tenants.get(&other).map_or(name, |known| known.name.clone()),
            }),
            3 | 4 => Command::Erase(Erase::Begin(other)),
            5 | 6 => {
                let key = if b < 128 {
                    PLANS.named(any, ONLY)
                } else {
                    DAYS.named(other, &day_name(Day::of(START)))
                };
                Command::Erase(Erase::Keys(other, vec![key]))
            }
            7 if b < 40 => Command::RecordUsage(RecordUsage {
                tenants: vec![(any, 1); 1001],
            }),
            7 => Command::RecordUsage(RecordUsage {
                tenants: vec![(any, c.into()), (other, d.into())],
            }),
            8 => self.submit(seed, model),
            9 => Command::CreateDomain(CreateDomain {
                tenant: DEFAULT_TENANT,
                name: domain(c % 3),
                catch_all: None,
            }),
            10 => self.account(any, address(c % 4, 1), 6),
            _ => Command::SetPlan(Box::new(SetPlan {
                tenant: any,
                before: model
                    .plans
                    .get(&any)
                    .filter(|_| b < 220)
                    .cloned()
                    .unwrap_or_default(),
                after: plan(any, seed),
            })),
        }
    }
}

/// The default tenant mostly stays active, because most other commands need it.
fn plan(tenant: TenantId, [_, _, _, c, d, e]: Seed) -> TenantPlan {
    let limits = [
        (Resource::Accounts, 3),
        (Resource::Domains, 2),
        (Resource::Size, 150_000),
        (Resource::Messages, 12),
        (Resource::Sent, 2),
    ];
    let chosen = limits.into_iter().zip(0..).filter(|(_, bit)| c >> bit & 1 == 1);
    TenantPlan {
        limits: chosen.map(|(limit, _)| limit).collect(),
        standing: match d % 12 {
            0 => Status::Restricted,
            1 => Status::Suspended { refuses_mail: true },
            _ => Status::Active,
        },
        deleted: (tenant != DEFAULT_TENANT && e > 60).then_some(START),
        ..TenantPlan::default()
    }
}
