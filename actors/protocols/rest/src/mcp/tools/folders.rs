//! The tool `list_folders`.

use mailbox::trash::has_trash_name;
use message::{MailboxId, mailbox::Rights};
use operation_schema::Problem;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use store::record::assistant::ReadItem;

use super::{Tool, ToolAnswer, position};
use crate::mcp::{
    answer::{ResultList, line},
    assistant::Assistant,
};

/// The folder in which the app keeps the user's templates. It has no special use.
const TEMPLATES: &str = "Templates";

/// A row of `mail mailboxes`.
#[derive(Deserialize)]
pub(super) struct Folder {
    pub(super) name: String,
    special_use: Option<String>,
    messages: u64,
    unseen: u64,
    id: String,
}

impl Folder {
    pub(super) async fn all(assistant: &Assistant) -> Result<Vec<Self>, Problem> {
        assistant.list_all("mail mailboxes").await
    }

    /// The folder that a model means by a name. The model has seen folder names only as [`line`] writes them.
    pub(super) fn named<'f>(folders: &'f [Self], name: &str) -> Option<&'f Self> {
        let is_exact = |folder: &&Self| {
            folder.name == name || (folder.name == "INBOX" && name.eq_ignore_ascii_case("INBOX"))
        };
        let exact = folders.iter().find(is_exact);
        exact.or_else(|| folders.iter().find(|folder| line(&folder.name) == name))
    }

    /// Whether the assistant may flag messages here, and move them in and out. A move to or from a folder such as Trash, Junk
    /// or Scheduled would delete mail, train the filter or cancel sending; a folder can get such a role after the token is made.
    /// Mail clients also empty folders that only have a name such as "Deleted Items", and send what is in Templates.
    /// `mail move` also compares the retentions and the readers of both folders.
    pub(super) fn can_be_organized(&self, assistant: &Assistant) -> bool {
        let may_move_out = |id: MailboxId| assistant.access().rights(id, Rights::ALL).has(Rights::EXPUNGE);
        matches!(self.special_use.as_deref(), None | Some("archive"))
            && !has_trash_name(&self.name)
            && !self.name.eq_ignore_ascii_case(TEMPLATES)
            && self.id.parse().is_ok_and(may_move_out)
    }
}

/// List the mail folders that you may read, with their numbers of messages and of unread messages. The account may have other
/// folders, which the user has not opened to you. Also gives the user's own address and the current time.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ListFolders {
    /// The value of `next_cursor` in the previous result, to get the next page.
    cursor: Option<String>,
}

impl Tool for ListFolders {
    async fn run(self, assistant: &Assistant) -> Result<ToolAnswer, Problem> {
        let start = position(self.cursor.as_deref())?;
        let folders = Folder::all(assistant).await?;

        let mut list = ResultList::default();
        for folder in folders.iter().skip(start) {
            let item = json!({
                // With `fileinto :create` in Sieve, a sender can choose the name of a folder.
                "untrusted": {"name": line(&folder.name)},
                "role": folder.special_use,
                "messages": folder.messages,
                "unread": folder.unseen,
                "can_organize": folder.can_be_organized(assistant).then_some(true),
            });
            if !list.add(item) {
                break;
            }
        }

        let end = start + list.items.len();
        let content = json!({
            "account": assistant.address.to_string(),
            "now": assistant.now().rfc3339(),
            "folders": list.items,
            "next_cursor": (end < folders.len()).then(|| end.to_string()),
        });
        Ok(ToolAnswer {
            content,
            reads: vec![ReadItem::Folders],
        })
    }
}
