//! How an appointment repeats, with its deleted and changed instances. All times are local times of the appointment. [MS-OXOCAL]
//! §2.2.1.44

use std::io;

use calendar::{
    Frequency, Rrule,
    jiff::{
        SignedDuration,
        civil::{DateTime, Weekday, date},
    },
};

use crate::{
    bytes::{invalid, u16_at, u32_at, utf16},
    properties::decode,
};

// The types of Outlook's recurrence patterns (the field `PatternType`).
const DAY: u16 = 0;
const WEEK: u16 = 1;
const MONTH: u16 = 2;
const MONTH_NTH: u16 = 3;
const MONTH_END: u16 = 4;

const YEARLY: u16 = 0x200d;
const ENDS_ON_DATE: u32 = 0x2021;
const ENDS_AFTER_COUNT: u32 = 0x2022;
const ENDS_NEVER: [u32; 2] = [0x2023, u32::MAX];
/// The types of calendars that have Gregorian months.
const SOLAR_CALENDARS: [u16; 11] = [0, 1, 2, 3, 4, 5, 7, 9, 10, 11, 12];
/// From this version number of the writing program on, each exception in a recurrence pattern has a further block.
const WITH_HIGHLIGHTS: u32 = 0x3009;

pub(crate) struct Pattern {
    /// The recurrence rule, without UNTIL.
    pub(crate) rule: Rrule,
    /// The start of the last instance, if the rule has no COUNT.
    pub(crate) last: Option<DateTime>,
    pub(crate) start: DateTime,
    pub(crate) end: DateTime,
    /// The original starts of the deleted and of the changed instances.
    pub(crate) removed: Vec<DateTime>,
    pub(crate) exceptions: Vec<Exception>,
    /// False if a number of the rule was out of its range, so that the rule is a guess.
    pub(crate) is_regular: bool,
}

/// A changed instance. A field that is `None` has the value of the series.
#[derive(Default)]
pub(crate) struct Exception {
    pub(crate) start: DateTime,
    pub(crate) end: DateTime,
    pub(crate) original_start: DateTime,
    pub(crate) subject: Option<String>,
    pub(crate) location: Option<String>,
    pub(crate) state: Option<u32>,
    pub(crate) reminder_minutes: Option<u32>,
    pub(crate) has_reminder: Option<u32>,
    pub(crate) busy: Option<u32>,
    pub(crate) is_all_day: Option<u32>,
}

impl Pattern {
    pub(crate) fn read(bytes: &[u8], code_page: Option<i64>) -> io::Result<Self> {
        let mut input = Input {
            bytes,
            code_page,
            is_regular: true,
        };
        let mut rule = input.rule()?;
        let end_type = input.u32()?;
        let count = input.u32()?;
        rule.count = (end_type == ENDS_AFTER_COUNT).then_some(count);
        input.is_regular &=
            matches!(end_type, ENDS_ON_DATE | ENDS_AFTER_COUNT) || ENDS_NEVER.contains(&end_type);
        rule.week_start = Weekday::Sunday.wrapping_add(input.u32()?);

        let removed_days = input.days()?;
        let _changed_days = input.days()?;
        let first_day = input.time()?;
        let last_day = input.time()?;
        if rule.frequency == Frequency::Yearly {
            rule.by_month = vec![first_day.month().into()];
        }

        let _reader_version = input.u32()?;
        let version = input.u32()?;
        let start = input.minutes()?;
        let end = input.minutes()?;
        let mut exceptions = (0..input.u16()?)
            .map(|_| input.exception())
            .collect::<io::Result<Vec<_>>>()?;
        // Data of Outlook before 2003 may end here, without Unicode texts. The texts in the code page are used then.
        drop(input.unicode_texts(&mut exceptions, version));

        Ok(Self {
            rule,
            last: (end_type == ENDS_ON_DATE).then(|| last_day.saturating_add(start)),
            start: first_day.saturating_add(start),
            end: first_day.saturating_add(end),
            removed: removed_days
                .into_iter()
                .map(|day| day.saturating_add(start))
                .collect(),
            exceptions,
            is_regular: input.is_regular && start <= end,
        })
    }
}

struct Input<'b> {
    bytes: &'b [u8],
    code_page: Option<i64>,
    is_regular: bool,
}

