//! Which tenants use more than their share of the processors.
//!
//! The CPU time of a tenant's jobs is a debt that shrinks at the rate of its share. A tenant with too much debt is busy: its jobs
//! run [in the background](super::background). If they get no time there, the debt shrinks, so no tenant starves. Nothing is
//! counted while only one tenant works.

use std::{
    collections::HashMap,
    num::NonZero,
    thread,
    time::{Duration, Instant},
};

use message::id::TenantId;
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};

/// The part of all processors that a tenant may use at the normal priority.
const SHARE: f64 = 1.0 / 8.0;

/// The debt of CPU time from which a tenant counts as busy, so that its jobs run at low priority.
const BURST: Duration = Duration::from_millis(20);

/// A tenant is busy for at most this long after its last job, and counts as working for as long.
const MEMORY: Duration = Duration::from_secs(10);

/// How a job is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
    /// No other tenant has jobs, so this job's CPU time is not measured.
    Alone,
    Normal,
    Background,
}

pub(super) struct CpuShares {
    /// Seconds of CPU time that a tenant may use in a second.
    rate: f64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last two different tenants that began a job, and when. The first is the newer one.
    newest: [Option<(TenantId, Instant)>; 2],
    /// When each tenant's debt of CPU time will be paid off.
    paid_at: HashMap<TenantId, Instant>,
}

impl CpuShares {
    pub(super) fn of_this_machine() -> Self {
        Self::new(thread::available_parallelism().map_or(1, NonZero::get))
    }

    fn new(processors: usize) -> Self {
        Self {
            rate: SHARE * processors as f64,
            state: Mutex::default(),
        }
    }

    /// Notes that a job begins.
    pub(super) fn begin(&self, tenant: TenantId, now: Instant) -> Priority {
        let mut state = self.state.lock();
        let other = state.newest.into_iter().flatten().find(|(id, _)| *id != tenant);
        state.newest = [Some((tenant, now)), other];

        if other.is_none_or(|(_, began)| now - began > MEMORY) {
            return Priority::Alone;
        }

        let debt = state
            .paid_at
            .get(&tenant)
            .map(|at| (*at - now).mul_f64(self.rate));
        if debt.is_some_and(|debt| debt > BURST) {
            Priority::Background
        } else {
            Priority::Normal
        }
    }

    /// Adds the CPU time of a job to the debt of its tenant.
    pub(super) fn charge(&self, tenant: TenantId, used: Duration, now: Instant) {
        let mut state = self.state.lock();
        let paid_at = state.paid_at.entry(tenant).or_insert(now);
        *paid_at = (now.max(*paid_at) + used.div_f64(self.rate)).min(now + MEMORY);
    }
}

/// The CPU time that this thread has used. Unlike the clock's time, it leaves out waiting for the disk.
pub(super) fn thread_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: TenantId = TenantId::new(1);
    const B: TenantId = TenantId::new(2);
    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_tenant_yields_only_while_another_works() {
        let shares = CpuShares::new(2);
        let start = Instant::now();
        shares.charge(A, SECOND, start);
        assert_eq!(shares.begin(A, start), Priority::Alone);

        assert_eq!(shares.begin(B, start), Priority::Normal);
        assert_eq!(shares.begin(A, start), Priority::Background);
        assert_eq!(shares.begin(A, start), Priority::Background);

        let later = start + MEMORY + SECOND;
        shares.charge(A, SECOND, later);
        assert_eq!(shares.begin(A, later), Priority::Alone);
    }

    #[test]
    fn a_tenant_within_its_share_keeps_its_priority() {
        let shares = CpuShares::new(2);
        let start = Instant::now();
        for step in 0..1000 {
            let now = start + step * Duration::from_millis(10);
            shares.begin(B, now);
            assert_eq!(shares.begin(A, now), Priority::Normal);
            shares.charge(A, Duration::from_millis(2), now);
        }
    }

    #[test]
    fn any_debt_is_forgotten() {
        let shares = CpuShares::new(2);
        let start = Instant::now();
        shares.charge(A, 3600 * SECOND, start);

        shares.begin(B, start + MEMORY / 2);
        assert_eq!(shares.begin(A, start + MEMORY / 2), Priority::Background);
        assert_eq!(shares.begin(A, start + MEMORY), Priority::Normal);
    }
}
