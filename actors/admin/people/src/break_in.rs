//! After a break-in: all ways in which somebody who had the password keeps using an account, and the operation that ends them.

use access::invitation::{self, InvitationLink};
use directory::{
    DirectorySnapshot,
    accounts::{self, FoundAccount},
    argument, commit,
    credentials::{CredentialRef, CredentialSource, connections::CUT_OFF_LIMIT, provenance, rights::chain},
    current_snapshot,
    history::record_use,
    profiles, suspended,
};
use message::{AccountId, EmailAddress};
use operation_schema::{Problem, Server, Spec};
use queue::admin::changes::hold_submitted;
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, MAX_BATCH, ResumeAccount, Save, SetPassword, SuspendAccount},
    key::credential::ACCESS_EPOCHS,
    record::{access::Maker, credential::AccessEpoch},
};

pub use crate::openings::Opening;
use crate::openings::{self, credentials};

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
        Ok(openings::find(context, call, &account).await?.openings)
    }
}

/// Refuses a caller who has fewer rights than the account. The REST API checks that only for changes, but this operation can show the
/// tokens of an administrator.
fn access_allowed(context: &AdminContext, call: &Call, account: &FoundAccount) -> Result<(), Problem> {
    match call.caller.credential {
        Some(_) => access::check_rank(context, &call.caller, &account.record.address),
        None => Ok(()),
    }
}

/// After a break-in: end the password, sessions, tokens, app passwords, passkeys, recovery address, forwarding, automatic Bcc and script of an account, and hold its queued mail
#[derive(Deserialize, JsonSchema)]
pub struct AccountSecure {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// What was found, and how the owner gets in again.
#[derive(Serialize, JsonSchema)]
pub struct Secured {
    /// The link with which the owner chooses a new password.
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
        let found = openings::find(context, call, &account).await?.openings;
        record_use(context, call, &account, "secured the account after a break-in").await?;

        let change = call
            .change(format!("secure {} after a break-in", account.record.address))
            .touching(found.len() + 1);
        let plan = Secured {
            link: None,
            notes: Vec::new(),
            found: found.into_iter().map(Opening::without_suspension).collect(),
        };
        let work = secure(context.clone(), call.clone(), account);
        let Changed { receipt, answer } = change.make(context, work).await?;
        Ok(Changed {
            receipt,
            answer: Some(answer.unwrap_or(plan)),
        })
    }
}

/// Ends every way into an account. The account is suspended meanwhile, so the thief can add nothing, and a crash leaves it locked.
async fn secure(context: AdminContext, call: Call, before: FoundAccount) -> Result<Secured, Problem> {
    let (tenant, id, address) = (before.tenant, before.id, &before.record.address);
    let maker = invitation::maker(&context, &call).await?;
    let is_own_credential = is_made_by(&*current_snapshot(&context).await?, &call, &before);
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

    let mut notes = Vec::from_iter(close_connections(&context, id).await);

    let account = accounts::find(&context, address).await?;
    let openings::Found {
        openings: found,
        mut endings,
    } = openings::find(&context, &call, &account).await?;
    // Begin a new credential epoch, which invalidates the account's existing credentials, only after the search: the search must still
    // list those credentials.
    notes.extend(begin_epoch(&context, &before).await?);
    hold_submitted(&context, &call, id).await?;
    // Use the server-wide context, because the tokens of an operator are not in the view of a tenant.
    for credential in credentials(&*current_snapshot(&context).await?, &account) {
        credential.delete(&context.of_tenant(None)).await?;
    }
    endings.push(Command::SetPassword(SetPassword {
        tenant,
        account: id,
        password: None,
    }));
    for part in endings.chunks(MAX_BATCH) {
        commit(&context, Command::Batch(Batch(part.to_vec()))).await?;
    }

    notes.extend(openings::left_by_securing(&found, &argument(address)));
    let mut secured = Secured {
        link: None,
        notes,
        found: found.into_iter().map(Opening::without_suspension).collect(),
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
    secured.link = new_link(&context, &account, maker, is_own_credential)
        .await?
        .map(|it| it.link);
    secured.notes.push(format!(
        "it has no password until its owner uses the link, or until you set one (`account password {}`)",
        argument(address)
    ));
    Ok(secured)
}

/// Closes the account's connections, and waits until each node knows of the suspension. Returns a note if one has not confirmed that.
async fn close_connections(context: &AdminContext, account: AccountId) -> Option<String> {
    let is_meant = |other| other == account;
    let (_, nodes_behind) = tokio::join!(
        suspended::end_sessions(context, &is_meant),
        suspended::nodes_behind(context)
    );
    if nodes_behind.is_empty() {
        return None;
    }

    Some(format!(
        "not confirmed by {}: such a node closes the account's connections when it has caught up, or {} seconds after it was cut off (`cluster status`)",
        nodes_behind.join(", "),
        CUT_OFF_LIMIT.as_secs()
    ))
}

/// Whether the session or token of a caller derives from a login of the account.
fn is_made_by(snapshot: &DirectorySnapshot, call: &Call, account: &FoundAccount) -> bool {
    let credential = call
        .caller
        .credential
        .as_ref()
        .and_then(|id| snapshot.access.credentials.get(id));
    let first = credential.and_then(|credential| chain(snapshot, credential).last());
    first.is_some_and(|first| first.record.maker == Maker::Account(account.tenant, account.id))
}

/// Begins a new credential epoch, which ends all that the credentials of an account have opened or made, also those that others issue.
/// Returns a note if it cannot.
async fn begin_epoch(context: &AdminContext, account: &FoundAccount) -> Result<Option<String>, Problem> {
    if !provenance::can_be_recorded(context).await? {
        let note = "a node is not upgraded, so the account's public links, its access tokens, and the invitations and recovery addresses that it has made for others still work; end them by hand (`audit list`)";
        return Ok(Some(note.to_owned()));
    }

    let epoch = AccessEpoch {
        number: rand::random_range(1..u64::MAX),
        since: context.clock.timestamp(),
    };
    let save = Save::new(&ACCESS_EPOCHS, account.tenant, &account.id.to_string(), &epoch)?;
    commit(context, Command::Save(save)).await?;
    Ok(None)
}

async fn new_link(
    context: &AdminContext,
    account: &FoundAccount,
    mut maker: CredentialRef,
    is_own_credential: bool,
) -> Result<Option<InvitationLink>, Problem> {
    let Some(origin) = invitation::origin(context) else {
        return Ok(None);
    };

    // Administrators who secure their own account have just ended the session or token with which they have asked.
    let snapshot = current_snapshot(context).await?;
    if is_own_credential {
        maker = snapshot.credential_of(account.id, CredentialSource::External);
    }

    let set = profiles::edit(context, account).await?;
    Ok(Some(
        invitation::commit_invitation(context, set, maker, &origin, None).await?,
    ))
}
