//! Where a program of the old site runs: on this machine, or in one of its containers.
//!
//! A container's programs are run through a command prefix. Its files and processes are reached through `/proc`. Paths are resolved
//! inside its root, so a link in a container never makes this command read or write a file of the machine.

use std::{
    env,
    ffi::OsStr,
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{IpAddr, ToSocketAddrs as _},
    os::fd::{AsRawFd as _, OwnedFd},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Arc,
    time::SystemTime,
};

use anyhow::{Context as _, bail, ensure};
use rustix::{
    fs::{Mode, OFlags, open},
    io::Errno,
};
use tempfile::TempDir;

use crate::{processes::Process, program};

/// The largest file of settings or users that is read.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// The flags that open a file only for its metadata, and do not wait if it is a FIFO.
const WITHOUT_READING: OFlags = cfg_select! {
    target_os = "linux" => OFlags::PATH,
    _ => OFlags::NONBLOCK,
};

/// The machine or container in which a program of the old site runs. The default is this machine.
#[derive(Clone, Default)]
pub(crate) struct Host(Option<Arc<Container>>);

struct Container {
    program: String,
    arguments: Vec<String>,
    root: File,
    pid_namespace: Option<PathBuf>,
    network_namespace: Option<PathBuf>,
}

/// A temporary directory. Only root can read its files.
pub(crate) struct Scratch<'h> {
    host: &'h Host,
    /// The directory's path, as the programs of the host see it.
    pub(crate) path: PathBuf,
    /// The fields of this pair are dropped in this order, because the directory is deleted by way of its parent's descriptor.
    _directory: (TempDir, File),
}

impl Host {
    /// Finds the container that a command prefix enters, by starting a shell through the prefix and looking for that process.
    pub(crate) fn container(prefix: &str) -> anyhow::Result<Self> {
        let (program, arguments) = program::split(prefix)?;
        let mark = format!("angarium-{:x}", rand::random::<u128>());
        let shell = ["sh", "-c", "read line; echo \"$line\"; read line", &mark];

        let mut command = program::command(&program, &arguments);
        command
            .args(shell)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().with_context(|| format!("cannot run {program}"))?;
        let mut echo = String::new();
        if let (Some(input), Some(output)) = (&mut child.stdin, &mut child.stdout) {
            // Ignore a failed write: if the command prefix has failed, its own error messages tell why.
            let _ = input.write_all(b"ready\n");
            BufReader::new(output).read_line(&mut echo)?;
        }

        let found = Vec::from_iter(Process::all().filter(|process| {
            process
                .arguments()
                .get(1..)
                .is_some_and(|arguments| arguments.iter().eq(shell.iter().skip(1)))
        }));
        let container = match found[..] {
            [shell] => Some(Container {
                program,
                arguments,
                root: File::open(shell.file("root"))?,
                pid_namespace: shell.namespace("pid"),
                network_namespace: shell.namespace("net"),
            }),
            _ => None,
        };

        let output = child.wait_with_output()?;
        if echo.is_empty() {
            bail!("{prefix} has failed: {}", program::complaint(&output.stderr));
        }
        ensure!(
            echo == "ready\n",
            "{prefix} must pass its input on, without a terminal; use docker exec -i or docker compose exec -T"
        );
        let container = container.with_context(|| {
            format!("{prefix} runs its programs on another machine; run this command there, as root")
        })?;
        Ok(Self(Some(Arc::new(container))))
    }

    pub(crate) const fn is_container(&self) -> bool {
        self.0.is_some()
    }

    pub(crate) fn command<A: AsRef<OsStr>>(
        &self,
        name: &str,
        arguments: impl IntoIterator<Item = A>,
    ) -> Command {
        let mut command = self.command_with(&[], name);
        command.args(arguments);
        command
    }

    /// A command that runs a program on the host, with these variables in its environment. USER and HOME are removed, because Dovecot
    /// takes them for those of a client.
    pub(crate) fn command_with(&self, variables: &[(&str, &Path)], name: &str) -> Command {
        let Some(container) = &self.0 else {
            let mut command = program::command::<&str>(name, []);
            command
                .env_remove("USER")
                .env_remove("HOME")
                .envs(variables.iter().copied());
            return command;
        };

        let mut command = program::command(&container.program, &container.arguments);
        command.args(["env", "-u", "USER", "-u", "HOME", "LC_ALL=C"]);
        command.args(
            variables
                .iter()
                .map(|(variable, value)| format!("{variable}={}", value.display())),
        );
        command.arg(name);
        command
    }

    /// Opens a file on the host. A newly created file is readable only by its owner.
    pub(crate) fn open(&self, path: impl AsRef<Path>, flags: OFlags) -> Result<File, Errno> {
        let flags = flags | OFlags::CLOEXEC;
        let mode = if flags.contains(OFlags::CREATE) {
            Mode::RUSR | Mode::WUSR
        } else {
            Mode::empty()
        };
        let opened = match &self.0 {
            Some(container) => open_in_root(&container.root, path.as_ref(), flags, mode),
            None => open(path.as_ref(), flags, mode),
        };
        opened.map(File::from)
    }

