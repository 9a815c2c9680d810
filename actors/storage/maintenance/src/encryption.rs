//! Operations on the encryption of the store, and the master key from the configuration.

use std::{path::Path, sync::Arc};

use auth::Secret;
use config::Config;
use message::time::Timestamp;
use operation_schema::{Exit, Problem, Spec, Time};
use runtime::{
    admin::{AdminContext, Arg, Call, Changed, Notes, Operation},
    secret::read_master_key,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    blob::{EncryptionError, MasterKeySource, NewRecoveryKey},
    command::{Batch, Command},
    key::{
        SYSTEM_TENANT,
        encryption::{ENCRYPTION_MARKS, MASTER, RECOVERY, WRAPPED_KEYS},
        tenant::ONLY,
    },
    open::mark_encrypted,
    read::outbound::saved,
    store::{CLUSTER_DIR, Store},
    view::View,
};

/// The minimum length of a master key. It is not stretched like a password, so it must be too long to guess.
const MIN_MASTER_KEY: usize = 32;
/// From this format level on, all nodes of a cluster can decrypt.
const MIN_FORMAT_LEVEL: u32 = 3;
/// From this format level on, all nodes of a cluster can read encrypted (sealed) records.
const SEALING_FORMAT_LEVEL: u32 = 4;
const UPGRADE_FIRST: &str = "upgrade all nodes of the cluster first";
const NOT_SEALED: &str = "addresses of accounts and aliases; names of folders and files; sizes, times and flags; the list of refusals";
const NOT_SEALED_IN_DATABASE: &str = "addresses of accounts and aliases; names of folders and files; sizes, times and flags; the \
    list of refusals; copies from before in the free space, the WAL and the backups of PostgreSQL";
const NOT_ENCRYPTED: &str = "mail from before that time; subjects, addresses and other header fields; calendars, contacts and keys; \
    the search index. `encryption extend` encrypts them";
const NOT_ROTATED: &str = "encryption.master_key is not the key of this store any more: if you have replaced it, run \
    `encryption rotate` before the next restart; otherwise put the old one back";

/// Gives a store the master key of a configuration, if that has one. The key is read when it is needed.
pub fn set_master_key(store: &Store, config: &Config) {
    if let Some(source) = master_key(config) {
        store.set_master_key(source);
    }
}

/// Where the master key of a configuration comes from, if it has one.
#[must_use]
pub fn master_key(config: &Config) -> Option<MasterKeySource> {
    let reference = config.encryption.master_key.clone()?;
    Some(Arc::new(move || {
        let key = read_master_key(&reference).map_err(|why| format!("{reference}: {why}"))?;
        match key.trim().len() >= MIN_MASTER_KEY {
            true => Ok(key),
            false => Err(format!("{reference} has fewer than {MIN_MASTER_KEY} characters")),
        }
    }))
}

/// Show whether mail is encrypted on disk, and whether the master key of this node opens it
#[derive(Deserialize, JsonSchema)]
pub struct EncryptionStatus {}

/// The state of encryption on one node.
#[derive(Serialize, JsonSchema)]
pub struct EncryptionReport {
    /// off; on; or locked: mail can be neither read nor stored.
    pub state: &'static str,
    /// Why the store is locked, or would be after a restart.
    pub problem: Option<String>,
    /// When encryption was turned on.
    since: Option<Time>,
    /// What was stored before: clear; encrypting; removing clear copies; or encrypted.
    old_data: Option<&'static str>,
    /// What stays readable without the key.
    not_encrypted: Option<&'static str>,
    /// Where the master key is.
    master_key: Option<String>,
    master_key_since: Option<Time>,
    recovery_key_since: Option<Time>,
}

