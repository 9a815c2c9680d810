//! What the machine itself starts and calls: the services of the old site, and `sendmail`.

use std::{env, fs, os::unix::fs::symlink, path::Path};

use anyhow::Context as _;

use crate::{plan::Plan, program};

/// The names under which programs call the mail server.
const LINKS: [&str; 4] = [
    "/usr/sbin/sendmail",
    "/usr/lib/sendmail",
    "/usr/bin/mailq",
    "/usr/bin/newaliases",
];

pub(crate) fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

/// Keeps a service from taking its ports again at the next start of the machine.
pub(crate) fn disable(plan: &mut Plan, service: &str, is_of_system: bool) {
    let name = format!("service:{service}");
    if !is_of_system || !has_systemd() {
        plan.changed(name, "it is stopped; see to it that nothing starts it again");
        return;
    }
    match program::text(program::command("systemctl", ["disable", "--now", service])) {
        Ok(_) => plan.changed(name, "it is stopped and disabled"),
        Err(why) => plan.impossible(name, format!("{why:#}; disable it by hand")),
    };
}

/// Undoes [`disable`], but does not start the service.
pub(crate) fn enable(plan: &mut Plan, service: &str, is_of_system: bool) {
    let name = format!("service:{service}");
    if !is_of_system || !has_systemd() {
        plan.changed(name, "see to it that the machine starts it again");
        return;
    }
    match program::text(program::command("systemctl", ["enable", service])) {
        Ok(_) => plan.agreed(&name, "it is enabled"),
        Err(error) => {
            plan.impossible(
                name,
                format!("a restart of the machine would not start it: {error:#}"),
            );
        }
    }
}

/// Lets cron and other programs give their mail to this server. The old files are only renamed, in the way that dpkg knows.
pub(crate) fn take_sendmail(plan: &mut Plan, is_possible: bool) {
    let name = "sendmail";
    if !is_possible || program::find("dpkg-divert").is_none() {
        let remedy = "it is still that of the old site, whose queue this command takes over each time; set server.sendmail, and link sendmail to angarium";
        plan.changed(name, remedy);
        return;
    }
    match LINKS.iter().try_for_each(|link| divert(link)) {
        Ok(()) => plan.kept(name, "programs of this machine send through Angarium"),
        Err(why) => plan.impossible(name, format!("{why:#}; link it to angarium by hand")),
    };
}

fn divert(link: &str) -> anyhow::Result<()> {
    let program = env::current_exe()?;
    if fs::read_link(link).is_ok_and(|target| target == program) {
        return Ok(());
    }
    let old = diverted(link);
    program::text(program::command(
        "dpkg-divert",
        ["--local", "--rename", "--divert", &old, "--add", link],
    ))?;
    symlink(program, link).with_context(|| format!("cannot create {link}"))
}

/// Undoes [`take_sendmail`]. A link that the administrator has made is left alone.
pub(crate) fn give_sendmail_back(is_of_system: bool) -> anyhow::Result<()> {
    if !is_of_system || program::find("dpkg-divert").is_none() {
        return Ok(());
    }
    for link in LINKS {
        let true_name = program::text(program::command("dpkg-divert", ["--truename", link]))?;
        if true_name.trim() != diverted(link) {
            continue;
        }

        // dpkg-divert overwrites nothing. A run that was killed may have removed the link already.
        let is_ours = fs::read_link(link).is_ok_and(|target| target.ends_with("angarium"));
        if is_ours || fs::read_link(link).ok() == Some(env::current_exe()?) {
            fs::remove_file(link).with_context(|| format!("cannot remove {link}"))?;
        }
        program::text(program::command(
            "dpkg-divert",
            ["--local", "--rename", "--remove", link],
        ))?;
    }
    Ok(())
}

/// The path to which the old MTA's program is renamed while its usual path links to Angarium. The package's `postrm` uses the same path.
fn diverted(link: &str) -> String {
    format!("{link}.postfix")
}
