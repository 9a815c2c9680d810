//! Masked addresses, under which an intruder may have signed up somewhere.

use directory::masks;
use operation_schema::Problem;

use super::Search;

/// The masks are not blocked, because the owner gets the password resets of other sites through them.
pub(super) fn masks(search: &mut Search<'_>) -> Result<(), Problem> {
    let mut open = masks::of_account(search.view, search.account.tenant, search.account.id)?;
    open.retain(|mask| !mask.settings.state.is_blocked());
    if let Some(newest) = open.first() {
        let what = format!(
            "{} in use; the newest is {}, since {}",
            open.len(),
            newest.address,
            newest.created
        );
        search.by_hand("masked addresses", what, format!("mask list {}", search.address));
    }
    Ok(())
}
