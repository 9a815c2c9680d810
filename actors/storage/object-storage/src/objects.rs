//! Uploads, downloads and deletes the objects of a store.
//!
//! All requests run on a thread of their own. So hashing and TLS take no time from sessions, and any other thread may block
//! until a request has ended.

use std::{
    any::Any,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use config::Config;
use futures_util::future::try_join_all;
use message::id::{CommandId, TenantId};
use parking_lot::{Mutex, MutexGuard};
use runtime::blocking_pool::wait_outside;
use store::{
    blob::{Bucket, BucketError, DirectUpload, LoadedObject, is_intact_chunk},
    record::bucket::{ObjectName, StoredObject},
    store::Store,
};
use supervision::{Essential, boxed};
use tokio::{
    runtime::{Builder, Handle},
    sync::{Semaphore, oneshot, watch},
    task::JoinHandle,
    time::sleep,
};

use crate::{
    cache::ChunkCache,
    claims::note_earlier_store,
    client::{S3Client, now, unavailable},
    direct::DirectUploads,
};

/// The name of the marker: an empty object that is written before all others. If it is missing, the URL is wrong, and "not found"
/// proves nothing.
pub(crate) const MARKER: &str = "angarium";
/// An empty object that is written and deleted as a test.
const PROBE: &str = "angarium-test";

/// How often the bucket is tried during an outage.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The most bytes that one reader prefetches at once. Half of the smallest cache holds twice as much.
const PREFETCH_BYTES: u64 = 8 << 20;
/// The most readers that prefetch at the same time. Further readers download one object after the other.
const MAX_PREFETCHES: usize = 4;

/// The bucket of a store.
pub struct S3Bucket {
    pub(crate) client: Arc<S3Client>,
    pub(crate) cache: ChunkCache,
    pub(crate) direct: DirectUploads,
    /// Whether this process has seen the bucket's two empty objects: the marker, which shows that the URL is right, and the claim, which
    /// names this store.
    pub(crate) is_claimed: AtomicBool,
    /// How many objects the offloader may upload at once.
    pub(crate) upload_window: AtomicUsize,
    runtime: Handle,
    reads: Semaphore,
    prefetches: Semaphore,
    /// The error of the current outage, while reads fail at once (an open circuit breaker).
    pub(crate) outage: watch::Sender<Option<BucketError>>,
    failure: Mutex<Option<String>>,
    /// The bucket's thread ends when this sender is dropped.
    _stop: oneshot::Sender<()>,
}

impl S3Bucket {
    /// The bucket of a configuration, if it has one. The bucket need not be reachable.
    ///
    /// # Errors
    /// Fails if the certificate authorities cannot be read.
    pub fn open(config: &Config) -> io::Result<Option<Self>> {
        let Some(url) = &config.bucket.url else {
            return Ok(None);
        };
        let client = Arc::new(S3Client::new(url, config)?);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        #[expect(
            clippy::disallowed_methods,
            reason = "the bucket belongs to the store, which outlives all actors"
        )]
        thread::Builder::new().name("bucket".to_owned()).spawn(move || {
            let _essential = Essential::new("the thread of the bucket");
            runtime.block_on(stopped)
        })?;

        Ok(Some(Self {
            client,
            cache: ChunkCache::new(&config.server.data, config.bucket.cache.as_bytes()),
            direct: DirectUploads::default(),
            is_claimed: AtomicBool::new(false),
            upload_window: AtomicUsize::new(usize::MAX),
            runtime: handle,
            reads: Semaphore::new(config.bucket.max_reads as usize),
            prefetches: Semaphore::new(MAX_PREFETCHES),
            outage: watch::Sender::new(None),
            failure: Mutex::default(),
            _stop: stop,
        }))
    }

    pub(crate) fn of(store: &Store) -> Result<&Self, BucketError> {
        let bucket = store
            .bucket()
            .and_then(|bucket| (bucket as &dyn Any).downcast_ref());
        bucket.ok_or(BucketError::NotConfigured)
    }

    /// Why the last step of the offloader failed, or a direct upload since then.
    pub(crate) fn failure(&self) -> MutexGuard<'_, Option<String>> {
        self.failure.lock()
    }

    /// Starts a task on the thread of the bucket. A panic ends only that task, and its caller gets an error.
    fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        #[expect(
            clippy::disallowed_methods,
            reason = "the store makes requests for any thread, also in commands that have no actors"
        )]
        self.runtime.spawn(boxed(task))
    }

    /// Makes requests on the thread of the bucket.
    pub(crate) async fn run<T: Send + 'static, F>(
        &self,
        requests: impl FnOnce(Arc<S3Client>) -> F,
    ) -> Result<T, BucketError>
    where
        F: Future<Output = Result<T, BucketError>> + Send + 'static,
    {
        let result = self.spawn(requests(self.client())).await;
        result.map_err(unavailable)?.inspect_err(count_failure)
    }

    /// Like [`Self::run`], for a caller that blocks. The requests start at once; the returned closure waits for them.
    fn start<T: Send + 'static, F>(&self, requests: F) -> impl FnOnce() -> Result<T, BucketError> + use<T, F>
    where
        F: Future<Output = Result<T, BucketError>> + Send + 'static,
    {
        let (sender, result) = mpsc::channel();
        self.spawn(async move { drop(sender.send(requests.await)) });
        move || result.recv().map_err(unavailable)?.inspect_err(count_failure)
    }

    fn client(&self) -> Arc<S3Client> {
        Arc::clone(&self.client)
    }

    /// The client for backups, restores and checks. They wait for a bucket that fails, unless it is known to be down.
    fn job_client(&self) -> Arc<S3Client> {
        if self.outage.borrow().is_some() {
            return self.client();
        }
        Arc::new(self.client.patient())
    }

    /// Makes requests for a backup, a restore or a check, with the patient client. Blocks.
    pub(crate) fn wait_for<T: Send + 'static, F>(
        &self,
        requests: impl FnOnce(Arc<S3Client>) -> F,
    ) -> Result<T, BucketError>
    where
        F: Future<Output = Result<T, BucketError>> + Send + 'static,
    {
        self.start(requests(self.job_client()))()
    }

    fn download_with(
        &self,
        client: &Arc<S3Client>,
        objects: &[StoredObject],
    ) -> Vec<Result<LoadedObject, BucketError>> {
        let mut started = Vec::new();
        for object in objects {
            started.push(self.start(download(Arc::clone(client), *object)));
        }
        started.into_iter().map(|wait| wait()).collect()
    }

    /// Makes reads fail at once until the bucket answers again (a circuit breaker). Otherwise a FETCH of a whole mailbox would
    /// wait for the time limit with each old message.
    fn note_outage(&self, why: &BucketError, waited: Duration) {
        if !why.is_outage() || self.outage.send_replace(Some(why.clone())).is_some() {
            return;
        }
        let (client, outage) = (self.client(), self.outage.clone());
        self.spawn(async move {
            // Without this task, the mail in the bucket would stay unreadable.
            let _essential = Essential::new("the task that waits for the bucket to answer again");

            // Pause before probing: a bucket may answer a request for the empty marker object, and still be too slow for data.
            sleep(waited / 10).await;
            while check_marker(Arc::clone(&client), false).await.is_err() {
                sleep(PROBE_INTERVAL).await;
            }
            outage.send_replace(None);
        });
    }

    pub(crate) fn keep(&self, object: &StoredObject, chunks: &[(u32, Bytes)]) {
        let put = |(number, stored): &(u32, Bytes)| self.cache.put((object.name.upload, *number), stored);
        if let Err(why) = chunks.iter().try_for_each(put) {
            tracing::warn!(target: "angarium::store", %why, "cannot write the cache of the bucket");
        }
    }

    /// Downloads an object into the cache, and returns one of its chunks.
    fn fetch(&self, object: &StoredObject, number: u32, has_space: bool) -> Result<Bytes, BucketError> {
        let begun = Instant::now();
        let loaded = self.start(download(self.client(), *object))();
        let chunks = loaded
            .inspect_err(|why| self.note_outage(why, begun.elapsed()))?
            .chunks()?;
        self.cache.trim(has_space);
        if has_space {
            self.keep(object, &chunks);
        }
        let chunk = chunks.iter().find(|(other, _)| *other == number);
        chunk
            .map(|(_, stored)| stored.clone())
            .filter(|stored| is_intact_chunk(stored))
            .ok_or(BucketError::Wrong(object.name))
    }
}

