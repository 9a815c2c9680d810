//! Where the configuration comes from: a file, the saved settings, the environment, and the command line.

use std::{
    env,
    ffi::OsString,
    fmt,
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use config::{
    CONFIG_FILE, ConfigError, MAX_FILE, Profile, SAVED_SETTINGS_FILE, SavedSettings, Source, Sourced,
};

use runtime::reload::{Loaded, Loader, saved};

use crate::{
    certificate,
    legacy::{OldSettings, Translated},
};

/// The configuration of the server that is installed on this machine.
pub const INSTALLED: &str = "/etc/angarium/angarium.toml";

/// Options of all commands.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct Overrides {
    /// The configuration file (default: /etc/angarium/angarium.toml if it exists, except for serve and with --data)
    #[arg(short, long, value_name = "FILE", help_heading = "Configuration")]
    pub config: Option<PathBuf>,
    /// The data directory
    #[arg(long, value_name = "DIR", help_heading = "Configuration")]
    pub data: Option<PathBuf>,
    /// Override a setting, such as smtp.max_errors=5; may be repeated
    #[arg(
        long = "set",
        value_name = "SECTION.KEY=VALUE",
        help_heading = "Configuration"
    )]
    pub set: Vec<String>,
}

impl Overrides {
    /// Merges in the options that were given before the command's name. Options after the name take precedence.
    pub(crate) fn inherit(&mut self, leading: &Self) {
        self.config = self.config.take().or_else(|| leading.config.clone());
        self.data = self.data.take().or_else(|| leading.data.clone());
        self.set = [leading.set.as_slice(), self.set.as_slice()].concat();
    }
}

/// Options of `serve` and `check config` that stand for settings.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Shortcuts {
    /// The IP addresses of the listener mx, with commas
    #[arg(long, value_name = "ADDRESS")]
    host: Option<OsString>,
    /// The port of the listener mx; 0 chooses a free port
    #[arg(short, long, value_name = "PORT")]
    port: Option<OsString>,
    /// The log level: error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<OsString>,
    /// The log file; standard error is used, too
    #[arg(long, value_name = "FILE")]
    log_file: Option<OsString>,
    /// The maximum number of open connections
    #[arg(long, value_name = "NUMBER")]
    max_connections: Option<OsString>,
    /// Enable TLS, even if the configuration disables it
    #[arg(long, overrides_with = "disable_tls")]
    enable_tls: bool,
    /// Disable STARTTLS and listeners with implicit TLS
    #[arg(long)]
    disable_tls: bool,
    /// Enable AUTH in SMTP, even if the configuration disables it
    #[arg(long, overrides_with = "disable_auth")]
    enable_auth: bool,
    /// Disable AUTH in SMTP and listeners for submission
    #[arg(long)]
    disable_auth: bool,
}

/// The sources from which a process reads its configuration: its command-line options, the environment, and the file that these name.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Sources {
    /// Options of all commands.
    #[command(flatten)]
    pub overrides: Overrides,
    /// The options that are shorthands for settings, such as `--port`.
    #[command(flatten)]
    pub shortcuts: Shortcuts,
}

impl Sources {
    /// Uses `file` as the configuration file if it exists, unless an option or a variable names another file or a data directory. An
    /// empty `SMTP_CONFIG_FILE` also turns this default off.
    #[must_use]
    pub fn or_file(mut self, file: &Path) -> Self {
        // If this user may not even see the file, use it anyway: the result must be a permission error, and not a silent switch to
        // another store.
        if !self.names_server() && file.try_exists().unwrap_or(true) {
            self.overrides.config = Some(file.to_owned());
        }
        self
    }

    /// The configuration file that an option or a variable names.
    pub(crate) fn file(&self) -> Option<PathBuf> {
        let of_variable = env::var_os(CONFIG_FILE).filter(|name| !name.is_empty());
        self.overrides.config.clone().or(of_variable.map(PathBuf::from))
    }

