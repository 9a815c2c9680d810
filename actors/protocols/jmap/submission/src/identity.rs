//! Identity (RFC 8621 §6). Each address that the account may send as has an identity, which is stored only once it is changed.

mod signature;

use std::collections::HashSet;

use jmap::{JmapError, JsonObject, MethodArguments, PatchObject, no_other_properties, take_property};
use jmap_server::{JmapCall, Result, explain};
use message::{EmailAddress, MessageId};
use operation_schema::Scope;
use runtime::admin::Sensitivity;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::{
    command::{Command, OutboxChange, Save},
    key::outbox::SENDER_IDENTITIES,
    read::{directory::account, outbound::saved},
    record::{directory::Identity, outbox::SenderIdentities},
    store::Store,
};

use crate::{
    listed::{ListedType, QueryTerms, digest, patched, property, put, text},
    outbox::change_outbox,
};

/// The most identities that a user may create or change. Their size is limited by the size of a store record.
const MAX_STORED: usize = 100;
const MUTABLE: [&str; 5] = ["name", "replyTo", "bcc", "textSignature", "htmlSignature"];

pub(crate) static IDENTITY: ListedType = ListedType {
    name: "Identity",
    properties: &[
        "name",
        "email",
        "replyTo",
        "bcc",
        "textSignature",
        "htmlSignature",
        "mayDelete",
    ],
    list,
    terms: QueryTerms::NONE,
};

/// The most aliases that are offered as identities. The user can add identities for the others.
const MAX_ALIASES: usize = 50;

#[derive(Serialize, Deserialize)]
struct NamedAddress {
    name: Option<String>,
    email: String,
}

fn list(call: &JmapCall, store: &Store) -> Result<Vec<Value>> {
    let Some(account) = account(&store.snapshot(), call.tenant, call.account)? else {
        return Ok(Vec::new());
    };
    let directory = call.directory();
    let identities = account
        .identities
        .into_iter()
        .filter_map(|identity| match identity {
            Identity::Address(address) => Some(address),
            Identity::Domain(_) => None,
        });
    let aliases = directory.own_addresses(call.account).into_iter().skip(1);
    let aliases = aliases
        .filter(|alias| !alias.local().as_str().contains('*'))
        .take(MAX_ALIASES);
    let connected = directory.provider_senders(&store.snapshot(), call.account)?;
    let connected = connected.into_iter().map(|source| source.address);

    // Each address is paired with the account whose display name it uses. A group comes first, in case its address is also an
    // identity.
    let groups = directory.group_senders(call.account).into_iter();
    let groups = groups.map(|(group, address)| (group, address.clone()));
    let others = groups.chain(
        identities
            .chain(aliases)
            .chain(connected)
            .map(|address| (call.account, address)),
    );
    let mut known = HashSet::from([account.address.lookup_key()]);
    let others = others
        .filter(|(_, address)| known.insert(address.lookup_key()))
        .map(|(named, address)| (format!("I{}", digest(&address.lookup_key())), named, address));

    let (mut stored, mut all) = (read_stored(call, store)?.1, Vec::new());
    for (id, named, address) in [("I0".to_owned(), call.account, account.address)]
        .into_iter()
        .chain(others)
    {
        let changed = stored.extract_if(.., |it| text(it, "id") == id).next();
        let mut identity = changed.map_or_else(|| checked(&id, JsonObject::new()), Ok)?;
        if text(&identity, "name").is_empty() {
            put(&mut identity, "name", directory.name(named).unwrap_or_default());
        }
        put(&mut identity, "email", address.shown().to_string());
        put(&mut identity, "mayDelete", false);
        all.push(identity);
    }
    // Stored identities are checked again, because an administrator may have taken their address away.
    all.extend(
        stored
            .into_iter()
            .filter(|it| it["mayDelete"] == true && is_permitted(call, text(it, "email"))),
    );
    if !call.access().is_unrestricted() {
        keep_listed_senders(call, &mut all)?;
    }
    signature::fill_in(call, store, &mut all)?;
    Ok(all)
}

/// Keeps only the identities from which a restricted credential may send. Such a credential cannot create identities, so it gets
/// one for each of its senders that has none, such as an address in a domain of the account.
fn keep_listed_senders(call: &JmapCall, all: &mut Vec<Value>) -> Result<()> {
    let address_of = |identity: &Value| EmailAddress::parse_utf8(text(identity, "email")).ok();
    all.retain(|identity| address_of(identity).is_some_and(|from| call.access().may_send(&from)));

    let known: HashSet<_> = all
        .iter()
        .filter_map(address_of)
        .map(|from| from.lookup_key())
        .collect();
    for sender in call.access().listed_senders() {
        let email = sender.shown().to_string();
        if !known.contains(&sender.lookup_key()) && is_permitted(call, &email) {
            let mut identity = checked(&format!("I{}", digest(&sender.lookup_key())), JsonObject::new())?;
            put(&mut identity, "email", email);
            put(&mut identity, "mayDelete", false);
            all.push(identity);
        }
    }
    Ok(())
}

fn read_stored(call: &JmapCall, store: &Store) -> Result<(Option<SenderIdentities>, Vec<Value>)> {
    let record = saved(
        &store.snapshot(),
        &SENDER_IDENTITIES,
        call.tenant,
        &call.account.to_string(),
    )?;
    let all = record
        .as_ref()
        .map(|SenderIdentities(json)| serde_json::from_str(json));
    Ok((record, all.transpose()?.unwrap_or_default()))
}

