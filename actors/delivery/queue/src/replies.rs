//! Classifies the SMTP refusals of other servers: whether the message bounces or is retried, whom the refusal concerns, and whether
//! the address no longer exists. Does no I/O.
//!
//! The codes decide between retrying and bouncing, except for the replies in [`MISLEADING_REPLIES`] and replies that blame this
//! server. A refusal affects other messages only if its wording says so, because the same codes are used for content, domains and
//! IP addresses. Replies are recognised by their text alone, whoever sends them: providers host many domains, and gateways repeat
//! what they were told.

pub(crate) mod block_texts;
mod topics;

use std::borrow::Cow;

use directory::suppressions::is_for_good;
use message::dsn::EnhancedCode;
use smtp::client::{ClientPhase, ServerReply};

use self::{
    ActualMeaning::{NoSuchAddress, Throttled, Wait},
    SessionPhases::{All, FromRecipient, OnlyRecipient},
    block_texts::is_ip_block,
    topics::{Topic, Topics},
};

/// The classification of an SMTP refusal, which decides what the queue does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClassifiedRefusal {
    /// The effective status. With class 4 the message is retried, and with class 5 it bounces. The address is suppressed if the
    /// status [`is_for_good`]. This differs from the status in the reply where that status is misleading.
    pub(crate) status: EnhancedCode,
    pub(crate) scope: Scope,
    /// Whether the receiving site wants less mail from this server. It is set only together with [`Scope::ServerAddress`].
    pub(crate) is_throttled: bool,
    /// Whether the server accepts this recipient only in another transaction, as after too many recipients. RFC 5321 §4.5.3.1.10
    pub(crate) wants_further_transaction: bool,
    pub(crate) cause: Option<RefusalCause>,
}

/// The thing that an SMTP refusal objects to, which decides how much other mail is affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Message,
    Recipient,
    /// The refusal concerns the domain of the return path or of the From address.
    SenderDomain,
    /// The refusal concerns this server's IP address, or its login at a smart host. Only such a refusal may pause all mail to a
    /// provider.
    ServerAddress,
}

/// A failed sender check that a refusal reports, and that only an operator can fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum RefusalCause {
    Spf,
    Dkim,
    /// Both SPF and DKIM have failed, or the reply does not say which of them.
    SpfAndDkim,
    Dmarc,
    /// The PTR record of the source address is missing or wrong.
    ReverseName,
    /// A smart host refuses to send for the address in From, because that address is not verified there.
    UnverifiedAuthor,
}

#[derive(Clone, Copy)]
enum ActualMeaning {
    /// The recipient does not exist or is closed.
    NoSuchAddress,
    /// The message should be retried: the cause is temporary, or this server's administrator can fix it.
    Wait,
    /// The message should be retried, and the receiving site wants fewer connections.
    Throttled,
}

/// The phases of an SMTP session in which an entry of [`MISLEADING_REPLIES`] applies.
#[derive(Clone, Copy)]
enum SessionPhases {
    All,
    /// The entry applies only to a reply to RCPT.
    OnlyRecipient,
    /// The entry applies to a reply to RCPT, to DATA or to the message's text.
    FromRecipient,
}

