//! `angarium serve`: sets up the process, runs the server, and handles the signals for reloading and stopping.

use std::{
    io::{self, Write as _},
    net::SocketAddr,
    pin::pin,
    process::ExitCode,
    sync::Arc,
};

use clap::Args;
use config::{Config, Profile, Protocol};
use membership::{
    start::{check_key_for_copy, is_member, prepare_store_with_key, replace_if_damaged},
    stop::StopReason,
};
use message::address::EmailAddress;
use store::{open::OpenReport, store::Store};
use supervision::{Tasks, catching, report_panic};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::{check, locked};
use crate::{
    allocator,
    boot::{Clock, Reloads, Server, Setup, add_account, open_store, options},
    handover::Inherited,
    limits, log, privileges,
    restart::Launch,
    sources::Sources,
    systemd,
};

#[derive(Args)]
pub(super) struct Serve {
    #[command(flatten)]
    pub(super) sources: Sources,
    /// Only check the configuration, like "check config"
    #[arg(long)]
    validate_only: bool,
    /// Run as this user after a start as root, with the right to bind ports below 1024 (default: the owner of the store)
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
}

impl Serve {
    /// Runs the server until it is stopped, has failed or must restart.
    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let inherited = Inherited::take()?;
        let launch = Launch::current(inherited.is_socket_activated());
        let loaded = self.sources.initial()?;
        let config = &loaded.sourced.config;
        if self.validate_only {
            check::print_warnings(&loaded.warnings)?;
            return check::check_config(config, &self.sources);
        }

        // Drop root privileges before the log and the store are opened, so that their files belong to the unprivileged user.
        let has_changed_user = match &self.user {
            Some(user) => {
                privileges::become_user(user, &config.server.data)?;
                true
            }
            None => privileges::become_owner(&config.server.data)?,
        };

        let (logging, log) = log::start(&config.log)?;
        supervision::watch_panics();
        let descriptors = limits::raise_descriptors();
        tracing::info!(target: "angarium", descriptors, profile = %config.server.profile, "starting");
        for warning in &loaded.warnings {
            tracing::warn!(target: "angarium", warning, "the configuration has a setting that needs attention");
        }

        let runtime = tokio::runtime::Builder::new_multi_thread()
            .thread_keep_alive(crate::allocator::IDLE_THREAD_LIFETIME)
            .enable_all()
            .build()?;
        let setup = Setup {
            loaded,
            loader: Arc::new(self.sources.clone()),
            subscribers: vec![log],
            clock: Clock::system(),
            inherited,
        };
        allocator::shorten_purge_delay();
        #[expect(
            clippy::disallowed_methods,
            reason = "the allocator belongs to the process, which serves without this task"
        )]
        runtime.spawn(allocator::release_free_memory());

        let served = runtime.block_on(async {
            tokio::select! {
                served = serve(setup) => served,
                panic = supervision::essential_panic() => Err(anyhow::Error::msg(panic)),
            }
        });
        // Do not wait for blocking reads whose results are not needed any more.
        runtime.shutdown_background();

        let Err(why) = &served else { return served };
        if let Some(StopReason::Restart(why)) = why.downcast_ref() {
            tracing::warn!(target: "angarium", why, "restarting");
            drop(logging);
            return launch.repeat(has_changed_user);
        }
        // Log the error too: the caller prints it only on standard error, which may not be recorded anywhere.
        tracing::error!(target: "angarium", why = format!("{why:#}"), "the server has failed");
        served
    }
}

/// Opens the store. A cluster member may first have to copy the store from another node.
async fn open(config: &Config, clock: Clock) -> anyhow::Result<(Store, OpenReport)> {
    if config.store.postgres.is_some() {
        return crate::database::wait_and_open(config).await;
    }

    let data = &config.server.data;
    if !is_member(data) {
        crate::old_data::convert_at_start(config).await?;
        return open_store(config, false);
    }

    let _extension = systemd::extend_start();
    let master_key = maintenance::encryption::master_key(config);
    check_key_for_copy(data, master_key.as_ref())?;
    prepare_store_with_key(data, options(config, false), clock, master_key.as_ref()).await?;
    open_store(config, false).map_err(|error| {
        let replaced = error
            .downcast_ref()
            .and_then(|error| replace_if_damaged(data, error));
        match replaced {
            Some(reason) => reason.into(),
            None => error,
        }
    })
}

/// Opens the store, starts the supervision tree, and reports that the server is ready.
async fn serve(setup: Setup) -> anyhow::Result<ExitCode> {
    let mut signals = Signals::listen()?;
    let config = &setup.loaded.sourced.config;

    let (store, report) = tokio::select! {
        opened = locked::wait_for_key(config, async || open(config, setup.clock).await) => opened?,
        () = signals.stop() => return Ok(ExitCode::SUCCESS),
    };
    tracing::info!(
        target: "angarium",
        sequence = report.sequence,
        took = ?report.took,
        swept_uploads = report.swept_uploads,
        torn_octets = report.torn_octets,
        "store opened",
    );

    // The store counts as new until its first write, because an earlier start may have been killed before it printed the password.
    // Nodes that share a database never count as new, because none of them is the first.
    let is_new = report.sequence == 0 && config.cluster.address.is_none();
    let is_first_start = is_new && config.server.profile == Profile::Development;
    if is_first_start {
        // Print the password before any later step can fail, because it is shown only once.
        eprintln!("{}", create_account(config, &store).await?);
    }

    let server = Server::start_with(setup, store).await?;
    if is_first_start && let Some(link) = server.login_link().await? {
        eprintln!(
            "Open the console with this link, which works once; angarium web prints another:\n\n    {link}\n"
        );
    }

    let ready = server.ready_line();
    if let Err(error) = writeln!(io::stdout(), "{ready}") {
        tracing::warn!(target: "angarium", %error, "cannot write to standard output");
    }
    systemd::ready(&ready);

    let tree = server.tree.clone();
    tokio::select! {
        stopped = run_until_stopped(server, signals) => stopped,
        never = tree.list_unowned_panics() => match never {},
    }
}

