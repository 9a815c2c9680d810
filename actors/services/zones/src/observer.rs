//! Passes the result of `domain check` on to `today`, whose crate depends on this one.

use futures_util::future::BoxFuture;
use message::TenantId;
use runtime::admin::AdminContext;
use store::record::directory::Domain;

use crate::CheckedRecord;

/// The result of a `domain check`.
#[doc(hidden)]
pub struct FinishedCheck<'c> {
    /// The tenant that has the domain.
    pub tenant: TenantId,
    /// The domain that was checked.
    pub domain: &'c Domain,
    /// The answer of the command.
    pub rows: &'c [CheckedRecord],
    /// Whether outgoing mail was tested as the routine check tests it. A tenant cannot test it, and `--probe` tests another domain.
    pub has_usual_outgoing_test: bool,
}

/// Hears of each `domain check`. A running server has one as the service `Arc<dyn CheckObserver>`.
#[doc(hidden)]
pub trait CheckObserver: Send + Sync {
    /// Takes note of a check. `server` is the context of the whole server.
    fn observe<'a>(&'a self, server: &'a AdminContext, check: FinishedCheck<'a>) -> BoxFuture<'a, ()>;
}
