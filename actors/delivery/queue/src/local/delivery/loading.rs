//! Local delivery while the account directory is still loading into memory.
//!
//! Plain mail for an account needs only that account's records. Scripts, invitations, masked addresses and lists may refer to
//! anybody, so their mail waits until the whole tenant is loaded. This waiting does not count as an attempt: it starts no retry
//! schedule, and cannot end in a bounce.

use std::time::Duration;

use store::record::spool::Route;
use tokio::time::sleep;

use super::{AttemptError, AttemptResult, DeliveryAttempt, State};

/// The sleep after each recipient that must wait for the directory. It keeps a queue full of waiting mail from spinning on a CPU
/// core.
const LOADING_PAUSE: Duration = Duration::from_millis(50);

impl State {
    /// Makes a delivery attempt. Returns `None` if the recipient must stay due because its tenant's directory is not loaded yet.
    pub(super) async fn attempt_unless_loading(&self, attempt: &DeliveryAttempt) -> Option<AttemptResult> {
        let is_current = self.args.directory.snapshot().is_current(self.args.tenant);
        if is_current || Box::pin(self.load_recipient_for_early_delivery(attempt)).await {
            let result = self.build_delivery_command(attempt).await;
            if is_current || !matches!(result, Err(AttemptError::Failed(_))) {
                return Some(result);
            }
        }

        Box::pin(sleep(LOADING_PAUSE)).await;
        None
    }

    /// Loads the recipient's account into the directory. Returns whether an attempt can succeed without the rest of the tenant's
    /// directory.
    async fn load_recipient_for_early_delivery(&self, attempt: &DeliveryAttempt) -> bool {
        let recipient = &attempt.spool.recipient;
        let is_loaded = self.args.directory.snapshot().is_loaded(self.args.tenant);
        let Route::Local(account) = recipient.route else {
            return is_loaded || !matches!(recipient.route, Route::List | Route::Members { .. });
        };

        let looked_up = self
            .args
            .directory
            .look_up_account(self.args.tenant, account)
            .await;
        if looked_up.is_err() {
            return false;
        }

        let directory = self.args.directory.snapshot();
        let has_scripts = directory.has_scripts(account) || directory.runs_global_scripts();
        is_loaded || (!has_scripts && directory.tenant_of_mask(&recipient.address).is_none())
    }
}
