//! After a break-in: all ways in which somebody who had the password keeps using an account, and their end.

use access::{
    invitation::{self, InvitationLink},
    passkeys,
};
use directory::{
    DirectorySnapshot,
    access::IndexedCredential,
    accounts::{self, FoundAccount},
    argument, commit, current_snapshot,
    history::record_use,
    profiles, suspended,
};
use groupware::{CollectionKind, files_with_links};
use managesieve_server::{forwarding, rules, search_rules, vacation_html::replace_reply};
use message::{EmailAddress, mailbox::SpecialUse};
use operation_schema::{Problem, Server, Spec};
use queue::admin::changes::hold_submitted;
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{
        Batch, ChangeScripts, Command, RemoveAppPassword, ResumeAccount, ScriptChange, SetPassword,
        SuspendAccount,
    },
    key::mailbox::MailboxKey,
    read::{collection, mailbox, script},
    record::access::{CredentialKind, Maker},
    view::View,
};

use crate::sharing::shares;

/// A way in which an account can be used, or its mail can leave.
#[derive(Clone, Serialize, JsonSchema)]
pub struct Opening {
    /// Such as token, forwarding or script.
    kind: &'static str,
    what: String,
    /// Null if account secure ends it. Else the owner must say whether it is theirs, and this command or page ends it.
    by_hand: Option<String>,
}

const fn ended(kind: &'static str, what: String) -> Opening {
    Opening {
        kind,
        what,
        by_hand: None,
    }
}

const fn by_hand(kind: &'static str, what: String, command: String) -> Opening {
    Opening {
        kind,
        what,
        by_hand: Some(command),
    }
}

/// The sessions and tokens that act as an account, or that it has made.
fn credentials<'s>(snapshot: &'s DirectorySnapshot, account: &FoundAccount) -> Vec<&'s IndexedCredential> {
    let is_its = |it: &&IndexedCredential| {
        it.record.grant.account() == Some(account.id)
            || it.record.maker == Maker::Account(account.tenant, account.id)
    };
    snapshot.access.credentials.values().filter(is_its).collect()
}

async fn openings(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
) -> Result<Vec<Opening>, Problem> {
    let (snapshot, owner) = (current_snapshot(context).await?, account.clone());
    let address = argument(&account.record.address);
    let mut found = Vec::new();

    for credential in credentials(&snapshot, account) {
        found.push(match &credential.record.kind {
            CredentialKind::Session { peer, client, .. } => {
                ended("session", format!("from {peer}, {client}"))
            }
            _ => ended("token", credential.record.name.clone()),
        });
    }
    found.extend(
        account
            .record
            .app_passwords
            .iter()
            .map(|it| ended("app password", it.name.clone())),
    );
    for passkey in passkeys::of_account(context, (account.tenant, account.id)).await? {
        found.push(ended("passkey", passkey.name));
    }
    if snapshot.access.second_factors.contains(&account.id) {
        found.push(by_hand(
            "second factor",
            "an authenticator app".to_owned(),
            format!("account totp reset {address}"),
        ));
    }

    let counting = Call {
        is_dry_run: true,
        ..call.clone()
    };
    let queued = hold_submitted(context, &counting, account.id).await?;
    found.extend(
        (queued > 0).then(|| ended("queued mail", format!("{queued} messages, which are put on hold"))),
    );

    let stored = context.read(move |store| {
        let view = store.snapshot();
        Ok::<_, Problem>([in_rules(&view, &owner)?, in_folders(&view, &snapshot, &owner)?].concat())
    });
    found.extend(stored.await?);
    Ok(found)
}

