//! Shows `angarium adopt --back` what an account has now, and what it once got from the other server. These operations only read.

use base64ct::{Base64, Encoding as _};
use directory::{
    accounts::{FoundAccount, find},
    current_snapshot,
    history::record_use,
};
use message::{
    AccountId, EmailAddress, TenantId,
    mailbox::{Flags, MailboxName, SystemFlags, Uid},
};
use operation_schema::{Problem, Server, Spec};
use runtime::admin::{AdminContext, Arg, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    key::mailbox::MailboxKey,
    read::{
        mailbox::{self, ALL_UIDS},
        mirror,
    },
    view::View,
};

use super::folder::tail;
use crate::exporter::{Unreadable, read_text};

const SYSTEM_FLAGS: [&str; 5] = ["\\Answered", "\\Flagged", "\\Deleted", "\\Seen", "\\Draft"];

/// Show the mailboxes and messages of an account, and the folders that were copied into it; this is a step of adopt
#[derive(Deserialize, JsonSchema)]
pub struct MirrorContents {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Show the public folders of its tenant instead
    #[serde(default)]
    public: bool,
}

/// An account at one moment.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct AccountContents {
    /// The mailboxes that the account has now.
    pub mailboxes: Vec<CurrentMailbox>,
    /// The folders of the other server that were copied into it.
    pub origins: Vec<CopiedFolder>,
}

/// A mailbox of this server.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CurrentMailbox {
    /// The mailbox's id, which a renaming does not change.
    pub id: String,
    /// The mailbox's name, with `/` between the levels.
    pub name: String,
    /// Whether the mailbox has a special use, such as Junk.
    pub has_special_use: bool,
    /// Whether the owner has subscribed to the mailbox.
    pub is_subscribed: bool,
    /// The mailbox's UIDVALIDITY.
    pub uid_validity: u32,
    /// The mailbox's UIDNEXT.
    pub uid_next: u32,
    /// The mailbox's HIGHESTMODSEQ.
    pub modseq: u64,
    /// The mailbox's messages, in the order of their UIDs.
    pub messages: Vec<CurrentMessage>,
}

/// A message of this server.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CurrentMessage {
    /// The message's UID.
    pub uid: u32,
    /// The message's system flags and keywords, as IMAP writes them.
    pub flags: Vec<String>,
    /// The message's INTERNALDATE, in seconds since 1970.
    pub received: u64,
    /// Whether the message is the copy of the message with the same UID on the other server.
    pub is_mirrored: bool,
}

/// A folder of the other server, as it was when it was last copied.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CopiedFolder {
    /// The name that the folder's copy got, with `/` between the levels.
    pub name: String,
    /// The id of the folder's copy, which may have been renamed or deleted since.
    pub mailbox: String,
    /// The folder's UIDVALIDITY on the other server.
    pub uid_validity: u32,
    /// No message with this UID or a higher one was copied.
    pub uid_next: u32,
    /// Whether all messages with lower UIDs were copied, with all their keywords.
    pub is_complete: bool,
}

impl Operation for MirrorContents {
    const SPEC: Spec = Spec::read("mirror contents")
        .administrators()
        .on(Server::Running)
        .hidden();
    type Answer = AccountContents;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<AccountContents, Problem> {
        let user = find(context, &self.address).await?;
        let Some(owner) = owner_of(context, &user, self.public).await? else {
            return Ok(AccountContents::default());
        };
        record_use(context, call, &user, "exported all mail").await?;

        let tenant = user.tenant;
        context
            .read(move |store| read_contents(&store.snapshot(), tenant, owner))
            .await
    }
}

