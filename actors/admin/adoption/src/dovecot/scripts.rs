//! The Sieve scripts of users and of the server.
//!
//! Dovecot runs a sequence: the scripts of `sieve_before`, the user's active script or else `sieve_default`, and those of
//! `sieve_after`. A place in it that is the same for all users becomes a global script. For any other place, each user's script is
//! stored in that user's account, and a global script includes it. So it runs for that user alone, whichever script is active.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use migration::mirror::MirrorReport;

use super::{
    Dovecot, User,
    script_places::{Location, Places},
    script_reader::{ListedScript, Source},
    userdb::Entry,
};
use crate::{
    host::Host,
    plan::{ItemId, Plan, Verdict},
    step::Step,
};

/// The most Sieve scripts of one user in one setting such as `sieve_before`. Each needs a global script, and a server has at most 100.
const MAX_SCRIPTS_AT_PLACE: usize = 10;

/// A script that runs, with the folders that must exist for it.
pub(crate) struct OwnScript {
    item: ItemId,
    address: String,
    folders: BTreeSet<String>,
}

/// When a script of an account runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Stored,
    /// The script is marked as active, but no delivery has run it.
    Dormant,
    Active,
    /// A global script of this stage includes the script.
    InStage(&'static str),
}

impl Dovecot {
    /// Plans the Sieve scripts. Each script is compiled when its step is made. `delivers` is false if the MTA writes into the mailboxes
    /// itself.
    pub(crate) fn plan_scripts(
        &self,
        plan: &mut Plan,
        users: &[User],
        delivers: bool,
    ) -> anyhow::Result<Vec<OwnScript>> {
        let has_plugin = self.plugins()?.contains("sieve")
            || users.iter().any(|user| {
                user.fields
                    .get("mail_plugins")
                    .is_some_and(|plugins| plugins.contains("sieve"))
            });
        if !has_plugin && !self.has_protocol("sieve") {
            return Ok(Vec::new());
        }

        let users = Vec::from_iter(
            users
                .iter()
                .filter(|user| matches!(user.entry, Entry::FoundFor(_))),
        );
        let places = Vec::from_iter(users.iter().map(|user| self.script_places(&user.fields)));
        if !has_plugin || !delivers {
            return self.plan_personal_scripts(plan, &users, &places, Role::Dormant);
        }
        let mut running = self.plan_personal_scripts(plan, &users, &places, Role::Active)?;

        let of_site = self.script_places(&BTreeMap::new());
        for stage in ["before", "after"] {
            let longest = places.iter().map(|places| places.of_stage(stage).len()).max();
            for index in 0..longest.unwrap_or(0) {
                let place = Place {
                    stage,
                    number: index + 1,
                };
                let locations = Vec::from_iter(places.iter().map(|places| places.of_stage(stage).get(index)));
                let shared = of_site
                    .of_stage(stage)
                    .get(index)
                    .filter(|shared| locations.iter().all(|own| *own == Some(*shared)));

                match shared.and_then(Location::fixed_path) {
                    Some(path) => self.plan_global_scripts(plan, &place.setting(), place, path),
                    None => running.extend(self.plan_place(plan, place, &users, &locations)?),
                }
            }
        }

        for (setting, location) in &of_site.included {
            match location.fixed_path() {
                Some(path) => self.plan_global_scripts(
                    plan,
                    setting,
                    Place {
                        stage: "included",
                        number: 1,
                    },
                    path,
                ),
                None => {
                    plan.impossible(
                        format!("sieve:{setting}"),
                        "scripts that include a global script fail, because its location is not one directory for all users; add it with sieve global put",
                    );
                }
            }
        }
        Ok(running)
    }

