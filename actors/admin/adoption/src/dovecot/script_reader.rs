//! Has Dovecot read the scripts of users.
//!
//! A user may replace a script with a link to `/etc/shadow`, and will see the text in the new account. So this command, which is
//! root, only looks which files exist. `doveadm` reads them, with the rights of the user, as a delivery does. It prints only the
//! scripts of a user's own storage, or the default if that storage lacks the name. So it gets an empty storage, and each file as
//! the default.

use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use rustix::fs::OFlags;

use super::{
    Dovecot, User, field, parse_rows,
    script_places::{Location, USUAL_ACTIVE_FILE},
};
use crate::{host::path_of, program};

/// The options that turn off Dovecot's plugins. None is needed to read a script, and the quota plugin would write a file.
const WITHOUT_PLUGINS: [&str; 2] = ["-o", "mail_plugins="];

/// The exit code of `doveadm` for a key that a dictionary lacks.
const NOT_FOUND: i32 = 68;
const THREADS: usize = 4;

/// The name under which `doveadm` is asked for a file.
const ASKED_NAME: &str = "angarium";

/// The text of a script that exists, or why it cannot be read.
pub(super) type Source = Result<String, String>;

/// A script in a user's own storage.
pub(super) struct ListedScript {
    pub(super) name: String,
    pub(super) source: Source,
    pub(super) is_active: bool,
}

/// A script of a user that is still to be read, or why it will not be.
type Request = Result<Location, String>;

impl Dovecot {
    /// For each user the scripts in their own storage, or why Dovecot cannot list them.
    pub(super) fn list_scripts(
        &self,
        users: &[&User],
    ) -> anyhow::Result<Vec<Result<Vec<ListedScript>, String>>> {
        let (listed, errors) =
            self.rows_for(&[&WITHOUT_PLUGINS[..], &["sieve", "list"]].concat(), users, &[])?;
        let by_login = BTreeMap::from_iter(users.iter().map(|user| (user.login.as_str(), *user)));

        // Group the users by the name of their script. Most users have the same name, so this takes few processes.
        let mut owners: BTreeMap<&str, Vec<&User>> = BTreeMap::new();
        for row in &listed {
            owners
                .entry(field(row, "script"))
                .or_default()
                .extend(by_login.get(field(row, "username")));
        }
        let mut sources = BTreeMap::new();
        for (name, owners) in owners {
            sources.insert(name, self.get_script(&[], &owners, name));
        }

        let mut scripts: BTreeMap<&str, Vec<ListedScript>> = BTreeMap::new();
        for row in &listed {
            let (login, name) = (field(row, "username"), field(row, "script"));
            let source = sources.get_mut(name).and_then(|sources| sources.remove(login));
            scripts.entry(login).or_default().push(ListedScript {
                name: name.to_owned(),
                source: source.unwrap_or(Err("Dovecot lists it, but does not find it".to_owned())),
                is_active: field(row, "active") == "ACTIVE",
            });
        }

        let listing = |user: &&User| match errors.get(&user.login).and_then(|errors| errors.first()) {
            // A storage that Dovecot cannot even create has no scripts.
            Some(error) if !error.contains("mkdir") => Err(error.clone()),
            _ => Ok(scripts.remove(user.login.as_str()).unwrap_or_default()),
        };
        Ok(users.iter().map(listing).collect())
    }

    /// For each user the scripts at their location, in the order in which they run.
    pub(super) fn read_scripts(
        &self,
        users: &[&User],
        locations: &[Option<&Location>],
    ) -> anyhow::Result<Vec<Vec<Source>>> {
        let requests = self.find_scripts(users, locations)?;

        // Most users have their script at the same place in their home directory, so this takes few processes too.
        let mut readers: BTreeMap<&Location, Vec<&User>> = BTreeMap::new();
        for (user, requests) in users.iter().zip(&requests) {
            for location in requests.iter().flatten() {
                readers.entry(location).or_default().push(user);
            }
        }
        let readers = Vec::from_iter(readers);
        let results = program::in_parallel(&readers, THREADS, |(location, users)| {
            self.read_script(location, users)
        });
        let mut sources = BTreeMap::new();
        for ((location, _), result) in readers.iter().zip(results) {
            sources.insert(*location, result?);
        }

        let mut scripts = Vec::new();
        for (user, requests) in users.iter().zip(&requests) {
            let source = |request: &Request| match request {
                Ok(location) => sources.get_mut(location)?.remove(&user.login),
                Err(error) => Some(Err(error.clone())),
            };
            scripts.push(requests.iter().filter_map(source).collect());
        }
        Ok(scripts)
    }

