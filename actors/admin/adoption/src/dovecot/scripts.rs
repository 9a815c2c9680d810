//! The Sieve scripts of users and of the server.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use anyhow::Context as _;
use migration::mirror::MirrorReport;

use super::{Dovecot, User, error_of, field, parse_rows};
use crate::{
    host::Host,
    plan::{ItemId, Plan, Verdict},
    program,
    step::Step,
};

/// No plugin is needed to read a script, and that for quotas would write a file.
const WITHOUT_PLUGINS: [&str; 2] = ["-o", "mail_plugins="];

/// The exit code of `doveadm` for a key that a dictionary lacks.
const NOT_FOUND: i32 = 68;
const THREADS: usize = 4;

/// An active script, with the folders that must exist for it.
pub(crate) struct OwnScript {
    item: ItemId,
    address: String,
    folders: BTreeSet<String>,
}

impl Dovecot {
    /// Each script is compiled when its step is made.
    pub(crate) fn plan_scripts(&self, plan: &mut Plan, users: &[User]) -> anyhow::Result<Vec<OwnScript>> {
        self.plan_global_scripts(plan, users);
        if self.get("managesieve_sieve_capability").is_empty()
            && !self.values.keys().any(|path| path.starts_with("plugin/sieve"))
        {
            return Ok(Vec::new());
        }

        let logins = Vec::from_iter(users.iter().map(|user| user.login.as_str()));
        let (listed, errors) =
            self.rows_of_users(&[&WITHOUT_PLUGINS[..], &["sieve", "list"]].concat(), &logins, &[])?;
        // Most users have a script of the same name, so this takes few processes.
        let mut owners: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for row in &listed {
            owners
                .entry(field(row, "script"))
                .or_default()
                .push(field(row, "username"));
        }
        let mut sources = BTreeMap::new();
        for (name, logins) in owners {
            let (rows, _) = self.rows_of_users(
                &[&WITHOUT_PLUGINS[..], &["sieve", "get"]].concat(),
                &logins,
                &["--", name],
            )?;
            sources.extend(rows.iter().map(|row| {
                (
                    (field(row, "username").to_owned(), name),
                    field(row, "sieve script").to_owned(),
                )
            }));
        }

        let mut by_user: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for row in &listed {
            by_user
                .entry(field(row, "username"))
                .or_default()
                .push((field(row, "script"), field(row, "active") == "ACTIVE"));
        }
        let default = scripts_at(&self.host, self.get("plugin/sieve_default"))
            .ok()
            .and_then(|mut found| found.pop());
        let mut active = Vec::new();
        for user in users {
            let own = by_user.remove(user.login.as_str()).unwrap_or_default();
            if let Some(why) = error_of(&errors, &user.login) {
                plan.impossible(
                    format!("sieve:{}", user.login),
                    format!("its scripts cannot be listed: {why}"),
                );
            }
            if let Some((_, script)) = default
                .as_ref()
                .filter(|_| own.iter().all(|(_, is_active)| !is_active))
            {
                active.extend(self.plan_script(plan, user, "default", Some(script), true));
            }
            for (name, is_active) in own {
                active.extend(self.plan_script(
                    plan,
                    user,
                    name,
                    sources.get(&(user.login.clone(), name)),
                    is_active,
                ));
            }
        }
        Ok(active)
    }