impl Bucket for S3Bucket {
    fn chunk(&self, object: &StoredObject, number: u32, has_space: bool) -> Result<Bytes, BucketError> {
        if let Some(octets) = self.cache.get((object.name.upload, number)) {
            telemetry::BUCKET_CACHE_HITS.count(1);
            return Ok(octets);
        }
        if let Some(why) = self.outage.borrow().clone() {
            return Err(why);
        }
        let Ok(_permit) = self.reads.try_acquire() else {
            telemetry::BUCKET_READS_REFUSED.count(1);
            return Err(unavailable("too many reads wait for it (bucket.max_reads)"));
        };
        wait_outside(|| self.fetch(object, number, has_space))
    }

    fn prefetch(&self, objects: &mut dyn Iterator<Item = StoredObject>) {
        if self.outage.borrow().is_some() || !self.cache.may_grow() {
            return;
        }
        let Ok(_permit) = self.prefetches.try_acquire() else {
            return;
        };

        let mut bytes = 0;
        let uncached = objects.filter(|object| !self.cache.has((object.name.upload, object.name.first)));
        let wanted = Vec::from_iter(uncached.take_while(|object| {
            bytes += object.octets;
            bytes <= PREFETCH_BYTES
        }));
        // All objects of a prefetch together count as one read that waits.
        let (Some((first, others)), Ok(_read)) = (wanted.split_first(), self.reads.try_acquire()) else {
            return;
        };

        wait_outside(|| {
            // Download the first object alone, so that a bucket that is down does not get all these requests.
            if self.fetch(first, first.name.first, true).is_ok() {
                for loaded in self.download_with(&self.client, others).into_iter().flatten() {
                    self.keep(loaded.record(), &loaded.chunks().unwrap_or_default());
                }
            }
        });
    }

