//! The log levels from the configuration, and the overrides that an administrator sets while the server runs.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use config::{LogConfig, LogLevel, LogTarget};
use parking_lot::{Mutex, MutexGuard};
use runtime::log_levels::{EVERYTHING, LogLevels, TargetLevel};
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{
    Registry,
    filter::Targets,
    reload::{self, Handle},
};

static LEVELS: OnceLock<Arc<Levels>> = OnceLock::new();

/// The log levels of this process, if it has a log.
#[must_use]
pub fn levels() -> Option<Arc<Levels>> {
    LEVELS.get().cloned()
}

/// The log levels in use.
pub struct Levels {
    handle: Handle<Targets, Registry>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    configured: BTreeMap<String, LogLevel>,
    /// The levels that an administrator has set with `log level`, by target. They override the configuration.
    set: BTreeMap<String, LogLevel>,
}

impl Levels {
    /// Creates the level filter for the log. [`levels`] controls only the first filter that a process creates.
    pub(super) fn start(log: &LogConfig) -> reload::Layer<Targets, Registry> {
        let state = State::of(log);
        let (layer, handle) = reload::Layer::new(state.filter());
        let state = Mutex::new(state);
        drop(LEVELS.set(Arc::new(Self { handle, state })));
        layer
    }

    /// Switches to the levels of a new configuration, and discards the administrator's overrides.
    pub fn configure(&self, log: &LogConfig) {
        let mut state = self.state();
        *state = State::of(log);
        self.apply(&state);
    }

    fn apply(&self, state: &State) {
        if let Err(why) = self.handle.reload(state.filter()) {
            tracing::warn!(target: "angarium", %why, "cannot change the log levels");
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl LogLevels for Levels {
    fn list(&self) -> Vec<TargetLevel> {
        let state = self.state();
        let level = |(target, level): (&String, &LogLevel)| TargetLevel {
            target: target.clone(),
            level: *level,
            is_set: state.set.contains_key(target),
        };
        state.all().iter().map(level).collect()
    }

    fn set(&self, target: &str, level: Option<LogLevel>) {
        let mut state = self.state();
        match level {
            Some(level) => state.set.insert(target.to_owned(), level),
            None => state.set.remove(target),
        };
        self.apply(&state);
    }
}

impl State {
    fn of(log: &LogConfig) -> Self {
        let targets = log.targets.iter().map(|it| (it.target().to_owned(), it.level()));
        Self {
            configured: targets.chain([(EVERYTHING.to_owned(), log.level)]).collect(),
            set: BTreeMap::new(),
        }
    }

    fn all(&self) -> BTreeMap<String, LogLevel> {
        let mut all = self.configured.clone();
        all.extend(self.set.clone());
        all
    }

    /// Builds the filter, in which the longest matching target decides. Libraries log only warnings and errors, unless a level is set
    /// for them.
    fn filter(&self) -> Targets {
        let mut all = self.all();
        let level = all.remove(EVERYTHING).map_or(LevelFilter::INFO, filter);
        // ractor_cluster is always off, because it logs whole messages between nodes, including mail and keys. Our peer actors report
        // failed connections.
        all.retain(|target, _| !target.starts_with("ractor_cluster"));
        Targets::new()
            .with_target("ractor_cluster", LevelFilter::OFF)
            .with_default(LevelFilter::WARN.min(level))
            // hickory's DNSSEC warnings are dumps of whole DNS packets. The queue reports what a failed validation means for mail.
            .with_target("hickory_net::dnssec", LevelFilter::ERROR)
            // openraft logs each failed heartbeat as an error. Our cluster code reports elections and failures itself.
            .with_target("openraft", LevelFilter::OFF)
            // rmcp warns of each mistake of an MCP client, and quotes the client's input. The client gets the error anyway.
            .with_target("rmcp", LevelFilter::OFF)
            .with_targets(LogTarget::OWN.map(|target| (target, level)))
            .with_targets(all.into_iter().map(|(target, level)| (target, filter(level))))
    }
}

const fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Error => LevelFilter::ERROR,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Trace => LevelFilter::TRACE,
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level as TracingLevel;

    use super::*;

    #[test]
    fn an_administrator_overrides_the_configuration() {
        let log = LogConfig {
            targets: vec!["angarium::smtp=debug".parse().unwrap()],
            ..LogConfig::default()
        };
        let (_layer, handle) = reload::Layer::<Targets, Registry>::new(Targets::new());
        let levels = Levels {
            handle,
            state: Mutex::new(State::of(&log)),
        };
        let enables =
            |target: &str, level: TracingLevel| levels.state().filter().would_enable(target, &level);
        assert!(enables("angarium::smtp", TracingLevel::DEBUG));
        assert!(!enables("angarium::pop3", TracingLevel::DEBUG));
        assert!(!enables("rustls", TracingLevel::INFO));

        levels.set("angarium::smtp", Some(LogLevel::Error));
        levels.set("angarium::pop3", Some(LogLevel::Trace));
        levels.set(EVERYTHING, Some(LogLevel::Warn));
        assert!(!enables("angarium::smtp", TracingLevel::WARN));
        assert!(enables("angarium::pop3", TracingLevel::TRACE));
        assert!(!enables("angarium::queue", TracingLevel::INFO));
        assert!(levels.list().iter().all(|level| level.is_set));

        for target in ["ractor", "ractor_cluster", "ractor_cluster::net"] {
            levels.set(target, Some(LogLevel::Trace));
            assert!(!enables("ractor_cluster::net::session", TracingLevel::DEBUG));
        }

        levels.set("angarium::smtp", None);
        assert!(enables("angarium::smtp", TracingLevel::DEBUG));
        levels.configure(&LogConfig::default());
        assert!(!enables("angarium::pop3", TracingLevel::DEBUG));
        assert!(enables("angarium::queue", TracingLevel::INFO));
    }
}
