//! The configuration that all actors of a tree share. Its type is erased, so that this crate need not know it.

use std::any::{Any, type_name};
use std::fmt;
use std::sync::Arc;

/// A shared, immutable configuration. Cheap to clone.
#[derive(Clone)]
pub struct Settings(Arc<dyn Any + Send + Sync>);

impl Settings {
    /// Wraps a configuration of any type.
    pub fn new<T: Any + Send + Sync>(value: T) -> Self {
        Self(Arc::new(value))
    }

    /// Wraps a configuration that is already in an `Arc`.
    pub fn shared<T: Any + Send + Sync>(value: Arc<T>) -> Self {
        Self(value)
    }

    /// Returns the configuration, or `None` if its type is not `T`.
    pub fn try_of<T: Any + Send + Sync>(&self) -> Option<&T> {
        self.0.downcast_ref()
    }

    /// Returns the configuration as a `T`.
    ///
    /// # Panics
    /// Panics if the configuration's type is not `T`.
    pub fn of<T: Any + Send + Sync>(&self) -> &T {
        self.try_of().unwrap_or_else(|| panic_wrong_type::<T>())
    }

    /// Returns the configuration as a `T`, in an `Arc` that shares ownership.
    ///
    /// # Panics
    /// Panics if the configuration's type is not `T`.
    pub fn shared_of<T: Any + Send + Sync>(&self) -> Arc<T> {
        Arc::clone(&self.0)
            .downcast()
            .unwrap_or_else(|_| panic_wrong_type::<T>())
    }

    /// Whether `self` and `other` point to the same configuration in memory.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

#[expect(
    clippy::panic,
    reason = "a tree started with settings of another type is a bug"
)]
fn panic_wrong_type<T>() -> ! {
    panic!("the settings of this tree are not a {}", type_name::<T>())
}

impl Default for Settings {
    fn default() -> Self {
        Self::new(())
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::Settings;

    #[test]
    fn gives_back_only_the_type_it_holds() {
        let settings = Settings::new(7_u32);
        assert_eq!(settings.try_of::<u32>(), Some(&7));
        assert_eq!(settings.try_of::<u64>(), None);
        assert_eq!(*settings.shared_of::<u32>(), 7);
    }

    #[test]
    #[should_panic(expected = "the settings of this tree are not a u64")]
    fn a_wrong_type_is_a_crash() {
        let _ = Settings::new(7_u32).of::<u64>();
    }
}
