//! Refuses mail during the session if the store would refuse it later: mail for recipients over their quota, and mail from
//! tenants that may not send.

use std::time::Duration;

use directory::Routes;
use message::{
    id::{AccountId, TenantId},
    time::Timestamp,
};
use smtp::{SmtpReply, reply::table};
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::tenant::{ONLY, STORAGE_FULL},
    read::{self, ReadError, directory as accounts, outbound::saved},
    record::{
        script::RuleAction,
        spool::Route,
        state::Usage,
        tenant::{Resource, StorageFull},
    },
    store::Store,
    view::View,
};
use telemetry::SMTP_RECIPIENTS_FULL;
use tokio::time::timeout;

use super::SmtpSession;

/// The most accounts behind one alias whose quotas are checked. For a larger alias only the tenant is checked, since some account
/// will have room.
const MAX_CHECKED_ACCOUNTS: usize = 16;

/// Timeout for reading a quota. After a timeout the mail is let through, and the store enforces the quota.
const QUOTA_READ_TIMEOUT: Duration = Duration::from_secs(5);

/// How long mail for a full tenant is deferred. After this time it is refused permanently, so that its senders get a bounce.
const FULL_TENANT_GRACE: Duration = Duration::from_secs(3 * 24 * 60 * 60);

/// Whether a message fits into the storage quotas of its tenant and recipients.
enum QuotaState {
    /// The message fits. The value is the number of bytes that the tenant has left, if it has a limit.
    Enough(Option<u64>),
    AccountsFull,
    /// The tenant's storage has been full since this time.
    TenantFull(Timestamp),
    /// The tenant's storage is full, and the store has no record yet of when it became full.
    TenantNewlyFull(StorageFull),
}

impl SmtpSession {
    /// Refuses a recipient if none of the accounts behind its address has room for the message.
    pub(super) async fn check_quota(&mut self, tenant: TenantId, routes: &Routes) -> Result<(), SmtpReply> {
        // Do not refuse a logged-in mail client, which would give up the whole message if one recipient were refused. The copy for
        // the full mailbox waits in the queue instead. `sendmail` is refused, because it keeps the refused mail in its own queue on
        // disk.
        if self.login().is_some() && self.parts.local_user.is_none() {
            return Ok(());
        }

        let accounts = routes.iter().map(|(_, route)| match route {
            Route::Local(account) => Some(*account),
            _ => None,
        });
        let Some(accounts) = accounts.collect::<Option<Vec<AccountId>>>() else {
            return Ok(());
        };

        // Most accounts have no quota, so skip the store read if any of these accounts is unlimited.
        let directory = self.directory();
        if !accounts.iter().all(|account| directory.is_limited(*account)) {
            return Ok(());
        }

        let declared = self.mail().and_then(|mail| mail.declared_size);
        self.state.quota_left = self
            .check_space(tenant, accounts, declared.unwrap_or_default().max(1))
            .await?;
        Ok(())
    }

    /// Refuses a complete message from another server if it exceeds its tenant's quota. The check at RCPT is not enough, because
    /// the client need not declare the size.
    pub(super) async fn check_size_against_quota(&self, octets: u64) -> Result<(), SmtpReply> {
        if self.login().is_none() && self.state.quota_left.is_some_and(|left| octets > left) {
            self.check_space(self.tenant(), Vec::new(), octets).await?;
        }
        Ok(())
    }

    /// Refuses a message of this size if the tenant or all `accounts` are full. Otherwise returns the bytes that the tenant has
    /// left, if it has a limit.
    async fn check_space(
        &self,
        tenant: TenantId,
        accounts: Vec<AccountId>,
        octets: u64,
    ) -> Result<Option<u64>, SmtpReply> {
        let node = &self.parts.node;
        let now = node.clock.latest();
        let found = self.read_with_timeout(move |view| {
            read_quota_state(view, tenant, &accounts, Usage::of_message(octets), now)
        });

        let reply = match found.await.unwrap_or(QuotaState::Enough(None)) {
            QuotaState::Enough(left) => return Ok(left),
            QuotaState::TenantFull(since) if node.clock.earliest().since(since) >= FULL_TENANT_GRACE => {
                SmtpReply::new("552 5.2.2", "Mailbox has been full for three days")
            }
            QuotaState::AccountsFull | QuotaState::TenantFull(_) => table::MAILBOX_FULL,
            QuotaState::TenantNewlyFull(full) => {
                // Record since when the tenant is full. A failure is ignored, because the next refusal tries to record it again.
                if let Ok(save) = Save::new(&STORAGE_FULL, tenant, ONLY, &full) {
                    drop(node.propose(Command::Save(save)).await);
                }
                table::MAILBOX_FULL
            }
        };

        SMTP_RECIPIENTS_FULL.count(1);
        Err(reply)
    }

