//! The log, written to standard error, a file or journald. Standard output is only for what scripts read.
//!
//! Logging never waits for the disk: each output has a thread and a queue of lines.
//!
//! Lines are formatted and written by our own code. The formatters of tracing-subscriber and tracing-journald confuse our field
//! `message` (a message ID) with the text of an event. tracing-appender does not rotate by size, so a flood of lines could fill the
//! disk.

mod levels;
mod line;
mod output;

use std::{
    env,
    io::{self, IsTerminal as _},
    sync::Arc,
    time::SystemTime,
};

use anyhow::Context as _;
use arc_swap::ArcSwap;
use config::{Config, LogConfig, LogFormat};
use parking_lot::Mutex;
use runtime::reload::{ConfigSubscriber, Switch};
use tracing::{Event, Subscriber};
use tracing_subscriber::{
    layer::{Context, Layer, SubscriberExt as _},
    util::SubscriberInitExt as _,
};

use self::{
    line::{Format, line},
    output::{Journal, LogFile, LogOutput},
};

pub use levels::{Levels, levels};

/// A guard for the log of the process. Dropping the guard flushes the queued lines.
#[must_use = "lines that wait are written when this is dropped"]
pub struct Logging(Arc<Outputs>);

struct Outputs {
    outputs: ArcSwap<Vec<LogOutput>>,
    settings: Mutex<LogConfig>,
}

impl Drop for Logging {
    fn drop(&mut self) {
        self.0.outputs.load().iter().for_each(LogOutput::finish);
    }
}

/// Starts the log, unless the process already has one. The returned subscriber reopens the log's outputs at each reload.
///
/// # Errors
/// Fails if the log file or the socket of journald cannot be opened.
pub fn start(log: &LogConfig) -> anyhow::Result<(Logging, ConfigSubscriber)> {
    let outputs = Arc::new(Outputs {
        outputs: ArcSwap::from_pointee(open(log)?),
        settings: Mutex::new(log.clone()),
    });
    // `try_init` fails if the process already has a log, as in tests. That error is ignored.
    let _ = tracing_subscriber::registry()
        .with(Levels::start(log))
        .with(Lines(Arc::clone(&outputs)))
        .try_init();
    let reloaded = Arc::clone(&outputs);
    let subscriber = move |config: &Arc<Config>| prepare(&reloaded, config);
    Ok((Logging(outputs), Arc::new(subscriber)))
}

fn open(log: &LogConfig) -> anyhow::Result<Vec<LogOutput>> {
    let format = match log.format {
        LogFormat::Text => Format::Text { colour: false },
        LogFormat::Json => Format::Json,
    };
    let mut outputs = Vec::new();
    if let Some(path) = &log.file {
        let file = LogFile::open(path, log.file_size.as_bytes(), log.file_count)
            .with_context(|| format!("cannot log to {} (log.file)", path.display()))?;
        outputs.push(LogOutput::start("log-file", format, file)?);
    }
    if log.journald {
        let journal = Journal::open(output::JOURNAL)
            .with_context(|| format!("cannot log to {} (log.journald)", output::JOURNAL))?;
        outputs.push(LogOutput::start("log-journal", Format::Journal, journal)?);
    }
    if log.stderr {
        // A non-empty NO_COLOR turns colours off; see no-color.org.
        let wants_colour = env::var_os("NO_COLOR").is_none_or(|no| no.is_empty());
        let format = match format {
            Format::Text { .. } => Format::Text {
                colour: wants_colour && io::stderr().is_terminal(),
            },
            format => format,
        };
        outputs.push(LogOutput::start("log-stderr", format, io::stderr())?);
    }
    Ok(outputs)
}

/// Prepares a reload: reopens the log's outputs even if no setting has changed, because logrotate may have renamed the log file.
fn prepare(outputs: &Arc<Outputs>, config: &Config) -> Result<Switch, Vec<String>> {
    let opened = open(&config.log).map_err(|why| vec![format!("{why:#}")])?;
    let (outputs, log) = (Arc::clone(outputs), config.log.clone());
    Ok(Box::new(move || {
        outputs.outputs.store(Arc::new(opened));
        let mut settings = outputs.settings.lock();
        // Levels that an administrator has set with `log level` stay in force until the `[log]` settings change.
        if let (Some(levels), true) = (levels(), *settings != log) {
            levels.configure(&log);
        }
        *settings = log;
    }))
}

/// The tracing layer that formats each event and queues it for each output.
struct Lines(Arc<Outputs>);

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let now = SystemTime::now();
        for output in self.0.outputs.load().iter() {
            output.write(&line(output.format, now, event));
        }
    }
}
