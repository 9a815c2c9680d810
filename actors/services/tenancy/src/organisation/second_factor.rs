//! Operations that require a second factor of a tenant's people, exempt accounts, and list who lacks one.

use std::{collections::BTreeSet, time::Duration};

use config::print_duration;
use directory::{DirectorySnapshot, accounts, argument, current_snapshot, snapshot::AccountSet};
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::{Problem, Scope, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{key::organisation::FACTOR_RULES, record::organisation::FactorRule};

use super::check_available;
use crate::retention::{Edited, TenantChoice};

const DEFAULT_GRACE: Duration = Duration::from_hours(14 * 24);
const MAX_PERIOD: Duration = Duration::from_hours(365 * 24);
/// The most exemptions that a tenant can have, because they are all stored in one record.
const MAX_EXEMPTIONS: usize = 1000;

fn check_period(period: Duration, field: &str) -> Result<(), Problem> {
    if period > MAX_PERIOD {
        return Err(Problem::usage("the longest period is 365d").in_field(field));
    }
    Ok(())
}

/// The undo command: the command line that restores the requirement as it is before the rule is changed.
fn restoring_requirement(rule: &Edited<FactorRule>) -> String {
    if rule.after.since.is_none() {
        return format!("second-factor lift{}", rule.option);
    }
    let grace = print_duration(rule.after.grace);
    format!("second-factor require --grace {grace}{}", rule.option)
}

/// The undo command: the command line that restores the exemption that an account has now, or its absence.
fn restoring_exemption(rule: &FactorRule, account: &accounts::FoundAccount, now: Timestamp) -> String {
    let address = argument(&account.record.address);
    match rule.exemptions.get(&account.id) {
        Some(None) => format!("second-factor exempt {address}"),
        Some(Some(end)) if now < *end => {
            format!(
                "second-factor exempt {address} --for {}s",
                end.since(now).as_secs()
            )
        }
        _ => format!("second-factor include {address}"),
    }
}

/// Require a second factor of everybody in a tenant; after the grace, a password alone only opens the page that sets one up
#[derive(Deserialize, JsonSchema)]
pub struct FactorRequire {
    /// The time to set one up, from when the rule was made or a later account is added (default: as it is, or 14d)
    grace: Option<Arg<Duration>>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for FactorRequire {
    const SPEC: Spec = Spec::change("second-factor require", "second-factor lift");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let tenant = self.tenant.find(context).await?;
        check_available(context, tenant).await?;
        let mut rule = Edited::read(context, tenant, &FACTOR_RULES).await?;
        let undo = restoring_requirement(&rule);

        if let Some(Arg(grace)) = self.grace {
            check_period(grace, "grace")?;
            if rule.after.since.is_some() && grace > rule.after.grace {
                require_power_over_passwords(call)?;
            }
            rule.after.grace = grace;
        } else if rule.after.since.is_none() {
            rule.after.grace = DEFAULT_GRACE;
        }

        // While the clock is in doubt, a deadline that counts from the earlier of the two possible times could lock everybody out at
        // once. One that counts from the later time could come years late.
        if rule.after.since.is_none() && context.clock.doubt().is_some() {
            return Err(Problem::failed(
                "the deadline cannot be set, because the system's clock has jumped; correct the clock, or run `clock accept` if it is right",
            ));
        }

        // A script that repeats this command every night must not put off the deadline. A start in the future is a clock's fault.
        let now = context.clock.latest();
        let since = rule.after.since.map_or(now, |since| since.min(now));
        rule.after.since = Some(since);

        let deadline = (since + rule.after.grace).rfc3339();
        let change = call
            .change(format!("require a second factor from {deadline}"))
            .with("deadline", deadline);
        rule.save(change.undone_by(undo)).await
    }
}

/// Requires the scope for changing passwords, because whoever weakens the rule lets a password alone log in again.
fn require_power_over_passwords(call: &Call) -> Result<(), Problem> {
    if !call.caller.scopes.has(Scope::PasswordsWrite) {
        return Err(Problem::not_allowed(
            "this weakens the rule about second factors, so it needs the scope passwords:write, too",
        ));
    }
    Ok(())
}

/// Stop requiring a second factor; people keep those that they have
#[derive(Deserialize, JsonSchema)]
pub struct FactorLift {
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for FactorLift {
    const SPEC: Spec = Spec::change("second-factor lift", "second-factor require");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_power_over_passwords(call)?;
        let tenant = self.tenant.find(context).await?;
        let mut rule = Edited::read(context, tenant, &FACTOR_RULES).await?;
        let undo = restoring_requirement(&rule);
        if rule.after.since.take().is_none() {
            return Err(Problem::failed("a second factor is not required"));
        }

        rule.save(call.change("stop requiring a second factor").undone_by(undo))
            .await
    }
}

/// Let an account do without the required second factor, such as that of a printer, or of somebody who has lost a phone
#[derive(Deserialize, JsonSchema)]
pub struct FactorExempt {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// For how long, such as 3d (default: without an end)
    #[serde(rename = "for")]
    period: Option<Arg<Duration>>,
}

impl Operation for FactorExempt {
    const SPEC: Spec = Spec::change("second-factor exempt", "second-factor include");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = accounts::find(context, &self.address).await?;
        let address = &account.record.address;
        require_power_over_passwords(call)?;
        directory::require_level(context, directory::SELF_SERVICE_FORMAT_LEVEL).await?;
        let snapshot = current_snapshot(context).await?;
        if snapshot.group(account.id).is_some() {
            return Err(Problem::failed(format!(
                "{address} is a group; its members log in as themselves"
            )));
        }

        let now = context.clock.timestamp();
        let mut what = format!("exempt {address} from the required second factor");
        let mut end = None;
        if let Some(Arg(period)) = self.period {
            check_period(period, "for")?;
            end = Some(now + period);
            what = format!("{what} until {}", (now + period).rfc3339());
        }

        let mut rule = Edited::read(context, account.tenant, &FACTOR_RULES).await?;
        let undo = restoring_exemption(&rule.after, &account, now);
        let exemptions = &mut rule.after.exemptions;
        exemptions.retain(|id, end| snapshot.tenant(*id).is_some() && end.is_none_or(|end| now < end));
        exemptions.insert(account.id, end);
        if exemptions.len() > MAX_EXEMPTIONS {
            return Err(Problem::failed(format!(
                "a tenant can exempt {MAX_EXEMPTIONS} accounts"
            )));
        }

        let change = call
            .change(what)
            .with("until", end.map(message::Timestamp::rfc3339));
        rule.save(change.undone_by(undo)).await
    }
}

