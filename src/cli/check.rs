//! `angarium check config` and `check upgrade`. `check store` is not here: it is an operation in the shell's table.

mod bucket;
mod data_directory;

use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Write as _},
    process::ExitCode,
};

use clap::{Subcommand, ValueEnum};
use config::{Config, Explained, SettingOrigin};
use serde_json::json;

use crate::{
    certificate, privileges,
    sources::{INSTALLED, Sources},
};

#[derive(Subcommand)]
pub(super) enum Check {
    /// Check the configuration and list all errors
    Config(ConfigCheck),
    /// Check that this program can take over the configuration and the store; the server may be running
    Upgrade(Sources),
}

#[derive(clap::Args)]
pub(super) struct ConfigCheck {
    #[command(flatten)]
    sources: Sources,
    /// Print every setting with its value and where that comes from, as TOML or as JSON objects
    #[arg(long, value_name = "FORMAT", num_args = 0..=1, require_equals = true, default_missing_value = "toml")]
    explain: Option<Explain>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Explain {
    Toml,
    Json,
}

/// The result of a check that has found no error.
enum Checked {
    Yes,
    /// The check could not be carried out. The string is a warning that names the setting and the reason.
    No(String),
}

impl Check {
    pub(super) fn sources(&mut self) -> &mut Sources {
        match self {
            Self::Config(check) => &mut check.sources,
            Self::Upgrade(sources) => sources,
        }
    }

