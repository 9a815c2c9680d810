//! The part of `today` that only operators see: cluster, disk, backups, scanners and actors.

use std::time::{Duration, UNIX_EPOCH};

use config::OnScanFailure;
use membership::{member::ClusterNode, operations::concerns};
use object_storage::BucketReport;
use operation_schema::{
    Problem,
    text::{duration, size},
};
use postgres_cluster::SharedNode;
use runtime::{admin::AdminContext, memory::MemoryUse};
use store::{record::audit::AuditOutcome, space::Space};
use supervision::{CrashKind, Running};

use super::{
    Attention, AttentionKind, DailyReport, counted,
    notify::{audience, heartbeat::LastBeat},
    routine::RoutineChecks,
    surveys::LastBackup,
    tenant::BUDGET,
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// The age at which the last backup needs attention. A weekly backup never gets this old.
const OLD_BACKUP: Duration = DAY.saturating_mul(8);
/// A backup that is dated no further in the future than this still has a useful age.
const FUTURE_TOLERANCE: Duration = DAY;
/// The disk needs attention when it has less than this many times `store.reserve` left for mail.
const RESERVES_AHEAD: u64 = 4;

pub(crate) async fn add_to(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    crate::clock::add_to(report, context.clock);
    add_cluster(report, context);
    crate::edges::add_to(report, context).await;
    add_disk(report, context);
    add_database(report, context);
    add_memory(report, context);
    add_receivers(report, context.service()?);
    audience::add_to(report, context, context.service()?);
    add_bucket(report, context).await?;
    add_encryption(report, context).await?;
    add_backup(report, context).await?;
    crate::certificates::add_to(report, context).await?;
    add_secrets(report, context);
    crate::people::add_to(report, context)?;
    crate::connected::add_to(report, context).await?;
    add_dns_lists(report, context)?;
    add_dns_providers(report, context).await?;
    crate::blocked::add_to(report, context).await?;
    crate::authentication::add_to(report, context).await?;
    crate::adoption::add_to(report, context).await;
    add_scanners(report, context).await?;
    add_actors(report, context.running()?).await
}

/// Adds the receivers that fail, so that the others are told.
fn add_receivers(report: &mut DailyReport, checks: &RoutineChecks) {
    let results = &checks.results().alerts;
    let problem = |what, why: &str, command: &str| {
        let problem = AttentionKind::Notify.problem(what, &format!("Reason: {why}"), command);
        problem.shown_by("alert list")
    };
    for (name, why) in results.failures() {
        let what = format!("Alerts cannot be sent to {name}");
        let problem = problem(what, why, &format!("alert test {name}"));
        report.found.add(problem.about(name));
    }
    if let LastBeat::Failed(why) = &results.last_beat {
        let what = "The heartbeat cannot be sent".to_owned();
        report
            .found
            .add(problem(what, why, "alert list").about("alerts.heartbeat"));
    }
}

fn add_cluster(report: &mut DailyReport, context: &AdminContext) {
    let (concerns, command) = match (context.service::<ClusterNode>(), context.service::<SharedNode>()) {
        (Ok(member), _) => (concerns(member), "cluster status"),
        (_, Ok(node)) => (postgres_cluster::concerns(node), "shard list"),
        _ => return,
    };

    let kind = AttentionKind::Cluster;
    for concern in concerns {
        let kind = if concern.is_of_quorum {
            AttentionKind::Quorum
        } else {
            kind
        };
        let problem = Attention {
            object: concern.member,
            cause: Some(concern.what.clone()),
            ..kind.problem(concern.what, &concern.advice, command)
        };
        report.found.add(problem.error_if(concern.is_error));
    }
    let members = counted(context.others().len() + 1, "node", "nodes");
    report.check(
        "Cluster",
        members,
        Some(report.at.0),
        &[AttentionKind::Quorum, kind],
    );
}

fn add_disk(report: &mut DailyReport, context: &AdminContext) {
    let (store, statistics) = (&context.store, context.store.statistics());
    let free = statistics
        .free_octets
        .map_or("the free space is unknown".to_owned(), |free| {
            format!("{} free", size(free))
        });
    if store.space(RESERVES_AHEAD * context.config().store.reserve.as_bytes()) == Space::Low {
        let is_full = store.space(0) == Space::Low;
        let why = if is_full {
            "New mail is refused, and its senders try again later."
        } else {
            "New mail will soon be refused."
        };
        report.found.add(
            AttentionKind::Disk
                .problem(format!("The disk is nearly full: {free}"), why, "space")
                .error_if(is_full),
        );
    }
    if statistics.damaged_records > 0 {
        let what = "Damaged records were found in the store".to_owned();
        report.found.add(
            AttentionKind::Store
                .problem(
                    what,
                    "Listings skip the damaged records. The log names each of them.",
                    "check store",
                )
                .error_if(true),
        );
    }
    report.check("Disk", free, Some(report.at.0), &[AttentionKind::Disk]);
}

/// Reports a database that refuses changes. A database that is down needs no check: all others fail then, which raises the same alert.
fn add_database(report: &mut DailyReport, context: &AdminContext) {
    if let Some(why) = context.store.refusal() {
        let what = "The database refuses changes".to_owned();
        let has_shards = context.service::<SharedNode>().is_ok();
        let command = if has_shards { "shard list" } else { "space" };
        let problem = AttentionKind::Store.problem(what, &format!("Reason: {why}"), command);
        report
            .found
            .add(problem.about("database").error_if(true).stops_mail_if(true));
    }
}

fn add_memory(report: &mut DailyReport, context: &AdminContext) {
    let Ok(Some(memory)) = MemoryUse::now(&context.config()) else {
        return;
    };

    let result = format!("{} of {} in use", size(memory.used), size(memory.limit));
    if memory.room() == 0 {
        let problem = AttentionKind::Memory.problem(
            format!("The memory is nearly used up: {result}"),
            "New connections are refused, and their clients try again later. Raise server.memory, and reload the configuration.",
            "reload",
        );
        report
            .found
            .add(problem.shown_by("today").error_if(true).stops_mail_if(true));
    }
    report.check("Memory", result, Some(report.at.0), &[AttentionKind::Memory]);
}

async fn add_bucket(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    // Skip this check while a shard is down: counting the objects of all shards would fail, and keep the later checks from running.
    if context.store.snapshot().skip_unavailable().is_partial() {
        report.unchecked.push(AttentionKind::Bucket);
        report.add_gap("Object storage", "A shard is unavailable: see `shard list`.");
        return Ok(());
    }

    if let Some(why) = BucketReport::read(context).await?.problem {
        let what = "The object storage for old mail does not work".to_owned();
        report.found.add(
            AttentionKind::Bucket
                .problem(what, &format!("Reason: {why}"), "bucket status")
                .error_if(true),
        );
    }
    Ok(())
}

async fn add_encryption(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let encryption = maintenance::encryption::EncryptionReport::read(context).await?;
    if let Some(why) = encryption.problem {
        let what = match encryption.state {
            "locked" => "Mail is encrypted, and can be neither read nor accepted",
            _ => "After a restart, the encrypted mail could not be read",
        };
        let problem = AttentionKind::Encryption.problem(
            what.to_owned(),
            &format!("Reason: {why}"),
            "encryption status",
        );
        let is_locked = encryption.state == "locked";
        let problem = problem.caused_by(what).error_if(true);
        report.found.add(problem.stops_mail_if(is_locked));
    }
    Ok(())
}

async fn add_backup(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let checks = context.service::<RoutineChecks>()?;
    let last = match context.read(|store| LastBackup::find(store, BUDGET)).await? {
        LastBackup::Unknown => checks.results().backup.clone(),
        found => found,
    };
    let (kind, risk) = (
        AttentionKind::Backup,
        "Mail that is in no backup is lost if the disk fails.",
    );
    let (result, at) = match last {
        LastBackup::Unknown => {
            checks.wanted.notify_one();
            report.pending_check("Backup", None, &[kind]);
            return Ok(());
        }
        LastBackup::Never => {
            if context.config().server.profile.is_public() {
                let problem = kind.problem("No backup has been made".to_owned(), risk, "backup DIRECTORY");
                report
                    .found
                    .add(problem.caused_by("never").shown_by("audit list"));
            }
            ("none has been made", None)
        }
        LastBackup::Ended(entry) => {
            let age = context.clock.earliest().since(entry.at);
            let failed = "The last backup was not completed";
            let mut add = |what: &str, why: &str, is_error| {
                let problem = kind.problem(what.to_owned(), why, &entry.line);
                let problem = problem.caused_by(entry.outcome.word()).error_if(is_error);
                report
                    .found
                    .add(problem.shown_by(&format!("audit show {}", entry.id)));
            };
            match &entry.outcome {
                AuditOutcome::Done if entry.at > context.clock.latest() + FUTURE_TOLERANCE => add(
                    "The last backup is dated in the future",
                    "The clock was wrong then or is wrong now, so the age of the backup is not known.",
                    false,
                ),
                AuditOutcome::Done if age < OLD_BACKUP => {}
                AuditOutcome::Done => add(&format!("The last backup is {} old", duration(age)), risk, false),
                AuditOutcome::Failed(why) => add(failed, &format!("Reason: {why}"), true),
                AuditOutcome::Begun | AuditOutcome::Unknown => add(failed, risk, false),
            }
            (entry.outcome.word(), Some(entry.at))
        }
    };
    report.check("Backup", result.to_owned(), at, &[kind]);
    Ok(())
}

fn add_secrets(report: &mut DailyReport, context: &AdminContext) {
    for row in secrets::secret_rows(&context.config()) {
        let Some(error) = row.error else { continue };
        let effect = match row.read {
            Some(_) => "The last value stays in use until the server is restarted.",
            None => "The feature that needs this secret is paused until the secret can be read.",
        };
        let problem = AttentionKind::Secret.problem(
            format!("The secret of {} cannot be read", row.setting),
            &format!("Reading {} failed: {error}. {effect}", row.reference),
            "secret list",
        );
        report
            .found
            .add(problem.about(&row.setting).error_if(row.read.is_none()));
    }
}

async fn add_dns_providers(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    for (domain, error) in zones::failures(context).await? {
        let problem = AttentionKind::DnsProvider.problem(
            format!("The DNS records of {domain} cannot be updated at the DNS provider"),
            &format!("Reason: {error}"),
            &format!("domain publish {domain}"),
        );
        report.found.add(problem.about(&domain).shown_by("today"));
    }
    Ok(())
}

fn add_dns_lists(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    let config = context.config();
    for (name, fault) in &context.service::<RoutineChecks>()?.results().lists {
        // The list may have been removed from the configuration since it was checked.
        let Some(list) = config.dns_lists.get(name) else {
            continue;
        };
        let effect = if fault.disables(list) {
            "The list is not used. Check its zone and its terms of use; many lists refuse public DNS servers."
        } else {
            "The list may be out of service. If the list has another test entry, set test_entry to that entry."
        };
        let problem =
            AttentionKind::DnsList.problem(format!("The DNS list {name} {fault}"), effect, "check routine");
        report.found.add(problem.about(name));
    }
    Ok(())
}

async fn add_scanners(report: &mut DailyReport, context: &AdminContext) -> Result<(), Problem> {
    for (name, scanner) in &context.config().scanners {
        let path = format!("/scanners/{name}");
        let state = context.running()?.inspect(&path).await;
        let failure = state.as_ref().map_or(Some("its actor does not answer"), |it| {
            it.value("failure")?.as_str()
        });
        let Some(failure) = failure else { continue };
        let effect = match scanner.on_failure {
            OnScanFailure::Defer => "is refused, and its senders try again later",
            OnScanFailure::Accept => "is accepted with a mark",
        };
        let why = format!("Mail that the scanner cannot check {effect}. Reason: {failure}");
        let problem = AttentionKind::Scanner.problem(
            format!("The scanner {name} has failed"),
            &why,
            &format!("actor {path}"),
        );
        let defers = scanner.on_failure == OnScanFailure::Defer;
        report
            .found
            .add(problem.about(name).error_if(defers).stops_mail_if(defers));
    }
    Ok(())
}

async fn add_actors(report: &mut DailyReport, running: Running) -> Result<(), Problem> {
    let mut crashes = running.crash_reports();
    crashes.retain(|crash| crash.at.elapsed().unwrap_or_default() < DAY);
    if let Some(last) = crashes.iter().max_by_key(|crash| crash.at) {
        let number = last
            .at
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_millis()
            .to_string();
        let what = format!(
            "There {} in the last 24 hours",
            match crashes.len() {
                1 => "was a crash".to_owned(),
                count => format!("were {count} crashes"),
            }
        );
        let why = format!("The last was in {}, {last}", last.path);
        let problem = AttentionKind::Crash.problem(what, &why, &format!("crash show {number}"));
        report
            .found
            .add(problem.about(&number).error_if(last.kind == CrashKind::Panic));
    }
    let classes = supervision::blocking(move || running.classes()).await;
    for class in classes.iter().filter(|class| class.parked > 0) {
        let what = format!(
            "{} of the class {} crashed too often",
            counted(class.parked as usize, "actor", "actors"),
            class.class
        );
        let problem = AttentionKind::Parked.problem(
            what,
            "A parked actor does no work until it is restarted.",
            "crash list",
        );
        report.found.add(problem.about(class.class).error_if(true));
    }
    Ok(())
}
