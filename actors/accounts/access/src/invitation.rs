//! Invitations: a link with which a person chooses the password of an account, once.
//!
//! The code is in the fragment of the link, so that no proxy logs it, and a mail scanner that follows the link does not use it up.

use std::time::Duration;

use directory::{
    accounts::{self, FoundAccount},
    commit, current_snapshot, discovery,
    new_password::chosen_by_owner,
    profiles::{self, FullName},
};
use message::{AccountId, EmailAddress};
use operation_schema::{Problem, ProblemKind, Scope, Server, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    command::{Batch, Command, SetPassword, SetProfile},
    propose::ProposeError,
    record::people::{Invitation, Profile},
};

use crate::{CredentialSecret, link};

const USUAL_LIFETIME: Duration = Duration::from_hours(7 * 24);
const MAX_LIFETIME: Duration = Duration::from_hours(90 * 24);

/// Print a link with which a person chooses the password of an account; the account is added if it is new
#[derive(Deserialize, JsonSchema)]
pub struct AccountInvite {
    /// The address, such as alice@example.org
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The full name, such as "Alice Miller"
    name: Option<Arg<FullName>>,
    /// How long the link works (default: 7d)
    valid: Option<Arg<Duration>>,
}

/// A link that lets somebody choose a password.
#[derive(Serialize, JsonSchema)]
pub struct InvitationLink {
    /// Pass it on in a way that only this person reads.
    pub link: String,
    /// When it ends.
    pub expires: Time,
}

impl Operation for AccountInvite {
    const SPEC: Spec = Spec::permanent(
        "account invite",
        "another invitation or a new password ends the link",
    )
    .on(Server::Running);
    type Answer = Changed<InvitationLink>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        directory::require_format_level(context).await?;
        let (address, name) = (self.address.0, self.name.map(|name| name.0.0));
        let lifetime = self.valid.map_or(USUAL_LIFETIME, |valid| valid.0);
        if lifetime.is_zero() || lifetime > MAX_LIFETIME {
            return Err(Problem::usage("an invitation works for at most 90 days").in_field("valid"));
        }
        let origin =
            origin(context).ok_or_else(|| Problem::failed("there is no listener with protocol = \"web\""))?;

        let (is_new, what) = match accounts::find(context, &address).await {
            Ok(account) => {
                profiles::check_own_password(context, &account).await?;
                directory::history::record_use(context, call, &account, "made a link that sets the password")
                    .await?;
                (false, format!("invite {address} to choose a password"))
            }
            Err(why)
                if matches!(why.kind, ProblemKind::NotFound)
                    && call.caller.scopes.has(Scope::AccountsWrite) =>
            {
                (
                    true,
                    accounts::check_new(context, &address, "account").await? + ", with an invitation",
                )
            }
            Err(why) => return Err(why),
        };

        let at = context.clone();
        let work = async move {
            if is_new {
                accounts::add_with_domain(&at, address.clone(), None, Profile::default()).await?;
            }
            let mut set = profiles::edit(&at, &accounts::find(&at, &address).await?).await?;
            set.after.name = name.unwrap_or(set.after.name);
            let link = invite(&at, &mut set, &origin, Some(lifetime));
            commit(&at, profiles::command(set)).await?;
            Ok(link)
        };
        call.change(what).make(context, work).await
    }
}

/// Where the people who are invited find this server, if it has a web listener.
#[must_use]
pub fn origin(context: &AdminContext) -> Option<String> {
    match discovery::web_host(&context.config()) {
        Some((host, 443)) => Some(format!("https://{host}")),
        Some((host, port)) => Some(format!("https://{host}:{port}")),
        None => link::origin(context),
    }
}

/// Puts a new invitation into a profile. It works when that is committed.
pub fn invite(
    context: &AdminContext,
    set: &mut SetProfile,
    origin: &str,
    lifetime: Option<Duration>,
) -> InvitationLink {
    let code = CredentialSecret::generate(&format!("{}-", set.account));
    let expires = context.clock.timestamp() + lifetime.unwrap_or(USUAL_LIFETIME);
    set.after.invitation = Some(Invitation {
        hash: code.hash(),
        expires,
    });

    InvitationLink {
        link: format!("{origin}/account#invitation={}", code.0),
        expires: expires.into(),
    }
}

/// Uses up an invitation, and returns the address of its account; `None` if it is unknown, used or expired.
///
/// # Errors
/// When the password is too weak, which leaves the invitation valid, or the store cannot be written.
pub async fn accept(
    context: &AdminContext,
    code: &CredentialSecret,
    password: &str,
) -> Result<Option<EmailAddress>, Problem> {
    let snapshot = current_snapshot(context).await?;
    let named = code
        .0
        .split_once('-')
        .and_then(|(id, _)| id.parse::<AccountId>().ok());
    let Some(address) = named
        .filter(|id| !snapshot.is_suspended(*id))
        .and_then(|id| snapshot.address(id))
    else {
        return Ok(None);
    };

    let found = accounts::find(context, address).await?;
    let mut set = profiles::edit(context, &found).await?;
    // The comparison takes constant time.
    let is_valid =
        |it: Invitation| blake3::Hash::from(code.hash()) == it.hash && context.clock.timestamp() < it.expires;
    if !set.after.invitation.take().is_some_and(is_valid) {
        return Ok(None);
    }
    profiles::check_own_password(context, &found).await?;

    let FoundAccount {
        tenant,
        id: account,
        record,
        ..
    } = found;
    let password = Some(chosen_by_owner(context, account, password).await?);
    let both = vec![
        profiles::command(set),
        Command::SetPassword(SetPassword {
            tenant,
            account,
            password,
        }),
    ];
    match commit(context, Command::Batch(Batch(both))).await {
        Ok(_) => {
            tracing::info!(target: "angarium::security", account = %record.address, "a password was chosen with an invitation");
            Ok(Some(record.address))
        }
        Err(ProposeError::Rejected(Rejected::Stale(_))) => Ok(None),
        Err(why) => Err(why.into()),
    }
}
