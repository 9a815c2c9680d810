//! Finds the logs of a site, and reads them within limits of time and memory.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    fs::{File, Metadata},
    io::{self, BufRead, BufReader, Read as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant, SystemTime},
};

use anyhow::Context as _;
use flate2::bufread::MultiGzDecoder;
use jiff::{Span, Timestamp, civil::Date, tz::Offset};
use rustix::fs::OFlags;

use super::{
    History,
    collector::{Collector, SiteFacts},
    line,
};
use crate::{host::Host, routing::domain_of, site::Site};

/// How far the history goes back. It includes a report that is sent once a month.
const DAYS: i32 = 35;
/// The time limit for reading all log files, and again for each journal.
const TIME_LIMIT: Duration = Duration::from_secs(60);
/// The longest log line, in bytes. Longer lines are skipped. Postfix cuts its lines at 2,000 bytes.
const MAX_LINE_BYTES: u64 = 16 << 10;

/// Where syslog writes the facility `mail`, in Debian, Red Hat, SUSE and docker-mailserver.
const SYSLOG_FILES: [&str; 4] = [
    "/var/log/mail.log",
    "/var/log/maillog",
    "/var/log/mail",
    "/var/log/mail/mail.log",
];
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The extensions of compressed logs that are found, but cannot be read.
const OTHER_COMPRESSIONS: [&str; 3] = [".xz", ".bz2", ".zst"];

/// The exit codes of `timeout`.
const TIMED_OUT: i32 = 124;
const NOT_INSTALLED: i32 = 127;

/// Where a program of the old site logs.
#[derive(Default)]
pub(crate) struct LogPlaces {
    pub(crate) host: Host,
    /// The log destinations: paths on `host`, or the word `syslog`.
    pub(crate) destinations: Vec<String>,
    /// For Postfix: the ports that take logins, by their `syslog_name`.
    pub(crate) ports: BTreeMap<String, Vec<u16>>,
}

/// A log that is to be read. It is opened only then, because a site can have hundreds of rotations.
struct LogFile {
    host: Host,
    path: PathBuf,
    modified: SystemTime,
    /// The first day that is read. Earlier lines are skipped.
    first_day: Date,
}

/// The search for logs.
struct Search {
    first_day: Date,
    files: Vec<LogFile>,
    /// The device and inode of each of `files`. Both programs may log to the same one.
    identities: BTreeSet<(u64, u64)>,
    /// The hosts whose journal is read.
    journals: Vec<Host>,
    collector: Collector,
}

impl LogPlaces {
    /// The log destination in the first of these settings that is not empty, or else `syslog`.
    pub(crate) fn first_or_syslog<const N: usize>(settings: [&str; N]) -> String {
        let first = settings.into_iter().find(|value| !value.is_empty());
        first.unwrap_or("syslog").to_owned()
    }
}

impl History {
    /// Reads the logs of a site that takes mail for these domains. Fails only if a file of `--log` cannot be opened.
    pub(crate) fn read(site: &Site, domains: BTreeSet<String>) -> anyhow::Result<Self> {
        let of_mta = site.mta.log_places()?;
        let facts = SiteFacts {
            domains,
            origin: domain_of(&site.mta.qualify("root")).to_owned(),
            ports: of_mta.ports.clone(),
            users: user_names(&of_mta.host),
            trial_login: site
                .options
                .trial_login
                .as_ref()
                .map(|(name, _)| name.to_lowercase()),
        };
        let mut search = Search {
            first_day: day_of(SystemTime::now()).saturating_sub(Span::new().days(DAYS)),
            files: Vec::new(),
            identities: BTreeSet::new(),
            journals: Vec::new(),
            collector: Collector::new(facts),
        };

        for path in &site.options.logs {
            search.add_named_file(path)?;
        }
        search.add_places(site.mta.name(), &of_mta);
        search.add_places("Dovecot", &site.dovecot.log_places());
        Ok(search.read())
    }
}

impl Search {
    /// A file that the administrator has chosen is on this machine, and is read whatever its age is.
    fn add_named_file(&mut self, path: &Path) -> anyhow::Result<()> {
        let host = Host::default();
        let file = open(&host, path).with_context(|| format!("cannot read the log {}", path.display()))?;
        self.add_file(&host, path, &file.metadata()?, Date::MIN);
        self.note_place(path.display().to_string());
        Ok(())
    }

    fn add_places(&mut self, program: &str, places: &LogPlaces) {
        for destination in &places.destinations {
            if destination == "syslog" {
                self.add_syslog(&places.host);
            } else if destination.starts_with("/dev/") {
                self.note_gap(format!(
                    "{program} logs to {destination}; save that output, as with docker logs, and give the file with --log"
                ));
            } else {
                self.add_rotations(&places.host, Path::new(destination));
            }
        }
    }

    fn add_syslog(&mut self, host: &Host) {
        for path in SYSLOG_FILES {
            self.add_rotations(host, Path::new(path));
        }
        if host.is_container() || self.journals.is_empty() {
            self.journals.push(host.clone());
        }
        self.note_place("the journal".to_owned());
    }

    /// Adds a log, and its earlier files such as `mail.log.2.gz` and `maillog-20270103`.
    fn add_rotations(&mut self, host: &Host, log: &Path) {
        self.note_place(log.display().to_string());
        let (Some(directory), Some(name)) = (log.parent(), log.file_name()) else {
            return;
        };

        for path in host.list(directory).unwrap_or_default() {
            let own_name = path.file_name().unwrap_or_default().to_string_lossy();
            let Some(suffix) = own_name.strip_prefix(&*name.to_string_lossy()) else {
                continue;
            };
            let ending = suffix.trim_start_matches(|it: char| it.is_ascii_digit() || "._-".contains(it));
            let is_recent = |metadata: &Metadata| {
                metadata.is_file()
                    && metadata
                        .modified()
                        .is_ok_and(|time| day_of(time) >= self.first_day)
            };
            let Some(metadata) = host.metadata(&path).ok().filter(is_recent) else {
                continue;
            };

            if matches!(ending, "" | "gz") {
                self.add_file(host, &path, &metadata, self.first_day);
            } else if OTHER_COMPRESSIONS.iter().any(|other| suffix.ends_with(other)) {
                self.note_gap(format!(
                    "{} was not read; unpack it, and give it with --log",
                    path.display()
                ));
            }
        }
    }

