//! Finds accounts whose password is a placeholder such as `****`, which an import of an earlier version may have set.
//!
//! Hashing is slow, so each password is examined only once: a few while `today` waits, and the others in the background. The
//! [`verdicts`] survive a restart.

mod verdicts;

use std::{
    collections::HashMap,
    path::Path,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use auth::{PasswordHash, ScramVerifier, Secret, placeholder::COMMON};
use directory::{Directory, DirectorySnapshot, argument};
use message::{AccountId, TenantId};
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::admin::AdminContext;
use supervision::{blocking, catching, report_panic};
use tokio::time::sleep;

use self::verdicts::{Fingerprint, Verdict, Verdicts};
use crate::{AttentionKind, AttentionList, DailyReport, counted, routine::RoutineChecks, tenant::BUDGET};

/// How many passwords are examined while the caller waits.
const AT_ONCE: usize = 16;

pub(crate) const INTERVAL: Duration = Duration::from_mins(1);

/// The pause after each password is this many times as long as its hashes took.
const REST_FACTOR: u32 = 10;

/// How many placeholders are tried on a password without a SCRAM verifier, whose Argon2 hash costs far more to verify.
const PLACEHOLDERS_FOR_ARGON2: usize = 2;

/// The stored forms of an account's password.
struct StoredPassword<'a> {
    account: AccountId,
    hash: &'a PasswordHash,
    scram: Option<&'a ScramVerifier>,
}

impl<'a> StoredPassword<'a> {
    /// Returns an account's password, if this server has computed its hash. A hash that was imported as such was not made from a
    /// placeholder, and may be very slow to check.
    fn of(snapshot: &'a DirectorySnapshot, account: AccountId) -> Option<Self> {
        let credentials = snapshot.credentials(account)?;
        Some(Self {
            account,
            hash: credentials.password.as_ref().filter(|hash| !hash.is_imported())?,
            scram: credentials.scram.as_ref(),
        })
    }

    fn placeholders_to_try(&self) -> &'static [&'static str] {
        let all: &'static [&'static str] = &COMMON;
        match self.scram {
            Some(_) => all,
            None => all.split_at(PLACEHOLDERS_FOR_ARGON2).0,
        }
    }

    fn fingerprint(&self) -> Fingerprint {
        Fingerprint::new(self.account, self.hash, self.placeholders_to_try())
    }

    /// Hashes each placeholder, and compares the result with the stored password. Blocks.
    fn test(&self) -> Verdict {
        let mut placeholders = self.placeholders_to_try().iter().copied().map(Secret::new);
        let is_placeholder = match self.scram {
            Some(verifier) => placeholders.any(|it| verifier.is_of(&it)),
            None => placeholders.any(|it| self.hash.verify(&it)),
        };

        if is_placeholder {
            Verdict::Placeholder
        } else {
            Verdict::Clean
        }
    }
}

/// What is known about the passwords of all accounts.
pub(crate) struct Passwords {
    /// Only threads that may block take this lock, because it is held while the file of verdicts is written.
    verdicts: Mutex<Verdicts>,
    /// The hashes that are known to be made from a placeholder. They let `today` name the accounts of a large tenant without a scan.
    placeholders: Mutex<HashMap<AccountId, PasswordHash>>,
    /// How many passwords of each tenant the latest round has still to examine.
    remaining: Mutex<HashMap<TenantId, usize>>,
}

/// The passwords of a tenant, divided by whether they have a verdict.
#[derive(Default)]
struct Progress {
    examined: usize,
    unexamined: Vec<AccountId>,
}

impl RoutineChecks {
    /// Returns what is known about passwords. The first call reads the saved verdicts. Blocks.
    fn passwords(&self, context: &AdminContext) -> Arc<Passwords> {
        let load = || Arc::new(Passwords::load(&context.config().server.data));
        Arc::clone(self.passwords.get_or_init(load))
    }
}

impl Passwords {
    fn load(data: &Path) -> Self {
        Self {
            verdicts: Mutex::new(Verdicts::load(data)),
            placeholders: Mutex::default(),
            remaining: Mutex::default(),
        }
    }

    /// Looks up the saved verdict of a password, and notes a placeholder for the report. Returns whether there is a verdict. Blocks.
    fn recall(&self, password: &StoredPassword<'_>) -> bool {
        let fingerprint = password.fingerprint();
        let verdict = self.verdicts.lock().get(&fingerprint);

        if verdict == Some(Verdict::Placeholder) {
            self.note_placeholder(password);
        }
        verdict.is_some()
    }

    fn note_placeholder(&self, password: &StoredPassword<'_>) {
        self.placeholders
            .lock()
            .insert(password.account, password.hash.clone());
    }

