//! The local times that a rule generates (RFC 5545 §3.3.10).
//!
//! The candidates of a period are its matching days (or its one hour, minute or second), each at the same offsets.
//! So BYSETPOS is arithmetic. Periods before the wanted range are skipped unless COUNT needs them.
//!
//! Work is counted in steps, not timed, so that every node accepts or refuses an object alike. Where python-dateutil
//! differs from the RFC, the RFC counts.

use jiff::civil::{Date, Weekday};

use crate::Frequency::{Daily, Hourly, Minutely, Monthly, Secondly, Weekly, Yearly};
use crate::time::{DAY, FIRST_TIME, LAST_TIME, to_civil, to_local};
use crate::{Budget, Result, Rrule, TimeRange, When};

const WEEK: i64 = 7 * DAY;

/// A rule together with its start.
pub(crate) struct Recurrence {
    /// The rule, with its lists sorted, and with the parts that it leaves open filled in from the start.
    rule: Rrule,
    /// BYDAY, as sorted pairs of the ordinal and the number of the weekday.
    days: Vec<(i16, i8)>,
    /// The times of the instances, as sorted seconds after the beginning of a day or of a shorter period.
    offsets: Vec<i64>,
    start: i64,
    /// The last local time that UNTIL allows.
    last: i64,
}

impl Recurrence {
    /// Prepares a rule for expansion. `to_wall_clock` gives the local time of an instant, for an UNTIL in UTC.
    pub(crate) fn new(
        mut rule: Rrule,
        start: &When,
        to_wall_clock: impl Fn(i64) -> i64,
        budget: &mut Budget,
    ) -> Result<Self> {
        complete(&mut rule, start);
        let mut days: Vec<_> = rule.by_day.iter().map(|(nth, day)| (*nth, *day as i8)).collect();
        days.sort_unstable();
        let mut offsets = vec![0];
        let parts = [
            (Hourly, 3600, &rule.by_hour),
            (Minutely, 60, &rule.by_minute),
            (Secondly, 1, &rule.by_second),
        ];
        for (_, unit, values) in parts.into_iter().filter(|part| rule.frequency > part.0) {
            // Leap seconds do not exist here.
            let values = values
                .iter()
                .filter(|value| **value < 60)
                .map(|value| i64::from(*value) * unit);
            offsets = offsets
                .iter()
                .flat_map(|offset| values.clone().map(move |value| offset + value))
                .collect();
        }
        budget.spend(20 + offsets.len())?;
        let last = match &rule.until {
            None => LAST_TIME,
            Some(until @ When::Date(_)) => until.local() + DAY - 1,
            Some(until @ When::Utc(_)) if start.tzid().is_some() => to_wall_clock(until.local()),
            Some(until) => until.local(),
        };
        Ok(Self {
            rule,
            days,
            offsets,
            start: start.local(),
            last,
        })
    }

    /// An upper bound for the number of instances on one day.
    pub(crate) fn most_per_day(&self) -> usize {
        let step = self.unit() * i64::from(self.rule.interval);
        self.offsets.len() * ((DAY + step - 1) / step) as usize
    }

    /// An upper bound for the local time of the last instance. `None` if the rule has no end, or one that takes too long to find.
    pub(crate) fn last(&self, budget: &mut Budget) -> Option<i64> {
        if self.rule.count.is_none() {
            return self.rule.until.as_ref().map(|_| self.last);
        }
        let mut last = self.start;
        let found = self.any(TimeRange::ALL, budget, &mut |local, _| {
            last = local;
            Ok(false)
        });
        found.ok().map(|_| last)
    }

