//! Times of day: `"02:00-05:00"`, in UTC.

use std::{fmt, str::FromStr};

use crate::setting::{InvalidSetting, from_str, text_setting};

const MINUTES_OF_HOUR: u16 = 60;
const MINUTES_OF_DAY: u16 = 24 * MINUTES_OF_HOUR;

/// A daily time window. It may span midnight; if both ends are the same, it covers the whole day.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    from: u16,
    until: u16,
}

text_setting!(Window: "a time of day in UTC", "\"02:00-05:00\"", from_str);

impl Window {
    pub(crate) const fn hours(from: u16, until: u16) -> Self {
        Self {
            from: from * MINUTES_OF_HOUR,
            until: until * MINUTES_OF_HOUR,
        }
    }

    /// If the Unix time `seconds` is inside the window: the day on which the window opened, in days since 1970.
    pub fn day(&self, seconds: u64) -> Option<u64> {
        let day = u64::from(MINUTES_OF_DAY);
        let since_opening = (seconds / 60).checked_sub(self.from.into())?;
        let length = match (self.until + MINUTES_OF_DAY - self.from) % MINUTES_OF_DAY {
            0 => day,
            length => length.into(),
        };
        (since_opening % day < length).then_some(since_opening / day)
    }
}

const INVALID: InvalidSetting = InvalidSetting("a time of day such as 02:00-05:00");

impl FromStr for Window {
    type Err = InvalidSetting;

    fn from_str(text: &str) -> Result<Self, InvalidSetting> {
        let minute = |time: &str| {
            let (hour, minute) = time.split_once(':')?;
            let two_digits = |part: &str| part.len() == 2 && part.bytes().all(|b| b.is_ascii_digit());
            let (hour, minute): (u16, u16) = match two_digits(hour) && two_digits(minute) {
                true => (hour.parse().ok()?, minute.parse().ok()?),
                false => return None,
            };
            (hour < 24 && minute < MINUTES_OF_HOUR).then_some(hour * MINUTES_OF_HOUR + minute)
        };
        let window = text.split_once('-').and_then(|(from, until)| {
            Some(Self {
                from: minute(from)?,
                until: minute(until)?,
            })
        });
        window.ok_or(INVALID)
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [from, until] = [self.from, self.until].map(|at| (at / MINUTES_OF_HOUR, at % MINUTES_OF_HOUR));
        write!(f, "{:02}:{:02}-{:02}:{:02}", from.0, from.1, until.0, until.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_belongs_to_the_day_on_which_it_opens() {
        const DAY: u64 = 86_400;
        for (text, seconds, day) in [
            ("02:00-05:00", 7 * DAY + 7199, None),
            ("02:00-05:00", 7 * DAY + 7200, Some(7)),
            ("02:00-05:00", 7 * DAY + 5 * 3600 - 1, Some(7)),
            ("02:00-05:00", 7 * DAY + 5 * 3600, None),
            ("23:30-01:00", 7 * DAY, Some(6)),
            ("23:30-01:00", 7 * DAY + 3600, None),
            ("23:30-01:00", 8 * DAY - 1800, Some(7)),
            ("02:00-02:00", 7 * DAY, Some(6)),
            ("02:00-02:00", 7 * DAY + 7200, Some(7)),
        ] {
            let window: Window = text.parse().unwrap();
            assert_eq!(window.to_string(), text);
            assert_eq!(window.day(seconds), day, "{text} at {seconds}");
        }
        for text in [
            "",
            "-",
            "2:00-5:00",
            "02:00",
            "02:00-24:00",
            "02:60-03:00",
            "02:00-05:00 ",
            "+2:00-05:00",
        ] {
            assert!(text.parse::<Window>().is_err(), "{text:?}");
        }
    }
}
