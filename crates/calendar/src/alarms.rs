//! When the alarms of an event go off. RFC 5545 §3.6.6, RFC 9074

use crate::{Component, Instance, Length, Property, Zones};

/// Alarms of one entry that count.
const MAX_ALARMS: usize = 20;

/// An alarm of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Alarm {
    /// The instant at which it goes off.
    pub at: i64,
    /// Whether its ACTION is EMAIL.
    pub is_mail: bool,
}

impl Instance<'_> {
    /// Its alarms, without those that the user has dismissed. REPEAT is ignored.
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
        // Apple writes these with a date in 1976.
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
    /// A VALARM that is shown so many minutes before the start.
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
