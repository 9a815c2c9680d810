//! Processes of the old site, as `/proc` shows them.

use std::{
    fs,
    path::{Path, PathBuf},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::ensure;
use rustix::process::{Pid, Signal, kill_process};

/// The pause between two checks while waiting for a process.
const POLL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy)]
pub(crate) struct Process(Pid);

/// The fields that are needed from `/proc/PID/stat`.
struct Stat {
    name: String,
    is_dead: bool,
    parent: i32,
}

impl Process {
    pub(crate) fn new(pid: i32) -> Option<Self> {
        Pid::from_raw(pid).filter(|_| pid > 1).map(Self)
    }

    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| Self::new(entry.file_name().to_str()?.parse().ok()?))
    }

    /// A file in the process's directory in `/proc`.
    pub(crate) fn file(self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.0.as_raw_nonzero()).into()
    }

    /// Whether the process is alive, and runs the program with this name.
    pub(crate) fn runs(self, name: &str) -> bool {
        self.stat().is_some_and(|stat| stat.name == name && !stat.is_dead)
    }

    pub(crate) fn arguments(self) -> Vec<String> {
        let line = fs::read(self.file("cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&line)
            .split_terminator('\0')
            .map(str::to_owned)
            .collect()
    }

    /// The identity of one of the process's namespaces, which is the same for all processes in it. `kind` is `pid` or `net`.
    pub(crate) fn namespace(self, kind: &str) -> Option<PathBuf> {
        fs::read_link(self.file("ns").join(kind)).ok()
    }

    /// The process's id inside its own container.
    pub(crate) fn inner_pid(self) -> Option<i32> {
        let status = fs::read_to_string(self.file("status")).ok()?;
        let numbers = status.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
        numbers.split_whitespace().next_back()?.parse().ok()
    }

    fn stat(self) -> Option<Stat> {
        let text = fs::read_to_string(format!("/proc/{}/stat", self.0.as_raw_nonzero())).ok()?;
        let (start, rest) = text.rsplit_once(") ")?;
        let mut fields = rest.split(' ');
        Some(Stat {
            name: start.split_once('(')?.1.to_owned(),
            is_dead: matches!(fields.next()?, "Z" | "X"),
            parent: fields.next()?.parse().ok()?,
        })
    }

    fn is_alive(self) -> bool {
        self.stat().is_some_and(|stat| !stat.is_dead)
    }

    /// How often the process has been scheduled. `None` unless it waits for something right now.
    pub(crate) fn wakings_if_asleep(self) -> Option<u64> {
        let status = fs::read_to_string(self.file("status")).ok()?;
        let fields = Vec::from_iter(status.lines().filter_map(|line| line.split_once(":\t")));
        let is_asleep = fields
            .iter()
            .any(|(name, value)| *name == "State" && value.starts_with('S'));

        let counts = fields.iter().filter(|(name, _)| name.ends_with("ctxt_switches"));
        is_asleep.then(|| counts.filter_map(|(_, count)| count.parse::<u64>().ok()).sum())
    }

    /// The process's children, with their names.
    pub(crate) fn children(self) -> Vec<(Self, String)> {
        Self::all()
            .filter_map(|process| {
                process
                    .stat()
                    .filter(|stat| stat.parent == self.0.as_raw_nonzero().get())
                    .map(|stat| (process, stat.name))
            })
            .collect()
    }

    pub(crate) fn has_file_in(self, directory: &Path) -> bool {
        let descriptors = fs::read_dir(format!("/proc/{}/fd", self.0.as_raw_nonzero()))
            .into_iter()
            .flatten()
            .flatten();
        descriptors
            .filter_map(|entry| fs::read_link(entry.path()).ok())
            .any(|file| file.starts_with(directory))
    }

    /// The beginning of what waits on each of the process's sockets. It stays there for the process to read.
    #[cfg(target_os = "linux")]
    pub(crate) fn unread_input(self) -> std::io::Result<Vec<Vec<u8>>> {
        use rustix::{
            net::{RecvFlags, recv},
            process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open},
        };
        const PEEKED_BYTES: usize = 256;

        let process = pidfd_open(self.0, PidfdFlags::empty())?;
        let descriptors = fs::read_dir(format!("/proc/{}/fd", self.0.as_raw_nonzero()))?;
        let numbers = descriptors
            .flatten()
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok());

        let mut unread = Vec::new();
        for number in numbers {
            let descriptor = pidfd_getfd(&process, number, PidfdGetfdFlags::empty())?;
            let mut input = vec![0; PEEKED_BYTES];

            // The call fails for files, and for sockets without input.
            if let Ok((length, _)) = recv(descriptor, &mut input[..], RecvFlags::PEEK | RecvFlags::DONTWAIT) {
                input.truncate(length);
                unread.push(input);
            }
        }
        Ok(unread)
    }

    #[cfg(not(target_os = "linux"))]
    pub(crate) fn unread_input(self) -> std::io::Result<Vec<Vec<u8>>> {
        Err(std::io::ErrorKind::Unsupported.into())
    }

    /// Sends a signal. An error is ignored, because a process that has ended meanwhile needs no signal.
    pub(crate) fn signal(self, signal: Signal) {
        let _ = kill_process(self.0, signal);
    }
}

/// Polls a condition until it is true or the time limit has passed. Returns whether it has become true.
pub(crate) fn wait_until(limit: Duration, mut is_true: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + limit;
    while !is_true() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL);
    }
    true
}

/// Asks processes to end, and kills those that have not after a time.
pub(crate) fn end_all(processes: &[Process], grace: Duration) -> anyhow::Result<()> {
    let have_ended = || processes.iter().all(|process| !process.is_alive());
    processes.iter().for_each(|process| process.signal(Signal::TERM));
    if !wait_until(grace, have_ended) {
        processes
            .iter()
            .filter(|process| process.is_alive())
            .for_each(|process| process.signal(Signal::KILL));
    }
    ensure!(
        wait_until(Duration::from_secs(10), have_ended),
        "a process of the old site does not end"
    );
    Ok(())
}
