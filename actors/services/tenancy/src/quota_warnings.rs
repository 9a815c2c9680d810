//! Tells users by mail when their account has used 80 and 95 % of its quota.

use directory::{Directory, DirectorySnapshot, Resolution, commit, profiles};
use message::{AccountId, TenantId};
use operation_schema::{Problem, text::size};
use runtime::admin::AdminContext;
use store::{
    command::{Batch, Command, SetProfile},
    read::directory::account_state,
    record::{spool::Route, state::AccountState},
    store::Store,
};

use crate::notices::{HYSTERESIS, THRESHOLDS, write_mail};

/// The most accounts whose warning level changes in one round. The next round handles the rest.
const MAX_CHANGES: usize = 200;

/// How full an account is, measured by the quota limit that it is closest to.
struct Fullness {
    percent: u64,
    /// The usage in words, such as "4.1 GB of 5 GB".
    amount: String,
}

impl Fullness {
    fn of(state: &AccountState) -> Option<Self> {
        let of_limit = |used: u64, limit: u64, amount| Self {
            percent: used.saturating_mul(100) / limit.max(1),
            amount,
        };
        let (octets, messages) = (state.usage.octets, state.usage.messages);
        let by_size = state
            .limits
            .octets
            .map(|limit| of_limit(octets, limit, format!("{} of {}", size(octets), size(limit))));
        let by_count = state
            .limits
            .messages
            .map(|limit| of_limit(messages, limit, format!("{messages} of {limit} messages")));
        by_size.into_iter().chain(by_count).max_by_key(|it| it.percent)
    }
}

/// Sends the warnings that are due. The mail and the record that it was sent are one batch.
pub(crate) async fn send_due(context: &AdminContext, directory: &Directory) -> Result<(), Problem> {
    if !context.config().imap.quota_warnings || !directory::has_format_level(context).await? {
        return Ok(());
    }
    let snapshot = directory.snapshot();
    let changes = context.read(move |store| changes(store, &snapshot));

    for (set, warning) in changes.await? {
        let (tenant, account) = (set.tenant, set.account);
        let mut commands = vec![profiles::command(set)];
        if let (Some(fullness), Some(address)) = (warning, directory.snapshot().address(account)) {
            let to = Resolution::Local(tenant, vec![(address.clone(), Route::Local(account))]);
            commands.extend(write_mail(context, to, text(&fullness).as_bytes(), "/tenancy").await?);
        }
        // One account must not keep the others from being warned.
        if let Err(why) = commit(context, Command::Batch(Batch(commands))).await {
            tracing::warn!(target: "angarium::directory", %account, %why, "cannot send a warning about a quota");
        }
    }
    Ok(())
}

/// The profile changes for the accounts whose quota warning level has changed, each with the account's usage if a warning is due. Blocks.
fn changes(
    store: &Store,
    snapshot: &DirectorySnapshot,
) -> Result<Vec<(SetProfile, Option<Fullness>)>, Problem> {
    let of_tenant = |tenant: &TenantId| {
        snapshot
            .accounts_of(*tenant)
            .map(|account| (*tenant, account))
            .collect::<Vec<(TenantId, AccountId)>>()
    };
    let mut found = Vec::new();

    let view = store.snapshot();
    let available = snapshot
        .tenants()
        .keys()
        .filter(|tenant| store.is_available(**tenant));
    for (tenant, account) in available.flat_map(of_tenant) {
        let Some(profile) = snapshot.profile(account) else {
            continue;
        };
        if snapshot.is_suspended(account) || (!snapshot.is_limited(account) && profile.quota_warning == 0) {
            continue;
        }

        let fullness = account_state(&view, tenant, account)?
            .as_ref()
            .and_then(Fullness::of);
        let last = u64::from(profile.quota_warning);
        let next = next_level(last, fullness.as_ref().map_or(0, |it| it.percent));
        if next != last {
            let mut set = SetProfile {
                tenant,
                account,
                before: profile.clone(),
                after: profile.clone(),
            };
            set.after.quota_warning = u8::try_from(next).unwrap_or(u8::MAX);
            found.push((set, fullness.filter(|_| next > last)));
        }
        if found.len() == MAX_CHANGES {
            break;
        }
    }
    Ok(found)
}

/// The highest threshold that the owner has been warned about, after this round.
fn next_level(last: u64, percent: u64) -> u64 {
    let reached = |percent: u64| {
        THRESHOLDS
            .into_iter()
            .filter(|it| *it <= percent)
            .max()
            .unwrap_or(0)
    };
    reached(percent).max(reached(last.min(percent.saturating_add(HYSTERESIS))))
}

fn text(Fullness { percent, amount }: &Fullness) -> String {
    format!(
        "Subject: Your mailbox is {percent} % full\r\n\r\n\
         Your account has used {amount}. When it is full, new mail does not arrive.\r\n\
         Delete mail that you do not need and empty the trash, or ask your administrator for more room.\r\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_threshold_is_told_once_until_usage_has_fallen_well_below_it() {
        let (mut last, mut told) = (0, Vec::new());
        for percent in [79, 80, 79, 81, 96, 90, 100, 60, 82] {
            let next = next_level(last, percent);
            told.extend((next > last).then_some(percent));
            last = next;
        }
        assert_eq!(told, [80, 96, 82]);
    }
}
