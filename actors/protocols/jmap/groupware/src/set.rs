//! Writing cards and events: `/set`, `/copy` and `ContactCard/merge`.
//!
//! Each change is planned on a snapshot, and stored on the condition that the item is still the same. If it is not, the patch
//! is applied again, so that a change which another client has made meanwhile is not lost.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use calendar::{Component, Zones};
use groupware::{Collection, Precondition, Sending, WriteOptions};
use jmap::{CopyCall, JmapError, JsonObject, MethodArguments, PatchObject, SetCall};
use jmap_server::JmapCall;
use message::id::Id;
use operation_schema::Scope;
use serde_json::{Value, json};

use crate::{
    blobs,
    error::{CallFailure, Result, invalid},
    events,
    items::present,
    view::{CollectionsView, ItemCopy, ItemType, OpenObject, digest, read, user_of},
};

/// The properties that only the server sets. Clients cannot set or change them.
const SERVER_SET: [&str; 3] = ["id", "baseEventId", "isOrigin"];
const IMMUTABLE: [&str; 5] = ["@type", "version", "uid", "recurrenceId", "recurrenceIdTimeZone"];
/// The most cards that one call merges into another card.
const MAX_MERGED: usize = 50;

enum ItemChange {
    /// Creates an object. For `/copy`, the original is included.
    Create(JsonObject, Option<Box<OpenObject>>),
    Update(String, PatchObject),
    Destroy(String),
    /// Merges cards: the id of the card that stays, and the ids of the cards that are merged into it.
    Merge(String, BTreeSet<String>),
}

/// An item to store: its collection, its name, its content, and the precondition for the write.
type ItemPut = (Collection, String, Bytes, Precondition);

/// The writes of one change, in this order. Each is a command of its own.
#[derive(Default)]
struct WritePlan {
    id: String,
    put: Option<ItemPut>,
    /// The item, and its new collection and name.
    moved: Option<(ItemCopy, Collection, String)>,
    removed: Vec<ItemCopy>,
    /// What the client expects the object to be afterwards.
    expected: JsonObject,
}

pub(crate) async fn set(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let sends = args.flag("sendSchedulingMessages")?;
    if sends {
        call.require(Scope::MailSend)?;
    }
    let mut set = SetCall::parse(&mut args, &state(kind, &call).await?)?;
    let run = |change| make(kind, &call, change, sends);
    for (id, object) in set.creates() {
        set.created(&id, run(ItemChange::Create(object, None)).await);
    }
    for (id, patch) in set.updates() {
        set.updated(&id, run(ItemChange::Update(id.clone(), patch)).await);
    }
    for id in set.destroys() {
        set.destroyed(&id, run(ItemChange::Destroy(id.clone())).await.map(drop));
    }
    Ok(set.respond(&state(kind, &call).await?))
}

pub(crate) async fn copy(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    call.require(Scope::MailRead)?;
    let mut copy = CopyCall::parse(&mut args, &state(kind, &call).await?)?;
    let from = call
        .of_account(&copy.from_account)
        .await?
        .ok_or(JmapError::new("fromAccountNotFound"))?;
    if from.account == call.account {
        return Err(JmapError::invalid_arguments("the accounts must be different").into());
    }
    let from_state = state(kind, &from).await?;
    if copy.if_from_in_state.as_ref().is_some_and(|it| *it != from_state) {
        return Err(JmapError::new("stateMismatch").into());
    }
    for (creation_id, mut object) in copy.set.creates() {
        let id = object.remove("id").unwrap_or_default();
        let change = read(kind, &from, move |view| {
            let original = view.open(id.as_str().unwrap_or_default())?;
            let original = original
                .filter(|it| it.instance.is_none())
                .ok_or(JmapError::not_found())?;
            check_privacy(&original.shown)?;
            Ok(ItemChange::Create(object, Some(original.into())))
        });
        let outcome = match change.await {
            Ok(change) => make(kind, &call, change, false).await,
            Err(failure) => Err(failure.explain()),
        };
        copy.set.created(&creation_id, outcome);
    }
    let (response, destroy) = copy.respond(&state(kind, &call).await?);
    destroy
        .into_iter()
        .for_each(|args| call.then(kind.select("ContactCard/set", "CalendarEvent/set"), args));
    Ok(response)
}

