//! Tracks the receiving sites (each the mail servers of one provider) that refuse our mail for a fault that only the operator can
//! fix: the SPF, DKIM or DMARC setup of one of our domains, or the reverse DNS (PTR) of one of our IP addresses. The command
//! `today` and the alerts show these refusals.
//!
//! A refusal ends when the site accepts mail of that domain or from that address, or when it has not been repeated for three days.
//! Any server can claim such a fault, so a site that is not a known large provider can raise alerts for only a few of our domains
//! and IP addresses.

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
use crate::{attempt::truncate_for_record, replies::RefusalCause, schedule::is_wait_running};

/// The key prefix of saved authentication refusals. The rest of each key is `SITE CAUSE SUBJECT`: the refusing provider, the failed
/// check, and our domain or IP address that was refused.
const STORE_KEY_PREFIX: &str = "unauthenticated/";

/// For this long after a refusal, a repetition is not saved again, and an IP address refused for its reverse DNS is avoided.
const RECENT_REFUSAL_PERIOD: Duration = Duration::from_hours(1);

/// A receiving site that is not a large provider can raise alerts for at most this many of our domains, and this many of our IP
/// addresses.
const MAX_REFUSED_SENDERS_PER_SMALL_PROVIDER: usize = 2;

/// The domain suffixes of the mail servers of large providers. Outlook.com must come first, because its servers are in the same
/// domain as those of Microsoft 365, and it has stricter rules for senders.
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

/// The word that stands for each refusal cause in the keys of saved refusals. These words are part of the stored format.
const STORED_CAUSE_NAMES: [(RefusalCause, &str); 6] = [
    (RefusalCause::Spf, "spf"),
    (RefusalCause::Dkim, "dkim"),
    (RefusalCause::SpfAndDkim, "spf+dkim"),
    (RefusalCause::Dmarc, "dmarc"),
    (RefusalCause::ReverseName, "ptr"),
    (RefusalCause::UnverifiedAuthor, "author"),
];

/// A receiving site's refusal of mail from one of our domains or IP addresses, because SPF, DKIM, DMARC or reverse DNS fails.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AuthenticationRefusal {
    /// The domain of the mail servers that refused the mail.
    pub site: String,
    /// Our domain whose authentication failed or, for a reverse DNS failure, our IP address.
    pub subject: String,
    /// When the receiving site refused the mail. Repetitions within the following hour are not recorded.
    pub at: Timestamp,
    /// The SMTP reply with which the receiving site refused the mail.
    pub reply: String,
    cause: RefusalCause,
}

/// Reads the authentication refusals of the last three days that have not ended. Does blocking reads of the store.
///
/// # Errors
/// Fails if the store cannot be read.
pub fn current_refusals(view: &View, now: Timestamp) -> Result<Vec<AuthenticationRefusal>, StoreError> {
    let saved = read_current(view, STORE_KEY_PREFIX, now)?.into_iter();
    Ok(saved
        .filter_map(|(name, record)| AuthenticationRefusal::from_saved_record(&name, record))
        .collect())
}

impl AuthenticationRefusal {
    /// Parses a saved refusal. Returns `None` if a newer release saved it with a cause that this release does not know.
    fn from_saved_record(name: &str, record: SiteLimit) -> Option<Self> {
        let (site, rest) = name.split_once(' ')?;
        let (word, subject) = rest.split_once(' ')?;
        let (cause, _) = STORED_CAUSE_NAMES.into_iter().find(|(_, known)| *known == word)?;
        Some(Self {
            site: site.to_owned(),
            subject: subject.to_owned(),
            at: record.since,
            reply: record.why.text,
            cause,
        })
    }

    /// Whether `subject` is one of our IP addresses rather than one of our domains.
    #[must_use]
    pub fn is_about_address(&self) -> bool {
        self.cause == RefusalCause::ReverseName
    }

    /// Whether the refusing site is a large provider, which has so many users that the refusal is urgent.
    #[must_use]
    pub fn is_of_large_provider(&self) -> bool {
        LARGE_PROVIDER_DOMAINS.contains(&self.site.as_str())
    }

    /// The failed check in a few words, written to follow "because" in a sentence.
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

