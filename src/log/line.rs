//! Formats log events as lines. Values may come from a client, so they are truncated, and control characters are escaped: an event is
//! always one line, and cannot send escape sequences to a terminal.
//!
//! The text of an event is in the field `text`. A field named `message` holds the ID of a mail message.

use std::{
    fmt::{self, Write as _},
    time::SystemTime,
};

use message::time::Timestamp;
use tracing::{
    Event, Level,
    field::{Field, Visit},
};

/// Field values are truncated to this many bytes.
const MAX_VALUE: usize = 2 * 1024;
/// The longest field name that journald accepts, in bytes.
const MAX_JOURNAL_NAME: usize = 64;
/// The keys that every JSON log line has. An event's field with such a name gets an underscore appended.
const RESERVED: [&str; 4] = ["time", "level", "target", "text"];

const DIM: &str = "\x1b[2m";
const PLAIN: &str = "\x1b[0m";

/// The format in which an output writes log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// `2026-11-28T17:00:00.123Z  INFO angarium::message: accepted message=01m9… size=5`
    Text { colour: bool },
    /// One JSON object per line.
    Json,
    /// An entry in journald's native protocol.
    Journal,
}

pub(super) fn line(format: Format, time: SystemTime, event: &Event<'_>) -> String {
    let mut fields = LogFields::new(format);
    event.record(&mut fields);
    fields.line(time, *event.metadata().level(), event.metadata().target())
}

/// Formats the warning that says how many log lines were dropped before it.
pub(super) fn dropped_line(format: Format, time: SystemTime, dropped: u64) -> String {
    let mut fields = LogFields::new(format);
    "log lines were dropped because they could not be written fast enough".clone_into(&mut fields.text);
    fields.add("dropped", format_args!("{dropped}"), false);
    fields.line(time, Level::WARN, "angarium::log")
}

/// Collects the fields of a log event, already formatted for one output.
struct LogFields {
    format: Format,
    text: String,
    fields: String,
    /// For journald only: each field again, as an `ANGARIUM_NAME=value` line.
    journal: String,
    value: String,
}

impl LogFields {
    fn new(format: Format) -> Self {
        Self {
            format,
            text: String::new(),
            fields: String::with_capacity(128),
            journal: String::new(),
            value: String::new(),
        }
    }

    fn add(&mut self, name: &str, value: fmt::Arguments<'_>, is_text: bool) {
        self.value.clear();
        // The result is ignored: the only error is that a long value was truncated.
        let _ = Truncating(&mut self.value).write_fmt(value);
        let _ = match self.format {
            Format::Json if RESERVED.contains(&name) => write!(self.fields, ",\"{name}_\":"),
            Format::Json => write!(self.fields, ",\"{name}\":"),
            Format::Text { colour: true } => write!(self.fields, " {DIM}{name}={PLAIN}"),
            Format::Text { colour: false } | Format::Journal => write!(self.fields, " {name}="),
        };
        let is_plain = |b: u8| b.is_ascii_graphic() && !matches!(b, b'"' | b'=' | b'\\');
        let needs_quotes = match self.format {
            Format::Json => is_text,
            _ => self.value.is_empty() || !self.value.bytes().all(is_plain),
        };
        if needs_quotes {
            self.fields.push('"');
            escape(&mut self.fields, &self.value, true);
            self.fields.push('"');
        } else {
            self.fields.push_str(&self.value);
        }
        if self.format == Format::Journal {
            let name = name.bytes().take(MAX_JOURNAL_NAME - "ANGARIUM_".len());
            let letter = |b: u8| {
                if b.is_ascii_alphanumeric() {
                    b.to_ascii_uppercase().into()
                } else {
                    '_'
                }
            };
            self.journal.push_str("ANGARIUM_");
            self.journal.extend(name.map(letter));
            self.journal.push('=');
            escape(&mut self.journal, &self.value, false);
            self.journal.push('\n');
        }
    }

    fn line(&self, time: SystemTime, level: Level, target: &str) -> String {
        let time = Timestamp::from(time);
        let Self { fields, journal, .. } = self;
        let mut text = String::with_capacity(self.text.len());
        escape(&mut text, &self.text, self.format == Format::Json);
        match self.format {
            Format::Text { colour: false } => format!("{time} {level:>5} {target}: {text}{fields}\n"),
            Format::Text { colour: true } => {
                let colour = colour(level);
                format!("{DIM}{time}{PLAIN} {colour}{level:>5}{PLAIN} {DIM}{target}:{PLAIN} {text}{fields}\n")
            }
            Format::Json => format!(
                "{{\"time\":\"{time}\",\"level\":\"{level}\",\"target\":\"{target}\",\"text\":\"{text}\"{fields}}}\n"
            ),
            Format::Journal => format!(
                "PRIORITY={}\nSYSLOG_IDENTIFIER=angarium\nTARGET={target}\nMESSAGE={text}{fields}\n{journal}\n",
                priority(level)
            ),
        }
    }
}

impl Visit for LogFields {
    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field.name(), format_args!("{value}"), false);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field.name(), format_args!("{value}"), false);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field.name(), format_args!("{value}"), false);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field.name(), format_args!("{value}"), true);
    }

    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        self.add(field.name(), format_args!("{value}"), true);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // tracing passes the text of an event as its first field, named `message`. A later field of that name is a message ID.
        if field.index() == 0 && field.name() == "message" {
            let _ = write!(Truncating(&mut self.text), "{value:?}");
        } else {
            self.add(field.name(), format_args!("{value:?}"), true);
        }
    }
}

