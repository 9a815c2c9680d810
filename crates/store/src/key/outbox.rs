//! Keys of submissions, snoozes, identities and preferences. Their names begin with the id of the account.

use super::{Table, tables};
use crate::record::outbox::{Outbox, Preferences, SenderIdentities, SubmittedEnvelope};

tables! {
    /// Submissions and snoozes.
    OUTBOXES: Table<String, Outbox> = (Mailbox, b'O');
    /// Envelopes, by account, a slash and message.
    SUBMITTED_ENVELOPES: Table<String, SubmittedEnvelope> = (Mailbox, b'N');
    /// Names and signatures.
    SENDER_IDENTITIES: Table<String, SenderIdentities> = (Mailbox, b'J');
    /// The user's settings of the app.
    PREFERENCES: Table<String, Preferences> = (Mailbox, b'A');
}
