//! Failures of the database.

use std::{error::Error, io, iter};

use store::engine::StoreError;
use tokio_postgres::error::Severity;

/// Why the database cannot be used. No text contains the password.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DatabaseError {
    /// There was no answer, so a write may have been committed.
    #[error("{0}")]
    Unreachable(String),
    /// It has refused a statement, which has changed nothing.
    #[error("{0}")]
    Refused(String),
    /// Another connection has the lock.
    #[error("another angarium process has it open, or a commit waits for the synchronous standby")]
    Locked,
    /// A setting of ours or of the database must be changed.
    #[error("{0}")]
    Unusable(String),
}

impl DatabaseError {
    /// Whether the error is temporary, so that a retry may succeed.
    #[must_use]
    pub const fn is_temporary(&self) -> bool {
        matches!(self, Self::Unreachable(_) | Self::Locked)
    }

    pub(crate) fn unusable(why: impl ToString) -> Self {
        Self::Unusable(why.to_string())
    }
}

impl From<tokio_postgres::Error> for DatabaseError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(answer) = error.as_db_error() else {
            let io_error = error.source().and_then(|it| it.downcast_ref::<io::Error>());
            if io_error
                .and_then(io::Error::get_ref)
                .is_some_and(|it| it.is::<rustls::Error>())
            {
                return Self::Unusable(with_causes(&error));
            }
            return Self::Unreachable(with_causes(&error));
        };

        let message = answer.message().to_owned();
        match (answer.parsed_severity(), answer.code().code()) {
            (Some(Severity::Error), _) => Self::Refused(message),
            // No such role, a wrong password, no such database, no right to connect.
            (_, "28000" | "28P01" | "3D000" | "42501") => Self::Unusable(message),
            _ => Self::Unreachable(message),
        }
    }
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
