//! `Recurrence` of events, tasks and meeting requests, and the RRULE that means the same. MS-ASCAL §2.2.2.37
//!
//! A rule that cannot be expressed is shown as its first instance: a similar rule would show meetings that do not
//! exist.

use calendar::{Component, Frequency, Rrule, When};
use jiff::{
    civil::{Date, Time, Weekday},
    tz::TimeZone,
};

use super::{
    edit::{ItemEdit, ItemError},
    times::{compact, extended, instant, local, parse_time},
};
use crate::{
    Element, Tag,
    tags::{calendar as cal, email, email2, tasks},
};

/// The tags of `Recurrence` and its children, which differ between the code pages.
pub(super) type PatternTags = [Tag; 11];

#[rustfmt::skip]
pub(super) const OF_EVENT: PatternTags = [
    cal::Recurrence, cal::Type, cal::Interval, cal::Until, cal::Occurrences, cal::WeekOfMonth, cal::DayOfMonth,
    cal::DayOfWeek, cal::MonthOfYear, cal::CalendarType, cal::FirstDayOfWeek,
];
#[rustfmt::skip]
pub(super) const OF_TASK: PatternTags = [
    tasks::Recurrence, tasks::Type, tasks::Interval, tasks::Until, tasks::Occurrences, tasks::WeekOfMonth,
    tasks::DayOfMonth, tasks::DayOfWeek, tasks::MonthOfYear, tasks::CalendarType, tasks::FirstDayOfWeek,
];
#[rustfmt::skip]
pub(super) const OF_MAIL: PatternTags = [
    email::Recurrence, email::Type, email::Interval, email::Until, email::Occurrences, email::WeekOfMonth,
    email::DayOfMonth, email::DayOfWeek, email::MonthOfYear, email2::CalendarType, email2::FirstDayOfWeek,
];

/// `DayOfWeek` has a bit for each day, beginning with Sunday.
const EVERY_DAY: u8 = 127;
const LAST_WEEK: i16 = 5;
/// The values of `CalendarType` whose months are not the Gregorian ones.
const LUNAR: [u8; 6] = [6, 8, 14, 15, 20, 23];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PatternDays {
    Daily,
    /// Weekly: the days as a `DayOfWeek` bit set, and the first day of the week.
    Weekly(u8, Weekday),
    DayOfMonth(i16),
    /// The n-th day in the month among the days of a `DayOfWeek` bit set.
    Nth(i16, u8),
}

/// A rule that ActiveSync can express. Equal rules have equal patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecurrencePattern {
    days: PatternDays,
    /// The month of a yearly rule.
    month: Option<i16>,
    interval: u32,
    count: Option<u32>,
    /// The last day on which an instance can begin.
    until: Option<Date>,
}

impl RecurrencePattern {
    /// The pattern of an entry that begins at `start` in `zone`.
    pub(super) fn of(entry: &Component, start: &When, zone: &TimeZone) -> Option<Self> {
        // Some programs leave the rule in an exception, where it means nothing.
        let rule = entry
            .value("RRULE")
            .filter(|_| entry.get("RECURRENCE-ID").is_none());
        let rule = Rrule::parse(rule?).ok()?;
        let others = [
            &rule.by_second,
            &rule.by_minute,
            &rule.by_hour,
            &rule.by_year_day,
            &rule.by_week_no,
        ];
        let first = start.civil();
        let month = match (rule.frequency, rule.by_month.as_slice()) {
            (Frequency::Yearly, [month]) => Some(*month),
            (Frequency::Yearly, []) if rule.by_day.is_empty() && rule.by_month_day.is_empty() => {
                Some(first.month().into())
            }
            (frequency, []) if frequency != Frequency::Yearly => None,
            _ => return None,
        };
        let until = rule.until.as_ref().map(|until| match until {
            When::Utc(utc) if !start.is_date() => last_day(instant(*utc, &TimeZone::UTC), start, zone),
            When::Floating(time) => last_day(instant(*time, zone), start, zone),
            _ => until.civil().date(),
        });
        let pattern = Self {
            days: days_of(&rule, first.date())?,
            month,
            interval: rule.interval,
            count: rule.count,
            until,
        };
        let fits = rule.interval <= 999 && others.iter().all(|part| part.is_empty());
        fits.then(|| pattern.normal())
    }

    /// Normalises the pattern for comparison: the first day of the week matters only if weeks are skipped.
    fn normal(mut self) -> Self {
        if let (PatternDays::Weekly(_, first), 1) = (&mut self.days, self.interval) {
            *first = Weekday::Monday;
        }
        self
    }

    /// This pattern without its end.
    pub(super) const fn endless(self) -> Self {
        Self {
            count: None,
            until: None,
            ..self
        }
    }