    pub(crate) fn metadata(&self, path: impl AsRef<Path>) -> io::Result<fs::Metadata> {
        self.open(path, WITHOUT_READING)?.metadata()
    }

    pub(crate) fn exists(&self, path: impl AsRef<Path>) -> bool {
        self.metadata(path).is_ok()
    }

    pub(crate) fn read(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        let file = self.open(path, OFlags::RDONLY | OFlags::NONBLOCK)?;
        if file.take(MAX_FILE_BYTES).read_to_end(&mut content)? as u64 == MAX_FILE_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok(content)
    }

    pub(crate) fn text(&self, path: impl AsRef<Path>) -> anyhow::Result<String> {
        let content = self
            .read(&path)
            .with_context(|| format!("cannot read {}", path.as_ref().display()))?;
        Ok(String::from_utf8_lossy(&content).into_owned())
    }

    /// The paths of what a directory has.
    pub(crate) fn list(&self, directory: impl AsRef<Path>) -> io::Result<Vec<PathBuf>> {
        let opened = self.open(&directory, OFlags::DIRECTORY)?;
        let mut paths = Vec::new();
        for entry in fs::read_dir(path_of(&opened))? {
            paths.push(directory.as_ref().join(entry?.file_name()));
        }
        Ok(paths)
    }

    pub(crate) fn scratch(&self) -> anyhow::Result<Scratch<'_>> {
        let top = if self.is_container() {
            "/tmp".into()
        } else {
            env::temp_dir()
        };
        let parent = self.open(&top, OFlags::DIRECTORY)?;
        let directory = TempDir::with_prefix_in("angarium-adopt-", path_of(&parent))
            .with_context(|| format!("cannot create a directory in {}", top.display()))?;
        Ok(Scratch {
            host: self,
            path: top.join(directory.path().file_name().unwrap_or_default()),
            _directory: (directory, parent),
        })
    }

    /// The processes that have these process ids on the host.
    pub(crate) fn processes(&self, pids: &[i32]) -> Vec<Process> {
        let Some(container) = &self.0 else {
            return pids.iter().filter_map(|pid| Process::new(*pid)).collect();
        };
        let inside = Process::all().filter(|process| process.namespace("pid") == container.pid_namespace);
        inside
            .filter(|process| process.inner_pid().is_some_and(|pid| pids.contains(&pid)))
            .collect()
    }

    /// The process whose id is in a pid file, if it runs the named program. After a restart, another program may have that id.
    pub(crate) fn process_of_file(&self, file: &Path, name: &str) -> Option<Process> {
        let pid = self.text(file).ok()?.trim().parse().ok()?;
        self.processes(&[pid]).pop().filter(|process| process.runs(name))
    }

    /// The directory in `/proc` with the tables of the host's sockets and addresses.
    pub(crate) fn network(&self) -> Option<PathBuf> {
        let Some(container) = &self.0 else {
            return Some("/proc/net".into());
        };
        Some(
            Process::all()
                .find(|process| process.namespace("net") == container.network_namespace)?
                .file("net"),
        )
    }

    /// Resolves a host name as the host's programs would, because containers have their own names for each other.
    pub(crate) fn resolve(&self, name: &str) -> Vec<IpAddr> {
        if !self.is_container() || name.parse::<IpAddr>().is_ok() {
            return (name, 0)
                .to_socket_addrs()
                .into_iter()
                .flatten()
                .map(|address| address.ip())
                .collect();
        }
        let listed = program::text(self.command("getent", ["ahosts", name])).unwrap_or_default();
        listed
            .split_whitespace()
            .filter_map(|word| word.parse().ok())
            .collect()
    }
}

impl Scratch<'_> {
    /// Writes a file, and returns its path. The file is backdated, because Postfix waits for a file that has just been changed.
    pub(crate) fn write(&self, name: &str, text: &str) -> io::Result<String> {
        let path = self.path.join(name);
        let mut file = self
            .host
            .open(&path, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
        file.write_all(text.as_bytes())?;
        file.set_modified(SystemTime::UNIX_EPOCH)?;
        Ok(path.display().to_string())
    }
}

/// Opens a path as a process with this root directory would: no symbolic link leads out of `root`.
#[cfg(target_os = "linux")]
fn open_in_root(root: &File, path: &Path, flags: OFlags, mode: Mode) -> Result<OwnedFd, Errno> {
    use rustix::fs::{ResolveFlags, openat2};

    openat2(
        root,
        path,
        flags,
        mode,
        ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS,
    )
}

#[cfg(not(target_os = "linux"))]
fn open_in_root(_root: &File, _path: &Path, _flags: OFlags, _mode: Mode) -> Result<OwnedFd, Errno> {
    Err(Errno::NOSYS)
}

/// A path that leads to an open file or directory, also after its container has stopped.
pub(crate) fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}
