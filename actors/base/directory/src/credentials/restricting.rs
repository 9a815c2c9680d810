//! Creates restricted app passwords and tokens: turns the options of a request into a [`Restriction`], and commits the restriction
//! together with the credential. A restriction is never changed later.

mod details;

use message::{
    AccountId, EmailAddress, MailboxId, TenantId,
    mailbox::{MailboxName, Rights, SpecialUse},
};
use operation_schema::Problem;
use runtime::admin::{AdminContext, Arg};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    command::{Batch, Command, Save},
    key::{access::CREDENTIALS, restriction::RESTRICTED_CREDENTIALS},
    propose::ProposeError,
    read::{
        self, ReadError,
        mailbox::{MailboxEntry, mailboxes},
    },
    record::{
        collection::AccessLevel,
        directory::Protocol,
        restriction::{RESTRICTIONS_FORMAT_LEVEL, RestrictedCredential, RestrictedCredentials},
    },
    view::View,
};

pub use self::details::RestrictionDetails;
use super::{
    CredentialSource, Fingerprint,
    access::{McpScope, READ_RIGHTS, Restriction, WRITE_RIGHTS},
};
use crate::{commit, current_snapshot, require_level};

/// The most folders that a restricted app password or token may name. One record holds all restrictions of an account, and this
/// limit and [`MAX_SENDERS`] keep that record small.
const MAX_FOLDERS: usize = 100;
const MAX_SENDERS: usize = 20;

/// The most attempts to commit a restricted credential. An attempt fails if another credential of the account is added at the same
/// time.
const MAX_COMMIT_ATTEMPTS: usize = 10;

/// The access to calendars or contacts.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum CollectionAccess {
    Read,
    Write,
}

impl From<CollectionAccess> for AccessLevel {
    fn from(access: CollectionAccess) -> Self {
        match access {
            CollectionAccess::Read => Self::Read,
            CollectionAccess::Write => Self::Write,
        }
    }
}

/// The fields of a request that restrict an app password or a token. If any of these fields is given, the credential may do only
/// what the fields allow.
#[derive(Default, Deserialize, JsonSchema)]
pub struct RestrictionOptions {
    /// Restrict the password or token: it reads all folders, or those of --folder, and changes nothing in them
    #[serde(default)]
    read_only: bool,
    /// Restrict the password or token: it reads, adds, flags, moves and deletes mail in this folder, without subfolders; may be repeated
    #[serde(default)]
    folder: Vec<String>,
    /// Restrict the password or token: it adds messages to Drafts, without reading those that are there
    #[serde(default)]
    drafts: bool,
    /// Restrict the password or token: it sends from this address; may be repeated
    #[serde(default)]
    send_from: Vec<Arg<EmailAddress>>,
    /// Restrict the password or token: it has this access to calendars and tasks
    calendars: Option<CollectionAccess>,
    /// Restrict the password or token: it has this access to contacts
    contacts: Option<CollectionAccess>,
}

/// A group of tools of the MCP endpoint.
#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum McpScopeName {
    Read,
    Draft,
    Organize,
    Calendar,
    Contacts,
}

impl From<McpScopeName> for McpScope {
    fn from(name: McpScopeName) -> Self {
        match name {
            McpScopeName::Read => Self::Read,
            McpScopeName::Draft => Self::Draft,
            McpScopeName::Organize => Self::Organize,
            McpScopeName::Calendar => Self::Calendar,
            McpScopeName::Contacts => Self::Contacts,
        }
    }
}

/// The fields of a request that restrict a token, or make a token for an AI assistant (MCP).
#[derive(Deserialize, JsonSchema)]
pub struct TokenRestrictionOptions {
    #[serde(flatten)]
    common: RestrictionOptions,
    /// Make a token for an AI assistant, which opens only /mcp, with these tools; may be repeated
    #[serde(default)]
    mcp: Vec<McpScopeName>,
    /// With --mcp read: the assistant reads all folders, not only those of --folder
    #[serde(default)]
    all_folders: bool,
}

impl RestrictionOptions {
    /// Whether any restricting option is given, so that the new credential will be restricted.
    #[must_use]
    pub const fn is_given(&self) -> bool {
        !self.folder.is_empty() || self.has_non_folder_options()
    }

    const fn has_non_folder_options(&self) -> bool {
        self.read_only
            || self.drafts
            || !self.send_from.is_empty()
            || self.calendars.is_some()
            || self.contacts.is_some()
    }

    /// Fails if an app password with these restrictions could do nothing at all in `protocol`.
    pub(crate) fn check_usable_in_protocol(&self, protocol: Protocol) -> Result<(), Problem> {
        let reads_all = self.read_only && self.folder.is_empty();
        let reads_inbox = reads_all || self.folder.iter().any(|name| name.eq_ignore_ascii_case("INBOX"));
        let opens_folder = reads_all || !self.folder.is_empty() || self.drafts;

        let needed = match protocol {
            Protocol::Smtp if self.send_from.is_empty() => "an address to send from",
            Protocol::Pop3 if !reads_inbox => "the folder INBOX",
            Protocol::Imap if !opens_folder => "a folder",
            Protocol::Dav if self.calendars.is_none() && self.contacts.is_none() => "calendars or contacts",
            _ => return Ok(()),
        };
        let text = format!(
            "the password could do nothing in {protocol}, because its restriction does not include {needed}"
        );
        Err(Problem::usage(text).in_field("protocol"))
    }

