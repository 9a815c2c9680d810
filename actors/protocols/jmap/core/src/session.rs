//! The session resource: the capabilities of the server, and the accounts that a user can use. RFC 8620 §2

use std::collections::BTreeSet;

use http_listener::http::{self, Request, Response};
use jmap::JsonObject;
use message::{AccountId, mailbox::Rights};
use operation_schema::Scope;
use serde_json::{Value, json};
use store::{
    key::mailbox::MailboxKey,
    read::{collection, mailbox},
    store::Store,
};

use crate::{
    call::{JmapCall, account_id, parse_account_id},
    error::Result,
};

pub(crate) const CORE_URI: &str = "urn:ietf:params:jmap:core";
/// The URIs of the WebSocket and VAPID capabilities. Their objects depend on the request, so they are not part of the session state.
pub(crate) const WEBSOCKET: &str = "urn:ietf:params:jmap:websocket";
pub(crate) const VAPID: &str = "urn:ietf:params:jmap:webpush-vapid";

impl JmapCall {
    /// The user, and all who share a mailbox or a collection with the user that the credential may use. Blocks.
    pub fn accounts(&self, store: &Store) -> Result<Vec<AccountId>> {
        let (view, tenant) = (store.snapshot(), self.tenant);
        let access = self.access();

        let mut mailboxes = mailbox::shared_with(&view, tenant, self.user)?;
        mailboxes.retain(|(entry, granted)| access.rights(entry.id, *granted) != Rights::NONE);
        let mut owners = BTreeSet::from_iter(mailboxes.iter().map(|(entry, _)| entry.state.owner));
        for (owner, id) in collection::list(&view, tenant, self.user)?.shared {
            if !owners.contains(&owner)
                && let Some((row, _)) = collection::collection(&view, MailboxKey::new(tenant, owner, id))?
                && access.collections(row.kind).is_some()
            {
                owners.insert(owner);
            }
        }
        Ok([self.user].into_iter().chain(owners).collect())
    }

    /// A copy of this call's context for the account with this id; `None` unless that account is in the user's JMAP session.
    pub async fn of_account(&self, id: &str) -> Result<Option<Self>> {
        let Some(other) = parse_account_id(id).map(|account| self.with_account(account)) else {
            return Ok(None);
        };
        let is_listed = |call: &Self, store: &Store| Ok(call.accounts(store)?.contains(&call.account));
        Ok((other.is_own() || other.read(is_listed).await?).then_some(other))
    }

    /// The account as the session describes it. Blocks.
    pub fn account_object(&self, store: &Store) -> Result<Value> {
        let mut capabilities = JsonObject::new();
        for capability in self.usable_capabilities() {
            merge(
                &mut capabilities,
                capability.uri,
                (capability.account)(self, store)?,
            );
        }
        Ok(json!({
            "name": self.directory().address(self.account).map(ToString::to_string).unwrap_or_default(),
            "isPersonal": self.is_own(),
            "isReadOnly": self.require(Scope::MailWrite).is_err() && self.require(Scope::MailSend).is_err(),
            "accountCapabilities": capabilities,
        }))
    }

    /// The capabilities of the server and the accounts. Blocks.
    fn describe(&self, store: &Store) -> Result<(JsonObject, JsonObject)> {
        let (mut capabilities, mut accounts) = (JsonObject::new(), JsonObject::new());
        for capability in self.capabilities() {
            merge(
                &mut capabilities,
                capability.uri,
                Some((capability.session)(self)),
            );
        }
        for account in self.accounts(store)? {
            accounts.insert(
                account_id(account),
                self.with_account(account).account_object(store)?,
            );
        }
        Ok((capabilities, accounts))
    }

    /// The state of the session. Blocks.
    pub(crate) fn session_state(&self, store: &Store) -> Result<String> {
        state_of(&self.describe(store)?)
    }
}

fn state_of(described: &(JsonObject, JsonObject)) -> Result<String> {
    Ok(format!(
        "{:.16}",
        blake3::hash(&serde_json::to_vec(described)?).to_hex().as_str()
    ))
}

fn merge(all: &mut JsonObject, uri: &str, object: Option<Value>) {
    if let Some(Value::Object(members)) = object
        && let Value::Object(known) = all.entry(uri).or_insert_with(|| json!({}))
    {
        known.extend(members);
    }
}

pub(crate) async fn respond(call: &JmapCall, request: &Request) -> Result<Response> {
    let described = call.read(JmapCall::describe).await?;
    let (state, own) = (state_of(&described)?, account_id(call.user));
    let (mut capabilities, accounts) = described;
    // Behind a proxy, prefer `web.url`, because the proxy may have changed the Host header.
    let is_proxied = request.head.headers.contains_key("x-forwarded-for");
    let base = match call.config().web.url.as_ref().filter(|_| is_proxied) {
        Some(url) if url.port == 443 => format!("https://{}/jmap", url.host),
        Some(url) => format!("https://{}:{}/jmap", url.host, url.port),
        None => format!("{}/jmap", http_listener::login::origin(request)),
    };
    let websocket = json!({"url": format!("{}/ws", base.replacen("http", "ws", 1)), "supportsPush": true});
    let key = http_listener::push::vapid_key(call.admin(), call.tenant).await?;
    merge(&mut capabilities, WEBSOCKET, Some(websocket));
    merge(
        &mut capabilities,
        VAPID,
        Some(json!({"applicationServerKey": key.public()})),
    );
    let of_own = accounts
        .get(&own)
        .and_then(|account| account["accountCapabilities"].as_object());
    let primary = of_own
        .into_iter()
        .flatten()
        .filter(|(uri, _)| *uri != CORE_URI)
        .map(|(uri, _)| (uri.clone(), own.clone()));
    Ok(http::json(&json!({
        "capabilities": capabilities,
        "accounts": accounts,
        "primaryAccounts": Value::from_iter(primary),
        "username": call.address()?.to_string(),
        "apiUrl": format!("{base}/api"),
        "downloadUrl": format!("{base}/download/{{accountId}}/{{blobId}}/{{name}}?type={{type}}"),
        "uploadUrl": format!("{base}/upload/{{accountId}}/"),
        "eventSourceUrl": format!("{base}/events?types={{types}}&closeafter={{closeafter}}&ping={{ping}}"),
        "state": state,
    })))
}
