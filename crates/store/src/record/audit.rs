//! The audit log: what administrators did.

use message::{id::ReceiptId, time::Timestamp};
use serde::{Deserialize, Serialize};

/// Maximum size in bytes of a text field of an audit entry.
pub const MAX_AUDIT_TEXT_OCTETS: usize = 1024;
/// Maximum size in bytes of the command line in an audit entry. This is the longest line that the administration shell accepts.
pub const MAX_AUDIT_LINE_OCTETS: usize = 64 << 10;
/// Maximum size in bytes of the details of an audit entry.
pub const MAX_AUDIT_DETAIL_OCTETS: usize = 64 << 10;

/// An operation of an administrator. The entry is written before the operation, and again when the operation has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// The id of the audit entry. The administrator is shown this id as the "receipt" for the operation.
    pub id: ReceiptId,
    /// When the operation was requested.
    pub at: Timestamp,
    /// Who requested the operation: the name of an operating system user, or the Unix signal that triggered it.
    pub who: String,
    /// The command line without secrets.
    pub line: String,
    /// The reason that the administrator gave for the operation.
    pub reason: Option<String>,
    /// How many objects the operation changes.
    pub touches: u64,
    /// A description of the operation's effect, for people.
    pub what: String,
    /// The command line that reverts the operation, if there is one.
    pub inverse: Option<String>,
    /// How the operation ended.
    pub outcome: AuditOutcome,
    /// When the operation ended.
    pub ended: Option<Timestamp>,
    /// Details, such as the changed settings of a reload.
    pub detail: String,
}

/// A record in a tenant's own part of the store that points to an entry of the server-wide audit log, and so makes that entry
/// visible to the tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditReference {
    /// The id of the audit entry.
    pub receipt: ReceiptId,
    /// When this reference is removed.
    pub expires: Timestamp,
}

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditOutcome {
    /// The operation has not ended.
    Begun,
    /// The operation succeeded.
    Done,
    /// The operation failed, for this reason.
    Failed(String),
    /// The process died before the operation ended.
    Unknown,
}

impl AuditOutcome {
    /// Returns the outcome's name in lower case, for output.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Begun => "begun",
            Self::Done => "done",
            Self::Failed(_) => "failed",
            Self::Unknown => "unknown",
        }
    }
}

impl AuditEntry {
    /// Truncates the entry's texts to their size limits. The command line that reverts the operation (`inverse`) is an exception:
    /// if it is too long, it is dropped instead, because a truncated one would revert something else.
    #[must_use]
    pub fn fitting(self) -> Self {
        let outcome = match self.outcome {
            AuditOutcome::Failed(error) => AuditOutcome::Failed(truncate(error, MAX_AUDIT_TEXT_OCTETS)),
            other => other,
        };
        let fits = |inverse: &String| inverse.len() <= MAX_AUDIT_LINE_OCTETS;
        Self {
            who: truncate(self.who, MAX_AUDIT_TEXT_OCTETS),
            line: truncate(self.line, MAX_AUDIT_LINE_OCTETS),
            reason: self.reason.map(|reason| truncate(reason, MAX_AUDIT_TEXT_OCTETS)),
            what: truncate(self.what, MAX_AUDIT_TEXT_OCTETS),
            inverse: self.inverse.filter(fits),
            detail: truncate(self.detail, MAX_AUDIT_DETAIL_OCTETS),
            outcome,
            ..self
        }
    }

    /// Whether both audit entries describe the same request of an administrator, even if their outcomes differ.
    #[must_use]
    pub fn is_same_request(&self, other: &Self) -> bool {
        self.id == other.id
            && self.at == other.at
            && self.who == other.who
            && self.line == other.line
            && self.reason == other.reason
    }
}

/// Appended to a text that was truncated.
const ELLIPSIS: &str = "\u{2026}";

/// Truncates a text at a character boundary to at most `limit` bytes, including the ellipsis.
fn truncate(mut text: String, limit: usize) -> String {
    if text.len() > limit {
        text.truncate(text.floor_char_boundary(limit.saturating_sub(ELLIPSIS.len())));
        text.push_str(ELLIPSIS);
    }
    text
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn entry(text: &str, outcome: AuditOutcome) -> AuditEntry {
        let text = text.to_owned();
        AuditEntry {
            id: ReceiptId::from_bytes([7; 16]),
            at: Timestamp::EPOCH,
            who: text.clone(),
            line: text.clone(),
            reason: Some(text.clone()),
            touches: 1,
            what: text.clone(),
            inverse: Some(text.clone()),
            outcome,
            ended: None,
            detail: text,
        }
    }

    #[test]
    fn what_fits_is_left_alone_and_an_inverse_is_never_cut() {
        let short = entry("domain add example.org", AuditOutcome::Done);
        assert_eq!(short.clone().fitting(), short);
        let long = entry(&"x".repeat(MAX_AUDIT_LINE_OCTETS + 1), AuditOutcome::Done).fitting();
        assert_eq!((long.inverse, long.line.len()), (None, MAX_AUDIT_LINE_OCTETS));
        assert!(long.what.ends_with(ELLIPSIS));
    }

    proptest! {
        #[test]
        fn any_text_is_made_to_fit(text in "[a\u{e9}\u{20ac}\u{1f600}]{0,400}", times in 1_usize..80) {
            let text = text.repeat(times);
            let fitting = entry(&text, AuditOutcome::Failed(text.clone())).fitting();
            prop_assert!(fitting.who.len() <= MAX_AUDIT_TEXT_OCTETS);
            prop_assert!(fitting.detail.len() <= MAX_AUDIT_DETAIL_OCTETS);
            prop_assert!(fitting.line.len() <= MAX_AUDIT_LINE_OCTETS);
            let kept = fitting.who.strip_suffix(ELLIPSIS).unwrap_or(&fitting.who);
            prop_assert!(text.starts_with(kept));
        }
    }
}
