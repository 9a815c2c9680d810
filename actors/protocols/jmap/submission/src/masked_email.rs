//! Fastmail's `MaskedEmail`.

use directory::{
    accounts::{self, FoundAccount},
    masks::{
        self,
        changes::{self, MaskPatch},
    },
};
use jmap::{
    JmapError, JsonObject, MethodArguments, PatchObject, no_other_properties, take_property, utc_date,
};
use jmap_server::{Capability, JmapCall, JmapMethod, Result, explain};
use operation_schema::Problem;
use runtime::admin::{Call, Output};
use serde_json::{Value, json};
use store::record::masks::{Mask, MaskState};

use crate::listed::{ListedType, QueryTerms, patched, property};

/// The capability of masked addresses (aliases that hide their owner). It has no state for push, because computing one would read all
/// masked addresses after each change of the account.
pub static MASKED_EMAIL: Capability = Capability {
    uri: "https://www.fastmail.com/dev/maskedemail",
    methods: &[
        JmapMethod::read("MaskedEmail/get", |call, args| Box::pin(MASKS.get(call, args))).for_masks(),
        JmapMethod::write("MaskedEmail/set", |call, args| Box::pin(set(call, args))).for_masks(),
    ],
    ..Capability::EMPTY
};

const MUTABLE: [&str; 4] = ["state", "forDomain", "description", "url"];

static MASKS: ListedType = ListedType {
    name: "MaskedEmail",
    properties: &[
        "email",
        "state",
        "forDomain",
        "description",
        "url",
        "lastMessageAt",
        "createdAt",
        "createdBy",
    ],
    list: |call, store| {
        let all = masks::of_account(&store.snapshot(), call.tenant, call.account)?;
        Ok(all.iter().map(object_of).collect())
    },
    terms: QueryTerms::NONE,
};

fn object_of(mask: &Mask) -> Value {
    let settings = &mask.settings;
    json!({
        "id": format!("K{}", masks::id(&mask.address)),
        "email": mask.address.to_string(),
        "state": settings.state,
        "forDomain": settings.site,
        "description": settings.description,
        "url": Some(&settings.url).filter(|url| !url.is_empty()),
        "lastMessageAt": mask.senders.first().map(|sender| utc_date(sender.last)),
        "createdAt": utc_date(mask.created),
        "createdBy": mask.created_by,
    })
}

async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let account = accounts::find(call.admin(), &call.address()?).await?;
    let mut set = MASKS.begin_set(&call, &mut args).await?;
    for (creation, object) in set.creates() {
        set.created(
            &creation,
            create(&call, &account, object).await.map_err(set_error),
        );
    }
    for (id, patch) in set.updates() {
        set.updated(
            &id,
            update(&call, &account, mask_id(&id), &patch)
                .await
                .map_err(set_error),
        );
    }
    for id in set.destroys() {
        let deleted = changes::delete(call.admin(), &audited(&call), &account, mask_id(&id)).await;
        set.destroyed(&id, deleted.map(drop).map_err(set_error));
    }
    MASKS.end_set(&call, set).await
}

fn mask_id(object_id: &str) -> &str {
    object_id.strip_prefix('K').unwrap_or_default()
}

async fn create(call: &JmapCall, account: &FoundAccount, mut object: JsonObject) -> Result<Value> {
    // Some libraries send the properties that the server sets, as null.
    object.retain(|_, value| !value.is_null());
    let prefix: Option<String> = take_property(&mut object, "emailPrefix")?;
    let mut patch = read_patch(object)?;
    patch.state.get_or_insert(MaskState::Pending);

    let added = changes::add(
        call.admin(),
        &audited(call),
        account,
        &patch,
        prefix.as_deref(),
        None,
    )
    .await?;
    Ok(added.answer.as_ref().map(object_of).unwrap_or_default())
}

async fn update(call: &JmapCall, account: &FoundAccount, id: &str, patch: &PatchObject) -> Result<Value> {
    let old = object_of(&changes::require(call.admin(), account, id).await?);
    let new = patched(&old, patch, &MUTABLE)?;
    let mut changed = JsonObject::new();
    for name in MUTABLE {
        let value = property(&new, name);
        if value != property(&old, name) {
            changed.insert(
                name.to_owned(),
                if value.is_null() { json!("") } else { value.clone() },
            );
        }
    }

    let patch = read_patch(changed)?;
    if patch.state == Some(MaskState::Pending) {
        return Err(JmapError::invalid_property("state", "only a new address can be pending").into());
    }
    changes::update(call.admin(), &audited(call), account, id, patch).await?;
    Ok(Value::Null)
}

fn read_patch(mut object: JsonObject) -> Result<MaskPatch> {
    let mut patch = MaskPatch::default();
    patch.state = take_property(&mut object, "state")?;
    patch.site = take_property(&mut object, "forDomain")?;
    patch.description = take_property(&mut object, "description")?;
    patch.url = take_property(&mut object, "url")?;
    no_other_properties(&object)?;
    Ok(patch)
}

/// The call as the audit log records it.
fn audited(call: &JmapCall) -> Call {
    Call {
        caller: call.caller().clone(),
        line: "jmap MaskedEmail/set".to_owned(),
        reason: None,
        is_dry_run: false,
        output: Output::channel().0,
        bodies: None,
    }
}

fn set_error(error: Problem) -> JmapError {
    match error.field.as_deref() {
        Some(changes::OVER_LIMIT) => JmapError::new("overQuota").because(error.message),
        Some("for") => explain(error.in_field("forDomain")),
        Some("prefix") => explain(error.in_field("emailPrefix")),
        _ => explain(error),
    }
}

/// Whether an address is a masked address (an alias that hides its owner) that does not belong to this account.
pub(crate) async fn is_foreign(call: &JmapCall, address: &str) -> Result<bool> {
    let address = message::EmailAddress::parse_utf8(address)?;
    if call.directory().tenant_of_mask(&address).is_none() {
        return Ok(false);
    }
    let directory = &call.context().directory;
    Ok(!directory
        .owns_mask(&call.admin().node, call.account, &address)
        .await?)
}
