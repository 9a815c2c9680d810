//! What the refusal of another server means: whether the message bounces or waits, whether the address is gone, and whether the
//! site wants less mail. Pure code.
//!
//! The codes decide, except for the replies in [`KNOWN`]. Those are recognised by their text alone, whoever sends them: providers
//! host many domains, and gateways repeat what they were told.

use directory::suppressions::is_for_good;
use message::dsn::EnhancedCode;
use smtp::client::{ClientPhase, ServerReply};

use self::{
    Meaning::{NoSuchAddress, Throttled, Wait},
    Phases::{All, FromRecipient, OnlyRecipient},
};

/// What follows from a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Judgement {
    /// With class 4 the message waits, with class 5 it bounces. The address is suppressed if it [`is_for_good`].
    pub(crate) status: EnhancedCode,
    /// Whether the site wants less mail from this server.
    is_throttled: bool,
}

#[derive(Clone, Copy)]
enum Meaning {
    /// The recipient does not exist or is closed.
    NoSuchAddress,
    /// It passes, or the administrator of this server can mend it.
    Wait,
    /// The same, and the site gets fewer connections.
    Throttled,
}

/// Where a reply has its meaning.
#[derive(Clone, Copy)]
enum Phases {
    All,
    /// After RCPT.
    OnlyRecipient,
    /// After RCPT, DATA or the message.
    FromRecipient,
}

/// Replies whose codes mislead: the phases, how the reply begins, words in it in lower case, and the meaning.
const KNOWN: &[(Phases, &str, &str, Meaning)] = &[
    // The reverse name (PTR) of this server is wrong. RFC 7372 §3.3
    (All, "550 5.7.25 ", "", Wait),
    // GoDaddy and QQ
    (All, "550 ", "too many recipients this hour", Throttled),
    (All, "550 ", "frequency limited", Throttled),
    // Gmail
    (FromRecipient, "550 5.2.1 ", "receiving mail at a rate", Wait),
    (FromRecipient, "550 5.2.1 ", "receiving email at a rate", Wait),
    (All, "450 4.2.1 ", "relay limit exceeded", Throttled),
    (All, "550 5.4.5 ", "daily", Throttled),
    (All, "550 5.7.1 ", "daily smtp relay", Throttled),
    (All, "550 5.7.1 ", "invalid credentials for relay", Wait),
    (All, "550 5.7.0 ", "mail relay denied", Wait),
    // Microsoft
    (All, "432 4.3.2 ", "concurrent connections", Throttled),
    (All, "432 4.3.2 ", "sender thread limit", Throttled),
    (All, "5", "submission quota exceeded", Throttled),
    (All, "5", "submissionquotaexceeded", Throttled),
    (All, "550 5.1.90 ", "", Throttled),
    (All, "550 5.7.233 ", "", Throttled),
    (FromRecipient, "5", "per hour message receive limit", Wait),
    (FromRecipient, "5", "messages they can receive per hour", Wait),
    (
        OnlyRecipient,
        "550 5.4.1 ",
        "recipient address rejected: access denied",
        NoSuchAddress,
    ),
    (
        OnlyRecipient,
        "550 5.5.0 ",
        "requested action not taken: mailbox unavailable",
        NoSuchAddress,
    ),
    // Yahoo and AOL
    (All, "4", "[ts", Throttled),
    (All, "451 ", "resources temporarily", Throttled),
    (FromRecipient, "552 ", "mailbox not found", NoSuchAddress),
    (FromRecipient, "554 ", "this user doesn't have a", NoSuchAddress),
    (FromRecipient, "554 ", "this mailbox is disabled", NoSuchAddress),
    // iCloud
    (All, "4", "due to excessive volume", Throttled),
    // Amazon SES
    (All, "454 ", "throttling failure", Throttled),
    (All, "554 ", "email address is not verified", Wait),
    (All, "554 ", "is not authorized to perform", Wait),
];

/// Phrases which show that an SMTP reply refuses the sender, not the recipient. Many servers delay such a refusal until RCPT.
const ABOUT_SENDER: [&str; 2] = ["sender address", "sender verif"];

/// Words that decide nothing, but tell an administrator the usual causes of a refusal.
const USUAL_CAUSES: [&str; 5] = ["greylisted", "user unknown", "mailbox full", "over quota", "spam"];

