//! Converts the errors of groupware and of format conversions to JMAP errors.

use calendar::CalendarError;
use groupware::GroupwareError;
use jmap::JmapError;
use jscalendar::ConversionError;
use operation_schema::Problem;

pub(crate) type Result<T> = std::result::Result<T, CallFailure>;

/// Why a method, or one of its objects, fails.
pub(crate) enum CallFailure {
    /// Another client has changed the item since it was read.
    Changed,
    Other(Problem),
}

impl CallFailure {
    /// Converts the failure into a JMAP SetError.
    pub(crate) fn explain(self) -> JmapError {
        jmap_server::explain(self.into())
    }
}

impl From<CallFailure> for Problem {
    fn from(failure: CallFailure) -> Self {
        match failure {
            CallFailure::Changed => GroupwareError::Raced.problem(),
            CallFailure::Other(problem) => problem,
        }
    }
}

impl From<Problem> for CallFailure {
    fn from(problem: Problem) -> Self {
        Self::Other(problem)
    }
}

impl From<JmapError> for CallFailure {
    fn from(error: JmapError) -> Self {
        Self::Other(error.into())
    }
}

impl From<CalendarError> for CallFailure {
    fn from(error: CalendarError) -> Self {
        let kind = match error {
            CalendarError::TooLarge | CalendarError::TooManyAttendees => "tooLarge",
            _ => "invalidProperties",
        };
        JmapError::new(kind).because(error.to_string()).into()
    }
}

impl From<ConversionError> for CallFailure {
    fn from(error: ConversionError) -> Self {
        match error {
            ConversionError::Invalid(name) => invalid(&name, "it is missing, invalid or not supported"),
            ConversionError::Calendar(error) => error.into(),
        }
    }
}

impl From<GroupwareError> for CallFailure {
    fn from(error: GroupwareError) -> Self {
        match error {
            GroupwareError::ConditionFailed | GroupwareError::Exists => Self::Changed,
            GroupwareError::Invalid(error) => error.into(),
            GroupwareError::OverQuota => JmapError::new("overQuota").into(),
            GroupwareError::InvalidToken => JmapError::new("cannotCalculateChanges").into(),
            GroupwareError::UidConflict(_) => invalid("uid", "another item has it"),
            error => Self::Other(error.problem()),
        }
    }
}

pub(crate) fn invalid(property: &str, why: &str) -> CallFailure {
    JmapError::invalid_property(property, format!("{property}: {why}")).into()
}
