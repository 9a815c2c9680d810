//! Operations that write a new store while the server is stopped: `restore` and `salvage`.

use std::{cell::RefCell, mem, ops::ControlFlow, path::Path, sync::Arc};

use anyhow::Context as _;
use config::Config;
use message::time::Timestamp;
use nix::unistd::User;
use object_storage::S3Bucket;
use operation_schema::{
    CommandSchema, Exit, Problem, Server, Spec,
    command::FILE,
    protocol::{self, End, JsonAnswer, Request},
};
use postgres_engine::Sharing;
use runtime::{
    admin::{AdminContext, Call, Changed, Registered},
    clock::{self, Clock},
    id_generator::IdGenerator,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use store::{
    backup::{self, Manifest, RestoreBucket},
    salvage::SalvageEvent,
};

use super::{
    arguments::Invocation,
    backup_choice::{self, NewestBackup},
    cluster,
    setup::SERVICE_USER,
};
use crate::{
    boot, database,
    newer_store::{AccessReport, NewerStores},
    old_data,
    restored::{self, RestoredSettings},
    sources::{INSTALLED, Sources},
};

/// The data directory that the package creates.
pub(super) const INSTALLED_DATA: &str = "/var/lib/angarium";

/// Create the store from a backup, in an empty data directory; or with --account, restore one account into a running server
#[derive(Deserialize, JsonSchema)]
struct Restore {
    /// Directory of the backups
    #[schemars(extend("format" = FILE))]
    directory: String,
    /// Name of the backup; the newest unless given
    name: Option<String>,
    /// The data directory that this restore replaces: accounts and credentials that were deleted or revoked there since the backup stay
    /// revoked (default: the data directory with .old)
    #[schemars(extend("format" = FILE))]
    newer: Option<String>,
    /// Like --newer, if the replaced store is in PostgreSQL: the URL of its database, or a reference such as file:PATH
    newer_postgres: Option<String>,
    /// Only add what this account had and lacks now, as account restore does
    account: Option<String>,
    /// With --account: only this folder and those below it
    folder: Option<String>,
    /// With --account: also if its address now belongs to another account
    #[serde(default)]
    into_other_account: bool,
}

/// Translates `restore --account` into the equivalent `account restore`. Returns `None` for a restore of the whole store.
pub(super) fn of_account(invocation: &Invocation) -> anyhow::Result<Option<Invocation>> {
    let Restore {
        account,
        folder,
        into_other_account,
        newer,
        newer_postgres,
        ..
    } = serde_json::from_value(invocation.request.request.clone().into())?;
    let Some(address) = account else {
        anyhow::ensure!(folder.is_none(), "--folder needs --account");
        anyhow::ensure!(!into_other_account, "--into-other-account needs --account");
        return Ok(None);
    };

    anyhow::ensure!(
        newer.is_none() && newer_postgres.is_none(),
        "--newer and --newer-postgres are for the whole store, not for --account"
    );

    let mut invocation = invocation.clone();
    invocation.operation = Registered::of::<migration::AccountRestore>().command;
    invocation
        .operation
        .spec
        .name
        .clone_into(&mut invocation.request.operation);
    invocation.request.request.remove("account");
    invocation
        .request
        .request
        .insert("address".to_owned(), address.into());
    Ok(Some(invocation))
}

/// Refuses a `restore` without a configuration or `--data` on a machine where the package is installed. The store would be written to
/// a directory in which the service never looks.
pub(super) fn refuse_unnamed_place(sources: &Sources, request: &Request) -> Option<Problem> {
    if request.operation != RESTORE.name || sources.names_server() {
        return None;
    }

    let has_service_user = User::from_name(SERVICE_USER).is_ok_and(|user| user.is_some());
    if !has_service_user && !Path::new(INSTALLED_DATA).exists() {
        return None;
    }
    Some(Problem::failed(format!(
        "there is no {INSTALLED}, so the service would not find the store. `angarium setup --restore DIRECTORY` restores \
         the configuration too; to restore only the store, name its place with --data"
    )))
}

/// Copy what can be read of a damaged store to a new data directory; the damaged store is not changed
#[derive(Deserialize, JsonSchema)]
struct Salvage {
    /// The new data directory
    #[schemars(extend("format" = FILE))]
    to: Option<String>,
}

/// A store that was written.
#[derive(Serialize, JsonSchema)]
struct NewDataDirectory {
    result: String,
    /// What could not be read, or is incomplete.
    lost: Vec<String>,
    /// Only a restore has these fields.
    #[serde(flatten)]
    access: Option<AccessReport>,
}

impl NewDataDirectory {
    /// The exit code. A restore that has lost something counts as failed. A salvage is expected to lose something, and succeeds.
    const fn exit(&self) -> Exit {
        if self.access.is_some() && !self.lost.is_empty() {
            Exit::FAILED
        } else {
            Exit::DONE
        }
    }
}

struct RestoredBackup {
    taken: Timestamp,
    content: backup::BackupContent,
}

static RESTORE: Spec =
    Spec::permanent("restore", "delete the data directory to start again").on(Server::Stopped);
static SALVAGE: Spec = Spec::harmless("salvage").on(Server::Stopped);

const RESTORE_COMMAND: CommandSchema = CommandSchema::of::<Restore, Changed<NewDataDirectory>>(&RESTORE);

pub(super) static COMMANDS: &[CommandSchema] = &[
    RESTORE_COMMAND,
    CommandSchema::of::<Salvage, Changed<NewDataDirectory>>(&SALVAGE),
    cluster::RECOVER,
];

/// Runs `restore`, `salvage` or `cluster recover`, and records the operation in the audit log of the new store.
pub(super) async fn run(
    mut config: Config,
    mut call: Call,
    request: Request,
) -> anyhow::Result<End<JsonAnswer>> {
    if request.operation == cluster::RECOVER.spec.name {
        return Ok(cluster::recover(config, call, request)
            .await
            .unwrap_or_else(End::from));
    }
    let is_restored = request.operation == RESTORE.name;
    if request.request.contains_key("newer_postgres") {
        // The URL may have a password, which must not get into the audit log.
        let mut shown = request.request.clone();
        shown.insert("newer_postgres".to_owned(), "URL".into());
        call.line = RESTORE_COMMAND.line(&shown, request.reason.as_deref(), request.dry_run);
    }
    let written = supervision::blocking(move || {
        let arguments = Value::Object(request.request);
        let (answer, restored) = match is_restored {
            true => {
                let (answer, restored) = restore(&config, &serde_json::from_value(arguments)?, &call)?;
                (answer, Some(restored))
            }
            false => {
                anyhow::ensure!(
                    config.store.postgres.is_none(),
                    "salvage reads only a store in a data directory, and store.postgres is set"
                );
                let Salvage { to } = serde_json::from_value(arguments)?;
                let to = to.context("--to is required: the new data directory")?;
                let damaged = mem::replace(&mut config.server.data, to.into());
                let (result, lost) = salvage_to(&config.server.data, &damaged, &call)?;
                (
                    NewDataDirectory {
                        result,
                        lost,
                        access: None,
                    },
                    None,
                )
            }
        };
        anyhow::Ok((config, call, answer, restored))
    });
    let (config, call, answer, restored) = match written.await {
        Ok(written) => written,
        Err(why) => return Ok(Problem::failed(format!("{why:#}")).into()),
    };
    if call.is_dry_run {
        return without_receipt(answer);
    }
    complete(config, call, answer, restored).await
}

fn without_receipt(answer: NewDataDirectory) -> anyhow::Result<End<JsonAnswer>> {
    let exit = answer.exit();
    let changed = Changed {
        receipt: None,
        answer: Some(answer),
    };
    Ok(End::of(exit, protocol::answer(&changed).map_err(failed)?))
}

/// Opens the new store and writes its audit entry. `restored` is `None` after a salvage.
async fn complete(
    config: Config,
    call: Call,
    mut answer: NewDataDirectory,
    restored: Option<RestoredBackup>,
) -> anyhow::Result<End<JsonAnswer>> {
    let options = boot::options(&config, false);
    let (store, _) = database::open(&config, options, Sharing::Alone).context("cannot open the new store")?;
    maintenance::encryption::set_master_key(&store, &config);
    if let Err(why) = store.check_master_key() {
        answer.result += &format!("; its mail is encrypted, and {why}");
    }
    let has_only_records = restored
        .as_ref()
        .is_some_and(|restored| restored.content == backup::BackupContent::RecordsOnly);
    if has_only_records {
        answer.result += "; it uses the objects of the original server, which must not run again";
        if let Some(bucket) = S3Bucket::open(&config)? {
            store.set_bucket(Arc::new(bucket));
        }
    }
    if store.sealer().is_err() {
        answer.result += "; without the key, the audit log does not record this";
        if restored.is_none() {
            answer.result += ", and further losses are reported when the new store is first opened with it";
        }
        if let Some(access) = &mut answer.access {
            access.warn_of_unchecked();
            access.not_checked.push(
                "how many accounts and credentials the backup has, which needs the master key".to_owned(),
            );
        }
        return without_receipt(answer);
    }

    database::start_committers(&config, &store)?;
    let lost = RefCell::new(answer.lost);
    store.finish_salvage(&|what| lost.borrow_mut().push(what))?;
    answer.lost = lost.into_inner();

    let context = AdminContext::stopped(store.clone(), config.into());
    if let Some(restored) = restored {
        object_storage::renew_claim(&context).await.map_err(failed)?;
        if has_only_records && let Err(problem) = object_storage::check_prefix(&context).await {
            answer.result += &format!("; but its mail cannot be read now: {}", problem.message);
        }
        maintenance::restored::complete_backup(&context, restored.taken)
            .await
            .map_err(failed)?;
    }
    if let Some(access) = &mut answer.access {
        access.count_unchecked(&context).await;
    }

    let exit = answer.exit();
    let change = call.change(answer.result.clone());
    let changed = change
        .make(&context, async { Ok(answer) })
        .await
        .map_err(failed)?;
    drop(context);
    supervision::blocking(move || store.close()).await?;
    Ok(End::of(exit, protocol::answer(&changed).map_err(failed)?))
}

fn failed(problem: Problem) -> anyhow::Error {
    anyhow::Error::msg(problem.message)
}

fn restore(
    config: &Config,
    request: &Restore,
    call: &Call,
) -> anyhow::Result<(NewDataDirectory, RestoredBackup)> {
    let data = &config.server.data;
    let directory = Path::new(&request.directory);
    let (backups, _) = backup_choice::list(directory)?;
    let newest = NewestBackup::find(directory, &backups)?.filter(|_| request.name.is_none());
    let newest_name = newest.as_ref().map(|newest| newest.backup.name());
    let name = request.name.as_deref().or(newest_name.as_deref());

    let mut lost = Vec::new();
    let mut warnings = Vec::new();
    if let Some(newest) = &newest {
        match backup_choice::find_missing(directory, newest.backup) {
            Ok(missing) => warnings.extend(missing.as_ref().map(ToString::to_string)),
            Err(error) => warnings.push(format!("not checked for traces of a newer backup: {error:#}")),
        }
    }

    let mut newer = NewerStores::find(
        config,
        call,
        request.newer.as_deref(),
        request.newer_postgres.as_deref(),
    )?;
    let mut content = backup::BackupContent::Everything;
    let mut settings = RestoredSettings::Absent;
    let manifest = if let Some(old) = old_data::restore(directory, name, config, call, &mut newer)? {
        old
    } else if call.is_dry_run {
        let found = backups.iter().find(|backup| name == Some(backup.name().as_str()));
        found.context("there is no such backup")?.clone()
    } else {
        let (bucket, ids) = (
            S3Bucket::open(config)?,
            IdGenerator::new(Clock::system(), config.server.node),
        );
        content = backup::content_of(directory)?;
        anyhow::ensure!(
            bucket.is_some() || content == backup::BackupContent::Everything,
            "these backups have only records: set bucket.url as it was when they were taken"
        );
        let new_id = &|| ids.id();
        let bucket = bucket.as_ref().map(|bucket| RestoreBucket { bucket, new_id });
        // Mark the bucket as restored even if the backup has no objects. The original server may have uploaded objects since the
        // backup, and `bucket clean` must not mistake them for leftovers of this store.
        if let Some(target) = bucket
            && content == backup::BackupContent::Everything
        {
            target.bucket.begin_restore()?;
        }

        let watch = |progress: &backup::BackupProgress| {
            call.output
                .progress("segments", progress.segments, progress.total);
            ControlFlow::Continue(())
        };
        let now = || Clock::system().timestamp();
        match database::connect(config)? {
            Some(engine) => {
                let manifest =
                    backup::begin_remote_restore(directory, name, data, &engine, bucket, now, watch)?
                        .manifest;
                newer.apply_to_database(engine, &manifest)?;
                settings = restored::write_settings(data, directory, &manifest, config)?;
                restored::write_name(data, &manifest)?;
                manifest
            }
            None => database::install_restored(config, &mut newer, |data| {
                let manifest = backup::restore_with_bucket(directory, name, data, bucket, watch)?.manifest;
                settings = restored::write_settings(data, directory, &manifest, config)?;
                Ok(manifest)
            })?,
        }
    };

    let place = match config.store.postgres {
        Some(_) => "the database".to_owned(),
        None => data.display().to_string(),
    };
    let mut result = format!(
        "restore backup {} of {} records to {place}",
        manifest.name(),
        manifest.records
    );
    match settings {
        RestoredSettings::Absent => {}
        RestoredSettings::Written => result += ", with the values of `setting set`",
        RestoredSettings::Lost(reason) => lost.push(format!("the values of `setting set`: {reason}")),
    }
    let age = backup_choice::describe_age(&manifest, Clock::system().timestamp());
    result += &format!("; the backup was {age}");
    if let Some(order) = newest.as_ref().and_then(NewestBackup::describe_order) {
        result += &format!("; {order} (--name chooses a backup)");
    }
    if data.is_relative() && config.store.postgres.is_none() {
        result += "; an installed server does not look there (`setup --restore` makes one)";
    }

    newer.hand_over_expected_time();
    let mut access = newer.into_report();
    if let Some(place) = &access.compared_with {
        result += &format!("; what was ended since in {place} stays ended");
        if !access.not_checked.is_empty() {
            result += ", but not everything could be checked";
        }
    }
    access.warnings.extend(warnings);
    access
        .warnings
        .extend(describe_other_server(config, directory, &manifest));
    if request.name.is_none() {
        for name in restored::other_hostnames(directory, &backups, &manifest) {
            access.warnings.push(format!(
                "the directory also has backups of {name}; --name chooses another backup"
            ));
        }
    }

    let restored = RestoredBackup {
        taken: manifest.at,
        content,
    };
    let answer = NewDataDirectory {
        result,
        lost,
        access: Some(access),
    };
    Ok((answer, restored))
}

/// Returns a warning if the backup was made under a host name other than `server.hostname`.
fn describe_other_server(config: &Config, directory: &Path, backup: &Manifest) -> Option<String> {
    let own = config.server.hostname.to_string();
    let other = restored::hostname_in(directory, backup).filter(|name| *name != own)?;
    Some(format!(
        "the backup is of another server, or from before a rename: its host name is {other}, and server.hostname here is {own}"
    ))
}

fn salvage_to(new: &Path, damaged: &Path, call: &Call) -> anyhow::Result<(String, Vec<String>)> {
    if call.is_dry_run {
        return Ok((
            format!("salvage {} to {}", damaged.display(), new.display()),
            Vec::new(),
        ));
    }
    let lost = RefCell::new(Vec::new());
    let summary = old_data::salvage(damaged, new, &|event| match event {
        SalvageEvent::Read(records) => {
            call.output.progress("records", records, None);
        }
        SalvageEvent::Lost(what) => lost.borrow_mut().push(what.to_string()),
    })?;

    // Carry the clock record, which detects clock jumps, over to the new directory. This process has loaded it from the damaged
    // directory.
    if damaged.join(clock::record::FILE_NAME).exists() {
        clock::record::resume(Clock::system(), new);
    }

    let (records, messages, new) = (summary.records, summary.messages, new.display());
    let result = format!("salvage {records} records and {messages} messages to {new}");
    Ok((result, lost.into_inner()))
}