    /// The scripts that users have stored, and the one that runs for each: the active one, a plain file in its place, or the default.
    fn plan_personal_scripts(
        &self,
        plan: &mut Plan,
        users: &[&User],
        places: &[Places],
        role_of_active: Role,
    ) -> anyhow::Result<Vec<OwnScript>> {
        let listings = self.list_scripts(users)?;

        // Dovecot's list of scripts leaves out a plain file in place of the active script, and may call the default script active
        // although that file overrides it.
        let mut active_files = Vec::new();
        let mut defaults = Vec::new();
        for (listing, places) in listings.iter().zip(places) {
            let active = listing.iter().flatten().find(|script| script.is_active);
            let has_own = active.is_some_and(|script| Some(&script.name) != places.default_name.as_ref());
            active_files.push(places.active_file.as_ref().filter(|_| !has_own));
            let runs_default = active.is_none() && role_of_active == Role::Active;
            defaults.push(places.default.as_ref().filter(|_| runs_default));
        }
        let active_files = self.read_scripts(users, &active_files)?;
        let defaults = self.read_scripts(users, &defaults)?;

        let mut running = Vec::new();
        for (((user, listing), active_file), default) in
            users.iter().zip(listings).zip(active_files).zip(defaults)
        {
            let mut scripts = listing.unwrap_or_else(|error| {
                plan.impossible(
                    format!("sieve:{}", user.login),
                    format!(
                        "the stored scripts of {} are lost, because Dovecot cannot list them: {error}",
                        user.address
                    ),
                );
                Vec::new()
            });

            let active_file = active_file.into_iter().next().map(|source| ("dovecot", source));
            if let Some((name, source)) =
                active_file.or(default.into_iter().next().map(|source| ("default", source)))
            {
                activate(&mut scripts, name, source);
            }
            for script in scripts {
                let role = if script.is_active {
                    role_of_active
                } else {
                    Role::Stored
                };
                running.extend(self.plan_script(plan, user, &script.name, script.source, role));
            }
        }
        Ok(running)
    }

    /// Plans one position in the sequence of Sieve scripts, such as `sieve_before2`, at which users have scripts of their own.
    /// `locations` has one entry for each user.
    fn plan_place(
        &self,
        plan: &mut Plan,
        place: Place,
        users: &[&User],
        locations: &[Option<&Location>],
    ) -> anyhow::Result<Vec<OwnScript>> {
        let mut running = Vec::new();
        let mut most_scripts = 0;
        for (user, sources) in users.iter().zip(self.read_scripts(users, locations)?) {
            for (index, mut source) in sources.into_iter().enumerate() {
                if index < MAX_SCRIPTS_AT_PLACE {
                    most_scripts = most_scripts.max(index + 1);
                } else {
                    source = Err(format!(
                        "its directory has more than {MAX_SCRIPTS_AT_PLACE} scripts"
                    ));
                }
                running.extend(self.plan_script(
                    plan,
                    user,
                    &place.script_name(index),
                    source,
                    Role::InStage(place.stage),
                ));
            }
        }

        let Place { stage, number } = place;
        for index in 0..most_scripts {
            let name = format!("{stage}-{number:02}-of-each-account-{:02}", index + 1);
            let included = place.script_name(index);
            let item = plan.kept(
                format!("sieve:{}", place.setting()),
                format!("the global script {name} runs the script {included} of each account that has one"),
            );
            let script = format!("require \"include\";\ninclude :personal :optional \"{included}\";\n");
            plan.step(item, Step::GlobalScript { name, stage, script });
        }
        Ok(running)
    }

