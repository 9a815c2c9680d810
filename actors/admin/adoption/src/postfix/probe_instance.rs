//! A second, private Postfix with the site's programs, settings and tables, which answers `sendmail -bv`.
//!
//! The site's own instance would connect to other people's servers for such a probe, mail a report to its sender, and write the
//! answers into a log that may be anywhere. This instance has its own queue and log, and no port. Nothing can leave it:
//!
//! - `local` and `virtual` are the real ones. For a probe, they only say what they would do.
//! - `discard` stands in for every other transport, and logs the next hop under the name of that transport.
//! - Only probes enter its queue. Whatever Postfix posts itself, such as the report, goes to a `cleanup` that discards it.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs::{self, File, Permissions},
    io::{BufRead as _, BufReader, Read as _, Seek as _},
    os::unix::{
        fs::{MetadataExt as _, PermissionsExt as _, chown},
        process::CommandExt as _,
    },
    path::Path,
    process::{Child, Stdio},
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use rustix::fs::OFlags;

use super::Postfix;
use crate::{
    host::{Scratch, path_of},
    processes, program,
};

/// The directories of a queue that `mail_owner` must own. Those that `postdrop` writes to also need its group.
const QUEUE_DIRECTORIES: &str =
    "active bounce corrupt defer deferred flush hold incoming maildrop private public saved trace";

/// The programs of `master.cf` that run unchanged, because they route mail or belong to the queue.
const KEPT_PROGRAMS: &str =
    "bounce discard error flush local nqmgr oqmgr proxymap qmgr trivial-rewrite virtual";
/// The programs that would pass a probe on to somebody else.
const REPLACED_PROGRAMS: &str = "lmtp pipe smtp";

/// The settings that are emptied in the probe instance: filters and copies of all mail have items of their own, and the rest would hold
/// a probe up.
const EMPTIED: &str = "always_bcc body_checks content_filter defer_transports header_checks master_service_disable \
                       mime_header_checks multi_instance_directories multi_instance_wrapper nested_header_checks \
                       non_smtpd_milters notify_classes receive_override_options sender_bcc_maps";

const OWN_SETTINGS: [(&str, &str); 7] = [
    ("authorized_submit_users", "root"),
    ("cleanup_service_name", "angarium-reports"),
    ("enable_original_recipient", "yes"),
    ("in_flow_delay", "0"),
    ("internal_mail_filter_classes", "bounce, notify"),
    ("postlog_service_name", "postlog"),
    ("soft_bounce", "no"),
];

const OWN_SERVICES: &str = "\
pickup unix n - n 1 1 pickup -o cleanup_service_name=angarium-probes
angarium-probes unix n - n - 0 cleanup
angarium-reports unix n - n - 0 cleanup -o header_checks=static:DISCARD
postlog unix-dgram n - n - 1 postlogd
";

/// The shell script that starts the instance, and removes it when its input closes. The kernel closes the input however this command
/// ends, and the end of input also reaches into a container. The arguments are the directory and the command line of `master`.
const KEEPER_SCRIPT: &str = r#"
directory=$1
shift
"$@" </dev/null >/dev/null
status=$?
trap '' HUP INT PIPE TERM
echo "$status"
read -r nothing
if read -r pid <"$directory/queue/pid/master.pid" && grep -qF -- "$directory" "/proc/$pid/cmdline"; then
    kill "$pid"
    sleep 1
fi
rm -rf -- "$directory"
"#;

/// After this time the probe instance exits by itself, in case the shell that should remove it was killed too.
const LIFETIME: Duration = Duration::from_secs(3600);

/// A service of the site's `master.cf`.
pub(super) struct Transport {
    /// The service's program, such as `smtp`, `local` or `pipe`.
    pub(super) program: String,
    /// What follows `argv=` for the program `pipe`.
    pub(super) command: String,
}

/// The private Postfix instance for probes. It runs until this value is dropped.
pub(super) struct ProbeInstance<'p> {
    postfix: &'p Postfix,
    /// The site's transports, by the name of the service. That name begins each of the service's lines in the log.
    pub(super) transports: BTreeMap<String, Transport>,
    scratch: Scratch<'p>,
    /// The shell that runs [`KEEPER_SCRIPT`].
    keeper: Option<Child>,
}

