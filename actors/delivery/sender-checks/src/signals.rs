//! The built-in signals of a message, with those that need DNS or the directory. They are only recorded here: each delivery decides
//! for its account.

use directory::DirectorySnapshot;
use futures_util::future::join_all;
use message::{DomainName, EmailAddress, TenantId};
use sender_auth::AuthResult;
use spam_signals::{Arrival, Examiner, Letter, Points, Report, ReverseName, Signal, looks_like};
use telemetry::INBOUND_LISTS_FAILED;

use crate::{ClientChecks, Findings, Screener, dns_lists::is_listed};

/// The most domains from the links of a message that are looked up in each DNS list.
const MAX_LINKED_SITES: usize = 8;
/// The most recipients that are compared with the message.
const MAX_RECIPIENTS: usize = 10;

/// A complete message with its envelope.
pub struct ExaminedMail<'a> {
    /// The examiner, which has read the whole message.
    pub examiner: Examiner,
    /// The name of the client in EHLO.
    pub helo: &'a str,
    /// The recipients, as the client has named them.
    pub recipients: Vec<EmailAddress>,
    /// The tenant of the recipients.
    pub tenant: TenantId,
    /// The directory, for the tenant's domains and the names of its people.
    pub directory: &'a DirectorySnapshot,
}

impl Screener {
    /// An examiner that reads the message as it arrives; `None` if the spam signals are turned off.
    #[must_use]
    pub fn examiner(&self) -> Option<Examiner> {
        self.settings.signals.then(Examiner::default)
    }

    /// Adds the field with the signals to the result of [`Self::check_message`].
    pub async fn add_signals(&self, client: &ClientChecks, mail: ExaminedMail<'_>, findings: &mut Findings) {
        self.add_known_signals(client, mail, findings).await;
    }

    /// Like [`Self::add_signals`]. Returns `false` if a signal may be missing, because the author may have the name of somebody who
    /// is not loaded yet.
    pub async fn add_known_signals(
        &self,
        client: &ClientChecks,
        mut mail: ExaminedMail<'_>,
        findings: &mut Findings,
    ) -> bool {
        let letter = std::mem::take(&mut mail.examiner).finish();
        mail.recipients.truncate(MAX_RECIPIENTS);

        let spf = client.spf.as_ref().map(|spf| spf.outcome);
        let arrival = Arrival {
            client: Some(client.address),
            name: match &client.reputation.name {
                Some(name) => ReverseName::Confirmed(name.clone()),
                None if client.reputation.is_unnamed => ReverseName::Missing,
                None => ReverseName::Unknown,
            },
            helo: Some(mail.helo.to_lowercase()),
            has_failed_spf: matches!(spf, Some(AuthResult::Fail | AuthResult::SoftFail)),
            proven_domains: findings.proven_domains.take(),
            recipients: mail.recipients.iter().map(EmailAddress::lookup_key).collect(),
            at: Some(self.node.clock.timestamp()),
        };

        let mut report = letter.report(&arrival);
        add_impersonation(&letter, &mail, arrival.proven_domains.is_some(), &mut report);
        report.listings.clone_from(&client.reputation.listings);
        report.listings.extend(self.listings_of_links(&letter).await);

        findings.fields += &report.field();
        findings
            .notes
            .push(format!("signals: {} points", report.points()));
        letter.is_discussion()
            || mail
                .directory
                .is_certain_of_name(mail.tenant, &letter.author.name)
    }

    /// The DNS lists that list a domain from the message's links, each with its points. A list that does not answer is skipped.
    async fn listings_of_links(&self, letter: &Letter) -> Vec<(String, Points)> {
        let lists = Vec::from_iter(self.lists.iter().filter(|(_, list)| list.links));
        if lists.is_empty() {
            return Vec::new();
        }

        let dns = self.resolver.within(self.settings.dns_timeout);
        let sites = letter.linked_sites(MAX_LINKED_SITES);
        let lookups = lists
            .iter()
            .map(|(_, list)| join_all(sites.iter().map(|site| is_listed(&dns, list, site))));
        let answers = join_all(Vec::from_iter(lookups)).await;

        let mut listings = Vec::new();
        for ((name, list), answers) in lists.into_iter().zip(answers) {
            INBOUND_LISTS_FAILED.count(answers.iter().any(Result::is_err).into());
            if answers.iter().any(|answer| matches!(answer, Ok(true))) {
                listings.push((name.clone(), Points::tenths(10 * list.points)));
            }
        }
        listings
    }
}

fn add_impersonation(letter: &Letter, mail: &ExaminedMail<'_>, is_checked: bool, report: &mut Report) {
    let domain = letter.author_domain();
    let tenant_of_author = DomainName::parse_utf8(domain)
        .ok()
        .and_then(|name| mail.directory.tenant_of_domain(&name));
    let is_own = tenant_of_author == Some(mail.tenant);

    if !is_own {
        let mut own_domains = mail.recipients.iter().filter_map(|to| to.domain().name());
        report.add_if(
            own_domains.any(|own| looks_like(domain, own.as_str())),
            Signal::LookAlikeDomain,
        );
    }

    // Skip the impersonation checks for mailing lists and issue trackers, which pass on what colleagues write under their names.
    if !letter.is_discussion() {
        let is_named = mail.directory.has_person_named(mail.tenant, &letter.author.name);
        report.add_if(is_named && !is_own, Signal::ColleaguesName);
        report.add_if(
            is_own && is_checked && !report.is_author_proven,
            Signal::ForgedOwnDomain,
        );
    }
}
