//! Records when each app password was last used to log in. Some clients log in with every request, so the time is written at most
//! once an hour.

use message::{AccountId, TenantId, Timestamp};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::restriction::APP_PASSWORD_USES,
    propose::ProposeError,
    read::{self, ReadError},
    record::{
        credential::Fingerprint,
        restriction::{AppPasswordUses, RESTRICTIONS_FORMAT_LEVEL},
    },
    view::View,
};
use supervision::boxed;

use super::{LoginRecorder, MAX_WRITE_ATTEMPTS};

impl LoginRecorder {
    /// Records a login with the app password whose hash has this fingerprint. The login does not wait for the write.
    pub fn record_app_password(&self, tenant: TenantId, account: AccountId, password: Fingerprint) {
        let now = self.node.clock.latest();
        if !self.remember_login_if_new((account, password), now) {
            return;
        }

        let node = self.node.clone();
        #[expect(
            clippy::disallowed_methods,
            reason = "the time must be written even if the session ends right after its login"
        )]
        tokio::spawn(boxed(async move {
            if let Err(error) = save_last_use(&node, tenant, account, password, now).await {
                tracing::warn!(target: "angarium::security", %account, %error, "cannot record the last use of an app password");
            }
        }));
    }
}

/// Reads when each app password of an account last logged in. The times are only informative, so a damaged record counts as
/// missing. Does blocking I/O.
pub(crate) fn last_uses(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Option<AppPasswordUses>, ReadError> {
    match read::record(view, &APP_PASSWORD_USES.named(tenant, &account.to_string())) {
        Err(ReadError::Damaged(_)) => Ok(None),
        found => found,
    }
}

async fn save_last_use(
    node: &Node,
    tenant: TenantId,
    account: AccountId,
    password: Fingerprint,
    now: Timestamp,
) -> Result<(), Problem> {
    let whole = node.clone();
    let is_known_to_all: Result<bool, Problem> = node
        .try_read(move |_| whole.has_format_level(RESTRICTIONS_FORMAT_LEVEL))
        .await;
    if !is_known_to_all? {
        return Ok(());
    }

    for _ in 0..MAX_WRITE_ATTEMPTS {
        let read = node
            .try_read(move |store| prepare_last_use_write(&store.snapshot(), tenant, account, password, now));
        let Some(save) = read.await? else {
            return Ok(());
        };
        match node.propose(Command::Save(save)).await {
            Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            result => return Ok(result.map(drop)?),
        }
    }
    Err(Problem::unavailable("the record keeps changing"))
}

/// Builds the write that sets the last use of one app password, and drops the times of removed passwords. `None` if the account was
/// deleted. Does blocking I/O.
fn prepare_last_use_write(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    password: Fingerprint,
    now: Timestamp,
) -> Result<Option<Save>, Problem> {
    let Some(record) = read::directory::account(view, tenant, account)? else {
        return Ok(None);
    };
    let existing = Vec::from_iter(
        record
            .app_passwords
            .iter()
            .map(|password| Fingerprint::of(&password.hash)),
    );

    let before = last_uses(view, tenant, account)?;
    let mut after = before.clone().unwrap_or_default();
    after
        .0
        .retain(|(known, _)| *known != password && existing.contains(known));
    after.0.push((password, now));

    let name = account.to_string();
    let save = Save::new(&APP_PASSWORD_USES, tenant, &name, &after)?;
    let is_damaged = before.is_none() && view.get(&APP_PASSWORD_USES.named(tenant, &name))?.is_some();
    if is_damaged {
        return Ok(Some(save));
    }
    Ok(Some(save.replacing(before.as_ref())?))
}
