//! Events as JSON, the same for event streams and webhooks.

use directory::DirectorySnapshot;
use message::{ReversePath, id::AccountId};
use runtime::admin::{Reach, Word};
use serde_json::{Map, Value, json};
use store::record::{
    event::{Event, EventData, EventType, MessageFacts},
    trail::Settlement,
};

/// Types of events, written as names with commas between them. `message.*` stands for several.
#[derive(Clone, Debug)]
pub struct EventTypes(pub Vec<EventType>);

impl Word for EventTypes {
    const FORMAT: &'static str = "event";

    fn parse(word: &str) -> Result<Self, String> {
        let matches = |pattern: &str, kind: &EventType| match pattern.strip_suffix(".*") {
            Some(area) => kind.name().split('.').next() == Some(area),
            None => kind.name() == pattern,
        };
        let all = EventType::ALL.iter().copied();
        if let Some(unknown) = word
            .split(',')
            .find(|name| !all.clone().any(|kind| matches(name, &kind)))
        {
            let names: Vec<_> = all.map(EventType::name).collect();
            return Err(format!("{unknown:?} is not one of {}", names.join(", ")));
        }
        Ok(Self(
            all.filter(|kind| word.split(',').any(|name| matches(name, kind)))
                .collect(),
        ))
    }
}

/// An event as JSON, for a caller that may administer `reach` (the server, a tenant, domains or an account); `None` if the caller may not
/// see the event.
#[must_use]
pub fn to_json(event: &Event, reach: &Reach, directory: &DirectorySnapshot) -> Option<Value> {
    if reach.tenant().is_some_and(|tenant| tenant != event.tenant) {
        return None;
    }
    let data = match &event.data {
        EventData::Json(_) if !has_whole_tenant(reach) => return None,
        EventData::Json(data) => serde_json::from_str(data).ok()?,
        EventData::Message(facts) => message_data(facts, reach, directory)?.into(),
        EventData::Mailbox(account, _) if !has_account(reach, *account, directory) => return None,
        EventData::Mailbox(account, facts) => json!({
            "account": directory.address(*account).map(ToString::to_string),
            "mailbox": facts.map(|facts| facts.mailbox),
            "state": facts.map(|facts| facts.modseq.get().to_string()),
            "messages": facts.map(|facts| facts.messages),
            "unseen": facts.map(|facts| facts.unseen),
        }),
    };
    Some(json!({
        "id": event.id,
        "type": event.kind.name(),
        "at": event.id.timestamp().to_string(),
        "tenant": directory.tenants().get(&event.tenant).map(|tenant| &tenant.name),
        "data": data,
    }))
}

const fn has_whole_tenant(reach: &Reach) -> bool {
    matches!(reach, Reach::Server | Reach::Tenant(_))
}

fn has_account(reach: &Reach, account: AccountId, directory: &DirectorySnapshot) -> bool {
    has_whole_tenant(reach)
        || directory
            .address(account)
            .is_some_and(|address| reach.has_address(address))
}

/// The JSON data of an event about a message. A recipient does not see the other recipients, and a sender does not see where the
/// message is stored.
fn message_data(
    facts: &MessageFacts,
    reach: &Reach,
    directory: &DirectorySnapshot,
) -> Option<Map<String, Value>> {
    let has =
        |account: Option<AccountId>| account.is_some_and(|account| has_account(reach, account, directory));
    let sees_all = has_whole_tenant(reach) || has(facts.sender);
    let seen = facts.to.iter().filter(|(_, account)| sees_all || has(*account));
    let mut to: Vec<_> = seen.map(|(address, _)| address.to_string()).collect();
    if to.is_empty() {
        return None;
    }
    // An alias is listed once for each of its accounts, so remove the duplicates.
    to.dedup();
    let mut data = Map::new();
    let mut set = |name: &str, value: Value| drop(data.insert(name.to_owned(), value));
    let from = match &facts.from {
        ReversePath::Address(address) => address.to_string(),
        ReversePath::Null => String::new(),
    };
    set("message", json!(facts.message));
    set("from", from.into());
    set("to", to.into());
    set("size", facts.octets.into());
    set("link", format!("/api/v1/messages/{}/trail", facts.message).into());
    if let (Some(appended), [(_, Some(account))]) = (facts.appended, facts.to.as_slice())
        && let Some(address) = directory.address(*account).filter(|_| has(Some(*account)))
    {
        let (address, mailbox, uid) = (address.to_string(), appended.mailbox, appended.uid.get());
        let segment = percent_encoding::utf8_percent_encode(&address, percent_encoding::NON_ALPHANUMERIC);
        set(
            "link",
            format!("/api/v1/accounts/{segment}/messages/{mailbox}-{uid}").into(),
        );
        set("account", address.into());
        set("mailbox", json!(mailbox));
        set("uid", uid.into());
    }
    if let Some(Settlement::Deferred { why, .. } | Settlement::Bounced { why }) = &facts.settlement {
        set("reason", why.kind.name().into());
    }
    if let Some(Settlement::Deferred { next_due, .. }) = &facts.settlement {
        set("next_attempt", next_due.to_string().into());
    }
    // The detail is hidden from plain accounts, because it may describe an internal error.
    let detail = facts
        .settlement
        .as_ref()
        .filter(|_| !matches!(reach, Reach::Account(..)))
        .map(Settlement::text);
    for (name, text) in [
        ("detail", detail),
        ("subject", facts.subject.as_deref()),
        ("text", facts.text.as_deref()),
    ] {
        if let Some(text) = text {
            set(name, text.into());
        }
    }
    Some(data)
}
