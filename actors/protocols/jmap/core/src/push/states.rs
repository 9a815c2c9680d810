//! Follows the states of all accounts of a user. A change of the store only wakes the watch, which then reads the states with the
//! user's rights of that moment. So it tells nothing about what is not shared, and several changes become one.

use std::{sync::Arc, task::Wake, time::Duration};

use data_encoding::BASE64URL_NOPAD;
use mailbox::watchers::SessionWatch;
use message::{AccountId, Id};
use serde_json::{Value, json};
use store::store::Store;
use tokio::{
    sync::Notify,
    time::{Instant, sleep_until},
};

use crate::{
    call::{JmapCall, account_id},
    error::Result,
};

/// The shortest time between two reads of the states.
const PAUSE: Duration = Duration::from_millis(50);
/// The most states in a `pushState`, which must fit into a header field. Further states are reported again after a reconnection.
const MAX_IN_PUSH_STATE: usize = 128;
/// The most types that a client may name, and also the longest name of a type.
const MAX_TYPES: usize = 64;

/// The state of a type in an account.
pub(super) type TypeState = (AccountId, &'static str, String);

/// A digest of a [`TypeState`]: an open stream keeps only these.
type StateDigest = [u8; 6];

pub(super) struct StateWatch {
    pub(super) call: JmapCall,
    signal: Arc<WatchSignal>,
    watch: SessionWatch,
    accounts: Vec<AccountId>,
    known: Vec<StateDigest>,
    next_read: Instant,
}

#[derive(Default)]
struct WatchSignal(Notify);

impl Wake for WatchSignal {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl StateWatch {
    /// A watch whose client knows the states in a [push state](Self::push_state), or none.
    pub(super) fn new(call: JmapCall, push_state: Option<&str>) -> Result<Self> {
        let signal = Arc::<WatchSignal>::default();
        let mut watch = call.context().mail.watchers.watch(Arc::clone(&signal).into());
        watch.set(vec![call.user.id()]);
        let known = push_state.and_then(|text| BASE64URL_NOPAD.decode(text.as_bytes()).ok());
        Ok(Self {
            accounts: vec![call.user],
            known: known.unwrap_or_default().as_chunks().0.to_vec(),
            next_read: Instant::now(),
            call,
            signal,
            watch,
        })
    }

    /// Returns when something may have changed. Cancel safe.
    pub(super) async fn woken(&self) {
        sleep_until(self.next_read).await;
        self.signal.0.notified().await;
    }

    /// The states that have changed since the last call.
    pub(super) async fn changes(&mut self) -> Result<Vec<TypeState>> {
        let (accounts, mut states) = self.call.read(read_states).await?;
        if accounts != self.accounts {
            self.watch.set(accounts.iter().copied().map(Id::from).collect());
            self.accounts = accounts;
            // Read again soon: the newly watched accounts may have changed before the watch on them began.
            self.signal.0.notify_one();
        }
        let mut known = std::mem::replace(&mut self.known, states.iter().map(digest).collect());
        known.sort_unstable();
        states.retain(|state| known.binary_search(&digest(state)).is_err());
        self.next_read = Instant::now() + PAUSE;
        Ok(states)
    }

    /// The `pushState`: a digest of each state that was last read. It is valid on every node. RFC 8887 §4.3.5.1
    pub(super) fn push_state(&self) -> String {
        BASE64URL_NOPAD.encode(
            self.known
                .get(..MAX_IN_PUSH_STATE)
                .unwrap_or(&self.known)
                .as_flattened(),
        )
    }
}

fn read_states(call: &JmapCall, store: &Store) -> Result<(Vec<AccountId>, Vec<TypeState>)> {
    let (accounts, mut states) = (call.accounts(store)?, Vec::new());
    for call in accounts.iter().map(|&account| call.with_account(account)) {
        for capability in call.usable_capabilities() {
            if call.has_owner_rights() || (capability.account)(&call, store)?.is_some() {
                let of_types = (capability.states)(&call, store)?.into_iter();
                states.extend(of_types.map(|(name, state)| (call.account, name, state)));
            }
        }
    }
    Ok((accounts, states))
}

fn digest((account, name, state): &TypeState) -> StateDigest {
    let hash = blake3::hash(format!("{account} {name} {state}").as_bytes());
    hash.as_bytes().first_chunk().copied().unwrap_or_default()
}

/// Whether a list of types is small enough to be kept.
pub(super) fn is_bounded(types: Option<&[String]>) -> bool {
    types.is_none_or(|types| types.len() <= MAX_TYPES && types.iter().all(|name| name.len() <= MAX_TYPES))
}

/// The `StateChange` with the states of these types, or of all; `None` if there are none. RFC 8620 §7.1
pub(super) fn state_change(states: &[TypeState], types: Option<&[String]>) -> Option<Value> {
    let is_wanted = |name: &str| types.is_none_or(|types| types.iter().any(|wanted| wanted == name));
    let of_account = |states: &[TypeState]| {
        let mut wanted = states.iter().filter(|(_, name, _)| is_wanted(name)).peekable();
        let account = account_id(wanted.peek()?.0);
        Some((
            account,
            Value::from_iter(wanted.map(|(_, name, state)| (*name, state.as_str()))),
        ))
    };
    let changed = jmap::JsonObject::from_iter(states.chunk_by(|a, b| a.0 == b.0).filter_map(of_account));
    (!changed.is_empty()).then(|| json!({"@type": "StateChange", "changed": changed}))
}
