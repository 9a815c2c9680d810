//! The line that begins a message in an mbox. Its form differs between programs, and not all of them quote "From " in a body. So
//! the less a line looks like a separator, the more the lines after it must look like a header.

use imap::date::parse_date_time;
use message::{Timestamp, time::MONTHS};

use crate::{
    fields,
    input::{BOM, lines, skip_blank_lines},
};

/// How many bytes from the beginning of a line are examined to decide whether the line is an mbox separator.
pub(crate) const LOOKAHEAD: usize = 16 << 10;
/// The longest separator line, in bytes.
const MAX_LINE: usize = 1000;

/// What follows "From " in the first line. Files that were joined have a byte order mark before it.
pub(crate) fn after_from(text: &[u8]) -> Option<&[u8]> {
    let rest = text.strip_prefix(BOM).unwrap_or(text).strip_prefix(b"From")?;
    let line = lines(rest).next().filter(|line| line.len() <= MAX_LINE)?;

    // Editors remove the space of Thunderbird's "From ", and old headers have "From : name".
    let has_space = line.first().is_some_and(u8::is_ascii_whitespace);
    (has_space && !line.trim_ascii().starts_with(b":")).then_some(line.trim_ascii())
}

/// Whether the rest of a "From " line has a date, or is empty or "-", as Thunderbird writes it.
fn is_regular(rest: &[u8]) -> bool {
    matches!(rest, b"" | b"-") || date(rest).is_some()
}

/// Whether a file that begins with this text is an mbox.
pub(crate) fn begins_file(text: &[u8]) -> bool {
    after_from(text).is_some_and(is_regular) || begins_message(text, true)
}

/// Whether the first line of a text is a separator.
pub(crate) fn begins_message(text: &[u8], is_after_empty_line: bool) -> bool {
    let Some(rest) = after_from(text) else {
        return false;
    };
    let header = after_line(text);
    // Skip a quoted `>From ` line: some delivery agents keep the message's earlier separator.
    let header = if header.starts_with(b">From ") {
        after_line(header)
    } else {
        header
    };

    if is_regular(rest) {
        let following = skip_blank_lines(header);
        let is_empty_message = following.is_empty() || after_from(following).is_some_and(is_regular);
        return begins_header(header)
            || mail_fields(following) >= 2
            || (is_after_empty_line && is_empty_message && !rest.is_empty());
    }

    let has_transport_field = fields::names(header).any(|name| fields::is_transport_field(&name));
    let needed = fields_needed(
        &String::from_utf8_lossy(rest),
        has_transport_field,
        is_after_empty_line,
    );
    fields::names(header).next().is_some() && needed.is_some_and(|needed| mail_fields(header) >= needed)
}

/// How many usual header fields must follow a "From " line without a date for it to count as a separator. `None` if no number is
/// enough.
fn fields_needed(rest: &str, has_transport_field: bool, is_after_empty_line: bool) -> Option<usize> {
    if rest.ends_with(':') || !(is_after_empty_line || has_transport_field) {
        return None;
    }

    let first = rest.split_whitespace().next().unwrap_or_default();
    let is_sender = first.contains('@') || matches!(first, "-" | "MAILER-DAEMON" | "<>");
    let has_time = rest.split([' ', 'T']).any(|word| time(word).is_some());
    if is_sender && (first == rest || has_time) {
        Some(1)
    } else if is_sender || first == rest || has_time {
        Some(2)
    } else {
        (has_transport_field && is_after_empty_line).then_some(3)
    }
}

/// Whether a text begins with fields, and not with a sentence or a link that has a colon.
fn begins_header(text: &[u8]) -> bool {
    let mut names = fields::names(text);
    let is_usual = |name: &[u8]| fields::is_mail_field(name) || name.contains(&b'-');
    names
        .next()
        .is_some_and(|first| is_usual(&first) || names.next().is_some())
}

/// The number of usual fields before the first empty line, whatever stands between them.
pub(crate) fn mail_fields(text: &[u8]) -> usize {
    // Stopping at the next candidate keeps the time linear.
    let header = lines(text).take_while(|line| !line.trim_ascii().is_empty() && after_from(line).is_none());
    let names = header.filter_map(|line| fields::names(line).next());
    names.filter(|name| fields::is_mail_field(name)).count()
}

/// Whether a line that is not taken for an mbox separator looks so much like one that the user should be warned.
pub(crate) fn is_doubtful(text: &[u8]) -> bool {
    after_from(text).is_some_and(|rest| is_regular(rest) || mail_fields(after_line(text)) >= 2)
}

pub(crate) fn after_line(text: &[u8]) -> &[u8] {
    text.split_at(lines(text).next().map_or(0, <[u8]>::len)).1
}

/// The date in a separator, with its parts in any order: `Mon Jan  2 15:04:05 2006`, `Mon, 02 Jan 2006 15:04 GMT-0700`. Names of
/// zones count as UTC.
pub(crate) fn date(line: &[u8]) -> Option<Timestamp> {
    let line = String::from_utf8_lossy(line);
    let words = Vec::from_iter(
        line.split([' ', '\t', ',', '\r', '\n'])
            .filter(|word| !word.is_empty()),
    );

    let is_month = |word: &&str| MONTHS.iter().any(|month| month.eq_ignore_ascii_case(word));
    let place = words.iter().rposition(is_month)?;
    let (before, rest) = words.split_at(place);
    let (month, after) = rest.split_first()?;

    let is_number = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit());
    let mut neighbours = after.first().into_iter().chain(before.last());
    let day = neighbours.find(|word| word.len() <= 2 && is_number(word))?;
    let year = after.iter().find(|word| word.len() == 4 && is_number(word))?;
    let time = after.iter().find_map(|word| time(word))?;

    let mut zones = after
        .iter()
        .map(|word| word.trim_start_matches(['G', 'M', 'T', 'U', 'C']));
    let zone = zones.find(|word| word.starts_with(['+', '-'])).unwrap_or("+0000");
    parse_date_time(&format!("{day}-{month}-{year} {time} {zone}"))
}

/// A time of day as `hh:mm:ss`.
fn time(word: &str) -> Option<String> {
    let mut parts = word.splitn(3, ':');
    let hour = parts
        .next()
        .filter(|hour| !hour.starts_with('+'))?
        .parse::<u8>()
        .ok()?;
    let minute = parts.next()?.parse::<u8>().ok()?;
    let second = parts.next().map_or(Some("00"), |second| second.get(..2))?;
    Some(format!("{hour:02}:{minute:02}:{second}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_read_in_any_order() {
        for (line, seconds) in [
            ("From a@example.org Thu Jan  1 01:00:05 1970\n", Some(3605)),
            ("From 123@xxx Thu Jan 01 01:00:05 +0100 1970\r\n", Some(5)),
            ("From a at example.org  Thu Jan 1 01:00 1970 -0100\n", Some(7200)),
            ("From - Thu Jan 1 01:00:00 CEST 1970\n", Some(3600)),
            ("From - Mon Jan 1 00:00:00 1965\n", Some(0)),
            ("From - may  Thu Jan 01 1970 1:00:00 GMT-0700\n", Some(8 * 3600)),
            (
                "From a@example.org Fri, 02 Jan 1970 01:00:00 +01:00\n",
                Some(86_400),
            ),
            ("From here on, at 12:00 in 2020\n", None),
            ("From :\n", None),
        ] {
            assert_eq!(date(line.as_bytes()), seconds.map(Timestamp::from_secs), "{line}");
        }
    }
}
