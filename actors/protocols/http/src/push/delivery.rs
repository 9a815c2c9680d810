//! The Urgency, TTL and Topic of a Web Push message. RFC 8030 §5.2 to §5.4

use std::time::Duration;

/// Whether a message is worth waking a device for. RFC 8030 §5.3
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Urgency {
    /// The message only makes a client synchronise. A sleeping phone gets the message when it next wakes.
    Normal,
    /// The user is to see the message now. Android delays less urgent messages by minutes or hours while the phone sleeps.
    High,
}

impl Urgency {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Normal => "normal",
            Self::High => "high",
        }
    }
}

/// How soon a message is delivered, and what becomes of it while the device is offline.
#[derive(Clone, Copy, Debug)]
pub struct Delivery<'d> {
    pub(super) urgency: Urgency,
    pub(super) time_to_live: Duration,
    pub(super) topic: Option<&'d str>,
}

impl<'d> Delivery<'d> {
    /// A delivery without a topic. The push service keeps the message for a day while the device is offline.
    #[must_use]
    pub const fn new(urgency: Urgency) -> Self {
        Self {
            urgency,
            time_to_live: Duration::from_hours(24),
            topic: None,
        }
    }

    /// Sets how long the push service keeps the message for a device that is offline (its TTL).
    #[must_use]
    pub const fn kept_for(self, time_to_live: Duration) -> Self {
        Self { time_to_live, ..self }
    }

    /// Sets a default topic, for a message that names none. A message replaces an undelivered message with the same topic.
    #[must_use]
    pub const fn with_topic(self, topic: &'d str) -> Self {
        Self {
            topic: Some(topic),
            ..self
        }
    }
}