/// Known replies whose codes are misleading. Each entry has the session phases in which it applies, the beginning of the reply, a
/// lower-case phrase in the reply, and the real meaning.
const MISLEADING_REPLIES: &[(SessionPhases, &str, &str, ActualMeaning)] = &[
    // Replies of GoDaddy and QQ.
    (All, "550 ", "too many recipients this hour", Throttled),
    (All, "550 ", "ip frequency limited", Throttled),
    (All, "550 ", "connection frequency limited", Throttled),
    (All, "550 ", "frequency limited", Wait),
    // Replies of Gmail.
    (FromRecipient, "550 5.2.1 ", "receiving mail at a rate", Wait),
    (FromRecipient, "550 5.2.1 ", "receiving email at a rate", Wait),
    (All, "450 4.2.1 ", "relay limit exceeded", Throttled),
    (All, "550 5.4.5 ", "daily", Throttled),
    (All, "550 5.7.1 ", "daily smtp relay", Throttled),
    (All, "550 5.7.1 ", "invalid credentials for relay", Wait),
    (All, "550 5.7.0 ", "mail relay denied", Wait),
    // Replies of Microsoft's servers.
    (All, "432 4.3.2 ", "concurrent connections", Throttled),
    (All, "432 4.3.2 ", "sender thread limit", Throttled),
    (All, "5", "submission quota exceeded", Throttled),
    (All, "5", "submissionquotaexceeded", Throttled),
    (All, "451 4.7.500 ", "", Throttled),
    (All, "550 5.1.90 ", "", Throttled),
    (All, "550 5.7.233 ", "", Throttled),
    (FromRecipient, "5", "per hour message receive limit", Wait),
    (FromRecipient, "5", "messages they can receive per hour", Wait),
    (FromRecipient, "5", "to this recipient per hour", Wait),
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
    // Replies of Yahoo and AOL.
    (All, "4", "[ts0", Throttled),
    (All, "4", "[tss", Throttled),
    (FromRecipient, "552 ", "mailbox not found", NoSuchAddress),
    (FromRecipient, "554 ", "this user doesn't have a", NoSuchAddress),
    (FromRecipient, "554 ", "this mailbox is disabled", NoSuchAddress),
    // Replies of iCloud.
    (All, "4", "due to excessive volume", Throttled),
    // Replies of Amazon SES.
    (All, "454 ", "throttling failure", Throttled),
    (All, "554 ", "email address is not verified", Wait),
    (All, "554 ", "is not authorized to perform", Wait),
];

/// The enhanced status code for a refused sender address. RFC 3463 §3.2
const BAD_SENDER: EnhancedCode = EnhancedCode::new(5, 1, 7);

/// Classifies an SMTP refusal. `is_for_one` says that a reply to DATA or to the message's text concerns a single recipient.
///
/// 1. Starts with the meaning of the codes, and the narrowest scope that the session's phase allows.
/// 2. Corrects the status by the wording: known misleading replies, blocks, throttling, and too many recipients.
/// 3. Widens the scope if the reply blames the sender's domain.
/// 4. Makes sure that a status which suppresses an address really concerns this recipient.
pub(crate) fn classify_refusal(
    phase: ClientPhase,
    reply: &ServerReply,
    is_for_one: bool,
) -> ClassifiedRefusal {
    let reply = &*without_footer(reply);
    let text = normalise_reply_text(reply);
    let topics = Topics::find_in(&text);
    let known = MISLEADING_REPLIES.iter().find(|(phases, beginning, words, _)| {
        phases.include(phase) && text.starts_with(beginning) && text.contains(words)
    });
    let is_block = is_ip_block(&reply.to_string());

    let status = status_by_codes(reply);
    let cause = failed_check(status, &topics, is_block);
    let mut judgement = ClassifiedRefusal {
        status,
        scope: narrowest_scope(phase),
        is_throttled: false,
        wants_further_transaction: false,
        cause,
    };

    match known {
        Some((.., NoSuchAddress)) => judgement.status = EnhancedCode::new(5, 1, 1),
        Some((.., Wait)) => judgement.status.class = 4,
        Some((.., Throttled)) => judgement.mark_as_throttled(),
        // A blocked IP address and missing reverse DNS are retried: the administrator can fix both, and nothing is wrong with the
        // message.
        None if is_block || cause == Some(RefusalCause::ReverseName) => {
            judgement.status.class = 4;
            judgement.scope = Scope::ServerAddress;
        }
        None if asks_for_less_mail(phase, reply, &topics) => judgement.mark_as_throttled(),
        None if has_too_many_recipients(phase, reply, &topics) => {
            judgement.status.class = 4;
            judgement.wants_further_transaction = true;
        }
        None => judgement.status = status_by_text(status, cause, &topics),
    }

    let names_domain = cause.is_some() || topics.has_any(&[Topic::SenderDomain, Topic::ProvenDomain]);
    if names_domain && judgement.scope != Scope::ServerAddress {
        judgement.scope = Scope::SenderDomain;
    }

    // A recipient must not be suppressed for a refusal that concerns the sender or another recipient.
    let names_address = is_for_good(status) || is_for_good(judgement.status);
    if names_address && judgement.status.class == 5 && cause.is_none() {
        if !FromRecipient.include(phase) || topics.has(Topic::Sender) {
            judgement.status = BAD_SENDER;
        } else if phase != ClientPhase::Recipient && !is_for_one {
            judgement.status = EnhancedCode::new(5, 0, 0);
        } else if is_for_good(judgement.status) {
            judgement.scope = Scope::Recipient;
        }
    }
    judgement
}