    /// Visits the local times in a range in order, until `visit` returns true. The start itself is left out: it
    /// is always the first instance, and counts as such.
    pub(crate) fn any(
        &self,
        range: TimeRange,
        budget: &mut Budget,
        visit: &mut dyn FnMut(i64, &mut Budget) -> Result<bool>,
    ) -> Result<bool> {
        let from = range.start.clamp(self.start + 1, LAST_TIME + 1);
        let last = self.last.min(range.end.saturating_sub(1)).min(LAST_TIME);
        let mut left = self.rule.count.map_or(i64::MAX, |count| i64::from(count) - 1);
        let (first_period, interval) = (self.period_of(self.start), i64::from(self.rule.interval));
        let period_from = |local| {
            let periods = self.period_of(local) - first_period;
            first_period + (periods + interval - 1) / interval * interval
        };
        let mut period = if self.rule.count.is_some() {
            first_period
        } else {
            period_from(from)
        };
        let mut bases = Vec::new();
        while left > 0 && from <= last && self.beginning(period) <= last {
            bases.clear();
            let next = self.fill(period, &mut bases, budget)?;
            period = period_from(next).max(period + interval);
            budget.spend(self.rule.by_set_pos.len())?;
            for local in self.candidates(&bases) {
                budget.spend(1)?;
                if local > last || left == 0 {
                    return Ok(false);
                }
                left -= i64::from(local > self.start);
                if local >= from && visit(local, budget)? {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// The seconds in a period, or in a day if the period is longer.
    fn unit(&self) -> i64 {
        match self.rule.frequency {
            Secondly => 1,
            Minutely => 60,
            Hourly => 3600,
            _ => DAY,
        }
    }

    /// The number of the period that contains a local time. With BYWEEKNO, a year consists of whole weeks.
    fn period_of(&self, local: i64) -> i64 {
        match self.rule.frequency {
            Yearly if !self.rule.by_week_no.is_empty() => self.week_year(local),
            Yearly => to_civil(local).year().into(),
            Monthly => {
                let time = to_civil(local);
                i64::from(time.year()) * 12 + i64::from(time.month()) - 1
            }
            Weekly => (local - self.first_week()).div_euclid(WEEK),
            _ => local.div_euclid(self.unit()),
        }
    }

    fn beginning(&self, period: i64) -> i64 {
        match self.rule.frequency {
            Yearly if !self.rule.by_week_no.is_empty() => self.week_one(period),
            Yearly => month_beginning(period * 12),
            Monthly => month_beginning(period),
            Weekly => period * WEEK + self.first_week(),
            _ => period * self.unit(),
        }
    }

    /// The beginning of the first week in 1970, which began on a Thursday.
    fn first_week(&self) -> i64 {
        i64::from(self.rule.week_start.since(Weekday::Thursday)) * DAY
    }

    fn week_beginning(&self, local: i64) -> i64 {
        local - (local - self.first_week()).rem_euclid(WEEK)
    }

    /// The beginning of week 1 of a year. The first week of a year is the one with 4 January.
    fn week_one(&self, year: i64) -> i64 {
        self.week_beginning(month_beginning(year * 12) + 3 * DAY)
    }

    fn week_year(&self, local: i64) -> i64 {
        to_civil(self.week_beginning(local) + 3 * DAY).year().into()
    }

    /// Appends to `bases` the days of a recurrence period that the rule allows, or the period's own start if the period is shorter than
    /// a day. Returns the local time at which the search continues: no other period has a match before it.
    fn fill(&self, period: i64, bases: &mut Vec<i64>, budget: &mut Budget) -> Result<i64> {
        let (mut local, end) = (
            self.beginning(period),
            self.beginning(period + 1).min(LAST_TIME + 1),
        );
        while local < end {
            budget.spend(1)?;
            local = self.skip(local).unwrap_or_else(|| {
                bases.push(local);
                local + self.unit()
            });
        }
        Ok(local)
    }

    /// Tests a local time against the rule's BYMONTH, BYDAY and other BY parts. Returns `None` if they allow it, and otherwise the next
    /// time that they may allow.
    fn skip(&self, local: i64) -> Option<i64> {
        let (rule, time) = (&self.rule, to_civil(local));
        let midnight = local - local.rem_euclid(DAY);
        if !allows(&rule.by_month, time.month().into(), 12) {
            return Some(midnight + i64::from(time.days_in_month() - time.day() + 1) * DAY);
        }
        if local < FIRST_TIME || !self.allows_day(time.date(), midnight) {
            return Some(midnight + DAY);
        }
        let parts = [
            (Hourly, 3600, 24, &rule.by_hour, time.hour()),
            (Minutely, 60, 60, &rule.by_minute, time.minute()),
            (Secondly, 1, 60, &rule.by_second, time.second()),
        ];
        parts
            .into_iter()
            .find_map(|(frequency, unit, count, values, value)| {
                if rule.frequency > frequency || values.is_empty() {
                    return None;
                }
                let next = values.get(values.partition_point(|allowed| *allowed < value.into()));
                let ahead = i64::from(next.unwrap_or(&count) - i16::from(value));
                (ahead > 0).then(|| local - local.rem_euclid(unit) + ahead * unit)
            })
    }

    fn allows_day(&self, date: Date, midnight: i64) -> bool {
        let rule = &self.rule;
        let in_month = (i16::from(date.day()), i16::from(date.days_in_month()));
        let in_year = || (date.day_of_year(), date.days_in_year());
        let allows_weekday = || {
            let by_year = rule.frequency == Yearly && rule.by_month.is_empty();
            let (day, days) = if by_year { in_year() } else { in_month };
            let ordinals = [0, (day + 6) / 7, -((days - day) / 7 + 1)];
            ordinals
                .iter()
                .any(|nth| self.days.binary_search(&(*nth, date.weekday() as i8)).is_ok())
        };
        let allows_week = || {
            let year = self.week_year(midnight);
            let weeks = |local| ((local - self.week_one(year)) / WEEK) as i16;
            allows(
                &rule.by_week_no,
                weeks(midnight) + 1,
                weeks(self.week_one(year + 1)),
            )
        };
        allows(&rule.by_month_day, in_month.0, in_month.1)
            && (self.days.is_empty() || allows_weekday())
            && (rule.by_year_day.is_empty() || allows(&rule.by_year_day, in_year().0, in_year().1))
            && (rule.by_week_no.is_empty() || allows_week())
    }

    /// The candidate times of a period: each base time plus each offset, or only those that BYSETPOS selects.
    fn candidates(&self, bases: &[i64]) -> impl Iterator<Item = i64> {
        let (positions, width) = (&self.rule.by_set_pos, self.offsets.len());
        let count = bases.len() * width;
        let index = |position: &i16| match usize::try_from(*position) {
            Ok(position) => position.checked_sub(1).filter(|index| *index < count),
            Err(_) => count.checked_sub(position.unsigned_abs().into()),
        };
        let mut selected: Vec<_> = positions.iter().filter_map(index).collect();
        selected.sort_unstable();
        selected.dedup();
        let indexes = (0..if positions.is_empty() { count } else { 0 }).chain(selected);
        indexes.filter_map(move |index| Some(bases.get(index / width)? + self.offsets.get(index % width)?))
    }
}

/// Fills in the parts that the rule leaves open from its start, and sorts its lists.
fn complete(rule: &mut Rrule, start: &When) {
    let time = start.civil();
    if rule.by_day.is_empty() && rule.by_month_day.is_empty() && rule.by_year_day.is_empty() {
        if rule.frequency == Weekly || !rule.by_week_no.is_empty() {
            rule.by_day.push((0, time.weekday()));
        } else if rule.frequency >= Monthly {
            rule.by_month_day.push(time.day().into());
            if rule.frequency == Yearly && rule.by_month.is_empty() {
                rule.by_month.push(time.month().into());
            }
        }
    }
    if rule.frequency < Monthly {
        rule.by_day.iter_mut().for_each(|day| day.0 = 0);
    }
    let parts = [
        (Daily, &mut rule.by_hour, time.hour()),
        (Hourly, &mut rule.by_minute, time.minute()),
        (Minutely, &mut rule.by_second, time.second()),
    ];
    for (frequency, values, value) in parts {
        if start.is_date() || (values.is_empty() && rule.frequency >= frequency) {
            *values = vec![value.into()];
        }
    }
    let Rrule {
        by_second,
        by_minute,
        by_hour,
        by_month_day,
        by_year_day,
        by_week_no,
        by_month,
        ..
    } = rule;
    for values in [
        by_second,
        by_minute,
        by_hour,
        by_month_day,
        by_year_day,
        by_week_no,
        by_month,
    ] {
        values.sort_unstable();
        values.dedup();
    }
}

/// Whether a sorted BY list of a rule allows position `nth` out of `count`, such as day 30 of 31. Negative values count from the end,
/// and an empty list allows everything.
fn allows(values: &[i16], nth: i16, count: i16) -> bool {
    values.is_empty()
        || values.binary_search(&nth).is_ok()
        || values.binary_search(&(nth - count - 1)).is_ok()
}

/// The local time at which a month since the year 0 begins; after the year 9999, some later time.
fn month_beginning(month: i64) -> i64 {
    let year = i16::try_from(month.div_euclid(12)).unwrap_or(i16::MAX);
    Date::new(year, month.rem_euclid(12) as i8 + 1, 1)
        .map_or(LAST_TIME + 1 + WEEK, |date| to_local(date.into()))
}
