//! Setting, confirming, showing and removing the recovery address of an account.

use std::{net::IpAddr, time::Duration};

use directory::{credentials::provenance, current_snapshot, history::record_use};
use message::EmailAddress;
use operation_schema::{Problem, Server, Spec, Time};
use runtime::admin::{AdminContext, Arg, Call, Changed, Notes, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::record::recovery::{PendingAddress, RecoveryAddress};

use super::{
    call_of_link,
    mail::Mail,
    setter::name_of_setter,
    state::{LinkKind, RecoveryState, conflict},
};
use crate::{CredentialSecret, invitation, is_valid};

pub(super) const CONFIRMATION_LIFETIME: Duration = Duration::from_hours(24);

/// Mail a link to an address at another provider; once it is confirmed, a forgotten password can be reset from there
#[derive(Deserialize, JsonSchema)]
pub struct RecoverySet {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
    /// The owner's address at another provider
    recovery_address: Arg<EmailAddress>,
}

impl Operation for RecoverySet {
    const SPEC: Spec = Spec::permanent("account recovery set", "the link is mailed").on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        // A stolen session of an administrator must not be enough to keep that account.
        let account = directory::accounts::find(context, &self.address).await?;
        if call.caller.account == Some((account.tenant, account.id)) {
            return Err(Problem::not_allowed(
                "set your own recovery address in your settings, which ask for your password",
            ));
        }
        propose(context, call, &self.address, self.recovery_address.0).await
    }
}

/// Mails a confirmation link to `to`. The caller has proved the account's password, or may set it.
///
/// # Errors
/// Fails when the account cannot have this address, a limit is reached, or the store cannot be written.
pub async fn propose(
    context: &AdminContext,
    call: &Call,
    account: &EmailAddress,
    to: EmailAddress,
) -> Result<Changed, Problem> {
    directory::require_level(context, directory::SELF_SERVICE_FORMAT_LEVEL).await?;
    let mut state = RecoveryState::read(context, account).await?;

    // The recovery address will be bound to the account's password and role as they were just read. So check again that the caller's
    // token or session is still valid.
    if let Some(credential) = &call.caller.credential {
        if !is_valid(
            &*current_snapshot(context).await?,
            credential,
            context.clock.timestamp(),
        ) {
            return Err(Problem::unauthorized("the session has ended; log in again"));
        }
        crate::check_rank(context, &call.caller, account)?;
    }
    state.check_account().await?;
    let to = RecoveryAddress {
        address: to,
        role: state.role(),
        set_by: call.caller.account.map(|(_, account)| account),
    };
    state
        .check_new_address(&to)
        .map_err(|error| error.in_field("recovery_address"))?;
    let setter = invitation::maker(context, call).await?;
    let name = name_of_setter(state.account.id, &to);
    let setter = provenance::record(context, state.account.tenant, &name, setter, None).await?;

    let link = state.new_link(LinkKind::Confirmation, CONFIRMATION_LIFETIME)?;
    let confirmation = Mail::confirmation_link(account, &link.url, CONFIRMATION_LIFETIME);
    let notice = Mail::address_proposed(account, &to.address);
    let change = call.change(format!(
        "ask {} to be the recovery address of {account}",
        to.address
    ));
    record_use(context, call, &state.account, "set a recovery address").await?;

    let work = async move {
        let mut commands = vec![
            confirmation.for_remote(&state, &to.address).await?,
            notice.for_account(&state).await?,
        ];
        commands.extend(setter);
        let note = format!(
            "a link is queued for {}; the address counts once it is confirmed",
            to.address
        );

        state.recovery.pending = Some(PendingAddress {
            to,
            link: link.stored,
        });
        state.recovery.reset_links.clear();
        state.commit_link(LinkKind::Confirmation, commands).await?;
        Ok(Notes::from(vec![note]))
    };
    change.make(context, work).await
}

/// A valid link that confirms an address.
pub struct Confirmation {
    state: RecoveryState,
    to: RecoveryAddress,
}

