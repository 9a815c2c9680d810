//! The signals of links, and their hosts for DNS lists.

use std::{collections::BTreeSet, net::Ipv4Addr};

use memchr::memmem;

use crate::{Arrival, Letter, Report, Signal, domains, is_same_site};

/// The most links of a message that are examined, and the most bytes of each.
const MAX_LINKS: usize = 200;
const MAX_LINK: usize = 512;

/// A link to the web.
struct Link<'t> {
    /// The host of the link, in lower case.
    host: String,
    /// What follows the host.
    path: &'t str,
    /// What follows the link, as far as it may be examined.
    after: &'t str,
}

impl<'t> Link<'t> {
    /// Reads the text after `://`.
    fn of(text: &'t str) -> Self {
        let text = text.split_at(text.floor_char_boundary(2 * MAX_LINK)).0;
        let end = text
            .find(|it: char| it.is_whitespace() || "\"'<>()".contains(it))
            .unwrap_or(text.len());
        let (link, after) = text.split_at(end);
        let (authority, path) = link.split_at(link.find(['/', '?', '#', '\\']).unwrap_or(link.len()));

        let host = authority
            .rsplit('@')
            .next()
            .and_then(|it| it.split(':').next())
            .unwrap_or_default();
        Self {
            host: host
                .trim_end_matches(|it: char| !it.is_alphanumeric())
                .to_lowercase(),
            path,
            after,
        }
    }

    /// The host that the link's visible text shows, if that text is itself a URL.
    fn shown_host(&self) -> Option<String> {
        let (_, content) = self.after.split_once('>')?;
        let text = content.split('<').next()?.trim();
        let rest = text.strip_prefix("https://").or(text.strip_prefix("http://"))?;
        Some(Link::of(rest).host)
    }
}

impl Letter {
    /// The links that a reader can follow. In HTML this excludes the URLs of images, fonts and standards.
    fn links(&self) -> impl Iterator<Item = Link<'_>> {
        let is_html = !self.html.is_empty();
        let source = if is_html { &self.html } else { &self.text };
        let places = memmem::find_iter(source.as_bytes(), b"://").filter(move |at| {
            let before = source
                .as_bytes()
                .get(at.saturating_sub(12)..*at)
                .unwrap_or_default()
                .to_ascii_lowercase();
            memmem::find(&before, b"http").is_some() && (!is_html || memmem::find(&before, b"href").is_some())
        });
        places
            .filter_map(|at| source.get(at + 3..))
            .take(MAX_LINKS)
            .map(Link::of)
    }

    /// The registered domains to which the message's links lead, in the order of their first link.
    #[must_use]
    pub fn linked_sites(&self, most: usize) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let hosts = self
            .links()
            .filter_map(|link| idna::domain_to_ascii(&link.host).ok());
        let names = hosts.filter(|host| host.contains('.') && host.parse::<Ipv4Addr>().is_err());
        let sites = names.map(|host| domains::site(&host).to_owned());
        sites
            .filter(|site| seen.insert(site.clone()))
            .take(most)
            .collect()
    }
}

pub(crate) fn examine(letter: &Letter, arrival: &Arrival, report: &mut Report) {
    // Skip replies, which may quote any link. Newsletters get an exception below, because they count clicks through other sites.
    if letter.is_reply() {
        return;
    }
    for link in letter.links() {
        let address = link.host.parse::<Ipv4Addr>();
        report.add_if(
            address.is_ok_and(|it| !it.is_private() && !it.is_loopback()),
            Signal::LinkToAddress,
        );
        if letter.is_newsletter() && report.is_author_proven
            || is_same_site(&link.host, letter.author_domain())
        {
            continue;
        }

        let path = link.path.to_lowercase().replace("%40", "@");
        let is_unsubscribing = path.contains("unsub") || path.contains("optout");
        report.add_if(
            !is_unsubscribing && arrival.recipients.iter().any(|to| path.contains(to.as_str())),
            Signal::RecipientInLink,
        );
        report.add_if(
            domains::is_anonymous_host(&link.host) || domains::has_cheap_ending(&link.host),
            Signal::AnonymousLink,
        );

        // Gateways that rewrite links for checking keep the real host in the path of their own link.
        let is_other =
            |shown: String| !is_same_site(&shown, &link.host) && !path.contains(domains::label(&shown));
        report.add_if(link.shown_host().is_some_and(is_other), Signal::MisleadingLink);
    }
}
