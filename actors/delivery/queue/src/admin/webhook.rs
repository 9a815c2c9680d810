//! The command `webhook delete`, which is in this crate because it also empties the webhook's queue. The crate `webhooks` has the
//! other webhook commands.

use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::Deserialize;
use store::record::webhook::queue_of;
use webhooks::{
    operations::{check_not_configured, described, find},
    replace,
};

use super::changes::delete_queue;

/// Delete a webhook, and its events in the queue
#[derive(Deserialize, JsonSchema)]
pub struct WebhookDelete {
    /// Id of the webhook
    id: String,
}

impl Operation for WebhookDelete {
    const SPEC: Spec = Spec::permanent("webhook delete", "its secret and its events are deleted");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let (owner, webhook) = find(context, &self.id).await?;
        check_not_configured(&webhook, "webhooks.url")?;
        let change = call.change(format!("delete {}", described(&webhook)));
        let at = context.clone();
        let call = call.clone();
        let work = async move {
            replace(&at, owner, Some(webhook), None).await?;
            match queue_of(&self.id) {
                Some(queue) => delete_queue(&at, &call, queue).await,
                None => Ok(Notes::default()),
            }
        };
        change.make(context, work).await
    }
}