/// End the exemption of an account from the required second factor
#[derive(Deserialize, JsonSchema)]
pub struct FactorInclude {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for FactorInclude {
    const SPEC: Spec = Spec::change("second-factor include", "second-factor exempt");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let account = accounts::find(context, &self.address).await?;
        let address = &account.record.address;
        let mut rule = Edited::read(context, account.tenant, &FACTOR_RULES).await?;
        let undo = restoring_exemption(&rule.after, &account, context.clock.timestamp());
        if rule.after.exemptions.remove(&account.id).is_none() {
            return Err(Problem::failed(format!("{address} is not exempt")));
        }

        let change = call.change(format!(
            "end the exemption of {address} from the required second factor"
        ));
        rule.save(change.undone_by(undo)).await
    }
}

/// Show whether a tenant requires a second factor, and how many people lack one
#[derive(Deserialize, JsonSchema)]
pub struct FactorShow {
    #[serde(flatten)]
    tenant: TenantChoice,
}

/// The rule of a tenant about second factors.
#[derive(Serialize, JsonSchema)]
pub struct FactorRuleDetails {
    required: bool,
    grace: Option<String>,
    /// When the grace ends for the accounts that are older than the rule.
    deadline: Option<Time>,
    /// Accounts with a password and without a second factor, unless they are exempt or suspended.
    lacking: usize,
    /// The accounts without a second factor whose grace period has ended.
    overdue: usize,
    exempt: usize,
}

impl Operation for FactorShow {
    const SPEC: Spec = Spec::read("second-factor show");
    type Answer = FactorRuleDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<FactorRuleDetails, Problem> {
        let tenant = self.tenant.find(context).await?;
        let rule = Edited::read(context, tenant, &FACTOR_RULES).await?.after;
        let snapshot = current_snapshot(context).await?;
        snapshot.require_loaded(tenant)?;
        let counts = snapshot.factor_counts(tenant, context.clock.timestamp());

        Ok(FactorRuleDetails {
            required: rule.since.is_some(),
            grace: rule.since.map(|_| print_duration(rule.grace)),
            deadline: rule.since.map(|since| Time(since + rule.grace)),
            lacking: counts.lacking,
            overdue: counts.overdue,
            exempt: counts.exempt,
        })
    }
}

/// List who has a password and no second factor, and who is exempt; suspended accounts are left out
#[derive(Deserialize, JsonSchema)]
pub struct FactorList {
    #[serde(flatten)]
    tenant: TenantChoice,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum FactorState {
    NotRequired,
    InGrace,
    Overdue,
    Exempt,
}

/// An account that lacks a second factor, or is exempt.
#[derive(Serialize, JsonSchema)]
pub struct FactorRow {
    address: String,
    name: Option<String>,
    state: FactorState,
    /// From when the password alone is not enough.
    deadline: Option<Time>,
}

impl Operation for FactorList {
    const SPEC: Spec = Spec::read("second-factor list");
    type Answer = Vec<FactorRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Vec<FactorRow>, Problem> {
        rows(context, self.tenant.find(context).await?).await
    }
}

async fn rows(context: &AdminContext, tenant: TenantId) -> Result<Vec<FactorRow>, Problem> {
    let snapshot = current_snapshot(context).await?;
    let now = context.clock.timestamp();

    // Build the list on a thread of the read pool, because the server may have many accounts.
    let listing = context.read(move |_| {
        let mut accounts =
            BTreeSet::from_iter(snapshot.accounts_in(tenant, AccountSet::WithoutSecondFactor, 0));
        if let Some(rule) = snapshot.factor_rule(tenant) {
            accounts.extend(rule.exemptions.keys().copied());
        }

        let mut rows = Vec::from_iter(
            accounts
                .into_iter()
                .filter_map(|account| row(&snapshot, tenant, account, now)),
        );
        rows.sort_unstable_by(|one, other| one.address.cmp(&other.address));
        Ok::<_, Problem>(rows)
    });
    listing.await
}

fn row(
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
    account: AccountId,
    now: Timestamp,
) -> Option<FactorRow> {
    let is_exempt = snapshot
        .factor_rule(tenant)
        .is_some_and(|rule| rule.exempts(account, now));
    if snapshot.is_suspended(account) || !(is_exempt || snapshot.lacks_second_factor(account)) {
        return None;
    }

    let deadline = snapshot.factor_deadline(account);
    let state = match deadline {
        _ if is_exempt => FactorState::Exempt,
        None => FactorState::NotRequired,
        Some(deadline) if now < deadline => FactorState::InGrace,
        Some(_) => FactorState::Overdue,
    };
    Some(FactorRow {
        address: snapshot.address(account)?.shown().to_string(),
        name: snapshot.name(account).map(str::to_owned),
        state,
        deadline: deadline.map(Time),
    })
}