    pub(super) fn show(&self, tags: &PatternTags, start: &When, zone: &TimeZone) -> Element {
        let [
            outer,
            kind,
            interval,
            until,
            count,
            week,
            day,
            weekdays,
            month,
            calendar,
            first_day,
        ] = *tags;
        let yearly = if self.month.is_some() { 3 } else { 0 };
        let (number, days) = match self.days {
            PatternDays::Daily => (0, vec![]),
            PatternDays::Weekly(days, _) => (1, vec![weekdays.text(days)]),
            PatternDays::DayOfMonth(number) => (2 + yearly, vec![day.text(number)]),
            PatternDays::Nth(number, days) => (3 + yearly, vec![week.text(number), weekdays.text(days)]),
        };
        let format = if outer == tasks::Recurrence {
            extended
        } else {
            compact
        };
        let last = self
            .until
            .map(|day| instant(day.to_datetime(start.civil().time()), zone));
        let mut element = outer.with([
            Some(kind.text(number)),
            Some(interval.text(self.interval)),
            last.map(|last| until.text(format(last))),
            self.count.map(|number| count.text(number)),
        ]);
        element.extend(days);
        element.extend(self.month.map(|number| month.text(number)));
        element.extend(match self.days {
            PatternDays::Daily => None,
            PatternDays::Weekly(_, first) => Some(first_day.text(first.to_sunday_zero_offset())),
            _ => Some(calendar.text(1)),
        });
        element
    }

    /// Parses a client's `Recurrence`. Missing values are taken from the start date, and the first day of the week from `old`.
    fn parse(
        element: &Element,
        tags: &PatternTags,
        start: &When,
        zone: &TimeZone,
        old: Option<Self>,
    ) -> Option<Self> {
        let [
            _,
            kind,
            interval,
            until,
            count,
            week,
            day,
            weekdays,
            month,
            calendar,
            first_day,
        ] = *tags;
        let begin = start.civil();
        let within = |tag, default: i16, most| {
            Some(element.number(tag).unwrap_or(default)).filter(|n| (1..=most).contains(n))
        };
        let mask = || within(weekdays, bit(begin.weekday()).into(), EVERY_DAY.into()).map(|mask| mask as u8);
        let first = match (element.number(first_day), old.map(|old| old.days)) {
            (Some(number), _) => Weekday::from_sunday_zero_offset(number).ok()?,
            (None, Some(PatternDays::Weekly(_, first))) => first,
            (None, _) => Weekday::Sunday,
        };
        let kind: u8 = element.number(kind)?;
        let days = match kind {
            0 if element.number(weekdays).unwrap_or(0_u8) == 0 => PatternDays::Daily,
            0 | 1 => PatternDays::Weekly(mask()?, first),
            _ if element
                .number(calendar)
                .is_some_and(|calendar| LUNAR.contains(&calendar)) =>
            {
                return None;
            }
            2 | 5 => PatternDays::DayOfMonth(within(day, begin.day().into(), 31)?),
            3 | 6 => PatternDays::Nth(within(week, 0, LAST_WEEK)?, mask()?),
            _ => return None,
        };
        let count = element.number(count).filter(|count| *count > 0);
        let until = match element
            .text_of(until)
            .filter(|text| !text.is_empty() && count.is_none())
        {
            Some(text) => Some(named_day(parse_time(text)?, start, zone)),
            None => None,
        };
        let pattern = Self {
            days,
            month: if kind >= 5 {
                Some(within(month, begin.month().into(), 12)?)
            } else {
                None
            },
            interval: element.number(interval).unwrap_or(1).clamp(1, 999),
            count,
            until,
        };
        Some(pattern.normal())
    }

    fn rule(&self, start: &When, zone: &TimeZone) -> Rrule {
        let each = |mask: u8, place: i16| {
            let days = Weekday::Monday.cycle_forward().take(7);
            days.filter(|day| mask & bit(*day) != 0)
                .map(|day| (place, day))
                .collect()
        };
        let mut rule = Rrule::new(if self.month.is_some() {
            Frequency::Yearly
        } else {
            Frequency::Monthly
        });
        match self.days {
            PatternDays::Daily => rule.frequency = Frequency::Daily,
            PatternDays::Weekly(mask, first) => {
                (rule.frequency, rule.by_day, rule.week_start) = (Frequency::Weekly, each(mask, 0), first);
            }
            PatternDays::DayOfMonth(day) => rule.by_month_day = vec![day],
            PatternDays::Nth(week, mask) => {
                let place = if week == LAST_WEEK { -1 } else { week };
                match mask {
                    EVERY_DAY => rule.by_month_day = vec![place],
                    _ if mask.is_power_of_two() => rule.by_day = each(mask, place),
                    _ => (rule.by_day, rule.by_set_pos) = (each(mask, 0), vec![place]),
                }
            }
        }
        (rule.interval, rule.count, rule.by_month) = (self.interval, self.count, Vec::from_iter(self.month));
        // UNTIL has the form of DTSTART, but UTC instead of a zone. RFC 5545 §3.3.10
        rule.until = self
            .until
            .map(|day| day.to_datetime(start.civil().time()))
            .map(|last| match start {
                When::Zoned(..) => When::utc(instant(last, zone)),
                _ => start.with_civil(last),
            });
        rule
    }

