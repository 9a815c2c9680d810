//! The part of a report that people read: what happened, and what they can do.

use super::{DeliveryAction, DeliveryReport, Diagnosis, EnhancedCode, RecipientReport};
use crate::compose::printable;

/// The subject of a report about several recipients: that of the worst case.
pub(super) const fn subject(worst: DeliveryAction) -> &'static str {
    match worst {
        DeliveryAction::Failed => "Your message could not be delivered",
        DeliveryAction::Delayed(_) => "Your message is delayed",
        DeliveryAction::Delivered => "Your message was delivered",
        DeliveryAction::Relayed | DeliveryAction::Expanded => "Your message was passed on",
    }
}

/// Writes the explanation for people. Recipients with the same action must follow each other.
pub(super) fn explain(
    report: &DeliveryReport<'_>,
    recipients: &[&RecipientReport<'_>],
    is_full: bool,
) -> String {
    let mut text = String::new();
    let mut previous = None;
    for recipient in recipients {
        if previous.replace(recipient.action) != Some(recipient.action) {
            text.push_str(&introduction(recipient.action));
        }
        text.push_str(&format!("    {}\r\n", recipient.address.shown()));
        let (meaning, advice) = meaning(recipient.status, report.options.require_tls);
        match recipient.action {
            DeliveryAction::Failed => text.push_str(&format!("    {meaning}\r\n    {advice}\r\n")),
            DeliveryAction::Delayed(_) => text.push_str(&format!("    {meaning}\r\n")),
            DeliveryAction::Delivered | DeliveryAction::Relayed | DeliveryAction::Expanded => {}
        }
        match recipient.diagnosis {
            Some(Diagnosis::Reply { host, reply }) => {
                text.push_str(&format!(
                    "    {} replied: {}\r\n",
                    printable(host),
                    printable(reply)
                ));
            }
            Some(Diagnosis::Reason(reason)) => {
                text.push_str(&format!("    Reason: {}\r\n", printable(reason)))
            }
            None => {}
        }
        text.push_str("\r\n");
    }
    text.push_str(&format!(
        "The mail server {} accepted the message on\r\n{}. {} attached.\r\n",
        report.host,
        report.accepted.rfc5322(),
        if is_full { "It is" } else { "Its header is" },
    ));
    text
}

fn introduction(action: DeliveryAction) -> String {
    match action {
        DeliveryAction::Failed => "Your message could not be delivered to:\r\n\r\n".to_owned(),
        DeliveryAction::Delayed(until) => format!(
            "Your message is not delivered yet. You need not send it again: the server\r\n\
             tries until {}. It waits for:\r\n\r\n",
            until.rfc5322(),
        ),
        DeliveryAction::Delivered => "Your message was delivered to:\r\n\r\n".to_owned(),
        DeliveryAction::Relayed => {
            "Your message was passed on to a server that may not report its delivery, for:\r\n\r\n".to_owned()
        }
        DeliveryAction::Expanded => {
            "Your message was passed on to all to whom this address leads:\r\n\r\n".to_owned()
        }
    }
}

/// What a failure means, and what the sender can do. RFC 3463 §3
const fn meaning(status: EnhancedCode, requires_tls: bool) -> (&'static str, &'static str) {
    match (status.subject, status.detail) {
        (2, 2) => (
            "The mailbox of the recipient is full.",
            "Send the message again later, or contact the recipient in another way.",
        ),
        _ if status.class == 4 => (
            "The server of the recipient has not accepted the message so far.",
            "Send it again later, or contact the recipient in another way.",
        ),
        (1, 2 | 10) | (4, 4) => (
            "The domain of this address does not exist or does not receive mail.",
            "Check the part of the address after the @.",
        ),
        (1, 7 | 8) => (
            "The server of the recipient does not accept your own address.",
            "Show this report to your mail administrator.",
        ),
        (1, 0) => (
            "The server of the recipient refuses an address in the message.",
            "Check the spelling of this one. If it is right, show this report to your mail administrator.",
        ),
        (1, _) => (
            "This address does not exist.",
            "Check its spelling, or ask the recipient for the current address.",
        ),
        (2, 3) | (3, 4) => (
            "The message is too large for the server of the recipient.",
            "Send it without large attachments.",
        ),
        (4, 6) => (
            "The message went in a circle between servers.",
            "The mail administrator of the recipient must correct this.",
        ),
        (6, 7) => (
            "The server of the recipient does not support addresses with such letters.",
            "Ask the recipient for an address without them.",
        ),
        // The status codes for failed SPF, DKIM and DMARC: RFC 7372 §3, and Microsoft's 5.7.509 and 5.7.515.
        (7, 20..=24 | 26 | 509 | 515) => (
            "The server of the recipient could not verify that the message comes from your domain (SPF, DKIM or DMARC).",
            "Show this report to your mail administrator, who can check the domain's DNS records.",
        ),
        // RFC 8689 §5. Gmail uses the same code for a failed DKIM check.
        (7, 30) if requires_tls => (
            "You want the message to be encrypted on its whole way, which the server of the recipient does not support.",
            "Send it without this requirement, or contact the recipient in another way.",
        ),
        (7, _) => (
            "The server of the recipient refuses the message, perhaps as spam.",
            "Its reply can say why. Show this report to your mail administrator.",
        ),
        (4, _) => (
            "The server of the recipient cannot be reached.",
            "Send the message again later, or contact the recipient in another way.",
        ),
        _ => (
            "The server of the recipient refuses the message.",
            "Its reply can say why. Show this report to your mail administrator.",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_explanation_names_only_what_is_known() {
        for (status, requires_tls, words) in [
            ("5.7.30", true, "encrypted"),
            ("5.7.30", false, "refuses the message"),
            ("5.7.20", true, "DKIM"),
            ("5.7.26", false, "SPF, DKIM or DMARC"),
            ("5.7.515", false, "SPF, DKIM or DMARC"),
            ("5.1.1", false, "does not exist"),
            ("5.1.0", false, "refuses an address"),
        ] {
            let (explanation, _) = meaning(status.parse().unwrap(), requires_tls);
            assert!(explanation.contains(words), "{status}: {explanation}");
        }
    }
}