impl<'b> Input<'b> {
    fn rule(&mut self) -> io::Result<Rrule> {
        let _versions = self.u32()?;
        let frequency = self.u16()?;
        let kind = self.u16()?;
        let calendar = self.u16()?;
        let _first_period = self.u32()?;
        let period = self.u32()?;
        let _is_sliding = self.u32()?;
        if kind > MONTH_END || (kind > WEEK && !SOLAR_CALENDARS.contains(&calendar)) {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "it repeats by a lunar calendar; add it again",
            ));
        }

        // Outlook gives the interval (`period`) in minutes for daily patterns, in weeks for weekly patterns, and otherwise in months.
        let (frequency, unit) = match kind {
            DAY => (Frequency::Daily, 24 * 60),
            WEEK => (Frequency::Weekly, 1),
            _ if frequency == YEARLY => (Frequency::Yearly, 12),
            _ => (Frequency::Monthly, 1),
        };
        self.is_regular &= period > 0 && period.is_multiple_of(unit);
        let mut rule = Rrule {
            interval: (period / unit).max(1),
            ..Rrule::new(frequency)
        };

        if matches!(kind, WEEK | MONTH_NTH) {
            let days = self.u32()?;
            rule.by_day = (0..7)
                .filter(|day| days >> day & 1 == 1)
                .map(|day| (0, Weekday::Sunday.wrapping_add(day)))
                .collect();
            self.is_regular &= !rule.by_day.is_empty();
        }
        if kind > WEEK {
            let number = self.u32()?;
            let highest = if kind == MONTH_NTH { 5 } else { 31 };
            self.is_regular &= kind == MONTH_END || (1..=highest).contains(&number);
            set_day_of_month(&mut rule, kind, number.min(31) as i16);
        }
        Ok(rule)
    }

    fn exception(&mut self) -> io::Result<Exception> {
        let mut exception = Exception {
            start: self.time()?,
            end: self.time()?,
            original_start: self.time()?,
            ..Exception::default()
        };

        // Each set bit announces an overridden field that follows.
        let changed = self.u16()?;
        for bit in (0..9).filter(|bit| changed >> bit & 1 == 1) {
            match bit {
                0 => exception.subject = Some(self.text()?),
                1 => exception.state = Some(self.u32()?),
                2 => exception.reminder_minutes = Some(self.u32()?),
                3 => exception.has_reminder = Some(self.u32()?),
                4 => exception.location = Some(self.text()?),
                5 => exception.busy = Some(self.u32()?),
                7 => exception.is_all_day = Some(self.u32()?),
                _ => _ = self.u32()?,
            }
        }
        Ok(exception)
    }

    fn unicode_texts(&mut self, exceptions: &mut [Exception], version: u32) -> io::Result<()> {
        self.skip_block()?;
        for exception in exceptions {
            if version >= WITH_HIGHLIGHTS {
                self.skip_block()?;
            }
            self.skip_block()?;
            if exception.subject.is_none() && exception.location.is_none() {
                continue;
            }

            let _times = self.take(12)?;
            for text in exception.subject.iter_mut().chain(&mut exception.location) {
                let units = usize::from(self.u16()?);
                *text = utf16(self.take(2 * units)?);
            }
            self.skip_block()?;
        }
        Ok(())
    }

    fn take(&mut self, count: usize) -> io::Result<&'b [u8]> {
        self.bytes
            .split_off(..count)
            .ok_or_else(|| invalid("its repetition is cut off"))
    }

    fn u16(&mut self) -> io::Result<u16> {
        u16_at(self.take(2)?, 0)
    }

    fn u32(&mut self) -> io::Result<u32> {
        u32_at(self.take(4)?, 0)
    }

    fn minutes(&mut self) -> io::Result<SignedDuration> {
        Ok(SignedDuration::from_mins(self.u32()?.into()))
    }

    fn time(&mut self) -> io::Result<DateTime> {
        Ok(DateTime::from(date(1601, 1, 1)).saturating_add(self.minutes()?))
    }

    fn days(&mut self) -> io::Result<Vec<DateTime>> {
        (0..self.u32()?).map(|_| self.time()).collect()
    }

    fn text(&mut self) -> io::Result<String> {
        let _length_with_nul = self.u16()?;
        let length = self.u16()?;
        Ok(decode(self.take(length.into())?, self.code_page))
    }

    fn skip_block(&mut self) -> io::Result<()> {
        let size = self.u32()?;
        self.take(size as usize).map(drop)
    }
}

fn set_day_of_month(rule: &mut Rrule, kind: u16, number: i16) {
    match (kind, number) {
        (MONTH_NTH, _) => {
            let nth = if number == 5 { -1 } else { number };
            match rule.by_day.as_mut_slice() {
                [(position, _)] => *position = nth,
                _ => rule.by_set_pos = vec![nth],
            }
        }
        (MONTH, ..=28) => rule.by_month_day = vec![number],
        // In a shorter month Outlook takes the last day, where iCalendar would have no instance.
        (MONTH, 29 | 30) => {
            rule.by_month_day = (28..=number).collect();
            rule.by_set_pos = vec![-1];
        }
        _ => rule.by_month_day = vec![-1],
    }
}
