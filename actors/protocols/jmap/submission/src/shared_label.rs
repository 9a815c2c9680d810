//! `SharedLabel`: the name and the colour of a keyword, for all who share mailboxes of an account. Its id is the keyword.
//!
//! Shared labels are kept under `sharedLabels` in the preferences of that account, also of a group. Nothing else of the preferences leaves
//! the account, so the labels that the owner keeps under `labels` stay private.

use jmap::{JmapError, JsonObject, MethodArguments, PatchObject};
use jmap_server::{AccountPart, Capability, JmapCall, JmapMethod, Result, explain};
use message::mailbox::{Keyword, Rights};
use serde_json::{Value, json};
use spam::RESERVED_KEYWORDS;
use store::store::Store;

use crate::{
    listed::{ListedType, QueryTerms, patched, put, text},
    preferences,
};

const PROPERTY: &str = "sharedLabels";
/// The longest name of a label. It is Gmail's limit, so that imported labels fit.
const MAX_NAME_CHARACTERS: usize = 225;
/// The maximum size of all shared labels as JSON. It is half of what preferences may have, so that colleagues cannot use up the
/// owner's room.
const MAX_BYTES: usize = preferences::MAX_BYTES / 2;

/// What the web app needs for labels, in the user's own account and in shared ones.
pub static LABELS: Capability = Capability {
    uri: "urn:angarium:jmap:labels",
    account: |call, store| Ok((jmap_mail::MAIL.account)(call, store)?.map(|_| json!({}))),
    is_shared: true,
    methods: &[
        JmapMethod::read("SharedLabel/get", |call, args| {
            Box::pin(SHARED_LABEL.get(call, args))
        }),
        JmapMethod::write("SharedLabel/set", |call, args| Box::pin(set(call, args)))
            .with_state_of(AccountPart::Preferences),
        JmapMethod::read("Email/countUnread", |call, args| {
            Box::pin(jmap_mail::count_unread(call, args))
        }),
    ],
    states: |call, store| Ok(vec![SHARED_LABEL.state(call, store)?]),
    ..Capability::EMPTY
};

static SHARED_LABEL: ListedType = ListedType {
    name: "SharedLabel",
    properties: &["id", "keyword", "name", "colour"],
    list,
    terms: QueryTerms::NONE,
};

fn list(call: &JmapCall, store: &Store) -> Result<Vec<Value>> {
    let labels = labels_in(&preferences::read(call, store)?);
    if labels.is_empty() || !has_right(call, Rights::READ)? {
        return Ok(Vec::new());
    }

    // The owner can write anything into the preferences, so stored labels are checked again.
    let valid = labels.iter().filter(|(_, label)| checked(label).is_ok());
    Ok(valid.map(|(keyword, label)| object(keyword, label)).collect())
}

/// The stored labels, by keyword.
fn labels_in(preferences: &Value) -> JsonObject {
    let stored = preferences.get(PROPERTY).and_then(Value::as_object);
    stored.cloned().unwrap_or_default()
}

fn object(keyword: &str, label: &Value) -> Value {
    json!({"id": keyword, "keyword": keyword, "name": text(label, "name"), "colour": text(label, "colour")})
}

/// Whether the user has a right in any mailbox of the account that they may read. Blocks.
fn has_right(call: &JmapCall, right: Rights) -> Result<bool> {
    if call.is_own() {
        return Ok(true);
    }
    let mailboxes = jmap_mail::account(call)?.mailboxes()?;
    Ok(mailboxes.readable().any(|mailbox| mailbox.rights.has(right)))
}

async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let mut set = SHARED_LABEL.begin_set(&call, &mut args).await?;
    for (creation, object) in set.creates() {
        set.created(
            &creation,
            create(&call, &Value::Object(object)).await.map_err(explain),
        );
    }
    for (id, patch) in set.updates() {
        set.updated(&id, update(&call, &id, &patch).await.map_err(explain));
    }
    for id in set.destroys() {
        set.destroyed(&id, destroy(&call, &id).await.map_err(explain));
    }
    SHARED_LABEL.end_set(&call, set).await
}

