//! Converts errors of the store into IMAP errors for the client. The details go to the log.

use imap::ImapError;
use mailbox::content::unavailable;
use store::{
    apply::{Rejected, rejected::Noun},
    blob::BlobError,
    propose::ProposeError,
};

pub(crate) fn blob_error(error: BlobError) -> ImapError {
    match error {
        BlobError::Full => ImapError::No("[UNAVAILABLE] the server is out of space, try again later".into()),
        BlobError::Overloaded => commit_error(ProposeError::Overloaded),
        other => unavailable(other),
    }
}

pub(crate) fn commit_error(error: ProposeError) -> ImapError {
    let rejected = match error {
        ProposeError::Rejected(rejected) => rejected,
        ProposeError::Overloaded => return ImapError::No("[UNAVAILABLE] too busy, try again later".into()),
        ProposeError::Poisoned => return unavailable(error),
        ProposeError::Unknown => return ImapError::Unconfirmed,
    };
    let text = match rejected {
        Rejected::NoSuchMailbox | Rejected::NoSuchAccount => return ImapError::NoSuchMailbox,
        Rejected::Exists(Noun::Mailbox) => return ImapError::MailboxExists,
        Rejected::NoSuchMessage => return ImapError::Expunged,
        Rejected::OverQuota { .. } => format!("[OVERQUOTA] {rejected}"),
        Rejected::TooLarge {
            what: "metadata entries",
            ..
        } => "[METADATA TOOMANY] too many entries".to_owned(),
        Rejected::TooLarge {
            what: "octets of metadata",
            limit,
        } => format!("[METADATA MAXSIZE {limit}] the entries are too large"),
        Rejected::TooLarge { what, limit } => format!("[LIMIT] {what}: at most {limit}"),
        Rejected::NotPermitted(reason) => format!("[CANNOT] {reason}"),
        Rejected::Stale(reason) => format!("[INUSE] {reason}, try again"),
        other => return unavailable(other),
    };
    ImapError::No(text.into())
}
