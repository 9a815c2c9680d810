//! SieveScript (RFC 9661), over the scripts that ManageSieve edits. Rules and the vacation reply are not among them.

use jmap::{JmapError, JsonObject, MethodArguments, PatchObject, no_other_properties, take_property};
use jmap_server::{BlobSource, JmapCall, Result, explain};
use message::MessageId;
use operation_schema::Scope;
use runtime::admin::Sensitivity;
use serde_json::{Value, json};
use store::{
    command::{Batch, ChangeScripts, Command, ScriptChange},
    read::script::{read_script, script_list},
    record::script::{MAX_SCRIPT_OCTETS, MAX_SCRIPTS},
    store::Store,
};

use crate::listed::{ListedType, QueryTerms, digest, name_contains, patched, property, put, text};

pub(crate) static SIEVE_SCRIPT: ListedType = ListedType {
    name: "SieveScript",
    properties: &["name", "blobId", "isActive"],
    list: |call, store| {
        Ok(scripts(call, store)?
            .into_iter()
            .map(|(object, _)| object)
            .collect())
    },
    terms: QueryTerms {
        conditions: &[
            ("name", name_contains),
            ("isActive", |it, wanted| Some(it["isActive"] == wanted.as_bool()?)),
        ],
        sorts: &[("name", "name"), ("isActive", "isActive")],
    },
};

/// The account's `SieveScript` objects, each with its source text.
fn scripts(call: &JmapCall, store: &Store) -> Result<Vec<(Value, String)>> {
    let view = store.snapshot();
    let list = script_list(&view, call.tenant, call.account)?;
    let script = |name: &String| {
        let source = read_script(&view, call.tenant, call.account, name)?.unwrap_or_default();
        let (id, blob) = (format!("S{}", list.id(name)), format!("S{}", digest(&source)));
        let is_active = list.active.as_ref() == Some(name);
        Ok((
            json!({"id": id, "name": name, "blobId": blob, "isActive": is_active}),
            source,
        ))
    };
    list.names.iter().map(script).collect()
}

pub(crate) fn blob(call: &JmapCall, store: &Store, id: &str) -> Result<Option<BlobSource>> {
    if !call.is_own() {
        return Ok(None);
    }
    let found = scripts(call, store)?
        .into_iter()
        .find(|(it, _)| text(it, "blobId") == id);
    Ok(found.map(|(_, source)| BlobSource::Bytes(source.into())))
}

/// The text of a blob, if it is a valid script.
async fn source(call: &JmapCall, blob: String) -> Result<String> {
    let read = move |call: &JmapCall, store: &Store| {
        let missing = || JmapError::new("blobNotFound").with("notFound", [blob.as_str()]);
        let octets = call
            .open_blob(store, &blob)?
            .ok_or_else(missing)?
            .whole(MAX_SCRIPT_OCTETS as u64)?;
        let invalid = |why: String| JmapError::new("invalidSieve").because(why);
        let source =
            String::from_utf8(octets.into()).map_err(|_| invalid("the script is not UTF-8".to_owned()))?;
        managesieve_server::check(&source).map_err(|why| invalid(why.to_string()))?;
        Ok(source)
    };
    call.read(read).await
}

pub(crate) async fn validate(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    match source(&call, args.require("blobId")?).await.map_err(explain) {
        Err(error) if !["invalidSieve", "tooLarge", "blobNotFound"].contains(&error.kind) => {
            Err(error.into())
        }
        checked => Ok(json!({"error": checked.err().map(|error| error.to_json())})),
    }
}

/// A script can redirect mail, so a web session must re-authenticate to change one.
pub(crate) const fn sensitivity(_: &MethodArguments) -> Sensitivity {
    Sensitivity::Sensitive
}

pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    // A script can redirect mail, so changing it needs the scopes to read and to send mail.
    call.require(Scope::MailRead)?;
    call.require(Scope::MailSend)?;
    let activate: Option<String> = args.take("onSuccessActivateScript")?;
    let deactivate = args.flag("onSuccessDeactivateScript")?;
    let mut set = SIEVE_SCRIPT.begin_set(&call, &mut args).await?;
    for (creation, object) in set.creates() {
        set.created(&creation, create(&call, object).await.map_err(explain));
    }
    for (id, patch) in set.updates() {
        set.updated(&id, update(&call, &id, &patch).await.map_err(explain));
    }
    for id in set.destroys() {
        set.destroyed(&id, destroy(&call, &id).await.map_err(explain));
    }
    let (all, activate) = (SIEVE_SCRIPT.read(&call).await?.1, activate.map(|id| call.id(&id)));
    let old = all.iter().find(|it| it["isActive"] == true);
    // An unknown id is ignored. RFC 9661 §2.4
    let named = all.iter().find(|it| it["id"].as_str() == activate.as_deref());
    let new = named.or(old.filter(|_| !deactivate));
    if set.has_failures() || new == old {
        return SIEVE_SCRIPT.end_set(&call, set).await;
    }
    commit(
        &call,
        vec![ScriptChange::Activate(new.map(|it| text(it, "name").to_owned()))],
    )
    .await?;
    let mut response = SIEVE_SCRIPT.end_set(&call, set).await?;
    for script in old.into_iter().chain(new) {
        report_activity(&mut response, text(script, "id"), Some(script) == new);
    }
    Ok(response)
}

