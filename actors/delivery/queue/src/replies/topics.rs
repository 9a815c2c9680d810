//! Finds out what the text of a refusal speaks of. Pure code.
//!
//! Each topic is shown by a single phrase. So the phrases that were found can stand for a text that must not be kept.

/// Something that a refusal can speak of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    /// An address does not exist or is closed.
    NoSuchAddress,
    /// A domain does not exist or takes no mail.
    NoSuchDomain,
    MailboxFull,
    /// The cause will go away, or is a fault of the server.
    Passing,
    TooManyRecipients,
    /// Too much mail, without saying whose.
    Rate,
    /// A limit that a new connection resets.
    PerSession,
    /// The server wants fewer connections, or less mail from this IP address.
    ClientLimit,

    ClientAddress,
    Sender,
    SenderDomain,
    Recipient,
    Content,
    Spam,
    /// The header is wrong. Such a reply can name the field DKIM-Signature.
    Malformed,
    /// The name that this server gives in HELO or EHLO.
    HelloName,
    /// The server passes no mail on for this client or to this domain.
    Relaying,
    /// The server has asked another one about an address, usually the sender's, and quotes the answer.
    Callout,

    /// A check of the sender has failed, without saying which.
    Unauthenticated,
    Spf,
    SpfPassed,
    Dkim,
    DkimPassed,
    Dmarc,
    DmarcPassed,
    /// SPF or DKIM has passed, but for another domain than the author's.
    Alignment,
    /// The domain that SPF or DKIM has proven. Gmail limits mail by it.
    ProvenDomain,
    ReverseName,
    /// A smart host sends only for authors that it knows.
    UnverifiedAuthor,
}

/// The phrases of each topic: whole words in lower case, without punctuation.
#[rustfmt::skip]
pub(super) const PHRASES: &[(Topic, &[&str])] = &[
    (Topic::NoSuchAddress, &[
        "user unknown", "unknown", "no such", "not exist", "not exists", "doesn't exist", "nonexistent", "non existent",
        "not found", "not be found", "wasn't found", "no mailbox", "no longer", "not our customer", "not our user",
        "invalid recipient", "invalid address", "invalid mailbox", "invalid user", "not a valid", "bad destination",
        "mailbox unavailable", "unrouteable", "unroutable", "disabled", "deactivated", "discontinued", "inactive",
        "inactivity", "gone", "has moved", "resolver.adr.recipnotfound", "resolver.adr.recipientnotfound",
        "resolver.adr.exrecipnotfound", "unallocated", "unbekannt", "inconnu", "desconocido",
    ]),
    (Topic::NoSuchDomain, &[
        "null mx", "nullmx", "domain not found", "host not found", "host unknown", "unknown domain", "no such domain",
        "recipient domain", "does not accept mail",
    ]),
    (Topic::MailboxFull, &[
        "mailbox full", "mailbox is full", "inbox is full", "over quota", "overquota", "quota exceeded", "storage",
        "quota violation", "mailbox size", "pleine",
    ]),
    (Topic::Passing, &[
        "greylisted", "temporary", "temporarily", "at the moment", "at this time", "currently", "later", "unknown error",
    ]),
    (Topic::TooManyRecipients, &[
        "too many recipients", "multiple regions", "per transaction", "separate transaction", "another transaction",
    ]),
    (Topic::Rate, &[
        "rate limit", "rate limited", "rate limiting", "ratelimit", "ratelimited", "unusual rate", "too many messages",
        "too many emails", "too many mails", "too much mail", "too fast", "too quickly", "slow down", "send less",
        "throttled", "throttling", "this hour", "per hour", "hourly", "daily",
    ]),
    (Topic::PerSession, &[
        "this session", "per session", "one session", "single session", "this connection", "per connection",
        "one connection", "single connection",
    ]),
    (Topic::ClientLimit, &[
        "too many connections", "too many sessions", "too many concurrent", "too many simultaneous",
        "concurrent connections", "connection rate", "connection limit", "connection frequency", "too much mail from",
        "ip reputation", "ofr 999",
    ]),

    (Topic::ClientAddress, &["ip", "ips", "netblock", "client host", "this client", "your host", "your server"]),
    (Topic::Sender, &["sender", "mail from command", "after mail from", "mailfrom", "from address", "return path"]),
    (Topic::SenderDomain, &[
        "sending domain", "sender domain", "sender's domain", "your domain", "mailfrom domain", "mail from domain",
    ]),
    (Topic::Recipient, &["recipient has", "recipient is", "receiving", "this user", "the user", "mailbox"]),
    (Topic::Content, &["content", "url", "links", "attachment", "virus", "message id", "message size"]),
    (Topic::Spam, &["spam", "unsolicited"]),
    (Topic::Malformed, &["duplicate header", "illegal header"]),
    (Topic::HelloName, &["helo", "ehlo"]),
    // Not "relay" alone: Postfix has "User unknown in relay recipient table".
    (Topic::Relaying, &[
        "relaying", "relay access", "relay denied", "relay disabled", "relay is", "relay not", "no relay", "not relay",
        "to relay",
    ]),
    (Topic::Callout, &["callout", "callback", "verification failed for"]),

    (Topic::Unauthenticated, &["authentication information", "sender is unauthenticated", "authentication level"]),
    // Each "xgemail" is a code of Sophos.
    (Topic::Spf, &[
        "spf", "sender policy framework", "is not allowed to send mail from", "owner discourages use of this host",
        "neither permitted nor denied", "does not designate", "xgemail 0002",
    ]),
    (Topic::SpfPassed, &["spf pass", "spf passed"]),
    (Topic::Dkim, &["dkim", "xgemail 0001"]),
    (Topic::DkimPassed, &["dkim pass", "dkim passed"]),
    (Topic::Dmarc, &["dmarc", "unauthenticated email from", "message not accepted for policy reasons", "xgemail 0003"]),
    (Topic::DmarcPassed, &["dmarc pass", "dmarc passed"]),
    (Topic::Alignment, &["aligned", "alignment"]),
    (Topic::ProvenDomain, &["your spf domain", "your dkim domain"]),
    (Topic::ReverseName, &[
        "ptr", "rdns", "fcrdns", "reverse dns", "reverse lookup", "reverse hostname", "cannot find your hostname",
        "ip name lookup failed", "ip name possibly forged", "failed to find host name", "no host name found for ip",
        "does not match any ip address",
    ]),
    (Topic::UnverifiedAuthor, &["email address is not verified", "verified sender identity", "send as this sender"]),
];

