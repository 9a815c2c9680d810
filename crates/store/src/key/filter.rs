//! Keys of the spam filter's training data.

use message::id::{AccountId, MessageId, TenantId};
use serde::{Deserialize, Serialize};

use super::{Key, Partition, SYSTEM_TENANT, Table, tables};
use crate::record::filter::{Training, TrainingEvent};

tables! {
    /// The counters and settings of each spam model, by the id of its account.
    TRAININGS: Table<String, Training> = (Mailbox, b'F');
    /// The spam filter's training examples, one for each labelled message, by account and [`inverted`] message id.
    TRAINING_EVENTS: Table<(AccountId, MessageId), TrainingEvent> = (Mailbox, b'G');
}

/// Identifies a model of the spam filter: that of an account, or the server-wide model.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ModelKey {
    /// The account's tenant; the system tenant for the server-wide model.
    pub tenant: TenantId,
    /// The account that the model belongs to; all zeros for the server-wide model.
    pub account: AccountId,
}

impl ModelKey {
    /// The server-wide spam model. The training examples stored under this key are those that the operator has added.
    pub const SERVER: Self = Self {
        tenant: SYSTEM_TENANT,
        account: AccountId::from_bytes([0; 16]),
    };

    pub(crate) fn training_key(self) -> Key {
        TRAININGS.named(self.tenant, &self.account.to_string())
    }

    /// Returns the prefix of the keys of this model's training examples (labelled messages).
    pub(crate) fn training_events_prefix(self) -> Key {
        TRAINING_EVENTS.key(
            self.tenant,
            Partition::of_account(self.account),
            &[self.account.as_bytes()],
        )
    }

    pub(crate) fn training_event_key(self, message: MessageId) -> Key {
        let mut key = self.training_events_prefix();
        key.bytes.extend(inverted(message).as_bytes());
        key
    }
}

/// Inverts all bits of a message id, so that the newest message sorts first in keys.
#[must_use]
pub fn inverted(message: MessageId) -> MessageId {
    MessageId::from_bytes(message.as_bytes().map(|octet| !octet))
}