impl EncryptionReport {
    /// Reads the state of encryption on this node.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn read(context: &AdminContext) -> Result<Self, Problem> {
        let master_key = context.config().encryption.master_key.clone();
        let data = context.config().server.data.clone();
        let read = move |store: &Store| {
            let view = store.snapshot();
            let wrapped = |name| saved(&view, &WRAPPED_KEYS, SYSTEM_TENANT, name);
            let state = match (view.is_encrypted()?, view.check_unlocked()) {
                (false, _) => "off",
                (true, Ok(())) => "on",
                (true, Err(_)) => "locked",
            };
            let readable = if !view.is_sealed()? {
                NOT_ENCRYPTED
            } else if store.is_remote() {
                NOT_SEALED_IN_DATABASE
            } else {
                NOT_SEALED
            };
            Ok::<_, Problem>(Self {
                state,
                problem: store.check_master_key().err().map(|why| match why {
                    EncryptionError::WrongMasterKey if state == "on" => NOT_ROTATED.to_owned(),
                    why => why.to_string(),
                }),
                since: saved(&view, &ENCRYPTION_MARKS, SYSTEM_TENANT, ONLY)?.map(|mark| mark.since.into()),
                old_data: view.is_encrypted()?.then_some(old_data(store, &data)?),
                not_encrypted: view.is_encrypted()?.then_some(readable),
                master_key: master_key.map(|reference| reference.to_string()),
                master_key_since: wrapped(MASTER)?.map(|key| key.at.into()),
                recovery_key_since: wrapped(RECOVERY)?.map(|key| key.at.into()),
            })
        };
        context.read(read).await
    }
}

/// How far this node has encrypted the data from before encryption was turned on. Blocks.
fn old_data(store: &Store, data: &Path) -> Result<&'static str, Problem> {
    let view = store.snapshot();
    // A cluster member writes the file `encrypted` once its Raft log and its own private key are encrypted.
    let has_clear_log =
        store.is_replica() && !store.is_remote() && !data.join(CLUSTER_DIR).join("encrypted").exists();
    Ok(if !view.is_sealed()? {
        "clear"
    } else if !view.is_all_encrypted()? {
        "encrypting"
    } else if has_clear_log || !store.is_scrubbed() {
        "removing clear copies"
    } else {
        "encrypted"
    })
}

impl Operation for EncryptionStatus {
    const SPEC: Spec = Spec::read("encryption status");
    type Answer = EncryptionReport;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<EncryptionReport, Problem> {
        EncryptionReport::read(context).await
    }

    fn exit(answer: &EncryptionReport) -> Exit {
        answer.problem.as_ref().map_or(Exit::DONE, |_| Exit::FAILED)
    }
}

/// A recovery key. It is not stored, and cannot be shown again.
#[derive(Serialize, JsonSchema)]
pub struct RecoveryKeyAnswer {
    recovery_key: String,
    note: &'static str,
}

/// Encrypt mail, calendars, contacts, keys and the search index, and print the recovery key
#[derive(Deserialize, JsonSchema)]
pub struct EncryptionEnable {}

impl Operation for EncryptionEnable {
    const SPEC: Spec = Spec::permanent(
        "encryption enable",
        "from now on the server does not start without the key",
    );
    type Answer = Changed<RecoveryKeyAnswer>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        require_encrypted(context, false).await?;
        // Refused with several shards: the owner of another shard could still write plaintext records after its tenants' records
        // were encrypted.
        if !context.config().shards.is_empty() {
            return Err(Problem::failed(
                "encryption must be turned on before shards are added",
            ));
        }
        if !has_format_level(context, MIN_FORMAT_LEVEL).await? {
            return Err(Problem::failed(UPGRADE_FIRST));
        }
        if !has_format_level(context, SEALING_FORMAT_LEVEL).await? {
            let what = "encrypt new mail; `encryption extend` encrypts the rest when all nodes are upgraded";
            return new_recovery_key(context, call, what, View::begin_encryption).await;
        }
        new_recovery_key(context, call, "encrypt the store", begin_with_sealing).await
    }
}

fn begin_with_sealing(view: &View, now: Timestamp) -> Result<NewRecoveryKey, EncryptionError> {
    let (command, recovery_key) = view.begin_encryption(now)?;
    let mut commands = match command {
        Command::Batch(Batch(commands)) => commands,
        command => vec![command],
    };
    commands.push(View::begin_sealing(now)?);
    Ok((Command::Batch(Batch(commands)), recovery_key))
}

async fn has_format_level(context: &AdminContext, level: u32) -> Result<bool, Problem> {
    let node = context.node.clone();
    context.read(move |_| node.has_format_level(level)).await
}

/// Also encrypt records, the search index and old mail, in a store whose encryption an earlier version has turned on
#[derive(Deserialize, JsonSchema)]
pub struct EncryptionExtend {}

