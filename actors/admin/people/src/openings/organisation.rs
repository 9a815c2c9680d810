//! The organisation's settings that an intruder can exploit: an exemption from the second factor, and the profile details in the
//! signature.

use directory::accounts::FoundAccount;
use operation_schema::Problem;
use store::{key::organisation::PROFILE_DETAILS, read::outbound::saved, record::organisation::ProfileField};

use super::Search;

/// Finds a permanent exemption from the required second factor, which leaves the account protected by its password alone.
pub(super) fn exemption(search: &mut Search<'_>) -> Result<(), Problem> {
    let rule = search.snapshot.factor_rule(search.account.tenant);
    if rule.is_some_and(|rule| rule.exemptions.get(&search.account.id) == Some(&None)) {
        let command = format!("second-factor include {}", search.address);
        search.by_hand(
            "exemption",
            "no second factor is required of this account",
            command,
        );
    }
    Ok(())
}

/// Finds the profile details that users set themselves. An intruder's phone number would appear in the signature of all the owner's
/// mail.
pub(super) fn personal_details(search: &mut Search<'_>) -> Result<(), Problem> {
    let &FoundAccount { tenant, id, .. } = search.account;
    let details = saved(search.view, &PROFILE_DETAILS, tenant, &id.to_string())?.unwrap_or_default();

    for field in [ProfileField::Phone, ProfileField::Mobile, ProfileField::Pronouns] {
        if let Some(value) = details.0.get(&field) {
            let command = format!("account profile set {} --{} \"\"", search.address, field.word());
            search.by_hand(
                "profile",
                format!("{} {value:?}, for signatures", field.word()),
                command,
            );
        }
    }
    Ok(())
}