/// Adds `isActive` of a script to a response of `set`.
fn report_activity(response: &mut Value, id: &str, is_active: bool) {
    let created = response.get_mut("created").and_then(Value::as_object_mut);
    if let Some(script) = created.and_then(|all| all.values_mut().find(|it| text(it, "id") == id)) {
        return put(script, "isActive", is_active);
    }
    let mut updated = response["updated"].as_object().cloned().unwrap_or_default();
    let mut changed = updated
        .get(id)
        .filter(|it| it.is_object())
        .cloned()
        .unwrap_or(json!({}));
    put(&mut changed, "isActive", is_active);
    updated.insert(id.to_owned(), changed);
    put(response, "updated", updated);
}

/// Checks that a script name is valid and unused, or generates one.
fn free_name(call: &JmapCall, all: &[Value], name: Option<String>) -> Result<String> {
    let name = name.unwrap_or_else(|| format!("script-{}", call.admin().ids.id::<MessageId>()));
    if !managesieve::is_script_name(&name) {
        let why = "a name has 1 to 128 characters and no control characters";
        return Err(JmapError::invalid_property("name", why).into());
    }
    match all.iter().find(|it| text(it, "name") == name) {
        Some(other) => Err(JmapError::new("alreadyExists")
            .with("existingId", text(other, "id"))
            .into()),
        None => Ok(name),
    }
}

async fn put_change(call: &JmapCall, name: &str, blob: Option<String>) -> Result<ScriptChange> {
    let blob = blob.ok_or_else(|| JmapError::invalid_property("blobId", "the script is missing"))?;
    Ok(ScriptChange::Put {
        name: name.to_owned(),
        source: source(call, blob).await?,
        activate: false,
    })
}

async fn create(call: &JmapCall, mut object: JsonObject) -> Result<Value> {
    let all = SIEVE_SCRIPT.read(call).await?.1;
    let name = free_name(call, &all, take_property(&mut object, "name")?)?;
    let blob = take_property(&mut object, "blobId")?;
    no_other_properties(&object)?;
    if all.len() >= MAX_SCRIPTS {
        let why = format!("an account has at most {MAX_SCRIPTS} scripts");
        return Err(JmapError::new("overQuota").because(why).into());
    }
    commit(call, vec![put_change(call, &name, blob).await?]).await?;
    let mut all = SIEVE_SCRIPT.read(call).await?.1.into_iter();
    Ok(all
        .find(|it| text(it, "name") == name)
        .ok_or(JmapError::not_found())?)
}

async fn update(call: &JmapCall, id: &str, patch: &PatchObject) -> Result<Value> {
    let old = SIEVE_SCRIPT.find(call, id).await?;
    let (new, name) = (patched(&old, patch, &["name", "blobId"])?, text(&old, "name"));
    let (mut object, mut changes) = (new.as_object().cloned().unwrap_or_default(), Vec::new());
    if new.get("blobId") != old.get("blobId") {
        changes.push(put_change(call, name, take_property(&mut object, "blobId")?).await?);
    }
    if new.get("name") != old.get("name") {
        let all = SIEVE_SCRIPT.read(call).await?.1;
        let new_name = free_name(call, &all, take_property(&mut object, "name")?)?;
        changes.push(ScriptChange::Rename(name.to_owned(), new_name));
    }
    commit(call, changes).await?;
    let mut stored = SIEVE_SCRIPT
        .find(call, id)
        .await?
        .as_object()
        .cloned()
        .unwrap_or_default();
    stored.retain(|name, value| value != property(&new, name));
    Ok((!stored.is_empty()).then_some(stored).into())
}

async fn destroy(call: &JmapCall, id: &str) -> Result<()> {
    let script = SIEVE_SCRIPT.find(call, id).await?;
    if *property(&script, "isActive") == true {
        return Err(JmapError::new("sieveIsActive").into());
    }
    commit(call, vec![ScriptChange::Delete(text(&script, "name").to_owned())]).await
}

async fn commit(call: &JmapCall, changes: Vec<ScriptChange>) -> Result<()> {
    let (tenant, account, admin) = (call.tenant, call.account, call.admin());
    let described = Vec::from_iter(changes.iter().map(managesieve_server::operations::describe));
    let command = |change| {
        Command::ChangeScripts(ChangeScripts {
            tenant,
            account,
            change,
        })
    };
    let batch = Command::Batch(Batch(changes.into_iter().map(command).collect()));
    // Deliveries ask the directory whether an account has scripts.
    directory::publish_if(
        admin,
        Some(&call.context().directory_keeper),
        call.condition(),
        batch,
    )
    .await?;
    for what in described {
        tracing::info!(target: "angarium::security", peer = %call.peer(), %account, what, "scripts were changed over JMAP");
    }
    Ok(())
}
