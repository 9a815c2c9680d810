//! The program in processes of its own: commands that end, and servers that are ended by signals.

use std::{
    fs::{self, File},
    io::{Read as _, Seek as _, SeekFrom, Write as _},
    ops::Deref,
    path::PathBuf,
    process::{Child, Command, ExitStatus, Output, Stdio},
};

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::{Addresses, DEADLINE, Home, until};

/// The program, with a directory of its own.
pub struct Program {
    /// Its file.
    pub path: PathBuf,
    /// A command that executes the program, such as `nsenter` with its options; usually empty.
    pub launcher: Vec<String>,
    /// The directory.
    pub home: Home,
}

impl Program {
    /// The program at a path, and an empty directory with these settings.
    pub fn new(path: &str, settings: &[&str]) -> anyhow::Result<Self> {
        Ok(Self {
            path: path.into(),
            launcher: Vec::new(),
            home: Home::empty(settings)?,
        })
    }

    /// The program with these arguments alone, in its directory, without settings from the environment.
    #[must_use]
    pub fn bare(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.path);
        if let Some((launcher, options)) = self.launcher.split_first() {
            command = Command::new(launcher);
            command.args(options).arg(&self.path);
        }
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if name.starts_with("SMTP_") || name.starts_with("ANGARIUM_") {
                command.env_remove(&*name);
            }
        }
        command
            .args(arguments)
            // Tests must not find a server that is installed on this machine.
            .env("SMTP_CONFIG_FILE", "")
            .current_dir(self.home.path())
            .stdin(Stdio::null());
        command
    }

    /// The program with the words of a command line, and the settings of its directory.
    pub fn command(&self, line: &str) -> anyhow::Result<Command> {
        let words = operation_schema::words::split(line).map_err(|why| anyhow::Error::msg(why.message))?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let mut command = self.bare(&words);
        command.args(arguments(&self.home));
        Ok(command)
    }

    /// Runs a command line to its end.
    pub async fn output(&self, line: &str, input: &str) -> anyhow::Result<Output> {
        run(self.command(line)?, input).await
    }

    /// Runs a command line that must succeed, with this input. Returns its output.
    pub async fn run_with(&self, line: &str, input: &str) -> anyhow::Result<String> {
        let output = self.output(line, input).await?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{line:?}: {}: {errors}", output.status);
        Ok(String::from_utf8(output.stdout)?)
    }

    /// The same without input.
    pub async fn run(&self, line: &str) -> anyhow::Result<String> {
        self.run_with(line, "").await
    }

    /// The same with an answer in JSON.
    pub async fn json(&self, line: &str) -> anyhow::Result<Value> {
        let output = self.run(&format!("{line} --json")).await?;
        serde_json::from_str(&output).with_context(|| format!("{line:?}: {output}"))
    }

    /// Runs a command line that must end with this code and say this. Returns all that it says.
    pub async fn fails(&self, line: &str, code: i32, why: &str) -> anyhow::Result<String> {
        let output = self.output(line, "").await?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(
            output.status.code() == Some(code) && text.contains(why),
            "{line:?}: expected {code} and {why:?}, got {}: {text}",
            output.status
        );
        Ok(text)
    }

    /// Starts the server.
    pub async fn serve(&self) -> anyhow::Result<Process> {
        Process::start(self.command("serve")?, &self.home).await
    }
}

/// The settings of a home as arguments.
#[must_use]
pub fn arguments(home: &Home) -> Vec<String> {
    let overrides = home.sources().overrides;
    let files = [("--config", overrides.config), ("--data", overrides.data)];
    let files = files
        .into_iter()
        .filter_map(|(flag, path)| Some((flag, path?.display().to_string())));
    let settings = overrides.set.into_iter().map(|setting| ("--set", setting));
    files
        .chain(settings)
        .flat_map(|(flag, value)| [flag.to_owned(), value])
        .collect()
}