    /// Whether an option or a variable names a configuration file or a data directory.
    pub(crate) fn names_server(&self) -> bool {
        self.overrides.config.is_some()
            || self.overrides.data.is_some()
            || env::var_os(CONFIG_FILE).is_some()
            || self.data_directory() != config::ServerConfig::default().data
    }

    /// Reads the configuration.
    ///
    /// # Errors
    /// Returns all errors in the configuration.
    pub fn read(&self) -> Result<Sourced, ConfigErrors> {
        self.read_with_warnings().map(|(sourced, _)| sourced)
    }

    /// Like [`Self::read`], and also returns a warning for each setting that has an old name or no effect.
    pub(crate) fn read_with_warnings(&self) -> Result<(Sourced, Vec<String>), ConfigErrors> {
        self.read_with(None)
    }

    /// Like [`Self::read_with_warnings`]. If `proposed` is given, it replaces the settings that `setting set` has saved.
    fn read_with(&self, proposed: Option<&SavedSettings>) -> Result<(Sourced, Vec<String>), ConfigErrors> {
        let (mut sources, fallback, old) = self.all();
        let mut errors = old.errors;
        let mut warnings = old.warnings;

        let path = config::data_directory(&sources, fallback).join(SAVED_SETTINGS_FILE);
        let saved = match proposed {
            Some(proposed) => proposed.clone(),
            None => read_saved(&path, &mut errors, &mut warnings),
        };

        let file = sources.first().filter(|source| source.is_file());
        if let Some(file) = file {
            warnings.extend(saved.warnings(file));
        }
        let after_file = usize::from(file.is_some());
        sources.insert(after_file, saved.source(&path.display().to_string()));

        match config::parse_sourced(&sources, fallback) {
            Ok(sourced) if errors.is_empty() => Ok((sourced, warnings)),
            Ok(_) => Err(ConfigErrors(errors)),
            Err(more) => Err(ConfigErrors([errors, more].concat())),
        }
    }

    /// Reads the configuration for the start of a server, without checking the certificates and other files that it names.
    ///
    /// # Errors
    /// Returns all errors in the configuration.
    pub fn initial(&self) -> Result<Loaded, ConfigErrors> {
        self.initial_with(None)
    }

    fn initial_with(&self, proposed: Option<&SavedSettings>) -> Result<Loaded, ConfigErrors> {
        let (sourced, warnings) = self.read_with(proposed)?;
        Ok(Loaded {
            contents: certificate::contents(&sourced.config),
            sourced,
            warnings,
        })
    }

    /// The data directory, even if the configuration has errors.
    #[must_use]
    pub fn data_directory(&self) -> PathBuf {
        let (sources, fallback, _) = self.all();
        config::data_directory(&sources, fallback)
    }

    /// Returns all sources except the saved settings, the profile to use if no source sets one, and the translation of pre-1.0
    /// settings. Later sources override earlier sources.
    fn all(&self) -> (Vec<Source>, Profile, Translated) {
        let text = |value: &OsString| value.to_string_lossy().into_owned();
        let mut variables: Vec<(String, String)> = env::vars_os()
            .map(|(name, value)| (text(&name), text(&value)))
            .collect();
        let file = self.file();
        let fallback = match file {
            Some(_) => Profile::Production,
            None => Profile::Development,
        };

        let mut old = OldSettings::default();
        let mut sources: Vec<Source> = file.iter().map(|path| read_file(path, &mut old)).collect();
        old.take_from_environment(&mut variables);
        sources.extend(config::environment(variables));
        let Self { overrides, shortcuts } = self;
        let data = overrides.data.as_ref().map(|data| data.as_os_str().to_owned());
        for (option, key, value) in [
            ("--data", "server.data", &data),
            ("--host", "host", &shortcuts.host),
            ("--port", "port", &shortcuts.port),
            ("--log-level", "log.level", &shortcuts.log_level),
            ("--log-file", "log.file", &shortcuts.log_file),
            (
                "--max-connections",
                "server.max_connections",
                &shortcuts.max_connections,
            ),
        ] {
            sources.extend(
                value
                    .as_ref()
                    .map(|value| Source::option(option, key, &text(value))),
            );
        }
        for (option, key, value, is_given) in [
            ("--enable-tls", "tls.enabled", "true", shortcuts.enable_tls),
            ("--disable-tls", "tls.enabled", "false", shortcuts.disable_tls),
            ("--enable-auth", "auth.enabled", "true", shortcuts.enable_auth),
            ("--disable-auth", "auth.enabled", "false", shortcuts.disable_auth),
        ] {
            sources.extend(is_given.then(|| Source::option(option, key, value)));
        }

        let mut settings = overrides.set.clone();
        old.take_from_command_line(&mut settings);
        sources.extend(settings.iter().map(|set| Source::command_line(set)));

        let mut old = old.translate();
        sources.append(&mut old.sources);
        (sources, fallback, old)
    }
}

