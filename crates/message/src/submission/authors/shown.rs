//! Compares the authors that were read with what the lenient parser of IMAP and JMAP makes of the same field.

use super::irregular::is_dot;
use crate::{
    address::{Domain, EmailAddress},
    structure::{ImapAddress, address_list},
};

/// Whether the lenient parser of IMAP and JMAP finds exactly these addresses in `value`, in this order.
pub(crate) fn shows_exactly(value: &[u8], authors: &[EmailAddress]) -> bool {
    let shown = mailboxes(value).map(|(local, host)| address(&local, &host));
    shown.eq(authors.iter().cloned().map(Some))
}

/// The addresses that the lenient parser of IMAP and JMAP finds in `value`; `None` if it finds none, or any that is not in
/// `candidates`. Words without a domain are ignored, as parts of a display name.
pub(super) fn among(value: &[u8], candidates: &[EmailAddress]) -> Option<Vec<EmailAddress>> {
    let mut shown = Vec::new();
    for (local, host) in mailboxes(value) {
        if !host.is_empty() || local.contains('@') {
            shown.push(address(&local, &host).filter(|address| candidates.contains(address))?);
        }
    }
    (!shown.is_empty()).then_some(shown)
}

/// Whether a lenient reader finds another domain with a dot, as it finds `bank.example` in `<ceo@ba nk.example>`.
pub(super) fn has_other_domain(value: &[u8], domain: &Domain) -> bool {
    mailboxes(value).any(|(_, host)| {
        let host = host.trim_end_matches(['.', ',', ';', ':', '\'', '"', '<', ')']);
        host.contains(is_dot) && address("any", host).is_none_or(|shown| shown.domain() != domain)
    })
}

/// The local part, without quotes, and the domain of each address that is shown.
fn mailboxes(value: &[u8]) -> impl Iterator<Item = (String, String)> {
    address_list(value).into_iter().filter_map(|shown| match shown {
        ImapAddress::Mailbox { mailbox, host, .. } => Some((mailbox.to_string(), host.to_string())),
        ImapAddress::GroupStart(_) | ImapAddress::GroupEnd => None,
    })
}

fn address(local: &str, host: &str) -> Option<EmailAddress> {
    let local = local.replace('\\', "\\\\").replace('"', "\\\"");
    EmailAddress::parse_utf8(&format!("\"{local}\"@{host}")).ok()
}