/// Reloads after each SIGHUP, until a signal, a failure or the cluster ends the server.
async fn run_until_stopped(server: Server, mut signals: Signals) -> anyhow::Result<ExitCode> {
    let mut requested = pin!(server.stop_requested());
    let watchdog = systemd::watchdog(&server.tree);

    // Only one reload runs at a time. Any number of SIGHUPs during a reload cause exactly one more reload.
    let mut reloads = Tasks::nested();
    let mut must_reload_again = false;
    loop {
        tokio::select! {
            signal = signals.next() => match signal {
                "SIGHUP" if reloads.is_empty() => {
                    reloads.spawn("reload", reload(server.reloads()));
                }
                "SIGHUP" => must_reload_again = true,
                signal => {
                    tracing::info!(target: "angarium", signal, "stopping");
                    break;
                }
            },
            Some(()) = reloads.join_next() => {
                if must_reload_again {
                    must_reload_again = false;
                    reloads.spawn("reload", reload(server.reloads()));
                }
            }
            why = server.failed() => return Err(why),
            reason = &mut requested => match reason {
                StopReason::Failed(_) => return Err(reason.into()),
                StopReason::Restart(_) => return stop_for_restart(server, signals, reason).await,
                StopReason::Removed => {
                    tracing::warn!(target: "angarium", why = %reason, "stopping");
                    break;
                }
            },
        }
    }

    drop(reloads);
    systemd::stopping();
    drop(watchdog);
    server.hand_over().await?;
    tracing::info!(target: "angarium", "stopped");
    Ok(ExitCode::SUCCESS)
}

/// Stops the server for a restart within this process, without notifying systemd. Returns `reason` as an error, so that the caller
/// restarts, unless SIGTERM or SIGINT has arrived in the meantime.
async fn stop_for_restart(
    server: Server,
    mut signals: Signals,
    reason: StopReason,
) -> anyhow::Result<ExitCode> {
    if let Err(why) = server.stop().await {
        tracing::warn!(target: "angarium", why = format!("{why:#}"), "cannot stop gracefully");
    }

    // Poll without waiting: only a signal that has already arrived cancels the restart.
    tokio::select! {
        biased;
        () = signals.stop() => Ok(ExitCode::SUCCESS),
        () = async {} => Err(reason.into()),
    }
}

/// The signals that the server handles.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl Signals {
    pub(super) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for SIGTERM or SIGINT.
    async fn stop(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for any of the signals, and returns its name.
    pub(super) async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.hangup.recv() => "SIGHUP",
        }
    }
}

/// Reloads the configuration. The reloader logs the result.
async fn reload(reloads: Reloads) {
    tracing::info!(target: "angarium", "reloading the configuration after SIGHUP");
    systemd::reloading();

    // Catch a panic here, because no actor supervises this task, and the server can continue with its old configuration.
    match catching(pin!(reloads.reload("SIGHUP"))).await {
        Ok(Ok(_)) => {}
        Ok(Err(why)) => tracing::error!(target: "angarium", %why, "configuration not reloaded"),
        Err(panic) => report_panic("reload", panic),
    }
    systemd::ready(&reloads.ready_line());
}

/// Creates the postmaster account of a new development server. Returns the text to print: the password and example commands.
async fn create_account(config: &Config, store: &Store) -> anyhow::Result<String> {
    let address = EmailAddress::parse(format!("postmaster@{}", config.server.hostname).as_bytes())?;
    let password = random_password();
    add_account(config, store, address.clone(), &password).await?;

    let mut examples = String::new();
    for listener in config.listeners.values() {
        match (listener.protocol, listener.bind.first().map(example_address)) {
            (Protocol::Smtp, Some(bind)) => {
                examples += &format!("    swaks --server {bind} --to {address}\n");
            }
            (Protocol::Pop3, Some(bind)) => {
                examples += &format!("    curl -s --user '{address}:{password}' pop3://{bind}/1\n");
            }
            _ => {}
        }
    }

    let data = config.server.data.display();
    Ok(format!(
        "Created a new store in {data} with one account:\n\n    \
         {address}    password {password}\n\n\
         Send a message to it, and read it:\n\n{examples}\n\
         Add another account: angarium account add NAME@DOMAIN --data {data}\n"
    ))
}

/// Formats a listener's address for an example command. Port 0 is shown as `PORT`, because the real port is known only when the
/// `ready` line is printed.
fn example_address(bind: &SocketAddr) -> String {
    let address = bind.to_string();
    match address.strip_suffix(":0") {
        Some(host) => format!("{host}:PORT"),
        None => address,
    }
}

/// Generates a password of 20 letters and digits that are not easily confused, with 100 bits of entropy.
pub(super) fn random_password() -> String {
    const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
    let letters = (0..20).filter_map(|_| ALPHABET.get(usize::from(rand::random::<u8>() % 32)));
    letters.copied().map(char::from).collect()
}