/// `ContactCard/merge`, an extension for the webmail. A client cannot merge by itself, because JMAP does not show all lines of a
/// card.
pub(crate) async fn merge(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    if !call.uses("urn:angarium:jmap:webmail") {
        return Err(JmapError::new("unknownMethod").into());
    }
    call.require(Scope::MailRead)?;

    let id: String = args.require("id")?;
    let others: BTreeSet<String> = args.require("otherIds")?;
    if others.is_empty() || others.len() > MAX_MERGED {
        let error = format!("from 1 to {MAX_MERGED} contacts can be merged into another at once");
        return Err(JmapError::invalid_arguments(error).into());
    }

    make(
        ItemType::Card,
        &call,
        ItemChange::Merge(id.clone(), others),
        false,
    )
    .await?;
    Ok(json!({"id": id}))
}

async fn state(kind: ItemType, call: &JmapCall) -> Result<String> {
    read(kind, call, |view| Ok(view.state())).await
}

/// Makes a change, and returns the properties that are not as the client expects them.
async fn make(
    kind: ItemType,
    call: &JmapCall,
    change: ItemChange,
    sends: bool,
) -> std::result::Result<Value, JmapError> {
    let change = Arc::new(change);
    for _ in 0..jmap_server::MAX_ATTEMPTS {
        match attempt(kind, call, Arc::clone(&change), sends).await {
            Err(CallFailure::Changed) => {}
            outcome => return outcome.map_err(CallFailure::explain),
        }
    }
    Err(CallFailure::Changed.explain())
}

async fn attempt(kind: ItemType, call: &JmapCall, change: Arc<ItemChange>, sends: bool) -> Result<Value> {
    let plan = read(kind, call, move |view| match &*change {
        ItemChange::Create(object, original) => plan_create(view, object, original.as_deref(), sends),
        ItemChange::Update(id, patch) => plan_update(view, id, patch, sends),
        ItemChange::Destroy(id) => plan_destroy(view, id),
        ItemChange::Merge(id, others) => plan_merge(view, id, others),
    });
    let (plan, user) = (plan.await?, user_of(call)?);
    let (id, expected) = (plan.id, plan.expected);
    let sending = if sends { Sending::Send } else { Sending::Nothing };
    let options = |condition| WriteOptions {
        condition,
        sending,
        ..WriteOptions::default()
    };
    let mut etag = None;
    if let Some((collection, name, data, condition)) = plan.put {
        etag = Some(user.put(&collection, &name, data, options(condition)).await?.etag);
    }
    if let Some(((from, item), to, name)) = plan.moved {
        let condition = Precondition::Etag(etag.unwrap_or(item.etag));
        user.move_item((&from, &item.name), (&to, &name), false, options(condition))
            .await?;
    }
    for (collection, item) in plan.removed {
        user.remove(&collection, &item.name, options(Precondition::Etag(item.etag)))
            .await?;
    }
    if expected.is_empty() {
        return Ok(Value::Null);
    }
    read(kind, call, move |view| {
        let stored = view.open(&id)?.map(|it| present(view, &it));
        let mut stored = stored.unwrap_or_else(|| JsonObject::from_iter([("id".into(), id.into())]));
        // `utcStart` and `utcEnd` are skipped: draft-ietf-jmap-calendars leaves them out unless they are asked for.
        for name in expected
            .keys()
            .filter(|it| !["utcStart", "utcEnd"].contains(&it.as_str()))
        {
            stored.entry(name).or_insert(Value::Null);
        }
        stored.retain(|name, value| expected.get(name) != Some(value));
        Ok(Some(stored).filter(|it| !it.is_empty()).into())
    })
    .await
}

fn check_privacy((collection, item): &ItemCopy) -> Result<()> {
    match collection.hides(item) {
        true => Err(JmapError::forbidden("only its owner may change or copy a private event").into()),
        false => Ok(()),
    }
}

/// Fails unless the user may write to the collection. This is checked before the first write, so that a change with several writes
/// is not refused halfway.
fn check_writable(collection: &Collection) -> Result<()> {
    match collection.is_writable() {
        true => Ok(()),
        false => Err(JmapError::forbidden("the collection is read-only for you").into()),
    }
}

