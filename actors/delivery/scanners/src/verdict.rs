//! The result of a scan, whatever the protocol.

use std::io;

use config::InboundAction;
use smtp::SmtpReply;
use store::record::marks::{ScanMark, ScanResult};

use crate::content::HeaderEdit;

/// The most bytes that a scanner may answer about one message.
pub(crate) const MAX_ANSWER: u64 = 256 << 10;
/// The most characters that are kept of a scanner's text.
const MAX_TEXT: usize = 200;

/// Why a scan has no result.
#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    /// The scanner cannot be reached, is too slow, or violates its protocol. Only this opens the circuit breaker.
    #[error("{0}")]
    Unavailable(String),
    /// The scanner works, but not for this message.
    #[error("{0}")]
    Declined(String),
    /// The cause is in this server.
    #[error("{0}")]
    Local(String),
}

impl ScanError {
    pub(crate) fn malformed(answer: &str) -> Self {
        Self::Unavailable(format!("malformed answer: {}", printable(answer)))
    }

    pub(crate) fn declined(answer: &str) -> Self {
        Self::Declined(format!("it answered: {}", printable(answer)))
    }
}

impl From<io::Error> for ScanError {
    fn from(why: io::Error) -> Self {
        Self::Unavailable(why.to_string())
    }
}

/// What is to happen to a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ScanDecision {
    Pass,
    Junk,
    Quarantine,
    Discard,
    Refuse(SmtpReply),
}

impl ScanDecision {
    pub(crate) fn of(action: InboundAction, refusal: &str) -> Self {
        match action {
            InboundAction::Note => Self::Pass,
            InboundAction::Junk => Self::Junk,
            InboundAction::Quarantine => Self::Quarantine,
            InboundAction::Reject => Self::Refuse(SmtpReply::new("554 5.7.1", refusal)),
        }
    }

    pub(crate) fn defer() -> Self {
        Self::Refuse(SmtpReply::new("451 4.7.1", "Try again later"))
    }
}

/// The answer of a scanner.
#[derive(Debug)]
pub(crate) struct ScanVerdict {
    pub(crate) decision: ScanDecision,
    result: ScanResult,
    detail: String,
    pub(crate) edits: Vec<HeaderEdit>,
    /// Whether the result is written into the header. A milter writes its own.
    pub(crate) is_marked: bool,
}

impl ScanVerdict {
    pub(crate) fn new(decision: ScanDecision, result: ScanResult, detail: &str) -> Self {
        Self {
            decision,
            result,
            detail: printable(detail),
            edits: Vec::new(),
            is_marked: true,
        }
    }

    /// The verdict as one line, such as `clamav=virus (Eicar-Signature)`.
    pub(crate) fn note(&self, scanner: &str) -> String {
        ScanMark::new(scanner, self.result, &self.detail).to_string()
    }
}

fn printable(text: &str) -> String {
    let characters = text.trim().chars().take(MAX_TEXT);
    characters
        .map(|it| if it.is_ascii_graphic() { it } else { ' ' })
        .collect()
}
