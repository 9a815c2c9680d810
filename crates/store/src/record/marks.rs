//! "Marks": machine-readable annotations of a queued message. A mark is a fact that one part of the server records as a string,
//! and that another part later uses for a decision.
//!
//! The strings are in stores and backups, and travel between nodes of different versions. **They are a stored format: never
//! reword one**, even where it reads like English. Only this module writes and parses the strings. Other code uses the types of
//! this module.
//!
//! | type | stored in |
//! |---|---|
//! | [`Mark`], [`ScanMark`], [`DmarcMark`] | [`Arrival::verdicts`], among notes for people |
//! | [`HoldMark`] | the reason for a quarantine or a hold |
//! | [`ReplyMark`], [`ReportMark`] | the reply or the reason of a step in the trail |

use std::fmt;

use message::{AccountId, EmailAddress, MessageId};

use super::{
    reason::{Reason, ReasonKind},
    spool::{Arrival, MAX_VERDICTS},
};

const SENT_FOR_PREFIX: &str = "sent-for=";
const REDIRECTED_BY_PREFIX: &str = "redirected-by=";
const FETCHED_FROM_PREFIX: &str = "fetched-from=";
pub(crate) const TOO_MANY_NEW_RECIPIENTS_TEXT: &str = "held: too many new recipients";
const UNPROVEN_AUTHOR_REASON: &str =
    "nothing proves its author, but it would pass DMARC for one of our domains if it were forwarded";
const AWAITS_MODERATOR_REASON: &str = "it waits for a moderator";
const SERVER_REPLY_SEPARATOR: &str = " replied: ";

/// How the server has derived a message from another message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Relation {
    /// A copy for another tenant, or for the members of a mailing list.
    Copy,
    /// Mail that a Sieve script has sent while it ran on the other message.
    Script,
    /// A delivery report, or a notice to moderators.
    Report,
}

impl Relation {
    const ALL: [Self; 3] = [Self::Copy, Self::Script, Self::Report];

    /// Returns the word that is stored for this way of deriving one message from another. Exported OTLP traces use the same word.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::Copy => "copy-of",
            Self::Script => "script-on",
            Self::Report => "report-on",
        }
    }
}

/// A machine-readable annotation ("mark") on how a message entered the queue. It is stored as a string among the results of
/// checks in [`Arrival::verdicts`], and `Display` gives that string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mark<'m> {
    /// The server has derived the message (as a copy, a script's mail or a report) from the message with this id. This annotation
    /// must be the first entry of [`Arrival::verdicts`].
    MadeFrom(Relation, MessageId),
    /// The server has written or redirected the message on behalf of this address, and routes it like that address's mail. This
    /// annotation must be the last entry of [`Arrival::verdicts`].
    SentFor(&'m EmailAddress),
    /// The message was fetched from the user's mailbox at another provider that has this address. This annotation must be the
    /// first entry of [`Arrival::verdicts`].
    FetchedFrom(&'m str),
    /// The message had this id in the queue of another server.
    Imported(&'m str),
    /// The message is a notice to a mailing list's moderator, with a link to approve or reject a held post.
    ModeratorLink,
    /// Some recipients are held, because the sender has written to too many new recipients.
    TooManyNewRecipients,
    /// This account has redirected the message, by its forwarding rule or a Sieve script.
    RedirectedBy(AccountId),
    /// The account that has redirected the message has also stored a copy of the message.
    CopyStored,
    /// The message could not be forwarded, and is being returned to the account that had redirected it.
    NotForwarded,
}

impl fmt::Display for Mark<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MadeFrom(relation, message) => write!(f, "{}={message}", relation.code()),
            Self::SentFor(address) => write!(f, "{SENT_FOR_PREFIX}{address}"),
            Self::FetchedFrom(address) => write!(f, "{FETCHED_FROM_PREFIX}{address}"),
            Self::Imported(id) => write!(f, "imported={id}"),
            Self::ModeratorLink => f.write_str("secret-link=moderation"),
            Self::TooManyNewRecipients => f.write_str(TOO_MANY_NEW_RECIPIENTS_TEXT),
            Self::RedirectedBy(account) => write!(f, "{REDIRECTED_BY_PREFIX}{account}"),
            Self::CopyStored => f.write_str("copy=stored"),
            Self::NotForwarded => f.write_str("forwarding=failed"),
        }
    }
}

impl Arrival {
    /// Appends an annotation to `verdicts`, the list of check results and annotations of the message. If that list is full, the
    /// annotation replaces the last entry.
    pub fn add_mark(&mut self, mark: Mark<'_>) {
        self.verdicts.truncate(MAX_VERDICTS - 1);
        self.verdicts.push(mark.to_string());
    }

    /// Whether `verdicts`, the list of check results and annotations of the message, contains this annotation.
    #[must_use]
    pub fn has_mark(&self, mark: Mark<'_>) -> bool {
        !self.verdicts.is_empty() && self.verdicts.contains(&mark.to_string())
    }

