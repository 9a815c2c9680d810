//! The access history of an account: its logins, and what administrators and their tokens have done with its mail or passwords.

pub(crate) mod app_passwords;

use std::{
    collections::HashSet,
    hash::{BuildHasher as _, Hash, RandomState},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::{Problem, Spec, Time};
use parking_lot::Mutex;
use runtime::{
    admin::{AdminContext, Arg, Call, Operation},
    node::Node,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::access::ACCESS_HISTORIES,
    propose::ProposeError,
    record::access::{AccessHistory, AccountAccess},
};
use supervision::boxed;

use crate::{
    Directory,
    accounts::{FoundAccount, find},
};

/// How long an entry of the history is shown after its last use.
const RETENTION: Duration = Duration::from_hours(90 * 24);
/// The most login entries in a history. Uses by administrators and tokens have a separate limit of the same size, so that neither
/// kind displaces the other.
const MAX_ENTRIES: usize = 100;
/// Identical logins or other accesses to an account within this many seconds are recorded only once. Some clients log in with every
/// request, and tokens make many requests at a time.
const DEDUPLICATION_PERIOD_SECONDS: u64 = 3600;
/// The size limit of the in-memory set of logins that were already written to an access history. A full set is cleared, so a repeated
/// login is then written again.
const MAX_REMEMBERED_LOGINS: usize = 100_000;
/// The most attempts to write an account's access history. An attempt fails only if another access was recorded concurrently.
const MAX_WRITE_ATTEMPTS: usize = MAX_ENTRIES;

/// Writes logins to the access history. Clones share the memory of which logins are already recorded.
#[derive(Clone)]
pub struct LoginRecorder {
    node: Node,
    hasher: RandomState,
    /// The current hour, counted from the Unix epoch (see [`DEDUPLICATION_PERIOD_SECONDS`]), and the hashes of the logins that were
    /// already recorded in that hour.
    recorded: Arc<Mutex<(u64, HashSet<u64>)>>,
}

impl LoginRecorder {
    /// Creates a recorder that writes to the store of `node`.
    #[must_use]
    pub fn new(node: Node) -> Self {
        Self {
            node,
            hasher: RandomState::new(),
            recorded: Arc::default(),
        }
    }

    /// Records a login in the background. The login does not depend on the write, because a full disk must not keep people from
    /// deleting mail.
    pub fn record(&self, tenant: TenantId, account: AccountId, what: String, peer: IpAddr) {
        let now = self.node.clock.latest();
        let peer = peer.to_canonical();
        if !self.remember_login_if_new((account, &what, peer), now) {
            return;
        }
        let node = self.node.clone();
        let access = new_access(None, what, Some(peer), now);
        #[expect(
            clippy::disallowed_methods,
            reason = "the entry must be written even if the session ends right after its login"
        )]
        tokio::spawn(boxed(async move {
            if let Err(error) = save_access(&node, tenant, account, access).await {
                tracing::warn!(target: "angarium::security", %account, %peer, why = %error, "cannot record a log-in in the access history");
            }
        }));
    }

    /// Remembers a login, and returns whether it is the first of its kind in the current hour (see [`DEDUPLICATION_PERIOD_SECONDS`]).
    fn remember_login_if_new(&self, used: impl Hash, now: Timestamp) -> bool {
        let period = now.as_secs() / DEDUPLICATION_PERIOD_SECONDS;
        let mut recorded = self.recorded.lock();
        if recorded.0 != period || recorded.1.len() >= MAX_REMEMBERED_LOGINS {
            *recorded = (period, HashSet::new());
        }
        recorded.1.insert(self.hasher.hash_one(used))
    }
}

/// Records in an account's history what the caller is about to do with the account. Nothing is recorded if the caller is the
/// account's owner, acting without a token. The account's own tokens are recorded, because an administrator may have created them.
///
/// # Errors
/// Fails if the history cannot be written. The caller must not use the account then.
pub async fn record_use(
    context: &AdminContext,
    call: &Call,
    account: &FoundAccount,
    what: &str,
) -> Result<(), Problem> {
    let is_token = match &call.caller.credential {
        Some(id) => {
            let directory = context.service::<Directory>()?.snapshot();
            let found = directory.access.credentials.get(id);
            found.is_none_or(|credential| credential.record.is_token())
        }
        None => false,
    };
    if call.is_dry_run || (call.caller.account == Some((account.tenant, account.id)) && !is_token) {
        return Ok(());
    }

    let by = Some(call.caller.name.clone());
    let access = new_access(by, what.to_owned(), None, context.clock.latest());
    save_access(&context.node, account.tenant, account.id, access).await
}

const fn new_access(by: Option<String>, what: String, peer: Option<IpAddr>, now: Timestamp) -> AccountAccess {
    AccountAccess {
        by,
        what,
        peer,
        first: now,
        last: now,
    }
}

