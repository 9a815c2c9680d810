//! Installs, starts and removes the systemd service that runs an edge.

use std::{
    env, fs,
    path::Path,
    process::Command,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use store::disk;

use crate::cli::setup::has_systemd;

pub(super) const NAME: &str = "angarium-edge.service";

/// The start of the service's status text while the link to the home server is up.
pub(super) const CONNECTED: &str = "connected to";

const FILE: &str = "/etc/systemd/system/angarium-edge.service";
const TEMPLATE: &str = include_str!("../../../packaging/angarium-edge.service");
const POLL: Duration = Duration::from_millis(200);

/// The text of the systemd unit, for this executable and the edge's key file. Fails if the service could not run on this machine.
pub(super) fn text(file: &Path) -> anyhow::Result<String> {
    ensure!(
        has_systemd(),
        "systemd is not running: add --no-start, and run `angarium edge serve` yourself"
    );

    // The service runs as its own user, and can see neither home directories nor /tmp.
    let program = env::current_exe()?;
    ensure!(
        program.starts_with("/usr") || program.starts_with("/opt"),
        "a service cannot run {0}: first install it with `install {0} /usr/local/bin/angarium`, and run that",
        program.display()
    );

    let text = TEMPLATE.replace("/usr/local/bin/angarium", as_word(&program)?);
    Ok(text.replace(super::FILE, as_word(file)?))
}

/// The path as text, if it needs no quoting or escaping in a systemd unit.
fn as_word(path: &Path) -> anyhow::Result<&str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte);
    let word = path.to_str().filter(|word| word.bytes().all(is_plain));
    word.with_context(|| {
        format!(
            "{} must have only letters, digits and /._- for systemd",
            path.display()
        )
    })
}

/// Installs and starts the service, and waits until the home server has connected. Returns the status text of the service.
pub(super) fn start(text: &str) -> anyhow::Result<String> {
    disk::write_file(Path::new(FILE), 0o644, text.as_bytes())
        .with_context(|| format!("cannot write {FILE}"))?;
    systemctl(&["daemon-reload"])?;
    systemctl(&["enable", NAME])?;
    systemctl(&["restart", NAME]).with_context(|| format!("see `journalctl -u {NAME}`"))?;

    let began = Instant::now();
    loop {
        let status = systemctl(&["show", "--property=StatusText", "--value", NAME])?;
        if status.starts_with(CONNECTED) {
            return Ok(status);
        }
        ensure!(
            began.elapsed() < super::WAIT,
            "home has not connected to {NAME}: see `journalctl -u {NAME}`"
        );
        sleep(POLL);
    }
}

/// Stops and deletes the service if it uses `file` as its `edge.json`. Returns whether the service was deleted.
pub(super) fn remove(file: &Path) -> anyhow::Result<bool> {
    let ending = format!(":{}", file.display());
    let installed = fs::read_to_string(FILE).unwrap_or_default();
    if !installed.lines().any(|line| line.ends_with(&ending)) {
        return Ok(false);
    }

    systemctl(&["disable", "--now", NAME])?;
    fs::remove_file(FILE).with_context(|| format!("cannot delete {FILE}"))?;
    systemctl(&["daemon-reload"])?;
    Ok(true)
}

/// Runs systemctl with these arguments, and returns its standard output.
fn systemctl(words: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("systemctl")
        .args(words)
        .output()
        .context("cannot run systemctl")?;
    ensure!(
        output.status.success(),
        "systemctl {} has failed: {}",
        words.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
