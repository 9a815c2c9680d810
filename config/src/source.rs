//! Sources of settings. Each is read as TOML: a file, or the one line that a variable or an argument stands for.
//!
//! Variables have two underscores (`ANGARIUM__SECTION__KEY`), because Kubernetes sets names such as `ANGARIUM_PORT`
//! itself.

use std::{collections::BTreeMap, fmt, sync::Arc};

use toml::de::DeValue;

use crate::{profile::Profile, setting::quoted, text::to_utf8};

/// The environment variable that names the configuration file.
pub const CONFIG_FILE: &str = "SMTP_CONFIG_FILE";

/// The largest configuration file, in bytes: one with ten thousand routes has half of that.
pub const MAX_FILE: usize = 1 << 20;

/// Environment variables that are known from other mail servers, and the settings that they stand for; see
/// [`Source::setting`] for `host` and `port`.
const SHORT_NAMES: [(&str, &str); 12] = [
    ("SMTP_PROFILE", "server.profile"),
    ("SMTP_HOST", "host"),
    ("SMTP_PORT", "port"),
    ("SMTP_HOSTNAME", "server.hostname"),
    ("SMTP_MAX_CONNECTIONS", "server.max_connections"),
    ("SMTP_MAX_RECIPIENTS", "smtp.max_recipients"),
    ("SMTP_MAX_MESSAGE_SIZE", "smtp.max_message_size"),
    ("SMTP_ENABLE_TLS", "tls.enabled"),
    ("SMTP_ENABLE_AUTH", "auth.enabled"),
    ("SMTP_TLS_CERT", "tls.certificate"),
    ("SMTP_TLS_KEY", "tls.key"),
    ("SMTP_WEBHOOK_URL", "webhooks.url"),
];

/// Where a value comes from. Later kinds override earlier ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettingOrigin {
    /// The default of the setting.
    Default,
    /// The profile.
    Profile(Profile),
    /// A file, with line and column.
    File(Arc<str>, Option<(usize, usize)>),
    /// The file in which `setting set` saves its values.
    Saved(Arc<str>),
    /// An environment variable.
    Environment(Arc<str>),
    /// An option of the command line.
    CommandLine(Arc<str>),
    /// The shared settings of the cluster.
    Cluster,
}

impl SettingOrigin {
    /// The kind of source.
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Default => "default",
            Self::Profile(_) => "profile",
            Self::File(..) => "file",
            Self::Saved(_) => "saved",
            Self::Environment(_) => "environment",
            Self::CommandLine(_) => "command line",
            Self::Cluster => "cluster",
        }
    }
}

impl fmt::Display for SettingOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default | Self::Cluster => f.write_str(self.word()),
            Self::Profile(profile) => write!(f, "profile {profile}"),
            Self::File(name, Some((line, column))) => write!(f, "{name}:{line}:{column}"),
            Self::File(name, None)
            | Self::Saved(name)
            | Self::Environment(name)
            | Self::CommandLine(name) => f.write_str(name),
        }
    }
}

/// One source of settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    pub(crate) origin: SettingOrigin,
    pub(crate) content: Content,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Content {
    Toml(String),
    /// The addresses of the listener `mx`, without their port.
    Hosts(String),
    /// The port of the listener `mx`.
    Port(String),
    /// The source cannot be read, for this reason.
    Unreadable(String),
}

impl Source {
    /// A file in UTF-8 or UTF-16.
    pub fn file(name: &str, content: impl Into<Vec<u8>>) -> Self {
        let content: Vec<u8> = content.into();
        let is_too_large = content.len() > MAX_FILE;
        let content = match String::from_utf8(to_utf8(content)) {
            _ if is_too_large => Content::Unreadable(format!("larger than {MAX_FILE} bytes")),
            Ok(text) => Content::Toml(text),
            Err(error) => {
                let valid = error.as_bytes().iter().take(error.utf8_error().valid_up_to());
                let line = 1 + valid.filter(|byte| **byte == b'\n').count();
                Content::Unreadable(format!("line {line} is not UTF-8"))
            }
        };
        Self {
            origin: SettingOrigin::File(name.into(), None),
            content,
        }
    }