/// Any script counts, because the active one may include it. Blocks.
fn in_rules(view: &View, account: &FoundAccount) -> Result<Vec<Opening>, Problem> {
    let (tenant, id, mut found) = (account.tenant, account.id, Vec::new());
    let rules = script::mail_rules(view, tenant, id)?;
    found.extend(forwarding::target(&rules).map(|(to, _)| ended("forwarding", format!("to {to}"))));
    found.extend(
        rules
            .vacation
            .iter()
            .map(|_| ended("vacation reply", "it answers all senders".to_owned())),
    );
    let sorting = rules.rules.len() - usize::from(forwarding::target(&rules).is_some());
    let list_rules = format!("rule list {}", argument(&account.record.address));
    found.extend(
        (sorting > 0).then(|| by_hand("rules", format!("{sorting}, which may hide mail"), list_rules)),
    );

    let searches = search_rules::all(&rules)?.len();
    if searches > 0 {
        let what = format!("{searches}, which may hide mail");
        found.push(by_hand(
            "search rules",
            what,
            "/settings/rules in the app".to_owned(),
        ));
    }

    let list = script::script_list(view, tenant, id)?;
    for name in &list.names {
        let source = script::read_script(view, tenant, id, name)?.unwrap_or_default();
        let recipients = sieve::Script::compile(&source)
            .map(|script| script.references().recipients)
            .unwrap_or_default();
        if !recipients.is_empty() {
            found.push(ended(
                "script",
                format!("{name:?} sends to {:.500}", Vec::from_iter(recipients).join(", ")),
            ));
        } else if list.active.as_ref() == Some(name) {
            found.push(ended("script", format!("{name:?} is active")));
        }
    }
    Ok(found)
}

/// Blocks.
fn in_folders(
    view: &View,
    snapshot: &DirectorySnapshot,
    account: &FoundAccount,
) -> Result<Vec<Opening>, Problem> {
    let (tenant, id, address) = (account.tenant, account.id, argument(&account.record.address));
    let mut found = Vec::new();

    let mut readers = Vec::from_iter(shares(view, snapshot, account)?.into_iter().map(|row| row.with));
    readers.sort_unstable();
    readers.dedup();
    for reader in readers {
        let command = format!("mailbox share {address} {} --rights none", argument(&reader));
        found.push(by_hand("shared mail", format!("with {reader}"), command));
    }

    for key in collection::list(view, tenant, id)?
        .own
        .into_iter()
        .map(|own| MailboxKey::new(tenant, id, own))
    {
        let Some((row, _)) = collection::collection(view, key)? else {
            continue;
        };
        let command = format!("collection unpublish {address} {}", key.mailbox);

        if row.kind == CollectionKind::Files {
            let files = files_with_links(view, key)?.len();
            if files > 0 {
                found.push(by_hand(
                    "public links",
                    format!("to {files} of its files"),
                    command,
                ));
            }
        } else if row.link.is_some() {
            found.push(by_hand(
                "public link",
                "to a calendar or an address book".to_owned(),
                command,
            ));
        }
    }

    let all = mailbox::mailboxes(view, tenant, id)?;
    let scheduled = all
        .iter()
        .find(|it| it.mailbox.special_use == Some(SpecialUse::Scheduled) && it.state.usage.messages > 0);
    found.extend(scheduled.map(|it| {
        let command = format!("mail list {address} --mailbox {}", argument(&it.mailbox.name));
        by_hand(
            "scheduled mail",
            format!("{} messages", it.state.usage.messages),
            command,
        )
    }));
    Ok(found)
}

/// Show all that somebody who has had the password of an account can have left behind
#[derive(Deserialize, JsonSchema)]
pub struct AccountExposure {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for AccountExposure {
    const SPEC: Spec = Spec::read("account exposure").administrators();
    type Answer = Vec<Opening>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        let account = accounts::find(context, &self.address).await?;
        access_allowed(context, call, &account)?;
        openings(context, call, &account).await
    }
}

/// The REST API checks the rank only for changes, and this shows the tokens of an administrator.
fn access_allowed(context: &AdminContext, call: &Call, account: &FoundAccount) -> Result<(), Problem> {
    match call.caller.credential {
        Some(_) => access::check_rank(context, &call.caller, &account.record.address),
        None => Ok(()),
    }
}

