//! Tells an outage of the database from other errors of reading.

use std::error::Error;

use crate::{blob::BlobError, engine::StoreError, read::ReadError};

/// Whether an error of a read means that the database is unavailable.
#[must_use]
pub fn is_outage(error: &(dyn Error + 'static)) -> bool {
    let cause = match (error.downcast_ref(), error.downcast_ref()) {
        (Some(ReadError::Store(cause)), _) | (_, Some(BlobError::Store(cause))) => Some(cause),
        _ => error.downcast_ref(),
    };
    matches!(cause, Some(StoreError::Unavailable(_)))
}
