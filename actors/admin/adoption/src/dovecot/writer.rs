//! Changes a user's mail on Dovecot, for the rollback (`adopt --back`). Dovecot's `imap` runs on a pipe, and `doveadm` sets what IMAP
//! cannot.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{BufRead as _, BufReader, Read as _, Seek as _, Write as _},
    os::unix::fs::MetadataExt as _,
    path::Path,
    process::{Child, ChildStdin, ChildStdout, Stdio},
};

use anyhow::{Context as _, bail, ensure};
use migration::ResponseItem;
use rustix::fs::OFlags;

use super::{Dovecot, User, field};
use crate::{
    host::path_of,
    journal::replace_file,
    program::{self, complaint},
};

/// The file in which a Maildir keeps the UID and the UIDL of each message.
const UID_LIST: &str = "dovecot-uidlist";

/// Dovecot has answered NO or BAD. The session can go on.
#[derive(Debug, thiserror::Error)]
#[error("Dovecot has answered {0}")]
pub(crate) struct Refused(String);

/// An IMAP session of one user, without quotas and without ACLs.
pub(crate) struct MailWriter<'d> {
    dovecot: &'d Dovecot,
    user: &'d User,
    child: Child,
    /// The input of the `imap` process. `None` once the session has ended.
    commands: Option<ChildStdin>,
    responses: BufReader<ChildStdout>,
    log: File,
}

impl Dovecot {
    /// Dovecot's plugins without those for quotas and ACLs. Moved mail is stored before its original is deleted, so a quota must not
    /// refuse it. An ACL must not hide a public folder.
    fn plugins_for_writing(&self) -> String {
        let plugins = self
            .sections("mail_plugins")
            .filter(|plugin| !plugin.contains("quota") && !plugin.contains("acl") && *plugin != "trash");
        format!("mail_plugins={}", Vec::from_iter(plugins).join(" "))
    }

    pub(crate) fn writer<'d>(&'d self, user: &'d User) -> anyhow::Result<MailWriter<'d>> {
        let log = tempfile::tempfile()?;
        let mut child = self
            .session("imap", user, &["-o", &self.plugins_for_writing()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log.try_clone()?)
            .spawn()
            .context("cannot run Dovecot's imap")?;

        let mut writer = MailWriter {
            dovecot: self,
            user,
            commands: child.stdin.take(),
            responses: BufReader::new(child.stdout.take().context("no pipe")?),
            child,
            log,
        };
        writer.read_response()?;
        Ok(writer)
    }

    /// Runs a command of `doveadm` that changes something of a user.
    fn doveadm_for(
        &self,
        user: &User,
        options: &[&str],
        command: &[&str],
        arguments: &[&str],
    ) -> anyhow::Result<()> {
        let mut doveadm;
        if user.hidden_from.contains("doveadm") {
            doveadm = self.command_without_lookup("doveadm", user);
            doveadm.args(options).args(command);
            doveadm.args(self.is_2_4.then_some("--no-userdb-lookup"));
        } else {
            doveadm = self.command("doveadm", options);
            doveadm.args(command).args(["-u", &user.login]);
        }
        doveadm.args(arguments);
        program::text(doveadm).map(drop)
    }

    /// Updates what the plugins have missed while a [`MailWriter`] ran without them.
    pub(crate) fn recalculate(&self, user: &User) -> anyhow::Result<()> {
        for plugin in ["quota", "acl"] {
            if self.sections("mail_plugins").any(|loaded| loaded == plugin) {
                self.doveadm_for(user, &[], &[plugin, "recalc"], &[])?;
            }
        }
        Ok(())
    }

    /// Gives messages of the INBOX these answers to POP3's UIDL, by UID. Returns whether Dovecot now has them all.
    ///
    /// No command of Dovecot stores a UIDL, but its guide to migration writes them into the list of a Maildir, as the field `P`.
    /// Other formats have no such file. No session of the user may be open.
    pub(crate) fn store_unique_ids(
        &self,
        user: &User,
        inbox_guid: &str,
        ids: &BTreeMap<u32, String>,
    ) -> anyhow::Result<bool> {
        if ids.is_empty() || !self.has_protocol("pop3") {
            return Ok(true);
        }
        let (rows, _) = self.rows_for(&["mailbox", "path"], &[user], &["-t", "control", "INBOX"])?;
        let path = rows.first().map_or("", |row| field(row, "path"));
        if path.is_empty() || !self.host.exists(Path::new(path).join(UID_LIST)) {
            return Ok(false);
        }

        // The user may own this directory. So root follows no link in it, and only replaces a list that has the INBOX's GUID.
        let directory = self.host.open(path, OFlags::DIRECTORY)?;
        let file = path_of(&directory).join(UID_LIST);
        let mut opened = self.host.open(&file, OFlags::NOFOLLOW | OFlags::NONBLOCK)?;
        let metadata = opened.metadata()?;
        ensure!(metadata.is_file(), "{path}/{UID_LIST} is no file");
        let mut list = Vec::new();
        opened.read_to_end(&mut list)?;
        let Some(list) = with_unique_ids(&list, inbox_guid, ids) else {
            return Ok(false);
        };
        replace_file(
            &file,
            &list,
            metadata.mode() & 0o777,
            Some((metadata.uid(), metadata.gid())),
        )?;

        let uids = format!("{}:*", ids.keys().next().unwrap_or(&1));
        let query = ["uid pop3.uidl", "mailbox", "INBOX", "uid", &uids];
        let (rows, _) = self.rows_for(&["fetch"], &[user], &query)?;
        let stored = rows.iter().filter(|row| {
            let wanted = field(row, "uid")
                .parse::<u32>()
                .ok()
                .and_then(|uid| ids.get(&uid));
            wanted.is_some_and(|id| id == field(row, "pop3.uidl"))
        });
        Ok(stored.count() == ids.len())
    }
}

/// Adds POP3 unique-ids to a `dovecot-uidlist`, whose lines are like `7 W312 :NAME`. `None` if it has another version than 3, or
/// belongs to another folder.
fn with_unique_ids(list: &[u8], guid: &str, ids: &BTreeMap<u32, String>) -> Option<Vec<u8>> {
    let mut lines = list.split_inclusive(|byte| *byte == b'\n');
    let header = str::from_utf8(lines.next()?).ok()?;
    let has_guid = header
        .split_whitespace()
        .any(|word| word.strip_prefix('G') == Some(guid));
    if !header.starts_with("3 ") || !has_guid {
        return None;
    }

    let mut changed = header.as_bytes().to_vec();
    for line in lines {
        let text = String::from_utf8_lossy(line);
        let fields = text.split(" :").next().unwrap_or_default();
        let uid = fields.split(' ').next().unwrap_or_default();
        match uid.parse::<u32>().ok().and_then(|uid| ids.get(&uid)) {
            Some(id) if !fields.contains(" P") => {
                changed.extend(format!("{uid} P{id}").bytes());
                changed.extend(line.get(uid.len()..)?);
            }
            _ => changed.extend(line),
        }
    }
    Some(changed)
}

impl MailWriter<'_> {
    /// Runs a command. Returns its responses, and last the one that completes it. Fails with [`Refused`] if that is not OK.
    pub(crate) fn run(&mut self, command: impl AsRef<[u8]>) -> anyhow::Result<Vec<ResponseItem>> {
        let commands = self.commands.as_mut().context("the session has ended")?;
        // If the program has ended, the reading below tells why.
        drop(commands.write_all(&[b"a ", command.as_ref(), b"\r\n"].concat()));

        let mut responses = Vec::new();
        loop {
            let line = self.read_response()?;
            responses.push(ResponseItem::parse(&line));
            match line.strip_prefix(b"a ") {
                Some(result) if result.starts_with(b"OK") => return Ok(responses),
                Some(result) => bail!(Refused(String::from_utf8_lossy(result).into_owned())),
                None => {}
            }
        }
    }

