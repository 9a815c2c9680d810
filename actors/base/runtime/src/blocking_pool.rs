//! A bounded thread pool for reads that may wait for the disk, and other work that blocks. Actors must not block a thread of the
//! async runtime.
//!
//! Waking a thread costs more than most reads. Therefore a thread that has finished a job takes the next one itself, and threads
//! are woken one after the other, only for as long as jobs wait.
//!
//! A job leaves the queue when its caller is cancelled, so the limits on sessions, requests and deliveries also bound the queue.
//! Tenants share the threads by the rules in `lanes`, and the processors by those in `cpu_shares`.

mod background;
mod cpu_shares;
mod lanes;

use std::{
    any::Any,
    cell::Cell,
    fmt, mem,
    panic::{self, AssertUnwindSafe},
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    time::Instant,
};

use futures_util::future::BoxFuture;
use message::id::TenantId;
use parking_lot::{Mutex, MutexGuard};
use store::simulation::SCHEDULER;
use supervision::ActorError;
use tokio::{
    runtime::Handle,
    sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot},
};

use self::{
    cpu_shares::{CpuShares, Priority, thread_time},
    lanes::Lanes,
};

thread_local! {
    /// The pool whose job this thread runs.
    static POOL: Cell<Option<BlockingPool>> = const { Cell::new(None) };
    /// The semaphore permit of the job that this thread runs, if the job is [driven](BlockingPool::drive).
    static PERMIT: Cell<Option<OwnedSemaphorePermit>> = const { Cell::new(None) };
}

/// Runs a closure that waits for another server. If a job of a pool calls this, its place in the pool and its permit are free
/// for other jobs in the meantime. The caller must limit the number of threads that wait.
pub fn wait_outside<T>(wait: impl FnOnce() -> T) -> T {
    let Some(pool) = POOL.take() else {
        return wait();
    };
    let share = PERMIT.take().map(|permit| Arc::clone(permit.semaphore()));
    let mut queue = pool.lock();
    queue.lanes.release(pool.tenant);
    pool.add_thread(queue);
    let result = panic::catch_unwind(AssertUnwindSafe(wait));
    let acquire = |share: Arc<Semaphore>| Handle::current().block_on(share.acquire_owned()).ok();
    PERMIT.set(share.and_then(acquire));
    pool.lock().lanes.occupy(pool.tenant);
    POOL.set(Some(pool));
    result.unwrap_or_else(|panic| panic::resume_unwind(panic))
}

/// A bounded thread pool. Copies share its limit. It borrows its threads from the runtime that uses it first.
#[derive(Clone)]
pub struct BlockingPool {
    queue: Arc<Mutex<JobQueue>>,
    /// The tenant for which this copy runs jobs; `None` for the server itself.
    tenant: Option<TenantId>,
    cpu_shares: Arc<CpuShares>,
}

#[derive(Default)]
struct JobQueue {
    lanes: Lanes,
    submitted: u64,
    limit: usize,
    is_waking: bool,
    runtime: Option<Handle>,
}

impl JobQueue {
    fn start_next(&mut self) -> Option<(Option<TenantId>, Job)> {
        self.lanes.start(self.limit)
    }
}

struct Job {
    number: u64,
    work: Box<dyn FnOnce() -> AnyValue + Send>,
    result: oneshot::Sender<AnyValue>,
}

/// Removes a job from the queue when it is dropped.
struct CancelGuard<'p> {
    pool: &'p BlockingPool,
    number: u64,
}

impl Drop for CancelGuard<'_> {
    fn drop(&mut self) {
        let mut queue = self.pool.lock();
        let job = queue.lanes.cancel(self.pool.tenant, self.number);
        // Unlock the queue before dropping the job: the job may own the `CancelGuard` of another job, which locks the queue.
        drop(queue);
        drop(job);
    }
}

