//! The quotas that Exim enforces itself when it writes into a mailbox. Dovecot need not know them.

use super::{Exim, addresses::Accounts, candidates::Domain, options::size, routing::Effect};
use crate::{
    mta::OUTSIDER,
    plan::{Plan, Verdict},
    step::Step,
};

/// The options of a transport that limit the bytes and the number of messages.
const LIMITS: [&str; 2] = ["quota", "quota_filecount"];

impl Exim {
    pub(super) fn plan_quotas(
        &self,
        plan: &mut Plan,
        domains: &[&Domain],
        accounts: &Accounts,
    ) -> anyhow::Result<()> {
        let mut limited = Vec::new();
        let mut options = Vec::new();
        for (address, deliveries) in domains.iter().flat_map(|domain| &domain.trace.deliveries) {
            let own = deliveries.iter().find(|delivery| {
                matches!(self.effect(delivery), Effect::Reaches(mailbox) if accounts.owner(&mailbox) == Some(address))
            });
            if let Some(delivery) = own
                && let Some(transport) = self.transports.get(&delivery.transport)
                && LIMITS.iter().any(|limit| transport.has(limit))
            {
                let variables = self.variables(delivery);
                options.extend(LIMITS.map(|limit| variables.write_into(transport.get(limit))));
                limited.push(address);
            }
        }

        let values = self.expand(&options, OUTSIDER)?;
        for (address, values) in limited.into_iter().zip(values.as_chunks::<2>().0) {
            match values {
                [Ok(bytes), Ok(messages)] => plan_quota(plan, address, limit(bytes), limit(messages)),
                [Err(reason), _] | [_, Err(reason)] => {
                    let detail = format!(
                        "the quota of {address} ends, because it cannot be read ({reason}); use account limit"
                    );
                    plan.impossible(format!("quota:{address}"), detail);
                }
            }
        }
        Ok(())
    }
}

/// Parses a quota option. A value may have options after a slash. Exim takes 0 and a bare unit for no limit.
fn limit(value: &str) -> Option<u64> {
    size(value.split('/').next()?).filter(|limit| *limit > 0)
}

/// Plans an account's quota from Exim's limits. If Dovecot has a quota too, the lower one applies, because it has refused mail first.
fn plan_quota(plan: &mut Plan, address: &str, bytes: Option<u64>, messages: Option<u64>) {
    let lower = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).min();
    let of_dovecot = plan.steps.iter_mut().find_map(|(item, step)| match step {
        Step::Quota {
            address: other,
            bytes,
            messages,
        } if other == address => Some((*item, bytes, messages)),
        _ => None,
    });

    if let Some((item, known_bytes, known_messages)) = of_dovecot {
        let limits = (lower(bytes, *known_bytes), lower(messages, *known_messages));
        if limits != (*known_bytes, *known_messages) {
            (*known_bytes, *known_messages) = limits;
            plan.amend(
                item,
                Verdict::Changed,
                "its quota is that of Exim, which is lower than that of Dovecot",
            );
        }
    } else if bytes.or(messages).is_some() {
        let item = plan.kept(format!("quota:{address}"), "the quota that Exim has enforced");
        let address = address.to_owned();
        plan.step(
            item,
            Step::Quota {
                address,
                bytes,
                messages,
            },
        );
    }
}
