//! The rights of others in the mailboxes of an account, set without its login.

use directory::{
    DirectorySnapshot,
    accounts::{self, FoundAccount},
    current_snapshot,
    history::record_use,
};
use message::{
    AccountId, EmailAddress,
    mailbox::{MailboxName, Rights},
};
use operation_schema::{Problem, Spec};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, SetAcl},
    key::mailbox::MailboxKey,
    read::mailbox,
    record::people::{ANYONE, MEMBER_RIGHTS},
    view::View,
};

/// The rights that the word `read` stands for: listing, reading, and marking as read.
const READ: Rights = Rights::LOOKUP.with(Rights::READ).with(Rights::SEEN);

/// Rights as a word, or as the letters of IMAP.
#[derive(Clone, Copy)]
pub(crate) struct GivenRights(pub(crate) Rights);

impl Word for GivenRights {
    const FORMAT: &'static str = "rights";

    fn parse(word: &str) -> Result<Self, String> {
        let rights = match word {
            "none" => Some(Rights::NONE),
            "read" => Some(READ),
            "write" => Some(MEMBER_RIGHTS),
            letters => Rights::parse(letters),
        };
        rights
            .map(Self)
            .ok_or_else(|| format!("{word:?} is not read, write, none, or letters of IMAP such as lrs"))
    }
}

/// The name of a mailbox.
pub(crate) struct FolderName(pub(crate) MailboxName);

impl Word for FolderName {
    const FORMAT: &'static str = "folder";

    fn parse(word: &str) -> Result<Self, String> {
        MailboxName::new(word)
            .map(Self)
            .map_err(|why| format!("{word:?}: {why}"))
    }
}

pub(crate) fn rights_in_words(rights: Rights) -> String {
    match rights {
        Rights::NONE => "none".to_owned(),
        READ => "read".to_owned(),
        MEMBER_RIGHTS => "write".to_owned(),
        _ => rights.to_string(),
    }
}

/// The command that gives somebody exactly these rights.
pub(crate) const fn grant(mailbox: MailboxKey, grantee: AccountId, rights: Rights) -> Command {
    Command::SetAcl(SetAcl {
        mailbox,
        grantee,
        remove: Rights::ALL,
        add: rights,
    })
}

/// The mailboxes of an account, or one with those below it. Blocks.
pub(crate) fn mailboxes(
    view: &View,
    account: &FoundAccount,
    top: Option<&MailboxName>,
) -> Result<Vec<(MailboxName, MailboxKey)>, Problem> {
    let mut all = mailbox::names(view, account.tenant, account.id)?;
    all.retain(|(name, _)| top.is_none_or(|top| name == top || name.is_below(top)));
    if let Some(top) = top.filter(|_| all.is_empty()) {
        return Err(Problem::not_found(format!(
            "there is no folder {:?}",
            top.as_str()
        )));
    }
    Ok(all
        .into_iter()
        .map(|(name, id)| (name, MailboxKey::new(account.tenant, account.id, id)))
        .collect())
}

/// Another account or group of the same tenant.
pub(crate) async fn colleague(
    context: &AdminContext,
    owner: &FoundAccount,
    address: &EmailAddress,
) -> Result<AccountId, Problem> {
    let found = accounts::find(&context.of_tenant(Some(owner.tenant)), address).await?;
    if found.id == owner.id {
        return Err(Problem::usage("an account has all rights in its own mailboxes"));
    }
    Ok(found.id)
}

/// Let an account, a group or anyone in the tenant use the mailboxes of an account
#[derive(Deserialize, JsonSchema)]
pub struct MailboxShare {
    /// Address of the account that has the mailboxes
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The address of an account or a group, or anyone
    with: String,
    /// read, write, none, or letters of IMAP such as lrs (default: read)
    rights: Option<Arg<GivenRights>>,
    /// Only this folder and those below it
    folder: Option<Arg<FolderName>>,
}

impl Operation for MailboxShare {
    const SPEC: Spec = Spec::permanent("mailbox share", "--rights none ends it, but not what was read");
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        crate::require_power_over_mail(call)?;
        directory::require_format_level(context).await?;
        let owner = accounts::find(context, &self.address).await?;
        let grantee = match self.with.as_str() {
            "anyone" => ANYONE,
            address => colleague(context, &owner, &EmailAddress::parse_utf8(address)?).await?,
        };
        let rights = self.rights.map_or(READ, |rights| rights.0.0);

        let (account, top) = (owner.clone(), self.folder.map(|folder| folder.0.0));
        let shared = context
            .read(move |store| mailboxes(&store.snapshot(), &account, top.as_ref()))
            .await?;
        let place = match shared.len() {
            1 => "1 mailbox".to_owned(),
            count => format!("{count} mailboxes"),
        };
        let what = format!("the rights {} in {place}", rights_in_words(rights));
        record_use(context, call, &owner, &format!("gave {} {what}", self.with)).await?;

        let change = call
            .change(format!("give {} {what} of {}", self.with, owner.record.address))
            .with("with", self.with.as_str())
            .touching(shared.len());
        let commands = shared.into_iter().map(|(_, key)| grant(key, grantee, rights));
        directory::make(change, context, Command::Batch(Batch(commands.collect()))).await
    }
}

/// List who else may use the mailboxes of an account; the members of a group need no entry
#[derive(Deserialize, JsonSchema)]
pub struct MailboxRights {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// The rights of somebody in a mailbox.
#[derive(Serialize, JsonSchema)]
pub struct RightsRow {
    pub(crate) folder: String,
    /// An account, a group, or anyone.
    pub(crate) with: String,
    pub(crate) rights: String,
}

/// Lists who has rights in the mailboxes of an account. Blocks.
pub(crate) fn shares(
    view: &View,
    snapshot: &DirectorySnapshot,
    account: &FoundAccount,
) -> Result<Vec<RightsRow>, Problem> {
    let mut rows = Vec::new();
    for (name, key) in mailboxes(view, account, None)? {
        for (grantee, rights) in mailbox::acl(view, key)? {
            let with = match snapshot.address(grantee) {
                _ if grantee == ANYONE => "anyone".to_owned(),
                Some(address) if grantee != account.id => address.shown().to_string(),
                _ => continue,
            };
            rows.push(RightsRow {
                folder: name.to_string(),
                with,
                rights: rights_in_words(rights),
            });
        }
    }
    Ok(rows)
}

impl Operation for MailboxRights {
    const SPEC: Spec = Spec::read("mailbox rights").administrators();
    type Answer = Vec<RightsRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let (account, snapshot) = (
            accounts::find(context, &self.address).await?,
            current_snapshot(context).await?,
        );
        context
            .read(move |store| shares(&store.snapshot(), &snapshot, &account))
            .await
    }
}