    /// Looks up the saved verdicts of all accounts of a tenant. Blocks.
    fn recall_tenant(&self, snapshot: &DirectorySnapshot, tenant: TenantId) -> Progress {
        let mut progress = Progress::default();
        for account in snapshot.accounts_of(tenant) {
            match StoredPassword::of(snapshot, account) {
                Some(password) if self.recall(&password) => progress.examined += 1,
                Some(_) => progress.unexamined.push(account),
                None => {}
            }
        }
        progress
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
                unexamined.extend(self.recall_tenant(snapshot, tenant).unexamined);
            } else {
                left += self.remaining.lock().get(&tenant).copied().unwrap_or(accounts);
            }
        }

        for account in unexamined.iter().take(AT_ONCE) {
            self.examine(snapshot, *account);
        }
        left + unexamined.len().saturating_sub(AT_ONCE)
    }

    fn with_placeholder(&self, snapshot: &DirectorySnapshot, only: Option<TenantId>) -> Vec<AccountId> {
        let mut found = Vec::new();
        for (account, hash) in self.placeholders.lock().iter() {
            if StoredPassword::of(snapshot, *account).is_some_and(|password| password.hash == hash)
                && (only.is_none() || snapshot.tenant(*account) == only)
            {
                found.push(*account);
            }
        }
        found.sort_unstable();
        found
    }

    /// Forgets deleted accounts and replaced passwords, and returns the accounts that a round has to examine. Blocks.
    fn begin_round(&self, snapshot: &DirectorySnapshot) -> Vec<(TenantId, Vec<AccountId>)> {
        let mut round = Vec::new();
        let mut examined = 0;
        for &tenant in snapshot.tenants().keys() {
            if snapshot.is_loaded(tenant) {
                let progress = self.recall_tenant(snapshot, tenant);
                examined += progress.examined;
                round.push((tenant, progress.unexamined));
            }
        }

        *self.remaining.lock() = round
            .iter()
            .map(|(tenant, accounts)| (*tenant, accounts.len()))
            .collect();
        self.placeholders
            .lock()
            .retain(|account, _| snapshot.tenant(*account).is_some());

        // While a tenant is loading or its shard is down, its verdicts look outdated, although they will be needed again.
        let mut verdicts = self.verdicts.lock();
        if snapshot.is_complete() && verdicts.has_many_outdated(examined) {
            let current = snapshot
                .account_ids()
                .filter_map(|account| StoredPassword::of(snapshot, account));
            verdicts.keep_only(current.map(|password| password.fingerprint()));
        }
        verdicts.rewrite_if_needed();
        round
    }

    /// Tests whether an account's password is a placeholder, and remembers the verdict. Blocks.
    fn examine(&self, snapshot: &DirectorySnapshot, account: AccountId) {
        let Some(password) = StoredPassword::of(snapshot, account) else {
            return;
        };
        // `today` or `check routine` may have examined the password since this round began.
        if self.recall(&password) {
            return;
        }

        let verdict = password.test();
        if verdict == Verdict::Placeholder {
            self.note_placeholder(&password);
        }
        self.verdicts.lock().insert(&password.fingerprint(), verdict);
    }
}

/// Adds the accounts with a placeholder as their password to the report. Blocks.
pub(crate) fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let passwords = context.service::<RoutineChecks>()?.passwords(context);
    let snapshot = context.service::<Directory>()?.snapshot();

    let unexamined = passwords.examine_some(&snapshot, context.store.tenant());
    for account in passwords.with_placeholder(&snapshot, context.store.tenant()) {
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
        let count = counted(unexamined, "password is", "passwords are");
        report.check(
            "Placeholders",
            format!("{count} not checked yet"),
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
    let (checks, shared_context) = (checks.clone(), context.clone());
    let passwords = blocking(move || checks.passwords(&shared_context)).await;

    let snapshot = directory.snapshot();
    let shared = Arc::clone(&passwords);
    let round = blocking(move || shared.begin_round(&snapshot)).await;

    for (tenant, mut accounts) in round {
        while let Some(account) = accounts.pop() {
            let started = Instant::now();
            let snapshot = directory.snapshot();
            let shared = Arc::clone(&passwords);

            // If one account's hash crashed the actor every minute, the checks with longer intervals would never run.
            let examination = pin!(blocking(move || shared.examine(&snapshot, account)));
            if let Err(panic) = catching(examination).await {
                report_panic("password check", panic);
            }

            passwords.remaining.lock().insert(tenant, accounts.len());
            sleep(started.elapsed() * rest_factor).await;
        }
    }
    Ok(())
}