impl Operation for EncryptionExtend {
    const SPEC: Spec = Spec::permanent(
        "encryption extend",
        "from now on the server does not start without the key",
    );
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_encrypted(context, true).await?;
        if context.read(|store| store.snapshot().is_sealed()).await? {
            return Err(Problem::failed("encryption covers the whole store already"));
        }
        if !has_format_level(context, SEALING_FORMAT_LEVEL).await? {
            return Err(Problem::failed(UPGRADE_FIRST));
        }
        context.read(Store::check_master_key).await?;

        let command = View::begin_sealing(context.clock.timestamp())?;
        let at = context.clone();
        let work = async move {
            at.propose(command).await?;
            Ok(Notes::default())
        };
        call.change("encrypt the store").make(context, work).await
    }
}

/// Replace the recovery key, and print the new one
#[derive(Deserialize, JsonSchema)]
pub struct EncryptionRecoveryKey {}

impl Operation for EncryptionRecoveryKey {
    const SPEC: Spec = Spec::permanent(
        "encryption recovery-key",
        "the old recovery key no longer opens the store",
    );
    type Answer = Changed<RecoveryKeyAnswer>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        require_encrypted(context, true).await?;
        let what = "replace the recovery key";
        new_recovery_key(context, call, what, View::replace_recovery_key).await
    }
}

async fn new_recovery_key(
    context: &AdminContext,
    call: &Call,
    what: &str,
    prepare: fn(&View, Timestamp) -> Result<NewRecoveryKey, EncryptionError>,
) -> Result<Changed<RecoveryKeyAnswer>, Problem> {
    let (now, at) = (context.clock.timestamp(), context.clone());
    let (command, recovery_key) = context.read(move |store| prepare(&store.snapshot(), now)).await?;
    let work = async move {
        let data = at.config().server.data.clone();
        at.read(move |_| mark_encrypted(&data)).await?;
        at.propose(command).await?;
        let note = "It is shown only once. Keep it apart from the server and its backups.";
        Ok(RecoveryKeyAnswer { recovery_key, note })
    };
    call.change(what).make(context, work).await
}

/// Make the new value of encryption.master_key the master key, while the server that was started with the old value still runs
#[derive(Deserialize, JsonSchema)]
pub struct EncryptionRotate {}

impl Operation for EncryptionRotate {
    const SPEC: Spec = Spec::harmless("encryption rotate");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_encrypted(context, true).await?;
        // Check that the configured key is really new. Otherwise a secret that has not been read again yet would seem to be
        // rotated.
        let is_in_use = |store: &Store| Ok::<_, Problem>(store.check_master_key().is_ok());
        if context.read(is_in_use).await? {
            return Err(Problem::failed(
                "encryption.master_key has not changed: change the secret, and run `reload`",
            ));
        }
        replace_master_key(context, call, None).await
    }
}

/// Make the value of encryption.master_key the master key, with the recovery key or the previous master key
#[derive(Deserialize, JsonSchema)]
pub struct EncryptionRecover {
    key: Arg<Secret>,
}

impl Operation for EncryptionRecover {
    const SPEC: Spec = Spec::harmless("encryption recover");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        require_encrypted(context, true).await?;
        let known = String::from_utf8_lossy(self.key.0.expose()).into_owned();
        replace_master_key(context, call, Some(known)).await
    }
}

async fn replace_master_key(
    context: &AdminContext,
    call: &Call,
    known: Option<String>,
) -> Result<Changed, Problem> {
    let (now, at) = (context.clock.timestamp(), context.clone());
    let work = async move {
        let prepare = move |store: &Store| store.snapshot().replace_master_key(known.as_deref(), now);
        at.propose(at.read(prepare).await?).await?;
        Ok(Notes::default())
    };
    call.change("replace the master key").make(context, work).await
}

async fn require_encrypted(context: &AdminContext, wanted: bool) -> Result<(), Problem> {
    match context.read(|store| store.snapshot().is_encrypted()).await? {
        found if found == wanted => Ok(()),
        true => Err(Problem::failed(
            "encryption is on already; `encryption recovery-key` makes a new recovery key",
        )),
        false => Err(Problem::failed(
            "encryption is off; `encryption enable` turns it on",
        )),
    }
}
