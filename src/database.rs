//! Opens the store with the storage engine that the configuration names: files in the data directory, or PostgreSQL.

use std::{path::Path, time::Duration};

use anyhow::Context as _;
use config::{Config, MAIN_SHARD, SecretReference};
use postgres_engine::{DatabaseError, PostgresEngine, PostgresOptions, SharedDatabase, Sharing, StoreCheck};
use runtime::{clock::Clock, secret::read_secret};
use shards::{ShardDatabase, ShardedEngine};
use store::{
    backup::{self, BackupError, Manifest},
    engine::{Snapshot, StoreError},
    open::OpenReport,
    options::Options,
    store::Store,
};

use crate::{
    boot::{self, open_store_to_serve},
    newer_store::{NewerStores, as_backup_error},
    restored, systemd,
};

const FAILED: &str = "cannot use the database (store.postgres)";

/// The retry interval while the database is down or locked.
const PAUSE: Duration = Duration::from_millis(200);

/// Opens the store in PostgreSQL if `store.postgres` is set, and otherwise in the data directory. Blocks the thread.
pub(crate) fn open(
    config: &Config,
    options: Options,
    sharing: Sharing,
) -> anyhow::Result<(Store, OpenReport)> {
    let data = &config.server.data;
    if let Some(main) = main_options(config)?.filter(|_| config.cluster.address.is_some()) {
        store::open::remote::check_unused(data)?;
        return open_shards(config, main, options, sharing);
    }

    match connect(config)? {
        Some(engine) => Ok(Store::open_remote(data, engine, options)?),
        None => {
            Store::open(data, options).with_context(|| format!("cannot open the store in {}", data.display()))
        }
    }
}

fn open_shards(
    config: &Config,
    main: PostgresOptions,
    options: Options,
    sharing: Sharing,
) -> anyhow::Result<(Store, OpenReport)> {
    let names = Vec::from_iter(config.shards.keys().map(String::as_str));
    let main = SharedDatabase::open_main(main, sharing, MAIN_SHARD, &names).context(FAILED)?;

    let mut others = Vec::new();
    for (name, url) in shard_urls(config) {
        let other = open_other(config, &main, (name, url), &options, sharing);
        others.push((name.to_owned(), other.with_context(|| shard_failed(name))?));
    }

    // Accepting the loss is not atomic: if this process is killed before it has advanced the IMAP UIDs, the command must be repeated.
    if options.accept_truncation {
        main.accept_loss().context(FAILED)?;
    }

    let engine = ShardedEngine::open((MAIN_SHARD.to_owned(), Box::new(main)), others);
    let engine = engine.context("cannot use the databases")?;
    Ok(Store::open_sharded(&config.server.data, engine, options)?)
}

/// Opens the database of a shard other than the main shard. A server node can start while a known shard is down, and connects later. A
/// new shard must be reachable, and an offline command needs all shards.
fn open_other(
    config: &Config,
    main: &SharedDatabase,
    (name, url): (&str, &str),
    options: &Options,
    sharing: Sharing,
) -> Result<Box<dyn ShardDatabase>, DatabaseError> {
    if sharing == Sharing::WithNodes {
        let config = config.clone();
        let url = url.to_owned();
        if let Some(database) = main.open_other_lazily(move || database_options(&config, &url), name)? {
            return Ok(Box::new(database));
        }
    }

    let database = main.open_other(database_options(config, url), name)?;
    if options.accept_truncation {
        database.accept_loss()?;
    }
    Ok(Box::new(database))
}

/// Starts the committers of a sharded store, so that an offline command can write while no node runs. Does nothing for other stores.
/// The store's encryption must be unlocked. Blocks the thread.
pub(crate) fn start_committers(config: &Config, store: &Store) -> anyhow::Result<()> {
    if store.remote_engine::<ShardedEngine>().is_none() {
        return Ok(());
    }
    shards::commit_alone(store, &config.store.placement).context("cannot use the databases")
}

/// Runs `restore` in a staging directory, reapplies the revocations from the newer store, advances the IMAP UIDs, and renames the
/// staging directory to the data directory. Blocks the thread.
pub(crate) fn install_restored(
    config: &Config,
    newer: &mut NewerStores<'_>,
    restore: impl FnOnce(&Path) -> Result<Manifest, BackupError>,
) -> Result<Manifest, BackupError> {
    let now = || Clock::system().timestamp();
    backup::install(&config.server.data, boot::options(config, false), now, |staged| {
        let manifest = restore(staged)?;
        newer
            .apply_to_directory(staged, &manifest)
            .map_err(|error| as_backup_error(&config.server.data, &error))?;
        restored::write_name(staged, &manifest)?;
        Ok(manifest)
    })
}

