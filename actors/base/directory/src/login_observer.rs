//! Lets a crate above the directory hear of the logins that the [authenticator](crate::authenticator) decides.

use std::sync::{Arc, OnceLock};

use crate::{DirectorySnapshot, authenticator::LoginAttempt};

/// Hears of logins with a password, in every protocol. The authenticator waits for its methods, so they must not block.
pub trait LoginObserver: Send + Sync {
    /// The name or the password was wrong.
    fn login_failed(&self, attempt: &LoginAttempt, directory: &DirectorySnapshot);
    /// The password was right.
    fn login_succeeded(&self, attempt: &LoginAttempt, directory: &DirectorySnapshot);
}

/// Holds the one observer of a server. Copies share it.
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
