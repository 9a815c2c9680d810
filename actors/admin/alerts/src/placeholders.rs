//! Finds accounts whose password is a placeholder such as `****`, which an import of an earlier version may have set.
//!
//! Hashing is slow, so each password is examined only once after the start: a few while `today` waits, and the others in the background.

use std::{
    collections::HashMap,
    pin::pin,
    time::{Duration, Instant},
};

use auth::{PasswordHash, Secret, placeholder::COMMON};
use directory::{Directory, DirectorySnapshot, argument};
use message::{AccountId, TenantId};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use supervision::{blocking, catching, report_panic};
use tokio::time::sleep;

use crate::{AttentionKind, AttentionList, DailyReport, counted, routine::RoutineChecks, tenant::BUDGET};

/// How many passwords are examined while the caller waits.
const AT_ONCE: usize = 16;

pub(crate) const INTERVAL: Duration = Duration::from_mins(1);

/// The pause after each password is this many times as long as its hashes took.
const REST_FACTOR: u32 = 10;

/// What is known about the passwords of all accounts.
#[derive(Default)]
pub(crate) struct Passwords {
    /// The hash that each account had when it was examined.
    examined: HashMap<AccountId, PasswordHash>,
    /// The examined hashes that were made from a placeholder.
    placeholders: HashMap<AccountId, PasswordHash>,
    /// How many passwords of each tenant the latest round has still to examine.
    remaining: HashMap<TenantId, usize>,
}

/// An account's password hash, if this server has computed it. A hash that was imported as such was not made from a placeholder, and
/// may be very slow to check.
fn own_hash(snapshot: &DirectorySnapshot, account: AccountId) -> Option<&PasswordHash> {
    snapshot
        .credentials(account)?
        .password
        .as_ref()
        .filter(|hash| !hash.is_imported())
}

impl RoutineChecks {
    /// The accounts of a tenant whose passwords have not been examined yet. This looks at all its accounts.
    fn unexamined(&self, snapshot: &DirectorySnapshot, tenant: TenantId) -> Vec<AccountId> {
        let mut found = Vec::new();
        for account in snapshot.accounts_of(tenant) {
            if let Some(hash) = own_hash(snapshot, account)
                && self.results().passwords.examined.get(&account) != Some(hash)
            {
                found.push(account);
            }
        }
        found
    }

    /// Examines a few passwords, and returns how many are left. For large tenants that is known from the latest round. Blocks.
    fn examine_some(&self, snapshot: &DirectorySnapshot, only: Option<TenantId>) -> usize {
        let mut budget = BUDGET;
        let mut unexamined = Vec::new();
        let mut left = 0;
        for &tenant in snapshot.tenants().keys() {
            if only.is_some_and(|only| only != tenant) {
                continue;
            }
            let accounts = snapshot.account_count(tenant);
            if accounts < budget {
                budget -= accounts;
                unexamined.extend(self.unexamined(snapshot, tenant));
            } else {
                left += self
                    .results()
                    .passwords
                    .remaining
                    .get(&tenant)
                    .copied()
                    .unwrap_or(accounts);
            }
        }

        for account in unexamined.iter().take(AT_ONCE) {
            self.examine_password(snapshot, *account);
        }
        left + unexamined.len().saturating_sub(AT_ONCE)
    }

    fn with_placeholder(&self, snapshot: &DirectorySnapshot, only: Option<TenantId>) -> Vec<AccountId> {
        let mut found = Vec::new();
        for (account, hash) in &self.results().passwords.placeholders {
            if own_hash(snapshot, *account) == Some(hash)
                && (only.is_none() || snapshot.tenant(*account) == only)
            {
                found.push(*account);
            }
        }
        found.sort_unstable();
        found
    }

