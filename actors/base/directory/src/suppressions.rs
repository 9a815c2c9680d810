//! The suppression list of a tenant: addresses on other servers to which the tenant's users cannot send for a while. An address is
//! suppressed after a hard bounce, or after its owner has complained about spam.
//!
//! Automatic entries expire, because servers and people make mistakes. Mail that an alias forwards is never suppressed, because
//! nobody would notice that it is missing.

use std::time::Duration;

use message::{address::EmailAddress, dsn::EnhancedCode, id::TenantId, time::Timestamp};
use operation_schema::{Page, Problem, Spec, Time, words::quoted};
use runtime::{
    admin::{AdminContext, Arg, Call, Changed, DEFAULT_TENANT, Notes, Operation},
    node::Node,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Command, Save},
    key::outbound::SUPPRESSIONS,
    read::outbound::{saved, saved_after},
    record::{
        outbound::Suppression,
        reason::{Reason, ReasonKind},
        spool::MAX_FACT_OCTETS,
    },
};

use super::{
    argument,
    tenants::{find, listed, option},
};

/// How long an address is suppressed after its first hard bounce. The time is short, because servers make mistakes.
const FIRST_BOUNCE_DURATION: Duration = Duration::from_secs(24 * 60 * 60);
/// How long an address is suppressed after a repeated hard bounce, or after a complaint.
const REPEAT_OR_COMPLAINT_DURATION: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// How many entries `suppression list` shows by default. [`MAX_LISTED_ENTRIES`] is the most that it shows.
const DEFAULT_LISTED_ENTRIES: u64 = 100;
const MAX_LISTED_ENTRIES: u64 = 10_000;

/// Whether an enhanced status code is a hard bounce: the address does not exist or is disabled. RFC 3463 §3.2, §3.3, RFC 7505 §4.2
pub const fn is_for_good(status: EnhancedCode) -> bool {
    matches!(
        (status.class, status.subject, status.detail),
        (5, 1, 1 | 2 | 3 | 6 | 10) | (5, 2, 1)
    )
}

async fn read_entry(node: &Node, tenant: TenantId, address: &EmailAddress) -> Option<Suppression> {
    let name = address.lookup_key();
    let read = node.read(move |store| saved(&store.snapshot(), &SUPPRESSIONS, tenant, &name));
    match read.await.ok()? {
        Ok(found) => found,
        Err(error) => {
            tracing::error!(target: "angarium::directory", %address, why = %error, "cannot read the suppression list");
            None
        }
    }
}

/// The suppression entry that keeps a tenant's users from sending to an address now, if there is one.
pub async fn suppression(node: &Node, tenant: TenantId, address: &EmailAddress) -> Option<Suppression> {
    let now = node.clock.steady();
    read_entry(node, tenant, address)
        .await
        .filter(|entry| entry.holds(now))
}

/// The text of the refusal that a user gets for mail to a suppressed address.
pub fn refusal(address: &EmailAddress, entry: &Suppression) -> String {
    let end = entry
        .until
        .map_or_else(String::new, |until| format!(" until {until}"));
    format!(
        "Mail to {address} is not accepted{end}; an administrator can change that with: suppression delete {}. Reason: {}",
        argument(address),
        entry.why
    )
}

/// Suppresses an address after a hard bounce or a complaint. An existing entry that lasts at least as long is kept.
pub async fn suppress(node: &Node, tenant: TenantId, address: &EmailAddress, reason: Reason) {
    let before = read_entry(node, tenant, address).await;
    let now = node.clock.steady();

    // A bounce counts as repeated only after an earlier suppression has expired. Mail that was already on its way does not count.
    let is_repeated = before
        .as_ref()
        .is_some_and(|before| before.until.is_some_and(|end| end <= now));
    let is_first_refusal = reason.kind == ReasonKind::Refused && !is_repeated;
    let term = if is_first_refusal {
        FIRST_BOUNCE_DURATION
    } else {
        REPEAT_OR_COMPLAINT_DURATION
    };
    let until = now + term;
    if before.is_some_and(|before| before.holds(now) && before.until.is_none_or(|end| end >= until)) {
        return;
    }

    tracing::info!(target: "angarium::queue", %address, %until, why = %reason, "suppressed");
    let entry = Suppression {
        since: now,
        until: Some(until),
        why: reason,
    };
    if let Err(error) = save_entry(node, tenant, address, &entry).await {
        tracing::warn!(target: "angarium::queue", %address, why = error.message, "cannot record a suppression");
    }
}

