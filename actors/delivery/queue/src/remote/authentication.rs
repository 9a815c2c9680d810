//! The sites that refuse mail for something that only the operator can mend: the SPF, DKIM or DMARC of one of our domains, or the
//! reverse name (PTR) of one of our addresses. `today` and the alerts show them.
//!
//! Such a refusal ends when the site takes mail of that domain or from that address, or when it was not repeated for three days.
//! Any server can claim such a fault, so a small site raises alerts for only a few domains and addresses.

use std::{collections::BTreeSet, time::Duration};

use invariant::Invariant;
use message::Timestamp;
use mx::site_of;
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    engine::StoreError,
    record::{
        outbound::SiteLimit,
        reason::{Reason, ReasonKind},
    },
    view::View,
};

use super::saved_refusals::{SavedRefusals, is_current, read_current};
use crate::{attempt::truncate_for_record, replies::RefusalCause, schedule::is_waiting};

/// Precedes the names of the saved refusals, which are `SITE CAUSE SUBJECT`.
const PREFIX: &str = "unauthenticated/";

/// For so long a repeated refusal is not saved again, and an address without a reverse name is avoided.
const HOLD_TIME: Duration = Duration::from_hours(1);

/// For how many of our domains, and for how many of our addresses, a site that is not a large provider can raise an alert.
const MAX_SUBJECTS_OF_SMALL_SITE: usize = 2;

/// The ends of the names of the mail servers of large providers. Outlook.com comes first, because it asks more of senders than
/// Microsoft 365, whose servers are in the same domain.
const LARGE_PROVIDER_DOMAINS: [&str; 9] = [
    "olc.protection.outlook.com",
    "outlook.com",
    "mx.microsoft",
    "google.com",
    "googlemail.com",
    "yahoodns.net",
    "icloud.com",
    "gmx.net",
    "web.de",
];

/// The causes with the words that stand for them in saved names. The words are a stored format.
const CAUSES: [(RefusalCause, &str); 6] = [
    (RefusalCause::Spf, "spf"),
    (RefusalCause::Dkim, "dkim"),
    (RefusalCause::SpfAndDkim, "spf+dkim"),
    (RefusalCause::Dmarc, "dmarc"),
    (RefusalCause::ReverseName, "ptr"),
    (RefusalCause::UnverifiedAuthor, "author"),
];

/// A site's refusal of mail of one domain, or from one address.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AuthenticationRefusal {
    /// The domain of the servers that have refused.
    pub site: String,
    /// Our domain or, for a reverse name, our address.
    pub subject: String,
    /// When the site has refused. It may have done so again in the hour after that.
    pub at: Timestamp,
    /// The site's reply.
    pub reply: String,
    cause: RefusalCause,
}

/// The refusals that still count. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn current_refusals(view: &View, now: Timestamp) -> Result<Vec<AuthenticationRefusal>, StoreError> {
    let saved = read_current(view, PREFIX, now)?.into_iter();
    Ok(saved
        .filter_map(|(name, record)| AuthenticationRefusal::read(&name, record))
        .collect())
}

impl AuthenticationRefusal {
    /// `None` if a newer release has saved it with a cause that this one does not know.
    fn read(name: &str, record: SiteLimit) -> Option<Self> {
        let (site, rest) = name.split_once(' ')?;
        let (word, subject) = rest.split_once(' ')?;
        let (cause, _) = CAUSES.into_iter().find(|(_, known)| *known == word)?;
        Some(Self {
            site: site.to_owned(),
            subject: subject.to_owned(),
            at: record.since,
            reply: record.why.text,
            cause,
        })
    }

    /// Whether the subject is an address, and not a domain.
    #[must_use]
    pub fn is_about_address(&self) -> bool {
        self.cause == RefusalCause::ReverseName
    }

    /// Whether the site has so many users that the refusal is urgent.
    #[must_use]
    pub fn is_of_large_provider(&self) -> bool {
        LARGE_PROVIDER_DOMAINS.contains(&self.site.as_str())
    }

    /// The reason in a few words, which follow "because".
    #[must_use]
    pub const fn fault(&self) -> &'static str {
        match self.cause {
            RefusalCause::Spf => "SPF fails",
            RefusalCause::Dkim => "DKIM fails",
            RefusalCause::SpfAndDkim => "SPF or DKIM fails",
            RefusalCause::Dmarc => "DMARC fails",
            RefusalCause::ReverseName => "its reverse name is missing or wrong",
            RefusalCause::UnverifiedAuthor => "the sender is not verified there",
        }
    }

    /// A sentence that names the record to check.
    #[must_use]
    pub fn advice(&self) -> String {
        let subject = &self.subject;
        match self.cause {
            RefusalCause::Spf => {
                format!(
                    "Check that the SPF record (TXT of {subject}) allows each address from which mail leaves."
                )
            }
            RefusalCause::Dkim => format!(
                "Check the DKIM records (TXT below _domainkey.{subject}), and that no relay changes the mail."
            ),
            RefusalCause::SpfAndDkim => format!(
                "Check the SPF record (TXT of {subject}) and the DKIM records (TXT below _domainkey.{subject})."
            ),
            RefusalCause::Dmarc => format!(
                "Check the DMARC record (TXT of _dmarc.{subject}), and the SPF and DKIM records of the domain in From."
            ),
            RefusalCause::ReverseName => format!(
                "Check the PTR record of {subject}, which the provider of that address sets. Its name must lead back to the address."
            ),
            RefusalCause::UnverifiedAuthor => format!("Verify {subject} in your account at the smart host."),
        }
    }
}

