//! A bounded thread pool for reads that may wait for the disk, and other work that blocks. Actors must not block a thread of the
//! async runtime.

use std::{
    any::Any,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use arc_swap::ArcSwap;
use supervision::ActorError;
use tokio::sync::{Notify, Semaphore};

/// A bounded thread pool. Copies share its limit.
#[derive(Clone, Debug)]
pub struct BlockingPool(Arc<ArcSwap<Semaphore>>);

impl BlockingPool {
    /// A pool that runs at most `limit` closures at the same time; others wait.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(Semaphore::new(limit))))
    }

    /// Changes the limit. Closures that run or wait already are not counted.
    pub fn resize(&self, limit: usize) {
        self.0.store(Arc::new(Semaphore::new(limit)));
    }

    /// Runs a closure on a thread that may block.
    ///
    /// # Errors
    /// [`ActorError`] when the closure panicked.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ActorError> {
        let result = self.run_boxed(Box::new(|| Box::new(work()))).await?;
        unbox(result)
    }

    /// Not generic: each type of task adds several KiB to the program, and there are hundreds of callers.
    async fn run_boxed(&self, work: Box<dyn FnOnce() -> AnyValue + Send>) -> Result<AnyValue, ActorError> {
        let permit = self.0.load_full().acquire_owned().await;
        let permit = permit.map_err(ActorError::because)?;
        // The closure has the permit, because it continues when the caller is cancelled.
        let done = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        done.await
            .map_err(|why| ActorError::because(format!("blocking work failed: {why}")))
    }

    /// Runs a future that may block between its `.await`s. It has a thread and a permit of `share` only while it is polled. If the
    /// caller is cancelled, it is dropped at its next `.await`.
    ///
    /// # Errors
    /// [`ActorError`] when the future panicked.
    pub async fn drive<T: Send + 'static>(
        &self,
        share: Arc<Semaphore>,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, ActorError> {
        let (mut work, woken) = (Box::pin(work), Arc::new(Woken::default()));
        loop {
            let waker = Waker::from(Arc::clone(&woken));
            let permit = Arc::clone(&share).acquire_owned().await;
            let poll = move || {
                let _permit = permit;
                (work.as_mut().poll(&mut Context::from_waker(&waker)), work)
            };
            match self.run(poll).await? {
                (Poll::Ready(output), _) => return Ok(output),
                (Poll::Pending, unfinished) => work = unfinished,
            }
            woken.0.notified().await;
        }
    }
}

/// The result of a task whose type is the same for all results.
pub(crate) type AnyValue = Box<dyn Any + Send>;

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