    fn plan_script(
        &self,
        plan: &mut Plan,
        user: &User,
        name: &str,
        script: Option<&String>,
        is_active: bool,
    ) -> Option<OwnScript> {
        let item = plan.kept(
            format!("sieve:{}/{name}", user.login),
            if is_active {
                "the active script"
            } else {
                "a script"
            },
        );
        let Some(script) = script else {
            plan.amend(item, Verdict::NotPossible, "doveadm sieve get cannot read it");
            return None;
        };
        let script = &with_standard_flags(script);
        let address = user.address.clone();
        let compiled = match sieve::Script::compile(script) {
            Ok(compiled) => compiled,
            Err(why) => {
                plan.amend(
                    item,
                    Verdict::NotPossible,
                    &format!("{why}; mend it on the old server, or waive it and use sieve put later"),
                );
                return None;
            }
        };

        plan.step(
            item,
            Step::Script {
                address: address.clone(),
                name: name.to_owned(),
                script: script.clone(),
            },
        );
        if script.contains(char::REPLACEMENT_CHARACTER) {
            plan.amend(
                item,
                Verdict::Changed,
                "it has bytes that are not UTF-8, which were replaced",
            );
        }
        if !is_active {
            return None;
        }
        plan.step(
            item,
            Step::ActiveScript {
                address: address.clone(),
                name: name.to_owned(),
            },
        );

        let folders = compiled.references().mailboxes;
        let of_others = Vec::from_iter(
            self.namespaces()
                .into_iter()
                .filter(|it| it.kind != "private")
                .filter_map(|it| it.prefix.split('%').next()),
        );
        for folder in folders.iter().filter(|folder| {
            of_others
                .iter()
                .any(|prefix| !prefix.is_empty() && folder.starts_with(prefix))
        }) {
            plan.amend(
                item,
                Verdict::NotPossible,
                &format!("scripts cannot file into {folder}, which is shared; redirect to its owner instead"),
            );
        }
        Some(OwnScript {
            item,
            address,
            folders,
        })
    }

    /// With `lda_mailbox_autocreate`, Dovecot creates a missing folder at the first message for it.
    pub(crate) fn check_folders(
        &self,
        plan: &mut Plan,
        scripts: &[OwnScript],
        reports: &BTreeMap<String, MirrorReport>,
    ) {
        if self.get("lda_mailbox_autocreate") != "yes" {
            return;
        }
        for script in scripts {
            let Some(report) = reports.get(&script.address) else {
                continue;
            };
            for folder in script
                .folders
                .iter()
                .filter(|name| report.folders.iter().all(|known| known.folder != **name))
            {
                plan.amend(
                    script.item,
                    Verdict::Changed,
                    &format!("mail for {folder} goes to the INBOX until that folder exists"),
                );
            }
        }
    }

    /// `lmtp_save_to_detail_mailbox`: the tag of an address chooses the folder, unless a script has chosen one.
    pub(super) fn plan_tag_folders(&self, plan: &mut Plan) {
        let creates = self
            .written
            .iter()
            .any(|written| written.name == "lda_mailbox_autocreate" && written.value == "yes");
        let action = if creates {
            r#"fileinto :create "${0}";"#
        } else {
            r#"if mailboxexists "${0}" { fileinto "${0}"; }"#
        };
        let script = [
            r#"require ["envelope", "fileinto", "mailbox", "subaddress", "variables"];"#,
            r#"if envelope :detail :matches "to" "?*" {"#,
            &format!("    {action}"),
            "}\n",
        ]
        .join("\n");

        let item = plan.kept(
            "dovecot:lmtp_save_to_detail_mailbox",
            "the global script tag-folders",
        );
        plan.step(
            item,
            Step::GlobalScript {
                name: "tag-folders".to_owned(),
                stage: "after",
                script,
            },
        );
    }

    /// Scripts that a database has for each user, and that run before or after the user's own. They are stored, but do not run.
    fn plan_dictionary(&self, plan: &mut Plan, users: &[User], setting: &str, location: &str) {
        let dictionary = location.split(';').next().unwrap_or_default();
        let name = location
            .split(';')
            .find_map(|option| option.strip_prefix("name="))
            .unwrap_or("default");
        let scripts = program::in_parallel(users, THREADS, |user| {
            match self.dictionary_value(user, dictionary, &format!("priv/sieve/name/{name}"))? {
                Some(id) => self.dictionary_value(user, dictionary, &format!("priv/sieve/data/{id}")),
                None => Ok(None),
            }
        });

        for (user, script) in users.iter().zip(scripts) {
            let detail = match script {
                Ok(None) => continue,
                Ok(Some(script)) => {
                    self.plan_script(plan, user, setting, Some(&script), false);
                    format!(
                        "that of {} is stored as {setting}, but no longer runs; let the active script include it",
                        user.login
                    )
                }
                Err(error) => format!("{error:#}; add its scripts with sieve put"),
            };
            plan.impossible(format!("sieve:{setting}"), detail);
        }
    }