impl ClassifiedRefusal {
    const fn mark_as_throttled(&mut self) {
        self.status.class = 4;
        self.scope = Scope::ServerAddress;
        self.is_throttled = true;
    }
}

/// Replaces a status that would suppress the recipient, if the reply names only the sender's address. Many servers check the sender
/// only at RCPT.
pub(crate) fn correct_status_if_sender_refused(
    status: EnhancedCode,
    reply: &str,
    sender: &str,
    recipient: &str,
) -> EnhancedCode {
    if is_for_good(status) && has_address(reply, sender) && !has_address(reply, recipient) {
        return BAD_SENDER;
    }
    status
}

/// Whether a text contains this mail address as a whole, and not just as a part of a longer address.
fn has_address(text: &str, address: &str) -> bool {
    let text = text.to_lowercase();
    let address = address.to_lowercase();

    text.match_indices(&address).any(|(start, _)| {
        let before = text.get(..start).unwrap_or_default();
        let before = before.strip_suffix(['.', '-', '_', '+']).unwrap_or(before);
        let after = text.get(start + address.len()..).unwrap_or_default();
        let after = after.strip_prefix(['.', '-']).unwrap_or(after);
        !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric)
    })
}

/// Whether a reply means that the receiving site is throttling this server.
pub(crate) fn is_throttled(phase: ClientPhase, reply: &ServerReply) -> bool {
    classify_refusal(phase, reply, false).is_throttled
}

/// Whether a throttling reply asks for the longest pause right away. Yahoo asks for two hours with its own code TSS04.
pub(crate) fn asks_for_long_pause(reply: &str) -> bool {
    reply.contains("[TSS04]")
}

/// What a refusal in this phase of the SMTP session is assumed to object to (such as one recipient, or the message), if its text is
/// not understood.
const fn narrowest_scope(phase: ClientPhase) -> Scope {
    use ClientPhase::{Greeting, Handshake, Hello, Login, Recipient, StartTls};

    match phase {
        // The server has not seen any message yet, so it would refuse every message in the same way.
        Greeting | Hello | StartTls | Handshake | Login => Scope::ServerAddress,
        Recipient => Scope::Recipient,
        _ => Scope::Message,
    }
}

/// Whether a reply asks us to slow down all our mail, and not just the mail of one sender or to one recipient.
fn asks_for_less_mail(phase: ClientPhase, reply: &ServerReply, topics: &Topics) -> bool {
    use Topic::{
        ClientAddress, ClientLimit, Content, Dkim, Dmarc, PerSession, ProvenDomain, Rate, Recipient, Sender,
        SenderDomain, Spf,
    };

    if narrowest_scope(phase) == Scope::ServerAddress {
        let is_policy = reply
            .enhanced_code()
            .is_some_and(|status| status.class == 4 && status.subject == 7);
        return reply.code == 421 || is_policy || topics.has_any(&[ClientLimit, Rate]);
    }

    if topics.has_any(&[
        PerSession,
        Content,
        Recipient,
        SenderDomain,
        ProvenDomain,
        Spf,
        Dkim,
        Dmarc,
    ]) {
        return false;
    }
    if topics.has(ClientAddress) && topics.has_any(&[ClientLimit, Rate]) {
        return true;
    }

    // The reply does not say whether it limits our IP address, a sender or a recipient. It still counts as throttling of this
    // server if it mentions a limit for each client, or mentions a rate and has the code 421, which ends the whole session.
    let limits_client = reply.code < 500 && topics.has(ClientLimit);
    let ends_session = reply.code == 421 && topics.has(Rate);
    (limits_client || ends_session) && !topics.has(Sender)
}

/// Whether a reply to RCPT says that the transaction has too many recipients. RFC 5321 §4.5.3.1.10 specifies 452 for this, and
/// notes that some servers use 552.
fn has_too_many_recipients(phase: ClientPhase, reply: &ServerReply, topics: &Topics) -> bool {
    let names_other_cause = topics.has_any(&[Topic::MailboxFull, Topic::Content, Topic::Spam]);
    if phase != ClientPhase::Recipient || names_other_cause {
        return false;
    }

    let has_code = match reply
        .enhanced_code()
        .map(|status| (status.subject, status.detail))
    {
        Some((5, 3)) => true,
        None | Some((0, 0)) => matches!(reply.code, 452 | 552),
        Some(_) => false,
    };
    has_code || topics.has(Topic::TooManyRecipients)
}

