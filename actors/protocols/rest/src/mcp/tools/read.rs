//! The tools `read_message` and `read_thread`.

use operation_schema::Problem;
use schemars::JsonSchema;
use search::readable::{remove_hidden_marks, without_quotes};
use serde::Deserialize;
use serde_json::{Value, json};
use store::record::assistant::ReadItem;

use super::{
    Tool, ToolAnswer,
    found::{Found, address_list},
};
use crate::mcp::{
    answer::{ResultList, beginning, line},
    assistant::{Assistant, Page},
};

/// The most bytes of a page of text, as JSON.
pub(super) const PAGE_BYTES: usize = 16_000;
/// The most bytes of text for each message of a thread, as JSON.
const THREAD_PAGE_BYTES: usize = 4_000;
/// The most messages of a thread in one result.
const MAX_THREAD_MESSAGES: usize = 30;
/// The most bytes of the list of a message's attachments. Further attachments are only counted.
const MAX_ATTACHMENT_LIST_BYTES: usize = 3_000;

/// The subject prefixes of forwarded mail, in which the quoted message is the point.
const FORWARD_PREFIXES: [&str; 6] = ["fwd:", "fw:", "wg:", "tr:", "rv:", "enc:"];

/// The answer of `mail show --plain`.
#[derive(Deserialize)]
pub(super) struct ShownMail {
    text: String,
    reply_to: Vec<String>,
    truncated: bool,
    pub(super) parts: Vec<ShownPart>,
}

#[derive(Deserialize)]
pub(super) struct ShownPart {
    pub(super) part: u32,
    #[serde(rename = "type")]
    pub(super) media_type: String,
    pub(super) name: Option<String>,
    pub(super) attachment: bool,
    pub(super) encoded_size: u64,
    pub(super) charset: Option<String>,
}

impl ShownMail {
    pub(super) async fn of(assistant: &Assistant, mail: &Found) -> Result<Self, Problem> {
        assistant
            .run("mail show", json!({"id": mail.copy_id, "plain": true}))
            .await
    }

    /// One line for each attachment. `None` if there is none.
    fn attachment_list(&self) -> Option<Vec<String>> {
        let attachments = Vec::from_iter(self.parts.iter().filter(|part| part.attachment));
        let mut lines = Vec::new();
        let mut bytes = 0;

        for part in &attachments {
            let name = line(part.name.as_deref().unwrap_or("no name"));
            let kilobytes = part.encoded_size.div_ceil(1000);
            let entry = format!(
                "part {}: {name} ({}, {kilobytes} kB)",
                part.part,
                line(&part.media_type)
            );

            bytes += Value::from(entry.as_str()).to_string().len();
            if bytes > MAX_ATTACHMENT_LIST_BYTES {
                lines.push(format!("and {} more", attachments.len() - lines.len()));
                break;
            }
            lines.push(entry);
        }
        (!lines.is_empty()).then_some(lines)
    }
}

/// A part of a long text. Offsets count characters.
pub(super) struct TextPage<'t> {
    pub(super) text: &'t str,
    pub(super) next_offset: Option<usize>,
}

impl<'t> TextPage<'t> {
    pub(super) fn of(whole: &'t str, offset: usize, max_bytes: usize) -> Result<Self, Problem> {
        let start = whole.char_indices().nth(offset).map(|(start, _)| start);
        if start.is_none() && offset > 0 {
            let length = whole.chars().count();
            return Err(Problem::usage(format!("the text has only {length} characters")).in_field("offset"));
        }

        let rest = whole.split_at(start.unwrap_or(0)).1;
        let text = beginning(rest, max_bytes);
        Ok(Self {
            text,
            next_offset: (text.len() < rest.len()).then(|| offset + text.chars().count()),
        })
    }
}

/// Which part of a message's text is wanted.
#[derive(Clone, Copy)]
struct Excerpt {
    offset: usize,
    max_bytes: usize,
    has_quotes: bool,
}

