//! Tries a refused password again, because providers refuse a correct password now and then.
//!
//! A password is stored only after a login with it has worked. The attempts are few and far apart, so that the provider does not lock
//! the user out. They are counted in the store, so that a restart or another leader neither adds an attempt nor makes one earlier.

use std::time::Duration;

use operation_schema::Problem;
use store::{
    command::{Command, Save},
    key::fetching::{REFUSED_LOGINS, source_name},
    record::fetching::RefusedLogins,
};
use tokio::time::sleep;

use crate::{actor::FetchJob, ledger::Ledger, notices};

/// The format level of a cluster whose nodes all know [`REFUSED_LOGINS`]. Below it the first refusal stops a source.
const FORMAT_LEVEL: u32 = 10;
/// The pause after the first refusal is `fetch.interval`, but no longer than this.
const MAX_FIRST_PAUSE: Duration = Duration::from_hours(1);
/// The pauses after the second, third and fourth refusal in a row. The fifth stops the source.
const LATER_PAUSES: [Duration; 3] = [
    Duration::from_hours(2),
    Duration::from_hours(6),
    Duration::from_hours(16),
];
const MAX_REFUSALS: usize = LATER_PAUSES.len() + 2;
/// The user gets a notice after this many refusals in a row, so that a password that has really changed does not cost a day.
const NOTICE_AT_REFUSAL: u32 = 3;

/// What follows a refusal.
pub(crate) enum AfterRefusal {
    TryAgain,
    Stop,
}

/// Returns when the source may log in.
pub(crate) async fn wait_for_next_attempt(job: &FetchJob) -> Result<(), Problem> {
    let Some(refused) = read_current(job).await? else {
        return Ok(());
    };

    loop {
        let interval = job.context.config().fetch.interval;
        let pause = pause_after(refused.count, interval).unwrap_or_default();
        // A refusal that a wrong clock has dated far in the future must not block the source until then.
        let now = job.context.clock.timestamp();
        let elapsed = now.since(refused.last).max(refused.last.since(now));
        if elapsed >= pause {
            return Ok(());
        }
        sleep(pause.saturating_sub(elapsed).min(interval)).await;
    }
}

/// Counts a login that the provider has refused, and shows it to the user. If fetching is to stop, that is left to the caller.
pub(crate) async fn record(job: &FetchJob, reply: &str) -> Result<AfterRefusal, Problem> {
    let node = job.context.of_tenant(None).node;
    let is_upgraded = job.context.read(move |_| node.has_format_level(FORMAT_LEVEL));
    if !is_upgraded.await? {
        return Ok(AfterRefusal::Stop);
    }

    let mut ledger = Ledger::read(job).await?;
    let refused = RefusedLogins {
        password_digest: password_digest(job),
        count: read_current(job).await?.map_or(0, |earlier| earlier.count) + 1,
        last: job.context.clock.timestamp(),
    };
    let Some(pause) = pause_after(refused.count, job.context.config().fetch.interval) else {
        return Ok(AfterRefusal::Stop);
    };

    let mut commands = Vec::new();
    if refused.count == NOTICE_AT_REFUSAL {
        commands = notices::write_refusal_notice(job).await?;
    }
    let save = Save::new(&REFUSED_LOGINS, job.owner.tenant, &name(job), &refused)?;
    commands.push(Command::Save(save));

    let text = format!(
        "the provider has refused a password that has worked before, so it is tried again on {} \
         (refusal {} of {MAX_REFUSALS}). If it has changed, enter the new one; {reply}",
        (refused.last + pause).rfc5322(),
        refused.count
    );
    notices::set_trouble(&mut ledger.progress, job.context.clock.latest(), &text, false);
    ledger.commit(commands).await?;
    Ok(AfterRefusal::TryAgain)
}

/// Forgets the refusals after a login that has worked.
pub(crate) async fn forget(job: &FetchJob, ledger: &mut Ledger<'_>) -> Result<(), Problem> {
    if read(job).await?.is_none() {
        return Ok(());
    }

    ledger.progress.trouble = None;
    let delete = Save::delete(&REFUSED_LOGINS, job.owner.tenant, &name(job));
    ledger.commit(vec![Command::Save(delete)]).await
}

/// The pause after this number of refusals in a row; `None` if no attempt is left.
fn pause_after(refusals: u32, interval: Duration) -> Option<Duration> {
    match refusals.checked_sub(2) {
        None => Some(interval.min(MAX_FIRST_PAUSE)),
        Some(index) => LATER_PAUSES.get(index as usize).copied(),
    }
}

/// The refusals of the present password. The count begins anew when the user enters another password.
async fn read_current(job: &FetchJob) -> Result<Option<RefusedLogins>, Problem> {
    let refused = read(job).await?;
    Ok(refused.filter(|refused| refused.password_digest == password_digest(job)))
}

async fn read(job: &FetchJob) -> Result<Option<RefusedLogins>, Problem> {
    job.context
        .read_saved(REFUSED_LOGINS, job.owner.tenant, &name(job))
        .await
}

fn name(job: &FetchJob) -> String {
    source_name(job.owner.account, job.source.id)
}

fn password_digest(job: &FetchJob) -> [u8; 32] {
    blake3::hash(&job.source.password.bytes).into()
}