/// Finds the sender check (SPF, DKIM, DMARC, reverse DNS) that a refusal reports as failed. The wording takes precedence, because
/// providers use the codes of RFC 7372 in their own ways.
fn failed_check(status: EnhancedCode, topics: &Topics, is_block: bool) -> Option<RefusalCause> {
    let code = (status.subject, status.detail);
    if code == (7, 25) || topics.has(Topic::ReverseName) {
        return Some(RefusalCause::ReverseName);
    }
    if topics.has(Topic::UnverifiedAuthor) {
        return Some(RefusalCause::UnverifiedAuthor);
    }
    if is_block || topics.has_any(&[Topic::ProvenDomain, Topic::Malformed]) {
        return None;
    }

    // Microsoft's replies list the results of all checks, so a check that is mentioned as passed has not failed.
    let spf_failed = topics.has(Topic::Spf) && !topics.has(Topic::SpfPassed);
    let dkim_failed = topics.has(Topic::Dkim) && !topics.has(Topic::DkimPassed);
    let dmarc_failed = topics.has(Topic::Dmarc) && !topics.has(Topic::DmarcPassed);
    match (spf_failed, dkim_failed) {
        (true, true) if topics.has(Topic::Alignment) => Some(RefusalCause::Dmarc),
        (true, true) => Some(RefusalCause::SpfAndDkim),
        _ if dmarc_failed => Some(RefusalCause::Dmarc),
        (true, false) => Some(RefusalCause::Spf),
        (false, true) => Some(RefusalCause::Dkim),
        (false, false) => match code {
            (7, 20..=22) => Some(RefusalCause::Dkim),
            (7, 23 | 24) => Some(RefusalCause::Spf),
            (7, 26 | 515) => Some(RefusalCause::SpfAndDkim),
            (7, 509) => Some(RefusalCause::Dmarc),
            _ if topics.has(Topic::Unauthenticated) => Some(RefusalCause::SpfAndDkim),
            _ => None,
        },
    }
}

/// Corrects the status of a permanent refusal according to its wording. The status selects the explanation in the bounce, and can
/// suppress the address.
fn status_by_text(status: EnhancedCode, cause: Option<RefusalCause>, topics: &Topics) -> EnhancedCode {
    if status.class != 5 {
        return status;
    }
    // Failed authentication gets the status codes of RFC 7372 §3.
    match cause {
        Some(RefusalCause::Dkim) => return EnhancedCode::new(5, 7, 20),
        Some(RefusalCause::Spf) => return EnhancedCode::new(5, 7, 23),
        Some(RefusalCause::SpfAndDkim | RefusalCause::Dmarc) => return EnhancedCode::new(5, 7, 26),
        Some(RefusalCause::ReverseName | RefusalCause::UnverifiedAuthor) => {
            return EnhancedCode::new(5, 7, 1);
        }
        None => {}
    }
    if !is_for_good(status) {
        return status;
    }

    // The code says that the address does not exist. Believe that only if the text says so too, and names no other cause.
    if topics.has(Topic::MailboxFull) {
        return EnhancedCode::new(5, 2, 2);
    }
    let says_gone = topics.has_any(&[Topic::NoSuchAddress, Topic::NoSuchDomain]);
    let names_other_cause = topics.has_any(&[
        Topic::Passing,
        Topic::Rate,
        Topic::Spam,
        Topic::ClientAddress,
        Topic::HelloName,
        Topic::Relaying,
        Topic::Callout,
    ]);
    if !says_gone || names_other_cause {
        return EnhancedCode::new(5, status.subject, 0);
    }

    // Microsoft reports an unknown user with 5.1.10, the status code for a null MX.
    if status.detail == 10 && !topics.has(Topic::NoSuchDomain) {
        return EnhancedCode::new(5, 1, 1);
    }
    status
}

