//! AddressBook and Calendar.

use std::collections::{BTreeMap, BTreeSet};

use calendar::{Component, named_zone, vtimezone};
use groupware::{
    AccessLevel, COLOR, Collection, DESCRIPTION, DISPLAY_NAME, GroupwareError, PropertyChanges, TIME_ZONE,
    TRANSPARENT,
};
use jmap::{ChangedIds, ChangesCall, GetCall, JmapError, JsonObject, MethodArguments, PatchObject, SetCall};
use jmap_server::{JmapCall, account_id, parse_account_id};
use message::{AccountId, id::Id};
use operation_schema::Scope;
use runtime::admin::{Call, Output};
use serde_json::{Value, json};
use store::store::Store;

use crate::{
    error::{CallFailure, Result, invalid},
    events::calendar_zone,
    state::{StateVector, decode, encode},
    view::{CollectionsView, ItemType, collection_id, digest, read, user_of, with_view},
};

#[rustfmt::skip]
const PROPERTIES: [&str; 13] = [
    "name", "description", "sortOrder", "isDefault", "isSubscribed", "shareWith", "myRights",
    "color", "isVisible", "includeInAvailability", "defaultAlertsWithTime", "defaultAlertsWithoutTime", "timeZone",
];

/// The properties of a collection. Those of an address book are a prefix of those of a calendar.
fn properties(kind: ItemType) -> &'static [&'static str] {
    PROPERTIES.get(..kind.select(7, 13)).unwrap_or_default()
}

/// Each right, with the access that includes it.
fn rights(kind: ItemType) -> &'static [(&'static str, AccessLevel)] {
    use AccessLevel::{FreeBusy, Owner, Read, Write};
    #[rustfmt::skip]
    let of_calendar = &[
        ("mayReadFreeBusy", FreeBusy), ("mayReadItems", Read), ("mayWriteAll", Write), ("mayWriteOwn", Write),
        ("mayUpdatePrivate", Write), ("mayRSVP", Write), ("mayShare", Owner), ("mayDelete", Owner),
    ];
    kind.select(
        &[
            ("mayRead", Read),
            ("mayWrite", Write),
            ("mayShare", Owner),
            ("mayDelete", Owner),
        ],
        of_calendar,
    )
}

/// The storage key of a calendar or address book property that only JMAP has. Users with whom it is shared have another key, so they do
/// not inherit the owner's value.
fn key_of(call: &JmapCall, name: &str) -> String {
    format!("{}.{name}", if call.is_own() { "jmap" } else { "jmap-grantee" })
}

fn present(kind: ItemType, call: &JmapCall, collection: &Collection) -> JsonObject {
    let rights = |access| {
        JsonObject::from_iter(
            rights(kind)
                .iter()
                .map(|it| (it.0.to_owned(), (access >= it.1).into())),
        )
    };
    let value = |name: &str| match name {
        "name" => collection.display_name().into(),
        "description" => collection.property(DESCRIPTION).into(),
        // CalDAV clients append an alpha value to the colour.
        "color" => collection
            .property(COLOR)
            .map(|it| it.get(..7).filter(|it| it.starts_with('#')).unwrap_or(it))
            .into(),
        "timeZone" => calendar_zone(collection).into(),
        "isDefault" => collection.is_default().into(),
        "includeInAvailability" if call.is_own() && collection.property(TRANSPARENT).is_none() => {
            "all".into()
        }
        "includeInAvailability" => "none".into(),
        "shareWith" if !call.has_owner_rights() || collection.shares.is_empty() => Value::Null,
        "shareWith" => collection
            .shares
            .iter()
            .map(|(grantee, access)| (account_id(*grantee), rights(*access)))
            .collect(),
        "myRights" => {
            let mut rights = rights(collection.access);
            if collection.is_subscribed() {
                for right in ["mayWriteAll", "mayWriteOwn", "mayUpdatePrivate", "mayRSVP"] {
                    rights.insert(right.into(), false.into());
                }
            }
            rights.insert(
                "mayDelete".into(),
                (call.has_owner_rights() && !collection.is_default()).into(),
            );
            rights.into()
        }
        _ => {
            let stored = collection
                .property(&key_of(call, name))
                .and_then(|it| serde_json::from_str(it).ok());
            stored.unwrap_or_else(|| default_of(name))
        }
    };
    let members = properties(kind)
        .iter()
        .map(|name| ((*name).to_owned(), value(name)));
    members
        .chain([("id".into(), collection_id(collection).into())])
        .collect()
}

