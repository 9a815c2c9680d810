//! `angarium cluster try`: runs a cluster of three nodes on one machine. It writes a configuration for each node, and runs the
//! commands that an administrator would run. Completed steps are skipped, so repeating the command restarts the same cluster.

use std::{
    env,
    fs::{self, File},
    io::Write as _,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::{self, Path, PathBuf},
    process::{Child, Command, ExitCode, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};
use config::{Config, Profile, Source};
use membership::start::is_member;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use store::disk;
use tokio::time::sleep;

use super::{POLL, RESTART_LIMIT, status};
use crate::{
    boot::has_store,
    cli::{
        printer::print,
        runtime,
        serve::{Signals, random_password},
    },
    sources::ConfigErrors,
};

const NAMES: [&str; 3] = ["one", "two", "three"];
const ACCOUNT: &str = "postmaster@localhost";
/// The first port of the trial cluster. It is below Linux's range of ephemeral ports, so outgoing connections do not occupy it.
const FIRST_PORT: u16 = 24800;
/// The ports reserved for each node: one for cluster traffic, and the rest for its listeners.
const PORTS_PER_NODE: u16 = 10;
const STATUS_LIMIT: Duration = Duration::from_secs(5);

#[derive(clap::Args)]
pub(in crate::cli) struct Trial {
    /// Where the nodes keep their configurations, data and logs (default: angarium-cluster)
    directory: Option<PathBuf>,
    /// A loopback address, and the first of 30 ports (default: 127.0.0.1:24800)
    #[arg(long, value_name = "IP:PORT", value_parser = parse_address)]
    address: Option<SocketAddr>,
}

/// One node of the trial cluster. Dropping this value stops the node's server process.
struct TrialNode {
    name: &'static str,
    file: PathBuf,
    /// The content of the node's configuration file, which may not have been written yet.
    text: String,
    config: Config,
    address: SocketAddr,
    server: Option<Child>,
}

fn parse_address(word: &str) -> Result<SocketAddr> {
    let address: SocketAddr = word.parse()?;
    let highest = u16::MAX - 3 * PORTS_PER_NODE;
    ensure!(address.ip().is_loopback(), "it is not a loopback address");
    ensure!(
        (1..=highest).contains(&address.port()),
        "the port must be from 1 to {highest}"
    );
    Ok(address)
}

impl Trial {
    pub(in crate::cli) fn run(self) -> Result<ExitCode> {
        let mut nodes = self.prepare()?;

        runtime()?.block_on(async {
            let mut signals = Signals::listen()?;
            let running = async {
                form(&mut nodes).await?;
                print(&describe(&nodes))?;
                watch(&mut nodes).await
            };
            tokio::select! {
                biased;
                _ = signals.next() => Ok(ExitCode::SUCCESS),
                ended = running => ended,
            }
        })
    }

    /// Writes the missing configuration files of the nodes. Writes nothing unless all ports are free.
    fn prepare(self) -> Result<Vec<TrialNode>> {
        let directory = self.directory.unwrap_or_else(|| "angarium-cluster".into());
        let mut address = self.address.unwrap_or((Ipv4Addr::LOCALHOST, FIRST_PORT).into());
        let mut nodes = Vec::new();
        for name in NAMES {
            let node = TrialNode::new(&directory, name, address)?;
            ensure!(
                self.address.is_none() || node.address == address,
                "the cluster in {} has another address: leave out --address, or name a new directory",
                directory.display()
            );
            node.require_free_ports()?;
            nodes.push(node);
            address.set_port(address.port() + PORTS_PER_NODE);
        }

        fs::create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
        for node in nodes.iter().filter(|node| !node.file.exists()) {
            disk::write_file(&node.file, 0o600, node.text.as_bytes())
                .with_context(|| format!("cannot write {}", node.file.display()))?;
        }
        Ok(nodes)
    }
}

/// Starts the nodes, joins them into a cluster, and waits until the cluster tolerates the failure of any one node.
async fn form(nodes: &mut [TrialNode]) -> Result<()> {
    let (first, others) = nodes.split_first_mut().context("there are no nodes")?;
    if !has_store(&first.config) {
        let password = random_password();
        first.run(&["account", "add", ACCOUNT], &password)?;
        print(&format!(
            "Created one account:\n\n    {ACCOUNT}    password {password}\n\n"
        ))?;
    }
    if !first.is_member() {
        first.enter(&["cluster", "init"])?;
    }

    // Start the existing members first, because a new node can join only while a majority of them runs.
    first.start()?;
    for node in others.iter_mut().filter(|node| node.is_member()) {
        node.start()?;
    }
    for node in others.iter_mut().filter(|node| !node.is_member()) {
        first.wait_for("leader", Value::is_string).await?;
        let answer = first.run(&["cluster", "token", "--joins=1", "--json"], "")?;
        let answer: Value = serde_json::from_slice(&answer)?;
        let token = answer.get("token").and_then(Value::as_str).context("no token")?;
        node.enter(&["cluster", "join", &first.address.to_string(), token])?;
        node.start()?;
    }

    // Wait until every node answers, because no node can report fault tolerance before all three run.
    for node in nodes.iter_mut() {
        node.wait_for("node", Value::is_string).await?;
    }
    for node in nodes {
        node.wait_for("tolerates", |spare| spare.as_u64() > Some(0))
            .await?;
    }
    Ok(())
}

fn describe(nodes: &[TrialNode]) -> String {
    let mut text = String::new();
    for node in nodes {
        let process = node.server.as_ref().map_or(0, Child::id);
        text += &format!(
            "Node {}: process {process}, log {}\n",
            node.name,
            node.log().display()
        );
        for (name, listener) in &node.config.listeners {
            for address in &listener.bind {
                text += &format!("    {name:12} {address}\n");
            }
        }
        text += &format!("    angarium cluster status --config {}\n\n", node.file.display());
    }
    text + "The cluster is ready. Kill a node to see the others go on. Ctrl-C stops all.\n"
}

/// Prints a message whenever a node exits. The node is not restarted, because the purpose of the trial is to watch a failure.
async fn watch(nodes: &mut [TrialNode]) -> Result<ExitCode> {
    while nodes.iter().any(|node| node.server.is_some()) {
        sleep(POLL).await;
        for node in nodes.iter_mut() {
            if node.has_just_ended()? {
                let file = node.file.display();
                print(&format!(
                    "Node {} has ended. To start it: angarium serve --config {file}\n",
                    node.name
                ))?;
            }
        }
    }
    bail!("all nodes that this command started have ended")
}

/// The configuration file of a node: the development profile, with cluster traffic on `address` and the listeners on the following
/// ports.
fn configuration(data: &Path, mut address: SocketAddr) -> Result<String> {
    let data = path::absolute(data)?;
    let data = Value::from(data.to_str().context("the name of the directory is not UTF-8")?);
    let mut text = format!(
        "[server]\nprofile = \"development\"\ndata = {data}\n\n[cluster]\nbind = \"{address}\"\n\n[listeners]\n"
    );
    for name in Config::of(Profile::Development).listeners.keys() {
        address.set_port(address.port() + 1);
        text += &format!("{name}.bind = \"{address}\"\n");
    }
    Ok(text)
}

impl TrialNode {
    /// Reads the node's configuration file if it exists, and otherwise prepares a new configuration.
    fn new(directory: &Path, name: &'static str, address: SocketAddr) -> Result<Self> {
        let data = directory.join(name);
        let file = data.with_extension("toml");
        let shown = file.display().to_string();
        let text = if file.exists() {
            fs::read_to_string(&file).with_context(|| format!("cannot read {shown}"))?
        } else {
            ensure!(
                !data.exists(),
                "{} exists already: name a new directory",
                data.display()
            );
            configuration(&data, address)?
        };

        let config = config::parse(&[Source::file(&shown, text.clone())], Profile::Production)
            .map_err(ConfigErrors)?;
        Ok(Self {
            name,
            file,
            text,
            address: config
                .cluster
                .bind
                .with_context(|| format!("{shown} has no cluster.bind"))?,
            config,
            server: None,
        })
    }

    fn require_free_ports(&self) -> Result<()> {
        let of_listeners = self.config.listeners.values().flat_map(|listener| &listener.bind);
        for address in of_listeners.chain([&self.address]) {
            if let Err(why) = TcpListener::bind(address) {
                bail!(
                    "cannot listen on {address}: {why}; stop what uses it, or give a new cluster another --address"
                );
            }
        }
        Ok(())
    }

    fn is_member(&self) -> bool {
        is_member(&self.config.server.data)
    }

    fn log(&self) -> PathBuf {
        self.file.with_extension("log")
    }

    fn command(&self, words: &[&str]) -> Result<Command> {
        let mut command = Command::new(env::current_exe()?);
        command
            .args(words)
            .arg("--config")
            .arg(path::absolute(&self.file)?);

        // Remove our environment variables: they override the configuration file, and could name the data directory of a real server.
        for (name, _) in env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("ANGARIUM_") || text.starts_with("SMTP_") {
                command.env_remove(&name);
            }
        }
        Ok(command)
    }

    /// Runs a command that must succeed, and returns its output.
    fn run(&self, words: &[&str], input: &str) -> Result<Vec<u8>> {
        let mut command = self.command(words)?;
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // A write error is ignored: it means that the command has already exited, and the command's output gives the reason.
            drop(stdin.write_all(input.as_bytes()));
        }

        let output = child.wait_with_output()?;
        if !output.status.success() {
            let said = [output.stdout, output.stderr].concat();
            bail!(
                "cannot set up node {}: {}",
                self.name,
                String::from_utf8_lossy(&said).trim()
            );
        }
        Ok(output.stdout)
    }

    /// Runs `cluster init` or `cluster join`.
    fn enter(&self, words: &[&str]) -> Result<()> {
        let address = self.address.to_string();
        self.run(
            &[words, &["--address", &address, "--name", self.name]].concat(),
            "",
        )?;
        Ok(())
    }

    fn start(&mut self) -> Result<()> {
        let log = File::options().create(true).append(true).open(self.log())?;
        let mut command = self.command(&["serve"])?;
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.server = Some(command.spawn()?);
        Ok(())
    }

    fn has_just_ended(&mut self) -> Result<bool> {
        let Some(server) = &mut self.server else {
            return Ok(false);
        };
        let has_ended = server.try_wait()?.is_some();
        if has_ended {
            self.server = None;
        }
        Ok(has_ended)
    }

    /// Waits until the predicate `holds` is true for a field of this node's `cluster status`.
    async fn wait_for(&mut self, field: &str, holds: fn(&Value) -> bool) -> Result<()> {
        let start = Instant::now();
        while start.elapsed() < RESTART_LIMIT && !self.has_just_ended()? {
            let status = status(&self.config.server.data, STATUS_LIMIT);
            if status.is_some_and(|status| status.get(field).is_some_and(holds)) {
                return Ok(());
            }
            sleep(POLL).await;
        }
        bail!(
            "node {} did not become ready; see {}",
            self.name,
            self.log().display()
        )
    }
}

impl Drop for TrialNode {
    fn drop(&mut self) {
        if let Some(server) = &mut self.server
            && kill_process(Pid::from_child(server), Signal::TERM).is_ok()
        {
            drop(server.wait());
        }
    }
}
