//! Lists mailboxes and their messages, searches, and waits for a message.

use std::{ops::Range, sync::Arc, time::Duration};

use imap::{
    FieldSelection, ImapError, Matcher,
    backend::MailboxRef,
    view::{MailboxView, MessageRow},
};
use message::{
    EmailAddress, MailboxId, Structure, Timestamp,
    mailbox::{Rights, SystemFlags},
};
use operation_schema::{Octets, Page, Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use search::{Scope, TextKey};
use serde::{Deserialize, Serialize};
use store::read::mailbox::{MailboxEntry, mailboxes};
use tokio::time::{Instant, timeout_at};

use crate::{
    account::{MailAccount, MailId, unreadable},
    overview::{FIELDS, MailOverview},
    wait::MailboxWatch,
};

/// The default and the maximum number of messages on a page.
const DEFAULT_LIMIT: u64 = 100;
const MAX_LIMIT: u64 = 1000;
/// The search effort ([`Matcher::work`]) after which a page of results ends: about a third of a second.
pub(crate) const MAX_WORK: usize = 32 << 20;
/// The search effort that is charged for each byte of listed header fields, so that a page has at most 2 MiB of them.
const LISTED_OCTET_WORK: usize = 16;
const MAX_WAIT: Duration = Duration::from_secs(120);

/// List the mailboxes of an account with their special uses
#[derive(Deserialize, JsonSchema)]
pub struct MailMailboxes {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// A mailbox.
#[derive(Serialize, JsonSchema)]
pub struct MailboxOverview {
    name: String,
    /// archive, drafts, junk, sent or trash.
    special_use: Option<String>,
    messages: u64,
    unseen: u32,
    size: Octets,
    /// The id of each of its messages is this, a hyphen, and the UID.
    id: String,
}

impl Operation for MailMailboxes {
    const SPEC: Spec = Spec::read("mail mailboxes").on(Server::Running).administrators();
    type Answer = Vec<MailboxOverview>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = MailAccount::find(context, call, &self.address).await?;
        let MailAccount { tenant, id, .. } = account;
        let mut entries = context
            .read(move |store| mailboxes(&store.snapshot(), tenant, id))
            .await?;
        // List only mailboxes that the caller may read. The right to see the name is not enough, because the counts reveal something
        // about the messages.
        entries.retain(|entry| account.rights(entry.id).has(Rights::READ));

        let row = |MailboxEntry { id, mailbox, state }| MailboxOverview {
            name: mailbox.name.to_string(),
            special_use: mailbox.special_use.map(|it| format!("{it:?}").to_lowercase()),
            messages: state.usage.messages,
            unseen: state.unseen,
            size: Octets(state.usage.octets),
            id: id.to_string(),
        };
        Ok(entries.into_iter().map(row).collect())
    }
}

/// List or search the messages of a mailbox, the newest first
#[derive(Deserialize, JsonSchema)]
pub struct MailList {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the mailbox (default: INBOX)
    mailbox: Option<String>,
    /// Only those with this text in the header or the body
    search: Option<String>,
    /// Only those with this text in From
    from: Option<String>,
    /// Only those with this text in To
    to: Option<String>,
    /// Only those with this text in Subject
    subject: Option<String>,
    /// Only those without $seen
    #[serde(default)]
    unseen: bool,
    /// Only those with $flagged
    #[serde(default)]
    flagged: bool,
    /// Only those received at this time or later, such as 2026-12-24T18:00:00Z
    since: Option<Arg<Timestamp>>,
    /// Only those that came into the mailbox after this message
    newer_than: Option<Arg<MailId>>,
    /// If there is none, wait so long for one to arrive, such as 30s (at most 2m)
    wait: Option<Arg<Duration>>,
    /// Number of messages (default: 100)
    limit: Option<u64>,
    /// Continue after this message; a page of a search may be empty although others follow
    after: Option<Arg<MailId>>,
}

/// The messages that were found in a range of UIDs, from its end.
struct Examined {
    items: Vec<MailOverview>,
    /// The last message that was examined, if the range has older ones.
    last: Option<MailId>,
    uid_next: u32,
}

impl Operation for MailList {
    const SPEC: Spec = Spec::read("mail list").on(Server::Running).administrators();
    type Answer = Page<MailOverview>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let wait = self.wait.as_deref().copied();
        if wait > Some(MAX_WAIT) {
            return Err(Problem::usage("the longest wait is 2m").in_field("wait"));
        }
        let deadline = Instant::now() + wait.unwrap_or_default();
        let account = MailAccount::find(context, call, &self.address).await?;
        let mailbox = account
            .mailbox(self.mailbox.as_deref().unwrap_or("INBOX"))
            .await?;
        account.require(mailbox, Rights::READ)?;
        let mut uids = self.uids(mailbox)?;
        // Start watching before the first read, so that no arrival is missed. Only the first page waits, because new messages
        // belong there.
        let watch = wait
            .filter(|_| self.after.is_none())
            .map(|_| MailboxWatch::begin(&account, mailbox))
            .transpose()?;
        let (request, mut first_new) = (Arc::new(self), u32::MAX);
        loop {
            let (request, range) = (Arc::clone(&request), uids.clone());
            let found = account
                .read(move |account| request.examine(account, mailbox, range))
                .await?;
            let Some(watch) = watch
                .as_ref()
                .filter(|_| found.items.is_empty() && Instant::now() < deadline)
            else {
                return Ok(Page {
                    items: found.items,
                    next: found.last.map(|last| last.to_string()),
                });
            };
            first_new = first_new.min(found.uid_next);
            if let Some(last) = found.last {
                uids.end = last.uid;
            } else {
                (uids, first_new) = (uids.start.max(first_new)..u32::MAX, u32::MAX);
                // After the deadline the mailbox is read once more.
                let _ = timeout_at(deadline, watch.changed()).await;
            }
        }
    }
}

