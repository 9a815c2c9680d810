//! Subject and text of a reminder by mail, in the language and the time zone of its reader.

mod languages;

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

use self::languages::{ENGLISH, LANGUAGES, Language, MONTH_FIRST_REGIONS, TWELVE_HOUR_REGIONS};
use super::text::{MAX_PARAGRAPH, MailText, line};
use crate::{Instance, When, Zones};

/// How the hours of a day are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HourCycle {
    /// A clock with twelve hours: 3:05 PM.
    Twelve,
    /// A clock with 24 hours: 15:05.
    TwentyFour,
}

/// How a person reads dates and times. The default is English with 24 hours, in the zone of each event.
#[derive(Clone)]
pub struct MailLocale {
    language: &'static Language,
    date_pattern: &'static str,
    hour_cycle: HourCycle,
    zone: Option<TimeZone>,
}

impl Default for MailLocale {
    fn default() -> Self {
        Self {
            language: &ENGLISH,
            date_pattern: ENGLISH.date,
            hour_cycle: HourCycle::TwentyFour,
            zone: None,
        }
    }
}

impl MailLocale {
    /// Takes subtags of BCP 47, such as `de` and `AT`. A language that the app does not have gives the default.
    pub fn new(language: &str, region: Option<&str>) -> Self {
        let Some(language) = LANGUAGES.into_iter().find(|known| known.tag == language) else {
            return Self::default();
        };
        let region = region.unwrap_or(language.usual_region);
        let is_among = |regions: &str| regions.split(' ').any(|known| known == region);

        let mut locale = Self {
            language,
            date_pattern: language.date,
            ..Self::default()
        };
        // Canada has two clocks: twelve hours in English, and 24 in French.
        let is_french_canadian = language.tag == "fr" && region == "CA";
        if is_among(TWELVE_HOUR_REGIONS) && !is_french_canadian {
            locale.hour_cycle = HourCycle::Twelve;
        }
        if language.tag == ENGLISH.tag && is_among(MONTH_FIRST_REGIONS) {
            locale.date_pattern = "{weekday}, {month} {day}, {year}";
        }
        locale
    }

    /// Overrides the region's choice of a clock with 12 or 24 hours.
    pub fn with_hour_cycle(self, hour_cycle: HourCycle) -> Self {
        Self { hour_cycle, ..self }
    }

    /// Shows times in this zone. Whole days and floating times are the same in every zone.
    pub fn with_zone(self, zone: TimeZone) -> Self {
        Self {
            zone: Some(zone),
            ..self
        }
    }

    /// The tag of the language, for Content-Language.
    pub fn language(&self) -> &'static str {
        self.language.tag
    }

    /// Formats the time of an instance, such as "Monday, 4 January 2027, 10:00 – 11:00 (Europe/Berlin)".
    fn period(&self, instance: &Instance<'_>, zones: &Zones) -> String {
        let start = &instance.start_when;
        let own_zone = zones.fixed_zone(start);
        let zone = match (&own_zone, &self.zone) {
            (Some(_), Some(readers)) => readers.clone(),
            _ => zones.zone(start),
        };
        let civil = |instant| {
            let timestamp = Timestamp::from_second(instant);
            timestamp.map_or(start.civil(), |timestamp| zone.to_datetime(timestamp))
        };
        let first = civil(instance.start);

        if start.is_date() {
            // The end of whole days is exclusive.
            let last = civil((instance.end - 1).max(instance.start));
            let mut text = self.date(first);
            if last.date() != first.date() {
                text += &format!(" – {}", self.date(last));
            }
            return format!("{text} ({})", self.language.all_day);
        }

        let last = civil(instance.end);
        let mut text = self.date_and_time(first);
        if last.date() != first.date() {
            text += &format!(" – {}", self.date_and_time(last));
        } else if instance.end != instance.start {
            text += &format!(" – {}", self.time(last));
        }
        let zone_name = match start {
            When::Utc(_) if self.zone.is_none() => Some("UTC"),
            _ => zone.iana_name().or(start.tzid()),
        };
        if let Some(name) = zone_name.filter(|_| own_zone.is_some()) {
            text += &format!(" ({})", line(name));
        }
        text
    }

    fn date_and_time(&self, time: DateTime) -> String {
        [&self.date(time), self.language.before_time, &self.time(time)].concat()
    }

    fn date(&self, time: DateTime) -> String {
        let name = |names: &'static str, index: i8| names.split(' ').nth(index.unsigned_abs().into());
        let weekday = name(self.language.weekdays, time.weekday().to_monday_zero_offset());
        let month = name(self.language.months, time.month() - 1);
        self.date_pattern
            .replace("{weekday}", weekday.unwrap_or_default())
            .replace("{day}", &time.day().to_string())
            .replace("{month}", month.unwrap_or_default())
            .replace("{year}", &time.year().to_string())
    }

    fn time(&self, time: DateTime) -> String {
        if self.hour_cycle == HourCycle::TwentyFour {
            return time.strftime("%H:%M").to_string();
        }
        let [morning, afternoon] = self.language.day_halves;
        let pattern = if time.hour() < 12 { morning } else { afternoon };
        pattern.replace("{time}", &time.strftime("%-I:%M").to_string())
    }
}

impl MailText {
    /// The text of a reminder for an instance, in English and in the zone of the event.
    pub fn reminder(instance: &Instance<'_>, zones: &Zones) -> Self {
        Self::reminder_in(&MailLocale::default(), instance, zones)
    }

    /// The text of a reminder for an instance, in the language and time zone of `locale`.
    pub fn reminder_in(locale: &MailLocale, instance: &Instance<'_>, zones: &Zones) -> Self {
        let entry = instance.component;
        let words = locale.language;
        let title = line(entry.text("SUMMARY").as_deref().unwrap_or(words.no_title));
        let facts = [
            (words.when, Some(locale.period(instance, zones))),
            (words.location, entry.text("LOCATION").map(|place| line(&place))),
            (words.join, entry.conference()),
        ];

        let colon = words.colon;
        let mut body = format!("{title}\r\n\r\n");
        for (label, value) in facts {
            body.extend(value.map(|value| format!("{label}{colon}{value:.MAX_PARAGRAPH$}\r\n")));
        }
        Self {
            subject: format!("{}{colon}{title}", words.reminder),
            body,
        }
    }
}
