//! Keys of JMAP email submissions, snoozed messages, sender identities and web app preferences. The name of each record begins
//! with the id of the account.

use super::{Table, tables};
use crate::record::outbox::{Outbox, Preferences, SenderIdentities, SubmittedEnvelope};

tables! {
    /// Each account's JMAP submissions and snoozed messages.
    OUTBOXES: Table<String, Outbox> = (Mailbox, b'O');
    /// The SMTP envelopes of JMAP email submissions, by the id of the account, a slash, and the id of the message.
    SUBMITTED_ENVELOPES: Table<String, SubmittedEnvelope> = (Mailbox, b'N');
    /// Each account's JMAP identities, with their display names and signatures.
    SENDER_IDENTITIES: Table<String, SenderIdentities> = (Mailbox, b'J');
    /// Each user's settings for the web app.
    PREFERENCES: Table<String, Preferences> = (Mailbox, b'A');
}
