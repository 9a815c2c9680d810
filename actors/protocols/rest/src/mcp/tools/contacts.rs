//! The tool `search_contacts`.

use operation_schema::Problem;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use store::record::assistant::{MAX_SEARCH_BYTES, ReadItem};

use super::{Tool, ToolAnswer, position};
use crate::mcp::{
    answer::{ResultList, beginning, line},
    assistant::{Assistant, Page},
};

const MAX_CONTACTS: usize = 50;

/// A row of `contact list`.
#[derive(Deserialize)]
struct Contact {
    id: String,
    name: String,
    email: Option<String>,
    phone: Option<String>,
    organization: Option<String>,
}

/// Search the user's address books, for example to find the address for a draft. Gives up to 50 contacts in the order of their
/// names, each with its name, first email address, first phone number and organization. People who have only written mail are not
/// among them. If the result has `next_cursor`, more contacts follow.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchContacts {
    /// Words that must all occur in a name, an address, a phone number or an organization. Default: all contacts.
    query: Option<String>,
    /// The value of `next_cursor` in the previous result, to get the next page. Repeat the query unchanged.
    cursor: Option<String>,
}

impl Tool for SearchContacts {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        let first = position(self.cursor.as_deref())?;
        let fields = json!({"search": self.query, "limit": MAX_CONTACTS, "after": self.cursor});
        let page: Page<Contact> = assistant.run("contact list", fields).await?;

        // Contacts are marked as untrusted, because a card may have come from anybody.
        let mut list = ResultList::default();
        let all_fit = page.items.iter().all(|contact| {
            list.add(json!({
                "id": contact.id,
                "untrusted": {
                    "name": line(&contact.name),
                    "email": contact.email.as_deref().map(line),
                    "phone": contact.phone.as_deref().map(line),
                    "organization": contact.organization.as_deref().map(line),
                },
            }))
        });

        let has_more = !all_fit || page.next.is_some();
        let content = json!({
            "contacts": list.items,
            "next_cursor": has_more.then(|| (first + list.items.len()).to_string()),
            "note": page.items.is_empty().then_some("No contact matches. Try a single part of the name."),
        });
        let query = line(self.query.as_deref().unwrap_or_default());
        Ok(ToolAnswer {
            content,
            reads: vec![ReadItem::Contacts(beginning(&query, MAX_SEARCH_BYTES).to_owned())],
        })
    }
}
