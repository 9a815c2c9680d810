//! Records why a source gets no mail, and tells the user. A notice and its record are one batch, so the notice is sent once.

use std::time::Duration;

use directory::{Directory, Resolution};
use message::Timestamp;
use operation_schema::Problem;
use store::{
    command::Command,
    record::{
        fetching::{FetchProgress, FetchTrouble, SourceState},
        spool::Route,
    },
};
use tenancy::notices::write_mail;

use crate::{actor::FetchJob, error::FetchError, ledger::Ledger, sources::Sources};

/// The user is told of a failure that has lasted this long.
const REPORT_AFTER: Duration = Duration::from_hours(24);

/// Stops the source, unless the user has changed it meanwhile.
pub(crate) async fn record_wrong_password(job: &FetchJob, reply: &str) -> Result<(), Problem> {
    let mut sources = Sources::read(&job.context, job.owner).await?;
    let Some(source) = sources.list.iter_mut().find(|source| **source == job.source) else {
        return Ok(());
    };
    source.state = SourceState::WrongPassword(reply.to_owned());

    let body = format!(
        "{} has refused the password of {}, so that mail is no longer fetched.\r\n\
         Nothing is lost: your mail waits there.\r\n\r\n\
         Enter the password again in the app, under Settings, Connected accounts.\r\n",
        source.server.host, source.address
    );
    let notice = write_notice(job, "A connected account needs its password", &body).await?;
    job.context.propose(sources.save_with(notice)?).await?;
    Ok(())
}

/// The notice for a password that is refused, but will be tried again.
pub(crate) async fn write_refusal_notice(job: &FetchJob) -> Result<Vec<Command>, Problem> {
    let body = format!(
        "{} has been refusing the password of {} for some hours. Your mail waits there.\r\n\r\n\
         If you have changed the password, enter the new one in the app, under Settings, Connected accounts.\r\n\
         Otherwise this server tries again, and writes to you if it gives up.\r\n",
        job.source.server.host, job.source.address
    );
    write_notice(job, "The password of a connected account is refused", &body).await
}

/// Records why a source gets no mail. If the recorded trouble is of the same kind, its start time is kept.
pub(crate) fn set_trouble<'p>(
    progress: &'p mut FetchProgress,
    now: Timestamp,
    text: &str,
    is_over_quota: bool,
) -> &'p mut FetchTrouble {
    let earlier = progress
        .trouble
        .take()
        .filter(|earlier| earlier.is_over_quota == is_over_quota);
    progress.trouble.insert(FetchTrouble {
        // A start in the future was dated by a clock that was ahead.
        since: earlier.as_ref().map_or(now, |earlier| earlier.since.min(now)),
        is_over_quota,
        text: format!("{text:.300}"),
        is_reported: earlier.is_some_and(|earlier| earlier.is_reported),
    })
}

pub(crate) async fn record_trouble(job: &FetchJob, error: &FetchError) -> Result<(), Problem> {
    let mut ledger = Ledger::read(job).await?;
    commit_trouble(job, &mut ledger, error).await
}

/// Commits why a connected account gets no mail, through the ledger of the running session. Notifies the user once the failure has lasted
/// a day.
pub(crate) async fn commit_trouble(
    job: &FetchJob,
    ledger: &mut Ledger<'_>,
    error: &FetchError,
) -> Result<(), Problem> {
    let clock = job.context.clock;
    let is_over_quota = matches!(error, FetchError::NoRoom(_));
    let trouble = set_trouble(&mut ledger.progress, clock.latest(), error.text(), is_over_quota);

    // An account that is over its quota gets no notice: it has had quota warnings, and has no room for more mail.
    let mut notice = Vec::new();
    if !is_over_quota && !trouble.is_reported && clock.earliest().since(trouble.since) >= REPORT_AFTER {
        let body = format!(
            "Fetching the mail of {} has failed for a day. This server keeps trying.\r\n\r\n\
             The app shows the reason under Settings, Connected accounts.\r\n",
            job.source.address
        );
        notice = write_notice(job, "A connected account does not work", &body).await?;
        trouble.is_reported = true;
    }

    ledger.commit(notice).await
}

/// Writes a notice to the user. A notice never quotes the provider, whose words would look like those of this server.
async fn write_notice(job: &FetchJob, subject: &str, body: &str) -> Result<Vec<Command>, Problem> {
    let account = job.owner.account;
    let Some(address) = job
        .context
        .service::<Directory>()?
        .snapshot()
        .address(account)
        .cloned()
    else {
        return Ok(Vec::new());
    };

    let to = Resolution::Local(job.owner.tenant, vec![(address, Route::Local(account))]);
    let text = format!(
        "Subject: {subject}\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n\
         Content-Transfer-Encoding: 8bit\r\n\r\n{body}"
    );
    Ok(Vec::from_iter(
        write_mail(&job.context, to, text.as_bytes(), &job.path).await?,
    ))
}
