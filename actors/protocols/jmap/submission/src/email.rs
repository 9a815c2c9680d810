//! Finds and reads the email that a method names.

use jmap::{JmapError, JsonObject, take_property};
use jmap_mail::AnsweredCopy;
use jmap_server::{JmapCall, Result, parse_account_id};
use mail_api::{IndexedEmail, ObjectId as _, unreadable};
use message::{MailboxId, MessageId, mailbox::Uid};
use serde::Deserialize;
use smtp_server::direct::AnsweredMail;

use crate::outbox::WEBMAIL;

/// The property of a submission that names the email which it answers or forwards.
const ANSWERED_EMAIL: &str = "answeredEmail";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct EmailReference {
    account_id: String,
    id: String,
}

pub(crate) async fn find(call: &JmapCall, id: &str) -> Result<Option<IndexedEmail>> {
    let id = MessageId::from_object_id(&call.id(id));
    let account = jmap_mail::account(call)?;
    account
        .read(move |_, emails| Ok(id.and_then(|id| emails.email(id))))
        .await
}

pub(crate) async fn require(call: &JmapCall, id: &str) -> Result<IndexedEmail> {
    Ok(find(call, id).await?.ok_or(JmapError::not_found())?)
}

/// The email that the property `emailId` names.
pub(crate) async fn referred(call: &JmapCall, id: Option<String>) -> Result<IndexedEmail> {
    let email = find(call, &id.unwrap_or_default()).await?;
    let missing = if call.access().is_unrestricted() {
        "there is no such email"
    } else {
        "there is no such email in the folders that this password or token may read"
    };
    Ok(email.ok_or_else(|| JmapError::invalid_property("emailId", missing))?)
}

/// Takes what a submission says about the email that it answers. An email that is gone counts as not named.
pub(crate) async fn answered(call: &JmapCall, submission: &mut JsonObject) -> Result<AnsweredMail> {
    if !call.uses(WEBMAIL) || !submission.contains_key(ANSWERED_EMAIL) {
        return Ok(AnsweredMail::Unknown);
    }
    let Some(reference) = take_property::<EmailReference>(submission, ANSWERED_EMAIL)? else {
        return Ok(AnsweredMail::Nothing);
    };

    let account = parse_account_id(&reference.account_id);
    let Some(account) = account.filter(|id| call.directory().tenant(*id) == Some(call.tenant)) else {
        return Ok(AnsweredMail::Unknown);
    };
    // In another account, only the emails of shared mailboxes are found.
    let Some(email) = find(&call.with_account(account), &reference.id).await? else {
        return Ok(AnsweredMail::Unknown);
    };
    let copy = call.read(move |_, store| AnsweredCopy::of(store, &email)).await?;
    Ok(AnsweredMail::Stored(copy.mailbox, copy.uid))
}

/// The mailbox and the UID of each copy.
pub(crate) fn places(email: &IndexedEmail) -> Vec<(MailboxId, Uid)> {
    let copies = email.copies.iter();
    copies
        .map(|copy| (copy.mailbox.mailbox, Uid::new(copy.row.uid)))
        .collect()
}

/// Gives the whole text to a function, on a thread that may block. Fails with `tooLarge` if SMTP would not accept a message of this
/// size.
pub(crate) async fn with_text<T: Send + 'static>(
    call: &JmapCall,
    email: &IndexedEmail,
    read: impl FnOnce(Vec<u8>) -> T + Send + 'static,
) -> Result<T> {
    let (limit, size) = (
        call.config().smtp.max_message_size.as_bytes(),
        u64::from(email.size),
    );
    if size > limit {
        let error = JmapError::new("tooLarge").because("the message is too large");
        return Err(error.with("maxSize", limit).into());
    }
    let (account, mut open) = (jmap_mail::account(call)?, email.open());
    call.read(move |_, _| {
        Ok(read(
            open.beginning(&account.source(), 0..size, size)
                .map_err(unreadable)?,
        ))
    })
    .await
}