    /// Sets the entry's RRULE from the client's pattern, and returns the pattern. `old` is the pattern that the client was shown. A
    /// rule that ActiveSync cannot express stays until the client sends a rule of its own.
    pub(super) fn change(
        entry: &mut Component,
        edit: &ItemEdit,
        tags: &PatternTags,
        (start, zone): (&When, &TimeZone),
        old: Option<Self>,
    ) -> Result<Option<Self>, ItemError> {
        let [outer, ..] = *tags;
        let new = match edit.value(outer) {
            _ if !edit.is_changed(outer) => old,
            Some(element) => {
                Some(Self::parse(element, tags, start, zone, old).ok_or(ItemError::Invalid(outer))?)
            }
            None => None,
        };
        let (stored, shown) = (
            entry.value("RRULE").and_then(|rule| Rrule::parse(rule).ok()),
            Self::of(entry, start, zone),
        );
        let until = stored.as_ref().and_then(|rule| rule.until.as_ref());
        let is_other_form = until.is_some_and(|until| until.is_date() != start.is_date());
        match new {
            Some(new)
                if shown != Some(new)
                    || (is_other_form && edit.changed_number(cal::AllDayEvent, 0).is_some()) =>
            {
                let mut rule = new.rule(start, zone);
                // If only the end has changed, keep the days of the stored rule, which may say more than the pattern.
                if let Some(stored) = stored.filter(|_| shown.map(Self::endless) == Some(new.endless())) {
                    rule = Rrule {
                        count: rule.count,
                        until: rule.until,
                        ..stored
                    };
                }
                entry.set_value("RRULE", rule.to_string());
            }
            None if old.is_some() => ["RRULE", "RDATE", "EXDATE"]
                .into_iter()
                .for_each(|name| entry.remove(name)),
            _ => {}
        }
        Ok(new)
    }
}

fn bit(day: Weekday) -> u8 {
    1 << day.to_sunday_zero_offset()
}

fn days_of(rule: &Rrule, first: Date) -> Option<PatternDays> {
    let mask = rule.by_day.iter().fold(0, |mask, (_, day)| mask | bit(*day));
    let is_plain = rule.by_day.iter().all(|(place, _)| *place == 0);
    let nth = |place: i16, mask| match place {
        -1 => Some(PatternDays::Nth(LAST_WEEK, mask)),
        1..LAST_WEEK => Some(PatternDays::Nth(place, mask)),
        _ => None,
    };
    let weekly = |mask| Some(PatternDays::Weekly(mask, rule.week_start));
    let parts = (
        rule.by_day.as_slice(),
        rule.by_month_day.as_slice(),
        rule.by_set_pos.as_slice(),
    );
    match (rule.frequency, parts) {
        (Frequency::Daily, ([], [], [])) => Some(PatternDays::Daily),
        (Frequency::Weekly, ([], [], [])) => weekly(bit(first.weekday())),
        (Frequency::Weekly, (_, [], [])) if is_plain => weekly(mask),
        (Frequency::Daily | Frequency::Monthly, ([_, ..], [], [])) if is_plain && rule.interval == 1 => {
            weekly(mask)
        }
        (Frequency::Monthly | Frequency::Yearly, parts) => match parts {
            ([], [], []) => Some(PatternDays::DayOfMonth(first.day().into())),
            ([], [day @ 1..=31], []) => Some(PatternDays::DayOfMonth(*day)),
            // Exchange's form of "this day, or the last of a shorter month".
            ([], [28, .., day @ 29..=31], [-1]) => Some(PatternDays::DayOfMonth(*day)),
            ([], [-1], []) => nth(-1, EVERY_DAY),
            ([(place, _)], [], []) => nth(*place, mask),
            ([_, ..], [], [place]) if is_plain => nth(*place, mask),
            _ => None,
        },
        _ => None,
    }
}

/// The last day on which an instance begins no later than `until`.
fn last_day(until: i64, start: &When, zone: &TimeZone) -> Date {
    let until = local(until, zone);
    match until.time() < start.civil().time() {
        true => until.date().yesterday().unwrap_or(Date::MIN),
        false => until.date(),
    }
}

/// The day that a client's `Until` means: some send the start of the last instance, others midnight at the beginning of its
/// day, in their zone or in UTC.
fn named_day(until: i64, start: &When, zone: &TimeZone) -> Date {
    match (local(until, zone), local(until, &TimeZone::UTC)) {
        (here, _) if [start.civil().time(), Time::MIN].contains(&here.time()) => here.date(),
        (_, utc) if utc.time() == Time::MIN => utc.date(),
        _ => last_day(until, start, zone),
    }
}