fn default_of(name: &str) -> Value {
    match name {
        "sortOrder" => json!(0),
        "isSubscribed" | "isVisible" => json!(true),
        _ => Value::Null,
    }
}

/// The key and the text to store for a property; `None` if it is invalid or cannot be set.
fn stored(call: &JmapCall, name: &str, value: &Value) -> Option<(String, Option<String>)> {
    let is_color = |text: &str| match text.strip_prefix('#') {
        Some(digits) => [3, 6].contains(&digits.len()) && digits.bytes().all(|it| it.is_ascii_hexdigit()),
        None => text.len() < 32 && text.bytes().all(|it| it.is_ascii_alphabetic()),
    };
    // XML cannot carry control characters.
    let is_text = |text: &str| !text.contains(|it: char| it.is_control() && !"\n\t".contains(it));
    let (own, text, is_null) = (
        key_of(call, name),
        value.as_str().map(str::to_owned),
        value.is_null(),
    );
    let json = (!is_null).then(|| value.to_string());
    let (key, text) = match (name, value) {
        ("name", Value::String(it)) if (1..=255).contains(&it.len()) && is_text(it) => (DISPLAY_NAME, text),
        ("description", _) if is_null || value.as_str().is_some_and(is_text) => (DESCRIPTION, text),
        ("color", _) if is_null || value.as_str().is_some_and(is_color) => (COLOR, text),
        ("timeZone", Value::String(name)) => {
            let mut calendar = Component::calendar();
            calendar
                .components
                .push(vtimezone(name, &named_zone(name)?, 2020));
            (TIME_ZONE, Some(calendar.to_text()))
        }
        ("timeZone", Value::Null) => (TIME_ZONE, None),
        ("includeInAvailability", _) if value == "none" => (TRANSPARENT, Some(String::new())),
        ("includeInAvailability", _) if (value == "all" || is_null) && call.is_own() => (TRANSPARENT, None),
        ("sortOrder", _) if is_null || value.as_u64().is_some_and(|it| it < 1 << 31) => (own.as_str(), json),
        ("isSubscribed" | "isVisible", Value::Bool(_) | Value::Null)
        | ("defaultAlertsWithTime" | "defaultAlertsWithoutTime", Value::Object(_) | Value::Null) => {
            (own.as_str(), json)
        }
        _ => return None,
    };
    Some((key.to_owned(), text))
}

/// A digest of each collection, since its MODSEQ also rises with its items.
fn digests(view: &CollectionsView<'_>) -> StateVector<1> {
    let entry = |collection| {
        let text = Value::from(present(view.kind, view.call, collection)).to_string();
        let number = u64::from_str_radix(&digest(text.as_bytes(), 4), 16);
        (collection_id(collection), [number.unwrap_or(0)])
    };
    view.collections.iter().map(entry).collect()
}

/// The states for push.
pub(crate) fn states(kind: ItemType, call: &JmapCall, store: &Store) -> Result<Vec<(&'static str, String)>> {
    let (collections, items) = kind.select(("AddressBook", "ContactCard"), ("Calendar", "CalendarEvent"));
    with_view(kind, call, store, |view| {
        match call.is_own() || !view.collections.is_empty() {
            true => Ok(vec![(collections, encode(&digests(view))), (items, view.state())]),
            false => Ok(Vec::new()),
        }
    })
}

/// Creates the user's default calendar and address book if they are missing, and then runs `reading`.
async fn read_all<T: Send + 'static>(
    kind: ItemType,
    call: &JmapCall,
    reading: impl FnOnce(&CollectionsView<'_>) -> Result<T> + Send + 'static,
) -> Result<T> {
    user_of(call)?.collections().await?;
    read(kind, call, reading).await
}

pub(crate) async fn get(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let get = GetCall::parse(&mut args, properties(kind), &|_| false)?;
    read_all(kind, &call, move |view| {
        let all = view
            .collections
            .iter()
            .map(|it| present(kind, view.call, it).into());
        Ok(get.respond_from(&encode(&digests(view)), all.collect())?)
    })
    .await
}

pub(crate) async fn changes(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let request = ChangesCall::parse(&mut args)?;
    let (mut state, now) = (
        decode(&request.since_state)?,
        read_all(kind, &call, |view| Ok(digests(view))).await?,
    );
    let ids = state
        .keys()
        .chain(now.keys())
        .filter(|id| state.get(*id) != now.get(*id));
    let ids: BTreeSet<String> = ids.cloned().collect();
    let mut changes = ChangedIds {
        has_more: ids.len() > request.max_changes,
        ..ChangedIds::default()
    };
    for id in ids.into_iter().take(request.max_changes) {
        match (state.remove(&id), now.get(&id)) {
            (_, None) => changes.destroyed.push(id.clone()),
            (None, _) => changes.created.push(id.clone()),
            _ => changes.updated.push(id.clone()),
        }
        state.extend(now.get(&id).map(|digest| (id, *digest)));
    }
    Ok(request.respond(ChangedIds {
        new_state: encode(&state),
        ..changes
    }))
}

