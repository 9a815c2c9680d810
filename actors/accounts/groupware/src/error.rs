//! Why a read or write fails.

use std::time::Duration;

use calendar::CalendarError;
use operation_schema::{Problem, ProblemKind};
use store::{
    apply::{Rejected, rejected::Noun},
    blob::BlobError,
    engine::StoreError,
    propose::ProposeError,
    read::ReadError,
    record::RecordError,
};
use supervision::ActorError;

/// The result of a read or write.
pub type Result<T, E = GroupwareError> = std::result::Result<T, E>;

/// Why a read or write fails. It is no [`std::error::Error`], so that `?` cannot make an internal error of it:
/// see [`problem`](Self::problem).
#[derive(Debug)]
pub enum GroupwareError {
    /// There is no such collection or item, or the user has no access to it at all.
    NotFound,
    /// The folder for a new item does not exist.
    NoParent,
    /// The user is not allowed to do what was requested. The text is the reason.
    Forbidden(&'static str),
    /// The item is not as the precondition demands.
    ConditionFailed,
    /// The name is in use.
    Exists,
    /// The item with this name has the same UID as the new data, or it is the item to be replaced and has a different UID.
    UidConflict(String),
    /// The data is not valid for the collection.
    Invalid(CalendarError),
    /// The name is empty, too long, or has a character that names cannot have.
    BadName,
    /// A size or count limit is exceeded. The text names the limit.
    TooLarge(String),
    /// The quota of the owner or of the tenant would be exceeded.
    OverQuota,
    /// A WebDAV lock forbids the change. The text is the path of the lock's root.
    Locked(String),
    /// The changes since the sync token are not known.
    InvalidToken,
    /// A scheduling rule of RFC 6638 forbids the change.
    Scheduling {
        /// The name of the CalDAV precondition.
        precondition: &'static str,
        /// The reason for the refusal, in words.
        why: String,
    },
    /// A concurrent write has changed the data since it was read. Public functions retry instead of returning this error.
    Raced,
    /// Any other error, which needs no special handling by a protocol.
    Other(Problem),
}

impl GroupwareError {
    /// The error for operations and HTTP.
    #[must_use]
    pub fn problem(self) -> Problem {
        match self {
            Self::NotFound => Problem::not_found("no such collection or item"),
            Self::NoParent => Problem::failed("the folder does not exist"),
            Self::Forbidden(why) => Problem::not_allowed(why),
            Self::ConditionFailed => Problem::new(ProblemKind::Outdated, "the item has changed"),
            Self::Exists => Problem::failed("the name is in use"),
            Self::UidConflict(name) => Problem::failed(format!("the UID conflicts with that of item {name}")),
            Self::Invalid(why) => Problem::usage(why.to_string()),
            Self::BadName => Problem::usage("the name is empty, too long, or has a forbidden character"),
            Self::TooLarge(why) => Problem::new(ProblemKind::TooLarge, why),
            Self::OverQuota => Problem::failed("over the quota"),
            Self::Locked(_) => Problem::failed("it is locked"),
            Self::InvalidToken => Problem::new(ProblemKind::Outdated, "the sync token is not valid any more"),
            Self::Scheduling { why, .. } => Problem::not_allowed(why),
            Self::Raced => Problem::unavailable("too many clients change this at the same time"),
            Self::Other(problem) => problem,
        }
    }
}

impl From<CalendarError> for GroupwareError {
    fn from(why: CalendarError) -> Self {
        Self::Invalid(why)
    }
}

impl From<ProposeError> for GroupwareError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::Rejected(Rejected::Stale(_)) => Self::Raced,
            ProposeError::Rejected(Rejected::OverQuota { .. }) => Self::OverQuota,
            ProposeError::Rejected(Rejected::NoSuchCollection | Rejected::NoSuchAccount) => Self::NotFound,
            ProposeError::Rejected(Rejected::Exists(Noun::Collection)) => Self::Exists,
            ProposeError::Rejected(Rejected::NotPermitted(why)) => Self::Forbidden(why),
            ProposeError::Rejected(why @ Rejected::TooLarge { .. }) => Self::TooLarge(why.to_string()),
            // Sending an invitation has hit the daily sending limit. Clients keep the change and try again.
            ProposeError::Rejected(why @ Rejected::DailyLimit { .. }) => {
                Self::Other(Problem::too_many(why.to_string(), Duration::from_secs(3600)))
            }
            ProposeError::Unknown => Self::Other(Problem::unavailable(error.to_string())),
            error => Self::Other(error.into()),
        }
    }
}

impl From<BlobError> for GroupwareError {
    fn from(error: BlobError) -> Self {
        Self::Other(match error {
            BlobError::Full | BlobError::Overloaded | BlobError::Encryption(_) => {
                Problem::unavailable(error.to_string())
            }
            error => error.into(),
        })
    }
}

impl From<Problem> for GroupwareError {
    fn from(problem: Problem) -> Self {
        Self::Other(problem)
    }
}

macro_rules! others {
    ($($error:ty),+) => {$(
        impl From<$error> for GroupwareError {
            fn from(error: $error) -> Self {
                Self::Other(error.into())
            }
        }
    )+};
}

others!(ActorError, ReadError, RecordError, StoreError);
