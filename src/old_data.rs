//! Handles stores and backups in the old formats 1 and 2, which only the crate [`legacy`] can read.
//!
//! The running server knows nothing of these formats: an old store is converted before the server starts, and the command line lists
//! and verifies old backups itself.

use std::{ops::ControlFlow, path::Path};

use anyhow::Context as _;
use config::Config;
use legacy::OldBackups;
use operation_schema::{
    Exit, Octets, Time,
    protocol::{End, Request},
};
use runtime::{admin::Call, clock::Clock};
use serde_json::{Value, json};
use store::backup::Manifest;

use crate::{boot::options, database::install_restored, newer_store::NewerStores, privileges, systemd};

pub(crate) use legacy::{needs_conversion, salvage};

/// Converts the store to the current format if it has an old format. Blocks the thread.
pub(crate) fn convert(config: &Config, accept_truncation: bool) -> anyhow::Result<()> {
    let data = &config.server.data;
    let options = options(config, accept_truncation);
    legacy::convert(data, &options, &mut |_| ControlFlow::Continue(()))
        .with_context(|| format!("cannot convert the store in {}", data.display()))
}

/// Like [`convert`], for a starting server. During the conversion, systemd's start timeout is extended, and a signal can end the
/// process.
pub(crate) async fn convert_at_start(config: &Config) -> anyhow::Result<()> {
    if !needs_conversion(&config.server.data) {
        return Ok(());
    }
    tracing::info!(target: "angarium::store", "the store has an old format and is converted");

    let _extension = systemd::extend_start();
    let config = config.clone();
    supervision::blocking(move || convert(&config, false)).await
}

/// Restores the chosen backup if it has an old format, and returns its manifest. Returns `None` for a current backup. A dry run only
/// finds the backup. Blocks the thread.
pub(crate) fn restore(
    directory: &Path,
    name: Option<&str>,
    config: &Config,
    call: &Call,
    newer: &mut NewerStores<'_>,
) -> anyhow::Result<Option<Manifest>> {
    let Some(backups) = OldBackups::find(directory) else {
        return Ok(None);
    };
    let Some(backup) = backups.choose(name)? else {
        return Ok(None);
    };

    anyhow::ensure!(config.store.postgres.is_none(), store::backup::CONVERT_FIRST);
    if !call.is_dry_run {
        install_restored(config, newer, |data| {
            backups.restore(&backup, data, &mut |progress| {
                call.output
                    .progress("segments", progress.segments, progress.total);
            })?;
            Ok(backup.clone())
        })?;
    }
    Ok(Some(backup))
}

/// Answers a `backup` command whose directory has backups in an old format. Returns `None` if the request is to be run normally.
pub(crate) fn answer(request: &Request) -> anyhow::Result<Option<End>> {
    let text = |field: &str| request.request.get(field).and_then(Value::as_str);
    let is_about_backups = matches!(&*request.operation, "backup" | "backup list" | "backup verify");
    // With --node, the directory is on another machine, and cannot be examined here.
    let Some(directory) = text("directory").filter(|_| is_about_backups && request.node.is_none()) else {
        return Ok(None);
    };
    let directory = Path::new(directory);
    let Some(backups) = OldBackups::find(directory) else {
        return Ok(None);
    };

    // Work as the owner of the backup directory, so that the server can use the files that are created.
    privileges::as_owner(directory, || match &*request.operation {
        "backup list" => list(&backups).map(Some),
        "backup verify" => {
            let aside = text("aside").map_or_else(|| directory.join("aside"), Into::into);
            verify(&backups, text("name"), &aside)
        }
        _ if request.dry_run => Ok(None),
        _ => {
            let advice =
                "cannot move the old backups aside: run this as their owner, or name a new directory";
            backups.make_room().context(advice)?;
            Ok(None)
        }
    })
}

/// Lists old backups, in the JSON format of [`maintenance::operations::BackupList`].
fn list(backups: &OldBackups) -> anyhow::Result<End> {
    let (intact, damaged) = backups.list_at(Clock::system().timestamp())?;
    let row = |backup: &Manifest| {
        json!({
            "name": backup.name(),
            "at": Time::from(backup.at),
            "commands": backup.sequence,
            "records": backup.records,
            "size": Octets(backup.octets()),
            "format": backup.format,
        })
    };
    let items: Vec<_> = intact.iter().map(row).collect();
    let damaged: Vec<_> = damaged.iter().map(|path| path.display().to_string()).collect();

    Ok(End::of(
        exit(&damaged),
        json!({"items": items, "damaged": damaged}),
    ))
}

/// Verifies an old backup, and answers in the JSON format of [`maintenance::operations::BackupVerify`]. Returns `None` if the chosen
/// backup has the current format.
fn verify(backups: &OldBackups, name: Option<&str>, aside: &Path) -> anyhow::Result<Option<End>> {
    let (intact, _) = backups.list_at(Clock::system().timestamp())?;
    let newest = intact.last().map(Manifest::name);
    let Some(backup) = backups.choose(name.or(newest.as_deref()))? else {
        return Ok(None);
    };
    let verified = backups.verify(backup, aside)?;

    let result = format!(
        "backup {} of {} records, {} findings",
        verified.manifest.name(),
        verified.summary.records,
        verified.summary.findings,
    );
    let findings: Vec<_> = verified.findings.iter().map(ToString::to_string).collect();
    let answer = json!({"result": result, "incomplete_messages": verified.uploads, "findings": findings});
    Ok(Some(End::of(exit(&findings), answer)))
}

const fn exit(problems: &[String]) -> Exit {
    if problems.is_empty() {
        Exit::DONE
    } else {
        Exit::FAILED
    }
}
