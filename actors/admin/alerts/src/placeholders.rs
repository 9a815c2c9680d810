//! Finds accounts whose password is a placeholder such as `****`, which an import of an earlier version may have set.
//!
//! Hashing is slow, so each password is examined only once after the start: a few while `today` waits, and the others in the background.

use std::time::{Duration, Instant};

use auth::{PasswordHash, Secret, placeholder::COMMON};
use directory::{Directory, DirectorySnapshot, argument};
use message::{AccountId, TenantId};
use operation_schema::Problem;
use runtime::admin::AdminContext;
use tokio::{task::spawn_blocking, time::sleep};

use crate::{AttentionKind, AttentionList, DailyReport, counted, routine::RoutineChecks};

/// Passwords that are examined while the caller waits.
const AT_ONCE: usize = 16;

const INTERVAL: Duration = Duration::from_mins(1);

/// The pause after each password is so many times as long as its hashes took.
const REST_FACTOR: u32 = 10;

/// A password that was examined.
pub(crate) struct Examined {
    hash: PasswordHash,
    is_placeholder: bool,
}

/// The accounts that have a placeholder, and those that are not examined yet.
#[derive(Default)]
struct Known {
    with_placeholder: Vec<AccountId>,
    unexamined: Vec<AccountId>,
}

impl RoutineChecks {
    fn known_passwords(&self, snapshot: &DirectorySnapshot, tenant: Option<TenantId>) -> Known {
        let results = self.results();
        let mut known = Known::default();
        for account in snapshot
            .account_ids()
            .filter(|it| tenant.is_none() || snapshot.tenant(*it) == tenant)
        {
            // A hash that was imported as such was not made from a placeholder, and may be very slow to check.
            let hash = snapshot.credentials(account).and_then(|it| it.password.as_ref());
            let Some(hash) = hash.filter(|hash| !hash.is_imported()) else {
                continue;
            };

            match results.passwords.get(&account).filter(|it| it.hash == *hash) {
                None => known.unexamined.push(account),
                Some(examined) if examined.is_placeholder => known.with_placeholder.push(account),
                Some(_) => {}
            }
        }
        known
    }

    /// Blocks.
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
            // Argon2 costs far more.
            None => candidates.take(2).any(|it| hash.verify(&it)),
        };
        self.results()
            .passwords
            .insert(account, Examined { hash, is_placeholder });
    }
}

/// Blocks.
pub(crate) fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let checks = context.service::<RoutineChecks>()?;
    let snapshot = context.service::<Directory>()?.snapshot();

    let mut known = checks.known_passwords(&snapshot, context.store.tenant());
    if !known.unexamined.is_empty() {
        for account in known.unexamined.into_iter().take(AT_ONCE) {
            checks.examine_password(&snapshot, account);
        }
        known = checks.known_passwords(&snapshot, context.store.tenant());
    }

    known.with_placeholder.sort_unstable();
    for account in known.with_placeholder {
        let Some(address) = snapshot.address(account) else {
            continue;
        };
        let problem = AttentionKind::Password.problem(
            format!("{address} has a placeholder as its password"),
            "An import has probably set it, and anybody can guess it.",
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

    if !known.unexamined.is_empty() {
        let passwords = counted(known.unexamined.len(), "password is", "passwords are");
        report.check(
            "Placeholders",
            format!("{passwords} not checked yet"),
            None,
            &[AttentionKind::Password],
        );
        report.unchecked.push(AttentionKind::Password);
    }
    Ok(())
}

pub(crate) async fn rounds((checks, context): (RoutineChecks, AdminContext)) {
    loop {
        sleep(INTERVAL).await;
        if let Err(error) = examine_all(&checks, &context, REST_FACTOR).await {
            tracing::warn!(target: "angarium::admin", %error, "cannot look for placeholders among the passwords");
        }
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
    let known = spawn_blocking(move || {
        shared
            .results()
            .passwords
            .retain(|account, _| snapshot.tenant(*account).is_some());
        shared.known_passwords(&snapshot, None)
    });

    for account in known.await?.unexamined {
        let started = Instant::now();
        let snapshot = directory.snapshot();
        let shared = checks.clone();
        spawn_blocking(move || shared.examine_password(&snapshot, account)).await?;
        sleep(started.elapsed() * rest_factor).await;
    }
    Ok(())
}