impl BlockingPool {
    /// A pool that runs at most `limit` closures at the same time; others wait.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        let pool = Self {
            queue: Arc::default(),
            tenant: None,
            cpu_shares: Arc::new(CpuShares::of_this_machine()),
        };
        pool.resize(limit);
        pool
    }

    /// Makes this pool share its accounting of tenants' CPU time with another pool.
    #[must_use]
    pub fn sharing_cpu_with(mut self, other: &Self) -> Self {
        self.cpu_shares = Arc::clone(&other.cpu_shares);
        self
    }

    /// A copy for the jobs of a tenant. Its jobs get threads beyond the limit if other tenants occupy the whole pool.
    #[must_use]
    pub fn of_tenant(&self, tenant: Option<TenantId>) -> Self {
        Self {
            tenant,
            ..self.clone()
        }
    }

    /// Changes the limit. Closures that run already are not affected.
    pub fn resize(&self, limit: usize) {
        let mut queue = self.lock();
        queue.limit = limit;
        self.add_thread(queue);
    }

    /// Runs a closure on a thread that may block. If the caller is cancelled, the closure runs to its end or not at all.
    ///
    /// # Errors
    /// [`ActorError`] when the closure panicked.
    pub fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ActorError>> + Send {
        typed(self.run_boxed(Box::new(|| Box::new(work()))))
    }

    fn run_boxed(&self, work: Box<dyn FnOnce() -> AnyValue + Send>) -> AnyResult<'_> {
        Box::pin(async {
            let (result, guard) = self.submit(work);
            let result = result.await;
            mem::forget(guard);
            result.map_err(|_| ActorError::because("a blocking task has panicked"))
        })
    }

    /// Runs a future that may block between its `.await`s. The future holds a thread and a permit of `share` only while it is
    /// polled. If the caller is cancelled, the future is dropped at its next `.await`.
    ///
    /// # Errors
    /// [`ActorError`] when the future panicked.
    pub fn drive<T: Send + 'static>(
        &self,
        share: Arc<Semaphore>,
        work: impl Future<Output = T> + Send + 'static,
    ) -> impl Future<Output = Result<T, ActorError>> + Send {
        let work = Box::pin(async { Box::new(work.await) as AnyValue });
        typed(self.clone().drive_boxed(share, work))
    }

    pub(crate) fn drive_boxed(
        self,
        share: Arc<Semaphore>,
        mut work: BoxFuture<'static, AnyValue>,
    ) -> AnyResult<'static> {
        Box::pin(async move {
            let woken = Arc::new(Woken::default());
            loop {
                let waker = Waker::from(Arc::clone(&woken));
                let permit = Arc::clone(&share).acquire_owned().await;
                let poll = move || {
                    PERMIT.set(permit.ok());
                    (work.as_mut().poll(&mut Context::from_waker(&waker)), work)
                };
                match self.run(poll).await? {
                    (Poll::Ready(output), _) => return Ok(output),
                    (Poll::Pending, unfinished) => work = unfinished,
                }
                woken.0.notified().await;
            }
        })
    }

    fn submit(
        &self,
        work: Box<dyn FnOnce() -> AnyValue + Send>,
    ) -> (oneshot::Receiver<AnyValue>, CancelGuard<'_>) {
        let (result, receiver) = oneshot::channel();
        let mut queue = self.lock();
        queue.submitted += 1;
        let number = queue.submitted;
        queue.lanes.push(self.tenant, Job { number, work, result });
        self.add_thread(queue);
        (receiver, CancelGuard { pool: self, number })
    }

    /// Wakes another thread, if one is needed and allowed.
    fn add_thread(&self, mut queue: MutexGuard<'_, JobQueue>) {
        if queue.is_waking || !queue.lanes.can_start(queue.limit) {
            return;
        }
        queue.is_waking = true;
        let runtime = queue.runtime.get_or_insert_with(Handle::current).clone();
        drop(queue);
        let pool = self.clone();
        #[expect(
            clippy::disallowed_methods,
            reason = "the threads serve all actors; the panic of a job fails the caller of that job"
        )]
        match SCHEDULER.get() {
            Some(schedule) => schedule("read", Box::new(move || pool.run_jobs())),
            // The runtime may have to start a thread, which must not inherit the priority of this one.
            None if background::is_current_thread() => {
                runtime.spawn(async { drop(tokio::task::spawn_blocking(move || pool.run_jobs())) });
            }
            None => drop(runtime.spawn_blocking(move || pool.run_jobs())),
        }
    }

    fn run_jobs(&self) {
        let mut queue = self.lock();
        queue.is_waking = false;
        while let Some((tenant, job)) = queue.start_next() {
            // This job may take long, and the others must not wait for it.
            self.add_thread(queue);
            self.of_tenant(tenant).run_with_priority(job);

            queue = self.lock();
            queue.lanes.release(tenant);
        }
    }

    fn run_with_priority(self, job: Job) {
        // A simulation must not depend on the machine's clocks.
        let Some(tenant) = self.tenant.filter(|_| SCHEDULER.get().is_none()) else {
            return self.run_here(job);
        };

        match self.cpu_shares.begin(tenant, Instant::now()) {
            Priority::Alone => self.run_here(job),
            Priority::Normal => self.run_and_charge(tenant, job),
            Priority::Background => background::run(move || self.run_and_charge(tenant, job)),
        }
    }

    fn run_and_charge(self, tenant: TenantId, job: Job) {
        let cpu_shares = Arc::clone(&self.cpu_shares);
        let before = thread_time();
        self.run_here(job);
        cpu_shares.charge(tenant, thread_time().saturating_sub(before), Instant::now());
    }

    fn run_here(self, job: Job) {
        POOL.set(Some(self));
        // The panic hook reports a panic, and the caller finds the channel closed.
        let _ = panic::catch_unwind(AssertUnwindSafe(|| drop(job.result.send((job.work)()))));
        PERMIT.set(None);
        POOL.set(None);
    }

    fn lock(&self) -> MutexGuard<'_, JobQueue> {
        self.queue.lock()
    }
}

