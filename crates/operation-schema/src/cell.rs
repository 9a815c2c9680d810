//! The text of a single value.

use std::time::Duration;

use serde_json::Value;

use crate::command::not_null;

/// A value in one line.
#[must_use]
pub fn cell(value: &Value, schema: &Value) -> String {
    let schema = not_null(schema);
    match (value, schema["format"].as_str()) {
        (Value::Null, _) => "-".to_owned(),
        (Value::Bool(true), _) => "yes".to_owned(),
        (Value::Bool(false), _) => "no".to_owned(),
        (Value::Number(number), Some("octets")) => size(number.as_u64().unwrap_or(0)),
        (Value::Number(number), Some("milliseconds")) => {
            let seconds = number.as_f64().unwrap_or(0.0) / 1000.0;
            duration(Duration::try_from_secs_f64(seconds).unwrap_or_default())
        }
        (Value::String(text), Some("date-time")) => time(text),
        (Value::String(text), _) if text.is_empty() => "-".to_owned(),
        (Value::String(text), _) => printable(text),
        (Value::Array(items), _) if items.is_empty() => "-".to_owned(),
        (Value::Array(items), _) => {
            let items: Vec<String> = items.iter().map(|item| cell(item, &schema["items"])).collect();
            items.join(" ")
        }
        (other, _) => printable(&other.to_string()),
    }
}

/// Formats a duration, rounded to two digits or units: `12ms`, `1.5s`, `2h05m`.
#[must_use]
pub fn duration(duration: Duration) -> String {
    let us = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
    let secs = us / 1_000_000;
    match us {
        0..1_000 => format!("{us}us"),
        1_000..10_000 => format!("{}.{}ms", us / 1_000, us % 1_000 / 100),
        10_000..1_000_000 => format!("{}ms", us / 1_000),
        1_000_000..10_000_000 => format!("{secs}.{}s", us % 1_000_000 / 100_000),
        _ => match secs {
            0..100 => format!("{secs}s"),
            100..3_600 => format!("{}m{:02}s", secs / 60, secs % 60),
            3_600..172_800 => format!("{}h{:02}m", secs / 3_600, secs % 3_600 / 60),
            _ => format!("{}d{:02}h", secs / 86_400, secs % 86_400 / 3_600),
        },
    }
}

/// Formats a size in powers of 1,000 with at most one decimal, as the pages show sizes: `1.5 MB`, `5 GB`.
#[must_use]
pub fn size(octets: u64) -> String {
    let mut unit = "B";
    let mut factor = 1_u128;
    let mut tenths = u128::from(octets) * 10;
    for larger in ["kB", "MB", "GB", "TB"] {
        if tenths < 10_000 {
            break;
        }
        unit = larger;
        factor *= 1000;
        tenths = (u128::from(octets) * 10 + factor / 2) / factor;
    }

    match tenths % 10 {
        0 => format!("{} {unit}", tenths / 10),
        decimal => format!("{}.{decimal} {unit}", tenths / 10),
    }
}

/// Shortens a time of RFC 3339 to seconds.
fn time(text: &str) -> String {
    match text.split_once('.') {
        Some((whole, _)) => format!("{}Z", whole.replace('T', " ")),
        None => printable(text),
    }
}

/// Replaces characters that control a terminal, because answers contain text from clients.
pub(crate) fn printable(text: &str) -> String {
    let is_control = |c: char| {
        c.is_control()
            || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{2028}' | '\u{2029}')
    };
    text.chars()
        .map(|c| if is_control(c) { '\u{fffd}' } else { c })
        .collect()
}
