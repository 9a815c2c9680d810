//! Log levels, and the operations that show and change them. The log itself is a service of the program.

use std::sync::Arc;

use config::{LogLevel, LogTarget};
use operation_schema::{Problem, Server, Spec};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::admin::{AdminContext, Arg, Call, Changed, Notes, Operation, Word};

/// The name for all targets of this server that have no level of their own.
pub const EVERYTHING: &str = "*";

/// The log levels of this process.
pub trait LogLevels: Send + Sync {
    /// The levels in force.
    fn list(&self) -> Vec<TargetLevel>;

    /// Sets the level of a target, or of [`EVERYTHING`]. With `None`, the configured level applies again.
    fn set(&self, target: &str, level: Option<LogLevel>);
}

/// The level of a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetLevel {
    /// The target, or [`EVERYTHING`].
    pub target: String,
    /// The log level that applies to the target.
    pub level: LogLevel,
    /// Whether the level was set by an administrator's command instead of the configuration.
    pub is_set: bool,
}

/// The word that returns to the level of the configuration.
const DEFAULT: &str = "default";

/// A log target and its new level; `None` returns to the configured level.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NewLevel {
    target: String,
    level: Option<LogLevel>,
}

impl Word for NewLevel {
    const FORMAT: &'static str = "level";

    /// `debug`, `angarium::smtp=debug` or `angarium::smtp=default`.
    fn parse(word: &str) -> Result<Self, String> {
        let (target, level) = word.split_once('=').unwrap_or((EVERYTHING, word));
        // Parsed like log.targets in the configuration, which has neither * nor default.
        let setting = match (target, level) {
            (EVERYTHING, DEFAULT) => "angarium=error".to_owned(),
            (EVERYTHING, level) => format!("angarium={level}"),
            (target, DEFAULT) => format!("{target}=error"),
            (target, level) => format!("{target}={level}"),
        };
        let parsed: LogTarget = setting.parse().map_err(|why| format!("{word:?}: {why}"))?;
        Ok(Self {
            target: target.to_owned(),
            level: (level != DEFAULT).then(|| parsed.level()),
        })
    }
}

impl std::fmt::Display for NewLevel {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.level {
            Some(level) => write!(f, "{}={level}", self.target),
            None => write!(f, "{}={DEFAULT}", self.target),
        }
    }
}

/// Change log levels until the next start or reload
#[derive(Deserialize, JsonSchema)]
pub struct LogLevelSet {
    /// A level for everything, such as debug, or for a target, such as angarium::smtp=debug; "default" returns to the configuration
    level: Vec<Arg<NewLevel>>,
}

impl Operation for LogLevelSet {
    const SPEC: Spec = Spec::change("log level", "log level").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let log = Arc::clone(context.service::<Arc<dyn LogLevels>>()?);
        let known = log.list();
        let before = |new: &Arg<NewLevel>| {
            let is_it = |level: &&TargetLevel| level.is_set && level.target == new.target;
            let level = known.iter().find(is_it).map(|level| level.level);
            let target = new.target.clone();
            NewLevel { target, level }.to_string()
        };
        let before: Vec<String> = self.level.iter().map(before).collect();
        let after: Vec<String> = self.level.iter().map(|new| new.to_string()).collect();
        let change = call
            .change(format!("set the log level {}", after.join(" ")))
            .undone_by(format!("log level {}", before.join(" ")));
        let work = async move {
            for new in self.level {
                log.set(&new.target, new.level);
            }
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}

/// List the log levels in force
#[derive(Deserialize, JsonSchema)]
pub struct LogList {}

/// The log level of a target.
#[derive(Serialize, JsonSchema)]
pub struct LogRow {
    target: String,
    level: String,
    set_by: &'static str,
}

impl Operation for LogList {
    const SPEC: Spec = Spec::read("log list").on(Server::Running);
    type Answer = Vec<LogRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let levels = context.service::<Arc<dyn LogLevels>>()?.list().into_iter();
        let row = |level: TargetLevel| LogRow {
            target: level.target,
            level: level.level.to_string(),
            set_by: if level.is_set {
                "an administrator"
            } else {
                "the configuration"
            },
        };
        Ok(levels.map(row).collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn levels_are_parsed() {
        for (word, expected) in [
            ("debug", Some(("*", Some(LogLevel::Debug)))),
            ("*=debug", Some(("*", Some(LogLevel::Debug)))),
            ("default", Some(("*", None))),
            (
                "angarium::smtp=trace",
                Some(("angarium::smtp", Some(LogLevel::Trace))),
            ),
            ("angarium::smtp=default", Some(("angarium::smtp", None))),
            ("rustls=info", Some(("rustls", Some(LogLevel::Info)))),
            ("rustls=debug", None),
            ("verbose", None),
            ("angarium=", None),
            ("=info", None),
            ("", None),
            ("a b=default", None),
            ("*", None),
        ] {
            let parsed = NewLevel::parse(word).ok();
            let parsed = parsed.as_ref().map(|new| (new.target.as_str(), new.level));
            assert_eq!(parsed, expected, "{word}");
        }
    }

    proptest! {
        #[test]
        fn parsed_levels_are_printed_as_they_are_parsed(text in "[^\\p{Cc}]{0,80}") {
            if let Ok(new) = NewLevel::parse(&text) {
                prop_assert_eq!(NewLevel::parse(&new.to_string()), Ok(new));
            }
        }
    }
}