    /// Returns the relation and the original message from [`Mark::MadeFrom`], if the server has derived this message from
    /// another.
    #[must_use]
    pub fn made_from(&self) -> Option<(Relation, MessageId)> {
        let (code, message) = self.verdicts_if_created_by_server().first()?.split_once('=')?;
        let relation = Relation::ALL
            .into_iter()
            .find(|relation| relation.code() == code)?;
        Some((relation, message.parse().ok()?))
    }

    /// Returns the address from [`Mark::SentFor`], on whose behalf the server has written or redirected the message.
    #[must_use]
    pub fn sent_for(&self) -> Option<EmailAddress> {
        let address = self
            .verdicts_if_created_by_server()
            .last()?
            .strip_prefix(SENT_FOR_PREFIX)?;
        EmailAddress::parse_utf8(address).ok()
    }

    /// Returns the account from [`Mark::RedirectedBy`], whose forwarding or script has redirected the message.
    #[must_use]
    pub fn redirected_by(&self) -> Option<AccountId> {
        let mut verdicts = self.verdicts_if_created_by_server().iter();
        verdicts.find_map(|verdict| verdict.strip_prefix(REDIRECTED_BY_PREFIX)?.parse().ok())
    }

    /// Returns the address from [`Mark::FetchedFrom`], if the message was fetched from the user's mailbox with that address at
    /// another provider.
    #[must_use]
    pub fn fetched_from(&self) -> Option<&str> {
        self.verdicts_if_created_by_server()
            .first()?
            .strip_prefix(FETCHED_FROM_PREFIX)
    }

    /// Returns the DMARC result of a message that came from an SMTP client. `None` if SPF, DKIM and DMARC were not checked.
    #[must_use]
    pub fn dmarc(&self) -> Option<DmarcMark> {
        let results = self.verdicts.first().filter(|_| self.peer.is_some())?;
        let mut words = results.strip_prefix("spf=")?.split(' ');
        let mark = match words.nth(2)?.strip_prefix("dmarc=")? {
            "pass" => DmarcMark::Passed,
            "none" | "temperror" => DmarcMark::Undecided,
            _ => DmarcMark::Failed,
        };
        Some(mark)
    }

    /// Returns the results of the spam and virus scanners, in the order in which the scanners were asked.
    pub fn scans(&self) -> impl Iterator<Item = ScanMark<'_>> {
        self.verdicts.iter().filter_map(|verdict| ScanMark::read(verdict))
    }

    /// Returns `verdicts` if the server has created the message itself, and an empty list if the message came from an SMTP
    /// client. For a client's message, `verdicts` holds results of checks, which must not be mistaken for the server's own
    /// annotations.
    fn verdicts_if_created_by_server(&self) -> &[String] {
        if self.peer.is_some() { &[] } else { &self.verdicts }
    }
}

/// The DMARC result of a message. It is parsed from the first entry of [`Arrival::verdicts`], which the sender checks write as
/// `spf=pass dkim=none dmarc=pass arc=none`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DmarcMark {
    /// The domain in From has authorised the message.
    Passed,
    /// The domain in From has not authorised the message, or From is ambiguous.
    Failed,
    /// The domain has no DMARC record, or DNS has not answered.
    Undecided,
}

/// The result of a spam scanner, virus scanner or milter for a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ScanResult {
    /// Neither spam nor a virus was found.
    Clean,
    /// The message is spam.
    Spam,
    /// The message has a virus.
    Virus,
    /// The scanner has skipped the message, or was not asked.
    Unscanned,
    /// The scanner wants the client to try again later.
    Deferred,
    /// A milter has accepted the message.
    Accepted,
    /// A milter has refused the message.
    Refused,
    /// A milter wants the message discarded.
    Discarded,
    /// A milter wants the message in quarantine.
    Quarantined,
}

impl ScanResult {
    const ALL: [Self; 9] = [
        Self::Clean,
        Self::Spam,
        Self::Virus,
        Self::Unscanned,
        Self::Deferred,
        Self::Accepted,
        Self::Refused,
        Self::Discarded,
        Self::Quarantined,
    ];

    const fn code(self) -> &'static str {
        match self {
            Self::Clean => "clean",
            Self::Spam => "spam",
            Self::Virus => "virus",
            Self::Unscanned => "unscanned",
            Self::Deferred => "deferred",
            Self::Accepted => "accepted",
            Self::Refused => "refused",
            Self::Discarded => "discarded",
            Self::Quarantined => "quarantined",
        }
    }
}

/// The verdict of a spam scanner, virus scanner or milter on a message. `Display` gives the stored form: `clamav=virus (Eicar)`
/// or `rspamd=spam (score 7.0 BAYES_SPAM)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScanMark<'m> {
    /// The name of the scanner in the configuration.
    pub scanner: &'m str,
    /// The scanner's result for the message.
    pub result: ScanResult,
    /// Text for people, which may be empty. If there is a spam score, the text begins with [`Self::SCORE`] and the score.
    pub detail: &'m str,
}

