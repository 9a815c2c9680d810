//! Prevents forwarded mail with a forged From address from passing DMARC at the next server because of this server.
//!
//! At the next server, SPF passes for a return path in one of our domains. If From has the same organizational domain, DMARC then
//! passes there, although it failed here. This module calls that "vouching" for the author.

use message::{
    DomainName, EmailAddress, ReversePath,
    author_proof::recorded_results,
    field::{split_field, split_header},
    list::PostHeader,
    submission::authors,
};
use store::{
    command::Spooled,
    record::spool::{RecipientNumber, Route, Screening},
};

use super::DirectorySnapshot;

/// The reason that is given when a message is not forwarded because forwarding would make its unproven From pass DMARC.
pub const WOULD_VOUCH: &str =
    "nothing proves its author, but it would pass DMARC for one of our domains if it were forwarded";

/// Whether a message went through the sender checks, and nothing authenticated the domain in From. If that domain has no DMARC
/// record, an aligned SPF or DKIM pass counts as proof.
#[must_use]
pub fn has_unproven_author(screening: &Screening, sender: &ReversePath, header: &[u8]) -> bool {
    if !screening.is_checked || screening.is_author_proven {
        return false;
    }

    let mut proven: Vec<DomainName> = Vec::new();
    for result in recorded_results(&screening.fields) {
        match result {
            // DMARC had no domain to check, because From names none, as in many bounces.
            ("dmarc=none", None) => return false,
            ("dmarc=fail" | "dmarc=permerror", _) => return true,
            ("dkim=pass" | "spf=pass", Some(domain)) => proven.extend(domain.parse::<DomainName>()),
            _ => {}
        }
    }
    // A message that a Sieve script has redirected has no recorded SPF result. So also count the envelope sender's domain as
    // authenticated if the flag `is_sender_proven` is set.
    if let ReversePath::Address(sender) = sender
        && screening.is_sender_proven
    {
        proven.extend(sender.domain().name().cloned());
    }

    let Some(author) = PostHeader(header).author() else {
        return true;
    };
    let authors = [author];
    !proven.iter().any(|domain| is_aligned(Some(&authors), domain))
}

impl DirectorySnapshot {
    /// Forwarding must not make an unauthenticated From address pass DMARC through this server's SPF record. Where the rewritten
    /// envelope sender would have that effect, this restores the original one. Returns the remote recipients for which that does not
    /// help, because the original is in one of our domains, too.
    pub fn avoid_vouching(&self, message: &mut Spooled, header: &[u8]) -> Vec<RecipientNumber> {
        let authors = authors_of(header);
        // For a null return path, SPF checks the HELO name, which is the host name of this server. RFC 7208 §2.4
        let own = match &message.reverse_path {
            ReversePath::Address(sender) => sender.domain().name(),
            ReversePath::Null => self.hostname.as_ref(),
        };
        let own_vouches = own.is_some_and(|own| is_aligned(authors.as_deref(), own) && self.sends_for(own));

        let mut stopped = Vec::new();
        for (number, recipient) in (0..).map(RecipientNumber::new).zip(&mut message.recipients) {
            if let Route::Forward { domain, return_path } = &recipient.route
                && return_path
                    .domain()
                    .name()
                    .is_some_and(|ours| is_aligned(authors.as_deref(), ours))
            {
                recipient.route = Route::Remote(domain.clone());
            }
            if own_vouches && matches!(recipient.route, Route::Remote(_)) {
                stopped.push(number);
            }
        }
        stopped
    }

    /// Whether the SPF record of a domain can be expected to allow this server.
    pub fn sends_for(&self, domain: &DomainName) -> bool {
        let mut name = domain.as_str();
        loop {
            if name
                .parse::<DomainName>()
                .is_ok_and(|name| self.domains.contains_key(&name))
            {
                return true;
            }
            match name.split_once('.') {
                Some((_, parent)) => name = parent,
                None => {
                    return self
                        .hostname
                        .as_ref()
                        .is_some_and(|host| is_same_organization(host, domain));
                }
            }
        }
    }
}

/// The addresses in all From fields. `None` if a field is malformed, so that the next server might read any address from it.
fn authors_of(header: &[u8]) -> Option<Vec<EmailAddress>> {
    let mut found = Vec::new();
    for (name, value) in split_header(header).filter_map(split_field) {
        // Skip a From field that names no domain, such as a bare `MAILER-DAEMON`.
        if name == b"from" && value.iter().any(|byte| matches!(byte, b'@' | b'=')) {
            found.extend(authors::read(value)?);
        }
    }
    Some(found)
}

fn is_aligned(authors: Option<&[EmailAddress]>, domain: &DomainName) -> bool {
    let Some(authors) = authors else { return true };
    authors
        .iter()
        .filter_map(|author| author.domain().name())
        .any(|author| is_same_organization(author, domain))
}

/// Whether two domains have the same organizational domain, as DMARC's relaxed alignment requires. RFC 7489 §3.2
pub(crate) fn is_same_organization(one: &DomainName, other: &DomainName) -> bool {
    spam_signals::is_same_site(one.as_str(), other.as_str())
}
