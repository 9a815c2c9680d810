//! Finds the reminders of a calendar that are due, and when the next one is.

use std::cmp::Reverse;

use calendar::{
    Alarm, Budget, Component, Instance, TimeRange, When, Zones,
    itip::{HourCycle, MailLocale, MailText, Participation},
    jiff::tz::TimeZone,
};
use memchr::memmem;
use serde_json::Value;
use store::{key::outbox::PREFERENCES, read::outbound::saved};

use crate::{Collection, Reader, Result, TOP, User, invitations::floating_zone, scheduling::Scheduling};

const DAY: i64 = 86_400;
/// The longest time by which a reminder precedes its event, in seconds. An earlier alarm is postponed to this point.
const MAX_LEAD: i64 = 31 * DAY;
/// A missed reminder is still due until this many seconds after the start of its event, but for at most a day.
const GRACE: i64 = 300;
/// The budget for expanding the recurrences of one calendar, as a multiple of the budget for a single event.
const BUDGET_OBJECTS: usize = 8;
/// The most reminders that are due at once. If there are more, the latest ones are kept.
const MAX_DUE: usize = 200;
/// The most reminders of one recurring event that are due at once.
const MAX_DUE_OF_SERIES: usize = 4;
/// A series with more instances in a day has no reminders. Its organizer could otherwise use up an attendee's limit of reminders.
const MAX_DAILY_INSTANCES: usize = 48;

/// When a reminder is sent by mail, if its alarm does not itself ask for mail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReminderMail {
    /// Reminders are not sent by mail.
    #[default]
    Never,
    /// A reminder is sent by mail if no push service has accepted it.
    Fallback,
    /// Every reminder is sent by mail.
    Always,
}

/// What a user has chosen in the app.
#[non_exhaustive]
pub struct ReminderChoices {
    /// The default reminder, in minutes before the start of an event.
    pub default_reminder: Option<u32>,
    /// Whether reminders come by mail.
    pub mail: ReminderMail,
    /// The time zone for all-day events and floating times.
    pub zone: Option<TimeZone>,
    /// The language, clock and zone of reminder mail.
    locale: MailLocale,
    snoozes: Vec<Snooze>,
}

/// A reminder that the user wants to get again. Its event is not changed for that: a series would need an exception.
struct Snooze {
    uid: String,
    /// The start of the instance. If the event is moved, it reminds by its own alarms again.
    start: i64,
    /// When the snoozed reminder is due again, in Unix seconds.
    until: i64,
}

impl Snooze {
    /// Reads an entry of the preference `snoozedReminders`, whose times are in milliseconds.
    fn parse(entry: &Value) -> Option<Self> {
        Some(Self {
            uid: entry.get("uid")?.as_str()?.to_owned(),
            start: entry.get("start")?.as_i64()? / 1000,
            until: entry.get("until")?.as_i64()? / 1000,
        })
    }

    fn is_of(&self, instance: &Instance<'_>) -> bool {
        self.start == instance.start && instance.component.uid().is_some_and(|uid| uid == self.uid)
    }
}

/// A reminder whose time has come.
#[non_exhaustive]
pub struct DueReminder {
    /// The UID of its event.
    pub uid: String,
    /// The title of the instance, at most 200 characters.
    pub title: String,
    /// The start of the instance, in Unix seconds.
    pub start: i64,
    /// The start of the instance as the event states it: a date, or a time with or without a zone.
    pub start_when: When,
    /// When the reminder became due, less than a day ago.
    pub at: i64,
    /// Whether its alarm asks for mail.
    pub is_mail: bool,
    /// The text of the reminder mail.
    pub text: MailText,
    /// The tag of the language of `text`.
    pub language: &'static str,
}

/// The reminders of a calendar.
#[derive(Default)]
#[non_exhaustive]
pub struct Reminders {
    /// The reminders that are due, including those that were sent already.
    pub due: Vec<DueReminder>,
    /// When to check the calendar for due reminders again, in Unix seconds.
    pub next: Option<i64>,
}

impl Reader<'_> {
    /// Reads the user's reminder preferences. Values that the app has not written count as absent.
    pub fn reminder_choices(&self) -> Result<ReminderChoices> {
        let stored = saved(self.view, &PREFERENCES, self.tenant, &self.account.to_string())?;
        let all: Value = stored
            .and_then(|json| serde_json::from_str(&json.0).ok())
            .unwrap_or_default();
        let zone = all
            .get("timeZone")
            .and_then(Value::as_str)
            .and_then(calendar::named_zone);
        let snoozed = all.get("snoozedReminders").and_then(Value::as_object);
        let snoozes = snoozed
            .into_iter()
            .flatten()
            .filter_map(|(_, entry)| Snooze::parse(entry));

        Ok(ReminderChoices {
            snoozes: snoozes.collect(),
            default_reminder: all
                .get("defaultReminder")
                .and_then(|minutes| u16::try_from(minutes.as_u64()?).ok())
                .map(u32::from),
            mail: match all.get("reminderMail").and_then(Value::as_str) {
                Some("always") => ReminderMail::Always,
                Some("fallback") => ReminderMail::Fallback,
                _ => ReminderMail::Never,
            },
            locale: mail_locale(&all, zone.clone()),
            zone,
        })
    }
}

