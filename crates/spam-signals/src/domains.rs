//! What is known about domains without asking anybody.

use unicode_security::skeleton;

/// Providers of free mailboxes, by the first label of their domains, which many have in several countries.
const FREE_MAIL: &str = "126 163 aliyun aol daum foxmail freenet gmail gmx googlemail hanmail hotmail icloud inbox laposte libero live \
    mail msn naver outlook proton protonmail qq rambler rediffmail rocketmail seznam sina sohu tutanota web yahoo yandex yeah ymail zoho zohomail";

/// The first labels of the domains that the servers of free mailbox providers use, where those differ from their mail domains.
const PROVIDER_HOSTS: &str = "apple google kakao me";

/// Top-level domains that cost next to nothing, and that few good senders have.
const CHEAP_ENDINGS: &str = "bid bond buzz cam cf cfd click club cyou date download fun ga gq guru icu loan ml monster pw quest racing rest \
    sbs site stream tk top trade vip website win work xyz";

/// Sites on which anybody can have a short link or a page without a name.
const ANONYMOUS_HOSTS: &str = "000webhostapp.com appspot.com bit.do bit.ly cutt.ly ddns.net duckdns.org firebaseapp.com \
    firebasestorage.googleapis.com glitch.me ipfs.io is.gd ow.ly r2.dev rb.gy rebrand.ly s.id shorturl.at storage.googleapis.com t.ly \
    tiny.cc tinyurl.com web.app weebly.com wixsite.com workers.dev";

/// From this length on, a name that differs from another in one letter is taken for an imitation, not a coincidence.
const DISTINCTIVE_LETTERS: usize = 6;

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// The part of a host name that somebody has registered.
pub(crate) fn site(host: &str) -> &str {
    let found = psl2::lookup(host).and_then(|domain| domain.registrable_domain());
    found.unwrap_or(host)
}

/// The first label of the registered part of a host name: `example` of `mail.example.co.uk`.
#[must_use]
pub fn label(host: &str) -> &str {
    site(host).split('.').next().unwrap_or_default()
}

/// Whether two host names in lower case have the same registered domain, such as `example.co.uk`.
#[must_use]
pub fn is_same_site(one: &str, other: &str) -> bool {
    let ascii = |name: &str| idna::domain_to_ascii(name).unwrap_or_default();
    if !one.is_ascii() || !other.is_ascii() {
        return is_same_site(&ascii(one), &ascii(other));
    }
    !one.is_empty() && site(one) == site(other)
}

/// Whether anybody can get an address in a domain.
#[must_use]
pub fn is_free_mail(domain: &str) -> bool {
    has(FREE_MAIL, label(domain))
}

pub(crate) fn is_provider_host(host: &str) -> bool {
    is_free_mail(host) || has(PROVIDER_HOSTS, label(host))
}

pub(crate) fn has_cheap_ending(domain: &str) -> bool {
    domain
        .rsplit_once('.')
        .is_some_and(|(_, ending)| has(CHEAP_ENDINGS, ending))
}

pub(crate) fn is_anonymous_host(host: &str) -> bool {
    let is_below = |listed: &str| {
        host.strip_suffix(listed)
            .is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };
    ANONYMOUS_HOSTS.split(' ').any(is_below)
}

/// Whether a domain can be mistaken for another: its letters look alike (UTS 39), or one is added, missing, changed or swapped.
#[must_use]
pub fn looks_like(domain: &str, own: &str) -> bool {
    if is_same_site(domain, own) {
        return false;
    }
    let shown =
        |name: &str| idna::domain_to_unicode(site(&idna::domain_to_ascii(name).unwrap_or_default())).0;
    let [domain, own] = [domain, own].map(shown);
    let shape = |name: &str| String::from_iter(skeleton(name)).to_lowercase();
    if shape(&domain) == shape(&own) {
        return true;
    }

    // The same name under another country's top-level domain mostly belongs to the same organisation.
    let [name, own_name] = [&domain, &own].map(|it| it.split('.').next().unwrap_or_default());
    name != own_name
        && own_name.chars().count() >= DISTINCTIVE_LETTERS
        && strsim::osa_distance(&domain, &own) == 1
}
