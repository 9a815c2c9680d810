//! The training data of the spam filter. Models are computed from these records, and are not stored.

use bytes::Bytes;
use message::{id::CommandId, time::Timestamp};
use serde::{Deserialize, Serialize};

/// The most messages a day (UTC) that the spam filter learns from one account's indirect actions, such as reading or answering.
pub const MAX_IMPLICIT_A_DAY: usize = 200;
/// The most messages of one sender a day (UTC) that the spam filter learns from an account's indirect actions, such as reading.
pub const MAX_IMPLICIT_OF_SENDER: usize = 5;

/// The counters and settings of one model of the spam filter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Training {
    /// The id of the last command that changed the model's training.
    pub revision: Option<CommandId>,
    /// The number of messages that the model has learned as legitimate mail (ham).
    pub ham: u32,
    /// The number of messages that the model has learned as spam.
    pub spam: u32,
    /// Whether the account lets the server-wide spam model learn from the messages that the account has labelled.
    pub is_shared: bool,
    /// The day, counted from 1970, for which the field `senders` counts the messages that were learned from indirect actions such
    /// as reading.
    day: u64,
    /// A hash of the sender of each message that the spam filter has learned on `day` from an indirect action, such as reading.
    /// The list serves to enforce the daily limits on such learning.
    senders: Vec<u32>,
}

impl Training {
    /// Counts a message of this sender that the spam filter is to learn from an indirect action, such as reading. Returns false,
    /// and counts nothing, if a daily limit on such learning is reached.
    pub fn count_implicit(&mut self, sender: u32, now: Timestamp) -> bool {
        let day = now.as_secs() / (24 * 60 * 60);
        if day != self.day {
            self.day = day;
            self.senders = Vec::new();
        }

        let of_sender = self.senders.iter().filter(|other| **other == sender).count();
        if self.senders.len() >= MAX_IMPLICIT_A_DAY || of_sender >= MAX_IMPLICIT_OF_SENDER {
            return false;
        }
        self.senders.push(sender);
        true
    }

    pub(crate) const fn adjust_label_count(&mut self, label: Label, events: i32) {
        let count = if label.is_spam {
            &mut self.spam
        } else {
            &mut self.ham
        };
        *count = count.saturating_add_signed(events);
    }
}

/// A message that the spam filter has learned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrainingEvent {
    /// Whether the message is spam, and how that is known.
    pub label: Label,
    /// The message's previous classification as spam or ham. It is restored if the user moves the message back to where it was.
    pub replaced: Option<Label>,
    /// Hashes of the message's tokens, encoded by the crate `spam-classifier`.
    pub tokens: Bytes,
}

/// The classification of a message as spam or ham, and where the classification comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Label {
    /// True for spam, false for legitimate mail.
    pub is_spam: bool,
    /// The action from which the classification was learned.
    pub source: LabelSource,
    /// When the message was labelled.
    pub at: Timestamp,
}

/// The action from which the spam filter has learned whether a message is spam.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LabelSource {
    /// The message was given to the filter as a file, with an explicit label.
    File,
    /// The message was moved or copied to or from Junk.
    Move,
    /// The classification is inferred: the user has read, answered or filed the message, or has left it to expire in Junk.
    Implicit {
        /// A hash of the message's sender, for the daily limit on how many inferred classifications one sender may get.
        sender: u32,
    },
}