/// The collection in which an object is to be.
fn wanted_collection<'v>(view: &'v CollectionsView<'_>, ids: Option<&Value>) -> Result<&'v Collection> {
    let only = ids.and_then(Value::as_object).filter(|ids| ids.len() == 1);
    let found = only.and_then(|ids| ids.iter().find(|it| it.1 == true));
    let found = found.and_then(|(id, _)| view.collection(id));
    let found = found.ok_or_else(|| {
        invalid(
            view.kind.membership(),
            "it must name one collection of the account",
        )
    })?;
    check_writable(found).map(|()| found)
}

fn new_name(view: &CollectionsView<'_>) -> String {
    let id: Id = view.call.admin().ids.id();
    format!("{id}.{}", view.kind.select("vcf", "ics"))
}

/// A new UID. It is a UUID of version 8, because Apple's clients expect that form in the members of a group.
fn new_uid(view: &CollectionsView<'_>) -> String {
    let digits = digest(view.call.admin().ids.id::<Id>().as_bytes(), 15);
    let [a, b, c, d, e] = [0..8, 8..12, 12..15, 15..18, 18..30].map(|it| digits.get(it).unwrap_or_default());
    format!("{a}-{b}-8{c}-8{d}-{e}")
}

fn plan_create(
    view: &CollectionsView<'_>,
    given: &JsonObject,
    original: Option<&OpenObject>,
    sends: bool,
) -> Result<WritePlan> {
    let mut new = original.map(|it| it.json.clone()).unwrap_or_default();
    new.extend(given.clone());
    let (kind, expected) = (view.kind, new.clone());
    jscalendar::normalize(&mut new);
    if let Some(name) = SERVER_SET.iter().find(|it| new.contains_key(**it)) {
        return Err(invalid(name, "the server sets it"));
    }
    let collection = wanted_collection(view, new.remove(kind.membership()).as_ref())?;
    for (name, value) in [
        ("@type", kind.select("Card", "Event")),
        ("version", kind.select("1.0", "2.0")),
    ] {
        // A Card of version 2.0 differs only in that its uid is optional.
        if new
            .insert(name.into(), value.into())
            .is_some_and(|it| it != value && it != "2.0")
        {
            return Err(invalid(name, &format!("it must be {value}")));
        }
    }
    let uid = new.entry("uid").or_insert_with(|| new_uid(view).into()).as_str();
    let uid = uid.filter(|it| !it.trim().is_empty() && !it.contains(char::is_control));
    let uid = uid.ok_or_else(|| invalid("uid", "it must be a text"))?;
    let (id, empty) = (
        kind.id(uid),
        kind.select(Component::card(uid), Component::calendar()),
    );
    if !view.copies(&id)?.is_empty() {
        return Err(JmapError::new("alreadyExists").with("existingId", id).into());
    }
    let mut content = original.map_or(empty, |it| it.content.clone());
    convert(view, collection, &mut content, None, new, sends)?;
    let (name, data) = (new_name(view), content.to_bytes().into());
    let put = (collection.clone(), name, data, Precondition::Absent);
    Ok(WritePlan {
        id,
        put: Some(put),
        expected,
        ..WritePlan::default()
    })
}

fn plan_update(view: &CollectionsView<'_>, id: &str, patch: &PatchObject, sends: bool) -> Result<WritePlan> {
    let object = view.open(id)?.ok_or(JmapError::not_found())?;
    check_privacy(&object.shown)?;
    let before = present(view, &object);
    let mut patched = Value::Object(before.clone());
    patch.apply(&mut patched)?;
    let expected = patched.as_object().cloned().unwrap_or_default();
    let mut new = expected.clone();
    if let Some(name) = SERVER_SET
        .iter()
        .chain(&IMMUTABLE)
        .find(|it| before.get(**it) != new.get(**it))
    {
        return Err(invalid(name, "it cannot be changed"));
    }
    new.retain(|name, _| !SERVER_SET.contains(&name.as_str()));
    jscalendar::normalize(&mut new);
    let ((collection, item), membership) = (&object.shown, view.kind.membership());
    let (wanted, mut plan) = (new.remove(membership), WritePlan::default());
    if wanted.as_ref() != before.get(membership) {
        if object.instance.is_some() || !object.others.is_empty() {
            let why = "an instance, or an item that is in several collections, cannot be moved";
            return Err(invalid(membership, why));
        }
        let target = wanted_collection(view, wanted.as_ref())?;
        check_writable(collection)?;
        let is_taken = view.reader.has_name(target, item.parent, &item.name)?;
        let name = is_taken.then(|| new_name(view));
        let moved = (
            object.shown.clone(),
            target.clone(),
            name.unwrap_or_else(|| item.name.clone()),
        );
        plan.moved = (target.key != collection.key).then_some(moved);
    }
    let mut content = object.content.clone();
    convert(view, collection, &mut content, Some(&object), new, sends)?;
    if content != object.content || item.uid.is_none() {
        plan.put = Some(replacement(&object.shown, &content));
    }
    (plan.id, plan.expected) = (id.to_owned(), expected);
    Ok(plan)
}