    fn add_file(&mut self, host: &Host, path: &Path, metadata: &Metadata, first_day: Date) {
        if self.identities.insert((metadata.dev(), metadata.ino())) {
            self.files.push(LogFile {
                host: host.clone(),
                path: path.to_owned(),
                modified: metadata.modified().unwrap_or_else(|_| SystemTime::now()),
                first_day,
            });
        }
    }

    fn note_place(&mut self, place: String) {
        let places = &mut self.collector.history.places;
        if !places.contains(&place) {
            places.push(place);
        }
    }

    fn note_gap(&mut self, gap: String) {
        self.collector.history.gaps.insert(gap);
    }

    fn read(mut self) -> History {
        // Read the newest files first, so that reaching a limit loses only the oldest entries.
        let mut files = std::mem::take(&mut self.files);
        files.sort_by_key(|file| Reverse(file.modified));
        let deadline = Instant::now() + TIME_LIMIT;

        for file in files {
            let Err(error) = file.read(&mut self.collector, deadline) else {
                continue;
            };
            if error.kind() == io::ErrorKind::TimedOut {
                let (path, seconds) = (file.path.display(), TIME_LIMIT.as_secs());
                self.note_gap(format!(
                    "the end of {path} and older files were not read in {seconds} s"
                ));
                break;
            }
            self.note_gap(format!("cannot read {}: {error}", file.path.display()));
        }

        for host in std::mem::take(&mut self.journals) {
            if let Err(error) = read_journal(&host, self.first_day, &mut self.collector) {
                self.note_gap(format!("cannot read all of the journal: {error}"));
            }
        }
        self.collector.history
    }
}

impl LogFile {
    fn read(&self, collector: &mut Collector, deadline: Instant) -> io::Result<()> {
        let period = (self.first_day, day_of(self.modified));
        let mut reader = BufReader::new(open(&self.host, &self.path)?);

        if reader.fill_buf()?.starts_with(&GZIP_MAGIC) {
            return read_lines(
                BufReader::new(MultiGzDecoder::new(reader)),
                period,
                collector,
                deadline,
            );
        }
        read_lines(reader, period, collector, deadline)
    }
}

/// Opens a regular file. A pipe or a device could block for ever.
fn open(host: &Host, path: &Path) -> io::Result<File> {
    let file = host.open(path, OFlags::RDONLY | OFlags::NONBLOCK)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    Ok(file)
}

/// Reads the systemd journal. The journal indents the further lines of a message, so none of them begins with a date.
fn read_journal(host: &Host, first_day: Date, collector: &mut Collector) -> io::Result<()> {
    let seconds = TIME_LIMIT.as_secs().to_string();
    let since = format!("--since={first_day}");
    let arguments = [
        &seconds,
        "journalctl",
        "--quiet",
        "--no-pager",
        "--output=short-iso",
        &since,
        "SYSLOG_FACILITY=2",
    ];
    let mut command = host.command("timeout", arguments);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;

    let output = child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
    let period = (first_day, day_of(SystemTime::now()));
    let read = read_lines(
        BufReader::new(output),
        period,
        collector,
        Instant::now() + TIME_LIMIT,
    );
    let status = child.wait()?;

    read?;
    match status.code() {
        Some(0 | NOT_INSTALLED) => Ok(()),
        Some(TIMED_OUT) => Err(io::ErrorKind::TimedOut.into()),
        _ => Err(io::Error::other(format!("journalctl has ended with {status}"))),
    }
}

/// Reads the lines of a log from `first_day` on. `last_day` is the day on which the log was last written.
pub(super) fn read_lines(
    mut reader: impl BufRead,
    (first_day, last_day): (Date, Date),
    collector: &mut Collector,
    deadline: Instant,
) -> io::Result<()> {
    collector.begin_log();
    let mut bytes = Vec::new();
    let mut is_at_start = true;

    loop {
        bytes.clear();
        if reader
            .by_ref()
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut bytes)?
            == 0
        {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(io::ErrorKind::TimedOut.into());
        }

        // Use only whole lines: the rest of an overlong line could be a stranger's text, and the last line may be half written.
        let is_whole = is_at_start && bytes.ends_with(b"\n");
        is_at_start = bytes.ends_with(b"\n");
        if is_whole
            && let Ok(text) = str::from_utf8(bytes.trim_ascii_end())
            && let Some((day, rest)) = line::split_date(text, last_day)
            && day >= first_day
        {
            collector.day = day;
            line::read(rest, collector);
        }
    }
}

/// The day of a time, in UTC.
pub(crate) fn day_of(time: SystemTime) -> Date {
    Timestamp::try_from(time).map_or(Date::MIN, |time| Offset::UTC.to_datetime(time).date())
}

fn user_names(host: &Host) -> BTreeMap<u32, String> {
    let passwd = host.text("/etc/passwd").unwrap_or_default();
    let user = |line: &str| {
        let mut fields = line.split(':');
        let name = fields.next()?.to_owned();
        Some((fields.nth(1)?.parse().ok()?, name))
    };
    // If several user names have the same user id, the first one counts.
    passwd.lines().rev().filter_map(user).collect()
}
