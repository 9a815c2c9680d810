//! The types that clients cannot change, and `Principal/getAvailability`.

mod filter;
mod search;

use calendar::{BusyType, TimeRange};
use jmap::{ChangesCall, GetCall, JmapError, MethodArguments, QueryCall, QueryChangesCall, SetCall};
use jmap_server::{JmapCall, account_id, parse_account_id};
use serde_json::{Value, json};

use self::search::{Principal, Principals};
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

/// The objects of one [`DerivedType`].
enum Objects {
    Principals(Principals),
    /// The identities, or the empty list of notifications.
    Listed(Vec<Value>),
}

impl Objects {
    async fn read(kind: DerivedType, call: &JmapCall) -> Result<Self> {
        Ok(match kind {
            DerivedType::Principal => Self::Principals(Principals::read(call).await?),
            DerivedType::Identity => Self::Listed(call.read(|call, _| Ok(identities(call))).await?),
            DerivedType::Notification => Self::Listed(Vec::new()),
        })
    }

    fn state(&self) -> String {
        match self {
            Self::Principals(principals) => principals.state(),
            Self::Listed(all) => digest(json!(all).to_string().as_bytes(), 8),
        }
    }

    fn has(&self, id: &str) -> bool {
        match self {
            Self::Principals(principals) => principals.find(id).is_some(),
            Self::Listed(all) => all.iter().any(|object| id_of(object) == Some(id)),
        }
    }
}

fn id_of(object: &Value) -> Option<&str> {
    object.get("id")?.as_str()
}

fn identities(call: &JmapCall) -> Vec<Value> {
    let directory = call.directory();
    let name = directory.name(call.account).unwrap_or_default();
    let mut addresses = directory.own_addresses(call.account);
    // Colleagues and restricted credentials act for the owner, but need not know the owner's aliases.
    if !call.has_owner_rights() {
        addresses.truncate(1);
    }

    let mut all = Vec::new();
    for (index, address) in addresses.iter().enumerate() {
        all.push(json!({
            "id": format!("I{}", digest(address.to_string().as_bytes(), 8)),
            "name": name,
            "calendarAddress": format!("mailto:{address}"),
            "isDefault": index == 0,
        }));
    }
    all
}

/// The JSON of a principal. `account` is the principal's account as the session has it, if the user has access to that account.
fn principal_object(call: &JmapCall, principal: &Principal, account: Option<Value>) -> Value {
    let id = account_id(principal.account);
    let id = id.as_str();
    let calendars = json!({
        "accountId": account.as_ref().filter(|it| it["accountCapabilities"].get(CALENDARS).is_some()).map(|_| id),
        "mayGetAvailability": true,
        "mayShareWith": principal.account != call.user,
        "calendarAddress": format!("mailto:{}", principal.address),
    });
    json!({
        "id": id,
        "type": principal.kind,
        "name": principal.name,
        "description": null,
        "email": principal.address,
        "timeZone": null,
        "capabilities": { CALENDARS: calendars },
        "accounts": account.map(|it| json!({ id: it })),
    })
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
    let objects = Objects::read(kind, &call).await?;
    let state = objects.state();

    let principals = match objects {
        Objects::Principals(principals) => principals,
        Objects::Listed(all) => {
            get.or_all(|| all.iter().filter_map(id_of).map(str::to_owned));
            return get.respond(&state, |id| {
                Ok(all.iter().find(|object| id_of(object) == Some(id)).cloned())
            });
        }
    };
    get.or_all(|| principals.ids());

    let read = call.read(move |call, store| {
        let accessible = call.accounts(store)?;
        get.respond(&state, |id| {
            let Some(principal) = principals.find(id) else {
                return Ok(None);
            };
            let account = accessible.iter().find(|account| **account == principal.account);
            let account = account
                .map(|account| call.with_account(*account).account_object(store))
                .transpose()?;
            Ok(Some(principal_object(call, &principal, account)))
        })
    });
    Ok(read.await?)
}

pub(crate) async fn changes(kind: DerivedType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let changes = ChangesCall::parse(&mut args)?;
    Ok(changes.respond_if_unchanged(&Objects::read(kind, &call).await?.state())?)
}

pub(crate) async fn query(kind: DerivedType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let query = QueryCall::parse(&mut args)?;
    match Objects::read(kind, &call).await? {
        Objects::Principals(principals) => call.read(move |_, _| Ok(principals.query(&query))).await?,
        // Identities have no queries.
        notifications @ Objects::Listed(_) => Ok(query.respond(&notifications.state(), false, &[])?),
    }
}

pub(crate) async fn query_changes(
    kind: DerivedType,
    call: JmapCall,
    mut args: MethodArguments,
) -> Result<Value> {
    let query = QueryChangesCall::parse(&mut args)?;
    match Objects::read(kind, &call).await? {
        Objects::Principals(principals) => {
            call.read(move |_, _| Ok(principals.query_changes(&query)))
                .await?
        }
        notifications @ Objects::Listed(_) => Ok(query.respond_if_unchanged(&notifications.state(), 0)?),
    }
}

pub(crate) async fn set(kind: DerivedType, call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let objects = Objects::read(kind, &call).await?;
    let state = objects.state();
    let mut set = SetCall::parse(&mut args, &state)?;
    let forbidden = || JmapError::forbidden("clients cannot change objects of this type");
    let refusal = |id: &str| match objects.has(id) {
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

/// `Principal/getAvailability`. As in CalDAV, all accounts of a tenant see when the others are busy, and nothing else.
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