    fn download_all(&self, objects: &[StoredObject]) -> Vec<Result<LoadedObject, BucketError>> {
        self.download_with(&self.job_client(), objects)
    }

    fn upload_all(&self, objects: &[LoadedObject]) -> Result<(), BucketError> {
        self.wait_for(|client| check_marker(client, true))?;
        let uploads = objects
            .iter()
            .map(|object| upload(self.job_client(), object.clone()));
        self.start(try_join_all(uploads))().map(drop)
    }

    fn begin_restore(&self) -> Result<(), BucketError> {
        self.wait_for(note_earlier_store)
    }

    fn takes_direct_uploads(&self) -> bool {
        self.direct.is_enabled.load(Relaxed)
    }

    fn upload_directly(&self, store: &Store, id: CommandId, objects: Vec<LoadedObject>) -> DirectUpload<'_> {
        Box::pin(self.upload_new(store.of_tenant(None), id, objects))
    }

    fn note_fallback(&self, reason: &str) {
        telemetry::BUCKET_DIRECT_FALLBACKS.count(1);
        tracing::debug!(target: "angarium::store", reason, "a large message goes through the database");
    }
}

/// Checks that the URL is that of the store's objects. Any URL is right for a store that `is_new` to the bucket.
pub(crate) async fn check_marker(client: Arc<S3Client>, is_new: bool) -> Result<(), BucketError> {
    match client.get(MARKER, 0).await? {
        Some(content) if content.is_empty() => Ok(()),
        None if is_new => client.put(MARKER, Bytes::new(), now()).await,
        _ => Err(unavailable(format!(
            "it has no empty object \"{MARKER}\"; check bucket.url"
        ))),
    }
}

/// Writes and deletes a test object. This finds a wrong key or a missing bucket long before the first mail is old enough to be
/// moved.
pub(crate) async fn check_writable(client: Arc<S3Client>) -> Result<(), BucketError> {
    client.put(PROBE, Bytes::new(), now()).await?;
    client.delete(PROBE).await
}

pub(crate) async fn download(
    client: Arc<S3Client>,
    object: StoredObject,
) -> Result<LoadedObject, BucketError> {
    let content = client
        .get(&object.name.to_string(), object.octets as usize)
        .await?;
    let content = content.ok_or(BucketError::Missing(object.name));
    let loaded = content.and_then(|content| LoadedObject::verify(&object, content));
    if loaded.is_ok() {
        telemetry::BUCKET_OBJECTS_DOWNLOADED.count(1);
        client.lost.remove(object.name);
    } else {
        check_marker(Arc::clone(&client), false).await?;
        client.lost.add(object.name);
    }
    loaded
}

/// Uploads an object and reads it back, because it will be the only copy.
pub(crate) async fn upload(client: Arc<S3Client>, object: LoadedObject) -> Result<(), BucketError> {
    let (record, name) = (*object.record(), object.record().name);
    client
        .put(&name.to_string(), object.content(), name.upload.timestamp())
        .await?;
    drop(object);
    telemetry::BUCKET_OBJECTS_UPLOADED.count(1);
    download(client, record).await.map(drop)
}

pub(crate) async fn delete(client: Arc<S3Client>, name: ObjectName) -> Result<(), BucketError> {
    client.delete(&name.to_string()).await?;
    telemetry::BUCKET_OBJECTS_DELETED.count(1);
    Ok(())
}

/// Parses the name of an object. `None` for any name that a store with this prefix would not have written, such as the objects
/// below a longer prefix.
pub(crate) fn parse_name(text: &str) -> Option<ObjectName> {
    let (tenant, rest) = text.split_once('/')?;
    let mut parts = rest.split('-');
    let name = ObjectName {
        tenant: TenantId::new(tenant.parse().ok()?),
        blob: parts.next()?.parse().ok()?,
        first: parts.next()?.parse().ok()?,
        upload: parts.next()?.parse().ok()?,
    };
    (name.to_string() == text).then_some(name)
}

fn count_failure(_: &BucketError) {
    telemetry::BUCKET_REQUESTS_FAILED.count(1);
}
