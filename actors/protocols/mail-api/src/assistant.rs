//! Tells a user whether AI assistants can connect, and what each has read. The endpoint for MCP writes those records.

use directory::{accounts, current_snapshot};
use imap::{FieldSelection, ImapError};
use message::{EmailAddress, Structure};
use operation_schema::{Page, Problem, Server, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use search::decode::header_value;
use serde::{Deserialize, Serialize};
use store::{
    key::assistant::ASSISTANT_READS,
    read::outbound::{saved, saved_after},
    record::{
        assistant::{AssistantRead, ReadItem},
        organisation::SelfService,
    },
};

use crate::{
    EmailAccount, Emails, ObjectId as _,
    account::{MailAccount, unreadable},
    overview::addresses,
};

const DEFAULT_LIMIT: u64 = 100;
const MAX_LIMIT: u64 = 1000;

/// Show whether AI assistants can connect to an account
#[derive(Deserialize, JsonSchema)]
pub struct AssistantStatus {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// Whether assistants can connect.
#[derive(Serialize, JsonSchema)]
pub struct AssistantState {
    /// One of on, off_on_server (the setting web.mcp) and off_in_tenant (self-service set).
    state: &'static str,
}

impl Operation for AssistantStatus {
    const SPEC: Spec = Spec::read("assistant status").on(Server::Running);
    type Answer = AssistantState;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<AssistantState, Problem> {
        let tenant = accounts::find(context, &self.address).await?.tenant;
        let directory = current_snapshot(context).await?;

        let state = if !context.config().web.mcp {
            "off_on_server"
        } else if !directory.allows(tenant, SelfService::Assistants) {
            "off_in_tenant"
        } else {
            "on"
        };
        Ok(AssistantState { state })
    }
}

/// List what AI assistants have read of an account in the last 90 days, the newest day first
#[derive(Deserialize, JsonSchema)]
pub struct AssistantReadList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Only the assistant whose token has or had this id
    token: Option<String>,
    /// Number of entries (default: 100)
    limit: Option<u64>,
    /// The value of next in the previous page
    after: Option<String>,
}

/// The first time in a day (UTC) that an assistant was given an item.
#[derive(Serialize, JsonSchema)]
pub struct AssistantReadRow {
    time: Time,
    /// The name of its token.
    assistant: String,
    /// One of folders, preview (a result of a search), message, attachment, events, free_time and contacts.
    kind: &'static str,
    /// Null if the message has been deleted.
    subject: Option<String>,
    from: Option<String>,
    /// The number of an attachment, the period of events or of free time, or the text of a search for contacts.
    detail: Option<String>,
    /// The id of the message in JMAP.
    email: Option<String>,
    /// The id of its thread in JMAP; null if the message has been deleted.
    thread: Option<String>,
    /// The id of the token.
    token: String,
}

impl Operation for AssistantReadList {
    const SPEC: Spec = Spec::read("assistant reads").on(Server::Running).administrators();
    type Answer = Page<AssistantReadRow>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let owner = account.id;

        let account = account.seen_by(owner);
        account
            .read(move |account, emails| self.page(account, emails))
            .await
    }
}

impl AssistantReadList {
    /// Reads one page of entries. The value of `next` is the name of a record without the account, a slash, and the position of the
    /// last listed entry. Blocks.
    fn page(&self, account: &EmailAccount, emails: &Emails) -> Result<Page<AssistantReadRow>, Problem> {
        let view = &emails.snapshot;
        let prefix = format!("{}/", account.owner);
        let limit = self.limit.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT) as usize;

        // The previous page may have ended within a record.
        let mut start = prefix.clone();
        let mut unfinished = None;
        if let Some(after) = &self.after {
            let (name, position) = parse_position(after)?;
            start.push_str(name);
            if let Some(mut record) = saved(view, &ASSISTANT_READS, account.tenant, &start)? {
                record.reads.truncate(position);
                unfinished = Some(Ok((start.clone(), record)));
            }
        }
        let later = saved_after(view, &ASSISTANT_READS, account.tenant, Some(&start));

        let mut items = Vec::new();
        let mut last = None;
        for row in unfinished.into_iter().chain(later) {
            let (name, record) = row?;
            let Some(name) = name.strip_prefix(&prefix) else {
                break;
            };
            let token = name.rsplit('/').next().unwrap_or_default();
            if self.token.as_ref().is_some_and(|wanted| wanted != token) {
                continue;
            }

            for (position, read) in record.reads.iter().enumerate().rev() {
                if items.len() == limit {
                    return Ok(Page { items, next: last });
                }
                let mut row = AssistantReadRow::of(read, &record.assistant, token);
                row.describe_message(read, account, emails)?;
                items.push(row);
                last = Some(format!("{name}/{position}"));
            }
        }
        Ok(Page { items, next: None })
    }
}

fn parse_position(after: &str) -> Result<(&str, usize), Problem> {
    let parsed = after
        .rsplit_once('/')
        .and_then(|(name, position)| Some((name, position.parse().ok()?)));
    parsed.ok_or_else(|| Problem::usage("after must be the value of next in a page").in_field("after"))
}

impl AssistantReadRow {
    fn of(read: &AssistantRead, assistant: &str, token: &str) -> Self {
        let period = |start: &message::Timestamp, end: &message::Timestamp| {
            Some(format!("{}/{}", start.rfc3339(), end.rfc3339()))
        };
        let (kind, detail) = match &read.item {
            ReadItem::Folders => ("folders", None),
            ReadItem::Preview(_) => ("preview", None),
            ReadItem::Message(_) => ("message", None),
            ReadItem::Attachment(_, part) => ("attachment", Some(part.to_string())),
            ReadItem::Events(start, end) => ("events", period(start, end)),
            ReadItem::FreeTime(start, end) => ("free_time", period(start, end)),
            ReadItem::Contacts(search) => ("contacts", Some(search.clone())),
            _ => ("other", None),
        };

        Self {
            time: read.at.into(),
            assistant: assistant.to_owned(),
            kind,
            subject: None,
            from: None,
            detail,
            email: read.item.message().map(|id| id.object_id()),
            thread: None,
            token: token.to_owned(),
        }
    }

    /// Adds subject, author and thread, if the entry is about a message that still exists. Blocks.
    fn describe_message(
        &mut self,
        read: &AssistantRead,
        account: &EmailAccount,
        emails: &Emails,
    ) -> Result<(), Problem> {
        let Some(email) = read.item.message().and_then(|id| emails.email(id)) else {
            return Ok(());
        };
        let selection = FieldSelection::only(["from", "subject"]);
        let fields = match email.open().fields(&account.source(), &[], &selection) {
            Err(ImapError::Expunged) => return Ok(()),
            fields => fields.map_err(unreadable)?,
        };

        let envelope = Structure::of(&fields).envelope;
        self.subject = envelope
            .subject
            .as_ref()
            .map(|text| header_value(text.as_bytes()));
        self.from = addresses(&envelope.from).next();
        self.thread = Some(email.thread.object_id());
        Ok(())
    }
}