impl From<Overrides> for Sources {
    fn from(overrides: Overrides) -> Self {
        let shortcuts = Shortcuts::default();
        Self { overrides, shortcuts }
    }
}

impl Loader for Sources {
    fn load(&self) -> Result<Loaded, Vec<String>> {
        check_files(self.initial())
    }

    fn load_with(&self, saved: &SavedSettings) -> Result<Loaded, Vec<String>> {
        check_files(self.initial_with(Some(saved)))
    }
}

/// Checks the certificates that a configuration names.
fn check_files(read: Result<Loaded, ConfigErrors>) -> Result<Loaded, Vec<String>> {
    let lines = |why: String| why.lines().map(str::to_owned).collect::<Vec<_>>();
    let mut loaded = read.map_err(|errors| lines(errors.to_string()))?;

    let config = &loaded.sourced.config;
    let checked = certificate::read_secrets(config).and_then(|()| certificate::check(config));
    let warnings = checked.map_err(|why| lines(format!("{why:#}")))?;
    loaded.warnings.extend(warnings);
    Ok(loaded)
}

fn read_saved(path: &Path, errors: &mut Vec<ConfigError>, warnings: &mut Vec<String>) -> SavedSettings {
    // A user who may not enter the data directory cannot run the server, but may check its configuration file.
    if path
        .try_exists()
        .is_err_and(|why| why.kind() == io::ErrorKind::PermissionDenied)
    {
        warnings.push(format!(
            "{}: permission denied; what `setting set` has saved is left out",
            path.display()
        ));
        return SavedSettings::default();
    }

    saved::read(path).unwrap_or_else(|found| {
        errors.extend(found);
        SavedSettings::default()
    })
}

/// Reads a configuration file, which may also be a pipe, and takes the pre-1.0 settings out of it.
fn read_file(path: &Path, old: &mut OldSettings) -> Source {
    let read = || -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        // Read one byte more than the limit, to detect a file that is too large.
        let file = File::open(path)?;
        file.take(MAX_FILE as u64 + 1).read_to_end(&mut content)?;
        Ok(content)
    };
    let name = path.display().to_string();
    match read() {
        Ok(content) if content.len() > MAX_FILE => Source::file(&name, content),
        Ok(content) => {
            let mut content = config::text::to_utf8(content);
            old.take_from_file(&name, &mut content);
            Source::file(&name, content)
        }
        Err(error) => Source::unreadable(&name, &error),
    }
}

/// All errors in a configuration. They are displayed one per line.
#[derive(Debug)]
pub struct ConfigErrors(pub Vec<ConfigError>);

impl fmt::Display for ConfigErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for ConfigErrors {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_installed_server_is_meant_unless_another_is_named() {
        let installed = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/production.toml");
        let is_used = |file: &Path, change: fn(&mut Overrides)| {
            let mut sources = Sources::default();
            change(&mut sources.overrides);
            sources.or_file(file).overrides.config.as_deref() == Some(file)
        };
        assert!(is_used(&installed, |_| ()));
        assert!(!is_used(&installed.with_extension("missing"), |_| ()));
        assert!(!is_used(&installed, |it| it.config = Some("other.toml".into())));
        assert!(!is_used(&installed, |it| it.data = Some("./angarium-data".into())));
        assert!(!is_used(&installed, |it| it.set.push("server.data=other".into())));
    }
}
