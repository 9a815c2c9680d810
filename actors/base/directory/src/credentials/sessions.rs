//! How long a web session lasts. One session has three lifetimes. A "proof" is the login, or a later re-authentication.
//!
//! | for | it lasts |
//! |---|---|
//! | mail and calendar | 12 idle hours, or on a remembered device as many idle days as the tenant allows |
//! | its administrative role | an hour after the last administrative request, and at most 12 hours after the last proof |
//! | sensitive operations | ten minutes after the last proof; the crate `access` checks that |
//!
//! A session without [details](SessionDetails) cannot lose its role while staying logged in, so for an administrator the whole
//! session ends after an idle hour. Details are missing for sessions without an account, sessions of earlier versions, and sessions
//! that began while a node of the cluster ran an older version.

use std::time::Duration;

use message::Timestamp;
use store::record::{access::Grant, credential::SessionDetails};

use crate::{DirectorySnapshot, snapshot::access_index::IndexedCredential};

const DAY: Duration = Duration::from_hours(24);

/// The maximum lifetime of an account's web session, even if the session is used all the time.
pub const LIFETIME: Duration = Duration::from_hours(30 * 24);
/// The maximum lifetime of a web session on a remembered device.
pub const REMEMBERED_LIFETIME: Duration = Duration::from_hours(365 * 24);

/// The idle timeout of a web session on a device that is not remembered.
const SESSION_IDLE_TIMEOUT: Duration = Duration::from_hours(12);
/// A session loses its administrative role when the role is not used for this long.
const ROLE_IDLE_TIMEOUT: Duration = Duration::from_hours(1);
/// A session loses its administrative role this long after the user last authenticated, even if the role is in use.
const ROLE_LIFETIME: Duration = Duration::from_hours(12);

/// The idle timeout of a session on a remembered device. `None` if the device is not remembered, or the tenant does not allow
/// remembered devices.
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
            (last_used + SESSION_IDLE_TIMEOUT).min(record.created + LIFETIME)
        }
        None => last_used + ROLE_IDLE_TIMEOUT,
    };
    record.expires.map_or(end, |expires| expires.min(end))
}

/// Whether a valid session may use the administrative role of its account. `proved` is when the user last authenticated: at the
/// login, or again later.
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

    // Ignore uses of the administrative role that followed a later authentication than the one in this request's cookie. Otherwise a
    // stolen old cookie would keep the role for as long as the real user, who has authenticated again, keeps working.
    let role_uses = [*last_administered, session.last_local_role_use()]
        .into_iter()
        .flatten();
    let mut times = role_uses
        .filter(|used| used.proved <= proved)
        .map(|used| used.at)
        .chain([proved]);

    is_within(ROLE_LIFETIME, proved, now) && times.any(|time| is_within(ROLE_IDLE_TIMEOUT, time, now))
}

/// Whether `happened` is less than `limit` away from `now`. A time far in the future, from a clock that was wrong, does not count
/// as recent.
#[must_use]
pub fn is_within(limit: Duration, happened: Timestamp, now: Timestamp) -> bool {
    now.since(happened) < limit && happened.since(now) < limit
}
