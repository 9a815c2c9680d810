//! Exports a queued message for `angarium adopt --back`, which hands the message to another server. The message stays in the queue.

use base64ct::{Base64, Encoding as _};
use directory::{current_snapshot, provider_senders::leads_to_provider};
use message::{MessageId, ReversePath};
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::spool::{RecipientState, Route};

use super::selection::require_queued;

/// Print the envelope and the text of a message in the queue, for another server; this is a step of adopt
#[derive(Deserialize, JsonSchema)]
pub struct QueueExport {
    /// Id of the message
    message: Arg<MessageId>,
    /// Leave the text out
    #[serde(default)]
    no_text: bool,
}

/// The envelope and the text of a queued message, for handing it to another server.
#[derive(Serialize, JsonSchema)]
pub struct ExportedMessage {
    /// The envelope sender; empty for the null return path.
    from: String,
    /// The recipients to whom the message has not been delivered yet.
    to: Vec<String>,
    /// Whether the message is held for any recipient, by an administrator or in quarantine.
    is_held: bool,
    /// Whether the sender has scheduled the message for a later time.
    is_scheduled: bool,
    /// Whether the message has a destination that only this server can reach: a webhook, a mailing list, an archive or a connected
    /// account's provider.
    needs_this_server: bool,
    /// The text of the message in Base64, including the header fields that this server adds.
    base64: String,
}

impl Operation for QueueExport {
    const SPEC: Spec = Spec::read("queue export")
        .administrators()
        .on(Server::Running)
        .hidden();
    type Answer = ExportedMessage;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<ExportedMessage, Problem> {
        let queued = require_queued(context, self.message.0).await?;
        let directory = current_snapshot(context).await?;
        let mut exported = ExportedMessage {
            from: match &queued.message.reverse_path {
                ReversePath::Address(address) => address.to_string(),
                ReversePath::Null => String::new(),
            },
            to: Vec::new(),
            is_held: false,
            is_scheduled: false,
            needs_this_server: false,
            base64: String::new(),
        };

        for (_, recipient) in &queued.recipients {
            exported.is_held |= matches!(recipient.state, RecipientState::Held { .. });
            exported.is_scheduled |= recipient.awaits_release();
            exported.needs_this_server |= leads_to_provider(&recipient.route);

            let mut address = recipient.address.to_string();
            match &recipient.route {
                Route::Discard => continue,
                // Export the account's own address. The other server would expand an alias again, and the alias's other members
                // would get the message twice.
                Route::Local(account) => {
                    if let Some(own) = directory.address(*account) {
                        address = own.to_string();
                    }
                }
                Route::Remote(_) | Route::Forward { .. } | Route::Tenant(_) => {}
                _ => exported.needs_this_server = true,
            }
            exported.to.push(address);
        }
        if self.no_text {
            return Ok(exported);
        }

        let tenant = queued.tenant;
        let blob = queued.message.blob(queued.id);
        let data = context
            .read(move |store| -> Result<_, Problem> {
                let blob = store::read::blob(&store.snapshot(), tenant, blob)?;
                Ok(store.blob_reader(tenant, &blob).whole(blob.octets)?)
            })
            .await?;
        let mut text = queued.message.screening.fields.to_vec();
        text.extend_from_slice(&queued.message.signatures);
        text.extend_from_slice(&data);
        exported.base64 = Base64::encode_string(&text);
        Ok(exported)
    }
}
