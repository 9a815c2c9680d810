//! What JMAP keeps about the mail that an account sends or has snoozed.

use message::{
    id::{MailboxId, MessageId, ThreadId},
    mailbox::Uid,
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

/// Submissions of an account that are not released yet.
pub const MAX_HELD: usize = 500;
/// Other submissions that are kept, and ids of expired ones.
pub const MAX_SUBMISSIONS: usize = 100;
/// Snoozed messages of an account.
pub const MAX_SNOOZES: usize = 1000;

/// The submissions and snoozes of an account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// Counts the changes of submissions.
    pub revision: u64,
    /// The oldest first.
    pub submissions: Vec<SubmittedMail>,
    /// The last submissions that have expired, with the revision of that.
    pub expired: Vec<(MessageId, u64)>,
    /// `expired` is complete after this revision.
    pub oldest_revision: u64,
    /// Messages that will return to the INBOX.
    pub snoozes: Vec<Snooze>,
}

/// An EmailSubmission. RFC 8621 §7
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubmittedMail {
    /// The message in the spool.
    pub message: MessageId,
    /// The JMAP id of the identity.
    pub identity: String,
    /// The message in the mailboxes.
    pub email: MessageId,
    /// Its thread.
    pub thread: ThreadId,
    /// When it is released.
    pub send_at: Timestamp,
    /// Whether it can be canceled.
    pub status: UndoStatus,
    /// Whether the email was moved from the drafts with it.
    pub has_moved_draft: bool,
    /// Where the email waits. If it is gone from there, the submission is canceled.
    pub scheduled: Option<(MailboxId, Uid)>,
    /// How many steps its history had at the last revision; `None` when it had left the spool.
    pub steps: Option<u32>,
    /// The revision that has created it.
    pub created: u64,
    /// The last one that has changed it.
    pub modified: u64,
}

/// Whether a submission can be canceled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UndoStatus {
    /// The queue does not take it before it is released.
    Pending,
    /// The queue may have taken it.
    Final,
    /// No recipient gets it.
    Canceled,
}

/// The envelope of a submission, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubmittedEnvelope {
    /// The object of RFC 8621 §7.
    pub json: String,
    /// For each recipient in the spool, the address that the envelope has for it.
    pub named: Vec<String>,
}

/// A snoozed message. If it is gone from its place, the snooze has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snooze {
    /// The message.
    pub email: MessageId,
    /// Where it waits.
    pub place: (MailboxId, Uid),
    /// When it returns.
    pub until: Timestamp,
}

/// The identities that a user has created or changed, as a JSON array. RFC 8621 §6
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderIdentities(pub String);

/// What a user has set in the app, as a JSON object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preferences(pub String);
