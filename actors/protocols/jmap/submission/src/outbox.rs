//! The record with the submissions and snoozes of the account.

use std::time::Duration;

use jmap::utc_date;
use jmap_server::{JmapCall, Result};
use mail_api::ObjectId as _;
use message::MessageId;
use serde_json::{Value, json};
use store::{
    command::{ChangeOutbox, Command, OutboxChange},
    record::outbox::{Outbox, SubmittedMail},
    store::Store,
};

/// The capability of the webmail.
pub(crate) const WEBMAIL: &str = "urn:angarium:jmap:webmail";

/// The longest HOLDFOR that counts as a delay for undo. A longer one means "send later".
pub(crate) const MAX_UNDO: Duration = Duration::from_secs(60);

/// Reads the outbox record of the call's account. Blocks.
pub(crate) fn outbox(call: &JmapCall, store: &Store) -> Result<Outbox> {
    Ok(store::read::outbox::outbox(
        &store.snapshot(),
        call.tenant,
        call.account,
    )?)
}

pub(crate) fn change_outbox(call: &JmapCall, change: OutboxChange) -> Command {
    let (tenant, account) = (call.tenant, call.account);
    Command::ChangeOutbox(Box::new(ChangeOutbox {
        tenant,
        account,
        change,
    }))
}

pub(crate) fn submission_id(message: MessageId) -> String {
    format!("E{message}")
}

/// A submission without its envelope and its delivery status.
pub(crate) fn object(submission: &SubmittedMail) -> Value {
    json!({
        "id": submission_id(submission.message),
        "identityId": submission.identity,
        "emailId": submission.email.object_id(),
        "threadId": submission.thread.object_id(),
        "envelope": null,
        "sendAt": utc_date(submission.send_at),
        "undoStatus": submission.status,
        "deliveryStatus": null,
        "dsnBlobIds": [],
        "mdnBlobIds": [],
    })
}
