//! Why an object is refused, and the bound on the work that one object can cause.

use crate::component::{MAX_DEPTH, MAX_PARTS};
use crate::{MAX_ATTENDEES, MAX_INSTANCES, MAX_OBJECT_SIZE};

/// Why an object cannot be read or stored. The text is fit for clients.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CalendarError {
    /// The input is not iCalendar or vCard, or a time or rule in it is malformed.
    #[error("{0}")]
    Syntax(String),
    /// The input is iCalendar, but not one calendar object resource (RFC 4791 §4.1).
    #[error("{0}")]
    Resource(String),
    /// The name of a component that cannot be stored.
    #[error("this collection cannot hold {0}")]
    Unsupported(String),
    /// The object has too many bytes, lines or nesting levels.
    #[error(
        "the item is too large: the limits are {} MiB, {} lines and parameters, and {} levels",
        MAX_OBJECT_SIZE >> 20, MAX_PARTS, MAX_DEPTH
    )]
    TooLarge,
    /// The object has more than [`MAX_INSTANCES`] instances in a year, or the [`Budget`] is spent.
    #[error(
        "it repeats more than {} times a year, or its rule takes too long to compute",
        MAX_INSTANCES
    )]
    TooManyInstances,
    /// An instance has more than [`MAX_ATTENDEES`] attendees.
    #[error("the event has more than {} attendees", MAX_ATTENDEES)]
    TooManyAttendees,
}

/// The result of this crate's functions.
pub type Result<T, E = CalendarError> = std::result::Result<T, E>;

impl CalendarError {
    /// The name of the DAV precondition that this error violates: one of RFC 4791 §5.3.2.1, or for a card of RFC 6352 §6.3.2.1.
    pub fn precondition(&self, card: bool) -> &'static str {
        match self {
            Self::TooLarge => "max-resource-size",
            _ if card => "valid-address-data",
            Self::Syntax(_) => "valid-calendar-data",
            Self::Resource(_) => "valid-calendar-object-resource",
            Self::Unsupported(_) => "supported-calendar-component",
            Self::TooManyInstances => "max-instances",
            Self::TooManyAttendees => "max-attendees-per-instance",
        }
    }

    /// A syntax error that quotes the beginning of the input.
    pub(crate) fn malformed(what: &str, input: &str) -> Self {
        let input: String = input.chars().take(60).collect();
        Self::Syntax(format!("{what}: {input:?}"))
    }
}

/// The steps that are left for expanding and matching one object. A step is about the work of testing one day
/// against a rule; all of them take some tens of milliseconds.
#[derive(Clone, Debug)]
pub struct Budget(usize);

impl Default for Budget {
    fn default() -> Self {
        Self(1_000_000)
    }
}

impl Budget {
    /// A budget that is large enough for `count` objects, for use with [`Self::share`].
    pub fn of_objects(count: usize) -> Self {
        Self(Self::default().0.saturating_mul(count))
    }

    /// Runs `work` with the work budget for one calendar object, or with less if less is left, and subtracts the steps used from this
    /// budget.
    pub fn share<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let given = self.0.min(Self::default().0);
        let mut part = Self(given);
        let result = work(&mut part);
        self.0 -= given - part.0;
        result
    }

    /// Whether no step is left.
    pub const fn is_spent(&self) -> bool {
        self.0 == 0
    }

    pub(crate) fn spend(&mut self, steps: usize) -> Result<()> {
        self.0 = self.0.saturating_sub(steps);
        match self.0 {
            0 => Err(CalendarError::TooManyInstances),
            _ => Ok(()),
        }
    }
}