impl<'p> ProbeInstance<'p> {
    pub(super) fn start(postfix: &'p Postfix) -> anyhow::Result<Self> {
        ensure!(
            postfix.values.contains_key("maillog_file"),
            "that needs Postfix 3.4 or newer"
        );
        let table = program::text(postfix.command("postconf", &["-M"]))?;
        let (services, transports) = services_for_probes(&table);
        let mut instance = Self {
            postfix,
            transports,
            scratch: postfix.host.scratch()?,
            keeper: None,
        };

        instance
            .create_directories()
            .context("cannot create a queue for the probes")?;
        instance.scratch.write("main.cf", &instance.settings()?)?;
        instance.scratch.write("master.cf", &services)?;
        instance.scratch.write("log", "")?;

        instance.start_master()?;
        Ok(instance)
    }

    fn start_master(&mut self) -> anyhow::Result<()> {
        let master = format!("{}/master", self.postfix.get("daemon_directory"));
        let mut shell = self.command("sh");
        shell
            .args(["-c", KEEPER_SCRIPT, "angarium-probes"])
            .arg(&self.scratch.path);
        shell.args([master.as_str(), "-c"]).arg(&self.scratch.path);
        shell.args(["-w", "-e", &LIFETIME.as_secs().to_string()]);

        // Log to a file, because the daemon would keep a pipe open. In a process group of its own, the shell outlives a Ctrl-C.
        let mut log = tempfile::tempfile()?;
        shell
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log.try_clone()?);
        let keeper = self
            .keeper
            .insert(shell.process_group(0).spawn().context("cannot run sh")?);

        let mut status = String::new();
        BufReader::new(keeper.stdout.take().context("no pipe")?).read_line(&mut status)?;
        if status.trim() != "0" {
            let mut messages = Vec::new();
            log.rewind()?;
            log.read_to_end(&mut messages)?;
            bail!(
                "{master} has failed: {}; see its log",
                program::complaint(&messages)
            );
        }
        Ok(())
    }

    fn command(&self, program: &str) -> std::process::Command {
        self.postfix
            .host
            .command_with(&[("MAIL_CONFIG", &self.scratch.path)], program)
    }

    fn create_directories(&self) -> anyhow::Result<()> {
        let host = &self.postfix.host;
        let owner = host.metadata(self.postfix.in_queue("maildrop"))?;
        let opened = host.open(&self.scratch.path, OFlags::DIRECTORY)?;
        let top = path_of(&opened);

        // The daemons must reach the queue whatever the umask of this command is.
        for directory in ["", "queue", "queue/pid"].map(|name| top.join(name)) {
            fs::create_dir_all(&directory)?;
            fs::set_permissions(&directory, Permissions::from_mode(0o755))?;
        }

        let in_queue = QUEUE_DIRECTORIES
            .split(' ')
            .map(|name| top.join("queue").join(name));
        for directory in in_queue.chain([top.join("data")]) {
            fs::create_dir(&directory)?;
            fs::set_permissions(&directory, Permissions::from_mode(0o700))?;
            chown(&directory, Some(owner.uid()), Some(owner.gid()))?;
        }
        for name in ["queue/maildrop", "queue/public"] {
            fs::set_permissions(top.join(name), Permissions::from_mode(0o730))?;
        }
        Ok(())
    }

    /// The text of `main.cf`: the site's own settings, except those that this instance needs otherwise.
    fn settings(&self) -> anyhow::Result<String> {
        let site_directory = self.postfix.directory.display().to_string();
        let mut settings = BTreeMap::new();
        for (name, mut value) in self.postfix.parameters(&["-n"])? {
            for spelling in ["${config_directory}", "$(config_directory)", "$config_directory"] {
                value = value.replace(spelling, &site_directory);
            }
            if name != "config_directory" && !name.ends_with("_rate_delay") {
                settings.insert(name, value);
            }
        }

        let own_directory = self.scratch.path.display();
        let mut set = |name: &str, value: String| settings.insert(name.to_owned(), value);
        set("queue_directory", format!("{own_directory}/queue"));
        set("data_directory", format!("{own_directory}/data"));
        set("maillog_file", format!("{own_directory}/log"));
        set("maillog_file_prefixes", own_directory.to_string());
        set("meta_directory", self.postfix.get("meta_directory").to_owned());
        for name in EMPTIED.split_whitespace() {
            set(name, String::new());
        }
        for (name, value) in OWN_SETTINGS {
            set(name, value.to_owned());
        }

        let mut text = String::new();
        for (name, value) in settings {
            let _ = writeln!(text, "{name} = {value}");
        }
        Ok(text)
    }

    /// Queues one probe. The answers appear in the [log](Self::log).
    pub(super) fn submit(&self, sender: &str, recipients: &[String]) -> anyhow::Result<()> {
        let mut sendmail = self.command(self.postfix.sendmail_program());
        sendmail.arg("-C").arg(&self.scratch.path);
        sendmail.args(["-bv", "-f", sender, "--"]).args(recipients);

        let output = program::ask(sendmail, Vec::new())?;
        ensure!(
            output.status.success(),
            "sendmail -bv has failed: {}",
            program::complaint(&output.stderr)
        );
        Ok(())
    }

    pub(super) fn log(&self) -> anyhow::Result<File> {
        Ok(self
            .postfix
            .host
            .open(self.scratch.path.join("log"), OFlags::RDONLY)?)
    }
}