/// Whether a refusal may be due to earlier messages on the same connection: the server has lost track of the transaction, or limits
/// the number of messages in a session.
pub(crate) fn may_be_due_to_connection_reuse(phase: ClientPhase, reply: &ServerReply) -> bool {
    phase == ClientPhase::Mail || reply.code == 503 || is_session_limit(&normalise_reply_text(reply))
}

fn is_session_limit(text: &str) -> bool {
    let is_limit = ["too many", "limit", "maximum"]
        .iter()
        .any(|word| text.contains(word));
    is_limit && (text.contains("session") || text.contains("connection"))
}

/// Extracts the phrases of an SMTP refusal on which its classification depends. A reply that consists only of its codes and these
/// phrases is classified like the original, so the phrases can be stored instead of a text that may quote a secret link.
pub(crate) fn recognised_phrases(reply: &ServerReply) -> Vec<&'static str> {
    if reply.is_positive() {
        return Vec::new();
    }
    let reply = &*without_footer(reply);
    let text = normalise_reply_text(reply);

    let mut found = Vec::new();
    for (_, beginning, words, _) in MISLEADING_REPLIES {
        if !words.is_empty() && text.starts_with(beginning) && text.contains(words) {
            found.push(*words);
        }
    }
    for phrase in Topics::find_in(&text).phrases() {
        if !found.contains(&phrase) {
            found.push(phrase);
        }
    }
    if is_session_limit(&text) {
        found.push("session limit");
    }
    if is_ip_block(&reply.to_string()) {
        found.push("banned sending IP");
    }
    found
}

/// Cuts a Postfix refusal of an address to its first line, which has the whole reason. Further lines are the same in all refusals
/// of that server (`smtpd_reject_footer`), and often mention SPF, blocklists or reverse DNS.
fn without_footer(reply: &ServerReply) -> Cow<'_, ServerReply> {
    const REFUSALS_OF_POSTFIX: [&str; 3] = [
        ">: Recipient address rejected: ",
        ">: Sender address rejected: ",
        ">: Relay access denied",
    ];

    match reply.lines().next() {
        Some(first) if REFUSALS_OF_POSTFIX.iter().any(|words| first.contains(words)) => {
            Cow::Owned(reply.with_text(first))
        }
        _ => Cow::Borrowed(reply),
    }
}

/// The enhanced status that the codes of a reply mean by the standards, ignoring the reply's text.
fn status_by_codes(reply: &ServerReply) -> EnhancedCode {
    let mut status = reply.enhanced_code().unwrap_or(EnhancedCode::new(5, 0, 0));

    // 530 means that a login or TLS is missing. That is the administrator's mistake and not the sender's, so the mail is retried.
    // RFC 4954 §6
    let lacks_login = reply.code == 530;
    if reply.code < 500 || lacks_login {
        status.class = 4;
    }
    status
}

/// Normalises a reply to one lower-case line with its codes only once, because a line can end in the middle of a phrase. Mail
/// addresses are left out, because servers repeat the envelope addresses, which the sender chooses.
fn normalise_reply_text(reply: &ServerReply) -> String {
    let status = reply.enhanced_code().map(|status| status.to_string());
    let lines = without_quoted_local_parts(&Vec::from_iter(reply.lines()).join(" "));

    let mut text = format!("{} ", reply.code);
    for (place, word) in lines.split_whitespace().enumerate() {
        let is_repeated_status = place > 0 && Some(word) == status.as_deref();
        if !is_repeated_status && !word.contains('@') {
            text.extend([word, " "]);
        }
    }
    text.to_ascii_lowercase()
}

/// Removes quoted local parts, in which a sender could hide whole phrases, as in `"your ip"@example.org`.
fn without_quoted_local_parts(text: &str) -> String {
    match (text.find('"'), text.rfind("\"@")) {
        (Some(start), Some(end)) if start < end => {
            let before = text.get(..start).unwrap_or_default();
            let after = text.get(end..).unwrap_or_default();
            format!("{before}{after}")
        }
        _ => text.to_owned(),
    }
}

impl SessionPhases {
    const fn include(self, phase: ClientPhase) -> bool {
        use ClientPhase::{Data, EndOfText, Recipient, Text};

        matches!(
            (self, phase),
            (All, _) | (OnlyRecipient, Recipient) | (FromRecipient, Recipient | Data | Text | EndOfText)
        )
    }
}

#[cfg(test)]
mod collections;
#[cfg(test)]
mod tests;