async fn describe(assistant: &Assistant, mail: &Found, excerpt: Excerpt) -> Result<Value, Problem> {
    let mut shown = ShownMail::of(assistant, mail).await?;
    let mut whole = std::mem::take(&mut shown.text);
    let lacks_hidden_text = remove_hidden_marks(&mut whole);

    let subject = mail
        .subject
        .as_deref()
        .unwrap_or_default()
        .trim_start()
        .to_lowercase();
    let is_forward = FORWARD_PREFIXES.iter().any(|prefix| subject.starts_with(prefix));
    let (text, lacks_quotes) = if excerpt.has_quotes || is_forward {
        (whole, false)
    } else {
        let removing = assistant.compute(move || {
            let own = without_quotes(&whole);
            let lacks_quotes = own != whole;
            (own, lacks_quotes)
        });
        removing.await?
    };

    let page = TextPage::of(&text, excerpt.offset, excerpt.max_bytes)?;
    let is_end_missing = shown.truncated && page.next_offset.is_none();
    let facts = json!({
        "quotes_left_out": lacks_quotes.then_some(true),
        "hidden_text_left_out": lacks_hidden_text.then_some(true),
        "next_offset": page.next_offset,
        "note": is_end_missing.then_some("This message is too large to be read in full. The user can open it in the app."),
    });
    let words = json!({
        "reply_to": address_list(&shown.reply_to),
        "attachments": shown.attachment_list(),
        "text": page.text,
    });
    Ok(mail.describe(facts, words))
}

/// Read one message as plain text, with its sender, recipients and subject, and a list of its attachments for `read_attachment`. It
/// stays unread for the user. Earlier messages that it quotes are replaced by […] unless you set `include_quoted`. Of HTML mail you
/// get the visible text, without pictures and the targets of links. With `hidden_text_left_out`, text that seems hidden is
/// missing; if the message seems incomplete, ask the user to look at it. A result has at most 16,000 bytes of text; if it has
/// `next_offset`, call again with that as offset.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadMessage {
    /// The id of the message, from `search_mail` or `read_thread`. It begins with M, and stays the same when the message is moved.
    id: String,
    /// The value of `next_offset` in the previous result, to read on. Keep `include_quoted` unchanged.
    #[serde(default)]
    offset: usize,
    /// With true, the text includes what it quotes. Use it if a reply makes no sense alone.
    #[serde(default)]
    include_quoted: bool,
}

impl Tool for ReadMessage {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        let mail = Found::by_id(assistant, &self.id).await?;
        let excerpt = Excerpt {
            offset: self.offset,
            max_bytes: PAGE_BYTES,
            has_quotes: self.include_quoted,
        };

        Ok(ToolAnswer {
            content: describe(assistant, &mail, excerpt).await?,
            reads: vec![ReadItem::Message(mail.message_id()?)],
        })
    }
}

/// Read a whole conversation, the oldest message first, as far as it is in folders that you may read. Use this to learn how a
/// discussion went or ended. Quoted earlier messages are replaced by […]. Each message has at most 4,000 bytes of text; if one has
/// `next_offset`, `read_message` with its id and that offset gives the rest. If the result has `next_cursor`, later messages follow.
/// The messages stay unread for the user.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadThread {
    /// The id of any message of the conversation, from `search_mail`.
    id: String,
    /// The value of `next_cursor` in the previous result, to get the later messages.
    cursor: Option<String>,
}

impl Tool for ReadThread {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        const EXCERPT: Excerpt = Excerpt {
            offset: 0,
            max_bytes: THREAD_PAGE_BYTES,
            has_quotes: false,
        };

        let fields = json!({"email": self.id.trim(), "limit": MAX_THREAD_MESSAGES, "after": self.cursor});
        let Page::<Found> { items, mut next, .. } = assistant.run("mail thread", fields).await?;

        let mut list = ResultList::default();
        let mut reads = Vec::new();
        let mut last_listed = None;
        for mail in &items {
            if !list.add(describe(assistant, mail, EXCERPT).await?) {
                next = last_listed;
                break;
            }
            reads.push(ReadItem::Message(mail.message_id()?));
            last_listed = Some(mail.email.clone());
        }

        let content = json!({"messages": list.items, "next_cursor": next});
        Ok(ToolAnswer { content, reads })
    }
}