impl Drop for ProbeInstance<'_> {
    fn drop(&mut self) {
        let pid_file = self.scratch.path.join(Path::new("queue/pid/master.pid"));
        if let Some(master) = self.postfix.host.process_of_file(&pid_file, "master") {
            let mut all = vec![master];
            all.extend(master.children().into_iter().map(|(process, _)| process));
            // Ignore a failure: a process that survives has no queue left, and ends with `LIFETIME`.
            drop(processes::end_all(&all, Duration::from_secs(1)));
        }

        // `wait` closes the input of the shell script, which makes the script remove the instance.
        if let Some(keeper) = &mut self.keeper {
            drop(keeper.wait());
        }
    }
}

/// The text of `master.cf` for the probes, and the site's transports. `table` is the output of `postconf -M`.
fn services_for_probes(table: &str) -> (String, BTreeMap<String, Transport>) {
    let mut services = OWN_SERVICES.to_owned();
    let mut transports = BTreeMap::new();

    for line in table.lines() {
        let fields = Vec::from_iter(line.split_whitespace());
        let [
            name,
            kind @ ("unix" | "fifo"),
            private,
            unprivileged,
            _chroot,
            wakeup,
            limit,
            program,
            ref options @ ..,
        ] = fields[..]
        else {
            continue;
        };
        let is_among = |programs: &str| programs.split(' ').any(|known| known == program);

        if is_among(KEPT_PROGRAMS) {
            let options = options.join(" ");
            let _ = writeln!(
                services,
                "{name} {kind} {private} {unprivileged} n {wakeup} {limit} {program} {options} -o syslog_name={name}"
            );
        } else if is_among(REPLACED_PROGRAMS) {
            let _ = writeln!(services, "{name} unix - - n - - discard -o syslog_name={name}");
        } else {
            continue;
        }

        let transport = Transport {
            program: program.to_owned(),
            command: line.split_once("argv=").unwrap_or_default().1.to_owned(),
        };
        transports.insert(name.to_owned(), transport);
    }
    (services, transports)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_service_can_listen_send_or_run_a_command() {
        let (services, transports) = services_for_probes(
            "smtp inet n - y - - smtpd\n\
             smtp unix - - y - - smtp -o smtp_helo_timeout=5\n\
             cleanup unix n - y - 0 cleanup\n\
             policy unix - n n - 0 spawn user=nobody argv=/usr/bin/policy\n\
             dovecot unix - n n - - pipe flags=DRhu user=vmail argv=/usr/lib/dovecot/deliver -d ${recipient}\n\
             local unix - n y - - local\n",
        );

        assert_eq!(
            Vec::from_iter(services.strip_prefix(OWN_SERVICES).unwrap().lines()),
            [
                "smtp unix - - n - - discard -o syslog_name=smtp",
                "dovecot unix - - n - - discard -o syslog_name=dovecot",
                "local unix - n n - - local  -o syslog_name=local",
            ]
        );
        assert_eq!(
            transports["dovecot"].command,
            "/usr/lib/dovecot/deliver -d ${recipient}"
        );
    }
}