/// The user's choices in the app, or else the locale in which the app has last shown itself.
fn mail_locale(preferences: &Value, zone: Option<TimeZone>) -> MailLocale {
    let text = |name: &str| preferences.get(name).and_then(Value::as_str);
    let mut subtags = text("shownLocale").unwrap_or_default().split('-');
    let shown_language = subtags.next().unwrap_or_default();
    // In a language tag, a script subtag has four letters, and a single letter begins the extensions. Neither is the region.
    let shown_region = subtags
        .find(|subtag| subtag.len() != 4)
        .filter(|subtag| subtag.len() > 1);

    let language = text("language").unwrap_or(shown_language);
    let mut locale = MailLocale::new(language, text("region").or(shown_region));
    match text("hourCycle") {
        Some("h12") => locale = locale.with_hour_cycle(HourCycle::Twelve),
        Some("h23") => locale = locale.with_hour_cycle(HourCycle::TwentyFour),
        _ => {}
    }
    match zone {
        Some(zone) => locale.with_zone(zone),
        None => locale,
    }
}

impl User {
    /// The reminders in one of the user's calendars. Cancelled and declined events have none. Blocks.
    pub fn reminders(
        &self,
        reader: &Reader<'_>,
        collection: &Collection,
        choices: &ReminderChoices,
    ) -> Result<Reminders> {
        let now = reader.now.as_secs().cast_signed();
        let range = TimeRange {
            start: now - DAY,
            end: now + MAX_LEAD + DAY,
        };
        let zone = choices.zone.clone().unwrap_or_else(|| floating_zone(collection));
        let scheduling = Scheduling::new(self, self.account);
        let mut budget = Budget::of_objects(BUDGET_OBJECTS);

        let mut found = Reminders::default();
        for item in reader.items(collection, TOP)? {
            let item = item?;
            if item
                .outline
                .as_ref()
                .is_none_or(|outline| outline.component != "VEVENT" || outline.end < range.start)
            {
                continue;
            }
            found.come_again(now + DAY);
            if !item.may_overlap(range.start, range.end) {
                continue;
            }
            let data = reader.data(collection, &item)?;
            if memmem::find(&data.to_ascii_uppercase(), b"VALARM").is_none() {
                continue;
            }

            // An event that cannot be read or expanded must not silence the others.
            let Ok(mut event) = Component::parse(&data) else {
                continue;
            };
            event.entries_mut().for_each(|entry| reduce(entry, &scheduling));
            let zones = Zones::of(&event).with_floating(zone.clone());
            let instances = budget
                .share(|budget| calendar::instances(&event, &zones, range, budget))
                .unwrap_or_default();
            if !is_too_dense(&instances) {
                found.add_series(&instances, &zones, choices, now);
            }
        }
        Ok(found)
    }
}

/// Removes the alarms of an entry that the owner does not attend, and the attendees, which would be read for each instance.
fn reduce(entry: &mut Component, owner: &Scheduling<'_>) {
    let has_declined = entry.all("ATTENDEE").any(|attendee| {
        Participation::of(attendee) == Participation::Declined
            && attendee.address().is_some_and(|address| owner.owns(&address))
    });
    if has_declined || entry.is("STATUS", "CANCELLED") {
        entry.components.clear();
    }
    entry.remove("ATTENDEE");
}

fn is_too_dense(instances: &[Instance<'_>]) -> bool {
    let mut starts = Vec::from_iter(instances.iter().map(|instance| instance.start));
    starts.sort_unstable();
    let later = starts.iter().skip(MAX_DAILY_INSTANCES);
    starts.iter().zip(later).any(|(first, last)| last - first < DAY)
}

impl Reminders {
    fn come_again(&mut self, time: i64) {
        self.next = Some(self.next.map_or(time, |next| next.min(time)));
    }

    fn add_series(&mut self, instances: &[Instance<'_>], zones: &Zones, choices: &ReminderChoices, now: i64) {
        let mut due = Vec::new();
        for instance in instances {
            let mut alarms = instance.alarms(zones);
            // An instance that was cancelled or declined meanwhile has no alarms, and its snoozed reminder stays away.
            if let Some(mut again) = alarms.first().copied()
                && let Some(snooze) = choices.snoozes.iter().find(|snooze| snooze.is_of(instance))
            {
                again.at = snooze.until;
                again.is_mail = false;
                alarms.push(again);
            }

            for alarm in &mut alarms {
                alarm.at = alarm.at.max(instance.start - MAX_LEAD);
                if alarm.at > now {
                    self.come_again(alarm.at);
                }
            }
            alarms.retain(|alarm| {
                (alarm.at..alarm.at + DAY).contains(&now) && now < alarm.at.max(instance.start) + GRACE
            });

            // If several alarms have passed, as when an event is added shortly before its start, the last of each kind is enough.
            alarms.sort_by_key(|alarm| (alarm.is_mail, Reverse(alarm.at)));
            alarms.dedup_by_key(|alarm| alarm.is_mail);
            due.extend(alarms.into_iter().map(|alarm| (instance, alarm)));
        }

        due.sort_by_key(|(_, alarm)| Reverse(alarm.at));
        for (instance, alarm) in due.into_iter().take(MAX_DUE_OF_SERIES) {
            self.add(instance, alarm, zones, &choices.locale);
        }
    }

    fn add(&mut self, instance: &Instance<'_>, alarm: Alarm, zones: &Zones, locale: &MailLocale) {
        let position = self.due.partition_point(|other| other.at >= alarm.at);
        if position == MAX_DUE {
            return;
        }

        let reminder = DueReminder {
            uid: instance.component.uid().unwrap_or_default(),
            title: format!("{:.200}", instance.component.text("SUMMARY").unwrap_or_default()),
            start: instance.start,
            start_when: instance.start_when.clone(),
            at: alarm.at,
            is_mail: alarm.is_mail,
            text: MailText::reminder_in(locale, instance, zones),
            language: locale.language(),
        };
        self.due.insert(position, reminder);
        self.due.truncate(MAX_DUE);
    }
}
