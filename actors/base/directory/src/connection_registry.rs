//! The registry of the credentials with which open connections have logged in. The module
//! [`connections`](crate::credentials::connections) fills and checks it.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock, Weak, atomic::AtomicU64},
};

use message::AccountId;
use parking_lot::Mutex;
use store::record::{credential::CredentialRef, directory::Protocol};
use tokio::sync::Notify;

use crate::credential_end::Ended;

/// A logged-in connection that can be told when its credential may no longer be used.
pub trait Holder: Send + Sync {
    /// Called when the connection's credential has ended. The connection must check the credential now, instead of waiting for the
    /// client.
    fn recheck(&self);

    /// Called when the node is cut off from its cluster or database. The connection must close, and tell the client to try again.
    /// The call is repeated every few seconds.
    fn close(&self);
}

/// The registry of the credentials with which this process's open connections have logged in.
#[derive(Default)]
pub(crate) struct ConnectionCredentialRegistry {
    pub(crate) entries: Mutex<HashMap<u64, Arc<ConnectionCredential>>>,
    pub(crate) next_number: AtomicU64,
    /// Notified whenever a new snapshot is published, so that all credentials are checked again.
    pub(crate) changed: Notify,
}

impl ConnectionCredentialRegistry {
    /// Counts the open connections whose credential is still valid, and for whose account the predicate `is_meant` returns true.
    pub(crate) fn count(&self, is_meant: impl Fn(AccountId) -> bool) -> usize {
        let entries = self.entries.lock();
        let valid = entries.values().filter(|entry| entry.ended.get().is_none());
        valid
            .filter(|entry| entry.credential.account.is_some_and(&is_meant))
            .count()
    }
}

/// The credential of one open connection.
pub(crate) struct ConnectionCredential {
    pub(crate) credential: CredentialRef,
    pub(crate) protocol: Protocol,
    pub(crate) holder: Weak<dyn Holder>,
    /// Why the credential has ended. Once set, this is final, even if a suspension is lifted before the connection checks again.
    pub(crate) ended: OnceLock<Ended>,
}