    /// A file that cannot be read.
    pub fn unreadable(name: &str, error: &std::io::Error) -> Self {
        Self {
            origin: SettingOrigin::File(name.into(), None),
            content: Content::Unreadable(format!("cannot be read: {error}")),
        }
    }

    /// The value of `--set`: `smtp.max_errors=5`, `listeners.mx.bind=127.0.0.1:0`, `routes."example.org".kind=discard`.
    pub fn command_line(setting: &str) -> Self {
        let origin = SettingOrigin::CommandLine("--set".into());
        match setting.split_once('=') {
            Some((key, value)) => Self::setting(origin, key, value),
            None => Self {
                origin,
                content: Content::Unreadable(format!("expected SECTION.KEY=VALUE, found {setting:?}")),
            },
        }
    }

    /// An option of the command line that stands for a setting.
    pub fn option(option: &str, key: &str, value: &str) -> Self {
        Self::setting(SettingOrigin::CommandLine(option.into()), key, value)
    }

    /// Whether this source is a configuration file.
    pub const fn is_file(&self) -> bool {
        matches!(self.origin, SettingOrigin::File(..))
    }

    /// One setting. The key `host` stands for the addresses of the listener `mx`, and `port` for its port.
    pub(crate) fn setting(origin: SettingOrigin, key: &str, value: &str) -> Self {
        let value = value.trim();
        let content = match key {
            "host" => Content::Hosts(value.to_owned()),
            "port" => Content::Port(value.to_owned()),
            _ => {
                // Only quoted strings, arrays and tables are parsed as TOML. Any other value is a string, even `1.2`.
                let is_toml = value.starts_with(['"', '\'', '[', '{']) && DeValue::parse(value).is_ok();
                let value = if is_toml { value.to_owned() } else { quoted(value) };
                Content::Toml(format!("{key} = {value}"))
            }
        };
        Self { origin, content }
    }
}

/// The settings in the environment. `ANGARIUM__SMTP__MAX_ERRORS` is `smtp.max_errors`, and overrides the short names.
pub fn environment(variables: impl IntoIterator<Item = (String, String)>) -> Vec<Source> {
    let variables: BTreeMap<String, String> = variables.into_iter().collect();
    let short = SHORT_NAMES.iter().filter_map(|(name, key)| {
        // Compose files pass variables that are not set as empty ones.
        let value = variables.get(*name).filter(|value| !value.is_empty())?;
        Some(Source::setting(
            SettingOrigin::Environment((*name).into()),
            key,
            value,
        ))
    });
    let long = variables.iter().filter_map(|(name, value)| {
        let key = key_of_variable(name.strip_prefix("ANGARIUM__")?);
        Some(Source::setting(
            SettingOrigin::Environment(name.as_str().into()),
            &key,
            value,
        ))
    });
    short.chain(long).collect()
}

fn key_of_variable(name: &str) -> String {
    let mut parts: Vec<String> = name.split("__").map(str::to_lowercase).collect();
    // A variable's name cannot contain dots, and a domain has no underscores, so `_` stands for `.` in the domain of a route.
    if let [section, domain, _] = parts.as_mut_slice()
        && section == "routes"
    {
        *domain = domain.replace('_', ".");
    }
    let parts: Vec<String> = parts.iter().map(|part| quoted(part)).collect();
    parts.join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_stand_for_settings() {
        for (name, expected) in [
            ("SMTP__MAX_ERRORS", "\"smtp\".\"max_errors\""),
            ("LISTENERS__MX_2__BIND", "\"listeners\".\"mx_2\".\"bind\""),
            ("ROUTES__BENCH_TEST__KIND", "\"routes\".\"bench.test\".\"kind\""),
            ("", "\"\""),
        ] {
            assert_eq!(key_of_variable(name), expected, "{name}");
        }
    }
}