    /// Builds the restriction: looks up the folders and checks the sender addresses. `None` if no option is given.
    pub(crate) async fn restriction(
        &self,
        context: &AdminContext,
        owner: (TenantId, AccountId),
    ) -> Result<Option<Restriction>, Problem> {
        if !self.is_given() {
            return Ok(None);
        }

        let rights = if self.read_only { READ_RIGHTS } else { WRITE_RIGHTS };
        let restriction = self.build_restriction(context, owner, |_| rights).await?;
        Ok(Some(restriction))
    }

    async fn build_restriction(
        &self,
        context: &AdminContext,
        (tenant, account): (TenantId, AccountId),
        rights_to: impl Fn(&MailboxEntry) -> Rights,
    ) -> Result<Restriction, Problem> {
        if self.folder.len() > MAX_FOLDERS {
            return Err(Problem::usage(format!("at most {MAX_FOLDERS} folders")).in_field("folder"));
        }
        require_level(context, RESTRICTIONS_FORMAT_LEVEL).await?;
        let all = context
            .read(move |store| mailboxes(&store.snapshot(), tenant, account))
            .await?;

        let mut folders = Vec::new();
        for name in &self.folder {
            let entry = find_folder(&all, name)?;
            if !folders.iter().any(|(id, _)| *id == entry.id) {
                folders.push((entry.id, rights_to(entry)));
            }
        }

        Ok(Restriction {
            reads_all_folders: self.read_only && self.folder.is_empty(),
            folders,
            drafts: self.drafts.then(|| find_drafts(&all)).transpose()?,
            senders: self.check_senders(context, account).await?,
            calendars: self.calendars.map(Into::into),
            contacts: self.contacts.map(Into::into),
            mcp: Vec::new(),
        })
    }

    /// Checks that the account may send from each address of `--send-from`, and removes duplicates. This only catches mistakes, because
    /// the account may lose an address later. Submission checks each message again.
    async fn check_senders(
        &self,
        context: &AdminContext,
        account: AccountId,
    ) -> Result<Vec<EmailAddress>, Problem> {
        if self.send_from.len() > MAX_SENDERS {
            return Err(Problem::usage(format!("at most {MAX_SENDERS} addresses")).in_field("send_from"));
        }
        let snapshot = current_snapshot(context).await?;

        let mut senders = Vec::new();
        for Arg(address) in &self.send_from {
            if !snapshot.may_send_as(account, address) && !snapshot.tolerates_sender(account, address) {
                let problem = Problem::usage(format!("the account may not send from {address}"));
                return Err(problem.in_field("send_from"));
            }
            if !senders.contains(address) {
                senders.push(address.clone());
            }
        }
        Ok(senders)
    }
}

impl TokenRestrictionOptions {
    /// Whether any restricting option is given, so that the new token will be restricted.
    #[must_use]
    pub const fn is_given(&self) -> bool {
        self.common.is_given() || !self.mcp.is_empty() || self.all_folders
    }

    /// Whether the request names any folder. The response to such a request reveals whether the account has that folder.
    #[must_use]
    pub const fn names_folders(&self) -> bool {
        !self.common.folder.is_empty()
    }

    /// Builds the restriction: looks up the folders and checks the sender addresses. `None` if no option is given.
    ///
    /// # Errors
    /// Fails if the options contradict each other, the account lacks a folder or an address, or a node of the cluster is too old.
    pub async fn restriction(
        &self,
        context: &AdminContext,
        owner: (TenantId, AccountId),
    ) -> Result<Option<Restriction>, Problem> {
        if self.mcp.is_empty() && !self.all_folders {
            return self.common.restriction(context, owner).await;
        }

        let mut scopes = Vec::from_iter(self.mcp.iter().copied().map(McpScope::from));
        scopes.sort_unstable();
        scopes.dedup();
        self.check_mcp(&scopes)?;

        let has = |scope: McpScope| scopes.contains(&scope);
        let implied = RestrictionOptions {
            read_only: self.all_folders,
            folder: self.common.folder.clone(),
            drafts: has(McpScope::Draft),
            send_from: Vec::new(),
            calendars: has(McpScope::Calendar).then_some(CollectionAccess::Write),
            contacts: has(McpScope::Contacts).then_some(CollectionAccess::Read),
        };
        let organizes = has(McpScope::Organize);
        let rights_to = move |entry: &MailboxEntry| {
            if organizes && !has_side_effects_on_move(entry) {
                WRITE_RIGHTS
            } else {
                READ_RIGHTS
            }
        };

        let restriction = implied.build_restriction(context, owner, rights_to).await?;
        Ok(Some(Restriction {
            mcp: scopes,
            ..restriction
        }))
    }

