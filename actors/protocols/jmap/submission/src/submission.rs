//! EmailSubmission (RFC 8621 §7). Its id is that of the message in the queue and in trails.
//!
//! A restricted credential can only create submissions. It sees none, because they name the recipients of all that the account sends.

mod send;
mod status;

use std::collections::BTreeMap;

use jmap::{
    ChangedIds, ChangesCall, GetCall, JmapError, JsonObject, MethodArguments, PatchObject, QueryCall,
    QueryChangesCall, SetCall, parse_utc_date,
};
use jmap_server::{JmapCall, Result, explain};
use mail_api::ObjectId as _;
use message::MessageId;
use message::mailbox::SpecialUse;
use serde_json::{Value, json};
use store::{
    command::{EmailMove, OutboxChange},
    read::outbox::submitted_envelope,
    record::outbox::{Outbox, SubmittedMail, UndoStatus},
    store::Store,
};

use crate::{
    email,
    listed::{QueryTerms, patched, property, put, text},
    outbox::{change_outbox, object, outbox, submission_id},
    team_copy,
};

const PROPERTIES: [&str; 9] = [
    "identityId",
    "emailId",
    "threadId",
    "envelope",
    "sendAt",
    "undoStatus",
    "deliveryStatus",
    "dsnBlobIds",
    "mdnBlobIds",
];

/// A property of our own extension, which is returned only if it is named.
const DELIVERY_TIMES: &str = "deliveryTimes";

const TERMS: QueryTerms = QueryTerms {
    conditions: &[
        ("identityIds", |it, wanted| {
            Some(wanted.as_array()?.contains(&it["identityId"]))
        }),
        ("emailIds", |it, wanted| {
            // Compare by message id, because an email has several JMAP ids if its thread was merged.
            let email = MessageId::from_object_id(text(it, "emailId"));
            Some(
                wanted
                    .as_array()?
                    .iter()
                    .any(|id| id.as_str().and_then(MessageId::from_object_id) == email),
            )
        }),
        ("threadIds", |it, wanted| {
            Some(wanted.as_array()?.contains(&it["threadId"]))
        }),
        ("undoStatus", |it, wanted| {
            Some(text(it, "undoStatus") == wanted.as_str()?)
        }),
        ("before", is_before),
        ("after", |it, wanted| {
            is_before(it, wanted).map(|is_before| !is_before)
        }),
    ],
    // RFC 8621 §7.3 has "sentAt", by mistake.
    sorts: &[
        ("emailId", "emailId"),
        ("threadId", "threadId"),
        ("sentAt", "sendAt"),
        ("sendAt", "sendAt"),
    ],
};

fn is_before(object: &Value, wanted: &Value) -> Option<bool> {
    Some(parse_utc_date(text(object, "sendAt")) < Some(parse_utc_date(wanted.as_str()?)?))
}

pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut get = GetCall::parse(&mut args, &PROPERTIES, &|name| name == DELIVERY_TIMES)?;
    let read = move |call: &JmapCall, store: &Store| {
        let (outbox, view) = (outbox(call, store)?, store.snapshot());
        let by_id = BTreeMap::from_iter(
            outbox
                .submissions
                .iter()
                .map(|it| (submission_id(it.message), it)),
        );
        get.or_all(|| by_id.keys().cloned());
        get.respond(&outbox.revision.to_string(), |id| -> Result<_> {
            let Some(submission) = by_id.get(id) else {
                return Ok(None);
            };
            let mut object = object(submission);
            if (get.wants("envelope") || get.wants("deliveryStatus") || get.wants(DELIVERY_TIMES))
                && let Some(envelope) =
                    submitted_envelope(&view, call.tenant, call.account, submission.message)?
            {
                put(
                    &mut object,
                    "envelope",
                    serde_json::from_str::<Value>(&envelope.json)?,
                );
                if let Some(outcomes) =
                    status::Outcomes::read(&view, call.tenant, submission, &envelope.named)?
                {
                    put(&mut object, "deliveryStatus", outcomes.statuses());
                    put(&mut object, DELIVERY_TIMES, outcomes.times());
                }
            }
            Ok(Some(object))
        })
    };
    call.read(read).await
}

