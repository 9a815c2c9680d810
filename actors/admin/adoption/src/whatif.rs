//! Reads the answer of `whatif`. Adoption decides by its codes, and only quotes its texts.

mod released_texts;

use std::fmt;

use serde::Deserialize;
use serde_json::Value;
use shell::{RefusalCode, RefusedAt, RouteCode};

use crate::server::Failure;

/// What the new server would do with a message.
pub(crate) struct Decisions {
    pub(crate) refusal: Option<Refusal>,
    /// The DNS names of the DKIM keys that sign the message.
    pub(crate) signed_by: Vec<String>,
    /// The recipients after aliases are expanded. Empty if the message is refused.
    pub(crate) recipients: Vec<Recipient>,
}

/// A refusal in the answer of `whatif`. `Display` gives the server's words.
pub(crate) struct Refusal {
    code: RefusalCode,
    text: String,
}

pub(crate) struct Recipient {
    pub(crate) address: String,
    pub(crate) route: RouteCode,
    pub(crate) route_text: String,
}

/// The JSON of the answer. Servers up to version 1.1.0 send no codes.
#[derive(Deserialize)]
struct Answer {
    refused: Option<String>,
    refused_code: Option<RefusalCode>,
    signed_by: Vec<String>,
    recipients: Vec<AnswerRow>,
}

#[derive(Deserialize)]
struct AnswerRow {
    recipient: String,
    route: String,
    route_code: Option<RouteCode>,
}

impl Decisions {
    pub(crate) fn read(answer: Value) -> Result<Self, Failure> {
        let answer: Answer = serde_json::from_value(answer)
            .map_err(|error| Failure::Gone(format!("cannot read the answer of whatif: {error}")))?;

        let refusal = answer.refused.map(|text| Refusal {
            code: answer
                .refused_code
                .unwrap_or_else(|| released_texts::refusal(&text)),
            text,
        });
        let recipients = answer.recipients.into_iter().map(|row| Recipient {
            address: row.recipient,
            route: row
                .route_code
                .unwrap_or_else(|| released_texts::route(&row.route)),
            route_text: row.route,
        });
        Ok(Self {
            refusal,
            signed_by: answer.signed_by,
            recipients: recipients.collect(),
        })
    }

    /// The result for a `whatif` request that has failed. It counts as mail that is refused before DATA.
    pub(crate) fn unanswered(text: String) -> Self {
        let code = RefusalCode::new(RefusedAt::Command, "");
        Self {
            refusal: Some(Refusal { code, text }),
            signed_by: Vec::new(),
            recipients: Vec::new(),
        }
    }

    /// The refusal, unless it is the reply to the text of the message.
    pub(crate) fn envelope_refusal(&self) -> Option<&Refusal> {
        let refusal = self.refusal.as_ref()?;
        match refusal.code.code {
            RefusedAt::Message | RefusedAt::NotScanned => None,
            _ => Some(refusal),
        }
    }
}

impl Refusal {
    /// Whether the text of the message is refused for good.
    pub(crate) fn rejects_text(&self) -> bool {
        self.code.code == RefusedAt::Message && matches!(self.code.status, Some(500..))
    }

    /// Whether a recipient's mailbox is full, so that the sender is to try again. RFC 5321 §4.2.2
    pub(crate) fn is_mailbox_full(&self) -> bool {
        self.code.code == RefusedAt::Recipient && self.code.status == Some(452)
    }

    pub(crate) fn is_scanner_failure(&self) -> bool {
        self.code.code == RefusedAt::NotScanned
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Whether the envelope is refused, whether the text is rejected, and whether a scanner has failed.
    fn conclusions(text: &str, code: Value) -> [bool; 3] {
        let answer = json!({"refused": text, "refused_code": code, "signed_by": [], "recipients": []});
        let decisions = Decisions::read(answer).unwrap();
        let refusal = decisions.refusal.as_ref().unwrap();
        assert_eq!(refusal.to_string(), text);
        [
            decisions.envelope_refusal().is_some(),
            refusal.rejects_text(),
            refusal.is_scanner_failure(),
        ]
    }

    #[test]
    fn a_code_with_any_text_is_read_like_the_released_text() {
        let not_scanned = "the message: 451 4.7.1 Message cannot be scanned now, try again later";
        for (released, code, status, expected) in [
            (
                "MAIL FROM:<> SIZE=2: 530 5.7.0 No",
                "sender",
                530,
                [true, false, false],
            ),
            (
                "RCPT TO:<a@b.example>: 550 5.7.1 No",
                "recipient",
                550,
                [true, false, false],
            ),
            ("BDAT 2 LAST: 552 5.3.4 No", "command", 552, [true, false, false]),
            (
                "the message: 554 5.7.1 Spam",
                "message",
                554,
                [false, true, false],
            ),
            (
                "the message: 451 4.7.1 Later",
                "message",
                451,
                [false, false, false],
            ),
            (not_scanned, "not-scanned", 451, [false, false, true]),
        ] {
            assert_eq!(conclusions(released, Value::Null), expected, "{released}");
            for text in ["xyzzy", "the message: 554 5.7.1 Spam", not_scanned] {
                let code = json!({"code": code, "status": status});
                assert_eq!(conclusions(text, code), expected, "{released}");
            }
        }
    }

    #[test]
    fn a_refusal_of_a_later_version_counts_against_the_envelope() {
        let code = json!({"code": "of-a-later-version", "status": 550});
        assert_eq!(conclusions("xyzzy", code), [true, false, false]);
    }

    #[test]
    fn an_unreadable_answer_is_no_acceptance() {
        assert!(matches!(Decisions::read(json!({})), Err(Failure::Gone(_))));
    }
}
