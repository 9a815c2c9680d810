//! The files in home directories that decide where mail goes: `.forward`, `.procmailrc` and `.mailfilter`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Read as _,
    os::unix::fs::MetadataExt as _,
    path::PathBuf,
};

use anyhow::ensure;
use rustix::{fs::OFlags, io::Errno};

use super::{Postfix, maps::logical_lines};
use crate::{dovecot::User, host::Host, plan::Plan, program};

const MAX_FORWARD_BYTES: u64 = 64 << 10;

/// Programs that deliver, with the rules of each user and those for all.
const DELIVERY_PROGRAMS: [(&str, &str, &str); 2] = [
    ("procmail", ".procmailrc", "/etc/procmailrc"),
    ("maildrop", ".mailfilter", "/etc/maildroprc"),
];

pub(super) struct Home {
    pub(super) user: String,
    uid: u32,
    directory: PathBuf,
}

impl Home {
    /// The targets in the user's `.forward`, if Postfix obeys one. Root reads it here, and the user will see the result, so it must not
    /// lead to another file.
    pub(super) fn forward(&self, host: &Host) -> anyhow::Result<Option<String>> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK;
        let file = match host.open(self.directory.join(".forward"), flags) {
            Err(Errno::NOENT | Errno::NOTDIR) => return Ok(None),
            Err(Errno::LOOP) => anyhow::bail!("it is a link"),
            opened => opened?,
        };
        let metadata = file.metadata()?;
        if !metadata.is_file() || ![0, self.uid].contains(&metadata.uid()) || metadata.mode() & 0o002 != 0 {
            return Ok(None);
        }
        ensure!(metadata.nlink() == 1, "it is a link");
        ensure!(
            metadata.len() <= MAX_FORWARD_BYTES,
            "it has more than {MAX_FORWARD_BYTES} bytes"
        );

        let mut bytes = Vec::new();
        file.take(MAX_FORWARD_BYTES).read_to_end(&mut bytes)?;
        let targets = logical_lines(&String::from_utf8_lossy(&bytes)).join(",");
        ensure!(
            !targets.to_lowercase().contains(":include:"),
            "it includes another file"
        );
        Ok(Some(targets).filter(|targets| !targets.is_empty()))
    }
}

impl Postfix {
    /// The home directories of the machine's users. Empty unless Postfix delivers to those users.
    pub(super) fn homes(&self) -> anyhow::Result<Vec<Home>> {
        let mut homes = Vec::new();
        if self.local_domains.is_empty()
            || !self.get("local_transport").starts_with("local")
            || self.get("forward_path").is_empty()
        {
            return Ok(homes);
        }

        for line in program::text(self.host.command("getent", ["passwd"]))?.lines() {
            if let [user, _, uid, _, _, directory, ..] = Vec::from_iter(line.split(':'))[..] {
                homes.push(Home {
                    user: user.to_lowercase(),
                    uid: uid.parse()?,
                    directory: directory.into(),
                });
            }
        }
        Ok(homes)
    }

    /// Maps local addresses to account addresses where the two differ: for a login to which `--logins` has given another address, and for
    /// a second name of a Unix user, as Virtualmin makes them.
    pub(super) fn other_names(&self, users: &[User], homes: &[Home]) -> BTreeMap<String, String> {
        let mut accounts = BTreeMap::from_iter(
            users
                .iter()
                .map(|user| (user.login.to_lowercase(), &user.address)),
        );
        let owners = BTreeMap::from_iter(
            homes
                .iter()
                .filter_map(|home| Some(((home.uid, &home.directory), *accounts.get(&home.user)?))),
        );
        for home in homes {
            if let Some(account) = owners.get(&(home.uid, &home.directory)) {
                accounts.entry(home.user.clone()).or_insert(account);
            }
        }

        let short = accounts.into_iter().filter(|(name, _)| !name.contains('@'));
        let mut names =
            BTreeMap::from_iter(short.map(|(name, account)| (self.address(&name), account.clone())));
        for user in users {
            names.remove(&user.address);
        }
        names
    }

    /// Names each file with rules that are not translated.
    pub(super) fn plan_rule_files(&self, plan: &mut Plan, homes: &[Home]) {
        for (program, of_user, for_all) in DELIVERY_PROGRAMS {
            if !self.get("mailbox_command").contains(program) {
                continue;
            }

            // Name the plan's item after the parameter, so that one `--waive` accepts the loss of all these files.
            let name = "postfix:mailbox_command";
            plan.changed(name, format!("mail is delivered without {program}"));
            let files = BTreeSet::from_iter(
                homes
                    .iter()
                    .map(|home| home.directory.join(of_user))
                    .chain([for_all.into()]),
            );
            for file in files.iter().filter(|file| self.host.exists(file)) {
                plan.impossible(
                    name,
                    format!(
                        "the rules of {} no longer apply; write them in Sieve, and use sieve put",
                        file.display()
                    ),
                );
            }
        }

        let separators = self.get("recipient_delimiter");
        for home in homes {
            for entry in self.host.list(&home.directory).unwrap_or_default() {
                let file = entry
                    .file_name()
                    .unwrap_or_default()
                    .to_string_lossy()
                    .into_owned();
                if file
                    .strip_prefix(".forward")
                    .is_some_and(|tag| tag.starts_with(|first| separators.contains(first)))
                {
                    plan.impossible(
                        format!("forward:{}/{file}", home.user),
                        "add an alias for the address with this tag",
                    );
                }
            }
        }
    }
}

pub(super) fn has_rule_files(command: &str) -> bool {
    DELIVERY_PROGRAMS
        .iter()
        .any(|(program, ..)| command.contains(program))
}
