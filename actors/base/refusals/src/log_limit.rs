//! Rate-limits the log lines about refusals, so that a flood neither fills the log nor hides the refusals of others.

use std::collections::HashMap;

use crate::Refusal;

/// The burst sizes: how many lines may be logged at once for one client, for its network, and in total.
pub(crate) const CLIENT_BURST: u32 = 500;
pub(crate) const NETWORK_BURST: u32 = 2_000;
const TOTAL_BURST: u32 = 20_000;

/// A used-up budget of log lines is full again after this many ticks of the `RefusalKeeper`, which ticks once a minute.
const TICKS_PER_BURST: u32 = 10;

/// The budgets of log lines for each source of refusals. A budget is made only for a line that is logged, so [`TOTAL_BURST`] also
/// bounds their number.
#[derive(Default)]
pub(crate) struct LogLimit {
    /// The budgets, keyed by their burst size and the name of the source.
    budgets: HashMap<(u32, String), Budget>,
}

#[derive(Default)]
struct Budget {
    spent: u32,
    /// Refusals that were not logged since the last tick.
    omitted: u64,
}

impl LogLimit {
    pub(crate) fn admit(&mut self, refusal: &Refusal) -> bool {
        let keys = [
            (CLIENT_BURST, refusal.source().to_string()),
            (NETWORK_BURST, refusal.source_network().to_string()),
            (TOTAL_BURST, "all".to_owned()),
        ];

        for key @ (burst, _) in &keys {
            if let Some(budget) = self.budgets.get_mut(key)
                && budget.spent >= *burst
            {
                budget.omitted += 1;
                return false;
            }
        }

        for key in keys {
            self.budgets.entry(key).or_default().spent += 1;
        }
        true
    }

    /// Refills the budgets. Returns how many log lines were omitted for each source.
    pub(crate) fn tick(&mut self) -> Vec<(String, u64)> {
        let mut omitted = Vec::new();
        self.budgets.retain(|(burst, source), budget| {
            if budget.omitted > 0 {
                omitted.push((source.clone(), std::mem::take(&mut budget.omitted)));
            }
            budget.spent = budget.spent.saturating_sub(burst / TICKS_PER_BURST);
            budget.spent > 0
        });
        omitted
    }
}