/// The topics of a text, each with the first phrase that shows it.
pub(super) struct Topics(Vec<(Topic, &'static str)>);

impl Topics {
    /// `text` is in lower case.
    pub(super) fn of(text: &str) -> Self {
        let words = without_punctuation(text);

        let mut found = Vec::new();
        for (topic, phrases) in PHRASES {
            if let Some(phrase) = phrases.iter().find(|phrase| has_phrase(&words, phrase)) {
                found.push((*topic, *phrase));
            }
        }
        Self(found)
    }

    pub(super) fn has(&self, topic: Topic) -> bool {
        self.0.iter().any(|(found, _)| *found == topic)
    }

    pub(super) fn has_any(&self, topics: &[Topic]) -> bool {
        topics.iter().any(|topic| self.has(*topic))
    }

    pub(super) fn phrases(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().map(|(_, phrase)| *phrase)
    }
}

/// `words` has a space before and after each word.
fn has_phrase(words: &str, phrase: &str) -> bool {
    words.match_indices(phrase).any(|(start, _)| {
        let before = words.get(..start).unwrap_or_default();
        let after = words.get(start + phrase.len()..).unwrap_or_default();
        before.ends_with(' ') && after.starts_with(' ')
    })
}

/// The words of a text, with a space before and after each. A domain name or a link stays one word, so that `spf.example` does not
/// speak of SPF.
fn without_punctuation(text: &str) -> String {
    let mut words = " ".to_owned();
    for piece in text.split_whitespace() {
        let piece = piece.trim_matches(|letter: char| !letter.is_alphanumeric());
        if piece.contains('.') {
            words.extend([piece, " "]);
            continue;
        }

        let parts = piece.split(|letter: char| !letter.is_alphanumeric() && letter != '\'');
        for word in parts.filter(|word| !word.is_empty()) {
            words.extend([word, " "]);
        }
    }
    words
}
