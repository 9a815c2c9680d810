//! Masked addresses, under which an intruder may have signed up somewhere, or which an intruder may have blocked to hide mail.

use directory::masks;
use operation_schema::Problem;

use super::Search;

/// The most blocked masked addresses that the report lists, the newest first.
const MAX_NAMED: usize = 10;

/// Lists the masked addresses, and changes none: the owner gets the password resets of other sites through the open ones, and may have
/// blocked the others.
pub(super) fn masks(search: &mut Search<'_>) -> Result<(), Problem> {
    let all = masks::of_account(search.view, search.account.tenant, search.account.id)?;
    let (blocked, open): (Vec<_>, Vec<_>) = all.iter().partition(|mask| mask.settings.state.is_blocked());

    if let Some(newest) = open.first() {
        let what = format!(
            "{} in use; the newest is {}, since {}",
            open.len(),
            newest.address,
            newest.created
        );
        search.by_hand("masked addresses", what, format!("mask list {}", search.address));
    }

    if !blocked.is_empty() {
        let named = Vec::from_iter(
            blocked
                .iter()
                .take(MAX_NAMED)
                .map(|mask| mask.address.to_string()),
        );
        let mut what = format!("mail is refused for {}", named.join(", "));
        if blocked.len() > MAX_NAMED {
            what = format!("{what} and {} more", blocked.len() - MAX_NAMED);
        }
        search.by_hand("blocked masks", what, format!("mask list {}", search.address));
    }
    Ok(())
}
