//! The text of recurrence rules (RFC 5545 §3.3.10).

use std::fmt;

use jiff::civil::Weekday;

use crate::{CalendarError, Result, When};

/// The length of a rule's period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the values of FREQ")]
pub enum Frequency {
    Secondly,
    Minutely,
    Hourly,
    Daily,
    Weekly,
    Monthly,
    Yearly,
}

use Frequency::{Daily, Hourly, Minutely, Monthly, Secondly, Weekly, Yearly};

const FREQUENCIES: [(&str, Frequency); 7] = [
    ("SECONDLY", Secondly),
    ("MINUTELY", Minutely),
    ("HOURLY", Hourly),
    ("DAILY", Daily),
    ("WEEKLY", Weekly),
    ("MONTHLY", Monthly),
    ("YEARLY", Yearly),
];

const WEEKDAYS: [(&str, Weekday); 7] = [
    ("MO", Weekday::Monday),
    ("TU", Weekday::Tuesday),
    ("WE", Weekday::Wednesday),
    ("TH", Weekday::Thursday),
    ("FR", Weekday::Friday),
    ("SA", Weekday::Saturday),
    ("SU", Weekday::Sunday),
];

fn by_name<T: Copy>(table: &[(&str, T)], name: &str) -> Option<T> {
    table.iter().find(|row| row.0 == name).map(|row| row.1)
}

fn name_of<T: PartialEq>(table: &[(&'static str, T)], value: T) -> &'static str {
    table.iter().find(|row| row.1 == value).map_or("", |row| row.0)
}

/// The value of RRULE. Negative numbers count from the end.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the parts of the rule, by their names in the RFC")]
pub struct Rrule {
    pub frequency: Frequency,
    pub interval: u32,
    pub count: Option<u32>,
    pub until: Option<When>,
    pub week_start: Weekday,
    /// BYDAY: weekdays, each with its ordinal in the month or year. The ordinal 0 means every such weekday.
    pub by_day: Vec<(i16, Weekday)>,
    pub by_second: Vec<i16>,
    pub by_minute: Vec<i16>,
    pub by_hour: Vec<i16>,
    pub by_month_day: Vec<i16>,
    pub by_year_day: Vec<i16>,
    pub by_week_no: Vec<i16>,
    pub by_month: Vec<i16>,
    pub by_set_pos: Vec<i16>,
}

impl Rrule {
    /// A rule that repeats once in every period, without an end.
    pub fn new(frequency: Frequency) -> Self {
        Self {
            frequency,
            interval: 1,
            count: None,
            until: None,
            week_start: Weekday::Monday,
            by_day: Vec::new(),
            by_second: Vec::new(),
            by_minute: Vec::new(),
            by_hour: Vec::new(),
            by_month_day: Vec::new(),
            by_year_day: Vec::new(),
            by_week_no: Vec::new(),
            by_month: Vec::new(),
            by_set_pos: Vec::new(),
        }
    }

    /// Reads a rule. Calendars other than the Gregorian (RFC 7529) are refused.
    pub fn parse(text: &str) -> Result<Self> {
        let upper = text.to_ascii_uppercase().replace(' ', "");
        let mut parts = upper.split(';').filter(|part| !part.is_empty());
        let frequency = parts
            .clone()
            .find_map(|part| by_name(&FREQUENCIES, part.strip_prefix("FREQ=")?));
        let rule = frequency.and_then(|frequency| parts.try_fold(Self::new(frequency), Self::with_part));
        rule.ok_or_else(|| CalendarError::malformed("invalid or unsupported recurrence rule", text))
    }

    fn with_part(mut self, part: &str) -> Option<Self> {
        let (name, value) = part.split_once('=')?;
        let positive = || {
            value
                .parse::<u64>()
                .ok()
                .filter(|n| *n > 0)
                .map(|n| n.min(u32::MAX.into()) as u32)
        };
        let number = |text: &str, min: i16, max: i16| {
            text.parse()
                .ok()
                .filter(|n| (min..=max).contains(n) && (*n != 0 || min == 0))
        };
        let numbers = |min, max| {
            value
                .split(',')
                .map(|text| number(text, min, max))
                .collect::<Option<_>>()
        };
        let day = |text: &str| {
            let (nth, weekday) = text.split_at_checked(text.len().checked_sub(2)?)?;
            let nth = if nth.is_empty() { 0 } else { number(nth, -53, 53)? };
            Some((nth, by_name(&WEEKDAYS, weekday)?))
        };
        match (name, value) {
            ("FREQ", _) | ("RSCALE", "GREGORIAN") | ("SKIP", "OMIT") | (_, "") => {}
            ("INTERVAL", _) => self.interval = positive()?,
            ("COUNT", _) => self.count = Some(positive()?),
            ("UNTIL", _) => self.until = Some(When::parse(value, None)?),
            ("WKST", _) => self.week_start = by_name(&WEEKDAYS, value)?,
            ("BYDAY", _) => self.by_day = value.split(',').map(day).collect::<Option<_>>()?,
            ("BYSECOND", _) => self.by_second = numbers(0, 60)?,
            ("BYMINUTE", _) => self.by_minute = numbers(0, 59)?,
            ("BYHOUR", _) => self.by_hour = numbers(0, 23)?,
            ("BYMONTHDAY", _) => self.by_month_day = numbers(-31, 31)?,
            ("BYYEARDAY", _) => self.by_year_day = numbers(-366, 366)?,
            ("BYWEEKNO", _) => self.by_week_no = numbers(-53, 53)?,
            ("BYMONTH", _) => self.by_month = numbers(1, 12)?,
            ("BYSETPOS", _) => self.by_set_pos = numbers(-366, 366)?,
            _ if name.starts_with("X-") => {}
            _ => return None,
        }
        Some(self)
    }
}

impl fmt::Display for Rrule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers = |list: &[i16]| list.iter().map(i16::to_string).collect::<Vec<_>>();
        let day = |&(nth, weekday): &(i16, Weekday)| match nth {
            0 => name_of(&WEEKDAYS, weekday).to_owned(),
            _ => format!("{nth}{}", name_of(&WEEKDAYS, weekday)),
        };
        let week_start = (self.week_start != Weekday::Monday).then_some((0, self.week_start));
        let parts = [
            ("UNTIL", self.until.iter().map(When::to_string).collect()),
            ("COUNT", self.count.iter().map(u32::to_string).collect()),
            (
                "INTERVAL",
                Vec::from_iter((self.interval > 1).then(|| self.interval.to_string())),
            ),
            ("BYMONTH", numbers(&self.by_month)),
            ("BYWEEKNO", numbers(&self.by_week_no)),
            ("BYYEARDAY", numbers(&self.by_year_day)),
            ("BYMONTHDAY", numbers(&self.by_month_day)),
            ("BYDAY", self.by_day.iter().map(day).collect()),
            ("BYHOUR", numbers(&self.by_hour)),
            ("BYMINUTE", numbers(&self.by_minute)),
            ("BYSECOND", numbers(&self.by_second)),
            ("BYSETPOS", numbers(&self.by_set_pos)),
            ("WKST", week_start.iter().map(day).collect()),
        ];
        write!(f, "FREQ={}", name_of(&FREQUENCIES, self.frequency))?;
        let mut parts = parts.iter().filter(|part| !part.1.is_empty());
        parts.try_for_each(|(name, values)| write!(f, ";{name}={}", values.join(",")))
    }
}