impl Confirmation {
    /// Checks a code without using it up. `None` if it is unknown, used or expired.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub async fn find(context: &AdminContext, code: &CredentialSecret) -> Result<Option<Self>, Problem> {
        let Some(mut state) = RecoveryState::named_by(context, code).await? else {
            return Ok(None);
        };
        let Some(pending) = state.recovery.pending.take() else {
            return Ok(None);
        };
        if !state.accepts(&pending.link, code) || state.check_address(&pending.to).is_err() {
            return Ok(None);
        }
        Ok(Some(Self {
            state,
            to: pending.to,
        }))
    }

    /// The address of the account.
    #[must_use]
    pub const fn account(&self) -> &EmailAddress {
        &self.state.account.record.address
    }

    /// The address that the link was mailed to.
    #[must_use]
    pub const fn recovery_address(&self) -> &EmailAddress {
        &self.to.address
    }

    /// Uses up the link, and tells the account and its earlier recovery address.
    ///
    /// # Errors
    /// Fails when the account has changed meanwhile, or the store cannot be written.
    pub async fn confirm(self, peer: IpAddr) -> Result<(), Problem> {
        let what = format!(
            "confirm {} as the recovery address of {}",
            self.to.address,
            self.account()
        );
        let notice = Mail::address_confirmed(self.account(), &self.to.address);
        let Self { mut state, to } = self;
        let context = state.context.clone();
        let call = call_of_link(&state, peer, "PUT /api/v1/session/recovery-confirmation");

        let work = async move {
            let mails = notice.for_both_addresses(&state).await?;
            state.recovery.confirmed = Some(to);
            state.recovery.reset_links.clear();
            if !state.commit(mails).await? {
                return Err(conflict());
            }
            Ok(())
        };
        call.change(what).make(&context, work).await?;
        Ok(())
    }
}

/// Show the recovery address of an account, and whether its owner can reset the password
#[derive(Deserialize, JsonSchema)]
pub struct RecoveryShow {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// How the owner of an account gets a new password.
#[derive(Serialize, JsonSchema)]
pub struct RecoveryDetails {
    /// The confirmed address.
    recovery_address: Option<String>,
    /// An address that waits for its confirmation.
    pending: Option<String>,
    /// When the link that confirms it ends.
    pending_until: Option<Time>,
    /// Whether the server and the kind of account allow a recovery address.
    allowed: bool,
    /// Whether reset links are mailed to the confirmed address.
    can_reset: bool,
    /// Why they are not.
    obstacle: Option<String>,
}

impl Operation for RecoveryShow {
    const SPEC: Spec = Spec::read("account recovery show").administrators();
    type Answer = RecoveryDetails;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<RecoveryDetails, Problem> {
        let state = RecoveryState::read(context, &self.address).await?;
        let of_account = state.check_account().await;
        let allowed = of_account.is_ok();
        let obstacle = of_account.and_then(|()| state.usable_address()).err();

        let pending = state.recovery.pending.as_ref();
        let pending = pending
            .filter(|pending| state.is_live(&pending.link) && state.check_address(&pending.to).is_ok());
        Ok(RecoveryDetails {
            recovery_address: state
                .recovery
                .confirmed
                .as_ref()
                .map(|to| to.address.shown().to_string()),
            pending: pending.map(|pending| pending.to.address.shown().to_string()),
            pending_until: pending.map(|pending| pending.link.expires.into()),
            allowed,
            can_reset: obstacle.is_none(),
            obstacle: obstacle.map(|error| error.message),
        })
    }
}

/// Remove the recovery address of an account, also one that is not confirmed, and end its links
#[derive(Deserialize, JsonSchema)]
pub struct RecoveryRemove {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

impl Operation for RecoveryRemove {
    const SPEC: Spec = Spec::permanent("account recovery remove", "the address has to be confirmed again")
        .on(Server::Running);
    type Answer = Changed;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Changed, Problem> {
        let mut state = RecoveryState::read(context, &self.address).await?;
        let address = state.account.record.address.clone();
        if state.recovery.confirmed.is_none() && state.recovery.pending.is_none() {
            return Err(Problem::not_found(format!("{address} has no recovery address")));
        }
        record_use(context, call, &state.account, "removed the recovery address").await?;

        let change = call.change(format!("remove the recovery address of {address}"));
        let work = async move {
            let mut mails = Vec::new();
            if state.recovery.confirmed.is_some() {
                mails = Mail::address_removed(&address).for_both_addresses(&state).await?;
            }

            state.recovery.confirmed = None;
            state.recovery.pending = None;
            state.recovery.reset_links.clear();
            if !state.commit(mails).await? {
                return Err(conflict());
            }
            Ok(Notes::default())
        };
        change.make(context, work).await
    }
}
