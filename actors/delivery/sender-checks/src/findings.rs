//! Collects what the checks have found about a message that is accepted.

use config::InboundAction;
use sender_auth::{AuthResult, Authentication};
use store::record::spool::{MAX_VERDICTS, Screening};
use telemetry::{INBOUND_MESSAGES_JUNKED, INBOUND_MESSAGES_QUARANTINED};

/// The most characters of a reason or a note, so that it fits into one header line.
const MAX_REASON: usize = 500;

/// What is stored with a message. Empty if nothing was checked.
#[derive(Default)]
pub struct Findings {
    /// Header fields that precede the message.
    pub fields: String,
    /// The results of the checks, for the message's trail (its history in the store).
    pub notes: Vec<String>,
    screening: Screening,
    /// The domains whose SPF or DKIM has passed, if they were checked.
    pub(crate) proven_domains: Option<Vec<String>>,
}

impl Findings {
    pub(crate) fn of(results: &Authentication, hostname: &str, is_sender_proven: bool) -> Self {
        let signers = results
            .dkim
            .iter()
            .filter(|dkim| dkim.outcome == AuthResult::Pass);
        let mut proven = Vec::from_iter(signers.map(|dkim| dkim.domain.to_lowercase()));
        proven.extend((results.spf.outcome == AuthResult::Pass).then(|| results.spf.domain.to_lowercase()));
        // A DMARC permerror can mean an ambiguous From field. No domain is proven if readers may disagree about the author.
        if results.dmarc.outcome == AuthResult::PermError {
            proven.clear();
        }

        Self {
            proven_domains: Some(proven),
            fields: results.field(hostname),
            notes: vec![results.to_string()],
            screening: Screening {
                is_checked: true,
                is_sender_proven,
                is_author_proven: results.dmarc.outcome == AuthResult::Pass,
                ..Screening::default()
            },
        }
    }

    /// Records a failed check. The first reason for an action is the one that is shown; all reasons are in the message's history.
    pub fn add(&mut self, action: InboundAction, why: &str) {
        self.notes.push(format!("{action}: {why}"));
        let reason = match action {
            InboundAction::Note => return,
            InboundAction::Junk => &mut self.screening.junk,
            InboundAction::Quarantine | InboundAction::Reject => &mut self.screening.quarantine,
        };
        reason.get_or_insert_with(|| printable(why));
    }

    /// Replaces the reason of the quarantine, if the message is held: whoever releases it must see a virus before any other cause.
    pub fn name_in_quarantine(&mut self, why: &str) {
        if let Some(reason) = &mut self.screening.quarantine {
            *reason = printable(why);
        }
    }

    /// Ends the checks. Returns how the message is to be treated (junk or quarantine), and the results of the checks for its history.
    #[must_use]
    pub fn finish(mut self) -> (Screening, Vec<String>) {
        if self.screening.quarantine.is_some() {
            INBOUND_MESSAGES_QUARANTINED.count(1);
        }
        if let Some(why) = &self.screening.junk {
            INBOUND_MESSAGES_JUNKED.count(1);
            self.fields += &format!("X-Angarium-Junk: {why}\r\n");
        }
        self.screening.fields = self.fields.into();
        let notes = self.notes.iter().take(MAX_VERDICTS);
        (self.screening, notes.map(|note| printable(note)).collect())
    }
}

/// Makes a reason printable and short, because reasons quote what senders and DNS servers have sent.
fn printable(text: &str) -> String {
    let shown = |c| if matches!(c, ' '..='~') { c } else { '?' };
    text.chars().take(MAX_REASON).map(shown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_bounded_and_add_no_field() {
        let mut findings = Findings::default();
        findings.add(InboundAction::Junk, "a\r\nBcc: b");
        for _ in 0..MAX_VERDICTS {
            findings.add(InboundAction::Quarantine, &"ä".repeat(9000));
        }
        let (screening, verdicts) = findings.finish();
        assert_eq!(screening.fields, "X-Angarium-Junk: a??Bcc: b\r\n");
        assert_eq!(
            (screening.quarantine.unwrap().len(), verdicts.len()),
            (MAX_REASON, MAX_VERDICTS)
        );
    }
}
