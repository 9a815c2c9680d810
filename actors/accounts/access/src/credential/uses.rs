//! Records when a token or a session was used: in memory at each request, and in the store every few minutes, for other nodes and for the
//! next start. No request waits for that write.

use directory::access::IndexedCredential;
use message::{TenantId, Timestamp};
use operation_schema::Problem;
use runtime::{admin::AdminContext, node::Node};
use store::{
    apply::Rejected,
    command::{Command, Save},
    key::{Table, access::CREDENTIALS, credential::SESSION_DETAILS},
    propose::ProposeError,
    record::{
        Record,
        access::StoredCredential,
        credential::{RoleUse, SessionDetails},
    },
};

/// The time of last use is written to the store once per period of this many seconds.
const PERIOD: u64 = 5 * 60;

/// How often the write of a last use is tried when it conflicts with concurrent uses. The use may be a device's only one in months.
const ATTEMPTS: usize = 3;

pub(super) fn note_use(context: &AdminContext, credential: &IndexedCredential, now: Timestamp) {
    if is_same_period(credential.touch(now), now) {
        return;
    }

    let note = move |record: &mut StoredCredential| record.last_used = Some(now);
    update_in_background(context, || CREDENTIALS, credential, note);
}

pub(super) fn note_role_use(context: &AdminContext, session: &IndexedCredential, used: RoleUse) {
    let before = session.touch_role(used);
    if before.is_some_and(|before| before.proved == used.proved && is_same_period(before.at, used.at)) {
        return;
    }

    let note = move |details: &mut SessionDetails| details.last_administered = Some(used);
    update_in_background(context, || SESSION_DETAILS, session, note);
}

const fn is_same_period(one: Timestamp, other: Timestamp) -> bool {
    one.as_secs() / PERIOD == other.as_secs() / PERIOD
}

fn update_in_background<R: Record + Clone + Send + Sync + 'static>(
    context: &AdminContext,
    table: fn() -> Table<String, R>,
    credential: &IndexedCredential,
    change: impl Fn(&mut R) + Send + Sync + 'static,
) {
    let node = context.node.clone();
    let tenant = credential.tenant;
    let id = credential.id.clone();

    #[expect(
        clippy::disallowed_methods,
        reason = "the write outlives the request, which must not wait for the disk"
    )]
    tokio::spawn(async move {
        if let Err(error) = update(&node, table, tenant, &id, change).await {
            tracing::debug!(target: "angarium::web", %error, "cannot save the last use of a token or session");
        }
    });
}

/// The write is a compare and swap, so that it cannot bring back a credential that is deleted at the same time.
async fn update<R: Record + Clone + Send + Sync + 'static>(
    node: &Node,
    table: fn() -> Table<String, R>,
    tenant: TenantId,
    id: &str,
    change: impl Fn(&mut R) + Send + Sync,
) -> Result<(), Problem> {
    for _ in 0..ATTEMPTS {
        let Some(before) = node.read_saved(table(), tenant, id).await? else {
            return Ok(());
        };
        let mut after = before.clone();
        change(&mut after);

        let save = Save::new(&table(), tenant, id, &after)?.replacing(Some(&before))?;
        match node.propose(Command::Save(save)).await {
            Ok(_) => return Ok(()),
            Err(ProposeError::Rejected(Rejected::Stale(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(Problem::failed("the record keeps changing"))
}
