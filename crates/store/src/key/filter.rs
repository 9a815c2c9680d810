//! Keys of what the spam filter has learned.

use message::id::{AccountId, MessageId, TenantId};
use serde::{Deserialize, Serialize};

use super::{Key, Partition, SYSTEM_TENANT, Table, tables};
use crate::record::filter::{Training, TrainingEvent};

tables! {
    /// The state of each model, by the id of its account.
    TRAININGS: Table<String, Training> = (Mailbox, b'F');
    /// Training events, by account and [`inverted`] message.
    TRAINING_EVENTS: Table<(AccountId, MessageId), TrainingEvent> = (Mailbox, b'G');
}

/// Names the model of an account, or that of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ModelKey {
    /// The tenant.
    pub tenant: TenantId,
    /// The account.
    pub account: AccountId,
}

impl ModelKey {
    /// The model of the server. Its own events are those of the operator.
    pub const SERVER: Self = Self {
        tenant: SYSTEM_TENANT,
        account: AccountId::from_bytes([0; 16]),
    };

    pub(crate) fn training(self) -> Key {
        TRAININGS.named(self.tenant, &self.account.to_string())
    }

    /// The prefix of its events.
    pub(crate) fn events(self) -> Key {
        TRAINING_EVENTS.key(
            self.tenant,
            Partition::of_account(self.account),
            &[self.account.as_bytes()],
        )
    }

    pub(crate) fn event(self, message: MessageId) -> Key {
        let mut key = self.events();
        key.bytes.extend(inverted(message).as_bytes());
        key
    }
}

/// An id with its bits inverted, so that the newest message comes first.
#[must_use]
pub fn inverted(message: MessageId) -> MessageId {
    MessageId::from_bytes(message.as_bytes().map(|octet| !octet))
}