impl<'m> ScanMark<'m> {
    /// The prefix before a spam filter's score in the field `detail`.
    pub const SCORE: &'static str = "score ";

    /// Creates a scanner's verdict, to be stored as text.
    #[must_use]
    pub const fn new(scanner: &'m str, result: ScanResult, detail: &'m str) -> Self {
        Self {
            scanner,
            result,
            detail,
        }
    }

    /// Parses a scanner's verdict, such as `clamav=virus (Eicar)`, from an entry of [`Arrival::verdicts`] or from the reason for
    /// a quarantine. Returns `None` for any other text.
    #[must_use]
    pub fn read(stored: &'m str) -> Option<Self> {
        let (scanner, rest) = stored.split_once('=')?;
        // Some stored entries are notes for people, such as `junk: …`, and after their colon they can quote text that the sender
        // wrote. That text must not be mistaken for a scanner's verdict.
        if scanner.contains(": ") {
            return None;
        }

        let (code, detail) = rest.split_once(" (").unwrap_or((rest, ""));
        let result = ScanResult::ALL.into_iter().find(|result| result.code() == code)?;
        // A long verdict is truncated when it is stored, and then lacks the closing parenthesis.
        let detail = detail.strip_suffix(')').unwrap_or(detail);
        Some(Self::new(scanner, result, detail))
    }

    /// Returns the score that a spam filter has given, if the detail has one.
    #[must_use]
    pub fn score(&self) -> Option<f64> {
        let after_prefix = self.detail.strip_prefix(Self::SCORE)?;
        let number = after_prefix.split(' ').next()?;
        number.parse().ok()
    }
}

impl fmt::Display for ScanMark<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.scanner, self.result.code())?;
        if !self.detail.is_empty() {
            write!(f, " ({})", self.detail)?;
        }
        Ok(())
    }
}

/// A cause for holding or quarantining a message that has no [`ReasonKind`] of its own, and is therefore recognised by a fixed
/// string in the reason's text. `Display` gives that string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HoldMark {
    /// The message is held because its From address is not authenticated, and forwarding it would make it pass DMARC for a local
    /// domain.
    UnprovenAuthor,
    /// A mailing list post waits for a moderator's decision. In the stored reason, an explanation for people may follow the fixed
    /// string.
    AwaitsModerator,
}

impl HoldMark {
    /// Recognises the cause of a hold or quarantine by its fixed string in the text of `reason`. Returns `None` for any other
    /// reason.
    #[must_use]
    pub fn read(reason: &Reason) -> Option<Self> {
        if reason.text == UNPROVEN_AUTHOR_REASON {
            Some(Self::UnprovenAuthor)
        } else if reason.kind == ReasonKind::Quarantined && reason.text.starts_with(AWAITS_MODERATOR_REASON) {
            Some(Self::AwaitsModerator)
        } else {
            None
        }
    }
}

impl fmt::Display for HoldMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::UnprovenAuthor => UNPROVEN_AUTHOR_REASON,
            Self::AwaitsModerator => AWAITS_MODERATOR_REASON,
        })
    }
}

/// The reply of another server. `Display` gives the stored form: `mx.example.net [192.0.2.1] (TLS 1.3) replied: 250 Ok`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplyMark<'m> {
    /// A description of the server that has replied, such as `mx.example.net [192.0.2.1] (TLS 1.3)`. For a delivery attempt of
    /// the queue, it begins with the server's host name.
    pub server: &'m str,
    /// The SMTP reply, beginning with its code.
    pub reply: &'m str,
}

impl<'m> ReplyMark<'m> {
    /// The text in a stored SMTP reply that says that the replying server belongs to the user's other mail provider, through
    /// which the mail was sent. The text comes first in the parentheses after the server's IP address.
    pub const PROVIDER: &'static str = "the provider of a connected account; ";

    /// Combines the description of another server and its SMTP reply, to be stored as text in a message's delivery history.
    #[must_use]
    pub const fn new(server: &'m str, reply: &'m str) -> Self {
        Self { server, reply }
    }

    /// Parses another server's SMTP reply out of a text from a message's delivery history. Returns `None` if the text contains no
    /// such reply.
    #[must_use]
    pub fn read(stored: &'m str) -> Option<Self> {
        let (server, reply) = stored.split_once(SERVER_REPLY_SEPARATOR)?;
        Some(Self { server, reply })
    }
}

impl fmt::Display for ReplyMark<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{SERVER_REPLY_SEPARATOR}{}", self.server, self.reply)
    }
}

/// The text "; reported to the sender by message ID", which is appended to the reason of a failed delivery. ID is the id of the
/// bounce message. The webmail cuts the reason off at this text before showing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportMark(MessageId);

impl ReportMark {
    /// Creates the suffix for a failure's reason that names the bounce message with this id.
    #[must_use]
    pub const fn new(report: MessageId) -> Self {
        Self(report)
    }
}

impl fmt::Display for ReportMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "; reported to the sender by message {}", self.0)
    }
}

#[cfg(test)]
mod tests;
