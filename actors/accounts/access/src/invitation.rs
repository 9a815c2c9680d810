//! Invitations: a link with which a person chooses the password of an account, once.
//!
//! The code is in the fragment of the link, so that no proxy logs it, and a mail scanner that follows the link does not use it up.
//!
//! A link is worth as much as the password, so it works only while its maker could set that password: see [`end_by_maker`].

use std::time::Duration;

use directory::{
    accounts::{self, FoundAccount},
    commit,
    credentials::{
        CredentialRef, Ended,
        invitations::{end_by_maker, name_of_maker, needs_known_maker},
        provenance,
    },
    current_snapshot, discovery,
    new_password::chosen_by_owner,
    profiles::{self, FullName},
};
use message::{AccountId, EmailAddress, Timestamp};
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

use crate::{CredentialSecret, link, postdated::is_postdated};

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

        let maker = maker(context, call).await?;
        let at = context.clone();
        let work = async move {
            if is_new {
                accounts::add_with_domain(&at, address.clone(), None, Profile::default()).await?;
            }
            let mut set = profiles::edit(&at, &accounts::find(&at, &address).await?).await?;
            set.after.name = name.unwrap_or(set.after.name);
            commit_invitation(&at, set, maker, &origin, Some(lifetime)).await
        };
        call.change(what).with("is_new", is_new).make(context, work).await
    }
}

/// The origin (scheme, host and port) for invitation links. `None` if the server has no web listener.
#[must_use]
pub fn origin(context: &AdminContext) -> Option<String> {
    match discovery::web_host(&context.config()) {
        Some((host, 443)) => Some(format!("https://{host}")),
        Some((host, port)) => Some(format!("https://{host}:{port}")),
        None => link::origin(context),
    }
}

/// Returns the caller's credential, to be recorded as the creator of a link or of another means of access to an account.
///
/// # Errors
/// Fails when the caller's token or session has just ended.
pub async fn maker(context: &AdminContext, call: &Call) -> Result<CredentialRef, Problem> {
    let credential = current_snapshot(context)
        .await?
        .credential_of_caller(&call.caller);
    credential.ok_or_else(|| Problem::unauthorized("the token or session has ended"))
}

/// Commits the change of a profile with a new invitation, and records who has made it.
///
/// # Errors
/// Fails when the store cannot be written, or the link could not work before all nodes are upgraded.
pub async fn commit_invitation(
    context: &AdminContext,
    mut set: SetProfile,
    maker: CredentialRef,
    origin: &str,
    lifetime: Option<Duration>,
) -> Result<InvitationLink, Problem> {
    let link = invite(context, &mut set, origin, lifetime);
    let mut commands = Vec::new();

    if let Some(invitation) = &set.after.invitation {
        let name = name_of_maker(set.account, invitation);
        match provenance::record(context, set.tenant, &name, maker, Some(invitation.expires)).await? {
            Some(record) => commands.push(record),
            None if needs_known_maker(&*current_snapshot(context).await?, set.account) => {
                return Err(Problem::failed(
                    "an administrator who has a password can be invited when all nodes of the cluster are upgraded",
                ));
            }
            None => {}
        }
    }

    commands.push(profiles::command(set));
    commit(context, Command::Batch(Batch(commands))).await?;
    Ok(link)
}

/// Cancels the invitation link of an account that is about to get a role, unless it is recorded who created the link. Returns whether an
/// invitation was cancelled.
pub(crate) async fn end_if_maker_is_unknown(
    context: &AdminContext,
    address: &EmailAddress,
) -> Result<bool, Problem> {
    let account = accounts::find(context, address).await?;
    let mut set = profiles::edit(context, &account).await?;
    let Some(invitation) = set.after.invitation.take() else {
        return Ok(false);
    };

    let maker = provenance::read(context, account.tenant, &name_of_maker(account.id, &invitation)).await?;
    if maker.is_some() || invitation.expires <= context.clock.timestamp() {
        return Ok(false);
    }
    commit(context, profiles::command(set)).await?;
    Ok(true)
}

/// Whether whoever created an invitation link still has the right to set the password of the invited account.
///
/// # Errors
/// Fails when the store cannot be read, or the maker's tenant is not loaded.
async fn is_backed_by_maker(
    context: &AdminContext,
    account: &FoundAccount,
    invitation: &Invitation,
    now: Timestamp,
) -> Result<bool, Problem> {
    let snapshot = current_snapshot(context).await?;
    let owner = (account.tenant, account.id);
    let invitation = invitation.clone();
    let ended =
        context.try_read(move |store| end_by_maker(&store.snapshot(), &snapshot, owner, &invitation, now));

    match ended.await? {
        None => Ok(true),
        Some(Ended::NotLoaded) => Err(directory::still_loading()),
        Some(reason) => {
            tracing::warn!(target: "angarium::security", account = %account.record.address, %reason, "an invitation was refused because of its maker");
            Ok(false)
        }
    }
}

/// Puts a new invitation into a profile. The invitation works once the profile is committed. Unlike [`commit_invitation`], this does not
/// record who created the invitation.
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

/// Uses up an invitation, and returns the address of its account; `None` if it is unknown, used or expired, or if its
/// maker has lost the power over the account.
///
/// # Errors
/// Fails when the password is too weak, which leaves the invitation valid, or the store cannot be written.
pub async fn accept(
    context: &AdminContext,
    code: &CredentialSecret,
    password: &str,
) -> Result<Option<EmailAddress>, Problem> {
    // Another node may just have run `account secure` on the invitation's creator, or changed a role.
    if let Ok(directory) = context.service::<directory::Directory>() {
        directory.catch_up().await?;
    }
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
    let now = context.clock.timestamp();
    // Comparing `blake3::Hash` values takes constant time, so timing reveals nothing about the stored hash.
    let is_valid = |it: &Invitation| blake3::Hash::from(code.hash()) == it.hash && now < it.expires;
    let Some(invitation) = set.after.invitation.take().filter(is_valid) else {
        return Ok(None);
    };
    if is_postdated(invitation.expires - MAX_LIFETIME, &context.clock) {
        return Ok(None);
    }
    if !is_backed_by_maker(context, &found, &invitation, now).await? {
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
