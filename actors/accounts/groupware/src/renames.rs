//! Gives a renamed account its present address in its own meetings. Clients know their user by the address, and would take these
//! meetings for somebody else's. No mail is sent: the others get the address with the next message about each meeting.
//!
//! Supervised by `/` (permanent); in a cluster it runs on the leader. Nothing is lost when it dies: a former address is marked as
//! replaced only after the last of the account's meetings, and the actor looks for unmarked ones when it starts.
//!
//! An account that is undeleted under another address has no such mark. Its meetings get the address when the actor sees the change,
//! or else each with its own next change.

use std::{collections::BTreeSet, time::Duration};

use calendar::Component;
use message::{AccountId, TenantId, mailbox::Uid};
use runtime::admin::AdminContext;
use store::{
    apply::Change,
    command::{Command, Save},
    feed::{Changes, Feed},
    key::meetings::FORMER_ADDRESSES,
    read::{directory::tenants, outbound::saved_after},
    record::meetings::FormerAddress,
};
use supervision::{Actor, ActorError, Context, HeldTasks};
use tokio::time::{sleep, timeout};

use crate::{
    Collection, CollectionKind, Groupware, GroupwareError, Reader, Result, TOP, User, retry,
    scheduling::{Meeting, calendar_account},
};

/// How long to wait for the directory to learn of a changed address. It also gathers the changes of an import of accounts.
const AFTER_CHANGE: Duration = Duration::from_millis(500);
/// The pause after a failure, such as a full quota.
const AFTER_FAILURE: Duration = Duration::from_secs(60);
/// How long to wait after the actor has missed change notifications from the store, which happens only on a busy server.
const AFTER_LAG: Duration = Duration::from_secs(10);
/// How often all tenants are searched without a cause, in case the directory was slower than [`AFTER_CHANGE`].
const INTERVAL: Duration = Duration::from_hours(1);
/// Events that ended more than this many seconds ago keep the former address of a renamed account.
const PAST: i64 = 24 * 60 * 60;

/// The actor that updates the meetings of renamed accounts. Its only message is a text, with which the actor crashes.
#[non_exhaustive]
pub struct RenamedMeetings;

impl Actor for RenamedMeetings {
    const CLASS: &'static str = "renamed_meetings";
    type Msg = String;
    type Args = AdminContext;
    type State = HeldTasks;

    async fn pre_start(ctx: &Context<String>, context: AdminContext) -> Result<HeldTasks, ActorError> {
        let changes = context.store.changes();
        let mut task = ctx.tasks();
        task.spawn("follow", run(context, changes));
        Ok(task.hold())
    }

    async fn handle(_: &Context<String>, panic: String, _: &mut HeldTasks) -> Result<(), ActorError> {
        Err(ActorError::because(panic))
    }
}

/// The tenants to search for the former addresses of renamed accounts.
enum Search {
    AllTenants,
    Tenants(BTreeSet<TenantId>),
}

/// Runs until the store is closed.
async fn run(context: AdminContext, mut changes: Changes) {
    if let Ok(groupware) = context.service::<Groupware>() {
        drop(groupware.directory.wait_for(None, Duration::MAX).await);
    }

    let mut search = Search::AllTenants;
    let mut accounts = BTreeSet::new();
    let mut has_failed = false;
    loop {
        has_failed &= matches!(search, Search::Tenants(_));
        has_failed |= !follow_all(&context, search).await;
        for (tenant, account) in std::mem::take(&mut accounts) {
            if let Err(error) = follow_account(&context, tenant, account).await {
                tracing::warn!(target: "angarium::web", %account, error = %error.problem(), "cannot give the meetings of an account its present address");
            }
        }

        let pause = if has_failed { AFTER_FAILURE } else { INTERVAL };
        search = match timeout(pause, changed_addresses(&mut changes, &mut accounts)).await {
            Ok(Some(search)) => search,
            Ok(None) => return,
            Err(_) => Search::AllTenants,
        };

        if matches!(search, Search::AllTenants) {
            sleep(AFTER_LAG).await;
            changes = context.store.changes();
        }
        sleep(AFTER_CHANGE).await;
    }
}

/// Waits until an address has changed, and adds the accounts that have changed with it. `None` if the store is closed.
async fn changed_addresses(
    changes: &mut Changes,
    accounts: &mut BTreeSet<(TenantId, AccountId)>,
) -> Option<Search> {
    let mut tenants = BTreeSet::new();
    while tenants.is_empty() {
        let Feed::Committed(group) = changes.next().await? else {
            return Some(Search::AllTenants);
        };
        let mut changed = Vec::new();
        for change in group.iter().flat_map(|committed| &committed.changes) {
            match change {
                Change::Address(tenant, _) => {
                    tenants.insert(*tenant);
                }
                Change::Account(tenant, account) => changed.push((*tenant, *account)),
                _ => {}
            }
        }
        accounts.extend(changed.into_iter().filter(|(tenant, _)| tenants.contains(tenant)));
    }
    Some(Search::Tenants(tenants))
}

