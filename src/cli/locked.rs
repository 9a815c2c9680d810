//! Handles a locked store: its records are encrypted, and the master key is missing or wrong. Only the key file can be read in that
//! state.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context as _, ensure};
use config::Config;
use maintenance::encryption::master_key;
use membership::start::is_member;
use operation_schema::{
    Exit,
    protocol::{self, End, Request},
};
use runtime::{
    admin::{Changed, Notes},
    clock::Clock,
};
use serde_json::Value;
use store::{
    blob::EncryptionError,
    open::{OpenError, OpenReport},
    sealing::key_file,
    store::Store,
};

use crate::{
    boot::{LOCKED, open_store},
    systemd,
};

const STATUS: &str = "encryption status";
const RECOVER: &str = "encryption recover";

/// How often a server with a locked store checks whether its keys have changed.
const LOCAL_INTERVAL: Duration = Duration::from_secs(1);
/// How often a server with a locked store fetches the master key again, if the key comes from a secret manager.
const REMOTE_INTERVAL: Duration = Duration::from_secs(10);

/// Opens the store as soon as its master key is available. Until then the store is kept closed, so that `encryption recover` can open
/// it.
pub(super) async fn wait_for_key(
    config: &Config,
    open: impl AsyncFn() -> anyhow::Result<(Store, OpenReport)>,
) -> anyhow::Result<(Store, OpenReport)> {
    let is_remote = config
        .encryption
        .master_key
        .as_ref()
        .is_some_and(|key| !key.is_local());
    let interval = if is_remote {
        REMOTE_INTERVAL
    } else {
        LOCAL_INTERVAL
    };
    if is_remote && config.server.data.join(key_file::NAME).exists() {
        read_master_key(config).await?;
    }

    let mut waiting = None;
    loop {
        let tried = keys(config);
        let opened = open().await.and_then(|(store, report)| {
            store.sealer()?;
            Ok((store, report))
        });
        match opened {
            Err(why) if why.is::<EncryptionError>() => {
                tracing::error!(target: "angarium::store", %why, "{LOCKED}; waiting for the master key");
                waiting.get_or_insert_with(systemd::extend_start);
            }
            // An administrator's command, such as `encryption recover`, still has the store open.
            Err(why) if waiting.is_some() && matches!(why.downcast_ref(), Some(OpenError::InUse { .. })) => {
                tokio::time::sleep(LOCAL_INTERVAL).await;
                continue;
            }
            opened => return opened,
        }

        while keys(config) == tried {
            tokio::time::sleep(interval).await;
            if is_remote {
                read_master_key(config).await?;
            }
        }
    }
}

/// The master key and the content of the key file. Opening a locked store is worth retrying only after one of them has changed.
fn keys(config: &Config) -> (Option<String>, Option<Vec<u8>>) {
    let file = fs::read(config.server.data.join(key_file::NAME));
    (master_key(config).and_then(|read| read().ok()), file.ok())
}

/// Fetches the secrets, including the master key. The actor that normally fetches secrets is not running yet.
async fn read_master_key(config: &Config) -> anyhow::Result<()> {
    let config = config.clone();
    Ok(supervision::blocking(move || secrets::read_all(&config)).await?)
}

/// Opens the store for an operation. If the store is locked, only `encryption status` and `encryption recover` are allowed. Blocks the
/// thread.
pub(super) fn open_for(config: &Config, request: &Request) -> anyhow::Result<Store> {
    let accept_truncation = request.request.contains_key("accept_truncation");
    let (mut store, report) = open_store(config, accept_truncation)?;
    if accept_truncation {
        explain_acceptance(&store, report.accepted_loss.as_deref());
    }

    // Repair the key file before `encryption recover` runs, because the operation needs the root key to write its audit entry.
    if request.operation == RECOVER && store.sealer().is_err() {
        recover_key_file(config, request)?;
        drop(store);
        (store, _) = open_store(config, accept_truncation)?;
    }

    if request.operation != STATUS {
        store.sealer().context(LOCKED)?;
    }
    Ok(store)
}

/// Prints what `--accept-truncation` has done while the store was opened. The report of `check store` that follows does not mention
/// it.
fn explain_acceptance(store: &Store, loss: Option<&str>) {
    match loss {
        Some(loss) => eprintln!("Accepted the loss: {loss}."),
        None => eprintln!("This data directory knows of no lost commands."),
    }
    if loss.is_some() || store.is_remote() {
        eprintln!(
            "Advanced the UIDs of all mailboxes, so that mail programs do not take new mail for lost mail."
        );
    }
    if store.is_remote() {
        eprintln!("All nodes can start now, and will rebuild their search indexes.");
    }
}

/// Whether the request is `encryption recover` on an encrypted cluster member, which [`recover_member`] handles.
pub(super) fn is_recovery_of_member(data: &Path, request: &Request) -> bool {
    request.operation == RECOVER && is_member(data) && data.join(key_file::NAME).exists()
}

/// Repairs only the key file of a stopped cluster member, so that the node can start with the new master key. The store is not
/// changed, because only the running cluster may write to it.
pub(super) fn recover_member(config: &Config, request: &Request) -> anyhow::Result<End> {
    recover_key_file(config, request)?;
    eprintln!(
        "This node can start now. When the cluster runs, `encryption status` says whether it needs `encryption rotate`."
    );

    let changed = Changed {
        receipt: None,
        answer: Some(Notes::default()),
    };
    let answer = protocol::answer(&changed).map_err(|why| anyhow::Error::msg(why.message))?;
    Ok(serde_json::from_str(&serde_json::to_string(&End::of(
        Exit::DONE,
        answer,
    ))?)?)
}

fn recover_key_file(config: &Config, request: &Request) -> anyhow::Result<()> {
    ensure!(!request.dry_run, "a locked store has no dry run");
    let known = request
        .request
        .get("key")
        .and_then(Value::as_str)
        .context("the key is required")?;
    let now = Clock::system().timestamp();
    Ok(key_file::recover(
        &config.server.data,
        master_key(config).as_ref(),
        known,
        now,
    )?)
}