    /// A response with its literals, and without its last line end.
    fn read_response(&mut self) -> anyhow::Result<Vec<u8>> {
        let mut response = Vec::new();
        loop {
            let mut line = Vec::new();
            self.responses.read_until(b'\n', &mut line)?;
            let Some(text) = line.strip_suffix(b"\r\n") else {
                let mut messages = Vec::new();
                self.log.rewind()?;
                self.log.read_to_end(&mut messages)?;
                bail!("Dovecot's imap has ended: {}", complaint(&messages));
            };
            let Some(length) = literal_length(text) else {
                response.extend(text);
                return Ok(response);
            };
            response.extend(&line);
            self.responses.by_ref().take(length).read_to_end(&mut response)?;
        }
    }

    /// Runs `doveadm mailbox update` with one of its options, such as `--min-next-uid`. The folder's name is in UTF-8.
    pub(crate) fn update_folder(&self, folder: &str, option: &str, value: u64) -> anyhow::Result<()> {
        let plugins = self.dovecot.plugins_for_writing();
        let arguments = [option, &value.to_string(), "--", folder];
        self.dovecot
            .doveadm_for(self.user, &["-o", &plugins], &["mailbox", "update"], &arguments)
    }

    /// Runs a command for a set of UIDs, in parts that fit on a line. `{}` in the command stands for the set.
    pub(crate) fn run_for(
        &mut self,
        uids: &BTreeSet<u32>,
        command: &str,
    ) -> anyhow::Result<Vec<ResponseItem>> {
        let uids = Vec::from_iter(uids.iter().map(u32::to_string));
        let mut responses = Vec::new();
        for part in uids.chunks(1000) {
            responses.extend(self.run(command.replacen("{}", &part.join(","), 1))?);
        }
        Ok(responses)
    }
}

impl Drop for MailWriter<'_> {
    fn drop(&mut self) {
        // Closing the process's input ends the session. Each command that was answered is on disk.
        self.commands = None;
        drop(std::io::copy(&mut self.responses, &mut std::io::sink()));
        drop(self.child.wait());
    }
}

/// The length of the literal that a line announces at its end, as in `{312}`.
fn literal_length(line: &[u8]) -> Option<u64> {
    let digits = line.strip_suffix(b"}")?.rsplit(|byte| *byte == b'{').next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unique_id_is_added_once_and_only_to_the_list_of_the_inbox() {
        let list = b"3 V9 N4 Gabc\n1 :one\n2 W5 :two P\n3 Pold :three\n";
        let ids = BTreeMap::from([(2, "9.2".to_owned()), (3, "9.3".to_owned())]);

        let changed = with_unique_ids(list, "abc", &ids).unwrap();

        assert_eq!(
            changed,
            b"3 V9 N4 Gabc\n1 :one\n2 P9.2 W5 :two P\n3 Pold :three\n"
        );
        assert_eq!(with_unique_ids(&changed, "abc", &ids).unwrap(), changed);
        assert_eq!(with_unique_ids(list, "abd", &ids), None);
    }
}
