//! Birthdays and other dates, in the forms of all locales.

use calendar::jiff::civil;

use crate::{
    DateOrder,
    columns::{Field, key},
    header::Header,
};

/// The normalised names of the months in English, German and French. Three letters or more of them are enough.
const MONTHS: [&str; 12] = [
    "january januar janvier",
    "february februar fevrier",
    "march marz mrz mars",
    "april avril",
    "may mai",
    "june juni juin",
    "july juli juillet",
    "august aout",
    "september septembre",
    "october oktober octobre",
    "november novembre",
    "december dezember decembre",
];
/// A two-digit year below this value is a year after 2000, as in Excel.
const CENTURY_PIVOT: i16 = 30;
const LEAP_YEAR: i16 = 2000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Date {
    pub(crate) year: Option<i16>,
    month: i8,
    day: i8,
    /// Whether the year had only two digits.
    pub(crate) lacks_century: bool,
}

impl Date {
    pub(crate) fn new(year: Option<&str>, month: &str, day: &str) -> Option<Self> {
        let lacks_century = year.is_some_and(|year| year.len() == 2);
        let year = match year.map(|year| (year.len(), year.parse::<i16>())) {
            None => None,
            Some((2, Ok(year))) if year < CENTURY_PIVOT => Some(2000 + year),
            Some((2, Ok(year))) => Some(1900 + year),
            Some((4, Ok(year))) if year >= 1000 => Some(year),
            Some(_) => return None,
        };

        let date =
            civil::Date::new(year.unwrap_or(LEAP_YEAR), month.parse().ok()?, day.parse().ok()?).ok()?;
        Some(Self {
            year,
            month: date.month(),
            day: date.day(),
            lacks_century,
        })
    }

    /// Formats the date as the value of a vCard property.
    pub(crate) fn value(self) -> String {
        let year = self.year.map_or("-".to_owned(), |year| year.to_string());
        format!("{year}-{:02}-{:02}", self.month, self.day)
    }
}

/// The possible interpretations of a text as a date.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    /// Outlook's placeholder for a missing date, 0/0/00.
    NoDate,
    Clear(Date),
    /// A date that is valid with only this order of day and month.
    Only(DateOrder, Date),
    Ambiguous {
        day_first: Date,
        month_first: Date,
    },
    Invalid,
}

/// The order of day and month in a file, if it is known.
pub(crate) struct Dates(Option<DateOrder>);

impl Dates {
    /// Determines the order of day and month in a file. Unless the user has `chosen` one, it is known if some dates fit only one
    /// order, and no date fits only the other.
    pub(crate) fn of(header: &Header, chosen: Option<DateOrder>) -> Self {
        if chosen.is_some() {
            return Self(chosen);
        }

        let mut shown = None;
        for (index, text) in header.rows().flat_map(|row| row.cells) {
            let field = header.column(index).map(|column| column.field);
            if matches!(field, Some(Field::Birthday | Field::Anniversary | Field::Event))
                && let Reading::Only(order, _) = reading(&text)
                && *shown.get_or_insert(order) != order
            {
                return Self(None);
            }
        }
        Self(shown)
    }

    pub(crate) fn read(&self, text: &str) -> Reading {
        match (reading(text), self.0) {
            (Reading::Ambiguous { day_first, .. }, Some(DateOrder::DayFirst)) => Reading::Clear(day_first),
            (Reading::Ambiguous { month_first, .. }, Some(DateOrder::MonthFirst)) => {
                Reading::Clear(month_first)
            }
            (reading, _) => reading,
        }
    }
}

fn reading(text: &str) -> Reading {
    let text = without_time(text);
    let words = text
        .split(|it: char| !it.is_alphanumeric())
        .filter(|word| !word.is_empty());
    let words = Vec::from_iter(words.take(5).map(without_ordinal));
    if !words.is_empty() && words.iter().all(|word| word.bytes().all(|byte| byte == b'0')) {
        return Reading::NoDate;
    }

    let date = match *words.as_slice() {
        [digits] if text.starts_with("--") => split_digits(None, digits),
        [month, day] if text.starts_with("--") => Date::new(None, month, day),
        [digits] => digits
            .split_at_checked(4)
            .and_then(|(year, rest)| split_digits(Some(year), rest)),
        [first, second] => return in_either_order(None, first, second),
        [year, month, day] if year.len() == 4 && month_named(year).is_none() => {
            Date::new(Some(year), &month_named(month).unwrap_or(month.to_owned()), day)
        }
        [first, second, year] => return in_either_order(Some(year), first, second),
        _ => None,
    };
    date.map_or(Reading::Invalid, Reading::Clear)
}

fn split_digits(year: Option<&str>, digits: &str) -> Option<Date> {
    let (month, day) = digits.split_at_checked(2).filter(|_| digits.len() == 4)?;
    Date::new(year, month, day)
}

fn in_either_order(year: Option<&str>, first: &str, second: &str) -> Reading {
    if let Some(month) = month_named(first) {
        return Date::new(year, &month, second).map_or(Reading::Invalid, Reading::Clear);
    }
    if let Some(month) = month_named(second) {
        return Date::new(year, &month, first).map_or(Reading::Invalid, Reading::Clear);
    }

    match (Date::new(year, second, first), Date::new(year, first, second)) {
        (Some(day_first), Some(month_first)) if day_first == month_first => Reading::Clear(day_first),
        (Some(day_first), Some(month_first)) => Reading::Ambiguous {
            day_first,
            month_first,
        },
        (Some(date), None) => Reading::Only(DateOrder::DayFirst, date),
        (None, Some(date)) => Reading::Only(DateOrder::MonthFirst, date),
        (None, None) => Reading::Invalid,
    }
}

/// The number of the month whose name begins with `word`, if there is exactly one.
fn month_named(word: &str) -> Option<String> {
    let word = key(word);
    let mut months = (1..)
        .zip(MONTHS)
        .filter(|(_, names)| names.split(' ').any(|name| name.starts_with(&word)));
    let (number, _): (u8, _) = months.next()?;
    (word.len() >= 3 && months.next().is_none()).then(|| number.to_string())
}

/// Strips the time of day, since a spreadsheet adds midnight to a date.
fn without_time(text: &str) -> &str {
    let Some((before, _)) = text.split_once(':') else {
        return text;
    };
    before
        .trim_end_matches(|it: char| it.is_ascii_digit())
        .trim_end_matches(['T', ' '])
}

fn without_ordinal(word: &str) -> &str {
    let digits = word.trim_end_matches(char::is_alphabetic);
    let is_ordinal = matches!(word.get(digits.len()..), Some("st" | "nd" | "rd" | "th" | "er"));
    if is_ordinal && !digits.is_empty() {
        digits
    } else {
        word
    }
}
