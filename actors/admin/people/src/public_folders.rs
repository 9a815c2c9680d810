//! Public folders: the mailboxes of one group of each tenant, which IMAP shows below `Public Folders/`.

use directory::{
    DirectorySnapshot,
    accounts::{self, FoundAccount},
    argument, current_snapshot, profiles,
};
use message::{
    AccountId, EmailAddress, TenantId,
    mailbox::{MailboxName, Rights},
};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, CreateMailbox, DeleteMailbox, NewMailbox, SetProfile},
    key::mailbox::MailboxKey,
    read::mailbox,
    record::people::{ANYONE, Group, GroupMail, MEMBER_RIGHTS, Profile},
};
use tenancy::retention::TenantChoice;

use crate::sharing::{FolderName, GivenRights, grant, mailboxes, rights_in_words};

/// The group that has the public folders of a tenant, if it has any.
async fn owner(context: &AdminContext, tenant: TenantId) -> Result<Option<FoundAccount>, Problem> {
    let snapshot = current_snapshot(context).await?;
    match snapshot.public_owner(tenant).and_then(|id| snapshot.address(id)) {
        Some(address) => Ok(Some(accounts::find(context, address).await?)),
        None => Ok(None),
    }
}

/// The commands that create the group account that owns a tenant's public folders, in the tenant's first domain.
fn new_owner(
    context: &AdminContext,
    snapshot: &DirectorySnapshot,
    tenant: TenantId,
) -> Result<(AccountId, Vec<Command>), Problem> {
    let is_own = |domain: &&_| {
        snapshot.tenant_of_domain(domain) == Some(tenant) && snapshot.main_domain(domain).is_none()
    };
    let domain = snapshot
        .domain_names()
        .filter(is_own)
        .min()
        .ok_or_else(|| Problem::failed("the tenant has no domain"))?;
    let mut create = accounts::new_account(
        context,
        tenant,
        EmailAddress::parse_utf8(&format!("public-folders@{domain}"))?,
        None,
    );
    create.mailboxes.retain(|mailbox| mailbox.name.is_inbox());

    let group = Group {
        mail: GroupMail::Refused,
        has_own_seen: true,
        is_public: true,
        ..Group::default()
    };
    let after = Profile {
        name: "Public folders".to_owned(),
        group: Some(group),
        ..Profile::default()
    };
    let account = create.account;
    let set = SetProfile {
        tenant,
        account,
        before: Profile::default(),
        after,
    };
    Ok((
        account,
        vec![Command::CreateAccount(create), profiles::command(set)],
    ))
}

/// The account that has the public folders of a tenant. It is created if there is none.
///
/// # Errors
/// Fails when the tenant has no domain, or the store cannot be written.
pub async fn ensure_owner(context: &AdminContext, tenant: TenantId) -> Result<AccountId, Problem> {
    if let Some(owner) = owner(context, tenant).await? {
        return Ok(owner.id);
    }
    let (account, commands) = new_owner(context, &*current_snapshot(context).await?, tenant)?;
    directory::commit(context, Command::Batch(Batch(commands))).await?;
    Ok(account)
}

/// Add a folder that all accounts of a tenant see, each with their own read marks
#[derive(Deserialize, JsonSchema)]
pub struct PublicFolderAdd {
    /// Its name, such as News or Projects/2027
    folder: Arg<FolderName>,
    /// What anyone may do: read, write, none, or letters of IMAP (default: write, but not delete the folder)
    rights: Option<Arg<GivenRights>>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for PublicFolderAdd {
    const SPEC: Spec = Spec::permanent("public-folder add", "public-folder delete removes it");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        directory::require_format_level(context).await?;
        let (tenant, name) = (self.tenant.find(context).await?, self.folder.0.0);
        if name.is_inbox() || name.is_below(&MailboxName::inbox()) {
            return Err(Problem::usage("a public folder cannot be named INBOX").in_field("folder"));
        }
        let (account, mut commands) = match owner(context, tenant).await? {
            Some(owner) => (owner.id, Vec::new()),
            None => new_owner(context, &*current_snapshot(context).await?, tenant)?,
        };

        let rights = self
            .rights
            .map_or(MEMBER_RIGHTS.without(Rights::DELETE_MAILBOX), |rights| rights.0.0);
        let change = call.change(format!(
            "add the public folder {}, with the rights {} for anyone",
            argument(&name),
            rights_in_words(rights)
        ));
        let mailbox = NewMailbox {
            id: context.ids.id(),
            name,
            special_use: None,
            subscribed: false,
        };
        let key = MailboxKey::new(tenant, account, mailbox.id);
        commands.extend([
            Command::CreateMailbox(CreateMailbox {
                tenant,
                account,
                mailbox,
                parent: None,
            }),
            grant(key, ANYONE, rights),
        ]);
        directory::make(change, context, Command::Batch(Batch(commands))).await
    }
}

/// List the public folders of a tenant
#[derive(Deserialize, JsonSchema)]
pub struct PublicFolderList {
    #[serde(flatten)]
    tenant: TenantChoice,
}

/// A public folder in a list.
#[derive(Serialize, JsonSchema)]
pub struct PublicFolderRow {
    folder: String,
    messages: u64,
    /// The rights of every account.
    anyone: String,
    /// The account to name in mailbox share, import and mail undelete.
    owner: String,
}

impl Operation for PublicFolderList {
    const SPEC: Spec = Spec::read("public-folder list");
    type Answer = Vec<PublicFolderRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let Some(owner) = owner(context, self.tenant.find(context).await?).await? else {
            return Ok(Vec::new());
        };
        let read = context.read(move |store| {
            let (view, mut rows) = (store.snapshot(), Vec::new());
            for (name, key) in mailboxes(&view, &owner, None)?
                .into_iter()
                .filter(|(name, _)| !name.is_inbox())
            {
                let anyone = mailbox::acl(&view, key)?
                    .into_iter()
                    .find(|(grantee, _)| *grantee == ANYONE);
                rows.push(PublicFolderRow {
                    folder: name.to_string(),
                    messages: mailbox::state(&view, key)?.map_or(0, |state| state.usage.messages),
                    anyone: rights_in_words(anyone.map_or(Rights::NONE, |(_, rights)| rights)),
                    owner: owner.record.address.shown().to_string(),
                });
            }
            Ok::<_, Problem>(rows)
        });
        read.await
    }
}

/// Delete a public folder and those below it; mail undelete brings back their messages
#[derive(Deserialize, JsonSchema)]
pub struct PublicFolderDelete {
    /// Its name
    folder: Arg<FolderName>,
    #[serde(flatten)]
    tenant: TenantChoice,
}

impl Operation for PublicFolderDelete {
    const SPEC: Spec = Spec::permanent("public-folder delete", "its rights are not kept");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let top = self.folder.0.0;
        let owner = owner(context, self.tenant.find(context).await?)
            .await?
            .filter(|_| !top.is_inbox());
        let owner = owner.ok_or_else(|| Problem::not_found("there is no such public folder"))?;

        let what = format!("delete the public folder {}", argument(&top));
        let found = context
            .read(move |store| mailboxes(&store.snapshot(), &owner, Some(&top)))
            .await?;
        let change = call.change(what).touching(found.len());
        let commands = found
            .into_iter()
            .rev()
            .map(|(name, mailbox)| Command::DeleteMailbox(DeleteMailbox { mailbox, name }));
        directory::make(change, context, Command::Batch(Batch(commands.collect()))).await
    }
}