/// Connects to the PostgreSQL database and locks it. Returns `None` if `store.postgres` is not set. Blocks the thread.
pub(crate) fn connect(config: &Config) -> anyhow::Result<Option<PostgresEngine>> {
    if config.store.postgres.is_some() {
        store::open::remote::check_unused(&config.server.data)?;
    }
    main_options(config)?
        .map(PostgresEngine::open)
        .transpose()
        .context(FAILED)
}

/// Opens a read-only snapshot of the store in another database, without locking that database. `url` may be a reference to a secret
/// that holds the URL. Blocks the thread.
pub(crate) fn read_only(config: &Config, url: &str) -> Result<Box<dyn Snapshot>, DatabaseError> {
    postgres_engine::read_only_snapshot(database_options(config, url))
}

/// Checks that this version can use the databases, and returns warnings. A server may be using them. Blocks.
pub(crate) fn check(config: &Config) -> anyhow::Result<Vec<String>> {
    store::open::remote::check_dir(&config.server.data)?;
    Ok(check_each(config, |_| true)?.warnings)
}

/// The warnings from checking the configured databases.
#[derive(Default)]
pub(crate) struct DatabaseFindings {
    /// Warnings about databases that have answered.
    pub(crate) warnings: Vec<String>,
    /// A warning for each database that could not be checked.
    pub(crate) unchecked: Vec<String>,
}

/// Checks the databases, and fails only if one answers and is unsuitable. An unreachable database gives a warning, because a
/// configuration is often checked by a different user than the server's, or on another machine. Blocks the thread.
pub(crate) fn check_reachable(config: &Config) -> anyhow::Result<DatabaseFindings> {
    check_each(config, |error| matches!(error, DatabaseError::Unsuitable(_)))
}

fn check_each(config: &Config, is_fatal: fn(&DatabaseError) -> bool) -> anyhow::Result<DatabaseFindings> {
    let mut databases = Vec::new();
    if let Some(url) = &config.store.postgres {
        databases.push((MAIN_SHARD, "store.postgres".to_owned(), url.as_str()));
    }
    for (name, url) in shard_urls(config) {
        databases.push((name, format!("shards.{name}.postgres"), url));
    }

    let mut store = StoreCheck::new(databases.iter().map(|(name, ..)| (*name).to_owned()).collect());
    let mut findings = DatabaseFindings::default();
    for (name, setting, url) in databases {
        match store.check(name, database_options(config, url)) {
            Ok(found) => findings
                .warnings
                .extend(found.iter().map(|warning| format!("{setting}: {warning}"))),
            Err(error) if is_fatal(&error) => anyhow::bail!("cannot use the database ({setting}): {error}"),
            Err(error) => findings
                .unchecked
                .push(format!("{setting}: the database is not checked: {error}")),
        }
    }
    Ok(findings)
}

/// Opens the store, and retries as long as a database is down or another process holds its exclusive lock.
pub(crate) async fn wait_and_open(config: &Config) -> anyhow::Result<(Store, OpenReport)> {
    let _extension = systemd::extend_start();
    let copy = config.clone();
    supervision::blocking(move || secrets::read_all(&copy)).await?;

    let mut logged = String::new();
    loop {
        let copy = config.clone();
        let why = match supervision::blocking(move || open_store_to_serve(&copy)).await {
            Err(why) if is_temporary(&why) => why.root_cause().to_string(),
            opened => return opened,
        };

        if why != logged {
            tracing::warn!(target: "angarium::store", why, "waiting for the database");
            logged = why;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn is_temporary(why: &anyhow::Error) -> bool {
    why.downcast_ref().is_some_and(DatabaseError::is_temporary)
        || matches!(why.downcast_ref(), Some(StoreError::Unavailable(_)))
}

fn shard_urls(config: &Config) -> impl Iterator<Item = (&str, &str)> {
    let shards = config.shards.iter();
    shards.filter_map(|(name, shard)| Some((name.as_str(), shard.postgres.as_deref()?)))
}

fn shard_failed(name: &str) -> String {
    format!("cannot use the database (shards.{name}.postgres)")
}

fn main_options(config: &Config) -> anyhow::Result<Option<PostgresOptions>> {
    let Some(setting) = &config.store.postgres else {
        return Ok(None);
    };
    store::open::remote::check_dir(&config.server.data)?;
    Ok(Some(database_options(config, setting)))
}

/// The connection options for one database. `setting` is a URL, or a reference to a secret that holds the URL.
fn database_options(config: &Config, setting: &str) -> PostgresOptions {
    let setting = setting.to_owned();
    let url = move || match SecretReference::new(&setting) {
        Some(secret) => read_secret(&secret).map_err(|why| format!("{secret}: {why}")),
        None => Ok(setting.clone()),
    };

    PostgresOptions {
        url: Box::new(url),
        readers: config.store.postgres_connections as usize,
        timeout: config.store.postgres_timeout,
        cache_bytes: config.store.cache.as_bytes(),
    }
}