/// After a break-in: end the password, sessions, tokens, app passwords, passkeys, forwarding and script of an account, and hold its queued mail
#[derive(Deserialize, JsonSchema)]
pub struct AccountSecure {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// What was found, and how the owner gets in again.
#[derive(Serialize, JsonSchema)]
pub struct Secured {
    /// With it the owner chooses a new password.
    link: Option<String>,
    notes: Vec<String>,
    found: Vec<Opening>,
}

impl Operation for AccountSecure {
    const SPEC: Spec =
        Spec::permanent("account secure", "passwords and tokens are not kept").on(Server::Running);
    type Answer = Changed<Secured>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        directory::require_format_level(context).await?;
        let account = accounts::find(context, &self.address).await?;
        let found = openings(context, call, &account).await?;
        record_use(context, call, &account, "secured the account after a break-in").await?;

        let change = call
            .change(format!("secure {} after a break-in", account.record.address))
            .touching(found.len() + 1);
        let plan = Secured {
            link: None,
            notes: Vec::new(),
            found,
        };
        let work = secure(context.clone(), call.clone(), account);
        let Changed { receipt, answer } = change.make(context, work).await?;
        Ok(Changed {
            receipt,
            answer: Some(answer.unwrap_or(plan)),
        })
    }
}

/// The account is suspended meanwhile, so the thief can add nothing, and a crash leaves it locked.
async fn secure(context: AdminContext, call: Call, before: FoundAccount) -> Result<Secured, Problem> {
    let (tenant, id, address) = (before.tenant, before.id, &before.record.address);
    if before.record.suspended.is_none() {
        commit(
            &context,
            Command::SuspendAccount(SuspendAccount {
                tenant,
                account: id,
                refuses_mail: false,
            }),
        )
        .await?;
    }
    suspended::end_sessions(&context, &|other| other == id).await;

    let account = accounts::find(&context, address).await?;
    let found = openings(&context, &call, &account).await?;
    hold_submitted(&context, &call, id).await?;
    // The tokens of an operator are not in the view of a tenant.
    for credential in credentials(&*current_snapshot(&context).await?, &account) {
        credential.delete(&context.of_tenant(None)).await?;
    }
    commit(
        &context,
        Command::Batch(Batch(revocations(&context, &account).await?)),
    )
    .await?;

    let mut secured = Secured {
        link: None,
        notes: Vec::new(),
        found,
    };
    let resume = format!("account resume {}", argument(address));
    if let Err(why) = profiles::check_own_password(&context, &account).await {
        secured
            .notes
            .push(format!("{why}; it stays suspended until {resume}"));
        return Ok(secured);
    }
    match before.record.suspended {
        Some(_) => secured
            .notes
            .push(format!("it was suspended before; the link works after {resume}")),
        None => drop(
            commit(
                &context,
                Command::ResumeAccount(ResumeAccount { tenant, account: id }),
            )
            .await?,
        ),
    }
    secured.link = new_link(&context, &account).await?.map(|it| it.link);
    secured.notes.push(format!(
        "it has no password until its owner uses the link, or until account password {}",
        argument(address)
    ));
    Ok(secured)
}

async fn revocations(context: &AdminContext, found: &FoundAccount) -> Result<Vec<Command>, Problem> {
    let (tenant, account) = (found.tenant, found.id);
    let names = found.record.app_passwords.iter().map(|it| it.name.clone());
    let mut commands = Vec::from_iter(names.map(|name| {
        Command::RemoveAppPassword(RemoveAppPassword {
            tenant,
            account,
            name,
        })
    }));
    commands.push(passkeys::removal((tenant, account)));
    commands.push(Command::SetPassword(SetPassword {
        tenant,
        account,
        password: None,
    }));
    commands.push(Command::ChangeScripts(ChangeScripts {
        tenant,
        account,
        change: ScriptChange::Activate(None),
    }));

    let mut set = rules::read(context, &found.record.address).await?;
    forwarding::replace(&mut set.new, None);
    replace_reply(&mut set.new, None);
    if set.new != set.old {
        commands.push(rules::command(context, set).await?);
    }
    Ok(commands)
}

async fn new_link(context: &AdminContext, account: &FoundAccount) -> Result<Option<InvitationLink>, Problem> {
    let Some(origin) = invitation::origin(context) else {
        return Ok(None);
    };
    let mut set = profiles::edit(context, account).await?;
    let link = invitation::invite(context, &mut set, &origin, None);
    commit(context, profiles::command(set)).await?;
    Ok(Some(link))
}