pub(crate) async fn set(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let removes_items = args.flag(kind.select("onDestroyRemoveContents", "onDestroyRemoveEvents"))?;
    let state = || read_all(kind, &call, |view| Ok(encode(&digests(view))));
    let mut set = SetCall::parse(&mut args, &state().await?)?;
    let new_default: Option<String> = args.take("onSuccessSetIsDefault")?;
    for (id, object) in set.creates() {
        let outcome = create(kind, &call, object).await;
        set.created(&id, outcome.map_err(CallFailure::explain));
    }
    for (id, patch) in set.updates() {
        let outcome = update(kind, &call, &id, &patch).await;
        set.updated(&id, outcome.map_err(CallFailure::explain));
    }
    for id in set.destroys() {
        let outcome = destroy(kind, &call, &id, removes_items).await;
        set.destroyed(&id, outcome.map_err(CallFailure::explain));
    }
    if let Some(id) = new_default.filter(|_| !set.has_failures()) {
        choose_default(kind, &call, &mut set, &id).await?;
    }
    Ok(set.respond(&state().await?))
}

/// `onSuccessSetIsDefault`. An id that is unknown, or whose collection cannot be the default, is ignored. RFC 9610 §2.3
async fn choose_default(kind: ItemType, call: &JmapCall, set: &mut SetCall, id: &str) -> Result<()> {
    let id = set.resolve(id);
    let collections = read(kind, call, |view| Ok(view.collections.clone())).await?;
    let named = collections.iter().find(|it| collection_id(it) == id);
    let Some(chosen) = named.filter(|it| !it.is_default() && it.check_choosable().is_ok()) else {
        return Ok(());
    };

    user_of(call)?.choose_default(chosen).await?;
    set.changed_afterwards(&id, "isDefault", true.into());
    for former in collections.iter().filter(|it| it.is_default()) {
        set.changed_afterwards(&collection_id(former), "isDefault", false.into());
    }
    Ok(())
}

async fn find(kind: ItemType, call: &JmapCall, id: &str) -> Result<Collection> {
    let id = id.to_owned();
    read(kind, call, move |view| {
        Ok(view.collection(&id).cloned().ok_or(JmapError::not_found())?)
    })
    .await
}

async fn create(kind: ItemType, call: &JmapCall, new: JsonObject) -> Result<Value> {
    if !call.is_own() {
        return Err(JmapError::forbidden("only the owner of the account can add collections").into());
    }
    if new.get("name").is_none_or(Value::is_null) {
        return Err(invalid("name", "it is missing"));
    }
    let changes = property_changes(kind, call, &JsonObject::new(), &new)?;
    let properties = changes.into_iter().filter_map(|(key, it)| Some((key, it?)));
    let (shares, name) = (shares(kind, call, &new)?, call.admin().ids.id::<Id>().to_string());
    let collection = user_of(call)?
        .create_collection(kind.collection_kind(), &name, None, properties.collect())
        .await?;
    share(call, &collection, shares).await?;
    outcome(kind, call, &collection, &new).await
}

async fn update(kind: ItemType, call: &JmapCall, id: &str, patch: &PatchObject) -> Result<Value> {
    let collection = find(kind, call, id).await?;
    let old = present(kind, call, &collection);
    let mut new = Value::Object(old.clone());
    if let Some(shares @ Value::Null) = new.get_mut("shareWith") {
        *shares = json!({});
    }
    patch.apply(&mut new)?;
    let mut new = new.as_object().cloned().unwrap_or_default();
    if new.get("shareWith").is_none_or(|it| *it == json!({})) {
        new.insert("shareWith".into(), Value::Null);
    }
    let changes = property_changes(kind, call, &old, &new)?;
    if old.get("shareWith") != new.get("shareWith") {
        share(call, &collection, shares(kind, call, &new)?).await?;
    }
    if !changes.is_empty() {
        user_of(call)?.change_collection(&collection, changes).await?;
    }
    outcome(kind, call, &collection, &new).await
}

/// The properties that the server has stored differently from what the client expects.
async fn outcome(
    kind: ItemType,
    call: &JmapCall,
    collection: &Collection,
    expected: &JsonObject,
) -> Result<Value> {
    let mut stored = present(kind, call, &user_of(call)?.collection(collection.id()).await?);
    stored.retain(|name, value| expected.get(name) != Some(value));
    Ok(Some(stored).filter(|it| !it.is_empty()).into())
}

