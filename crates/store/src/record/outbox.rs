//! JMAP's records about the mail that an account sends or has snoozed.

use message::{
    id::{MailboxId, MessageId, ThreadId},
    mailbox::Uid,
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

/// The most JMAP email submissions of an account that may wait for their scheduled send time.
pub const MAX_HELD: usize = 500;
/// How many finished JMAP email submissions are kept for an account. The same limit applies to the remembered ids of submissions
/// that have expired.
pub const MAX_SUBMISSIONS: usize = 100;
/// The most snoozed messages that an account may have.
pub const MAX_SNOOZES: usize = 1000;

/// The outbox of an account: its JMAP email submissions and its snoozed messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// The outbox's revision: a counter that grows with each change of a JMAP email submission.
    pub revision: u64,
    /// The account's submissions, the oldest first.
    pub submissions: Vec<SubmittedMail>,
    /// The ids of the JMAP email submissions that have expired most recently, each with the value of the change counter
    /// `revision` at which it expired.
    pub expired: Vec<(MessageId, u64)>,
    /// The lowest value of the change counter `revision` from which changes can still be reported to JMAP clients. The list
    /// `expired` has all submissions that expired after that value, but may lack earlier ones.
    pub oldest_revision: u64,
    /// The snoozed messages, which will return to the INBOX.
    pub snoozes: Vec<Snooze>,
}

/// A JMAP EmailSubmission. RFC 8621 §7
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubmittedMail {
    /// The id of the submitted message in the spool.
    pub message: MessageId,
    /// The JMAP id of the identity as which the message is sent.
    pub identity: String,
    /// The id of the email in the account's mailboxes from which the submission was made.
    pub email: MessageId,
    /// The thread of the submitted email.
    pub thread: ThreadId,
    /// When the message is released for delivery.
    pub send_at: Timestamp,
    /// Whether the submission can still be canceled.
    pub status: UndoStatus,
    /// Whether submitting the email has moved it out of the Drafts mailbox.
    pub has_moved_draft: bool,
    /// The mailbox and UID of the user's copy of an email that is scheduled for later sending. If the user moves or deletes that
    /// copy, the sending is canceled.
    pub scheduled: Option<(MailboxId, Uid)>,
    /// The number of entries in the message's delivery history when this JMAP submission was last updated, by which later
    /// progress is noticed; `None` if the message had left the queue by then.
    pub steps: Option<u32>,
    /// The value of the outbox's change counter `revision` at which the submission was created.
    pub created: u64,
    /// The value of the outbox's change counter `revision` at which the submission was last changed.
    pub modified: u64,
}

/// Whether a submission can be canceled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UndoStatus {
    /// The submission can still be canceled, because the message waits for its send time and the queue does not deliver it yet.
    Pending,
    /// The submission cannot be canceled: the queue may have delivered the message.
    Final,
    /// The submission was canceled, and no recipient gets the message.
    Canceled,
}

/// The envelope of a submission, as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubmittedEnvelope {
    /// The Envelope object of RFC 8621 §7, as JSON.
    pub json: String,
    /// For each recipient of the queued message, the address that the client wrote for that recipient in the JMAP envelope.
    pub named: Vec<String>,
}

/// A snoozed message, which is put aside until it returns to the INBOX. If the message is no longer at the mailbox and UID in
/// `place`, the snooze has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snooze {
    /// The id of the snoozed email.
    pub email: MessageId,
    /// The mailbox and UID at which the email waits.
    pub place: (MailboxId, Uid),
    /// When the email returns to the INBOX.
    pub until: Timestamp,
}

/// The JMAP identities that a user has created or changed, as a JSON array. RFC 8621 §6
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderIdentities(pub String);

/// A user's settings for the web app, as a JSON object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preferences(pub String);
