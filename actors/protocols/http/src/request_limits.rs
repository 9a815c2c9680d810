//! Rate and resource limits for the requests of a credential and of a tenant, so that others are not affected. Operators count as
//! one tenant.

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use message::id::TenantId;
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::{admin::ByteStream, blocking_pool::BlockingPool};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout_at},
};

use crate::{Site, http::Response, login::Credential};

/// The time in which requests are counted.
const WINDOW: Duration = Duration::from_secs(1);
/// The most requests of a tenant in progress, including those that wait for a message and those whose response is not sent yet.
const MAX_REQUESTS: usize = 1024;
/// The number of threads on which the requests of a tenant read the store and hash passwords.
const THREADS: usize = 4;
/// The most message-sized request bodies that are in memory at once: for one tenant, and in total.
const LARGE_BODIES_OF_TENANT: usize = 2;
const LARGE_BODIES: usize = 8;
/// The minimum rate, in bytes a second, at which a large body must arrive, because other requests wait for its permit.
const LARGE_BODY_RATE: u32 = 64 << 10;
/// The most bytes of large answers that the clients of a tenant may leave unread.
const UNREAD_BYTES: usize = 64 << 20;
/// The size in bytes above which an answer counts as large. Smaller answers are bounded by the limit on requests.
const LARGE_ANSWER: usize = UNREAD_BYTES / MAX_REQUESTS;

/// The requests of all credentials and tenants.
pub struct RequestLimits {
    counts: Mutex<RequestCounts>,
    large_bodies: Arc<Semaphore>,
}

/// The requests in the present window.
struct RequestCounts {
    since: Instant,
    credentials: HashMap<String, u32>,
    tenants: HashMap<Option<TenantId>, (u32, Arc<TenantShare>)>,
}

/// The resources of one tenant. Each of its requests in progress holds a reference.
struct TenantShare {
    threads: BlockingPool,
    unread_bytes: Arc<Semaphore>,
    large_bodies: Arc<Semaphore>,
}

/// The permission for a request to run. The request counts as in progress until all copies are dropped.
#[derive(Clone)]
pub struct Admission {
    share: Arc<TenantShare>,
    permits: Arc<Mutex<Vec<OwnedSemaphorePermit>>>,
    /// The permits of the tenant and of the node for a large body, until the response is ready.
    large_body: Arc<Mutex<Option<[OwnedSemaphorePermit; 2]>>>,
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self {
            counts: Mutex::new(RequestCounts {
                since: Instant::now(),
                credentials: HashMap::new(),
                tenants: HashMap::new(),
            }),
            large_bodies: Arc::new(Semaphore::new(LARGE_BODIES)),
        }
    }
}

impl Default for TenantShare {
    fn default() -> Self {
        Self {
            threads: BlockingPool::new(THREADS),
            large_bodies: Arc::new(Semaphore::new(LARGE_BODIES_OF_TENANT)),
            unread_bytes: Arc::new(Semaphore::new(UNREAD_BYTES)),
        }
    }
}

impl RequestLimits {
    ///
    /// # Errors
    /// Fails if a limit for the credential or its tenant is reached.
    pub fn admit(&self, site: &Site, credential: &Credential) -> Result<Admission, Problem> {
        let (tenant, web) = (credential.caller.reach.tenant(), &site.config.web);
        let admission = self.count(&credential.id, tenant, web.token_rate, web.tenant_rate)?;
        if let Some(tenant) = tenant.filter(|_| !credential.is_session()) {
            site.logins.directory.count_api_call(tenant);
        }
        Ok(admission)
    }

    /// Counts a request of a credential, which may be any name.
    ///
    /// # Errors
    /// Fails if a limit for the credential or its tenant is reached.
    pub fn count(
        &self,
        credential: &str,
        tenant: Option<TenantId>,
        token_rate: u32,
        tenant_rate: u32,
    ) -> Result<Admission, Problem> {
        let counts = &mut *self.counts.lock();
        if counts.since.elapsed() >= WINDOW {
            counts.since = Instant::now();
            counts.credentials.clear();
            counts
                .tenants
                .retain(|_, (_, share)| Arc::strong_count(share) > 1);
            counts.tenants.values_mut().for_each(|(count, _)| *count = 0);
        }
        let of_credential = counts.credentials.entry(credential.to_owned()).or_default();
        let (of_tenant, share) = counts.tenants.entry(tenant).or_default();
        let exceeded = if *of_credential >= token_rate {
            format!("a token or session may make {token_rate} requests a second")
        } else if *of_tenant >= tenant_rate {
            format!("a tenant may make {tenant_rate} requests a second")
        } else if Arc::strong_count(share) > MAX_REQUESTS {
            format!("a tenant may have {MAX_REQUESTS} requests in progress")
        } else {
            *of_credential += 1;
            *of_tenant += 1;
            return Ok(Admission {
                share: Arc::clone(share),
                permits: Arc::default(),
                large_body: Arc::default(),
            });
        };
        Err(Problem::too_many(exceeded, WINDOW))
    }
}