async fn create(call: &JmapCall, new: &Value) -> Result<Value> {
    let keyword = text(new, "keyword");
    let is_of_id =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'_');
    if Keyword::new(keyword).is_err() || !keyword.bytes().all(is_of_id) {
        return Err(JmapError::invalid_property("keyword", "expected up to 64 of a-z, 0-9, - and _").into());
    }
    if RESERVED_KEYWORDS.contains(&keyword) {
        return Err(JmapError::invalid_property(
            "keyword",
            "mail clients give this keyword a meaning of their own",
        )
        .into());
    }

    let add = |labels: &mut JsonObject| {
        refuse_taken_name(labels, text(new, "name"))?;
        if labels.contains_key(keyword) {
            return Err(JmapError::invalid_property("keyword", "another label has this keyword").into());
        }
        labels.insert(keyword.to_owned(), checked(new)?);
        Ok(())
    };
    change(call, add).await?;
    Ok(json!({"id": keyword}))
}

async fn update(call: &JmapCall, keyword: &str, patch: &PatchObject) -> Result<Value> {
    let replace = |labels: &mut JsonObject| {
        let old = labels.shift_remove(keyword).ok_or(JmapError::not_found())?;
        let new = patched(&object(keyword, &old), patch, &["name", "colour"])?;

        refuse_taken_name(labels, text(&new, "name"))?;
        labels.insert(keyword.to_owned(), checked(&new)?);
        Ok(())
    };
    change(call, replace).await?;
    Ok(Value::Null)
}

/// Removes the name and the colour of a label. Its messages keep the keyword.
async fn destroy(call: &JmapCall, keyword: &str) -> Result<()> {
    let remove = |labels: &mut JsonObject| {
        labels.shift_remove(keyword).ok_or(JmapError::not_found())?;
        Ok(())
    };
    change(call, remove).await
}

/// Fails if a label has this name. The error has the id of that label, so two members who create a label at the same time share one.
fn refuse_taken_name(labels: &JsonObject, name: &str) -> Result<()> {
    let name = name.to_lowercase();
    let taken = labels
        .iter()
        .find(|(_, label)| text(label, "name").to_lowercase() == name);
    match taken {
        Some((keyword, _)) => Err(JmapError::new("alreadyExists")
            .with("existingId", keyword.as_str())
            .into()),
        None => Ok(()),
    }
}

/// Validates a label, and returns it as it is stored. The browsers of colleagues put its colour into CSS, so that value must be
/// nothing but a colour.
fn checked(label: &Value) -> Result<Value> {
    let name = text(label, "name");
    if name.trim().is_empty() || name.chars().count() > MAX_NAME_CHARACTERS || name.contains(char::is_control)
    {
        let expected = format!("expected one line of up to {MAX_NAME_CHARACTERS} characters");
        return Err(JmapError::invalid_property("name", expected).into());
    }

    let colour = text(label, "colour");
    let digits = colour.strip_prefix('#').unwrap_or_default();
    if digits.len() != 6 || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(JmapError::invalid_property("colour", "expected a colour such as #3b78d8").into());
    }
    Ok(json!({"name": name, "colour": colour}))
}

/// Edits the labels, for a user who may set keywords in the account.
async fn change(call: &JmapCall, edit: impl Fn(&mut JsonObject) -> Result<()>) -> Result<()> {
    if !call.read(|call, _| has_right(call, Rights::WRITE)).await? {
        return Err(JmapError::forbidden("you may only read this mailbox").into());
    }

    let edit_preferences = |preferences: &mut Value| {
        let mut labels = labels_in(preferences);
        let bytes_before = serde_json::to_string(&labels)?.len();
        edit(&mut labels)?;

        if serde_json::to_string(&labels)?.len() > MAX_BYTES.max(bytes_before) {
            return Err(JmapError::new("overQuota")
                .because("this mailbox has too many labels")
                .into());
        }
        put(preferences, PROPERTY, labels);
        Ok(())
    };
    preferences::change(call, edit_preferences).await
}