fn replacement((collection, item): &ItemCopy, content: &Component) -> ItemPut {
    let (data, condition) = (content.to_bytes().into(), Precondition::Etag(item.etag));
    (collection.clone(), item.name.clone(), data, condition)
}

/// Changes the content of an item so that it is the `new` object.
fn convert(
    view: &CollectionsView<'_>,
    collection: &Collection,
    content: &mut Component,
    old: Option<&OpenObject>,
    mut new: JsonObject,
    sends: bool,
) -> Result<()> {
    let (none, instance) = (JsonObject::new(), old.and_then(|it| it.instance));
    let id = old.map(OpenObject::whole_id).unwrap_or_default();
    let old = old.map_or(&none, |it| &it.json);
    blobs::embed(view, &id, old, &mut new)?;
    if view.kind == ItemType::Card {
        let now = events::utc_text(view.call.now().as_secs().cast_signed());
        if old.is_empty() {
            new.entry("created").or_insert(now.clone());
            if let Some(product) = content.text("PRODID") {
                new.entry("prodId").or_insert_with(|| product.into());
            }
        }
        if *old != new && old.get("updated") == new.get("updated") {
            new.insert("updated".into(), now);
        }
        return Ok(jscalendar::write_card(content, &new)?);
    }
    events::complete(view.call, collection, old, &mut new)?;
    if sends {
        events::check_recipients(view.call, &new)?;
    }
    match instance {
        _ if *old == new => {}
        Some(start) => jscalendar::write_instance(content, start, &new)?,
        None => jscalendar::write_event(content, &new)?,
    }
    Ok(())
}

/// Plans a merge of cards. The other cards are removed only after the merged one is stored, and only if they are still as they were
/// read.
fn plan_merge(view: &CollectionsView<'_>, id: &str, others: &BTreeSet<String>) -> Result<WritePlan> {
    let kept = open_contact(view, id)?;
    check_writable(&kept.shown.0)?;

    let mut content = kept.content;
    let mut plan = WritePlan::default();
    for id in others {
        let other = open_contact(view, id)?;
        if other.content.uid() == content.uid() {
            return Err(JmapError::invalid_arguments("a contact cannot be merged with itself").into());
        }
        // Cards with one UID in several address books can differ.
        for (collection, item) in [other.shown].into_iter().chain(other.others) {
            check_writable(&collection)?;
            content = calendar::merge_cards(content, view.content(&collection, &item)?)?;
            plan.removed.push((collection, item));
        }
    }

    content.set_value("REV", jmap::utc_date(view.call.now()).replace(['-', ':'], ""));
    plan.put = Some(replacement(&kept.shown, &content));
    Ok(plan)
}

fn open_contact(view: &CollectionsView<'_>, id: &str) -> Result<OpenObject> {
    let card = view.open(id)?.ok_or(JmapError::not_found())?;
    if card.json.get("kind").is_some_and(|kind| kind == "group") {
        return Err(JmapError::invalid_arguments("groups cannot be merged").into());
    }
    Ok(card)
}

fn plan_destroy(view: &CollectionsView<'_>, id: &str) -> Result<WritePlan> {
    let (series, mut plan) = (id.split('-').next().unwrap_or(id), WritePlan::default());
    if series != id {
        let mut object = view.open(id)?.ok_or(JmapError::not_found())?;
        let (zones, start) = (Zones::of(&object.content), object.instance.unwrap_or_default());
        calendar::exclude_instance(&mut object.content, &zones, start);
        if object.content.main().is_some() {
            plan.put = Some(replacement(&object.shown, &object.content));
            return Ok(plan);
        }
    }
    // The newest copy is removed last, since only the last removal sends a cancellation.
    for copy in view.copies(series)?.into_iter().rev() {
        check_writable(&copy.0).and_then(|()| check_privacy(&copy))?;
        plan.removed.push(copy);
    }
    plan.removed.first().ok_or(JmapError::not_found())?;
    Ok(plan)
}