/// At most `limit` changes after a state. Each revision has one change.
fn changes_since(outbox: &Outbox, state: &str, limit: usize) -> Result<ChangedIds> {
    let since = state
        .parse()
        .ok()
        .filter(|since| (outbox.oldest_revision..=outbox.revision).contains(since));
    let since: u64 = since.ok_or(JmapError::new("cannotCalculateChanges"))?;
    let kept = outbox.submissions.iter().map(|it| match it.created > since {
        true => (it.created, (it.message, Some(true))),
        false => (it.modified, (it.message, Some(false))),
    });
    let expired = outbox
        .expired
        .iter()
        .map(|&(message, revision)| (revision, (message, None)));
    let all = BTreeMap::from_iter(kept.chain(expired).filter(|(revision, _)| *revision > since));
    let next = all.keys().nth(limit);
    let mut changes = ChangedIds {
        new_state: next.map_or(outbox.revision, |next| next - 1).to_string(),
        has_more: next.is_some(),
        ..ChangedIds::default()
    };
    for (message, is_new) in all.into_values().take(limit) {
        let ids = match is_new {
            Some(true) => &mut changes.created,
            Some(false) => &mut changes.updated,
            None => &mut changes.destroyed,
        };
        ids.push(submission_id(message));
    }
    Ok(changes)
}

pub(crate) async fn changes(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (changes, outbox) = (ChangesCall::parse(&mut args)?, call.read(outbox).await?);
    Ok(changes.respond(changes_since(&outbox, &changes.since_state, changes.max_changes)?))
}

pub(crate) async fn query(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let query = QueryCall::parse(&mut args)?;
    let read = move |call: &JmapCall, store: &Store| {
        let outbox = outbox(call, store)?;
        let ids = TERMS.select(
            &query.filter,
            &query.sort,
            outbox.submissions.iter().map(object).collect(),
        )?;
        Ok(query.respond(&outbox.revision.to_string(), true, &ids)?)
    };
    call.read(read).await
}

pub(crate) async fn query_changes(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let query = QueryChangesCall::parse(&mut args)?;
    let read = move |call: &JmapCall, store: &Store| {
        let outbox = outbox(call, store)?;
        let ids = TERMS.select(
            &query.filter,
            &query.sort,
            outbox.submissions.iter().map(object).collect(),
        )?;
        let (changes, total) = (
            changes_since(&outbox, &query.since_query_state, usize::MAX)?,
            ids.len(),
        );
        let is_changed =
            |(_, id): &(usize, String)| changes.created.contains(id) || changes.updated.contains(id);
        let added = ids.into_iter().enumerate().filter(is_changed).collect();
        Ok(query.respond(
            &changes.new_state,
            total,
            [changes.updated, changes.destroyed].concat(),
            added,
        )?)
    };
    call.read(read).await
}

/// The outbox as the client sees it. For a restricted credential it is always empty, and its state never changes. Blocks.
pub(crate) fn visible_outbox(call: &JmapCall, store: &Store) -> Result<Outbox> {
    if call.access().is_unrestricted() {
        outbox(call, store)
    } else {
        Ok(Outbox::default())
    }
}

pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let updates: Option<JsonObject> = args.take("onSuccessUpdateEmail")?;
    let destroys: Option<Vec<String>> = args.take("onSuccessDestroyEmail")?;
    let revision = call.read(visible_outbox).await?.revision;
    // The store checks `ifInState` again for the first message, because another node may have got the same request.
    let has_state = args.members.get("ifInState").is_some_and(Value::is_string);
    let mut expected = (has_state && call.access().is_unrestricted()).then_some(revision);
    let mut set = SetCall::parse(&mut args, &revision.to_string())?;
    // The email of each submission that was changed.
    let mut emails = BTreeMap::new();
    let mut note = |outcome: Result<SubmittedMail>| {
        let submission = outcome.map_err(explain)?;
        emails.insert(submission_id(submission.message), submission.email.object_id());
        Ok(submission)
    };
    for (creation, properties) in set.creates() {
        let sent = note(send::submit_once(&call, &creation, properties, expected).await);
        if sent.is_ok() {
            // Stop checking `ifInState` for the remaining submissions: from now on, the delivery of this one may change the state at any
            // moment.
            expected = None;
            if let Some(condition) = call.condition() {
                condition.lift().await;
            }
        } else if expected.is_some()
            && is_refused(&sent)
            && call.read(visible_outbox).await?.revision != revision
        {
            return Err(JmapError::new("stateMismatch").into());
        }
        let created = |it: Value| {
            Value::from_iter(
                ["id", "threadId", "sendAt", "undoStatus"].map(|name| (name, property(&it, name).clone())),
            )
        };
        set.created(&creation, sent.map(|it| created(object(&it))));
    }
    for (id, patch) in set.updates() {
        set.updated(&id, note(update(&call, &id, &patch).await).map(|_| Value::Null));
    }
    for id in set.destroys() {
        set.destroyed(&id, note(destroy(&call, &id).await).map(drop));
    }
    let email = |id: &str| emails.get(&call.id(id)).cloned();
    let update = updates
        .into_iter()
        .flatten()
        .filter_map(|(id, patch)| Some((email(&id)?, patch)));
    let update = JsonObject::from_iter(update);
    let destroy = Vec::from_iter(destroys.iter().flatten().filter_map(|id| email(id)));
    if !update.is_empty() || !destroy.is_empty() {
        call.then("Email/set", json!({"update": update, "destroy": destroy}));
    }
    Ok(set.respond(&call.read(visible_outbox).await?.revision.to_string()))
}

/// Whether a message is certainly not sent. After `serverFail` a cluster may still send it.
fn is_refused(sent: &jmap::Result<SubmittedMail>) -> bool {
    sent.as_ref().is_err_and(|why| why.kind != "serverFail")
}

async fn find(call: &JmapCall, id: &str) -> Result<SubmittedMail> {
    let mut all = call.read(visible_outbox).await?.submissions.into_iter();
    Ok(all
        .find(|it| submission_id(it.message) == id)
        .ok_or(JmapError::not_found())?)
}

async fn update(call: &JmapCall, id: &str, patch: &PatchObject) -> Result<SubmittedMail> {
    let submission = find(call, id).await?;
    let old = object(&submission);
    let new = patched(&old, patch, &["undoStatus"])?;
    if new == old {
        return Ok(submission);
    }
    if text(&new, "undoStatus") != "canceled" {
        return Err(JmapError::invalid_property("undoStatus", "it can only become \"canceled\"").into());
    }

    let canceled = cancel(call, id, submission).await?;
    team_copy::update(&call.admin().node, call.tenant, call.account, canceled.message).await;
    Ok(canceled)
}

async fn cancel(call: &JmapCall, id: &str, submission: SubmittedMail) -> Result<SubmittedMail> {
    let too_late = || {
        JmapError::new("cannotUnsend")
            .because("the message has already been released for delivery")
            .into()
    };
    if submission.status != UndoStatus::Pending {
        return Err(too_late());
    }
    let mut draft = None;
    if submission.has_moved_draft
        && let Some(email) = email::find(call, &submission.email.object_id()).await?
    {
        let to = jmap_mail::account(call)?.ensure_role(SpecialUse::Drafts).await?;
        draft = Some(EmailMove {
            from: email::places(&email),
            to,
        });
    }
    let cancel = |draft| {
        call.commit(vec![change_outbox(
            call,
            OutboxChange::Cancel(submission.message, draft),
        )])
    };
    // If the draft cannot be moved back, the message is canceled without moving it.
    let Err(_) = cancel(draft).await else {
        return Ok(submission);
    };
    match cancel(None).await.map_err(explain) {
        Ok(_) => Ok(submission),
        Err(error) if error.kind != "stateMismatch" || call.is_outdated().await => Err(error.into()),
        // The first command may have been applied without an answer.
        Err(_) if find(call, id).await?.status == UndoStatus::Canceled => Ok(submission),
        Err(_) => Err(too_late()),
    }
}

async fn destroy(call: &JmapCall, id: &str) -> Result<SubmittedMail> {
    let submission = find(call, id).await?;
    if submission.status == UndoStatus::Pending {
        return Err(JmapError::forbidden("the message waits to be sent; cancel it first").into());
    }
    call.commit(vec![change_outbox(
        call,
        OutboxChange::Expire(submission.message),
    )])
    .await?;
    Ok(submission)
}