fn is_permitted(call: &JmapCall, address: &str) -> bool {
    EmailAddress::parse_utf8(address).is_ok_and(|address| {
        call.directory().may_send_as(call.account, &address)
            || call.directory().tenant_of_mask(&address).is_some()
    })
}

/// Validates the properties of an identity that a user may change, and returns the identity with them.
fn checked(id: &str, mut object: JsonObject) -> Result<Value> {
    let mut identity = json!({"id": id});
    for name in ["name", "textSignature", "htmlSignature"] {
        put(
            &mut identity,
            name,
            take_property::<String>(&mut object, name)?.unwrap_or_default(),
        );
    }
    if text(&identity, "name").contains(char::is_control) {
        return Err(JmapError::invalid_property("name", "the name has control characters").into());
    }
    for name in ["replyTo", "bcc"] {
        let list: Option<Vec<NamedAddress>> = take_property(&mut object, name)?;
        if let Some(wrong) = list
            .iter()
            .flatten()
            .find(|it| EmailAddress::parse_utf8(&it.email).is_err())
        {
            return Err(
                JmapError::invalid_property(name, format!("{:?} is not an address", wrong.email)).into(),
            );
        }
        put(&mut identity, name, json!(list));
    }
    no_other_properties(&object)?;
    Ok(identity)
}

/// A session must re-authenticate to put addresses into `bcc` or `replyTo`, which sends the user's later mail to others.
pub(crate) fn sensitivity(args: &MethodArguments) -> Sensitivity {
    let objects = ["create", "update"]
        .into_iter()
        .filter_map(|name| args.members.get(name)?.as_object());
    let mut properties = objects
        .flat_map(JsonObject::values)
        .filter_map(Value::as_object)
        .flatten();

    let diverts_mail = properties.any(|(path, value)| {
        let is_empty = value.is_null() || value.as_array().is_some_and(Vec::is_empty);
        matches!(path.split('/').next(), Some("bcc" | "replyTo")) && !is_empty
    });
    if diverts_mail {
        Sensitivity::Sensitive
    } else {
        Sensitivity::Ordinary
    }
}

pub(crate) async fn set(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    // `bcc` and `replyTo` decide who gets the user's later mail.
    call.require(Scope::MailRead)?;
    call.require(Scope::MailSend)?;
    let mut set = IDENTITY.begin_set(&call, &mut args).await?;
    for (creation, object) in set.creates() {
        set.created(&creation, create(&call, object).await.map_err(explain));
    }
    for (id, patch) in set.updates() {
        set.updated(&id, update(&call, &id, &patch).await.map_err(explain));
    }
    for id in set.destroys() {
        set.destroyed(&id, destroy(&call, &id).await.map_err(explain));
    }
    IDENTITY.end_set(&call, set).await
}

async fn create(call: &JmapCall, mut object: JsonObject) -> Result<Value> {
    let email: Option<String> = take_property(&mut object, "email")?;
    let email = email.ok_or_else(|| JmapError::invalid_property("email", "the address is missing"))?;
    if !is_permitted(call, &email) || crate::masked_email::is_foreign(call, &email).await? {
        let why = format!("this account may not send as {email:?}");
        return Err(JmapError::new("forbiddenFrom").because(why).into());
    }
    let id = format!("I{}", call.admin().ids.id::<MessageId>());
    let mut identity = checked(&id, object)?;
    put(&mut identity, "email", email);
    put(&mut identity, "mayDelete", true);
    let identity = call
        .read(move |call, store| signature::take_out(call, store, identity))
        .await?;
    save(call, &id, Some(identity)).await?;
    IDENTITY.find(call, &id).await
}

async fn update(call: &JmapCall, id: &str, patch: &PatchObject) -> Result<Value> {
    let mut new = patched(&IDENTITY.find(call, id).await?, patch, &MUTABLE)?;
    let given = MUTABLE.map(|name| (name.to_owned(), property(&new, name).clone()));
    let valid = checked(id, JsonObject::from_iter(given))?;
    MUTABLE
        .iter()
        .for_each(|name| put(&mut new, name, property(&valid, name).clone()));
    let new = call
        .read(move |call, store| signature::take_out(call, store, new))
        .await?;
    save(call, id, Some(new)).await.map(|()| Value::Null)
}

async fn destroy(call: &JmapCall, id: &str) -> Result<()> {
    if *property(&IDENTITY.find(call, id).await?, "mayDelete") != true {
        return Err(JmapError::forbidden("only an administrator can take this address away").into());
    }
    save(call, id, None).await
}

async fn save(call: &JmapCall, id: &str, identity: Option<Value>) -> Result<()> {
    jmap_server::retry_stale(|| try_save(call, id, identity.clone())).await
}

async fn try_save(call: &JmapCall, id: &str, identity: Option<Value>) -> Result<()> {
    let (old, mut all) = call.read(read_stored).await?;
    match all.iter().position(|it| text(it, "id") == id) {
        Some(place) => _ = all.splice(place..=place, identity),
        None => all.extend(identity),
    }
    if all.len() > MAX_STORED {
        let why = format!("an account has at most {MAX_STORED} identities");
        return Err(JmapError::new("overQuota").because(why).into());
    }
    let (tenant, account, new) = (
        call.tenant,
        call.account,
        SenderIdentities(Value::from(all).to_string()),
    );
    let save = Save::new(&SENDER_IDENTITIES, tenant, &account.to_string(), &new)?.replacing(old.as_ref())?;
    call.commit(vec![
        Command::Save(save),
        change_outbox(call, OutboxChange::Notify),
    ])
    .await
    .map(drop)
}
