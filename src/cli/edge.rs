//! The commands that run on an edge, the rented server that relays traffic for a server at home: `edge join`, `edge serve` and `edge
//! leave`. The `edge` commands that run at home are operations in the shell's table.

mod unit;

use std::{
    fs, io,
    net::IpAddr,
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use config::LogConfig;
use edge::{EdgeFile, EdgeServer, EdgeToken, LinkState};
use runtime::clock::Clock;
use store::disk;
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
    time::timeout,
};

use super::printer::print;
use crate::{limits::raise_descriptors, log, systemd};

const FILE: &str = "/etc/angarium/edge.json";

/// Separates the errors from the rest of the status text, which systemd passes from the edge service to `edge join`.
const BEFORE_ERROR: &str = "; ";

/// How long `edge join` waits for the home server, which tries to connect every few seconds.
const WAIT: Duration = Duration::from_secs(30);

#[derive(clap::Subcommand)]
pub(super) enum EdgeCommand {
    /// On the rented server: become the edge of the server that has printed this token, and start as a service
    Join(Join),
    /// On the rented server: run the edge until SIGTERM or SIGINT, as the service does
    Serve(Place),
    /// On the rented server: stop the service, and delete it and its key
    Leave(Place),
}

#[derive(clap::Args)]
pub(super) struct Join {
    /// The token from edge add
    token: String,
    /// Listen and send only at this address of the machine; may be given for IPv4 and for IPv6 (default: all)
    #[arg(long)]
    address: Vec<IpAddr>,
    /// Do not install a service of systemd, as in a container
    #[arg(long)]
    no_start: bool,
    #[command(flatten)]
    place: Place,
}

#[derive(clap::Args)]
pub(super) struct Place {
    /// The file with the key of the edge
    #[arg(long, default_value = FILE)]
    file: PathBuf,
}

