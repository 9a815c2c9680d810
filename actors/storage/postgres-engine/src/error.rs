//! Failures of the database.

use std::{error::Error, io, iter};

use store::engine::StoreError;
use tokio_postgres::error::{Severity, SqlState};

pub(crate) const SHARED_SESSIONS: &str = "a pooler such as PgBouncer in transaction or statement mode shares each session among \
    its clients, but the lock that keeps a second writer out needs a session of its own: set pool_mode = session, or connect directly";

/// Why the database cannot be used. No text contains the password.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DatabaseError {
    /// There was no answer, so a write may have been committed.
    #[error("{0}")]
    Unreachable(String),
    /// The database has refused a statement, which has changed nothing.
    #[error("{0}")]
    Refused(String),
    /// Another connection has the lock.
    #[error("another angarium process has it open, or a commit waits for the synchronous standby")]
    Locked,
    /// A setting of ours or of the database must be changed.
    #[error("{0}")]
    Unusable(String),
    /// No server can use this URL, whoever runs it. An example is a pooler that shares sessions.
    #[error("{0}")]
    Unsuitable(String),
}

impl DatabaseError {
    /// Whether the error is temporary, so that a retry may succeed.
    #[must_use]
    pub const fn is_temporary(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Locked)
    }

    pub(crate) fn unsuitable(reason: &str) -> Self {
        Self::Unsuitable(reason.to_owned())
    }

    pub(crate) fn unusable(why: impl ToString) -> Self {
        Self::Unusable(why.to_string())
    }
}

impl From<io::Error> for DatabaseError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return Self::Unreachable("the server has closed the connection".to_owned());
        }
        refusal_in(&error).unwrap_or_else(|| Self::Unreachable(error.to_string()))
    }
}

impl From<tokio_postgres::Error> for DatabaseError {
    fn from(error: tokio_postgres::Error) -> Self {
        if let Some(answer) = error.as_db_error() {
            return classify(
                answer.parsed_severity(),
                answer.code().code(),
                answer.message().to_owned(),
            );
        }

        let io_error = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
        io_error
            .and_then(refusal_in)
            .unwrap_or_else(|| Self::Unreachable(with_causes(&error)))
    }
}

/// Extracts a refusal from an I/O error: a stream reports a refused certificate or method of authentication as an error of I/O.
fn refusal_in(error: &io::Error) -> Option<DatabaseError> {
    let cause = error.get_ref()?;
    if cause.is::<rustls::Error>() {
        return Some(DatabaseError::Unusable(format!("TLS has failed: {cause}")));
    }
    cause.downcast_ref::<DatabaseError>().cloned()
}

/// Classifies an error by its SQLSTATE. The codes are those of appendix A of PostgreSQL's manual.
fn classify(severity: Option<Severity>, code: &str, message: String) -> DatabaseError {
    match (severity, code) {
        // A proxy reports a lost connection or a shutdown as a mere error, although the statement may have been committed.
        _ if code.starts_with("08") || code.starts_with("57P") => DatabaseError::Unreachable(message),
        // The completion of the statement is unknown, or the disk has failed.
        (_, "40003" | "58030") => DatabaseError::Unreachable(message),
        // A prepared statement is missing, or exists already.
        (_, "26000" | "42P05") => DatabaseError::Unsuitable(format!("{message}; {SHARED_SESSIONS}")),
        (Some(Severity::Error), _) => DatabaseError::Refused(message),
        // No such role, a wrong password, no such database, no right to connect, or a mistake in the URL's `options`.
        (_, "28000" | "28P01" | "3D000" | "42501" | "42601" | "42704" | "22023") => {
            DatabaseError::Unusable(message)
        }
        _ => DatabaseError::Unreachable(message),
    }
}

/// Whether a statement was undone for a reason that may be gone in a moment. A full or read-only database lasts longer.
pub(crate) fn is_worth_repeating(error: &tokio_postgres::Error) -> bool {
    const PASSING: [SqlState; 8] = [
        SqlState::TRANSACTION_ROLLBACK,
        SqlState::T_R_SERIALIZATION_FAILURE,
        SqlState::T_R_DEADLOCK_DETECTED,
        SqlState::INSUFFICIENT_RESOURCES,
        SqlState::OUT_OF_MEMORY,
        SqlState::OBJECT_IN_USE,
        SqlState::LOCK_NOT_AVAILABLE,
        SqlState::QUERY_CANCELED,
    ];
    error.as_db_error().is_some_and(|answer| {
        answer.parsed_severity() == Some(Severity::Error) && PASSING.contains(answer.code())
    })
}

impl From<DatabaseError> for StoreError {
    fn from(error: DatabaseError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

pub(crate) fn with_causes(error: &(dyn Error + 'static)) -> String {
    let chain = iter::successors(Some(error), |&it| it.source());
    Vec::from_iter(chain.map(ToString::to_string)).join(": ")
}
