//! The error for JSON that cannot be converted to vCard or iCalendar.

use calendar::CalendarError;

/// Why JSON cannot be converted to vCard or iCalendar. The object may then be partly changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConversionError {
    /// This property is missing, or has a value that is invalid or not supported.
    Invalid(String),
    /// The object would exceed a limit.
    Calendar(CalendarError),
}

/// The result of this crate's functions.
pub type Result<T> = std::result::Result<T, ConversionError>;

impl From<CalendarError> for ConversionError {
    fn from(error: CalendarError) -> Self {
        Self::Calendar(error)
    }
}

pub(crate) fn invalid(property: &str) -> ConversionError {
    ConversionError::Invalid(property.to_owned())
}
