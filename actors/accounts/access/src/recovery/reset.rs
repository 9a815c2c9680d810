//! Asking for a reset link, and choosing a new password with it.

use std::net::IpAddr;

use directory::{
    Directory, credentials::provenance, history::record_use, new_password::chosen_by_owner, suspended,
};
use message::EmailAddress;
use operation_schema::Problem;
use runtime::admin::AdminContext;
use serde_json::Value;
use store::{
    command::{Command, SetPassword},
    record::directory::Password,
};
use tokio::sync::Semaphore;

use super::{
    call_of_link,
    mail::Mail,
    state::{LinkKind, RecoveryState, conflict},
};
use crate::{
    CredentialSecret,
    passkeys::{self, PasskeyLogin, RelyingParty},
    totp::{self, CodeResult},
};

/// The most reset links of one account that are valid at the same time.
const MAX_LIVE_LINKS: usize = 3;

/// Bounds the requests in progress. Their clients do not wait, so the number of connections is no bound.
static REQUESTS: Semaphore = Semaphore::const_new(256);

/// Mails a reset link for a normalised login name, if its account can have one.
///
/// The lookup and the mail happen in the background, so that neither the answer nor its time depends on the account. The log has the
/// result.
pub fn request(context: AdminContext, name: String, peer: IpAddr) {
    #[expect(
        clippy::disallowed_methods,
        reason = "the work outlives the request, whose time must not reveal whether the account exists"
    )]
    tokio::spawn(async move {
        match Box::pin(mail_link(&context, &name, peer)).await {
            Ok(()) => {
                tracing::info!(target: "angarium::security", %peer, account = name, "a reset link was queued");
            }
            Err(error) => {
                tracing::warn!(target: "angarium::security", %peer, account = name, %error, "no reset link was sent");
            }
        }
    });
}

async fn mail_link(context: &AdminContext, name: &str, peer: IpAddr) -> Result<(), Problem> {
    let Ok(_permit) = REQUESTS.try_acquire() else {
        return Err(Problem::unavailable("too many requests are in progress"));
    };
    let directory = context.service::<Directory>()?;
    directory.catch_up().await?;
    let snapshot = directory.snapshot();
    let Some(address) = snapshot.account(name).and_then(|id| snapshot.address(id)) else {
        return Err(Problem::not_found("there is no such account"));
    };

    let mut state = RecoveryState::read(context, address).await?;
    state.check_account().await?;
    let to = state.usable_address()?;
    let mut links = std::mem::take(&mut state.recovery.reset_links);
    links.retain(|link| state.is_live(link));
    if links.len() >= MAX_LIVE_LINKS {
        return Err(Problem::failed(format!(
            "{MAX_LIVE_LINKS} earlier links still work"
        )));
    }

    let lifetime = context.config().auth.reset_link_lifetime;
    let link = state.new_link(LinkKind::Reset, lifetime)?;
    let mail = Mail::reset_link(address, &link.url, lifetime, peer)
        .for_remote(&state, &to)
        .await?;
    links.push(link.stored);
    state.recovery.reset_links = links;
    state.commit_link(LinkKind::Reset, vec![mail]).await
}

/// The second factor that a client presents together with a reset link.
pub enum SecondProof<'p> {
    /// Enough for an account without an authenticator app and without passkeys.
    Nothing,
    /// A code of the authenticator app, or a recovery code.
    Code(&'p str),
    /// The browser's answer to [`passkeys::request_options`].
    Passkey(&'p Value, &'p RelyingParty),
}

/// How a reset has ended.
pub enum ResetResult {
    /// The account has the new password.
    Done,
    /// Why the second factor is not accepted. The link stays valid.
    Refused(&'static str),
}

/// A valid link that resets a password.
pub struct ResetLink {
    state: RecoveryState,
    code: CredentialSecret,
    has_passkeys: bool,
}

impl ResetLink {
    /// Checks a code without using it up. `None` if it is unknown, used or expired.
    ///
    /// # Errors
    /// Fails when the store cannot be read.
    pub async fn find(context: &AdminContext, code: CredentialSecret) -> Result<Option<Self>, Problem> {
        let Some(state) = RecoveryState::named_by(context, &code).await? else {
            return Ok(None);
        };
        let is_known = state
            .recovery
            .reset_links
            .iter()
            .any(|link| state.accepts(link, &code));
        if !is_known || state.usable_address().is_err() {
            return Ok(None);
        }

        let passkeys = passkeys::of_account(context, (state.account.tenant, state.account.id)).await?;
        Ok(Some(Self {
            state,
            code,
            has_passkeys: !passkeys.is_empty(),
        }))
    }

