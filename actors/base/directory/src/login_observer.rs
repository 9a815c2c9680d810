//! Lets a crate that depends on the directory observe the logins that the [authenticator](crate::authenticator) decides.

use std::sync::{Arc, OnceLock};

use crate::{DirectorySnapshot, login_attempt::LoginAttempt};

/// An observer of logins with a password, in every protocol. The authenticator calls its methods directly, so they must not block.
pub trait LoginObserver: Send + Sync {
    /// Called after a login with a wrong name or password.
    fn login_failed(&self, attempt: &LoginAttempt, directory: &DirectorySnapshot);
    /// Called after a login with the right password.
    fn login_succeeded(&self, attempt: &LoginAttempt, directory: &DirectorySnapshot);
}

/// Holds the single login observer of a server. Clones share the observer.
#[derive(Clone, Default)]
pub struct ObserverSlot(Arc<OnceLock<Box<dyn LoginObserver>>>);

impl ObserverSlot {
    /// Sets the observer. Later calls do nothing.
    pub fn set(&self, observer: impl LoginObserver + 'static) {
        self.0.get_or_init(|| Box::new(observer));
    }

    pub(crate) fn get(&self) -> Option<&dyn LoginObserver> {
        self.0.get().map(|observer| &**observer)
    }
}
