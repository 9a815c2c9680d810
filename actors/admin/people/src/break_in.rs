//! After a break-in: all ways in which somebody who had the password keeps using an account, and their end.

use access::invitation::{self, InvitationLink};
use directory::{
    accounts::{self, FoundAccount},
    argument, commit, current_snapshot,
    history::record_use,
    profiles, suspended,
};
use message::EmailAddress;
use operation_schema::{Problem, Server, Spec};
use queue::admin::changes::hold_submitted;
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::command::{Batch, Command, MAX_BATCH, ResumeAccount, SetPassword, SuspendAccount};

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

/// The REST API checks the rank only for changes, and this shows the tokens of an administrator.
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
    let openings::Found {
        openings: found,
        mut endings,
    } = openings::find(&context, &call, &account).await?;
    hold_submitted(&context, &call, id).await?;
    // The tokens of an operator are not in the view of a tenant.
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

    let mut secured = Secured {
        link: None,
        notes: Vec::new(),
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
    secured.link = new_link(&context, &account).await?.map(|it| it.link);
    secured.notes.push(format!(
        "it has no password until its owner uses the link, or until you set one (`account password {}`)",
        argument(address)
    ));
    Ok(secured)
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
