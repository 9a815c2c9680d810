//! Reads the mail. Dovecot's `imap` and `pop3` speak their protocols on a pipe, as any user and without a password, so every format
//! that Dovecot knows can be read, also that of a locked account.

use std::{collections::BTreeMap, process::Command};

use anyhow::Context as _;
use migration::mirror::{LeftOut, MirrorReport, SourceFacts};
use parking_lot::Mutex;
use serde_json::json;

use super::{Dovecot, User, field};
use crate::{
    mail::{Job, MailCopy, PUBLIC},
    program::{self, in_parallel},
    server::request,
};

/// The words of `doveadm acl get`, and their letters.
const RIGHTS: [(&str, char); 11] = [
    ("lookup", 'l'),
    ("read", 'r'),
    ("write", 'w'),
    ("write-seen", 's'),
    ("write-deleted", 't'),
    ("insert", 'i'),
    ("post", 'p'),
    ("expunge", 'e'),
    ("create", 'k'),
    ("delete", 'x'),
    ("admin", 'a'),
];

/// The counters of a folder, as `doveadm mailbox status` reports them. Each change of a message changes one of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FolderStatus {
    uid_validity: u64,
    uid_next: u64,
    messages: u64,
    modseq: u64,
}

/// The status of each folder, by the address of the user and the name of the folder.
pub(crate) type Statuses = BTreeMap<String, BTreeMap<String, FolderStatus>>;

/// The sessions of the users of a site.
pub(crate) struct Sessions<'d> {
    dovecot: &'d Dovecot,
    /// The users, by their address.
    users: BTreeMap<&'d str, &'d User>,
    /// The members of each group of ACLs.
    groups: BTreeMap<String, Vec<String>>,
}

impl<'d> Sessions<'d> {
    pub(crate) fn new(dovecot: &'d Dovecot, users: &'d [User]) -> Self {
        let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for user in users {
            for group in user
                .fields
                .get("acl_groups")
                .into_iter()
                .flat_map(|names| names.split(','))
            {
                groups
                    .entry(group.trim().to_owned())
                    .or_default()
                    .push(user.address.clone());
            }
        }
        Self {
            dovecot,
            users: users
                .iter()
                .filter(|user| user.has_mailbox())
                .map(|user| (user.address.as_str(), user))
                .collect(),
            groups,
        }
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.users.keys().map(|&address| address.to_owned()).collect()
    }

    /// The own folders of all users. A user whose mail cannot be read has none.
    pub(crate) fn statuses(&self, threads: usize) -> anyhow::Result<Statuses> {
        let users = Vec::from_iter(self.users.values().copied());
        let parts = Vec::from_iter(users.chunks(users.len().div_ceil(threads).max(1)));

        // With the prefix `INBOX.`, the pattern `*` finds no folder at all.
        let own = self
            .dovecot
            .namespaces()
            .into_iter()
            .find(|namespace| namespace.has_inbox);
        let below_prefix = own
            .map(|own| format!("{}*", own.prefix))
            .filter(|pattern| pattern != "*");
        let mut arguments = vec!["uidvalidity uidnext messages highestmodseq", "*"];
        if let Some(pattern) = &below_prefix {
            arguments.extend(["INBOX", pattern]);
        }
        let results = in_parallel(&parts, threads, |users| {
            self.dovecot.rows_for(&["mailbox", "status"], users, &arguments)
        });

        let addresses = BTreeMap::from_iter(
            users
                .iter()
                .map(|user| (user.login.to_lowercase(), &user.address)),
        );
        let foreign = self.prefixes(|kind, location| kind != "private" || location.starts_with("virtual:"));
        let mut statuses = Statuses::new();
        for result in results {
            for row in result?.0 {
                let number = |name| field(&row, name).parse().unwrap_or(0);
                let folder = field(&row, "mailbox");
                let Some(&address) = addresses.get(&field(&row, "username").to_lowercase()) else {
                    continue;
                };
                if !foreign.iter().any(|prefix| folder.starts_with(prefix)) {
                    let status = FolderStatus {
                        uid_validity: number("uidvalidity"),
                        uid_next: number("uidnext"),
                        messages: number("messages"),
                        modseq: number("highestmodseq"),
                    };
                    statuses
                        .entry(address.clone())
                        .or_default()
                        .insert(folder.to_owned(), status);
                }
            }
        }
        Ok(statuses)
    }

