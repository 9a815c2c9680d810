//! The marks of a queued message: facts that one part of the server records as a string, and that another part later uses for a
//! decision.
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

const SENT_FOR: &str = "sent-for=";
const REDIRECTED_BY: &str = "redirected-by=";
const FETCHED_FROM: &str = "fetched-from=";
pub(crate) const TOO_MANY_NEW: &str = "held: too many new recipients";
const UNPROVEN_AUTHOR: &str =
    "nothing proves its author, but it would pass DMARC for one of our domains if it were forwarded";
const AWAITS_MODERATOR: &str = "it waits for a moderator";
const REPLIED: &str = " replied: ";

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

    /// Returns the stored code of the relation, which exported traces also use.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Self::Copy => "copy-of",
            Self::Script => "script-on",
            Self::Report => "report-on",
        }
    }
}

/// A fact about the arrival of a message. `Display` gives the stored form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mark<'m> {
    /// The server has derived the message from the message with this id. This mark must be the first verdict.
    MadeFrom(Relation, MessageId),
    /// The server has written or redirected the message on behalf of this address, and routes it like that address's mail. This
    /// mark must be the last verdict.
    SentFor(&'m EmailAddress),
    /// The message was fetched from the connected account with this address. This mark must be the first verdict.
    FetchedFrom(&'m str),
    /// The message had this id in the queue of another server.
    Imported(&'m str),
    /// The message is a notice whose link lets a moderator decide on a post.
    ModeratorLink,
    /// Some recipients are held, because the sender has written to too many new recipients.
    TooManyNewRecipients,
    /// The forwarding or a script of this account has redirected the message.
    RedirectedBy(AccountId),
    /// The account that has redirected the message has also stored a copy of the message.
    CopyStored,
    /// The message could not be forwarded, and returns to the account that had redirected it.
    NotForwarded,
}

impl fmt::Display for Mark<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MadeFrom(relation, message) => write!(f, "{}={message}", relation.code()),
            Self::SentFor(address) => write!(f, "{SENT_FOR}{address}"),
            Self::FetchedFrom(address) => write!(f, "{FETCHED_FROM}{address}"),
            Self::Imported(id) => write!(f, "imported={id}"),
            Self::ModeratorLink => f.write_str("secret-link=moderation"),
            Self::TooManyNewRecipients => f.write_str(TOO_MANY_NEW),
            Self::RedirectedBy(account) => write!(f, "{REDIRECTED_BY}{account}"),
            Self::CopyStored => f.write_str("copy=stored"),
            Self::NotForwarded => f.write_str("forwarding=failed"),
        }
    }
}

impl Arrival {
    /// Adds a mark as the last verdict. If the list of verdicts is full, the mark replaces the last verdict.
    pub fn add_mark(&mut self, mark: Mark<'_>) {
        self.verdicts.truncate(MAX_VERDICTS - 1);
        self.verdicts.push(mark.to_string());
    }

    /// Whether any verdict is this mark.
    #[must_use]
    pub fn has_mark(&self, mark: Mark<'_>) -> bool {
        !self.verdicts.is_empty() && self.verdicts.contains(&mark.to_string())
    }

    /// Returns the relation and the original message from [`Mark::MadeFrom`], if the server has derived this message from
    /// another.
    #[must_use]
    pub fn made_from(&self) -> Option<(Relation, MessageId)> {
        let (code, message) = self.verdicts_without_client().first()?.split_once('=')?;
        let relation = Relation::ALL
            .into_iter()
            .find(|relation| relation.code() == code)?;
        Some((relation, message.parse().ok()?))
    }

    /// Returns the address from [`Mark::SentFor`], on whose behalf the server has written or redirected the message.
    #[must_use]
    pub fn sent_for(&self) -> Option<EmailAddress> {
        let address = self.verdicts_without_client().last()?.strip_prefix(SENT_FOR)?;
        EmailAddress::parse_utf8(address).ok()
    }

