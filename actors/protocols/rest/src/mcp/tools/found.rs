//! A message as `mail search` and `mail thread` list it, and what every tool says about a message.

use message::MessageId;
use operation_schema::Problem;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::mcp::{
    answer::line,
    assistant::{Assistant, Page},
};

/// The most bytes of the addresses that are listed for one field. Further addresses are only counted.
const MAX_ADDRESS_BYTES: usize = 600;
/// The most folders that are named for one message.
const MAX_FOLDERS: usize = 3;

#[derive(Deserialize)]
pub(super) struct Found {
    /// The id of a copy, for the operations that read one. It changes when the message is moved.
    #[serde(rename = "id")]
    pub(super) copy_id: String,
    /// The id that the tools use.
    pub(super) email: String,
    received: String,
    from: Option<String>,
    from_name: Option<String>,
    to: Vec<String>,
    cc: Vec<String>,
    pub(super) subject: Option<String>,
    flags: Vec<String>,
    thread_messages: usize,
    has_attachment: bool,
    pub(super) preview: String,
    pub(super) copies: Vec<FoundCopy>,
}

#[derive(Deserialize)]
pub(super) struct FoundCopy {
    pub(super) id: String,
    pub(super) mailbox: String,
}

impl Found {
    /// The message with an id that the model has given.
    pub(super) async fn by_id(assistant: &Assistant, id: &str) -> Result<Self, Problem> {
        let page: Page<Self> = assistant.run("mail search", json!({"email": id.trim()})).await?;
        let found = page.items.into_iter().next();
        found.ok_or_else(|| Problem::not_found("there is no such message").in_field("id"))
    }

    /// The message's id in the form in which the log of an assistant's reads stores it.
    pub(super) fn message_id(&self) -> Result<MessageId, Problem> {
        let parsed = self.email.strip_prefix('M').and_then(|id| id.parse().ok());
        parsed.ok_or_else(|| Problem::failed("a message has a malformed id"))
    }

    pub(super) fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|name| name == flag)
    }

    /// The names of the message's folders. They are untrusted: a Sieve script can make a folder with a name that a sender has
    /// chosen.
    pub(super) fn folders(&self) -> String {
        let names = self
            .copies
            .iter()
            .take(MAX_FOLDERS)
            .map(|copy| copy.mailbox.as_str());
        line(&Vec::from_iter(names).join(", "))
    }

    /// The message in a result. `facts` come from the server, and `words` from the sender; both must be objects.
    pub(super) fn describe(&self, facts: Value, words: Value) -> Value {
        let author = match (&self.from_name, &self.from) {
            (Some(name), Some(address)) => Some(format!("{} <{}>", line(name), line(address))),
            (name, address) => name.as_deref().or(address.as_deref()).map(line),
        };
        let header = json!({
            "folders": self.folders(),
            "from": author,
            "to": address_list(&self.to),
            "cc": address_list(&self.cc),
            "subject": self.subject.as_deref().map(line),
        });

        let known = json!({
            "id": self.email,
            "received": self.received,
            "unread": (!self.has_flag("$seen")).then_some(true),
            "flagged": self.has_flag("$flagged").then_some(true),
            "answered": self.has_flag("$answered").then_some(true),
            "draft": self.has_flag("$draft").then_some(true),
            "has_attachment": self.has_attachment.then_some(true),
            "messages_in_thread": (self.thread_messages > 1).then_some(self.thread_messages),
        });
        joined([known, facts, json!({"untrusted": joined([header, words])})])
    }
}

/// One object with the members of several.
pub(super) fn joined<const N: usize>(objects: [Value; N]) -> Value {
    let mut members = Map::new();
    for object in objects {
        if let Value::Object(more) = object {
            members.extend(more);
        }
    }
    members.into()
}

/// Formats a list of addresses as one line; `None` for an empty list.
pub(super) fn address_list(addresses: &[String]) -> Option<String> {
    let mut named = Vec::new();
    let mut bytes = 0;
    for address in addresses.iter().map(|address| line(address)) {
        bytes += Value::from(address.as_str()).to_string().len();
        if bytes > MAX_ADDRESS_BYTES {
            named.push(format!("and {} more", addresses.len() - named.len()));
            break;
        }
        named.push(address);
    }
    (!named.is_empty()).then(|| named.join(", "))
}
