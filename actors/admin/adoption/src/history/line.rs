//! Takes a line of a log apart: its date, the program that has written it, and its message.

use jiff::{Span, civil::Date};

use super::{collector::Collector, dovecot, exim, postfix};

const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// How many years back a date without a year is tried. Leap days can be this many years apart.
const YEARS_TRIED: i16 = 8;

/// Splits a line into its day and what follows the time. `written` is the day of the log's last line, in any time zone.
///
/// The stamp is `Jan  8 21:11:46`, `2027-01-08 21:11:46`, or one of RFC 3339.
pub(super) fn split_date(line: &str, written: Date) -> Option<(Date, &str)> {
    let (first, rest) = line.split_once(' ')?;
    if let Some(month) = MONTHS.iter().position(|month| *month == first) {
        let (day, rest) = rest.trim_start().split_once(' ')?;
        let date = latest_date(i8::try_from(month + 1).ok()?, day.parse().ok()?, written)?;
        return Some((date, after_time(rest)?));
    }

    let (date, time) = first.split_at_checked("2027-01-08".len())?;
    let rest = if time.is_empty() { after_time(rest)? } else { rest };
    Some((date.parse().ok()?, rest))
}

fn after_time(text: &str) -> Option<&str> {
    let (time, rest) = text.split_once(' ')?;
    time.contains(':').then_some(rest)
}

/// Completes a traditional syslog date, which has no year. The result is the last such day on which the line can have been written.
fn latest_date(month: i8, day: i8, written: Date) -> Option<Date> {
    // The log's time zone can be a day ahead.
    let limit = written.saturating_add(Span::new().days(1));
    let mut candidates = (0..YEARS_TRIED).filter_map(|back| Date::new(limit.year() - back, month, day).ok());
    candidates.find(|date| *date <= limit)
}

/// Gives the text after the date to the parser of its program.
pub(super) fn read(text: &str, collector: &mut Collector) -> Option<()> {
    // In their own files, Dovecot and Exim name neither a host nor themselves.
    if dovecot::is_of_login_process(text) {
        return dovecot::read(text, collector);
    }
    if exim::split_id(text).is_some() {
        return exim::read(text, collector);
    }

    let (tag, message) = split_tag(text)?;
    match tag {
        "dovecot" => dovecot::read(message, collector),
        // Exim repeats the date, unless syslog_timestamp is off.
        "exim" | "exim4" => exim::read(
            split_date(message, Date::MAX).map_or(message, |(_, rest)| rest),
            collector,
        ),
        _ => postfix::read(tag, message, collector),
    }
}

/// Splits `HOST TAG[PID]: MESSAGE` of syslog. Some daemons write a word such as `mail.info` after the host.
fn split_tag(text: &str) -> Option<(&str, &str)> {
    let (head, message) = text.split_once(": ")?;
    let mut words = head.split(' ');

    // A log file that Dovecot writes without syslog has no host name. A client's login name can stand there, so the word is checked.
    let host = words.next()?;
    if !host
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte))
    {
        return None;
    }

    let tag = match [words.next(), words.next(), words.next()] {
        [Some(tag), None, _] => tag,
        [Some(priority), Some(tag), None] if priority.starts_with("mail.") => tag,
        _ => return None,
    };
    Some((tag.split('[').next()?, message))
}