    /// The address of the account.
    #[must_use]
    pub const fn account(&self) -> &EmailAddress {
        &self.state.account.record.address
    }

    /// Whether the account has an authenticator app, so that a one-time code can serve as the second factor of the reset.
    #[must_use]
    pub fn has_totp(&self) -> bool {
        self.state.has_totp()
    }

    /// Whether the account has a passkey that can serve as the second factor of the reset.
    #[must_use]
    pub const fn has_passkeys(&self) -> bool {
        self.has_passkeys
    }

    /// Sets the password, ends all links, sessions and connections of the account, and tells both of its addresses.
    ///
    /// # Errors
    /// Fails when the password is too weak, which leaves the link valid; when the link has ended meanwhile; or when the store cannot be
    /// written.
    pub async fn reset(
        self,
        password: &str,
        proof: SecondProof<'_>,
        peer: IpAddr,
    ) -> Result<ResetResult, Problem> {
        // The password comes first, so that a weak one does not use up a recovery code.
        let context = self.state.context.clone();
        let password = chosen_by_owner(&context, self.state.account.id, password).await?;
        if let Some(reason) = self.refusal_of(proof).await? {
            return Ok(ResetResult::Refused(reason));
        }

        let call = call_of_link(&self.state, peer, "PUT /api/v1/session/reset");
        record_use(&context, &call, &self.state.account, "reset the password").await?;
        let change = call.change(format!("reset the password of {}", self.account()));
        change.make(&context, self.set_password(password, peer)).await?;
        Ok(ResetResult::Done)
    }

    async fn refusal_of(&self, proof: SecondProof<'_>) -> Result<Option<&'static str>, Problem> {
        if !self.has_totp() && !self.has_passkeys {
            return Ok(None);
        }

        let context = &self.state.context;
        let account = &self.state.account;
        Ok(match proof {
            // Without an authenticator app any code would pass.
            SecondProof::Code(code) if self.has_totp() => {
                match totp::verify(context, (account.tenant, account.id), code).await? {
                    CodeResult::Passed => None,
                    CodeResult::Required | CodeResult::Wrong => Some("the code is wrong or was used before"),
                }
            }
            SecondProof::Passkey(credential, party) => {
                match passkeys::log_in(&context.of_tenant(None), credential, party).await? {
                    PasskeyLogin::Passed(owner, _) if owner == account.id => None,
                    PasskeyLogin::Passed(..) => Some("the passkey belongs to another account"),
                    PasskeyLogin::Refused(reason) => Some(reason),
                }
            }
            SecondProof::Code(_) | SecondProof::Nothing => Some("the account's second factor is required"),
        })
    }

    async fn set_password(self, password: Password, peer: IpAddr) -> Result<(), Problem> {
        // Hashing has taken time, in which the link may have ended.
        let Some(Self { mut state, .. }) = Self::find(&self.state.context, self.code).await? else {
            return Err(Problem::unauthorized("the link was used or has expired"));
        };

        let notice = Mail::password_reset(&state.account.record.address, peer);
        let mut commands = notice.for_both_addresses(&state).await?;
        commands.push(Command::SetPassword(SetPassword {
            tenant: state.account.tenant,
            account: state.account.id,
            password: Some(password),
        }));
        state.recovery.reset_links.clear();
        state.recovery.pending = None;
        if !state.commit(commands).await? {
            return Err(conflict());
        }

        // Web sessions and connections end with their password, except on a node that has an earlier version.
        if !provenance::can_be_recorded(&state.context).await.unwrap_or(false) {
            suspended::end_connections(&state.context, state.account.id).await;
        }
        tracing::info!(target: "angarium::security", %peer, account = %state.account.record.address, "a password was reset with a link");
        Ok(())
    }
}
