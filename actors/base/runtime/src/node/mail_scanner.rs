//! Lets crates that cannot depend on the scanners, such as the calendars, scan mail that they compose from a user's text.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use operation_schema::Problem;
use store::{blob::SealedBlob, command::Spooled};

use super::Node;

/// A scan in progress. It yields the new text of the message, if a scanner has changed it. A refusal is "not allowed" if it is
/// permanent, and otherwise "unavailable".
pub type MailScan<'a> = BoxFuture<'a, Result<Option<Vec<u8>>, Problem>>;

/// The virus and spam scanners for mail of users.
pub trait MailScanner: Send + Sync {
    /// Scans a message that is not accepted yet, and records the verdicts in `spooled`.
    fn scan<'a>(&'a self, spooled: &'a mut Spooled, text: &'a SealedBlob) -> MailScan<'a>;
}

impl Node {
    /// A copy of this node with a scanner, for a component that composes mail.
    #[must_use]
    pub fn with_mail_scanner(&self, scanner: Arc<dyn MailScanner>) -> Self {
        Self {
            mail_scanner: Some(scanner),
            ..self.clone()
        }
    }

    /// The scanner that was set with [`Self::with_mail_scanner`], if any.
    #[must_use]
    pub fn mail_scanner(&self) -> Option<&dyn MailScanner> {
        self.mail_scanner.as_deref()
    }
}