    fn dictionary_value(&self, user: &User, dictionary: &str, key: &str) -> anyhow::Result<Option<String>> {
        let output = program::ask(
            self.command(
                "doveadm",
                &["-f", "json", "dict", "get", "-u", &user.login, dictionary, key],
            ),
            Vec::new(),
        )?;
        if output.status.code() == Some(NOT_FOUND) {
            return Ok(None);
        }
        let value = parse_rows(&output.stdout).and_then(|mut rows| rows.pop()?.remove("value"));
        value
            .map(Some)
            .with_context(|| program::complaint(&output.stderr))
    }

    fn plan_global_scripts(&self, plan: &mut Plan, users: &[User]) {
        let stages = [
            ("sieve_before", "before"),
            ("sieve_after", "after"),
            ("sieve_global", "included"),
            ("sieve_global_dir", "included"),
        ];
        for (setting, stage) in stages {
            // They are numbered from the second on, and run in that order.
            let numbered =
                std::iter::once(setting.to_owned()).chain((2..).map(|number| format!("{setting}{number}")));
            let locations = numbered
                .map(|name| (self.get(&format!("plugin/{name}")), name))
                .take_while(|(location, _)| !location.is_empty());

            for (number, (location, setting)) in (1..).zip(locations) {
                if let Some(location) = location.strip_prefix("dict:").filter(|_| stage != "included") {
                    self.plan_dictionary(plan, users, &setting, location);
                    continue;
                }

                let scripts = match scripts_at(&self.host, location) {
                    Ok(scripts) => scripts,
                    Err(why) => {
                        plan.impossible(
                            format!("sieve:{setting}"),
                            format!("{why}; add its scripts with sieve global put"),
                        );
                        continue;
                    }
                };
                for (file, script) in scripts {
                    let name = if stage == "included" {
                        file.clone()
                    } else {
                        format!("{stage}-{number:02}-{file}")
                    };
                    let item = plan.kept(
                        format!("sieve:{setting}/{file}"),
                        format!("the global script {name}"),
                    );
                    plan.step(
                        item,
                        Step::GlobalScript {
                            name,
                            stage,
                            script: with_standard_flags(&script),
                        },
                    );
                }
            }
        }
    }
}

/// The names and texts of the scripts at a location, which is a file or a directory.
fn scripts_at(host: &Host, location: &str) -> Result<Vec<(String, String)>, String> {
    let path = location
        .strip_prefix("file:")
        .unwrap_or(location)
        .split(';')
        .next()
        .unwrap_or_default();
    if !path.starts_with('/') || path.contains('%') {
        return Err(format!("{location} is not one file or directory for all users"));
    }

    let mut files: Vec<PathBuf> = match host.list(path) {
        Ok(entries) => entries
            .into_iter()
            .filter(|file| file.extension().is_some_and(|it| it == "sieve"))
            .collect(),
        // Dovecot skips a script that does not exist.
        Err(_) => Vec::from_iter(host.exists(path).then(|| path.into())),
    };
    files.sort();

    let read = |file: &PathBuf| {
        let content = host
            .read(file)
            .map_err(|why| format!("cannot read {}: {why}", file.display()))?;
        let name = file
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        Ok((name, String::from_utf8_lossy(&content).into_owned()))
    };
    files.iter().map(read).collect()
}

/// `imapflags` is the draft of RFC 5232. Its commands stay valid, except for `mark` and `unmark`.
fn with_standard_flags(script: &str) -> String {
    if script.contains("\"imapflags\"") && sieve::Script::compile(script).is_err() {
        return script.replacen("\"imapflags\"", "\"imap4flags\"", 1);
    }
    script.to_owned()
}