/// Replaces, in the meetings of renamed accounts, the former addresses that no longer lead to those accounts. Returns whether that has
/// succeeded for all accounts.
async fn follow_all(context: &AdminContext, search: Search) -> bool {
    let waiting = match not_replaced(context, search).await {
        Ok(waiting) => waiting,
        Err(error) => {
            tracing::warn!(target: "angarium::web", error = %error.problem(), "cannot list the renamed accounts");
            return false;
        }
    };

    let mut is_complete = true;
    for (tenant, name, former) in waiting {
        if let Err(error) = follow(context, tenant, &name, &former).await {
            tracing::warn!(target: "angarium::web", account = %former.account, error = %error.problem(), "cannot give the meetings of a renamed account its new address");
            is_complete = false;
        }
    }
    is_complete
}

async fn not_replaced(
    context: &AdminContext,
    search: Search,
) -> Result<Vec<(TenantId, String, FormerAddress)>> {
    let read = context.node.read(move |store| {
        let view = store.snapshot().skip_unavailable();
        let searched = match search {
            Search::AllTenants => tenants(&view)?.into_iter().map(|(id, _)| id).collect(),
            Search::Tenants(tenants) => tenants,
        };

        let mut waiting = Vec::new();
        for tenant in searched {
            for row in saved_after(&view, &FORMER_ADDRESSES, tenant, None) {
                let (name, former) = row?;
                if !former.is_replaced {
                    waiting.push((tenant, name, former));
                }
            }
        }
        Ok::<_, GroupwareError>(waiting)
    });
    read.await?
}

async fn follow(context: &AdminContext, tenant: TenantId, name: &str, former: &FormerAddress) -> Result<()> {
    let groupware = context.service::<Groupware>()?;
    groupware.directory.wait_for(Some(tenant), AFTER_FAILURE).await?;
    // A deleted account may come back, and an address that is kept as an alias may be removed later.
    let Ok(user) = groupware.user(former.account) else {
        return Ok(());
    };
    if calendar_account(&groupware.directory.snapshot(), &former.address) == Some(former.account) {
        return Ok(());
    }

    user.follow_in_open_meetings().await?;

    let replaced = FormerAddress {
        is_replaced: true,
        ..former.clone()
    };
    let save = Save::new(&FORMER_ADDRESSES, tenant, name, &replaced)?.replacing(Some(former))?;
    user.commit(vec![Command::Save(save)]).await.map(drop)
}

async fn follow_account(context: &AdminContext, tenant: TenantId, account: AccountId) -> Result<()> {
    let groupware = context.service::<Groupware>()?;
    groupware.directory.wait_for(Some(tenant), AFTER_FAILURE).await?;
    // The change may have been the deletion of the account.
    let Ok(user) = groupware.user(account) else {
        return Ok(());
    };
    user.follow_in_open_meetings().await
}

/// The tasks with an organizer, and the meetings that are not over, which the account holds and can change.
fn open_meetings(reader: &Reader<'_>) -> Result<Vec<(Collection, Uid)>> {
    let past = reader.now.as_secs().cast_signed() - PAST;
    let mut meetings = Vec::new();
    for collection in reader.collections()? {
        let is_calendar = matches!(collection.kind, CollectionKind::Calendar | CollectionKind::Tasks);
        if !is_calendar || !collection.is_writable() {
            continue;
        }

        for item in reader.items(&collection, TOP)? {
            let item = item?;
            let is_open = item
                .outline
                .as_ref()
                .is_some_and(|it| it.component == "VTODO" || it.end > past);
            if is_open && item.schedule_tag.is_some() && collection.holder_of(&item) == reader.account {
                meetings.push((collection.clone(), item.id));
            }
        }
    }
    Ok(meetings)
}

impl User {
    async fn follow_in_open_meetings(&self) -> Result<()> {
        // One meeting that cannot be stored must not hold up the others.
        let mut outcome = Ok(());
        for (collection, id) in self.read(open_meetings).await? {
            outcome = outcome.and(retry(|| self.follow_in(&collection, id)).await);
        }
        outcome
    }

    /// Rewrites one of the user's meetings with the present addresses of renamed accounts, if it contains former addresses.
    async fn follow_in(&self, collection: &Collection, id: Uid) -> Result<()> {
        let user = self.clone();
        let calendar = collection.clone();
        let read = self.read(move |reader| {
            let Some(item) = reader.item_by_id(&calendar, id)?.filter(|it| !calendar.hides(it)) else {
                return Ok(None);
            };
            let Ok(stored) = Component::parse(&reader.data(&calendar, &item)?) else {
                return Ok(None);
            };

            let mut copy = stored.clone();
            let meeting = Meeting::of_copy(&user, reader, user.account, &item, &mut copy)?;
            if copy == stored {
                return Ok(None);
            }
            Ok(Some((item, copy.to_bytes(), meeting.save_with(reader, &copy)?)))
        });
        let Some((item, data, record)) = read.await? else {
            return Ok(());
        };

        let put = self
            .prepare(collection, &item.name, data.into(), Some(&item), false)
            .await?;
        let mut commands = vec![Command::PutItem(Box::new(put))];
        commands.extend(record);
        self.commit(commands).await.map(drop)
    }
}
