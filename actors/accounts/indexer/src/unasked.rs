//! Which accounts get an index before anybody has searched them.

use store::{read::directory::account_state, space::Space, store::Store};

use crate::Owner;

/// The smallest account that is indexed unasked. A search opens this many short messages in about 20 ms.
const MIN_MESSAGES: u64 = 1_000;
/// An index is built unasked only while the disk has room for a message of this size, so that it does not take the room of new mail.
const FREE_BYTES: u64 = 512 << 20;

/// The number of messages of an account that deserves an index. `None` for other accounts, and if the store cannot tell. Blocks.
pub(crate) fn messages_if_deserving(store: &Store, (tenant, account): Owner) -> Option<u64> {
    let state = account_state(&store.snapshot(), tenant, account).ok()??;
    (state.usage.messages >= MIN_MESSAGES && is_allowed(store)).then_some(state.usage.messages)
}

/// Whether an index may be built before anybody searches. It may not if that would download all mail from a bucket, or would write the
/// words of mail in plaintext although the bodies are encrypted. Blocks.
pub(crate) fn is_allowed(store: &Store) -> bool {
    let view = store.snapshot();
    let would_reveal_nothing =
        matches!(view.is_encrypted(), Ok(false)) || matches!(view.is_sealed(), Ok(true));
    would_reveal_nothing && store.bucket().is_none()
}

pub(crate) fn has_room(store: &Store) -> bool {
    store.space(FREE_BYTES) != Space::Low
}