fn read_contents(view: &View, tenant: TenantId, owner: AccountId) -> Result<AccountContents, Problem> {
    let mut contents = AccountContents::default();
    let subscriptions = mailbox::subscriptions(view, tenant, owner)?;

    for entry in mailbox::mailboxes(view, tenant, owner)? {
        let key = MailboxKey::new(tenant, owner, entry.id);
        let keywords = mailbox::keywords(view, key)?;
        let mut messages = Vec::new();
        mailbox::each_message(view, key, ALL_UIDS, |uid, row| {
            messages.push(CurrentMessage {
                uid: uid.get(),
                flags: flag_names(&keywords.flags(&row.flags)),
                received: row.internal_date.as_secs(),
                is_mirrored: row.message.id().tail() == tail(key.mailbox, uid.get()),
            });
        })?;

        // The list must be complete, because `adopt --back` takes a message that is not listed for one that the user has deleted.
        if messages.len() as u64 != entry.state.usage.messages {
            return Err(Problem::failed(format!(
                "{}: records of messages are damaged; run mailbox check",
                entry.mailbox.name
            )));
        }
        contents.mailboxes.push(CurrentMailbox {
            id: entry.id.to_string(),
            name: entry.mailbox.name.as_str().to_owned(),
            has_special_use: entry.mailbox.special_use.is_some(),
            is_subscribed: subscriptions.contains(&entry.mailbox.name),
            uid_validity: entry.state.uid_validity.get(),
            uid_next: entry.state.uid_next.get(),
            modseq: entry.state.highest_modseq.get(),
            messages,
        });
    }

    for (name, folder) in mirror::mirror(view, tenant, owner)?.unwrap_or_default().folders {
        contents.origins.push(CopiedFolder {
            name: name.as_str().to_owned(),
            mailbox: folder.mailbox.to_string(),
            uid_validity: folder.uid_validity,
            uid_next: folder.uid_next,
            is_complete: folder.complete_at.is_some(),
        });
    }
    Ok(contents)
}

fn flag_names(flags: &Flags) -> Vec<String> {
    let is_set = |name: &&str| SystemFlags::parse(name).is_some_and(|flag| flags.system.has(flag));
    let mut names = Vec::from_iter(SYSTEM_FLAGS.into_iter().filter(is_set).map(str::to_owned));
    names.extend(flags.keywords().iter().map(|keyword| keyword.as_str().to_owned()));
    names
}

/// Print a message of an account in base64; this is a step of adopt
#[derive(Deserialize, JsonSchema)]
pub struct MirrorMessage {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// Name of the mailbox, as in mirror contents
    mailbox: String,
    /// UID of the message
    uid: u32,
    /// The mailbox is a public folder of the account's tenant
    #[serde(default)]
    public: bool,
}

/// A message as it is stored.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct MessageText {
    /// The message's bytes, in base64.
    pub base64: String,
}

impl Operation for MirrorMessage {
    const SPEC: Spec = Spec::read("mirror message")
        .administrators()
        .on(Server::Running)
        .hidden();
    type Answer = MessageText;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<MessageText, Problem> {
        let user = find(context, &self.address).await?;
        let Some(owner) = owner_of(context, &user, self.public).await? else {
            return Err(Problem::not_found("there are no public folders"));
        };
        record_use(context, call, &user, "exported all mail").await?;

        let tenant = user.tenant;
        let uid = Uid::new(self.uid);
        let name = MailboxName::new(&self.mailbox).map_err(|error| Problem::usage(error.to_string()))?;
        context
            .read(move |store| -> Result<MessageText, Problem> {
                let view = store.snapshot();
                let Some(id) = mailbox::by_name(&view, tenant, owner, &name)? else {
                    return Err(Problem::not_found(format!("there is no mailbox {name}")));
                };
                match read_text(store, &view, MailboxKey::new(tenant, owner, id), uid) {
                    Ok(text) => Ok(MessageText {
                        base64: Base64::encode_string(&text),
                    }),
                    Err(Unreadable::Outage(error)) => Err(Problem::failed(error.to_string())),
                    Err(Unreadable::Damaged(error)) => Err(Problem::failed(error)),
                }
            })
            .await
    }
}

/// The user's own account, or that of the public folders if the tenant has any.
async fn owner_of(
    context: &AdminContext,
    user: &FoundAccount,
    is_public: bool,
) -> Result<Option<AccountId>, Problem> {
    if is_public {
        return Ok(current_snapshot(context).await?.public_owner(user.tenant));
    }
    Ok(Some(user.id))
}