    /// For each user, lists the individual Sieve scripts at that user's location, with the variables in their paths expanded.
    fn find_scripts(
        &self,
        users: &[&User],
        locations: &[Option<&Location>],
    ) -> anyhow::Result<Vec<Vec<Request>>> {
        let mut by_location: BTreeMap<&Location, Vec<&User>> = BTreeMap::new();
        for (user, location) in users.iter().zip(locations) {
            if let Some(location) = location {
                by_location.entry(location).or_default().push(user);
            }
        }

        let mut requests = BTreeMap::new();
        for (location, users) in by_location {
            let (Location::Path(template) | Location::ActiveFile(template)) = location else {
                requests.extend(users.iter().map(|user| (&user.login, vec![Ok(location.clone())])));
                continue;
            };
            for (user, path) in users.iter().zip(self.expand(template, &users)?) {
                let mut files = self.script_files(location, user, &path);
                files.sort();
                requests.insert(
                    &user.login,
                    files.iter().map(|file| self.request(user, file)).collect(),
                );
            }
        }
        Ok(users
            .iter()
            .map(|user| requests.remove(&user.login).unwrap_or_default())
            .collect())
    }

    /// The script files at a location. `path` is the location's path, without variables.
    fn script_files(&self, location: &Location, user: &User, path: &str) -> Vec<PathBuf> {
        // An absolute path replaces the home directory.
        let path = Path::new(user.home()).join(path.strip_prefix("~/").unwrap_or(path));
        if path.is_relative() {
            return Vec::new();
        }

        let mut files = match (self.host.list(&path), location) {
            (Ok(_), Location::ActiveFile(_)) => vec![Path::new(user.home()).join(USUAL_ACTIVE_FILE)],
            (Ok(entries), _) => Vec::from_iter(
                entries
                    .into_iter()
                    .filter(|file| file.extension().is_some_and(|end| end == "sieve")),
            ),
            (Err(_), _) => vec![path],
        };
        files.retain(|file| {
            file.is_absolute() && self.host.metadata(file).is_ok_and(|metadata| metadata.is_file())
        });
        files
    }

    fn request(&self, user: &User, file: &Path) -> Request {
        let limit = sieve::MAX_SCRIPT_OCTETS;
        if self
            .host
            .metadata(file)
            .is_ok_and(|metadata| metadata.len() > limit as u64)
        {
            return Err(format!("{} has more than {limit} bytes", file.display()));
        }

        let path = match file.strip_prefix(user.home()) {
            Ok(below_home) if !user.home().is_empty() => format!("~/{}", below_home.display()),
            _ => file.display().to_string(),
        };
        // Dovecot 2.3 would read what follows as options of the location.
        if path.contains(';') {
            return Err(format!("the path {path} has a semicolon"));
        }
        Ok(Location::Path(path))
    }

    /// Reads the script at one location for these users, by login. Users who have no script there are missing from the result.
    fn read_script(&self, location: &Location, users: &[&User]) -> anyhow::Result<BTreeMap<String, Source>> {
        let mut sources = BTreeMap::new();
        match location {
            Location::Path(path) | Location::ActiveFile(path) => {
                sources = self.get_default(users, ASKED_NAME, ASKED_NAME, Some(path))?;
                for user in users {
                    let source = sources.entry(user.login.clone());
                    source.or_insert_with(|| Err(format!("Dovecot cannot open {path} for this user")));
                }
            }
            Location::Storage { section, name } => sources = self.get_default(users, section, name, None)?,
            Location::Dictionary { uri, name } => {
                let scripts =
                    program::in_parallel(users, THREADS, |user| self.script_in_dictionary(user, uri, name));
                for (user, script) in users.iter().zip(scripts) {
                    if let Some(source) = script.map_err(|error| format!("{error:#}")).transpose() {
                        sources.insert(user.login.clone(), source);
                    }
                }
            }
            Location::Other(location) => {
                let error = format!("adopt cannot read scripts from {location}");
                sources.extend(users.iter().map(|user| (user.login.clone(), Err(error.clone()))));
            }
        }
        Ok(sources)
    }