    fn plan_script(
        &self,
        plan: &mut Plan,
        user: &User,
        name: &str,
        source: Source,
        role: Role,
    ) -> Option<OwnScript> {
        let detail = match role {
            Role::Stored | Role::Dormant => "a script".to_owned(),
            Role::Active => "the active script".to_owned(),
            Role::InStage(stage) => format!("a script that runs {stage} the active one"),
        };
        let item = plan.kept(format!("sieve:{}/{name}", user.login), detail);
        let address = user.address.clone();

        let checked = source
            .map(|source| with_standard_flags(&source))
            .and_then(|script| {
                let compiled = sieve::Script::compile(&script).map_err(|error| error.to_string())?;
                Ok((script, compiled))
            });
        let (script, compiled) = match checked {
            Ok(checked) => checked,
            Err(error) => {
                let effect = if matches!(role, Role::Stored | Role::Dormant) {
                    "is not copied"
                } else {
                    "no longer runs"
                };
                let detail = format!(
                    "the script {name} of {address} {effect}: {error}; mend it on the old server, or use sieve put later"
                );
                plan.amend(item, Verdict::NotPossible, &detail);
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
        match role {
            Role::Stored => return None,
            Role::Dormant => {
                let detail = format!(
                    "it is stored, but not active, because the old site delivered without Sieve; to let it run, use sieve activate {address} {name}"
                );
                plan.amend(item, Verdict::Changed, &detail);
                return None;
            }
            Role::Active => plan.step(
                item,
                Step::ActiveScript {
                    address: address.clone(),
                    name: name.to_owned(),
                },
            ),
            Role::InStage(_) => {}
        }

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
        if !self.creates_folders() {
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

    fn creates_folders(&self) -> bool {
        self.written
            .iter()
            .any(|written| written.name == "lda_mailbox_autocreate" && written.value == "yes")
    }

    /// The tag of an address chooses the folder, unless a script has chosen one. `name` is that of the setting which says so.
    pub(crate) fn plan_tag_folders(&self, plan: &mut Plan, name: &str) {
        let action = if self.creates_folders() {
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
            name,
            "the global script tag-folders files mail into the folder that its tag names",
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

    /// The scripts in a file or directory that is the same for all users.
    fn plan_global_scripts(&self, plan: &mut Plan, setting: &str, place: Place, path: &str) {
        let Place { stage, number } = place;
        let scripts = match scripts_at(&self.host, path) {
            Ok(scripts) => scripts,
            Err(error) => {
                let detail = format!(
                    "the scripts of {setting} no longer run for anybody: {error}; add them with sieve global put"
                );
                plan.impossible(format!("sieve:{setting}"), detail);
                return;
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
            let script = with_standard_flags(&script);
            plan.step(item, Step::GlobalScript { name, stage, script });
        }
    }
}

/// A position in the sequence of Sieve scripts that Dovecot runs, such as `sieve_before2`.
#[derive(Clone, Copy)]
struct Place {
    stage: &'static str,
    /// The place's number within its stage, starting at 1.
    number: usize,
}

impl Place {
    /// The name of the place's setting in Dovecot 2.3, such as `sieve_before2`.
    fn setting(self) -> String {
        match self.number {
            1 => format!("sieve_{}", self.stage),
            number => format!("sieve_{}{number}", self.stage),
        }
    }

    /// The name under which an account has its script with this index at this place.
    fn script_name(self, index: usize) -> String {
        match index {
            0 => self.setting(),
            _ => format!("{}-{}", self.setting(), index + 1),
        }
    }
}

/// Makes a script the active one, under a name that no stored script has.
fn activate(scripts: &mut Vec<ListedScript>, name: &str, source: Source) {
    if scripts
        .iter()
        .any(|script| script.is_active && script.source == source)
    {
        return;
    }

    let mut name = name.to_owned();
    while scripts.iter().any(|script| script.name == name) {
        name += "-active";
    }
    for script in scripts.iter_mut() {
        script.is_active = false;
    }
    scripts.push(ListedScript {
        name,
        source,
        is_active: true,
    });
}

/// The names and texts of the scripts in a file or a directory of the administrator.
fn scripts_at(host: &Host, path: &str) -> Result<Vec<(String, String)>, String> {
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

/// Replaces the extension `imapflags` by `imap4flags`. `imapflags` is the draft of RFC 5232. Its commands stay valid, except for `mark`
/// and `unmark`.
fn with_standard_flags(script: &str) -> String {
    if script.contains("\"imapflags\"") && sieve::Script::compile(script).is_err() {
        return script.replacen("\"imapflags\"", "\"imap4flags\"", 1);
    }
    script.to_owned()
}
