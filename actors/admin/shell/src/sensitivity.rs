//! Sensitivity rules for the operations in [the table](crate::table) for which a plain `.sensitive()` is not enough. The sensitivity
//! decides whether a web session must prove its identity again before the operation runs.

use runtime::admin::Sensitivity;
use serde_json::{Map, Value};

/// The sensitivity of an operation that sets the password of an account, or removes its second factor.
pub(crate) const fn takes_over_account(_: &Map<String, Value>) -> Sensitivity {
    Sensitivity::CriticalForOwnAccount
}

/// The sensitivity of `fetch set`. The option `delete_after` is critical, because it also deletes already fetched mail at the
/// provider, which cannot be undone.
pub(crate) fn deletes_at_provider(request: &Map<String, Value>) -> Sensitivity {
    match request.get("delete_after") {
        Some(time) if !time.is_null() && time != "never" => Sensitivity::Critical,
        _ => Sensitivity::Sensitive,
    }
}