/// The refusals as deliveries know them. A `host` is the server that has replied, so no domain can speak for a provider.
pub(super) struct AuthenticationRefusals(SavedRefusals);

impl Default for AuthenticationRefusals {
    fn default() -> Self {
        Self(SavedRefusals::new(PREFIX))
    }
}

impl AuthenticationRefusals {
    pub(super) async fn load(&self, node: &Node) -> Result<(), Problem> {
        self.0.load(node).await
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The refusals of the site of a server, also those that no longer count.
    pub(super) fn of_site(&self, host: &str) -> Vec<AuthenticationRefusal> {
        let saved = self.0.starting_with(&format!("{} ", site_name(host))).into_iter();
        saved
            .filter_map(|(name, record)| AuthenticationRefusal::read(&name, record))
            .collect()
    }

    /// Whether the site of a server has given this refusal within [`HOLD_TIME`].
    pub(super) fn was_refused_recently(
        &self,
        host: &str,
        cause: RefusalCause,
        subject: &str,
        now: Timestamp,
    ) -> bool {
        let record = self.0.get(&record_name(&site_name(host), cause, subject));
        record.is_some_and(|record| is_waiting(record.since, record.until, now))
    }

    /// Notes a refusal. Returns whether it was saved, which a repetition within [`HOLD_TIME`] is not.
    pub(super) async fn note_refusal(
        &self,
        node: &Node,
        host: &str,
        cause: RefusalCause,
        subject: &str,
        reply: &str,
        now: Timestamp,
    ) -> bool {
        let site = site_name(host);
        if self.was_refused_recently(host, cause, subject, now) || !self.has_room(&site, cause, subject, now)
        {
            return false;
        }

        tracing::warn!(target: "angarium::outbound", site, subject, reply, "a site refuses mail that it cannot authenticate");
        let record = SiteLimit {
            connections: 0,
            failures: 1,
            since: now,
            until: now + HOLD_TIME,
            why: Reason::new(ReasonKind::Refused, truncate_for_record(reply.to_owned())),
        };
        self.0
            .insert(node, &record_name(&site, cause, subject), record)
            .await;
        true
    }

    /// Ends a refusal, because its site has taken such mail.
    pub(super) async fn end(&self, node: &Node, refusal: &AuthenticationRefusal) {
        let AuthenticationRefusal { site, subject, .. } = refusal;
        if self
            .0
            .remove(node, &record_name(site, refusal.cause, subject))
            .await
        {
            tracing::info!(target: "angarium::outbound", site, subject, "a site takes mail again that it could not authenticate");
        }
    }

    /// Whether a site may raise an alert for this domain or address.
    fn has_room(&self, site: &str, cause: RefusalCause, subject: &str, now: Timestamp) -> bool {
        if LARGE_PROVIDER_DOMAINS.contains(&site) {
            return true;
        }

        let is_about_address = cause == RefusalCause::ReverseName;
        let mut other_subjects = BTreeSet::new();
        for (name, record) in self.0.starting_with(&format!("{site} ")) {
            if is_current(&record, now)
                && let Some(refusal) = AuthenticationRefusal::read(&name, record)
                && refusal.is_about_address() == is_about_address
                && refusal.subject != subject
            {
                other_subjects.insert(refusal.subject);
            }
        }
        other_subjects.len() < MAX_SUBJECTS_OF_SMALL_SITE
    }
}

/// Whether a server belongs to a large provider.
pub(super) fn is_of_large_provider(host: &str) -> bool {
    LARGE_PROVIDER_DOMAINS.contains(&site_name(host).as_str())
}

/// The servers that judge mail alike.
fn site_name(host: &str) -> String {
    let host = host.to_ascii_lowercase();
    let is_within = |domain: &&str| {
        let rest = host.strip_suffix(*domain);
        rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    match LARGE_PROVIDER_DOMAINS.into_iter().find(is_within) {
        Some(provider) => provider.to_owned(),
        None => site_of(&host),
    }
}

fn record_name(site: &str, cause: RefusalCause, subject: &str) -> String {
    let word = CAUSES.iter().find(|(known, _)| *known == cause);
    let word = word
        .map(|(_, word)| *word)
        .expect_or_default("each cause has a word");
    format!("{site} {word} {subject}")
}

#[cfg(test)]
mod tests;