fn property_changes(
    kind: ItemType,
    call: &JmapCall,
    old: &JsonObject,
    new: &JsonObject,
) -> Result<PropertyChanges> {
    let names = BTreeSet::from_iter(
        old.keys()
            .chain(new.keys())
            .filter(|it| *it != "shareWith" && old.get(*it) != new.get(*it)),
    );
    let change = |name: &String| {
        let change = stored(call, name, new.get(name).unwrap_or(&Value::Null));
        change
            .filter(|_| properties(kind).contains(&name.as_str()))
            .ok_or_else(|| invalid(name, "it is invalid or cannot be set"))
    };
    names.into_iter().map(change).collect()
}

/// The access level of each grantee in `shareWith`. A grantee gets the highest level for which it is given the level's first right.
fn shares(kind: ItemType, call: &JmapCall, new: &JsonObject) -> Result<BTreeMap<AccountId, AccessLevel>> {
    let mut shares = BTreeMap::new();
    let Some(given) = new.get("shareWith").filter(|it| !it.is_null()) else {
        return Ok(shares);
    };
    if !call.is_own() {
        return Err(JmapError::forbidden("only its owner can share a collection").into());
    }
    call.require(Scope::MailRead)?;
    for (id, given) in given
        .as_object()
        .ok_or_else(|| invalid("shareWith", "it must be an object"))?
    {
        let grantee = parse_account_id(id)
            .filter(|it| *it != call.user && call.directory().tenant(*it) == Some(call.tenant));
        let grantee = grantee
            .filter(|_| given.is_object())
            .ok_or_else(|| invalid("shareWith", "it needs the rights of other principals"))?;
        let levels = rights(kind).chunk_by(|a, b| a.1 == b.1).filter_map(<[_]>::first);
        if given["mayShare"] == true || given["mayDelete"] == true {
            return Err(JmapError::forbidden("only its owner can share or delete a collection").into());
        }
        let [read, write] = kind.select(["mayRead", "mayWrite"], ["mayReadItems", "mayWriteAll"]);
        if given[write] == true && given[read] != true {
            return Err(invalid("shareWith", &format!("{write} needs {read}")));
        }
        shares.extend(levels.filter(|it| given[it.0] == true).map(|it| (grantee, it.1)));
    }
    Ok(shares)
}

/// Makes these the grantees of a collection, with an entry in the audit log for each change.
async fn share(
    call: &JmapCall,
    collection: &Collection,
    wanted: BTreeMap<AccountId, AccessLevel>,
) -> Result<()> {
    let old = BTreeMap::from_iter(collection.shares.iter().copied());
    for &grantee in BTreeSet::from_iter(
        old.keys()
            .chain(wanted.keys())
            .filter(|it| old.get(it) != wanted.get(it)),
    ) {
        let other = call
            .directory()
            .address(grantee)
            .map(ToString::to_string)
            .unwrap_or_default();
        let shared = format!(
            "the collection {:?} of {}",
            collection.display_name(),
            call.address()?
        );
        let what = match wanted.get(&grantee) {
            None => format!("stop sharing {shared} with {other}"),
            Some(AccessLevel::FreeBusy) => format!("let {other} see the busy times in {shared}"),
            Some(AccessLevel::Read) => format!("let {other} read {shared}"),
            Some(_) => format!("let {other} read and change {shared}"),
        };
        let (user, collection, access) = (user_of(call)?, collection.clone(), wanted.get(&grantee).copied());
        let audited = Call {
            caller: call.caller().clone(),
            line: "JMAP shareWith".to_owned(),
            reason: None,
            is_dry_run: false,
            output: Output::channel().0,
            bodies: None,
        };
        let sharing = async move {
            user.share(&collection, grantee, access)
                .await
                .map_err(GroupwareError::problem)
        };
        audited.change(what).make(call.admin(), sharing).await?;
    }
    Ok(())
}

async fn destroy(kind: ItemType, call: &JmapCall, id: &str, removes_items: bool) -> Result<()> {
    let collection = find(kind, call, id).await?;
    if !call.is_own() || collection.is_default() {
        return Err(
            JmapError::forbidden("only its owner can delete a collection, and not the default one").into(),
        );
    }
    if collection.items > 0 && !removes_items {
        return Err(JmapError::new(kind.select("addressBookHasContents", "calendarHasEvent")).into());
    }
    Ok(user_of(call)?.delete_collection(&collection).await?)
}