    /// Returns the account from [`Mark::RedirectedBy`], whose forwarding or script has redirected the message.
    #[must_use]
    pub fn redirected_by(&self) -> Option<AccountId> {
        let mut verdicts = self.verdicts_without_client().iter();
        verdicts.find_map(|verdict| verdict.strip_prefix(REDIRECTED_BY)?.parse().ok())
    }

    /// Returns the address from [`Mark::FetchedFrom`], if the message was fetched from a connected account.
    #[must_use]
    pub fn fetched_from(&self) -> Option<&str> {
        self.verdicts_without_client().first()?.strip_prefix(FETCHED_FROM)
    }

    /// Returns the DMARC result of a message from a client. `None` if the message's sender was not checked.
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

    /// Returns the verdicts of a message that did not come from a client, or else nothing. The verdicts of a client's message
    /// are results of checks, and must not be mistaken for the server's own marks.
    fn verdicts_without_client(&self) -> &[String] {
        if self.peer.is_some() { &[] } else { &self.verdicts }
    }
}

/// The DMARC result in a message's first verdict, which the sender checks write as `spf=pass dkim=none dmarc=pass arc=none`.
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

/// The verdict of a scanner. `Display` gives the stored form: `clamav=virus (Eicar)` or `rspamd=spam (score 7.0 BAYES_SPAM)`.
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

    /// Parses a stored verdict or the reason for a quarantine. Returns `None` if the text is not a scanner's verdict.
    #[must_use]
    pub fn read(stored: &'m str) -> Option<Self> {
        let (scanner, rest) = stored.split_once('=')?;
        // Notes such as `junk: …` can quote the sender's text after their colon, which must not be parsed as a verdict.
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

/// A cause of a hold or a quarantine that has no [`ReasonKind`] of its own. `Display` gives the stored form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HoldMark {
    /// The message's author is not authenticated, and forwarding would make the message pass DMARC for a local domain.
    UnprovenAuthor,
    /// A post waits for a moderator. Text for people may follow this mark.
    AwaitsModerator,
}

impl HoldMark {
    /// Returns the mark that the text of a reason contains, if any.
    #[must_use]
    pub fn read(reason: &Reason) -> Option<Self> {
        if reason.text == UNPROVEN_AUTHOR {
            Some(Self::UnprovenAuthor)
        } else if reason.kind == ReasonKind::Quarantined && reason.text.starts_with(AWAITS_MODERATOR) {
            Some(Self::AwaitsModerator)
        } else {
            None
        }
    }
}

impl fmt::Display for HoldMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::UnprovenAuthor => UNPROVEN_AUTHOR,
            Self::AwaitsModerator => AWAITS_MODERATOR,
        })
    }
}

/// The reply of another server. `Display` gives the stored form: `mx.example.net [192.0.2.1] (TLS 1.3) replied: 250 Ok`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplyMark<'m> {
    /// The server that has replied. After a delivery attempt of the queue, the first word is the server's host name.
    pub server: &'m str,
    /// The SMTP reply, beginning with its code.
    pub reply: &'m str,
}

impl<'m> ReplyMark<'m> {
    /// The text that opens the parentheses after the server's address, if that server is the provider of a connected account.
    pub const PROVIDER: &'static str = "the provider of a connected account; ";

    /// Creates the mark for another server's reply, to be stored as text.
    #[must_use]
    pub const fn new(server: &'m str, reply: &'m str) -> Self {
        Self { server, reply }
    }

    /// Parses the reply or the reason in a step of a message's history. Returns `None` if the text has no reply of another
    /// server.
    #[must_use]
    pub fn read(stored: &'m str) -> Option<Self> {
        let (server, reply) = stored.split_once(REPLIED)?;
        Some(Self { server, reply })
    }
}

impl fmt::Display for ReplyMark<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{REPLIED}{}", self.server, self.reply)
    }
}

/// A suffix for the reason of a failure, which names the bounce message that reported the failure to the sender. The webmail
/// hides everything from this mark on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReportMark(MessageId);

impl ReportMark {
    /// Creates the mark for the bounce message with this id.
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
