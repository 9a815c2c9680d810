//! The section `log`.

use std::{fmt, path::PathBuf, str::FromStr};

use crate::{
    section::section,
    setting::{InvalidSetting, choices, from_str, text_setting},
    values::byte_size::ByteSize,
};

/// The longest log target, in bytes.
const MAX_TARGET: usize = 100;

choices! {
    /// The importance of a log line.
    pub enum LogLevel {
        /// Needs an administrator.
        Error = "error",
        /// May become an error.
        Warn = "warn",
        /// What the server does: each step of a message, for example.
        Info = "info",
        /// Details for finding errors.
        Debug = "debug",
        /// All details, but never the content of messages.
        Trace = "trace",
    }
}

choices! {
    /// The format of log lines.
    pub enum LogFormat {
        /// Text with `name=value` pairs.
        Text = "text",
        /// One JSON object a line.
        Json = "json",
    }
}

/// The log level of a target and all targets below it: `angarium::smtp=debug`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogTarget {
    target: String,
    level: LogLevel,
}

text_setting!(LogTarget: "a log target and its level (\"info\" or less for libraries)", "\"angarium::smtp=debug\"", from_str);

impl LogTarget {
    /// The prefixes of the server's own log targets. Libraries log at "info" or less: at "debug" they log what they transport, such
    /// as messages.
    pub const OWN: [&str; 4] = ["angarium", "actors", "store", "supervision"];

    /// The log target, such as `angarium::smtp`.
    pub fn target(&self) -> &str {
        &self.target
    }

    /// The log level for the target.
    pub const fn level(&self) -> LogLevel {
        self.level
    }
}

const INVALID: InvalidSetting = InvalidSetting(
    "a log target and its level, such as angarium::smtp=debug; \"info\" or less for libraries",
);

impl FromStr for LogTarget {
    type Err = InvalidSetting;

    fn from_str(text: &str) -> Result<Self, InvalidSetting> {
        let (target, level) = text.split_once('=').ok_or(INVALID)?;
        let level = LogLevel::ALL
            .into_iter()
            .find(|known| known.word() == level)
            .ok_or(INVALID)?;
        let is_name =
            |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        let is_valid = target.len() <= MAX_TARGET && target.split("::").all(is_name);
        let is_own = target
            .split("::")
            .next()
            .is_some_and(|first| Self::OWN.contains(&first));
        match is_valid && (is_own || level <= LogLevel::Info) {
            true => Ok(Self {
                target: target.to_owned(),
                level,
            }),
            false => Err(INVALID),
        }
    }
}

impl fmt::Display for LogTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.target, self.level)
    }
}

section! {
    /// The log. It never contains passwords or the content of messages.
    pub struct LogConfig: Node {
        /// The log level: "error", "warn", "info", "debug" or "trace".
        level: LogLevel = LogLevel::Info;

        /// Other levels for some targets and all targets below them, such as ["angarium::smtp=debug",
        /// "angarium::message=warn"].
        targets: Vec<LogTarget> = Vec::new();

        /// The format on standard error and in the file: "text" or "json".
        format: LogFormat = LogFormat::Text;

        /// Whether to log to standard error. Text has colours on a terminal, unless NO_COLOR is set.
        stderr: bool = true;

        /// The log file.
        file: Option<PathBuf> = None;

        /// The size at which the log file is rotated: it is renamed to FILE.1, and a new one is started.
        file_size: ByteSize = ByteSize::mib(64), ByteSize::kib(64)..=ByteSize::gib(16);

        /// How many rotated log files are kept.
        file_count: u32 = 7, 0..=1_000;

        /// Whether to log to journald, with all fields. Not needed if systemd sends standard error to the journal.
        journald: bool = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_a_level() {
        for (text, is_valid) in [
            ("angarium::smtp=debug", true),
            ("actors=trace", true),
            ("rustls=info", true),
            ("rustls=debug", false),
            ("ractor_cluster::node=trace", false),
            ("angariumx=debug", false),
            ("angarium", false),
            ("angarium=", false),
            ("=info", false),
            ("a b=info", false),
            ("a::=info", false),
            ("a=verbose", false),
        ] {
            let target = text.parse::<LogTarget>().ok();
            assert_eq!(
                target.map(|target| target.to_string()).as_deref(),
                is_valid.then_some(text),
                "{text}"
            );
        }
    }
}
