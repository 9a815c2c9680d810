//! `Snooze`: an email waits in the mailbox with the role `snoozed`, until `timer` returns it to the INBOX.

use jmap::{
    JmapError, JsonObject, MethodArguments, no_other_properties, parse_utc_date, take_property, utc_date,
};
use jmap_server::{JmapCall, Result, explain};
use mail_api::ObjectId as _;
use message::mailbox::SpecialUse;
use serde_json::{Value, json};
use store::{
    command::{EmailMove, OutboxChange},
    record::outbox::Snooze,
};

use crate::{
    email,
    listed::{ListedType, QueryTerms},
    outbox::{change_outbox, outbox},
};

pub(crate) static SNOOZE: ListedType = ListedType {
    name: "Snooze",
    properties: &["emailId", "until"],
    list,
    terms: QueryTerms::NONE,
};

fn list(call: &JmapCall, store: &store::store::Store) -> Result<Vec<Value>> {
    let snoozes = outbox(call, store)?.snoozes;
    if snoozes.is_empty() {
        return Ok(Vec::new());
    }

    let emails = jmap_mail::account(call)?.emails()?;
    let objects = snoozes.iter().map(|Snooze { email, until, .. }| {
json!({"id": email.object_id(), "emailId": emails.jmap_id(*email), "until": utc_date(*until)})
});
    Ok(objects.collect())
}

pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut set = SNOOZE.begin_set(&call, &mut args).await?;
    for (creation, object) in set.creates() {
        set.created(&creation, create(&call, object).await.map_err(explain));
    }
    for (id, _) in set.updates() {
        set.updated(
            &id,
            Err(JmapError::forbidden("create it again with another time")),
        );
    }
    for id in set.destroys() {
        set.destroyed(
            &id,
            Err(JmapError::forbidden("move the email to another mailbox")),
        );
    }
    SNOOZE.end_set(&call, set).await
}

async fn create(call: &JmapCall, mut object: JsonObject) -> Result<Value> {
    let email = email::referred(call, take_property(&mut object, "emailId")?).await?;
    let until = take_property::<String>(&mut object, "until")?.and_then(|text| parse_utc_date(&text));
    let until = until.ok_or_else(|| JmapError::invalid_property("until", "not a UTCDate"))?;
    no_other_properties(&object)?;
    let to = jmap_mail::account(call)?.ensure_role(SpecialUse::Snoozed).await?;
    // Snoozing leaves the email's copies in other mailboxes where they are.
    let (mut from, inbox) = (email::places(&email), call.directory().inbox(call.account));
    if from
        .iter()
        .any(|(mailbox, _)| *mailbox == to || Some(*mailbox) == inbox)
    {
        from.retain(|(mailbox, _)| *mailbox == to || Some(*mailbox) == inbox);
    } else {
        from.truncate(1);
    }
    let change = OutboxChange::Snooze(email.id, EmailMove { from, to }, until);
    call.commit(vec![change_outbox(call, change)]).await?;
    Ok(json!({"id": email.id.object_id()}))
}
