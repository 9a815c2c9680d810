//! Detects the topics that the text of an SMTP refusal mentions, such as a full mailbox or SPF. Does no I/O.
//!
//! A single phrase is enough to show a topic. So the phrases that were found can be stored instead of a reply text that may quote a
//! secret link.

/// A subject that the text of an SMTP refusal can mention.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    /// The reply says that an address does not exist or is closed.
    NoSuchAddress,
    /// The reply says that a domain does not exist or accepts no mail.
    NoSuchDomain,
    MailboxFull,
    /// The reply says that the cause is temporary, or is a fault of the server.
    Passing,
    TooManyRecipients,
    /// The reply mentions a rate limit, without saying whether it applies to our IP address, a sender or a recipient.
    Rate,
    /// The reply names a limit for each session, which a new connection resets.
    PerSession,
    /// The server wants fewer connections, or less mail from this IP address.
    ClientLimit,

    ClientAddress,
    Sender,
    SenderDomain,
    Recipient,
    Content,
    Spam,
    /// The reply says that the message's header is malformed. Such a reply can name the field DKIM-Signature without reporting a
    /// DKIM failure.
    Malformed,
    /// The reply mentions the name that this server gives in HELO or EHLO.
    HelloName,
    /// The server refuses to relay mail for this client or to this domain.
    Relaying,
    /// The server has asked another server to verify an address, usually the sender's (a callout), and quotes that server's answer.
    Callout,

    /// The reply says that sender authentication has failed, without naming the check.
    Unauthenticated,
    Spf,
    SpfPassed,
    Dkim,
    DkimPassed,
    Dmarc,
    DmarcPassed,
    /// The reply mentions DMARC alignment: SPF or DKIM has passed, but for a domain other than the author's.
    Alignment,
    /// The reply mentions the domain that SPF or DKIM has verified. Gmail applies its rate limits to that domain.
    ProvenDomain,
    ReverseName,
    /// The reply comes from a smart host that sends only for verified From addresses.
    UnverifiedAuthor,
}

/// The phrases that show each topic. They are whole words in lower case, without punctuation.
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
    // The word "relay" alone is not listed, because Postfix reports an unknown user with "User unknown in relay recipient table".
    (Topic::Relaying, &[
        "relaying", "relay access", "relay denied", "relay disabled", "relay is", "relay not", "no relay", "not relay",
        "to relay",
    ]),
    (Topic::Callout, &["callout", "callback", "verification failed for"]),

    (Topic::Unauthenticated, &["authentication information", "sender is unauthenticated", "authentication level"]),
    // The "xgemail" phrases here and below are error codes of Sophos.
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

/// The topics found in a reply's text, each with the first phrase that shows it.
pub(super) struct Topics(Vec<(Topic, &'static str)>);

impl Topics {
    /// Finds the topics of a reply's text, which must be in lower case.
    pub(super) fn find_in(text: &str) -> Self {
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

/// Whether `words` contains the phrase as whole words. `words` must have a space before and after each word.
fn has_phrase(words: &str, phrase: &str) -> bool {
    words.match_indices(phrase).any(|(start, _)| {
        let before = words.get(..start).unwrap_or_default();
        let after = words.get(start + phrase.len()..).unwrap_or_default();
        before.ends_with(' ') && after.starts_with(' ')
    })
}

/// Splits a text into words, with a space before and after each word. A domain name or a link stays one word, so that `spf.example`
/// does not count as a mention of SPF.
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