    /// Makes `doveadm` read a Sieve script, by presenting it as the default script of an empty script storage. In Dovecot 2.4, `section`
    /// is the `sieve_script` that becomes the default.
    fn get_default(
        &self,
        users: &[&User],
        section: &str,
        name: &str,
        path: Option<&str>,
    ) -> anyhow::Result<BTreeMap<String, Source>> {
        // Dovecot wants a directory `tmp` in a storage. Users can look into both, and write to neither.
        let scratch = self.host.scratch()?;
        let opened = self.host.open(&scratch.path, OFlags::DIRECTORY)?;
        fs::create_dir(path_of(&opened).join("tmp"))?;
        for directory in [path_of(&opened), path_of(&opened).join("tmp")] {
            fs::set_permissions(directory, Permissions::from_mode(0o755))?;
        }

        let empty = scratch.path.display();
        let mut settings = Vec::new();
        if self.is_2_4 {
            let default = format!("sieve_script/{section}/sieve_script");
            settings.extend([
                format!("sieve_script=angarium-empty {section}"),
                format!("sieve_script/angarium-empty/sieve_script_path={empty}"),
                format!("sieve_script/angarium-empty/sieve_script_active_path={empty}/none"),
                format!("{default}_type=default"),
                format!("{default}_name={name}"),
            ]);
            settings.extend(path.map(|path| format!("{default}_path={path}")));
        } else {
            settings.extend([
                format!("plugin/sieve=file:{empty};active={empty}/none"),
                format!(
                    "plugin/sieve_default=file:{}",
                    path.unwrap_or_default().replace('%', "%%")
                ),
                format!("plugin/sieve_default_name={name}"),
            ]);
        }
        Ok(self.get_script(&settings, users, name))
    }

    /// Runs `doveadm sieve get` with further settings. Users for whom it finds no such script are missing from the result.
    fn get_script(&self, settings: &[String], users: &[&User], name: &str) -> BTreeMap<String, Source> {
        let mut command = WITHOUT_PLUGINS.to_vec();
        command.extend(settings.iter().flat_map(|setting| ["-o", setting]));
        command.extend(["sieve", "get"]);
        let (rows, errors) = match self.rows_for(&command, users, &["--", name]) {
            Ok(answer) => answer,
            // A user can give a file a name at which `doveadm` gives up. Such a failure must affect only this script.
            Err(error) => {
                let failure = |user: &&User| (user.login.clone(), Err(format!("{error:#}")));
                return users.iter().map(failure).collect();
            }
        };

        let mut sources = BTreeMap::new();
        for (login, errors) in errors {
            if let Some(error) = errors.into_iter().find(|error| !error.ends_with("not found")) {
                sources.insert(login, Err(error));
            }
        }
        for row in &rows {
            sources.insert(
                field(row, "username").to_owned(),
                Ok(field(row, "sieve script").to_owned()),
            );
        }
        sources
    }

    fn script_in_dictionary(&self, user: &User, uri: &str, name: &str) -> anyhow::Result<Option<String>> {
        let uri = self.expand(uri, &[user])?.concat();
        match self.dictionary_value(user, &uri, &format!("priv/sieve/name/{name}"))? {
            Some(id) => self.dictionary_value(user, &uri, &format!("priv/sieve/data/{id}")),
            None => Ok(None),
        }
    }

    fn dictionary_value(&self, user: &User, uri: &str, key: &str) -> anyhow::Result<Option<String>> {
        let command = self.command(
            "doveadm",
            &["-f", "json", "dict", "get", "-u", &user.login, uri, key],
        );
        let output = program::ask(command, Vec::new())?;
        if output.status.code() == Some(NOT_FOUND) {
            return Ok(None);
        }

        let value = parse_rows(&output.stdout).and_then(|mut rows| rows.pop()?.remove("value"));
        value
            .map(Some)
            .with_context(|| program::complaint(&output.stderr))
    }
}