    fn check_mcp(&self, scopes: &[McpScope]) -> Result<(), Problem> {
        let refuse = |text: &str, field: &str| Err(Problem::usage(text).in_field(field));
        let reads = scopes.contains(&McpScope::Read);

        if !reads && (self.all_folders || self.names_folders()) {
            return refuse("folders are only for an assistant with the scope read", "mcp");
        }
        if self.common.has_non_folder_options() {
            return refuse("a token for MCP takes only its scopes and its folders", "mcp");
        }
        if reads && self.all_folders == self.names_folders() {
            return refuse(
                "either name the folders that the assistant may read, or allow all folders",
                "folder",
            );
        }
        if scopes.contains(&McpScope::Organize) && !self.names_folders() {
            return refuse(
                "the scope organize needs the scope read, and folders that are named",
                "folder",
            );
        }
        Ok(())
    }
}

/// Whether moving mail into or out of this folder has side effects: it eventually deletes the mail, trains the spam filter, or
/// cancels a scheduled action.
const fn has_side_effects_on_move(entry: &MailboxEntry) -> bool {
    matches!(
        entry.mailbox.special_use,
        Some(SpecialUse::Trash | SpecialUse::Junk | SpecialUse::Scheduled | SpecialUse::Snoozed)
    )
}

fn find_folder<'a>(all: &'a [MailboxEntry], name: &str) -> Result<&'a MailboxEntry, Problem> {
    let name =
        MailboxName::new(name).map_err(|error| Problem::usage(error.to_string()).in_field("folder"))?;
    let found = all.iter().find(|entry| entry.mailbox.name == name);
    found.ok_or_else(|| Problem::not_found(format!("the account has no folder {name}")).in_field("folder"))
}

fn find_drafts(all: &[MailboxEntry]) -> Result<MailboxId, Problem> {
    let found = all
        .iter()
        .find(|entry| entry.mailbox.special_use == Some(SpecialUse::Drafts));
    let missing = || Problem::not_found("the account has no folder for drafts").in_field("drafts");
    Ok(found.ok_or_else(missing)?.id)
}

/// Commits the `commands` that create a credential, in one batch with the credential's restriction.
///
/// # Errors
/// Fails if the store rejects the batch or cannot be written, or other credentials of the account keep being added at the same
/// time.
pub async fn commit_restricted(
    context: &AdminContext,
    (tenant, account): (TenantId, AccountId),
    credential: RestrictedCredential,
    commands: Vec<Command>,
) -> Result<(), Problem> {
    for _ in 0..MAX_COMMIT_ATTEMPTS {
        let added = credential.clone();
        let read =
            context.read(move |store| prepare_restriction_write(&store.snapshot(), tenant, account, added));
        let mut batch = vec![Command::Save(read.await?)];
        batch.extend(commands.iter().cloned());

        match commit(context, Command::Batch(Batch(batch))).await {
            Ok(_) => return Ok(()),
            Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(Problem::unavailable(
        "other passwords or tokens of the account are being made; try again",
    ))
}

/// Builds the write that adds a restricted credential to its account's record, and drops the entries of credentials that no longer
/// exist. Does blocking I/O.
fn prepare_restriction_write(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    added: RestrictedCredential,
) -> Result<Save, Problem> {
    let name = account.to_string();
    let save = |all| {
        Save::new(
            &RESTRICTED_CREDENTIALS,
            tenant,
            &name,
            &RestrictedCredentials(all),
        )
    };

    let before: Option<RestrictedCredentials> =
        match read::record(view, &RESTRICTED_CREDENTIALS.named(tenant, &name)) {
            Ok(before) => before,
            // If the record of the account's restricted credentials is damaged, overwrite it. The credentials that it listed have lost
            // all access already, and do not regain any.
            Err(ReadError::Damaged(_)) => return Ok(save(vec![added])?),
            Err(error) => return Err(error.into()),
        };
    let record = read::directory::account(view, tenant, account)?;
    let record = record.ok_or_else(|| Problem::not_found("the account has just been deleted"))?;

    // Drop the restrictions of credentials that no longer exist. That is safe because a credential and its restriction are committed
    // together, so this snapshot of the store has either both or neither.
    let mut kept = Vec::new();
    for known in before.iter().flat_map(|before| &before.0) {
        let exists = match &known.source {
            CredentialSource::AppPassword(fingerprint) => {
                let mut passwords = record.app_passwords.iter();
                passwords.any(|password| Fingerprint::of(&password.hash) == *fingerprint)
            }
            CredentialSource::Token(id) => view.get(&CREDENTIALS.named(tenant, id))?.is_some(),
            _ => false,
        };
        if exists {
            kept.push(known.clone());
        }
    }
    kept.push(added);

    Ok(save(kept)?.replacing(before.as_ref())?)
}
