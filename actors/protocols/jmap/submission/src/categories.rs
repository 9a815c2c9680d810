//! `Email/getCategories`: the categories that stored emails would get if they arrived now. With it the app sorts the mail that is
//! in the inbox already.

use jmap::{JmapError, JsonObject, MAX_OBJECTS_IN_GET, MethodArguments};
use jmap_server::{JmapCall, Result};
use mail_api::{ObjectId as _, unreadable};
use message::MessageId;
use serde_json::{Value, json};
use spam::Categories;
use store::{key::filter::ModelKey, store::Store};

/// The number of bytes at the beginning of a message that are searched for its header.
const MAX_HEADER_BYTES: u64 = 64 << 10;

pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let ids = args.require::<Vec<String>>("ids")?;
    if ids.len() > MAX_OBJECTS_IN_GET {
        return Err(JmapError::request_too_large(format!("name at most {MAX_OBJECTS_IN_GET} ids")).into());
    }

    let found = call
        .read(move |call, store| categories_of(call, store, ids))
        .await?;
    Ok(json!({"categories": found}))
}

/// The name of each email's category, by the email's id. Emails that are gone are left out.
fn categories_of(call: &JmapCall, store: &Store, ids: Vec<String>) -> Result<JsonObject> {
    let account = jmap_mail::account(call)?;
    let emails = account.emails()?;
    let view = store.snapshot();
    let directory = call.directory();
    let owner = ModelKey {
        tenant: call.tenant,
        account: call.account,
    };
    let categories = Categories::read(&view, owner)?;

    let mut found = JsonObject::new();
    for id in ids {
        let Some(email) = MessageId::from_object_id(&call.id(&id)).and_then(|id| emails.email(id)) else {
            continue;
        };
        let whole = 0..u64::from(email.size);
        let beginning = match email.open().beginning(&account.source(), whole, MAX_HEADER_BYTES) {
            Err(imap::ImapError::Expunged) => continue,
            read => read.map_err(unreadable)?,
        };

        let category = categories.of(&view, &directory, spam::header_of(&beginning))?;
        found.insert(id, category.name().into());
    }
    Ok(found)
}
