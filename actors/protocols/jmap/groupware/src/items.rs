//! Reading cards and events: `/get`, `/changes`, and `CalendarEvent/parse`.

use std::collections::{BTreeMap, BTreeSet};

use calendar::jiff::tz::TimeZone;
use jmap::{ChangesCall, GetCall, JmapError, JsonObject, MAX_OBJECTS_IN_GET, MethodArguments};
use jmap_server::JmapCall;
use serde_json::{Value, json};

use crate::{
    blobs,
    error::Result,
    events::{self, EventSelection},
    view::{CollectionsView, ItemType, OpenObject, collection_id, read},
};

/// The most bytes of all files in one `CalendarEvent/parse`.
const MAX_PARSED_OCTETS: u64 = 4 << 20;

/// An object as clients see it.
pub(crate) fn present(view: &CollectionsView<'_>, object: &OpenObject) -> JsonObject {
    let id = object.whole_id();
    let mut json = object.json.clone();
    blobs::refer(view.kind, &id, &mut json);
    let copies = [&object.shown].into_iter().chain(&object.others);
    json.insert(
        view.kind.membership().into(),
        copies.map(|it| (collection_id(&it.0), true)).collect(),
    );
    json.insert("id".into(), id.into());
    if view.kind == ItemType::Event {
        json.insert("isOrigin".into(), events::is_origin(view.call, &json).into());
        json.insert("isDraft".into(), false.into());
        json.entry("useDefaultAlerts").or_insert(false.into());
        json.remove("baseEventId");
        json.extend(
            object
                .instance
                .map(|_| ("baseEventId".into(), object.id.clone().into())),
        );
    }
    json
}

/// Adds what is returned only on request: the times in UTC, and null for properties that the object lacks.
fn add_requested(get: &GetCall, object: &mut JsonObject, floating: &TimeZone) {
    if wants_period(get) {
        events::add_period(object, floating);
    }
    for name in get.properties.iter().filter(|it| *it != GetCall::ALL) {
        object.entry(name).or_insert(Value::Null);
    }
}

fn wants_period(get: &GetCall) -> bool {
    get.properties.iter().any(|it| it == "utcStart" || it == "utcEnd")
}

pub(crate) async fn get(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut get = GetCall::parse(&mut args, &[GetCall::ALL], &|_| true)?;
    let selection = EventSelection::parse(&mut args)?;
    if wants_period(&get) && get.wants("recurrenceOverrides") {
        return Err(
            JmapError::invalid_arguments("overrides cannot be read together with times in UTC").into(),
        );
    }
    read(kind, &call, move |view| {
        let mut all = BTreeSet::new();
        for collection in view.collections.iter().filter(|_| get.ids.is_none()) {
            for item in view.items(collection)?.take(MAX_OBJECTS_IN_GET + 1) {
                all.insert(view.id(collection, &item?));
            }
        }
        get.or_all(|| all);

        let show = |object: &OpenObject| {
            let mut object = present(view, object);
            selection.apply(view.call, &mut object);
            add_requested(&get, &mut object, &selection.zone);
            Value::from(object)
        };
        let mut instances = read_instances(view, &get, show)?;
        get.respond(&view.state(), |id| match kind.split_instance(id) {
            Some((event, start)) => Ok(instances.remove(&(event.to_owned(), start))),
            None => Ok(view.open(id)?.as_ref().map(show)),
        })
    })
    .await
}

/// The instances that a call names, by their event and original start. Clients list instances by time, so the instances of one
/// event are not adjacent in the call.
fn read_instances(
    view: &CollectionsView<'_>,
    get: &GetCall,
    show: impl Fn(&OpenObject) -> Value,
) -> Result<BTreeMap<(String, i64), Value>> {
    let mut by_event = BTreeMap::<_, Vec<_>>::new();
    for (event, start) in get
        .ids
        .iter()
        .flatten()
        .filter_map(|id| view.kind.split_instance(id))
    {
        by_event.entry(event).or_default().push(start);
    }

    let mut instances = BTreeMap::new();
    let mut size = 0;
    for (event, starts) in by_event {
        view.open_instances(event, &starts, |start, object| {
            instances.insert((event.to_owned(), start), get.select(show(object), &mut size)?);
            Ok(())
        })?;
    }
    Ok(instances)
}

pub(crate) async fn changes(kind: ItemType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let changes = ChangesCall::parse(&mut args)?;
    read(kind, &call, move |view| {
        Ok(changes.respond(view.changes(&changes.since_state, changes.max_changes)?))
    })
    .await
}

pub(crate) async fn parse(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let ids: BTreeSet<String> = args.require("blobIds")?;
    let get = GetCall::parse(&mut args, &[GetCall::ALL], &|_| true)?;
    let too_many = || JmapError::request_too_large(format!("more than {MAX_OBJECTS_IN_GET} files or events"));
    read(ItemType::Event, &call, move |view| {
        let (mut parsed, mut not_found, mut not_parsable) = (JsonObject::new(), Vec::new(), Vec::new());
        let (mut octets, mut count) = (MAX_PARSED_OCTETS, MAX_OBJECTS_IN_GET.checked_sub(ids.len()).ok_or_else(too_many)?);
        for id in ids {
            let Some(mut blob) = view.call.open_blob(view.reader.store, &id)? else {
                not_found.push(id);
                continue;
            };
            let file = blob.whole(octets)?;
            let objects = calendar::split(&file);
            octets = octets.saturating_sub(file.len() as u64);
            count = count.checked_sub(objects.len()).ok_or_else(too_many)?;
            let method = method_of(&file);
            let events = objects.filter_map(|it| jscalendar::read_event(&it.ok()?)).map(|mut event| {
                event.extend(method.clone().map(|method| ("method".into(), method.into())));
                add_requested(&get, &mut event, &TimeZone::UTC);
                event.retain(|name, _| name != "id" && get.wants(name));
                Value::Object(event)
            });
            match Vec::from_iter(events) {
                events if events.is_empty() => not_parsable.push(id),
                events => drop(parsed.insert(id, events.into())),
            }
        }
        let [not_found, not_parsable] = [not_found, not_parsable].map(|ids| Some(ids).filter(|it| !it.is_empty()));
        Ok(json!({ "parsed": Some(parsed).filter(|it| !it.is_empty()), "notFound": not_found, "notParsable": not_parsable }))
    })
    .await
}

/// The METHOD of an iCalendar file, which is lost when the file is split into items.
fn method_of(file: &[u8]) -> Option<String> {
    let mut lines = file
        .split(|octet| *octet == b'\n')
        .filter_map(|line| line.split_at_checked(7));
    let (_, method) = lines.find(|(name, _)| name.eq_ignore_ascii_case(b"METHOD:"))?;
    Some(
        str::from_utf8(method.trim_ascii())
            .ok()
            .filter(|it| it.len() < 32)?
            .to_ascii_lowercase(),
    )
}
