//! The tool `read_attachment`.

use operation_schema::{Problem, ProblemKind};
use schemars::JsonSchema;
use search::readable::text_of_file;
use serde::Deserialize;
use serde_json::json;
use store::record::assistant::ReadItem;

use super::{
    Tool, ToolAnswer,
    found::Found,
    read::{PAGE_BYTES, ShownMail, TextPage},
};
use crate::mcp::{answer::line, assistant::Assistant};

/// The most bytes of an attachment, with its transfer encoding. In base64, this is a file of 10 MB.
const MAX_ENCODED_BYTES: u64 = 14_000_000;

/// Read the text of an attachment of up to 10 MB: a text or HTML file, an attached message, a PDF, or an office file (docx, xlsx,
/// pptx, odt, ods, odp). Of PDF and office files you get the words without layout. Pictures, scans, archives and encrypted files
/// cannot be read. A result has at most 16,000 bytes of text; if it has `next_offset`, call again with that as offset.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadAttachment {
    /// The id of the message.
    id: String,
    /// The number after "part" in the list of attachments that `read_message` gives.
    part: u32,
    /// The value of `next_offset` in the previous result, to read on.
    #[serde(default)]
    offset: usize,
}

impl Tool for ReadAttachment {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        let mail = Found::by_id(assistant, &self.id).await?;
        let parts = ShownMail::of(assistant, &mail).await?.parts;
        // Only attachments can be read: the other parts include a plain alternative, which no person sees.
        let Some(part) = parts
            .into_iter()
            .find(|part| part.part == self.part && part.attachment)
        else {
            let reason = "the message has no attachment with this number; read_message lists its attachments";
            return Err(Problem::not_found(reason).in_field("part"));
        };
        if part.encoded_size > MAX_ENCODED_BYTES {
            let reason = "the attachment is larger than 10 MB; the user can open it in the app";
            return Err(Problem::new(ProblemKind::TooLarge, reason));
        }

        // The file and its text stay in memory until the result is made.
        assistant
            .client
            .admission
            .take_answer(part.encoded_size as usize)?;
        let fields = json!({"id": mail.copy_id, "part": part.part});
        let file = assistant.download("mail part", fields).await?;
        let media_type = part.media_type.clone();
        let extracting = assistant.compute(move || text_of_file(&media_type, part.charset.as_deref(), &file));
        let text = extracting.await?;
        if text.is_empty() {
            return Err(Problem::failed(
                "the attachment has no text that can be read, as with a picture, a scan or an archive; the user can open it in the app",
            ));
        }

        let page = TextPage::of(&text, self.offset, PAGE_BYTES)?;
        let content = json!({
            "id": mail.email,
            "part": part.part,
            "next_offset": page.next_offset,
            "untrusted": {"name": part.name.as_deref().map(line), "type": line(&part.media_type), "text": page.text},
        });
        Ok(ToolAnswer {
            content,
            reads: vec![ReadItem::Attachment(mail.message_id()?, part.part)],
        })
    }
}
