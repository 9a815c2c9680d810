//! The rules of the operations in [the table](crate::table) that are not simply sensitive.

use runtime::admin::Sensitivity;
use serde_json::{Map, Value};

/// For an operation that sets the password of an account, or removes its second factor.
pub(crate) const fn takes_over_account(_: &Map<String, Value>) -> Sensitivity {
    Sensitivity::CriticalForOwnAccount
}

/// For a change of a connected account. `delete_after` also deletes the mail that was fetched before, and that cannot be undone.
pub(crate) fn deletes_at_provider(request: &Map<String, Value>) -> Sensitivity {
    match request.get("delete_after") {
        Some(time) if !time.is_null() && time != "never" => Sensitivity::Critical,
        _ => Sensitivity::Sensitive,
    }
}