/// Judges a refusal. `is_for_one` tells that a reply to DATA or to the message concerns a single recipient.
pub(crate) fn judge(phase: ClientPhase, reply: &ServerReply, is_for_one: bool) -> Judgement {
    let text = plain_text(reply);
    let known = KNOWN.iter().find(|(phases, beginning, words, _)| {
        phases.include(phase) && text.starts_with(beginning) && text.contains(words)
    });

    let mut judgement = by_codes(phase, reply);
    match known {
        Some((.., NoSuchAddress)) => judgement.status = EnhancedCode::new(5, 1, 1),
        Some((.., Wait)) => judgement.status.class = 4,
        Some((.., Throttled)) => {
            judgement.status.class = 4;
            judgement.is_throttled = true;
        }
        // The administrator can have it lifted, and nothing is wrong with the message.
        None if super::blocks::is_block(&reply.to_string()) => {
            judgement.status.class = 4;
            judgement.is_throttled = false;
        }
        None => {}
    }

    // A recipient must not be blamed for the sender, or for another recipient.
    if is_for_good(judgement.status) {
        if !FromRecipient.include(phase) || ABOUT_SENDER.iter().any(|words| text.contains(words)) {
            judgement.status = EnhancedCode::new(5, 1, 7);
        } else if phase != ClientPhase::Recipient && !is_for_one {
            judgement.status = EnhancedCode::new(5, 0, 0);
        }
    }
    judgement
}

/// Whether a reply means that the site is throttling this server.
pub(super) fn is_throttled(phase: ClientPhase, reply: &ServerReply) -> bool {
    judge(phase, reply, false).is_throttled
}

/// Whether a refusal may be due to earlier messages on its connection: the server has lost track of the transaction, or takes
/// only so many messages in a session.
pub(super) fn may_concern_connection(phase: ClientPhase, reply: &ServerReply) -> bool {
    phase == ClientPhase::Mail || reply.code == 503 || is_session_limit(&plain_text(reply))
}

fn is_session_limit(text: &str) -> bool {
    let is_limit = ["too many", "limit", "maximum"]
        .iter()
        .any(|word| text.contains(word));
    is_limit && (text.contains("session") || text.contains("connection"))
}

/// Phrases that can stand for the text of a refusal: with its codes, they are judged like the whole reply.
pub(crate) fn known_words(reply: &ServerReply) -> Vec<&'static str> {
    if reply.is_positive() {
        return Vec::new();
    }
    let text = plain_text(reply);

    let mut found = Vec::new();
    for (_, beginning, words, _) in KNOWN {
        if !words.is_empty() && text.starts_with(beginning) && text.contains(words) {
            found.push(*words);
        }
    }
    for words in ABOUT_SENDER.into_iter().chain(USUAL_CAUSES) {
        if text.contains(words) {
            found.push(words);
        }
    }
    if is_session_limit(&text) {
        found.push("session limit");
    }
    if super::blocks::is_block(&reply.to_string()) {
        found.push("banned sending IP");
    }
    found
}

/// What a reply means by the standards.
fn by_codes(phase: ClientPhase, reply: &ServerReply) -> Judgement {
    let is_recipient = phase == ClientPhase::Recipient;
    let mut status = reply.enhanced_code().unwrap_or(EnhancedCode::new(5, 0, 0));
    let cause = (status.subject, status.detail);

    // Greylisting of a recipient (RFC 6647) is no throttling.
    let is_policy = status.class == 4 && status.subject == 7 && (!is_recipient || status.detail > 1);
    // Some servers mean that by 552, unless they name another cause. RFC 5321 §4.5.3.1.10
    let has_too_many_recipients = is_recipient && (cause == (5, 3) || (reply.code == 552 && cause == (0, 0)));
    // A login or TLS is missing, which is a mistake of the administrator and not of the sender. RFC 4954 §6
    let lacks_login = reply.code == 530;
    if reply.code < 500 || has_too_many_recipients || lacks_login {
        status.class = 4;
    }

    Judgement {
        status,
        is_throttled: reply.code == 421 || is_policy,
    }
}

/// The reply in lower case on one line, with its codes only once: a line can end anywhere in a sentence.
fn plain_text(reply: &ServerReply) -> String {
    let status = reply.enhanced_code().map(|status| status.to_string());
    let words = reply.lines().flat_map(str::split_whitespace);

    let mut text = format!("{} ", reply.code);
    for (place, word) in words.enumerate() {
        if place == 0 || Some(word) != status.as_deref() {
            text.extend([word, " "]);
        }
    }
    text.to_ascii_lowercase()
}

impl Phases {
    const fn include(self, phase: ClientPhase) -> bool {
        use ClientPhase::{Data, EndOfText, Recipient, Text};

        matches!(
            (self, phase),
            (All, _) | (OnlyRecipient, Recipient) | (FromRecipient, Recipient | Data | Text | EndOfText)
        )
    }
}

#[cfg(test)]
mod tests;