    /// Refuses a sender whose tenant may not send, or has reached its daily limit of messages.
    pub(super) async fn check_tenant_may_send(&self) -> Result<(), SmtpReply> {
        let parts = &self.parts;
        let Some(tenant) = self.state.tenant else {
            return Ok(());
        };
        let directory = self.directory();
        let now = parts.node.clock.timestamp();
        let Some(plan) = directory.plan(tenant) else {
            return Ok(());
        };

        let today = match plan.limit(Resource::Sent) {
            Some(_) => {
                self.read_with_timeout(move |view| Ok(read::tenant::day(view, tenant, now)?))
                    .await
            }
            None => None,
        };
        let checked = plan.check_sending(&today.flatten().unwrap_or_default(), now);
        checked.map_err(|error| sending_refusal(&error).unwrap_or(table::LOCAL_ERROR))
    }

    async fn read_with_timeout<T: Send + 'static>(
        &self,
        read: impl FnOnce(&View) -> Result<T, ReadError> + Send + 'static,
    ) -> Option<T> {
        let read = self.parts.node.read(|store: &Store| read(&store.snapshot()));
        let found = timeout(QUOTA_READ_TIMEOUT, read).await.ok()?.ok()?;
        if let Err(error) = &found {
            tracing::debug!(target: "angarium::smtp", connection = %self.connection.id, why = %error, "a quota cannot be read");
        }
        found.ok()
    }
}

/// The reply for a tenant that is inactive or has reached its daily sending limit. `None` for any other rejection by the store.
pub(super) fn sending_refusal(error: &Rejected) -> Option<SmtpReply> {
    let codes = match error {
        Rejected::DailyLimit { .. } => "450 4.7.1",
        Rejected::TenantInactive(_) => "550 5.7.1",
        _ => return None,
    };
    Some(SmtpReply::new(codes, &format!("Not sent, {error}")))
}

/// Whether the additional usage `more` fits into the tenant's quota, and into the quota of at least one of the accounts in
/// `checked`. Blocks on store reads.
fn read_quota_state(
    view: &View,
    tenant: TenantId,
    checked: &[AccountId],
    more: Usage,
    now: Timestamp,
) -> Result<QuotaState, ReadError> {
    let state = accounts::tenant_state(view, tenant)?.unwrap_or_default();
    let usage = state.usage;
    let limits = state.limits;
    if !limits.allow(usage.plus(more)) {
        return Ok(match saved(view, &STORAGE_FULL, tenant, ONLY)? {
            Some(full) if (full.usage, full.limits) == (usage, limits) => QuotaState::TenantFull(full.since),
            _ => QuotaState::TenantNewlyFull(StorageFull {
                since: now,
                usage,
                limits,
            }),
        });
    }

    let enough = QuotaState::Enough(limits.octets.map(|most| most.saturating_sub(usage.octets)));
    if checked.is_empty() || checked.len() > MAX_CHECKED_ACCOUNTS {
        return Ok(enough);
    }
    for account in checked {
        let state = accounts::account_state(view, tenant, *account)?;
        if state.is_none_or(|state| state.limits.allow(state.usage.plus(more)))
            || forwards_without_copy(view, tenant, *account)?
        {
            return Ok(enough);
        }
    }
    Ok(QuotaState::AccountsFull)
}

/// Whether an account forwards its mail without storing a copy, so that its quota does not matter. Blocks on store reads.
fn forwards_without_copy(view: &View, tenant: TenantId, account: AccountId) -> Result<bool, ReadError> {
    let rules = read::script::mail_rules(view, tenant, account)?.rules;
    Ok(rules
        .iter()
        .any(|rule| matches!(rule.action, RuleAction::Forward { keep: false, .. })))
}