    pub(super) fn run(&self) -> anyhow::Result<ExitCode> {
        let check = match self {
            Self::Config(check) => check,
            Self::Upgrade(sources) => return check_upgrade(sources),
        };
        let sources = check.sources.clone().or_file(INSTALLED.as_ref());
        let (sourced, warnings) = sources.read_with_warnings()?;
        let Some(format) = check.explain else {
            print_warnings(&warnings)?;
            return check_config(&sourced.config, &sources);
        };
        let mut out = io::stdout().lock();
        for value in &sourced.values {
            let line = match format {
                Explain::Toml => toml(value),
                Explain::Json => json(value)?,
            };
            writeln!(out, "{line}")?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn check_upgrade(sources: &Sources) -> anyhow::Result<ExitCode> {
    let sources = sources.clone().or_file(INSTALLED.as_ref());
    let (sourced, warnings) = sources.read_with_warnings()?;
    print_warnings(&warnings)?;

    let config = sourced.config;
    check_owner_reads_file(&config, &sources)?;
    check_files(&config)?;
    let checked = print_valid(&config, &[])?;
    if config.store.postgres.is_some() {
        print_warnings(&crate::database::check(&config)?)?;
        writeln!(io::stdout(), "this version can use the database")?;
        return Ok(checked);
    }

    let data = &config.server.data;
    let needs_conversion = if crate::old_data::needs_conversion(data) {
        Some(true)
    } else {
        store::open::needs_conversion(data)?
    };
    let verdict = match needs_conversion {
        None => "there is no store yet",
        Some(false) => "the store has the format of this version",
        Some(true) => "this version will convert the store, which cannot be undone: make a backup first",
    };
    writeln!(io::stdout(), "{verdict}")?;
    Ok(checked)
}

pub(super) fn print_warnings(warnings: &[String]) -> io::Result<()> {
    let mut out = io::stdout();
    warnings
        .iter()
        .try_for_each(|warning| writeln!(out, "warning: {warning}"))
}

/// Checks the files, the data directory, the databases and the bucket that a successfully parsed configuration names.
pub(super) fn check_config(config: &Config, sources: &Sources) -> anyhow::Result<ExitCode> {
    check_owner_reads_file(config, sources)?;
    check_files(config)?;
    let directory = data_directory::check(config)?;
    let databases = crate::database::check_reachable(config)?;
    print_warnings(&databases.warnings)?;

    let mut unchecked = databases.unchecked;
    for checked in [directory, bucket::check(config)?] {
        if let Checked::No(warning) = checked {
            unchecked.push(warning);
        }
    }
    print_valid(config, &unchecked)
}

/// Warns root if the owner of the data directory cannot read the configuration file. `serve` reads the file before it changes to that
/// user, so the server would start, but fail at a reload and end at a restart.
fn check_owner_reads_file(config: &Config, sources: &Sources) -> anyhow::Result<()> {
    let data = &config.server.data;
    // A pipe cannot be opened again.
    let (Some(file), Some(owner)) = (
        sources.file().filter(|file| file.is_file()),
        privileges::other_owner_name(data),
    ) else {
        return Ok(());
    };

    if let Err(error) = privileges::as_owner(data, || Ok(File::open(&file)))? {
        let file = file.display();
        print_warnings(&[format!(
            "cannot read {file} as the user {owner}, so the server cannot reload or restart: {error}"
        )])?;
    }
    Ok(())
}

/// Checks the certificates, keys and secrets. If root runs the check, warns of those that the owner of the data directory cannot read,
/// because `serve` changes to that user.
fn check_files(config: &Config) -> anyhow::Result<()> {
    let data = &config.server.data;
    let as_whom = privileges::other_owner_name(data)
        .map(|owner| format!(" as the user {owner}"))
        .unwrap_or_default();

    privileges::as_owner(data, || Ok(secrets::read_all(config)?))?;
    let mut warnings = certificate::check(config)?;

    // This is no error, because a service manager can give the server groups that the user does not have.
    // The CA files are also checked alone, because an unreadable certificate would hide their warnings.
    let mut of_owner = BTreeSet::new();
    for check in [certificate::check_authorities, certificate::check] {
        match privileges::as_owner(data, || check(config)) {
            Ok(lines) => of_owner.extend(lines),
            Err(error) => of_owner.extend(format!("{error:#}").lines().map(str::to_owned)),
        }
    }
    for line in of_owner {
        if !warnings.contains(&line) {
            warnings.push(format!("{line},{as_whom}"));
        }
    }

    for row in secrets::secret_rows(config) {
        if let Some(error) = row.error {
            warnings.push(format!(
                "{}: cannot read {}{as_whom}: {error}",
                row.setting, row.reference
            ));
        }
    }
    Ok(print_warnings(&warnings)?)
}

/// Prints that the configuration is valid. `unchecked` has a warning for each setting that could not be checked.
fn print_valid(config: &Config, unchecked: &[String]) -> anyhow::Result<ExitCode> {
    print_warnings(unchecked)?;
    let verdict = if unchecked.is_empty() {
        "the configuration is valid"
    } else {
        "the configuration is valid as far as it was checked"
    };

    let data = config.server.data.display();
    writeln!(io::stdout(), "{verdict}; the data directory is {data}")?;
    Ok(ExitCode::SUCCESS)
}

/// Formats a setting as a line of TOML, with a comment that says where its value comes from.
fn toml(explained: &Explained) -> String {
    let (setting, comment) = match &explained.value {
        Some(value) => (
            format!("{} = {value}", explained.key),
            explained.origin.to_string(),
        ),
        None => (format!("#{} =", explained.key), "not set".to_owned()),
    };
    format!("{setting:<56} # {comment}")
}

fn json(explained: &Explained) -> anyhow::Result<String> {
    // The values are written in a subset of TOML that is also valid JSON.
    let value: Option<serde_json::Value> =
        explained.value.as_deref().map(serde_json::from_str).transpose()?;
    let (source, scope) = (explained.origin.word(), explained.scope.word());
    let mut line = json!({"key": explained.key, "value": value, "source": source, "scope": scope});
    if let (Some(line), false) = (line.as_object_mut(), explained.origin == SettingOrigin::Default) {
        line.insert("place".to_owned(), explained.origin.to_string().into());
    }
    Ok(line.to_string())
}