impl Admission {
    /// The threads on which the tenant reads the store.
    #[must_use]
    pub fn threads(&self) -> BlockingPool {
        self.share.threads.clone()
    }

    /// Waits until there is room for a body of the size of a message. From then on the body fails if it falls more than `grace`
    /// behind a minimum rate.
    pub async fn take_large_body(
        &self,
        limits: &RequestLimits,
        body: &mut ByteStream,
        grace: Duration,
    ) -> Result<(), Problem> {
        let permits = [
            Arc::clone(&self.share.large_bodies).acquire_owned().await?,
            Arc::clone(&limits.large_bodies).acquire_owned().await?,
        ];
        *self.large_body.lock() = Some(permits);
        let start = (
            std::mem::replace(body, stream::empty().boxed()),
            Instant::now() + grace,
        );
        *body = Box::pin(stream::try_unfold(start, |(mut body, deadline)| async move {
            let next = timeout_at(deadline, body.next()).await;
            let next = next.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "it is sent too slowly"))?;
            Ok(next.transpose()?.map(|data| {
                let earned = Duration::from_secs(data.len() as u64) / LARGE_BODY_RATE;
                (data, (body, deadline + earned))
            }))
        }));
        Ok(())
    }

    /// Refuses a large answer while too many others are in memory.
    pub fn take_answer(&self, bytes: usize) -> Result<(), Problem> {
        if bytes > LARGE_ANSWER {
            let permit =
                Arc::clone(&self.share.unread_bytes).try_acquire_many_owned(bytes.min(UNREAD_BYTES) as u32);
            self.keep(
                permit.map_err(|_| {
                    Problem::too_many("too many large answers have not been read yet", WINDOW)
                })?,
            );
        }
        Ok(())
    }

    /// Holds a permit as long as the request is in progress.
    pub fn keep(&self, permit: OwnedSemaphorePermit) {
        self.permits.lock().push(permit);
    }

    /// Keeps the request in progress until its response is sent.
    pub fn attach(self, response: Response) -> Response {
        *self.large_body.lock() = None;
        let owner = move |error| {
            let _admission = &self;
            error
        };
        response.map(|body| body.map_err(owner).boxed_unsync())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_token_and_a_tenant_use_up_only_their_own_requests() {
        let limits = RequestLimits::default();
        let admitted = |token, tenant| {
            let requests = (0..10).map(|_| limits.count(token, Some(TenantId::new(tenant)), 3, 5));
            requests.flatten().count()
        };
        assert_eq!([admitted("a", 1), admitted("b", 1), admitted("c", 2)], [3, 2, 3]);
        tokio::time::advance(WINDOW).await;
        assert_eq!(admitted("a", 1), 3);

        let request = || limits.count("d", None, u32::MAX, u32::MAX).ok();
        let mut waiting: Vec<_> = std::iter::from_fn(request).collect();
        assert_eq!(waiting.len(), MAX_REQUESTS);
        tokio::time::advance(WINDOW).await;
        assert!(request().is_none());
        waiting.pop();
        assert!(request().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_body_must_arrive_at_the_minimum_rate() {
        let limits = RequestLimits::default();
        for (rate, is_complete) in [(LARGE_BODY_RATE, true), (LARGE_BODY_RATE / 4, false)] {
            let piece = move |()| async move {
                tokio::time::sleep(WINDOW).await;
                Ok(vec![0; rate as usize].into())
            };
            let mut body: ByteStream = stream::repeat(()).take(100).then(piece).boxed();
            let admission = limits.count("a", None, 9, 9).unwrap();
            admission
                .take_large_body(&limits, &mut body, 60 * WINDOW)
                .await
                .unwrap();
            assert_eq!(body.all(async |piece| piece.is_ok()).await, is_complete);
        }
    }
}
