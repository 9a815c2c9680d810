//! The alarms of an event, as minutes before its start.

use std::collections::BTreeSet;

use calendar::{Component, Length, Property};
use operation_schema::Problem;

const MAX_REMINDERS: usize = 20;

/// How many minutes before the event's start an alarm triggers. `None` if the alarm is not set relative to the start in that way.
pub(crate) fn reminder_of(alarm: &Component) -> Option<u64> {
    let trigger = alarm
        .get("TRIGGER")
        .filter(|it| !it.has_param("RELATED", "END"))?;
    let seconds = Length::parse(trigger.value())?.total_seconds();
    (seconds <= 0).then(|| seconds.unsigned_abs() / 60)
}

/// Changes the first reminder, or removes all.
pub(crate) fn set_reminder(entry: &mut Component, minutes: Option<u16>) {
    let Some(minutes) = minutes else {
        return entry.components.retain(|alarm| reminder_of(alarm).is_none());
    };
    let trigger = Property::new(
        "TRIGGER",
        Length::from_seconds(-60 * i64::from(minutes)).to_string(),
    );
    match entry
        .components
        .iter_mut()
        .find(|alarm| reminder_of(alarm).is_some())
    {
        Some(alarm) => alarm.set(trigger),
        None => entry.components.push(Component::reminder(minutes.into())),
    }
}

pub(crate) fn parse_reminders(words: &[String]) -> Result<BTreeSet<u32>, Problem> {
    let minutes: Result<BTreeSet<u32>, _> = words
        .iter()
        .filter(|word| !matches!(word.as_str(), "" | "none"))
        .map(|word| word.parse())
        .collect();
    minutes
        .ok()
        .filter(|all| all.len() <= MAX_REMINDERS)
        .ok_or_else(|| {
            Problem::usage(format!("expected at most {MAX_REMINDERS} numbers of minutes"))
                .in_field("reminders")
        })
}

/// Replaces the reminders of an event. A reminder that stays keeps what other programs have written into it. Alarms that are not set
/// before the start are kept too.
pub(crate) fn set_reminders(entry: &mut Component, wanted: &BTreeSet<u32>) {
    entry.components.retain(|alarm| {
        reminder_of(alarm).is_none_or(|minutes| wanted.iter().any(|it| u64::from(*it) == minutes))
    });
    for &minutes in wanted {
        if !entry
            .components
            .iter()
            .any(|alarm| reminder_of(alarm) == Some(minutes.into()))
        {
            entry.components.push(Component::reminder(minutes));
        }
    }
}
