//! Computes the values for the Sieve tests `spamtest`, `virustest` and `environment`. The values come from the message's trail
//! (delivery history) and from the spam filter, so no sender can forge them.

use sieve::{Circumstances, VirusScan};
use store::record::{marks::ScanResult, spool::Arrival};

use super::SpamFindings;

/// On the `spamtest` percent scale, junk scores at least this value and other mail scores less, so that one threshold in a script
/// fits all filters.
const JUNK_PERCENT: u8 = 50;
/// Converts the scores of the built-in scoring rules, rspamd and SpamAssassin to percent. By default these filters call 5 or 6
/// points spam.
const PERCENT_PER_POINT: f64 = 10.0;

pub(super) fn build_sieve_test_values(
    host: &str,
    arrival: Option<&Arrival>,
    findings: &SpamFindings,
) -> Circumstances {
    let probability = spam::probability_at_delivery(findings.private_fields.as_bytes());
    let mut percent = probability.map(|probability| (100.0 * probability) as u8);
    percent = percent.max(
        findings
            .points
            .map(|points| (PERCENT_PER_POINT * points.as_f64()) as u8),
    );
    let mut is_spam = findings.junk.is_some();
    let mut virus_scan = VirusScan::Untested;

    for scan in arrival.into_iter().flat_map(Arrival::scans) {
        match (scan.result, scan.score()) {
            (ScanResult::Virus, _) => virus_scan = VirusScan::Infected,
            (ScanResult::Clean, None) => virus_scan = virus_scan.max(VirusScan::Clean),
            (ScanResult::Clean | ScanResult::Spam, Some(score)) => {
                percent = percent.max(Some((PERCENT_PER_POINT * score) as u8));
                is_spam |= scan.result == ScanResult::Spam;
            }
            _ => {}
        }
    }

    let spam_percent = if is_spam {
        Some(percent.unwrap_or_default().clamp(JUNK_PERCENT, 100))
    } else {
        percent.map(|percent| percent.min(JUNK_PERCENT - 1))
    };
    // Hide the IP address of a logged-in sender, because a user's location is not the recipients' business.
    let stranger = arrival.filter(|arrival| arrival.login.is_none());
    Circumstances {
        host: host.to_owned(),
        remote_ip: stranger
            .and_then(|arrival| arrival.peer)
            .map(|peer| peer.ip().to_canonical()),
        spam_percent,
        virus_scan,
    }
}

#[cfg(test)]
mod tests {
    use message::Timestamp;

    use super::*;

    #[test]
    fn verdicts_share_one_scale() {
        use VirusScan::{Clean, Infected, Untested};
        let filter = |score| format!("X-Angarium-Filter: x; score={score}; model=account\r\n");
        for (verdicts, private_fields, is_junk, expected) in [
            (
                &["spf=pass dkim=none"][..],
                String::new(),
                false,
                (None, Untested),
            ),
            (
                &["s=unscanned (too large)", "note: a=virus (b)"],
                String::new(),
                false,
                (None, Untested),
            ),
            (
                &["s=clean (score -1.5 A)", "c=clean"],
                String::new(),
                false,
                (Some(0), Clean),
            ),
            (
                &["s=clean (score 5.9)"],
                String::new(),
                false,
                (Some(49), Untested),
            ),
            (
                &["s=spam (score 3.0 A)"],
                String::new(),
                false,
                (Some(50), Untested),
            ),
            (
                &["s=spam (score 7.0 A B)"],
                filter("-9"),
                true,
                (Some(70), Untested),
            ),
            (
                &["s=spam (score 1000.0)"],
                String::new(),
                true,
                (Some(100), Untested),
            ),
            (
                &["c=virus (Eicar)", "d=clean"],
                String::new(),
                false,
                (None, Infected),
            ),
            (
                &["junk: the DMARC policy"],
                String::new(),
                true,
                (Some(50), Untested),
            ),
            (&[], filter("-9"), false, (Some(0), Untested)),
            (&[], filter("4.25"), true, (Some(99), Untested)),
        ] {
            let arrival = Arrival {
                verdicts: verdicts.iter().map(|it| (*it).to_owned()).collect(),
                ..Arrival::new(Timestamp::EPOCH)
            };
            let junk = is_junk.then(String::new);
            let found = build_sieve_test_values(
                "mx",
                Some(&arrival),
                &SpamFindings {
                    is_report: false,
                    private_fields,
                    junk,
                    points: None,
                },
            );
            assert_eq!((found.spam_percent, found.virus_scan), expected, "{verdicts:?}");
        }
    }
}