async fn save_entry(
    node: &Node,
    tenant: TenantId,
    address: &EmailAddress,
    entry: &Suppression,
) -> Result<(), Problem> {
    let save = Save::new(&SUPPRESSIONS, tenant, &address.lookup_key(), entry)
        .map_err(|error| Problem::failed(error.to_string()))?;
    node.propose(Command::Save(save)).await?;
    Ok(())
}

/// List the addresses to which users cannot write, because they were refused or have complained
#[derive(Deserialize, JsonSchema)]
pub struct SuppressionList {
    /// Only of this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
    /// Only this address
    address: Option<Arg<EmailAddress>>,
    /// Number of addresses (default: 100)
    limit: Option<u64>,
}

/// A suppressed address.
#[derive(Serialize, JsonSchema)]
pub struct SuppressionRow {
    address: String,
    since: Time,
    /// When the suppression ends; null if it does not end by itself.
    until: Option<Time>,
    reason: String,
    /// The name of the tenant; null if the server has only one tenant.
    tenant: Option<String>,
}

impl Operation for SuppressionList {
    const SPEC: Spec = Spec::read("suppression list");
    type Answer = Page<SuppressionRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let limit = self
            .limit
            .unwrap_or(DEFAULT_LISTED_ENTRIES)
            .clamp(1, MAX_LISTED_ENTRIES) as usize;
        let now = context.clock.steady();
        let wanted = self.address.map(|address| address.lookup_key());
        let is_wanted = move |name: &String| wanted.as_ref().is_none_or(|wanted| wanted == name);
        let items = context
            .read(move |store| {
                let view = store.snapshot();
                let mut rows = Vec::new();
                for (tenant, shown) in listed(&view, self.tenant.as_deref())? {
                    for row in saved_after(&view, &SUPPRESSIONS, tenant, None) {
                        if rows.len() == limit {
                            return Ok(rows);
                        }
                        let (address, entry) = row?;
                        if entry.holds(now) && is_wanted(&address) {
                            rows.push(SuppressionRow {
                                address,
                                since: entry.since.into(),
                                until: entry.until.map(Into::into),
                                reason: entry.why.text,
                                tenant: shown.clone(),
                            });
                        }
                    }
                }
                Ok::<_, Problem>(rows)
            })
            .await?;
        Ok(Page { items, next: None })
    }
}

