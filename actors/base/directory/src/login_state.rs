//! The login state of an account (invitation, second factor, passkeys and last login), for `account list` and `account show`.

use std::sync::Arc;

use message::{AccountId, TenantId, Timestamp};
use operation_schema::{Role, Time};
use runtime::admin::{AdminContext, Caller};
use schemars::JsonSchema;
use serde::Serialize;
use store::{
    engine::StoreError,
    key::access::{ACCESS_HISTORIES, PASSKEYS, SECOND_FACTORS},
    read::outbound::saved,
    record::{directory::Account, people::Profile},
    view::View,
};

use crate::{
    Directory, DirectorySnapshot,
    credentials::{Ended, invitations::end_by_maker},
};

/// The caller who asks for the login state of accounts, and the time of the request.
pub(crate) struct LoginStateViewer {
    caller: Caller,
    /// The snapshot against which invitations are checked. `None` if the server is not running, in which case no invitation can be
    /// used anyway.
    directory: Option<Arc<DirectorySnapshot>>,
    now: Timestamp,
}

impl LoginStateViewer {
    pub(crate) fn new(context: &AdminContext, caller: &Caller) -> Self {
        Self {
            caller: caller.clone(),
            directory: context.service::<Directory>().ok().map(Directory::snapshot),
            now: context.clock.timestamp(),
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct LoginState {
    /// Whether the account's owner was invited, and has not chosen a password yet.
    invited: bool,
    /// When the link of an unused invitation ends, or has ended.
    invitation_expires: Option<Time>,
    /// Whether a login in a browser needs a code besides the password.
    second_factor: bool,
    passkeys: usize,
    /// The last login with any protocol, to within an hour. Null if none is recorded, and for callers with the shell's reader role.
    last_login: Option<Time>,
    /// Why an unused invitation no longer works, if the cause is a change to the administrator or token that created it.
    invitation_void: Option<String>,
}

impl LoginState {
    /// Reads the login state of an account from the store. Does blocking I/O.
    pub(crate) fn read(
        view: &View,
        viewer: &LoginStateViewer,
        (tenant, id): (TenantId, AccountId),
        account: &Account,
        profile: &Profile,
    ) -> Result<Self, StoreError> {
        let name = id.to_string();
        let passkeys = saved(view, &PASSKEYS, tenant, &name)?.unwrap_or_default();

        let history = saved(view, &ACCESS_HISTORIES, tenant, &name)?.unwrap_or_default();
        let logins = history.0.iter().filter(|entry| entry.by.is_none());
        let last_login = logins.map(|entry| entry.last).max();

        let ended = match (&profile.invitation, &viewer.directory) {
            (Some(invitation), Some(directory)) => {
                end_by_maker(view, directory, (tenant, id), invitation, viewer.now)?
            }
            _ => None,
        };

        Ok(Self {
            invited: profile.invitation.is_some() && account.password.is_none(),
            invitation_expires: profile
                .invitation
                .as_ref()
                .map(|invitation| Time(invitation.expires)),
            // A damaged second-factor record still counts as having a second factor, as it does at a login.
            second_factor: view.get(&SECOND_FACTORS.named(tenant, &name))?.is_some(),
            passkeys: passkeys.keys.len(),
            last_login: last_login.filter(|_| !is_shell_reader(&viewer.caller)).map(Time),
            invitation_void: ended
                .filter(|ended| *ended != Ended::NotLoaded)
                .map(|ended| ended.to_string()),
        })
    }
}

/// Whether the caller has the read-only role on the administration socket. Such a caller may list accounts, but may not run
/// `account history` or `account exposure`.
pub(crate) fn is_shell_reader(caller: &Caller) -> bool {
    caller.credential.is_none() && caller.role == Role::Reader
}