impl EdgeCommand {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::Join(join) => join.run()?,
            Self::Serve(place) => serve(&place.file)?,
            Self::Leave(place) => leave(&place.file)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl Join {
    /// Joins this machine to the home server as an edge. The command can be repeated after a failure, because the edge's key is
    /// written to disk before the home server sees it.
    fn run(self) -> anyhow::Result<()> {
        let token: EdgeToken = self.token.parse().map_err(anyhow::Error::msg)?;
        let path = std::path::absolute(&self.place.file)?;
        let unit = if self.no_start {
            None
        } else {
            Some(unit::text(&path)?)
        };

        let mut file = self.file_for(&token, &path)?;
        write(&file, &path)?;

        // If the edge has joined before and runs as a service, skip the trial connection: the service reports whether the home server
        // accepts it.
        let mut status = String::new();
        if unit.is_none() || !file.has_joined() {
            print(&format!("waiting for home to connect to {}\n", token.address()))?;
            let state = runtime()?.block_on(wait_for_home(file.clone(), &token))?;
            status = describe(&state);
            let LinkState::Connected { home, .. } = state else {
                bail!(status);
            };

            file.set_joined();
            write(&file, &path)?;
            print(&format!("done: join {home}\n"))?;
        }

        if let Some(text) = unit {
            status = unit::start(&text)?;
            print(&format!("done: start {}, which is {status}\n", unit::NAME))?;
        } else {
            print(&format!(
                "now run: angarium edge serve --file {}\n",
                path.display()
            ))?;
        }
        if let Some((_, errors)) = status.split_once(BEFORE_ERROR) {
            bail!("{errors}. Stop the program that has the port, and the edge takes it by itself");
        }
        Ok(print("next, at home: angarium domain dns DOMAIN\n")?)
    }

    fn file_for(&self, token: &EdgeToken, path: &Path) -> anyhow::Result<EdgeFile> {
        let mut file = match read(path)? {
            Some(file) if file.is_of(token) => file,
            Some(file) if file.has_joined() => {
                bail!("this machine has joined with another token: run `angarium edge leave` first")
            }
            _ => EdgeFile::new(token)?,
        };
        ensure!(
            file.has_joined() || Clock::system().timestamp() < token.expires(),
            "the token has expired at {}: run `angarium edge add {}` at home again",
            token.expires(),
            token.address().ip()
        );

        let ipv4 = self.address.iter().filter(|address| address.is_ipv4()).count();
        ensure!(
            ipv4 <= 1 && self.address.len() - ipv4 <= 1,
            "--address takes at most one address of each IP version"
        );
        file.set_addresses(self.address.clone());
        Ok(file)
    }
}

/// Runs the edge until the home server has accepted or refused it.
async fn wait_for_home(file: EdgeFile, token: &EdgeToken) -> anyhow::Result<LinkState> {
    let address = token.address();
    let server = EdgeServer::bind(file).with_context(|| {
        format!(
            "cannot listen on port {}; is this edge running already?",
            address.port()
        )
    })?;
    let mut states = server.follow();

    tokio::select! {
        Err(error) = server.run() => Err(error.into()),
        state = timeout(WAIT, states.wait_for(|state| *state != LinkState::Waiting)) => match state {
            Ok(state) => Ok(state?.clone()),
            Err(_) => bail!(
                "home has not connected in {} s. It must be running, {} must be this machine, and the firewall must let in \
                 port {}. `angarium edge list` at home tells more. Run this command again when that is so",
                WAIT.as_secs(),
                address.ip(),
                address.port()
            ),
        },
    }
}

fn serve(path: &Path) -> anyhow::Result<()> {
    let file = read(path)?
        .with_context(|| format!("there is no {}: run `angarium edge join` first", path.display()))?;
    let _log = log::start(&LogConfig::default())?;
    supervision::watch_panics();
    raise_descriptors();

    runtime()?.block_on(async {
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let server = EdgeServer::bind(file).context("cannot listen on the port of the link")?;
        let states = server.follow();
        let edge = server
            .start()
            .await
            .context("cannot start the supervision tree")?;

        tokio::select! {
            error = edge.failed() => return Err(error.into()),
            panic = supervision::essential_panic() => return Err(anyhow!(panic)),
            never = edge.tree().list_unowned_panics() => match never {},
            () = report(states) => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        edge.stop().await.context("cannot stop the supervision tree")
    })
}

/// Reports each change of the link's state to the log and to systemd.
async fn report(mut states: watch::Receiver<LinkState>) {
    let mut reported = String::new();
    loop {
        let status = describe(&states.borrow_and_update());
        if status != reported {
            tracing::info!(target: "angarium::edge", "{status}");
            systemd::ready(&status);
            reported = status;
        }
        if states.changed().await.is_err() {
            return;
        }
    }
}

fn describe(state: &LinkState) -> String {
    match state {
        LinkState::Connected { home, ports, errors } => {
            let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(", ");
            let errors = String::from_iter(errors.iter().map(|error| format!("{BEFORE_ERROR}{error}")));
            format!("{} {home}, with the ports {ports}{errors}", unit::CONNECTED)
        }
        LinkState::Refused(reason) => {
            format!(
                "home refuses this machine: {reason}. Run `edge remove` and `edge add` there for a new token"
            )
        }
        _ => "waiting for home".to_owned(),
    }
}

fn leave(path: &Path) -> anyhow::Result<()> {
    let had_unit = unit::remove(&std::path::absolute(path)?)?;
    if had_unit {
        print(&format!("done: stop and delete {}\n", unit::NAME))?;
    }

    match fs::remove_file(path) {
        Ok(()) => print(&format!("done: delete {}\n", path.display()))?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => ensure!(had_unit, "this machine is no edge"),
        Err(error) => return Err(error).with_context(|| format!("cannot delete {}", path.display())),
    }
    if !had_unit {
        print("stop `angarium edge serve`, if it is running\n")?;
    }
    Ok(())
}

fn read(path: &Path) -> anyhow::Result<Option<EdgeFile>> {
    EdgeFile::read(path).with_context(|| format!("cannot read {}", path.display()))
}

fn write(file: &EdgeFile, path: &Path) -> anyhow::Result<()> {
    let written = disk::create_dir_all(path.parent().unwrap_or(path), 0o755).and_then(|()| file.write(path));
    written.with_context(|| format!("cannot write {}", path.display()))
}

/// A single-threaded runtime. All traffic passes through the one task of the link, so more threads would only add handoffs.
fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}
