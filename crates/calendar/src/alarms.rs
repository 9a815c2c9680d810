//! When the alarms of an event go off. RFC 5545 §3.6.6, RFC 9074

use crate::{Component, Instance, Length, Property, Zones};

/// The most alarms of one entry that are evaluated.
const MAX_ALARMS: usize = 20;

/// An alarm of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Alarm {
    /// The time at which the alarm goes off, in Unix seconds.
    pub at: i64,
    /// Whether the alarm's ACTION is EMAIL.
    pub is_mail: bool,
}

impl Instance<'_> {
    /// The alarms of this instance, without those that the user has dismissed. REPEAT is ignored.
    pub fn alarms(&self, zones: &Zones) -> Vec<Alarm> {
        let mut alarms = Vec::new();
        for alarm in self.component.children("VALARM").take(MAX_ALARMS) {
            let Some(at) = self.time_of(alarm, zones) else {
                continue;
            };
            let dismissed = alarm
                .when("ACKNOWLEDGED")
                .or_else(|| self.component.when("X-MOZ-LASTACK"));
            if dismissed.is_none_or(|dismissed| zones.instant(&dismissed) < at) {
                alarms.push(Alarm {
                    at,
                    is_mail: alarm.is("ACTION", "EMAIL"),
                });
            }
        }
        alarms
    }

    fn time_of(&self, alarm: &Component, zones: &Zones) -> Option<i64> {
        // Skip alarms without an action, and location alarms. Apple writes them with a dummy date in 1976.
        if alarm.is("ACTION", "NONE") || alarm.get("PROXIMITY").is_some() {
            return None;
        }

        let trigger = alarm.get("TRIGGER")?;
        match Length::parse(trigger.value()) {
            Some(offset) if trigger.has_param("RELATED", "END") => Some(zones.after(&self.end_when, offset)),
            Some(offset) => Some(zones.after(&self.start_when, offset)),
            // A fixed time goes off once, not for each instance.
            None if self
                .component
                .when("DTSTART")
                .is_some_and(|first| first != self.start_when) =>
            {
                None
            }
            None => trigger.when().map(|when| zones.instant(&when)),
        }
    }
}

impl Component {
    /// A VALARM that is shown this many minutes before the start.
    pub fn reminder(minutes: u32) -> Self {
        Self::new("VALARM")
            .with(Property::new("ACTION", "DISPLAY"))
            .with(Property::new("DESCRIPTION", "Reminder"))
            .with(Property::new(
                "TRIGGER",
                Length::from_seconds(-60 * i64::from(minutes)).to_string(),
            ))
    }
}