    /// The prefixes, up to their first variable, of the IMAP namespaces whose type and location `is_meant` accepts.
    fn prefixes(&self, is_meant: impl Fn(&str, &str) -> bool) -> Vec<String> {
        let namespaces = self
            .dovecot
            .namespaces()
            .into_iter()
            .filter(|it| is_meant(it.kind, it.location));
        namespaces
            .filter_map(|it| it.prefix.split('%').next())
            .filter(|prefix| !prefix.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Copies the public folders and these accounts.
    pub(crate) fn copy(&self, copy: &mut MailCopy<'_>, accounts: &[String]) -> anyhow::Result<()> {
        self.copy_public(copy)?;

        // The mail is copied even if its UIDLs cannot be read.
        let without_ids = Mutex::new(Vec::new());
        copy.run(accounts, |address| {
            let mut job = self.job(address, &[])?;
            match self.unique_ids(address) {
                Ok(ids) => job.facts.unique_ids = ids,
                Err(error) => without_ids.lock().push((address.to_owned(), error)),
            }
            Ok(job)
        })?;
        for (address, error) in without_ids.into_inner() {
            if let Some(report) = copy.reports.get_mut(&address) {
                report.left_out.push(LeftOut {
                    what: "UIDL".to_owned(),
                    why: format!("a POP3 client of {address} would fetch all mail again, because its UIDLs cannot be read: {error:#}"),
                });
            }
        }

        self.find_false_folders(copy);

        // Copy the read marks in shared folders in a second pass, because they need the messages of the owner, who may have been copied
        // later.
        let sees_others = |address: &&String| {
            copy.reports
                .get(*address)
                .is_some_and(|report| report.shared_folders > 0)
                && !copy.failures.contains_key(*address)
        };
        let readers = Vec::from_iter(
            accounts
                .iter()
                .filter(sees_others)
                .filter(|_| self.has_own_seen())
                .cloned(),
        );
        copy.run(&readers, |address| self.job(address, &[]))
    }

    /// Copies once more after the switch: adds any mail that is missing, and the last `\Seen` flags that these accounts have set in the
    /// folders of others.
    pub(crate) fn copy_late(&self, copy: &mut MailCopy<'_>, accounts: &[String]) -> anyhow::Result<()> {
        copy.run(accounts, |address| {
            let mut job = self.job(address, &[])?;
            job.facts.wants_last_marks = true;
            Ok(job)
        })?;
        self.find_false_folders(copy);
        Ok(())
    }

    fn find_false_folders(&self, copy: &mut MailCopy<'_>) {
        for (address, report) in &copy.reports {
            let Some(user) = self.users.get(address.as_str()) else {
                continue;
            };
            for left in &report.left_out {
                if self.dovecot.is_false_folder(user, &left.what) {
                    copy.false_folders.insert((address.clone(), left.what.clone()));
                }
            }
        }
    }

    /// Copies the public folders. Without the plugin for ACLs, any user sees all of them.
    fn copy_public(&self, copy: &mut MailCopy<'_>) -> anyhow::Result<()> {
        let prefixes = self.prefixes(|kind, _| kind == "public");
        let Some(user) = self
            .users
            .values()
            .find(|user| !user.hidden_from.contains("doveadm"))
            .filter(|_| !prefixes.is_empty())
        else {
            return Ok(());
        };
        let plugins = Vec::from_iter(
            self.dovecot
                .sections("mail_plugins")
                .filter(|plugin| !plugin.contains("acl")),
        );
        let has_acl = self
            .dovecot
            .sections("mail_plugins")
            .any(|plugin| plugin == "acl");
        let without_acl = format!("mail_plugins={}", plugins.join(" "));

        copy.run(&[PUBLIC.to_owned()], |_| {
            let mut job = self.job(&user.address, &["-o", &without_acl])?;
            job.request.request.insert("public".to_owned(), true.into());
            if has_acl {
                let mut rights = BTreeMap::new();
                for row in self
                    .dovecot
                    .rows(&["-o", &without_acl, "mailbox", "list", "-u", &user.login])?
                {
                    let folder = field(&row, "mailbox");
                    if prefixes.iter().any(|prefix| folder.starts_with(prefix)) {
                        // Use an empty ACL for a name that is only the parent of other folders, and for a folder whose ACL cannot be
                        // read.
                        rights.insert(folder.to_owned(), self.rights(user, folder).unwrap_or_default());
                    }
                }
                job.facts.rights = Some(rights);
            }
            Ok(job)
        })
    }

    /// The ACL of a folder, as GETACL would have it. That command needs a right which perhaps no user has.
    fn rights(&self, user: &User, folder: &str) -> anyhow::Result<Vec<(String, String)>> {
        let rows = self
            .dovecot
            .rows(&["acl", "get", "-u", &user.login, "--", folder])?;
        let entry = |row| {
            let id = field(row, "id")
                .replacen("user=", "", 1)
                .replacen("group-override=", "$", 1)
                .replacen("group=", "$", 1);
            let global = if field(row, "global").is_empty() { "" } else { "#" };
            let words = Vec::from_iter(field(row, "rights").split(' '));
            (
                format!("{global}{id}"),
                RIGHTS
                    .iter()
                    .filter(|(word, _)| words.contains(word))
                    .map(|(_, letter)| letter)
                    .collect(),
            )
        };
        Ok(rows.iter().map(entry).collect())
    }

    fn has_own_seen(&self) -> bool {
        self.dovecot
            .namespaces()
            .iter()
            .any(|it| it.kind == "shared" && it.location.contains("INDEXPVT="))
    }

    fn user(&self, address: &str) -> anyhow::Result<&User> {
        self.users
            .get(address)
            .copied()
            .context("Dovecot has no such user")
    }

    fn job(&self, address: &str, options: &[&str]) -> anyhow::Result<Job> {
        // Tell Dovecot to go on after an unreadable message. By default, one message that cannot be read ends the session.
        let options = [&["-o", "imap_fetch_failure=no-after"], options].concat();
        Ok(Job {
            request: request(
                "mirror copy",
                json!({"address": address, "source": self.dovecot.source()}),
            ),
            facts: SourceFacts {
                groups: self.groups.clone(),
                virtual_prefixes: self.prefixes(|_, location| location.starts_with("virtual:")),
                has_own_seen: self.has_own_seen(),
                ..SourceFacts::default()
            },
            session: Some(self.dovecot.session("imap", self.user(address)?, &options)),
        })
    }

    /// The UIDL of each message in the INBOX. `None` if the user has no POP3, or if the INBOX has changed between the two lists: the
    /// switch copies such an account again when nothing can change.
    fn unique_ids(&self, address: &str) -> anyhow::Result<Option<BTreeMap<u32, String>>> {
        let user = self.user(address)?;
        if !self.dovecot.has_protocol("pop3") || user.hidden_from.contains("pop3") {
            return Ok(None);
        }

        let hidden = self.dovecot.get("pop3_deleted_flag");
        let mut query = vec!["uid pop3.order", "mailbox", "INBOX"];
        if !hidden.is_empty() {
            query.extend(["not", "keyword", hidden]);
        }
        let (rows, errors) = self.dovecot.rows_for(&["fetch"], &[user], &query)?;
        if let Some(error) = errors.values().flatten().next() {
            anyhow::bail!("doveadm has failed: {error}");
        }

        let mut order = Vec::new();
        for row in rows {
            // Messages that have come from another POP3 server keep their places, before the others.
            order.push((
                field(&row, "pop3.order").parse().unwrap_or(u32::MAX),
                field(&row, "uid").parse::<u32>()?,
            ));
        }
        order.sort_unstable();

        // These options keep the session from changing anything. Otherwise it would move files from new to cur, or wait for a lock.
        let options = [
            "-o",
            "pop3_no_flag_updates=yes",
            "-o",
            "pop3_lock_session=no",
            "-o",
            "pop3_save_uidl=no",
        ];
        let output = program::bytes(self.dovecot.session("pop3", user, &options), b"UIDL\r\nQUIT\r\n")?;
        let text = String::from_utf8_lossy(&output);
        let lines = text
            .lines()
            .skip_while(|line| line.starts_with("+OK"))
            .take_while(|line| *line != ".");
        let ids = Vec::from_iter(
            lines
                .filter_map(|line| line.split_once(' '))
                .map(|(_, id)| id.to_owned()),
        );

        Ok((ids.len() == order.len()).then(|| order.into_iter().map(|(_, uid)| uid).zip(ids).collect()))
    }
}

impl Dovecot {
    /// The command that runs Dovecot's `imap` or `pop3` as a user, speaking the protocol on standard input and output.
    pub(super) fn session(&self, protocol: &str, user: &User, options: &[&str]) -> Command {
        let program = format!("{}/{protocol}", self.get("libexec_dir"));
        if user.hidden_from.contains(protocol) {
            let mut command = self.command_without_lookup(&program, user);
            command.args(options);
            return command;
        }

        let mut command = self.command(&program, options);
        command.args(["-u", &user.login]);
        command
    }
}

/// How many messages the users have.
pub(crate) fn count_messages(statuses: &Statuses) -> u64 {
    statuses
        .values()
        .flat_map(BTreeMap::values)
        .map(|status| status.messages)
        .sum()
}

/// The folders whose copies do not have the numbers that `doveadm` has counted. The count is an independent check, because the mail was
/// copied over IMAP.
pub(crate) fn differences(statuses: &Statuses, reports: &BTreeMap<String, MirrorReport>) -> Vec<String> {
    let mut found = Vec::new();
    for (address, report) in reports.iter().filter(|(address, _)| *address != PUBLIC) {
        let Some(folders) = statuses.get(address) else {
            found.push(format!(
                "{address}: doveadm lists no folders; if the user has no home directory, create it"
            ));
            continue;
        };
        for (name, status) in folders
            .iter()
            .filter(|(name, _)| report.left_out.iter().all(|left| left.what != **name))
        {
            let copy = report.folders.iter().find(|folder| folder.folder == *name);
            let numbers = copy
                .map(|copy| [copy.uid_validity, copy.uid_next, copy.messages + copy.missing].map(u64::from));
            let expected = [status.uid_validity, status.uid_next, status.messages];
            if numbers != Some(expected) {
                found.push(format!("{address}, {name}: UIDVALIDITY, UIDNEXT and messages are {expected:?} there, and {:?} here", numbers.unwrap_or_default()));
            }
        }
    }
    found
}
