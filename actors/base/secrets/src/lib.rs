//! Reads the secrets of the configuration at the start, at each reload and at an interval (docs/operate/secrets.md).
//!
//! The actor is supervised by `/` (permanent), and has a task for each source, so that a source that hangs delays no other. Its
//! death loses only the log-ins to secret managers: the values are in [`runtime::secret`], where their users get them.
//!
//! `source` reads one source: `vault`, `aws` and `azure` know the managers, and use `client`. `list` is the operation.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod aws;
mod azure;
mod client;
mod list;
mod source;
mod vault;

use std::{io, sync::Arc, time::Duration};

use config::{Config, SecretReference, SecretsConfig};
use futures_util::future::join_all;
use runtime::secret::{forget_secret, secret_changes, secret_state};
use supervision::{Actor, ActorError, Backoff, Context, Settings, Tasks};
use tokio::{
    runtime::Builder,
    time::{sleep, timeout},
};

pub use self::{
    aws::{AwsKeys, AwsRole},
    list::{SecretList, SecretRow, secret_rows},
};
use self::{client::ManagerClient, source::SecretSource};

/// How long the start and a reload wait for new secrets, so that the first deliveries usually have them.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// How much longer the start and a reload wait for secrets that are certificates, which every client needs.
const CERTIFICATE_WAIT: Duration = Duration::from_secs(3);
/// The first and the longest retry delay after a failed read. The delay doubles with each failure.
const FIRST_RETRY: Duration = Duration::from_secs(1);
const LAST_RETRY: Duration = Duration::from_secs(60);

/// Reads all secrets once, for a command that works without a server. Blocks for at most `secrets.timeout`.
///
/// # Errors
/// Only when the system refuses resources. [`secret_rows`] has the errors of the sources.
pub fn read_all(config: &Config) -> io::Result<()> {
    read_once(&config.secrets, &SecretSource::all(config.secret_references()))
}

/// Reads the certificates and keys that are secrets, which are needed before the actor has the configuration. Blocks.
///
/// # Errors
/// Fails only if the system refuses resources, like [`read_all`].
pub fn read_certificates(config: &Config) -> io::Result<()> {
    let mut settings = config.secrets.clone();
    settings.timeout = settings.timeout.min(CERTIFICATE_WAIT);
    read_once(&settings, &SecretSource::all(config.certificate_references()))
}

fn read_once(config: &SecretsConfig, sources: &[SecretSource]) -> io::Result<()> {
    if !sources.is_empty() {
        let client = ManagerClient::new(config);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(join_all(sources.iter().map(|source| source.refresh(&client))));
        // Do not wait for the runtime's threads: a DNS lookup may still be running.
        runtime.shutdown_background();
    }
    Ok(())
}

/// This message type is kept only for compatibility. When a task of the actor panics, the actor crashes without getting a message.
pub enum Msg {
    /// A task has panicked.
    Panicked,
}

/// The actor that keeps the secrets of the configuration up to date.
pub struct SecretKeeper;

/// The state of the [`SecretKeeper`].
pub struct State {
    client: Arc<ManagerClient>,
    secrets: Vec<SecretReference>,
    tasks: Tasks,
}

impl Actor for SecretKeeper {
    const CLASS: &'static str = "secrets";
    type Msg = Msg;
    type Args = ();
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, (): ()) -> Result<State, ActorError> {
        let config = ctx.settings().shared_of::<Config>();
        let mut state = State {
            client: Arc::new(ManagerClient::new(&config.secrets)),
            secrets: Vec::new(),
            tasks: ctx.tasks(),
        };
        state.follow(&config).await;
        Ok(state)
    }

    async fn handle(_: &Context<Msg>, Msg::Panicked: Msg, _: &mut State) -> Result<(), ActorError> {
        Err(ActorError::because("reading a secret has panicked"))
    }

    async fn configure(ctx: &Context<Msg>, _: &Settings, state: &mut State) -> Result<(), ActorError> {
        state.follow(&ctx.settings().shared_of::<Config>()).await;
        Ok(())
    }
}

impl State {
    /// Starts reading the secrets of a configuration, and forgets all others.
    async fn follow(&mut self, config: &Config) {
        self.tasks.shutdown().await;
        let secrets: Vec<_> = config.secret_references().into_iter().map(|(_, it)| it).collect();
        let unused = self.secrets.iter().filter(|old| !secrets.contains(old));
        unused.for_each(forget_secret);
        self.secrets = secrets;
        // The logins to secret managers are kept unless their settings have changed: the secret id of an AppRole may have a limited
        // number of uses.
        if self.client.config != config.secrets {
            self.client = Arc::new(ManagerClient::new(&config.secrets));
        }
        let mut changes = secret_changes();
        for source in SecretSource::all(config.secret_references()) {
            self.tasks
                .spawn("refresh", keep_fresh(source, Arc::clone(&self.client)));
        }
        let is_pending = |secret: &SecretReference| {
            let state = secret_state(secret);
            state.read.is_none() && state.error.is_none()
        };
        let secrets = &self.secrets;
        let attempted = async { while secrets.iter().any(is_pending) && changes.changed().await.is_ok() {} };
        let _ = timeout(FIRST_WAIT, attempted).await;
    }
}

async fn keep_fresh(source: SecretSource, client: Arc<ManagerClient>) {
    let interval = client.config.refresh;
    let mut backoff = Backoff::new(FIRST_RETRY, LAST_RETRY);
    loop {
        if source.refresh(&client).await {
            backoff.reset();
            sleep(interval).await;
        } else {
            sleep(backoff.next_wait().min(interval)).await;
        }
    }
}