    /// A sentence for the operator that names the DNS record to check.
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

/// The in-memory table of authentication refusals that deliveries consult. Each `host` argument is the server that actually
/// replied, so that a recipient domain cannot get a refusal attributed to a provider by naming that provider in its MX records.
pub(super) struct AuthenticationRefusals(SavedRefusals);

impl Default for AuthenticationRefusals {
    fn default() -> Self {
        Self(SavedRefusals::new(STORE_KEY_PREFIX))
    }
}

impl AuthenticationRefusals {
    pub(super) async fn load(&self, node: &Node) -> Result<(), Problem> {
        self.0.load(node).await
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All recorded refusals by the receiving site to which `host` belongs, including expired refusals.
    pub(super) fn refusals_by_provider_of(&self, host: &str) -> Vec<AuthenticationRefusal> {
        let saved = self.0.starting_with(&format!("{} ", site_name(host))).into_iter();
        saved
            .filter_map(|(name, record)| AuthenticationRefusal::from_saved_record(&name, record))
            .collect()
    }

    /// Whether the receiving site of `host` has refused `subject` (one of our domains or IP addresses) for this cause within the
    /// last [`RECENT_REFUSAL_PERIOD`].
    pub(super) fn was_refused_recently(
        &self,
        host: &str,
        cause: RefusalCause,
        subject: &str,
        now: Timestamp,
    ) -> bool {
        let record = self.0.get(&record_name(&site_name(host), cause, subject));
        record.is_some_and(|record| is_wait_running(record.since, record.until, now))
    }

    /// Records a refusal, and returns whether it was saved. A repetition within [`RECENT_REFUSAL_PERIOD`] is not saved, and neither
    /// is a refusal by a provider that is not among the known large ones and has already refused
    /// [`MAX_REFUSED_SENDERS_PER_SMALL_PROVIDER`] of our domains or addresses.
    pub(super) async fn record_refusal(
        &self,
        node: &Node,
        host: &str,
        cause: RefusalCause,
        subject: &str,
        reply: &str,
        now: Timestamp,
    ) -> bool {
        let site = site_name(host);
        if self.was_refused_recently(host, cause, subject, now)
            || !self.may_raise_alert(&site, cause, subject, now)
        {
            return false;
        }

        tracing::warn!(target: "angarium::outbound", site, subject, reply, "a site refuses mail that it cannot authenticate");
        let record = SiteLimit {
            connections: 0,
            failures: 1,
            since: now,
            until: now + RECENT_REFUSAL_PERIOD,
            why: Reason::new(ReasonKind::Refused, truncate_for_record(reply.to_owned())),
        };
        self.0
            .insert(node, &record_name(&site, cause, subject), record)
            .await;
        true
    }

    /// Deletes a refusal, because its receiving site has now accepted mail of the same domain or from the same IP address.
    pub(super) async fn delete_refusal(&self, node: &Node, refusal: &AuthenticationRefusal) {
        let AuthenticationRefusal { site, subject, .. } = refusal;
        if self
            .0
            .remove(node, &record_name(site, refusal.cause, subject))
            .await
        {
            tracing::info!(target: "angarium::outbound", site, subject, "a site takes mail again that it could not authenticate");
        }
    }

    /// Whether a receiving site may still raise an alert for this domain or IP address, given [`MAX_REFUSED_SENDERS_PER_SMALL_PROVIDER`].
    fn may_raise_alert(&self, site: &str, cause: RefusalCause, subject: &str, now: Timestamp) -> bool {
        if LARGE_PROVIDER_DOMAINS.contains(&site) {
            return true;
        }

        let is_about_address = cause == RefusalCause::ReverseName;
        let mut other_subjects = BTreeSet::new();
        for (name, record) in self.0.starting_with(&format!("{site} ")) {
            if is_current(&record, now)
                && let Some(refusal) = AuthenticationRefusal::from_saved_record(&name, record)
                && refusal.is_about_address() == is_about_address
                && refusal.subject != subject
            {
                other_subjects.insert(refusal.subject);
            }
        }
        other_subjects.len() < MAX_REFUSED_SENDERS_PER_SMALL_PROVIDER
    }
}

/// Whether the mail server `host` belongs to a large provider, such as Gmail or Outlook.com.
pub(super) fn is_of_large_provider(host: &str) -> bool {
    LARGE_PROVIDER_DOMAINS.contains(&site_name(host).as_str())
}

/// The name of the site (the group of servers with the same rules for senders) to which a mail server belongs.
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
    let word = STORED_CAUSE_NAMES.iter().find(|(known, _)| *known == cause);
    let word = word
        .map(|(_, word)| *word)
        .expect_or_default("each cause has a word");
    format!("{site} {word} {subject}")
}

#[cfg(test)]
mod tests;
