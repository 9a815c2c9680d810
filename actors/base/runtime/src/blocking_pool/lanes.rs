//! Which job of a pool runs next. Each tenant has a lane (a queue of jobs), and so has the server's own work.
//!
//! A free thread goes to the lane that has the fewest running jobs. A running job cannot be interrupted, so a lane gets its first
//! threads even when others occupy the whole pool. A tenant that is alone can use the whole pool.

use std::collections::{BTreeMap, VecDeque};

use message::id::TenantId;

use super::Job;

/// The number of threads that each lane (the job queue of one tenant) gets even when the pool is full.
const GUARANTEED_THREADS: usize = 2;

/// The most threads beyond the limit of the pool. They are borrowed from the runtime, which has 512 for all pools.
const MAX_EXTRA_THREADS: usize = 64;

#[derive(Default)]
pub(super) struct Lanes {
    /// The lanes (job queues) that have waiting or running jobs, by tenant.
    lanes: BTreeMap<Option<TenantId>, Lane>,
    /// The number of running jobs of all tenants together.
    pub(super) running: usize,
}

#[derive(Default)]
struct Lane {
    /// The waiting jobs, in the order of their numbers.
    waiting: VecDeque<Job>,
    running: usize,
}

impl Lanes {
    pub(super) fn push(&mut self, tenant: Option<TenantId>, job: Job) {
        self.lanes.entry(tenant).or_default().waiting.push_back(job);
    }

    /// Removes a job, unless it has started.
    pub(super) fn cancel(&mut self, tenant: Option<TenantId>, number: u64) -> Option<Job> {
        let waiting = &mut self.lanes.get_mut(&tenant)?.waiting;
        let position = waiting.binary_search_by_key(&number, |job| job.number).ok()?;
        let job = waiting.remove(position);
        self.remove_if_idle(tenant);
        job
    }

    pub(super) fn can_start(&self, limit: usize) -> bool {
        self.next(limit).is_some()
    }

    /// Takes the next job that may run. It occupies a thread until [`Self::release`].
    pub(super) fn start(&mut self, limit: usize) -> Option<(Option<TenantId>, Job)> {
        let (&tenant, _) = self.next(limit)?;
        let job = self.lanes.get_mut(&tenant)?.waiting.pop_front()?;
        self.occupy(tenant);
        Some((tenant, job))
    }

    pub(super) fn occupy(&mut self, tenant: Option<TenantId>) {
        self.lanes.entry(tenant).or_default().running += 1;
        self.running += 1;
    }

    pub(super) fn release(&mut self, tenant: Option<TenantId>) {
        self.lanes.entry(tenant).and_modify(|lane| lane.running -= 1);
        self.running -= 1;
        self.remove_if_idle(tenant);
    }

    fn next(&self, limit: usize) -> Option<(&Option<TenantId>, &Lane)> {
        let waiting = self.lanes.iter().filter(|(_, lane)| !lane.waiting.is_empty());
        let (tenant, lane) =
            waiting.min_by_key(|(_, lane)| (lane.running, lane.waiting.front().map(|job| job.number)))?;

        let allowed = if lane.running < GUARANTEED_THREADS.min(limit) {
            limit.saturating_add(MAX_EXTRA_THREADS)
        } else {
            limit
        };
        (self.running < allowed).then_some((tenant, lane))
    }

    fn remove_if_idle(&mut self, tenant: Option<TenantId>) {
        let is_idle = |lane: &Lane| lane.running == 0 && lane.waiting.is_empty();
        if self.lanes.get(&tenant).is_some_and(is_idle) {
            self.lanes.remove(&tenant);
        }
    }
}
