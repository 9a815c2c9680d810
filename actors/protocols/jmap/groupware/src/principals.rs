//! The types that clients cannot change, and `Principal/getAvailability`.

use std::collections::HashMap;

use calendar::{BusyType, TimeRange};
use groupware::invitations::BookableKind;
use jmap::{
    ChangesCall, GetCall, JmapError, JsonObject, MethodArguments, QueryCall, QueryChangesCall, QueryFilter,
    SetCall,
};
use jmap_server::{JmapCall, account_id, parse_account_id};
use serde_json::{Value, json};
use store::read::directory;

use crate::{
    error::Result,
    events::{MAX_DAYS, utc_argument, utc_text},
    view::{ItemType, digest, read, user_of},
};

pub(crate) const CALENDARS: &str = "urn:ietf:params:jmap:calendars";

/// A type whose objects follow from the directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DerivedType {
    /// The accounts of the tenant.
    Principal,
    /// The addresses of the account.
    Identity,
    /// CalendarEventNotification and ShareNotification, which the capabilities include but no server must create.
    Notification,
}

/// The id, the address, the type and the name of each object, by address.
struct DerivedList(Vec<(String, String, &'static str, String)>);

impl DerivedList {
    async fn read(kind: DerivedType, call: &JmapCall) -> Result<(Self, String)> {
        let mut rooms = HashMap::new();
        if kind == DerivedType::Principal {
            rooms.extend(user_of(call)?.groupware.bookables(call.tenant).await?);
        }
        let read = call.read(move |call, store| {
            let (mut all, people) = (Vec::new(), call.directory());
            if kind == DerivedType::Identity {
                let name = people.name(call.account).unwrap_or_default();
                // Others act for the owner, but need not know its aliases.
                let addresses = call.directory().own_addresses(call.account).into_iter();
                let addresses = addresses
                    .take(if call.is_own() { usize::MAX } else { 1 })
                    .map(|it| it.to_string());
                all.extend(
                    addresses.map(|it| (format!("I{}", digest(it.as_bytes(), 8)), it, "", name.to_owned())),
                );
            } else if kind == DerivedType::Principal {
                directory::accounts(&store.snapshot(), call.tenant, |entry| {
                    let kind = match rooms.get(&entry.id) {
                        None if people.group(entry.id).is_some() => "group",
                        None => "individual",
                        Some(BookableKind::Room) => "location",
                        Some(_) => "resource",
                    };
                    let address = entry.account.address.to_string();
                    let name = people.name(entry.id).unwrap_or(&address).to_owned();
                    all.push((account_id(entry.id), address, kind, name));
                })?;
                all.sort_unstable_by(|a, b| a.1.cmp(&b.1));
            }
            let state = digest(json!(all).to_string().as_bytes(), 8);
            Ok((Self(all), state))
        });
        Ok(read.await?)
    }

    fn matches(&self, filter: QueryFilter) -> Result<Vec<String>> {
        let filter = filter.try_map(&mut |condition: JsonObject| {
            let is_known = |(name, value): (&String, &Value)| match name.as_str() {
                "accountIds" => value.as_array().is_some_and(|it| it.len() <= 100),
                "email" | "name" | "text" | "type" | "timeZone" | "calendarAddress" => value.is_string(),
                _ => self.0.is_empty(),
            };
            condition
                .iter()
                .all(is_known)
                .then_some(condition)
                .ok_or(JmapError::new("unsupportedFilter"))
        })?;
        let found = self.0.iter().filter(|(id, address, kind, full_name)| {
            let has = |known: &str, text: &str| {
                text.len() <= known.len() && known.to_lowercase().contains(&text.to_lowercase())
            };
            let passes = |(name, value): (&String, &Value)| match (name.as_str(), value.as_str()) {
                ("type", wanted) => wanted == Some(kind),
                ("timeZone", _) => false,
                ("calendarAddress", Some(uri)) => uri.eq_ignore_ascii_case(&format!("mailto:{address}")),
                ("email", Some(text)) => has(address, text),
                (_, Some(text)) => has(address, text) || has(full_name, text),
                (_, None) => value.as_array().is_some_and(|ids| ids.iter().any(|it| it == id)),
            };
            filter.matches(&mut |condition| condition.iter().all(passes))
        });
        Ok(found.map(|it| it.0.clone()).collect())
    }
}

pub(crate) async fn get(kind: DerivedType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let properties: &[_] = match kind {
        DerivedType::Principal => &[
            "type",
            "name",
            "description",
            "email",
            "timeZone",
            "capabilities",
            "accounts",
        ],
        _ => &["name", "calendarAddress", "isDefault"],
    };
    let mut get = GetCall::parse(&mut args, properties, &|_| kind == DerivedType::Notification)?;
    let (DerivedList(all), state) = DerivedList::read(kind, &call).await?;
    get.or_all(|| all.iter().map(|it| it.0.clone()));
    let read = call.read(move |call, store| {
        let by_id = HashMap::<_, _>::from_iter(all.iter().enumerate().map(|(index, it)| (it.0.as_str(), (index, it))));
        let accounts = call.accounts(store)?;
        get.respond(&state, |id| {
            let Some((index, (_, address, kind, name))) = by_id.get(id) else {
                return Ok(None);
            };
            let uri = format!("mailto:{address}");
            if kind.is_empty() {
                return Ok(Some(json!({ "id": id, "name": name, "calendarAddress": uri, "isDefault": *index == 0 })));
            }
            let account = accounts.iter().find(|it| account_id(**it) == id);
            let account = account.map(|it| call.with_account(*it).account_object(store)).transpose()?;
            let calendars = json!({
                "accountId": account.as_ref().filter(|it| it["accountCapabilities"].get(CALENDARS).is_some()).map(|_| id),
                "mayGetAvailability": true,
                "mayShareWith": id != account_id(call.user),
                "calendarAddress": uri,
            });
            Ok(Some(json!({
                "id": id, "type": kind, "name": name, "description": null, "email": address, "timeZone": null,
                "capabilities": { CALENDARS: calendars }, "accounts": account.map(|it| json!({ id: it })),
            })))
        })
    });
    Ok(read.await?)
}

pub(crate) async fn changes(kind: DerivedType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let changes = ChangesCall::parse(&mut args)?;
    Ok(changes.respond_if_unchanged(&DerivedList::read(kind, &call).await?.1)?)
}

/// The ids that match, by address, and the state.
async fn search(kind: DerivedType, call: &JmapCall, filter: QueryFilter) -> Result<(Vec<String>, String)> {
    let (all, state) = DerivedList::read(kind, call).await?;
    Ok((call.read(move |_, _| Ok(all.matches(filter))).await??, state))
}

pub(crate) async fn query(kind: DerivedType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let query = QueryCall::parse(&mut args)?;
    let (ids, state) = search(kind, &call, query.filter.clone()).await?;
    let is_ours =
        |it: &jmap::Comparator| it.is_ascending && ["name", "email"].contains(&it.property.as_str());
    if kind == DerivedType::Principal && !query.sort.iter().all(is_ours) {
        return Err(JmapError::new("unsupportedSort").into());
    }
    Ok(query.respond(&state, false, &ids)?)
}

pub(crate) async fn query_changes(
    kind: DerivedType,
    call: JmapCall,
    mut args: MethodArguments,
) -> Result<Value> {
    let query = QueryChangesCall::parse(&mut args)?;
    let (ids, state) = search(kind, &call, query.filter.clone()).await?;
    Ok(query.respond_if_unchanged(&state, ids.len())?)
}

pub(crate) async fn set(kind: DerivedType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (DerivedList(all), state) = DerivedList::read(kind, &call).await?;
    let mut set = SetCall::parse(&mut args, &state)?;
    let forbidden = || JmapError::forbidden("clients cannot change objects of this type");
    let refusal = |id: &str| match all.iter().any(|it| it.0 == id) {
        true => forbidden(),
        false => JmapError::not_found(),
    };
    for (id, _) in set.creates() {
        set.created(&id, Err(forbidden()));
    }
    for (id, _) in set.updates() {
        set.updated(&id, Err(refusal(&id)));
    }
    for id in set.destroys() {
        set.destroyed(&id, Err(refusal(&id)));
    }
    Ok(set.respond(&state))
}

/// As in CalDAV, all accounts of a tenant see when the others are busy, and nothing else.
pub(crate) async fn availability(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let id: String = args.require("id")?;
    let range = utc_argument(&mut args, "utcStart")?
        .zip(utc_argument(&mut args, "utcEnd")?)
        .filter(|it| it.0 <= it.1);
    let (start, end) =
        range.ok_or_else(|| JmapError::invalid_arguments("utcStart and a later utcEnd are needed"))?;
    if end - start > MAX_DAYS * 86_400 {
        return Err(JmapError::new("tooLarge").into());
    }
    let account = parse_account_id(&id).ok_or(JmapError::not_found())?;
    // Without the right to read a calendar of the principal, there are no details to show.
    let (shows_details, other) = (args.flag("showDetails")?, call.with_account(account));
    if shows_details && read(ItemType::Event, &other, |view| Ok(!view.collections.is_empty())).await? {
        return Err(JmapError::invalid_arguments("showDetails is not supported; query the events").into());
    }
    let address = call.directory().address(account).cloned();
    let periods = user_of(&call)?
        .free_busy(&address.ok_or(JmapError::not_found())?, TimeRange { start, end })
        .await?;
    let periods = periods.ok_or(JmapError::not_found())?.into_iter().filter_map(|period| {
        let status = match period.kind {
            BusyType::Free => return None,
            BusyType::Tentative => "tentative",
            BusyType::Busy => "confirmed",
            BusyType::Unavailable => "unavailable",
        };
        let (start, end) = (utc_text(period.start), utc_text(period.end));
        Some(json!({ "utcStart": start, "utcEnd": end, "busyStatus": status, "event": null, "accountId": null }))
    });
    Ok(json!({ "list": Vec::from_iter(periods) }))
}