/// Runs a program to its end.
pub async fn run(mut command: Command, input: &str) -> anyhow::Result<Output> {
    let input = input.to_owned();
    let running = tokio::task::spawn_blocking(move || {
        let streams = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = streams.spawn()?;
        // A program that does not read its input may have ended already.
        drop(
            child
                .stdin
                .take()
                .map(|mut stdin| stdin.write_all(input.as_bytes())),
        );
        child.wait_with_output()
    });
    Ok(running.await??)
}

/// A server in a process of its own. It is killed when this is dropped, and dereferences to its addresses once it is ready.
pub struct Process {
    child: Child,
    home: Home,
    addresses: Addresses,
    /// Where its part of the log begins.
    log_start: u64,
}

impl Deref for Process {
    type Target = Addresses;

    fn deref(&self) -> &Addresses {
        &self.addresses
    }
}

impl Process {
    /// Starts a server and waits until it is ready.
    pub async fn start(command: Command, home: &Home) -> anyhow::Result<Self> {
        let mut process = Self::spawn(command, home)?;
        process.ready().await?;
        Ok(process)
    }

    /// Starts a server and does not wait for it.
    pub fn spawn(mut command: Command, home: &Home) -> anyhow::Result<Self> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(home.path().join("log"))?;
        let log_start = log.metadata()?.len();
        let output = File::create(home.path().join("output"))?;
        Ok(Self {
            child: command.stdout(output).stderr(log).spawn()?,
            home: home.clone(),
            addresses: Addresses::default(),
            log_start,
        })
    }

    /// Waits until it is ready, and says where it listens.
    pub async fn ready(&mut self) -> anyhow::Result<Addresses> {
        let output = self.home.path().join("output");
        let ready = until(DEADLINE, async || {
            let has_ended = self.child.try_wait()?.is_some();
            let text = fs::read_to_string(&output)?;
            Ok((has_ended || text.ends_with('\n')).then_some(text))
        });
        let ready = ready.await?.context("the server is not ready in time")?;
        // A node of a cluster prints another line when it has restarted itself.
        let ready = ready.lines().last().unwrap_or_default();
        self.addresses = Addresses::parse(ready, self.home.certificate())
            .with_context(|| format!("the server does not start: {}", self.log().unwrap_or_default()))?;
        Ok(self.addresses.clone())
    }

    /// What it has written to standard error.
    pub fn log(&self) -> anyhow::Result<String> {
        let mut log = File::open(self.home.path().join("log"))?;
        log.seek(SeekFrom::Start(self.log_start))?;
        let mut text = Vec::new();
        log.read_to_end(&mut text)?;
        Ok(String::from_utf8_lossy(&text).into_owned())
    }

    /// The id of the process.
    pub fn pid(&self) -> anyhow::Result<Pid> {
        Pid::from_raw(i32::try_from(self.child.id())?).context("no process")
    }

    /// A field of `/proc/<pid>/status`.
    pub fn status(&self, field: &str) -> anyhow::Result<String> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let value = status
            .lines()
            .find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        Ok(value.with_context(|| format!("no {field}"))?.trim().to_owned())
    }

    /// A field of `/proc/<pid>/status` in octets, such as `VmRSS`.
    pub fn memory(&self, field: &str) -> anyhow::Result<u64> {
        let value = self.status(field)?;
        let kibibytes: u64 = value.trim_end_matches("kB").trim().parse()?;
        Ok(kibibytes << 10)
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(self.pid()?, signal)?)
    }

    /// How it has ended, if it has.
    pub fn has_ended(&mut self) -> anyhow::Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Waits until it has ended.
    pub async fn ended(&mut self) -> anyhow::Result<ExitStatus> {
        let ended = until(DEADLINE, async || Ok(self.child.try_wait()?)).await?;
        ended.context("the server does not end")
    }

    /// Stops it in order, and returns what it has written to standard error.
    pub async fn stop(mut self) -> anyhow::Result<String> {
        self.signal(Signal::TERM)?;
        let status = self.ended().await?;
        let log = self.log()?;
        ensure!(
            status.success(),
            "the server was stopped and ended with {status}: {log}"
        );
        Ok(log)
    }

    /// Kills it, as a power cut would end it.
    pub async fn kill(mut self) -> anyhow::Result<()> {
        self.child.kill()?;
        self.ended().await.map(drop)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
