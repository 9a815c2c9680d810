//! The SMTP replies for temporary failures that several steps of a session can meet.

use scanners::ScanError;
use smtp::{SmtpReply, reply::table};
use store::blob::BlobError;

/// The reply for a message whose text could not be written to the store.
pub(super) fn blob_error_reply(error: BlobError) -> SmtpReply {
    match error {
        BlobError::Overloaded => table::OVERLOADED,
        BlobError::Full => table::STORE_FULL,
        _ => table::LOCAL_ERROR,
    }
}

/// The reply while the directory has not yet loaded the accounts that a decision needs.
pub(super) fn directory_loading_reply() -> SmtpReply {
    SmtpReply::new(
        "451 4.3.0",
        "The accounts are still being loaded, try again later",
    )
}

/// Logs that a message's text could not be read back from the store, and returns a temporary error.
pub(super) fn unreadable_reply(error: ScanError) -> SmtpReply {
    tracing::error!(target: "angarium::smtp", why = %error, "a message cannot be read for scanners");
    table::LOCAL_ERROR
}
