//! `Preferences`: one object with whatever the app wants to keep for a user. The server reads only a few, such as reminders and labels.

use jmap::{GetCall, JmapError, JsonObject, MethodArguments, PatchObject};
use jmap_server::{JmapCall, Result, explain, retry_stale};
use serde_json::Value;
use store::{
    command::{Command, OutboxChange, Save},
    key::outbox::PREFERENCES as TABLE,
    read::outbound::saved,
    record::outbox::Preferences,
    store::Store,
};

use crate::{
    listed::{ListedType, QueryTerms, keep_singleton, put, text},
    outbox::change_outbox,
};

const ID: &str = "singleton";
pub(crate) const MAX_BYTES: usize = 64 << 10;
/// The deepest nesting of the preferences. Patches could nest objects without end, and what is deeper than 128 levels could not be
/// read again.
const MAX_DEPTH: usize = 32;

pub(crate) static PREFERENCES: ListedType = ListedType {
    name: "Preferences",
    properties: &[],
    list: |call, store| Ok(vec![read(call, store)?]),
    terms: QueryTerms::NONE,
};

/// The preferences of the account of the call. This checks no rights. Blocks.
pub(crate) fn read(call: &JmapCall, store: &Store) -> Result<Value> {
    object(read_stored(call, store)?.as_ref())
}

fn read_stored(call: &JmapCall, store: &Store) -> Result<Option<Preferences>> {
    Ok(saved(
        &store.snapshot(),
        &TABLE,
        call.tenant,
        &call.account.to_string(),
    )?)
}

fn object(stored: Option<&Preferences>) -> Result<Value> {
    let mut object = match stored {
        Some(Preferences(json)) => serde_json::from_str(json)?,
        None => Value::Object(JsonObject::new()),
    };
    put(&mut object, "id", ID);
    Ok(object)
}

/// `Preferences/get`. Without `properties` it returns all properties of the object. Any property name can be asked for.
pub(crate) async fn get(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (state, all) = PREFERENCES.read(&call).await?;
    let names = all.iter().filter_map(Value::as_object).flat_map(JsonObject::keys);
    let names = Vec::from_iter(names.map(String::as_str).filter(|name| *name != "id"));

    let get = GetCall::parse(&mut args, &names, &|_| true)?;
    Ok(get.respond_from(&state, all)?)
}

pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut set = PREFERENCES.begin_set(&call, &mut args).await?;
    for (id, patch) in set.updates() {
        set.updated(&id, update(&call, &id, &patch).await.map_err(explain));
    }
    keep_singleton(&mut set);
    PREFERENCES.end_set(&call, set).await
}

async fn update(call: &JmapCall, id: &str, patch: &PatchObject) -> Result<Value> {
    if id != ID {
        return Err(JmapError::not_found().into());
    }

    change(call, |preferences| Ok(patch.apply(preferences)?)).await?;
    Ok(Value::Null)
}

/// Edits the preferences of the account of the call, and retries if they were changed at the same time. This checks no rights.
pub(crate) async fn change(call: &JmapCall, edit: impl Fn(&mut Value) -> Result<()>) -> Result<()> {
    // All nodes must be upgraded first: an older node would not delete the record with its account.
    directory::require_level(call.admin(), directory::APP_FORMAT_LEVEL).await?;

    retry_stale(|| try_change(call, &edit)).await
}

/// One attempt to edit the preferences. It fails as stale if another change has come between the read and the write.
async fn try_change(call: &JmapCall, edit: &impl Fn(&mut Value) -> Result<()>) -> Result<()> {
    let old = call.read(read_stored).await?;
    let mut changed = object(old.as_ref())?;
    edit(&mut changed)?;
    if text(&changed, "id") != ID {
        return Err(JmapError::invalid_property("id", "id cannot be changed").into());
    }

    let new = Preferences(changed.to_string());
    if new.0.len() > MAX_BYTES || depth(&changed) > MAX_DEPTH {
        let why = format!(
            "preferences may have {} KiB and {MAX_DEPTH} levels",
            MAX_BYTES >> 10
        );
        return Err(JmapError::new("tooLarge").because(why).into());
    }

    let save = Save::new(&TABLE, call.tenant, &call.account.to_string(), &new)?.replacing(old.as_ref())?;
    let notify = change_outbox(call, OutboxChange::Notify);
    call.commit(vec![Command::Save(save), notify]).await.map(drop)
}

fn depth(value: &Value) -> usize {
    let deepest = match value {
        Value::Array(items) => items.iter().map(depth).max(),
        Value::Object(members) => members.values().map(depth).max(),
        _ => return 0,
    };
    1 + deepest.unwrap_or(0)
}
