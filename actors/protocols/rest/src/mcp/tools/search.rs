//! The tool `search_mail`.

use operation_schema::Problem;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use store::record::assistant::ReadItem;

use super::{Tool, ToolAnswer, folders::Folder, found::Found, times::Zone};
use crate::mcp::{
    answer::{ResultList, line},
    assistant::{Assistant, Page},
};

const DEFAULT_LIMIT: usize = 20;
const MAX_LIMIT: usize = 50;
/// The most pages of `mail search` that one call reads. Without a search index, each page examines messages for about a third of a
/// second.
const MAX_PAGES: usize = 15;
/// The typographic quotation marks in which a phrase may stand.
const QUOTATION_MARKS: [char; 5] = ['“', '”', '„', '«', '»'];

/// Search or list the user's mail, the newest first. A message must match all given arguments; with none, the latest messages are
/// listed. Each result has the id, time, folder, sender, recipients, subject and first 200 characters of a message; pass the id to
/// `read_message`, or to `read_thread` for the whole conversation. Words are matched literally, also inside longer words and in quoted
/// replies, and without regard to case: there are no synonyms, wildcards or operators such as OR and from:. If nothing is found, try
/// fewer or shorter words. A result with `next_cursor` is incomplete; without it, you have seen all matches. The first
/// page has the `total` of all pages, unless counting would take too long; to count messages, set limit to 1.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchMail {
    /// Words that must all occur in the header or the text. Put a phrase in double quotes.
    query: Option<String>,
    /// A part of the sender's name or address.
    from: Option<String>,
    /// A part of a name or an address in To or Cc.
    to: Option<String>,
    /// A part of the subject.
    subject: Option<String>,
    /// Names from `list_folders`. Default: all folders that you may read, except those for junk and trash.
    #[serde(default)]
    folders: Vec<String>,
    /// Only mail received on this day or later: 2027-03-01 (UTC), or a time such as 2027-03-01T09:30+01:00.
    since: Option<String>,
    /// Only mail received before this day or time. The day itself is not included.
    before: Option<String>,
    /// With true, only unread mail. False is refused.
    unread: Option<bool>,
    /// With true, only flagged (starred) mail. False is refused.
    flagged: Option<bool>,
    /// With true, only mail with an attachment. False is refused.
    has_attachment: Option<bool>,
    /// With true, the oldest message comes first.
    #[serde(default)]
    oldest_first: bool,
    /// The most messages to return, from 1 to 50. Default: 20.
    limit: Option<usize>,
    /// The value of `next_cursor` in the previous result, to get the next page. Repeat the other arguments unchanged.
    cursor: Option<String>,
}

impl Tool for SearchMail {
    async fn run(mut self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        let folders = Folder::all(assistant).await?;
        if folders.is_empty() {
            return Err(Problem::not_allowed(
                "the folders that you could read have been deleted; the user can connect you again with other folders",
            ));
        }
        for name in &mut self.folders {
            if let Some(folder) = Folder::named(&folders, name) {
                name.clone_from(&folder.name);
            }
        }

        let limit = self.limit.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT);
        let Page {
            items: found,
            mut next,
            total,
        } = self.find(assistant, limit).await?;

        let mut list = ResultList::default();
        let mut reads = Vec::new();
        let mut last_listed = None;
        for mail in &found {
            if !list.add(mail.describe(json!({}), json!({"preview": line(&mail.preview)}))) {
                next = last_listed;
                break;
            }
            reads.push(ReadItem::Preview(mail.message_id()?));
            last_listed = Some(mail.email.clone());
        }

        let note = match (found.is_empty(), &next) {
            (true, Some(_)) => {
                Some("Nothing has matched yet, but more mail is left to search. Continue with the cursor.")
            }
            (true, None) if self.cursor.is_some() => Some("No further message matches."),
            (true, None) => Some(
                "No message matches. Try fewer or shorter words, or other arguments. Junk and trash are searched only if you name \
                 them in folders.",
            ),
            (false, _) => None,
        };
        let content = json!({"total": total, "messages": list.items, "next_cursor": next, "note": note});
        Ok(ToolAnswer { content, reads })
    }
}

impl SearchMail {
    /// Up to `limit` messages, the cursor after them, and on the first page the total.
    async fn find(&self, assistant: &Assistant, limit: usize) -> Result<Page<Found>, Problem> {
        let since = instant(self.since.as_deref(), "since")?;
        let before = instant(self.before.as_deref(), "before")?;

        let mut found = Vec::new();
        let mut total = None;
        let mut after = self.cursor.clone();
        for _ in 0..MAX_PAGES {
            // One extra message is requested, to find out whether there is a next page.
            let fields = json!({
                "search": self.query.as_ref().map(|query| query.replace(QUOTATION_MARKS, "\"")),
                "from": self.from,
                "to": self.to,
                "subject": self.subject,
                "mailboxes": self.folders,
                "since": since,
                "before": before,
                "unseen": is_required(self.unread, "unread")?,
                "flagged": is_required(self.flagged, "flagged")?,
                "has_attachment": is_required(self.has_attachment, "has_attachment")?,
                "count": after.is_none(),
                "oldest_first": self.oldest_first,
                "limit": limit + 1 - found.len(),
                "after": after,
            });
            let page: Page<Found> = assistant.run("mail search", fields).await?;
            found.extend(page.items);
            after = page.next;
            total = total.or(page.total);

            if found.len() > limit {
                found.truncate(limit);
                after = found.last().map(|mail| mail.email.clone());
                break;
            }
            if after.is_none() {
                break;
            }
        }
        Ok(Page {
            items: found,
            next: after,
            total,
        })
    }
}

/// A day or a time as the operation takes it.
fn instant(word: Option<&str>, argument: &str) -> Result<Option<String>, Problem> {
    let parsed = word.map(|word| Zone::UTC.parse(word, argument)).transpose()?;
    Ok(parsed.map(|time| time.rfc3339()))
}

/// Whether a filter is on. The operation cannot negate one, and a model would take an ignored `false` for a negation.
fn is_required(filter: Option<bool>, argument: &str) -> Result<bool, Problem> {
    if filter == Some(false) {
        let reason = "false is not supported; leave the argument out, and look at this fact in each result";
        return Err(Problem::usage(reason).in_field(argument));
    }
    Ok(filter.is_some())
}