async fn save_access(
    node: &Node,
    tenant: TenantId,
    account: AccountId,
    new: AccountAccess,
) -> Result<(), Problem> {
    let name = account.to_string();
    for _ in 0..MAX_WRITE_ATTEMPTS {
        let old = node.read_saved(ACCESS_HISTORIES, tenant, &name).await?;
        // An entry counts as recent only if it is close to now, whether in the past or in the future. An entry far in the future
        // was dated by a clock that was ahead, and must not keep later accesses from being recorded.
        let is_recent = |entry: &AccountAccess| {
            let distance = new.last.since(entry.last).max(entry.last.since(new.last));
            is_same_access(entry, &new) && distance.as_secs() < DEDUPLICATION_PERIOD_SECONDS
        };
        if old.iter().flat_map(|history| &history.0).any(is_recent) {
            return Ok(());
        }

        let history = add_to_history(
            old.clone().unwrap_or_default(),
            new.clone(),
            node.clock.earliest(),
        );
        let save = Save::new(&ACCESS_HISTORIES, tenant, &name, &history)?.replacing(old.as_ref())?;
        match node.propose(Command::Save(save)).await {
            Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            result => return Ok(result.map(drop)?),
        }
    }
    Err(Problem::unavailable("the access history cannot be written"))
}

fn is_same_access(a: &AccountAccess, b: &AccountAccess) -> bool {
    (&a.by, &a.what, a.peer) == (&b.by, &b.what, b.peer)
}

/// Returns the history with `new` at the front. Merges an identical older entry into `new`, and drops the entries that have expired
/// at `now` or exceed the limit.
fn add_to_history(
    AccessHistory(mut entries): AccessHistory,
    mut new: AccountAccess,
    now: Timestamp,
) -> AccessHistory {
    let mut of_its_kind = 1;
    entries.retain(|old| {
        if now.since(old.last) > RETENTION {
            return false;
        }
        if is_same_access(old, &new) {
            new.first = old.first;
            return false;
        }
        let is_same_kind = old.by.is_some() == new.by.is_some();
        of_its_kind += usize::from(is_same_kind);
        !is_same_kind || of_its_kind <= MAX_ENTRIES
    });
    entries.insert(0, new);
    AccessHistory(entries)
}

/// List who has used an account within 90 days: log-ins, administrators and their tokens
#[derive(Deserialize, JsonSchema)]
pub struct AccountHistory {
    /// Address of the account
    #[schemars(extend("format" = "account"))]
    address: Arg<EmailAddress>,
}

/// Uses of an account that differ only in their time.
#[derive(Serialize, JsonSchema)]
pub struct AccountAccessRow {
    /// The time of the last recorded use. The real last use can be up to an hour later.
    last: Time,
    first: Time,
    what: String,
    /// The IP address from which somebody logged in.
    peer: Option<String>,
    /// The administrator or token; null for a log-in.
    by: Option<String>,
}

impl Operation for AccountHistory {
    const SPEC: Spec = Spec::read("account history").administrators();
    type Answer = Vec<AccountAccessRow>;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<Self::Answer, Problem> {
        let FoundAccount { tenant, id, .. } = find(context, &self.address).await?;
        let name = id.to_string();
        let now = context.clock.earliest();
        let history = context.node.read_saved(ACCESS_HISTORIES, tenant, &name).await?;
        let entries = history.unwrap_or_default().0.into_iter();
        let row = |entry: AccountAccess| AccountAccessRow {
            last: entry.last.into(),
            first: entry.first.into(),
            what: entry.what,
            peer: entry.peer.map(|peer| peer.to_string()),
            by: entry.by,
        };
        Ok(entries
            .filter(|entry| now.since(entry.last) <= RETENTION)
            .map(row)
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(client: u8, day: u64) -> AccountAccess {
        let peer = IpAddr::from([192, 0, 2, client]);
        new_access(
            None,
            "IMAP".into(),
            Some(peer),
            Timestamp::from_secs(day * 86_400),
        )
    }

    fn with_login(history: AccessHistory, login: AccountAccess) -> AccessHistory {
        let now = login.last;
        add_to_history(history, login, now)
    }

    #[test]
    fn many_logins_do_not_hide_an_administrator() {
        let read = new_access(
            Some("root".into()),
            "read mail".into(),
            None,
            Timestamp::from_secs(0),
        );
        let history = (0..=255).fold(AccessHistory(vec![read.clone()]), |history, client| {
            with_login(history, login(client, 1))
        });
        assert_eq!(
            (history.0.len(), history.0.last()),
            (MAX_ENTRIES + 1, Some(&read))
        );
    }

    #[test]
    fn a_repetition_keeps_its_first_time_and_old_entries_go() {
        let uses = [login(1, 0), login(2, 1), login(1, 50), login(1, 100)];
        let history = uses.into_iter().fold(AccessHistory::default(), with_login);
        let expected = AccountAccess {
            first: Timestamp::from_secs(0),
            ..login(1, 100)
        };
        assert_eq!(history.0, [expected]);
    }
}
