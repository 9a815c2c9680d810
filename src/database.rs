//! Opens the store with the engine that the configuration names.

use std::{path::Path, time::Duration};

use anyhow::Context as _;
use config::{Config, SecretReference};
use postgres_engine::{DatabaseError, PostgresEngine, PostgresOptions};
use runtime::{clock::Clock, secret::read_secret};
use store::{
    backup::{self, BackupError, Manifest},
    open::OpenReport,
    options::Options,
    store::Store,
};

use crate::{
    boot::{self, open_store},
    systemd,
};

const FAILED: &str = "cannot use the database (store.postgres)";

/// The retry interval while the database is down or locked.
const PAUSE: Duration = Duration::from_millis(200);

/// Opens the store in PostgreSQL, or else in the data directory. Blocks.
pub(crate) fn open(config: &Config, options: Options) -> anyhow::Result<(Store, OpenReport)> {
    let data = &config.server.data;
    match connect(config)? {
        Some(engine) => Ok(Store::open_remote(data, engine, options)?),
        None => {
            Store::open(data, options).with_context(|| format!("cannot open the store in {}", data.display()))
        }
    }
}

/// Runs `restore` in a staging directory, advances the UIDs, and renames it to the data directory. Blocks.
pub(crate) fn install_restored(
    config: &Config,
    restore: impl FnOnce(&Path) -> Result<Manifest, BackupError>,
) -> Result<Manifest, BackupError> {
    let now = || Clock::system().timestamp();
    backup::install(&config.server.data, boot::options(config, false), now, restore)
}

/// Locks the database, if there is one. Blocks.
pub(crate) fn connect(config: &Config) -> anyhow::Result<Option<PostgresEngine>> {
    if config.store.postgres.is_some() {
        store::open::remote::check_unused(&config.server.data)?;
    }
    options(config)?
        .map(PostgresEngine::open)
        .transpose()
        .context(FAILED)
}

/// Checks that this version can use the database, if there is one. A server may be using it. Blocks.
pub(crate) fn check(config: &Config) -> anyhow::Result<()> {
    options(config)?
        .map_or(Ok(()), PostgresEngine::check)
        .context(FAILED)
}

/// Opens the store when the database answers and no other node has it.
pub(crate) async fn wait_and_open(config: &Config) -> anyhow::Result<(Store, OpenReport)> {
    let _extension = systemd::extend_start();
    let copy = config.clone();
    tokio::task::spawn_blocking(move || secrets::read_all(&copy)).await??;

    let mut logged = String::new();
    loop {
        let copy = config.clone();
        let why = match tokio::task::spawn_blocking(move || open_store(&copy, false)).await? {
            Err(why) if why.downcast_ref().is_some_and(DatabaseError::is_temporary) => {
                why.root_cause().to_string()
            }
            opened => return opened,
        };

        if why != logged {
            tracing::warn!(target: "angarium::store", why, "waiting for the database");
            logged = why;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

fn options(config: &Config) -> anyhow::Result<Option<PostgresOptions>> {
    let Some(setting) = config.store.postgres.clone() else {
        return Ok(None);
    };
    store::open::remote::check_dir(&config.server.data)?;

    let url = move || match SecretReference::new(&setting) {
        Some(secret) => read_secret(&secret).map_err(|why| format!("{secret}: {why}")),
        None => Ok(setting.clone()),
    };
    Ok(Some(PostgresOptions {
        url: Box::new(url),
        readers: config.store.postgres_connections as usize,
        timeout: config.store.postgres_timeout,
        cache_bytes: config.store.cache.as_bytes(),
    }))
}
