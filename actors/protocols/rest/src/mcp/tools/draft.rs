//! The tool `create_draft`.

use operation_schema::Problem;
use schemars::JsonSchema;
use search::readable::tidy_writing;
use serde::Deserialize;
use serde_json::json;
use store::record::assistant::ReadItem;

use super::{
    Tool, ToolAnswer,
    found::{Found, address_list},
};
use crate::mcp::{answer::line, assistant::Assistant, reads};

/// Save a new message or a reply as a draft. This sends nothing, and you cannot send it: give the user the link from the result,
/// where they check the draft and press Send. A draft is plain text without attachments, and cannot be changed afterwards; each call
/// makes another one. For a reply, give `reply_to_id` and text: recipient and subject are then filled in, and the draft joins the
/// conversation. For a new message, give to, subject and text.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct CreateDraft {
    /// The whole body as plain text, with greeting and closing. No quote is added, and Markdown is not rendered.
    text: String,
    /// Addresses without names, such as ann@example.org. Default for a reply: the sender of the message, or its Reply-To.
    #[serde(default)]
    to: Vec<String>,
    /// Addresses without names that get a copy.
    #[serde(default)]
    cc: Vec<String>,
    /// Default for a reply: "Re:" and the subject of the message.
    subject: Option<String>,
    /// The id of the message that this draft answers.
    reply_to_id: Option<String>,
    /// With true, the other recipients of the answered message get a copy, such as a mailing list.
    #[serde(default)]
    reply_all: bool,
}

/// The answer of `mail draft`.
#[derive(Deserialize)]
struct SavedDraft {
    email: String,
    subject: Option<String>,
    to: Vec<String>,
    cc: Vec<String>,
}

impl Tool for CreateDraft {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        // The result reveals the sender and the subject of the answered message. If that cannot be recorded, no draft is made.
        if let Some(id) = &self.reply_to_id {
            let answered = Found::by_id(assistant, id)
                .await
                .map_err(|problem| match problem.field {
                    Some(_) => problem.in_field("reply_to_id"),
                    None => problem,
                })?;
            reads::record(assistant, &[ReadItem::Preview(answered.message_id()?)]).await?;
        }

        // The person must see all that the draft says. Invisible characters could carry other mail out.
        let fields = json!({
            "text": tidy_writing(&self.text),
            "to": self.to,
            "cc": self.cc,
            "subject": self.subject.as_deref().map(tidy_writing),
            "answers": self.reply_to_id.as_deref().map(str::trim),
            "reply_all": self.reply_all,
        });
        let draft: SavedDraft = assistant.run("mail draft", fields).await?;

        let content = json!({
            "id": draft.email,
            "link": format!("{}/mail/drafts?draft={}", assistant.app_origin, draft.email),
            "note": "The draft is saved, and has not been sent. Give the user the link.",
            "untrusted": {
                "to": address_list(&draft.to).unwrap_or_else(|| "nobody yet".to_owned()),
                "cc": address_list(&draft.cc),
                "subject": draft.subject.as_deref().map(line),
            },
        });
        Ok(ToolAnswer {
            content,
            reads: Vec::new(),
        })
    }
}
