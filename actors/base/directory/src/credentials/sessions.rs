//! How long a web session lasts. One session has three lifetimes:
//!
//! | for | it lasts |
//! |---|---|
//! | mail and calendar | 12 idle hours, or on a remembered device as many idle days as the tenant allows |
//! | its administrative role | an hour after the last administrative request, and at most 12 hours after the last proof |
//! | sensitive operations | ten minutes after the last proof; the crate `access` checks that |
//!
//! A session without [details](SessionDetails) cannot lose its role alone, so that of an administrator ends after an idle hour. Such
//! are sessions without an account, those of earlier versions, and those begun while a node of the cluster was older.

use std::time::Duration;

use message::Timestamp;
use store::record::{access::Grant, credential::SessionDetails};

use crate::{DirectorySnapshot, access::IndexedCredential};

const DAY: Duration = Duration::from_hours(24);

/// How long the session of an account lasts if it is used all the time.
pub const LIFETIME: Duration = Duration::from_hours(30 * 24);
/// The same on a remembered device.
pub const REMEMBERED_LIFETIME: Duration = Duration::from_hours(365 * 24);

/// A session that is not remembered ends when it is not used for so long.
const OWNER_IDLE: Duration = Duration::from_hours(12);
/// An administrative role lapses when it is not used for so long.
const ROLE_IDLE: Duration = Duration::from_hours(1);
/// An administrative role lapses so long after the last proof, even if it is used.
const ROLE_LIFETIME: Duration = Duration::from_hours(12);

/// The idle time after which a session ends, if it is on a remembered device and its tenant allows those.
#[must_use]
pub fn remembered_for(snapshot: &DirectorySnapshot, session: &IndexedCredential) -> Option<Duration> {
    if !snapshot.session_details(session)?.is_remembered {
        return None;
    }
    let days = snapshot.session_policy(session.tenant).remember_days;
    (days > 0).then(|| DAY * days)
}

/// The time at which a session expires if it stays idle. `role` is the current role of its user.
#[must_use]
pub fn end_if_unused(snapshot: &DirectorySnapshot, session: &IndexedCredential, role: &Grant) -> Timestamp {
    let record = &session.record;
    let last_used = session.last_used().unwrap_or(record.created);
    let is_owner = matches!(role, Grant::Owner(..));

    let end = match remembered_for(snapshot, session) {
        Some(idle) => last_used + idle,
        None if is_owner || snapshot.session_details(session).is_some() => {
            (last_used + OWNER_IDLE).min(record.created + LIFETIME)
        }
        None => last_used + ROLE_IDLE,
    };
    record.expires.map_or(end, |expires| expires.min(end))
}

/// Whether a valid session may use the administrative role of its account. `proved` is its login, or a later proof.
#[must_use]
pub fn keeps_role(
    snapshot: &DirectorySnapshot,
    session: &IndexedCredential,
    proved: Timestamp,
    now: Timestamp,
) -> bool {
    let Some(SessionDetails {
        last_administered, ..
    }) = snapshot.session_details(session)
    else {
        return true;
    };

    // Work after a later proof does not count: this request may come with a copy of the cookie from before that proof.
    let role_uses = [*last_administered, session.administered_here()]
        .into_iter()
        .flatten();
    let mut times = role_uses
        .filter(|used| used.proved <= proved)
        .map(|used| used.at)
        .chain([proved]);

    is_within(ROLE_LIFETIME, proved, now) && times.any(|time| is_within(ROLE_IDLE, time, now))
}

/// Whether something has happened lately. A time far in the future, from a clock that was wrong, does not count.
#[must_use]
pub fn is_within(limit: Duration, happened: Timestamp, now: Timestamp) -> bool {
    now.since(happened) < limit && happened.since(now) < limit
}