impl fmt::Debug for BlockingPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockingPool").finish_non_exhaustive()
    }
}

/// The result of a job, with its type erased.
pub(crate) type AnyValue = Box<dyn Any + Send>;

/// A job whose result type is erased, so that the binary contains the surrounding code once instead of once for each of hundreds of
/// reads.
pub(crate) type AnyResult<'a> = BoxFuture<'a, Result<AnyValue, ActorError>>;

/// Awaits a type-erased job, and downcasts its result.
pub(crate) async fn typed<T: 'static>(work: AnyResult<'_>) -> Result<T, ActorError> {
    unbox(work.await?)
}

pub(crate) fn unbox<T: 'static>(value: AnyValue) -> Result<T, ActorError> {
    let value = value
        .downcast()
        .map_err(|_| ActorError::because("a task has returned another type"));
    Ok(*value?)
}

#[derive(Default)]
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, mpsc};

    use futures_util::{FutureExt, future::try_join_all};

    use super::*;

    #[tokio::test]
    async fn jobs_run_at_the_same_time_up_to_the_limit() {
        let (pool, barrier) = (BlockingPool::new(4), Arc::new(Barrier::new(4)));
        let jobs = (0..40).map(|_| {
            let (copy, barrier) = (pool.clone(), Arc::clone(&barrier));
            pool.run(move || {
                barrier.wait();
                copy.lock().lanes.running
            })
        });
        assert_eq!(try_join_all(jobs).await.unwrap().into_iter().max(), Some(4));
    }

    #[tokio::test]
    async fn jobs_that_wait_outside_hold_neither_thread_nor_permit() {
        let (pool, share) = (BlockingPool::new(1), Arc::new(Semaphore::new(1)));
        let barrier = Arc::new(Barrier::new(4));
        let jobs = (0..4).map(|_| {
            let (barrier, copy) = (Arc::clone(&barrier), Arc::clone(&share));
            pool.drive(Arc::clone(&share), async move {
                wait_outside(|| barrier.wait());
                copy.available_permits()
            })
        });
        assert_eq!(try_join_all(jobs).await.unwrap(), [0; 4]);
    }

    #[tokio::test]
    async fn only_a_busy_tenant_works_in_the_background_of_all_pools() {
        let pool = BlockingPool::new(1);
        let [busy, calm] = [1, 2].map(|id| pool.of_tenant(Some(TenantId::new(id))));
        assert!(!calm.run(background::is_current_thread).await.unwrap());

        let hour = std::time::Duration::from_secs(3600);
        pool.cpu_shares.charge(TenantId::new(1), hour, Instant::now());
        let other = BlockingPool::new(1).sharing_cpu_with(&pool);
        assert!(
            other
                .of_tenant(busy.tenant)
                .run(background::is_current_thread)
                .await
                .unwrap()
        );
        assert!(!calm.run(background::is_current_thread).await.unwrap());

        assert!(busy.run::<()>(|| panic!("on purpose")).await.is_err());
        assert_eq!(busy.run(|| 7).await.unwrap(), 7);
    }

    #[tokio::test]
    async fn a_panic_fails_only_its_job() {
        let pool = BlockingPool::new(1);
        let (failed, next) = tokio::join!(pool.run::<()>(|| panic!("on purpose")), pool.run(|| 7));
        assert!(failed.is_err());
        assert_eq!(next.unwrap(), 7);
    }

    #[tokio::test]
    async fn a_job_that_is_cancelled_while_it_waits_is_dropped_at_once() {
        let (pool, (ran, has_run)) = (BlockingPool::new(0), mpsc::channel());
        let mut other = Box::pin(pool.run(|| 7));
        assert!((&mut other).now_or_never().is_none());
        assert!(pool.run(move || ran.send(())).now_or_never().is_none());
        assert_eq!(has_run.try_recv(), Err(mpsc::TryRecvError::Disconnected));
        pool.resize(1);
        assert_eq!(other.await.unwrap(), 7);
    }
}