impl MailList {
    fn uids(&self, mailbox: MailboxId) -> Result<Range<u32>, Problem> {
        let uid = |id: Option<&MailId>, field, default| match id {
            None => Ok(default),
            Some(id) if id.mailbox == mailbox => Ok(id.uid),
            Some(_) => Err(Problem::usage("this is not a message of the mailbox").in_field(field)),
        };
        let first = uid(self.newer_than.as_deref(), "newer_than", 0)?.saturating_add(1);
        Ok(first..uid(self.after.as_deref(), "after", u32::MAX)?)
    }

    fn examine(
        &self,
        account: &MailAccount,
        mailbox: MailboxId,
        uids: Range<u32>,
    ) -> Result<Examined, Problem> {
        let view = account
            .view(mailbox)?
            .ok_or_else(|| Problem::not_found("the mailbox was deleted"))?;
        let limit = self.limit.unwrap_or(DEFAULT_LIMIT).clamp(1, MAX_LIMIT) as usize;
        let mut matcher = Matcher::of_texts(
            MailboxRef {
                owner: account.id,
                id: mailbox,
            },
            self.texts(),
        );
        let mut found = Examined {
            items: Vec::new(),
            last: None,
            uid_next: view.counters.uid_next,
        };
        let rows = view.below(uids.end).take_while(|row| row.uid >= uids.start);
        for row in rows.filter(|row| self.has_row(row)) {
            if found.items.len() == limit || matcher.work > MAX_WORK {
                return Ok(found);
            }
            found.last = Some(MailId {
                mailbox,
                uid: row.uid,
            });
            match matching(account, mailbox, &view, row, &mut matcher) {
                Err(ImapError::Expunged) => {}
                overview => found.items.extend(overview.map_err(unreadable)?),
            }
        }
        Ok(Examined { last: None, ..found })
    }

    fn texts(&self) -> Vec<TextKey> {
        let field = |name: &str| Scope::Field(name.into());
        let texts = [
            (field("from"), &self.from),
            (field("to"), &self.to),
            (field("subject"), &self.subject),
            (Scope::Everywhere, &self.search),
        ];
        texts
            .into_iter()
            .filter_map(|(scope, text)| Some(TextKey::new(scope, text.as_ref()?)))
            .collect()
    }

    fn has_row(&self, row: &MessageRow) -> bool {
        (!self.unseen || row.flags.unseen())
            && (!self.flagged || row.flags.has(SystemFlags::FLAGGED))
            && self
                .since
                .as_deref()
                .is_none_or(|since| row.internal_date >= *since)
    }
}

/// The overview of a message that matches. As a rule only its summary is read for this.
fn matching(
    account: &MailAccount,
    mailbox: MailboxId,
    view: &MailboxView,
    row: &MessageRow,
    matcher: &mut Matcher,
) -> imap::Result<Option<MailOverview>> {
    if !matcher.matches(row, &account.source())? {
        return Ok(None);
    }
    let mut mail = account.open(mailbox, view, row);
    let fields = mail
        .content
        .fields(&account.source(), &[], &FieldSelection::only(FIELDS))?;
    matcher.work += mail.content.octets_read as usize + fields.len() * LISTED_OCTET_WORK;
    Ok(Some(MailOverview::of(&mail, &Structure::of(&fields).envelope)))
}