/// Refuse mail from users to an address on another server
#[derive(Deserialize, JsonSchema)]
pub struct SuppressionAdd {
    /// The address
    address: Arg<EmailAddress>,
    /// How long, such as 12h or 7d; without end unless given
    r#for: Option<Arg<Duration>>,
    /// The tenant whose users cannot write to it (default: the tenant named default)
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for SuppressionAdd {
    const SPEC: Spec = Spec::change("suppression add", "suppression delete");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let address = self.address.0;
        let now = context.clock.steady();
        let tenant = match &self.tenant {
            Some(name) => find(context, name).await?.id,
            None => context.store.tenant().unwrap_or(DEFAULT_TENANT),
        };

        let option = option(context, tenant).await?;
        let before = suppression(context, tenant, &address).await;
        let undo = match before {
            Some(before) => command_line_to_recreate(&address, &before, now) + &option,
            None => format!("suppression delete {}{option}", argument(&address)),
        };

        let mut reason = call
            .reason
            .clone()
            .unwrap_or_else(|| "by an administrator".to_owned());
        reason.truncate(reason.floor_char_boundary(MAX_FACT_OCTETS));
        let entry = Suppression {
            since: now,
            until: self.r#for.map(|term| now + term.0),
            why: Reason::new(ReasonKind::Operator, reason),
        };

        let change = call.change(format!("refuse mail to {address}")).undone_by(undo);
        let work_context = context.clone();
        let work = async move {
            save_entry(&work_context, tenant, &address, &entry).await?;
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// Let users write again to an address that was suppressed
#[derive(Deserialize, JsonSchema)]
pub struct SuppressionDelete {
    /// The address
    address: Arg<EmailAddress>,
    /// Only for this tenant
    #[schemars(extend("format" = "tenant"))]
    tenant: Option<String>,
}

impl Operation for SuppressionDelete {
    const SPEC: Spec = Spec::change("suppression delete", "suppression add");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let address = self.address.0;
        let now = context.clock.steady();
        let tenants = context
            .read(move |store| listed(&store.snapshot(), self.tenant.as_deref()))
            .await?;

        let mut found = Vec::new();
        let mut undo = String::new();
        for (tenant, _) in tenants {
            if let Some(entry) = suppression(context, tenant, &address).await {
                undo = command_line_to_recreate(&address, &entry, now) + &option(context, tenant).await?;
                found.push(tenant);
            }
        }

        let mut change = call
            .change(format!("accept mail to {address} again"))
            .touching(found.len());
        match *found {
            [] => return Err(Problem::not_found(format!("{address} is not suppressed"))),
            [_] => change = change.undone_by(undo),
            _ => {}
        }

        let work_context = context.clone();
        let work = async move {
            for tenant in found {
                let delete = Save::delete(&SUPPRESSIONS, tenant, &address.lookup_key());
                work_context.propose(Command::Save(delete)).await?;
            }
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// The command line that recreates a suppression entry for the rest of its time.
fn command_line_to_recreate(address: &EmailAddress, entry: &Suppression, now: Timestamp) -> String {
    let term = entry.until.map_or_else(String::new, |until| {
        let rest = Duration::from_secs(until.since(now).as_secs().max(1));
        format!(" --for {}", config::print_duration(rest))
    });
    format!(
        "suppression add {}{term} --reason {}",
        argument(address),
        quoted(&entry.why.text)
    )
}

#[cfg(test)]
mod tests {
    use fixture::Fixture;

    use super::*;

    #[test]
    fn addresses_and_replies_are_quoted_in_commands() {
        let entry = Suppression {
            since: Timestamp::EPOCH,
            until: None,
            why: Reason::new(ReasonKind::Refused, "550 $(id)"),
        };
        let address = "a`id`@far.test".parse().unwrap();
        assert_eq!(
            command_line_to_recreate(&address, &entry, Timestamp::EPOCH),
            "suppression add 'a`id`@far.test' --reason '550 $(id)'"
        );
        assert!(refusal(&address, &entry).contains("suppression delete 'a`id`@far.test'"));
    }

    #[tokio::test]
    async fn a_repeated_refusal_lasts_longer() {
        let fixture = Fixture::new().await;
        let address = EmailAddress::parse(b"gone@far.test").unwrap();
        let term = async |kind| {
            let reason = Reason::new(kind, "550 5.1.1");
            suppress(&fixture.node, DEFAULT_TENANT, &address, reason).await;
            let entry = suppression(&fixture.node, DEFAULT_TENANT, &address)
                .await
                .unwrap();
            entry.until.unwrap().since(entry.since)
        };
        assert_eq!(term(ReasonKind::Refused).await, FIRST_BOUNCE_DURATION);
        // A bounce of a message that was already on its way does not count as a repeated bounce.
        assert_eq!(term(ReasonKind::Refused).await, FIRST_BOUNCE_DURATION);
        let ended = Suppression {
            since: Timestamp::EPOCH,
            until: Some(Timestamp::from_secs(1)),
            why: Reason::default(),
        };
        save_entry(&fixture.node, DEFAULT_TENANT, &address, &ended)
            .await
            .unwrap();
        assert!(
            suppression(&fixture.node, DEFAULT_TENANT, &address)
                .await
                .is_none()
        );
        assert_eq!(term(ReasonKind::Refused).await, REPEAT_OR_COMPLAINT_DURATION);
    }
}