    /// Forgets deleted accounts, and returns the accounts that a round has to examine. Blocks.
    fn begin_round(&self, snapshot: &DirectorySnapshot) -> Vec<(TenantId, Vec<AccountId>)> {
        let tenants = snapshot
            .tenants()
            .keys()
            .filter(|tenant| snapshot.is_loaded(**tenant));
        let round = Vec::from_iter(tenants.map(|tenant| (*tenant, self.unexamined(snapshot, *tenant))));

        let passwords = &mut self.results().passwords;
        passwords
            .examined
            .retain(|account, _| snapshot.tenant(*account).is_some());
        passwords
            .placeholders
            .retain(|account, _| snapshot.tenant(*account).is_some());
        passwords.remaining = round
            .iter()
            .map(|(tenant, accounts)| (*tenant, accounts.len()))
            .collect();
        round
    }

    /// Tests whether an account's password is a placeholder, and remembers the result. Blocks.
    fn examine_password(&self, snapshot: &DirectorySnapshot, account: AccountId) {
        let Some(credentials) = snapshot.credentials(account) else {
            return;
        };
        let Some(hash) = credentials.password.clone() else {
            return;
        };

        let mut candidates = COMMON.into_iter().map(Secret::new);
        let is_placeholder = match &credentials.scram {
            Some(verifier) => candidates.any(|it| verifier.is_of(&it)),
            // Try only the first two placeholders, because an Argon2 hash costs far more to verify.
            None => candidates.take(2).any(|it| hash.verify(&it)),
        };

        let passwords = &mut self.results().passwords;
        if is_placeholder {
            passwords.placeholders.insert(account, hash.clone());
        }
        passwords.examined.insert(account, hash);
    }
}

/// Adds the accounts with a placeholder as their password to the report. Blocks.
pub(crate) fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let checks = context.service::<RoutineChecks>()?;
    let snapshot = context.service::<Directory>()?.snapshot();

    let unexamined = checks.examine_some(&snapshot, context.store.tenant());
    for account in checks.with_placeholder(&snapshot, context.store.tenant()) {
        let Some(address) = snapshot.address(account) else {
            continue;
        };
        let problem = AttentionKind::Password.problem(
            format!("{address} has a placeholder as its password"),
            "An import has probably set this password, and anybody can guess it.",
            &format!("account secure {}", argument(address)),
        );

        let mut found = AttentionList::default();
        found.add(
            problem
                .about(&address.to_string())
                .shown_by("today")
                .error_if(true),
        );
        let tenant = snapshot
            .tenant(account)
            .and_then(|it| snapshot.tenants().get(&it));
        report.found.merge(found, tenant.map(|it| it.name.as_str()));
    }

    if unexamined > 0 {
        let passwords = counted(unexamined, "password is", "passwords are");
        report.check(
            "Placeholders",
            format!("{passwords} not checked yet"),
            None,
            &[AttentionKind::Password],
        );
        report.unchecked.push(AttentionKind::Password);
        report.add_gap("Placeholders", crate::NOT_YET);
    }
    Ok(())
}

pub(crate) async fn round((checks, context): (RoutineChecks, AdminContext)) {
    if let Err(error) = examine_all(&checks, &context, REST_FACTOR).await {
        tracing::warn!(target: "angarium::admin", %error, "cannot look for placeholders among the passwords");
    }
}

pub(crate) async fn examine_all(
    checks: &RoutineChecks,
    context: &AdminContext,
    rest_factor: u32,
) -> Result<(), Problem> {
    let directory = context.service::<Directory>()?;
    let snapshot = directory.snapshot();
    let shared = checks.clone();
    let round = blocking(move || shared.begin_round(&snapshot)).await;

    for (tenant, mut accounts) in round {
        while let Some(account) = accounts.pop() {
            let started = Instant::now();
            let snapshot = directory.snapshot();
            let shared = checks.clone();

            // If one account's hash crashed the actor every minute, the checks with longer intervals would never run.
            let examination = pin!(blocking(move || shared.examine_password(&snapshot, account)));
            if let Err(panic) = catching(examination).await {
                report_panic("password check", panic);
            }

            checks
                .results()
                .passwords
                .remaining
                .insert(tenant, accounts.len());
            sleep(started.elapsed() * rest_factor).await;
        }
    }
    Ok(())
}
