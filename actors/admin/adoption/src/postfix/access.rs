//! The access maps for clients and recipients. They are not taken over, so their items in the plan name the clients and recipients that
//! they concern.

use super::{Postfix, maps::MapEntry};
use crate::plan::{Plan, some_of};

/// The first word of an action, in capitals.
pub(super) fn action_of(value: &str) -> String {
    value.split_whitespace().next().unwrap_or_default().to_uppercase()
}

/// Whether an action decides nothing about a message. The lines `if` and `endif` have none.
pub(super) fn decides_nothing(action: &str) -> bool {
    matches!(action, "" | "DUNNO" | "INFO" | "WARN" | "PREPEND")
}

impl Postfix {
    /// Adds the items for an access map to the plan. `restriction` is `check_client_access` or `check_recipient_access`.
    pub(super) fn plan_access_map(&self, plan: &mut Plan, restriction: &str, map: &str) {
        let name = format!("restriction:{restriction}");
        let is_for_clients = restriction == "check_client_access";
        let (subject, remedy) = if is_for_clients {
            (
                "mail from the clients",
                "ban add refuses a network, inbound.trusted spares one the checks, and [relays.NAME] lets one relay",
            )
        } else {
            (
                "mail for",
                "use account suspend --refuse-mail, a route of the kind reject, or list add",
            )
        };
        let Some(entries) = self.all_entries(map) else {
            plan.impossible(
                name,
                format!("the rules of {map} end, and cannot be listed; {remedy}"),
            );
            return;
        };

        let mut lost = Vec::new();
        let mut unchecked = Vec::new();
        for MapEntry { key, value, .. } in entries {
            match action_of(&value).as_str() {
                action if decides_nothing(action) => {}
                // For a recipient, these actions only turn checks against spam on or off. A client's OK may let it relay.
                "OK" | "PERMIT" | "GREYLISTING" | "REJECT_UNVERIFIED_RECIPIENT" if !is_for_clients => {
                    unchecked.push(key)
                }
                action => lost.push(format!("{key} ({action})")),
            }
        }

        if !lost.is_empty() {
            let rules = some_of(lost);
            plan.impossible(
                name,
                format!("{subject} {rules} is treated like any other; {remedy}"),
            );
        } else if !unchecked.is_empty() {
            let addresses = some_of(unchecked);
            plan.changed(
                name,
                format!("mail for {addresses} gets the same checks as all other mail"),
            );
        } else {
            plan.not_needed(name, "its map decides nothing");
        }
    }
}