/// A writer that appends to a string, and truncates it at [`MAX_VALUE`] bytes.
struct Truncating<'a>(&'a mut String);

impl fmt::Write for Truncating<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let room = MAX_VALUE.saturating_sub(self.0.len());
        if text.len() <= room {
            self.0.push_str(text);
            return Ok(());
        }
        let start = text.get(..text.floor_char_boundary(room)).unwrap_or_default();
        self.0.push_str(start);
        self.0.push('…');
        // Returning an error stops the formatting of the rest of the value.
        Err(fmt::Error)
    }
}

/// Escapes control characters, and characters that change how the rest of a line is shown, as JSON does (RFC 8259 §7).
fn escape(line: &mut String, text: &str, is_quoted: bool) {
    for c in text.chars() {
        match c {
            '"' | '\\' if is_quoted => line.extend(['\\', c]),
            ' '..='~' => line.push(c),
            '\n' => line.push_str("\\n"),
            '\r' => line.push_str("\\r"),
            '\t' => line.push_str("\\t"),
            c if c.is_control() || is_invisible(c) => {
                let _ = write!(line, "\\u{:04x}", u32::from(c));
            }
            c => line.push(c),
        }
    }
}

/// Whether a character is a Unicode direction mark, a zero-width character, or a line or paragraph separator.
const fn is_invisible(c: char) -> bool {
    matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

const fn colour(level: Level) -> &'static str {
    match level {
        Level::ERROR => "\x1b[31m",
        Level::WARN => "\x1b[33m",
        Level::INFO => "\x1b[32m",
        Level::DEBUG => "\x1b[34m",
        Level::TRACE => "\x1b[35m",
    }
}

/// The syslog severity of a log level. RFC 5424 §6.2.1
const fn priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        Level::DEBUG | Level::TRACE => 7,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tracing::Subscriber;
    use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

    use super::*;

    struct Keep(Format, Arc<Mutex<String>>);

    impl<S: Subscriber> Layer<S> for Keep {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            self.1
                .lock()
                .unwrap()
                .push_str(&line(self.0, SystemTime::UNIX_EPOCH, event));
        }
    }

    fn logged(format: Format, log: impl FnOnce()) -> String {
        let kept = Arc::default();
        let subscriber = tracing_subscriber::registry().with(Keep(format, Arc::clone(&kept)));
        tracing::subscriber::with_default(subscriber, log);
        kept.lock().unwrap().clone()
    }

    const TEXT: Format = Format::Text { colour: false };

    #[test]
    fn an_event_has_a_line_in_every_format() {
        let log = || {
            let (peer, to) = ("192.0.2.1:25", "a=b");
            tracing::info!(target: "angarium::message", message = %"01m9", peer, to, size = 5, tls = true, "\"accepted\"");
        };
        for (format, expected) in [
            (
                TEXT,
                "1970-01-01T00:00:00.000Z  INFO angarium::message: \"accepted\" message=01m9 peer=192.0.2.1:25 to=\"a=b\" size=5 tls=true\n",
            ),
            (
                Format::Json,
                concat!(
                    r#"{"time":"1970-01-01T00:00:00.000Z","level":"INFO","target":"angarium::message","text":"\"accepted\"","#,
                    r#""message":"01m9","peer":"192.0.2.1:25","to":"a=b","size":5,"tls":true}"#,
                    "\n"
                ),
            ),
            (
                Format::Journal,
                "PRIORITY=6\nSYSLOG_IDENTIFIER=angarium\nTARGET=angarium::message\n\
                MESSAGE=\"accepted\" message=01m9 peer=192.0.2.1:25 to=\"a=b\" size=5 tls=true\n\
                ANGARIUM_MESSAGE=01m9\nANGARIUM_PEER=192.0.2.1:25\nANGARIUM_TO=a=b\nANGARIUM_SIZE=5\nANGARIUM_TLS=true\n\n",
            ),
        ] {
            assert_eq!(logged(format, log), expected);
        }
        assert!(logged(Format::Text { colour: true }, log).contains("\x1b[32m INFO\x1b[0m"));
    }

    #[test]
    fn hostile_values_are_escaped_and_cut() {
        let hostile = "a\r\n1970 ERROR forged\x1b[2J\0\u{202e}\u{85}\u{2028}\" level=\"x\" \\";
        let long = "é".repeat(100_000);
        let log = || tracing::warn!(target: "angarium::smtp", helo = hostile, why = %hostile, debug = ?hostile, long, "said {hostile}");
        for format in [TEXT, Format::Json, Format::Journal] {
            let line = logged(format, log);
            let is_safe = |c: char| c == '\n' || !(c.is_control() || is_invisible(c));
            assert!(line.chars().all(is_safe), "{line:?}");
            assert_eq!(
                line.matches('\n').count(),
                if format == Format::Journal { 9 } else { 1 },
                "{line:?}"
            );
            assert!(line.len() < 8 * MAX_VALUE && line.contains('…'), "{}", line.len());
        }
        let json: serde_json::Value = serde_json::from_str(&logged(Format::Json, log)).unwrap();
        assert_eq!((&json["helo"], &json["why"]), (&hostile.into(), &hostile.into()));
        assert_eq!(json["text"], format!("said {hostile}"));
    }
}
