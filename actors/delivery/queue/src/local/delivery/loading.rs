//! Local delivery while the directory loads.
//!
//! Plain mail for an account needs only that account. Scripts, invitations, masks and lists may name anybody, so their mail
//! waits for the whole tenant. Waiting is no attempt: it starts no retry schedule, and cannot end in a bounce.

use std::time::Duration;

use store::record::spool::Route;
use tokio::time::sleep;

use super::{AttemptError, AttemptResult, DeliveryAttempt, State};

/// Keeps a queue that is full of waiting mail from using a whole core.
const LOADING_PAUSE: Duration = Duration::from_millis(50);

impl State {
    /// Makes an attempt. `None` if the recipient stays due, because its tenant is not loaded.
    pub(super) async fn attempt_unless_loading(&self, attempt: &DeliveryAttempt) -> Option<AttemptResult> {
        let is_current = self.args.directory.snapshot().is_current(self.args.tenant);
        if is_current || Box::pin(self.look_up_recipient(attempt)).await {
            let result = self.attempt(attempt).await;
            if is_current || !matches!(result, Err(AttemptError::Failed(_))) {
                return Some(result);
            }
        }

        Box::pin(sleep(LOADING_PAUSE)).await;
        None
    }

    /// Returns whether an attempt may succeed without the rest of the tenant.
    async fn look_up_recipient(&self, attempt: &DeliveryAttempt) -> bool {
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
