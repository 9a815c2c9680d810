//! The handle to the store: cheap to clone, and safe to use from any thread.

mod compaction;
mod encryption;
mod opening;
mod outage;

use std::{
    any::Any,
    sync::{Arc, atomic::Ordering::SeqCst},
    thread::JoinHandle,
};

use message::id::{BlobId, CommandId, MessageId, TenantId};
use parking_lot::{Mutex, RwLock};

use crate::{
    apply::Outcome,
    blob::{BlobError, BlobReader, BlobRef, BlobWriter, Bucket, LocatedChunk},
    command::{Command, Proposal},
    engine::{DiskUse, StoreError, remote::RemoteEngine},
    feed::Changes,
    key::{
        blob::{CHUNKS, UPLOADS},
        trail::TrailKey,
    },
    options::Options,
    prefetch::PrefetchMethod,
    propose::{Answer, ProposeError},
    queue::{Reply, Task},
    replica::Replica,
    shard::ShardLink,
    shared::Core,
    space::Space,
    statistics::Statistics,
    view::{DamagedRecords, View},
};

/// The bytes that each command counts towards the queue's size limit, in addition to its records and message data.
const COMMAND_OVERHEAD_BYTES: usize = 1024;

/// A data directory with this folder belongs to a member of a cluster.
pub const CLUSTER_DIR: &str = "cluster";

/// A handle to the store, which owns the committer thread for the whole life of the process.
#[derive(Clone)]
pub struct Store {
    inner: Arc<StoreParts>,
    tenant: Option<TenantId>,
}

struct StoreParts {
    core: Arc<Core>,
    committer: Mutex<Option<JoinHandle<()>>>,
    is_replica: bool,
    damaged: Arc<DamagedRecords>,
    options: RwLock<Options>,
    prefetch_method: RwLock<PrefetchMethod>,
}

impl Store {
    /// Proposes a command. The answer comes when the command is durable or rejected, which may take minutes
    /// during a compaction.
    ///
    /// The command is queued by this call, not by the first poll of the future. Dropping the future withdraws the command, unless
    /// it has been applied already. If the command accepts a message, [`recall`](Self::recall) tells afterwards whether it was
    /// applied.
    pub fn propose(&self, mut proposal: Proposal) -> impl Future<Output = Answer> + Send + use<> {
        if matches!(proposal.command, Command::SetWebhook(_)) {
            self.inner.core.has_webhooks.store(true, SeqCst);
        }
        proposal.has_events = self.has_events();
        let octets = COMMAND_OVERHEAD_BYTES + proposal.command.payload_octets();
        let reply = self.enqueue(Task::Propose(Box::new(proposal)), octets);
        async move { reply.await?.ok_or(ProposeError::Unknown) }
    }

    /// Warms the cache with the records that a command will read, so that the store's single writer thread does not wait for the
    /// disk. Blocks, and costs as much CPU time as applying the command.
    ///
    /// Call this before commands that read a record for each of many messages. Before `Append`, call it only if the account got
    /// no mail lately, because the account's counters are in memory otherwise.
    pub fn read_ahead(&self, proposal: &Proposal) {
        // With a remote engine, the committer itself fetches the records for all commands of a group at once.
        if self.is_remote() {
            return;
        }
        // The result of this dry run does not matter: the committer applies the command again, to the newest state.
        drop(proposal.apply(&|key| Ok(self.inner.core.get(key)?)));
    }

    /// Whether a message was accepted. The answer is known as long as the message's delivery history is kept. The query is
    /// answered after all commands that were proposed before it.
    pub fn recall(
        &self,
        tenant: TenantId,
        message: MessageId,
    ) -> impl Future<Output = Result<bool, ProposeError>> + Send + use<> {
        let step = TrailKey::accepted(message).key(tenant);
        let reply = self.enqueue(Task::Recall(step), 0);
        async move { Ok(reply.await?.is_some()) }
    }

    /// The [stored](crate::command::Command::keeps_result) outcome of a command; `None` if the command was rejected or
    /// withdrawn. The query is answered after all commands that were proposed before it.
    pub fn outcome(
        &self,
        id: CommandId,
    ) -> impl Future<Output = Result<Option<Outcome>, ProposeError>> + Send + use<> {
        self.enqueue(Task::Outcome(id), 0)
    }

    /// Waits until all commands that were proposed before are committed. In a cluster, the barrier commits an empty log entry.
    pub fn barrier(&self) -> impl Future<Output = Result<(), ProposeError>> + Send + use<> {
        let reply = self.enqueue(Task::Barrier, 0);
        async move { reply.await.map(drop) }
    }

    /// Whether this store belongs to a member of a cluster.
    #[must_use]
    pub fn is_replica(&self) -> bool {
        self.inner.is_replica
    }

    /// Tells the store of a cluster member (a replica) whether all other nodes can read the newest storage format. Until they
    /// can, the replica writes mail in the previous format.
    pub fn allow_newest_format(&self, is_allowed: bool) {
        self.inner.core.has_newest_format.store(is_allowed, SeqCst);
    }

    /// Whether the store's records are in a database on another server.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        self.inner.core.engine.remote().is_some()
    }

    /// The reason why the remote database cannot be used at the moment; `None` if it is available or the store is local.
    #[must_use]
    pub fn outage(&self) -> Option<StoreError> {
        self.inner
            .core
            .engine
            .remote()?
            .outage()
            .map(StoreError::Unavailable)
    }

    /// The reason why the remote database refused the last write, if it did.
    #[must_use]
    pub fn refusal(&self) -> Option<String> {
        self.inner.core.engine.remote()?.refusal()
    }

    /// The shards whose database was restored to a state from before a tenant was moved. The records of that tenant are then
    /// missing, or exist twice.
    #[must_use]
    pub fn outdated_shards(&self) -> Vec<String> {
        let remote = self.inner.core.engine.remote();
        remote.map(|engine| engine.outdated_shards()).unwrap_or_default()
    }

    /// The interface through which a cluster's replicated log drives this store.
    #[must_use]
    pub fn replica(&self) -> Replica {
        Replica(Arc::clone(&self.inner.core))
    }

    /// Returns the interface through which the writers (committers) of database shards take commands from this store and publish
    /// their changes.
    #[must_use]
    pub fn shard_link(&self) -> ShardLink {
        ShardLink(Arc::clone(&self.inner.core))
    }

    /// Registers the thread that applies commands for a store that has not started such a thread (the committer) itself. The
    /// thread must end when the store's queue of commands is closed, because [`Self::close`] waits for the thread.
    pub fn set_committer(&self, thread: JoinHandle<()>) {
        self.inner.committer.lock().get_or_insert(thread);
    }

    /// The store's engine, if that is a remote engine of type `E`.
    #[must_use]
    pub fn remote_engine<E: RemoteEngine>(&self) -> Option<&E> {
        let engine: &dyn Any = self.inner.core.engine.remote()?;
        engine.downcast_ref()
    }

    pub(crate) fn core(&self) -> &Core {
        &self.inner.core
    }

    fn enqueue(&self, task: Task, octets: usize) -> impl Future<Output = Reply> + Send + use<> {
        let reply = self.inner.core.queue.push(task, octets);
        async move { reply.await.unwrap_or(Err(ProposeError::Unknown)) }
    }

    /// Takes a snapshot of all data that is committed at this moment.
    #[must_use]
    pub fn snapshot(&self) -> View {
        let core = &self.inner.core;
        let mut view = View::new(
            core.engine.snapshot(),
            Arc::clone(&self.inner.damaged),
            Arc::clone(&core.keyring),
            self.tenant,
        );
        view.prefetch_method = *self.inner.prefetch_method.read();
        view.bucket = core.bucket.get().cloned();
        view
    }

    /// Sets the [prefetch](crate::prefetch) method for snapshots that are taken from now on.
    pub fn set_prefetch_method(&self, method: PrefetchMethod) {
        *self.inner.prefetch_method.write() = method;
    }

    /// Returns a handle whose snapshots hide the records of all other tenants. With `None`, snapshots show every tenant.
    #[must_use]
    pub fn of_tenant(&self, tenant: Option<TenantId>) -> Self {
        let inner = Arc::clone(&self.inner);
        Self { inner, tenant }
    }

    /// The tenant to which this handle is limited.
    #[must_use]
    pub const fn tenant(&self) -> Option<TenantId> {
        self.tenant
    }

    /// Begins to write a blob, such as the text of a message, in chunks.
    #[must_use]
    pub fn blob_writer(&self, tenant: TenantId, id: BlobId) -> BlobWriter {
        BlobWriter::new(Arc::clone(&self.inner.core), &self.options(), tenant, id)
    }

    /// Begins to write a blob that may go straight to the S3 bucket. Finish the blob with [`BlobWriter::seal_pending`] and
    /// [`Self::store_direct_blob`]. Until the command that refers to the blob is applied, only [`Self::blob_chunk`] can read
    /// it.
    #[must_use]
    pub fn direct_blob_writer(&self, tenant: TenantId, id: BlobId) -> BlobWriter {
        let mut writer = self.blob_writer(tenant, id);
        writer.is_direct = self.bucket().is_some_and(Bucket::takes_direct_uploads);
        writer
    }

    /// Returns a reader for the chunks of a blob.
    #[must_use]
    pub fn blob_reader(&self, tenant: TenantId, blob: &BlobRef) -> BlobReader {
        BlobReader::new(Arc::clone(&self.inner.core), tenant, blob.clone())
    }

    /// Reads one chunk of a blob. A caller that knows the size of the message need not look up the blob first. Blocks.
    pub fn blob_chunk(&self, tenant: TenantId, id: BlobId, number: u32) -> Result<bytes::Bytes, BlobError> {
        let core = &self.inner.core;
        if core.bucket.get().is_some()
            && let Some(stored) = core.held.get(tenant, id, number)
        {
            return core
                .keyring
                .open(&|key| core.key_record(key), (tenant, id, number), &stored);
        }
        core.chunk(tenant, id, number)
    }

    /// Reads a chunk whose location was looked up before. Blocks.
    pub fn read_chunk(&self, chunk: LocatedChunk) -> Result<bytes::Bytes, BlobError> {
        self.inner.core.read_chunk(chunk.address, chunk.location)
    }

    /// Sets the S3 bucket from which offloaded chunks are read. Only the first call has an effect.
    pub fn set_bucket(&self, bucket: Arc<dyn Bucket>) {
        self.inner.core.bucket.get_or_init(|| bucket);
    }

    /// The S3 bucket for message data, if [`Self::set_bucket`] has been called.
    #[must_use]
    pub fn bucket(&self) -> Option<&dyn Bucket> {
        self.inner.core.bucket.get().map(|bucket| &**bucket)
    }

    /// Deletes the chunks of a blob whose command was rejected. Does nothing if an applied command refers to the blob.
    pub fn discard_blob(&self, tenant: TenantId, blob: &BlobRef) {
        self.inner
            .core
            .discard_upload_chunks(tenant, blob.id, blob.chunks.saturating_sub(1));
    }

    /// Queues the deletion of abandoned uploads: blobs whose process ended before a command accepted them. Returns the number
    /// of such uploads. Blocks.
    pub fn discard_uploads(&self, is_abandoned: impl Fn(BlobId) -> bool) -> Result<u64, StoreError> {
        let view = self.snapshot();
        let mut discarded = 0;
        for upload in UPLOADS.keys(&view)? {
            let upload = upload?;
            if UPLOADS
                .parse(&upload.bytes)
                .is_none_or(|(_, id)| is_abandoned(id))
            {
                let chunks = view.keys(CHUNKS.related_key(&upload).into_range());
                let chunks = chunks.collect::<Result<_, _>>()?;
                drop(self.enqueue(Task::Discard { upload, chunks }, 0));
                discarded += 1;
            }
        }
        Ok(discarded)
    }

    /// Subscribes to the changes that are committed from now on.
    #[must_use]
    pub fn changes(&self) -> Changes {
        Changes(self.inner.core.feed.subscribe())
    }

    /// Makes commands that are proposed from now on publish their events on the change feed, until the returned guard is
    /// dropped.
    #[must_use]
    pub fn want_events(&self) -> Arc<()> {
        let subscriber = Arc::clone(&self.inner.core.event_subscribers);
        if self.is_replica() && Arc::strong_count(&subscriber) == 2 {
            // This is the node's first subscriber to events. Other nodes learn from any entry of the replicated log that events
            // are wanted, so commit an empty entry to tell them.
            drop(self.barrier());
        }
        subscriber
    }

    /// Whether a webhook or a subscriber, on this node or another, may want the events of commands.
    #[must_use]
    pub fn has_events(&self) -> bool {
        self.inner.core.has_events()
    }

    /// Waits until the store fails, and returns the reason. The process must then end.
    pub fn poisoned(&self) -> impl Future<Output = String> + Send + use<> {
        let mut failures = self.inner.core.failure.subscribe();
        async move {
            if let Ok(failure) = failures.wait_for(Option::is_some).await
                && let Some(reason) = failure.clone()
            {
                return reason;
            }
            // The store was closed without a failure, so this future never completes.
            std::future::pending().await
        }
    }

    /// Whether the disk has enough free space for a new message of `octets` bytes.
    #[must_use]
    pub fn space(&self, octets: u64) -> Space {
        let gauge = self.inner.core.gauge.as_ref();
        gauge.map_or(Space::Enough, |gauge| gauge.space(octets))
    }

    /// The store's current counters and measurements, for metrics and status output.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let core = &self.inner.core;
        let (queued, queued_octets) = core.queue.depth();
        Statistics {
            queued,
            queued_octets,
            free_octets: core.gauge.as_ref().map(|gauge| gauge.free()),
            damaged_records: self.inner.damaged.total_found(),
            compactions: core.engine.compactions(),
            ..core.statistics().clone()
        }
    }

    /// The disk space that the store uses, for each keyspace.
    #[must_use]
    pub fn disk_use(&self) -> DiskUse {
        self.inner.core.engine.disk_use()
    }

    /// A copy of the options that the store currently uses.
    #[must_use]
    pub fn options(&self) -> Options {
        self.inner.options.read().clone()
    }

    /// Changes the options of the running store. The size of the cache stays as it was when the store was opened.
    pub fn configure(&self, options: &Options) {
        let core = &self.inner.core;
        let mut current = self.inner.options.write();
        *current = Options {
            cache_octets: current.cache_octets,
            ..options.clone()
        };
        core.queue.configure(&current);
        drop(current);
        if let Some(gauge) = &core.gauge {
            gauge.configure(options.reserve_octets, options.reserve_file_octets);
        }
    }

    /// Refuses new commands, finishes the commands that are waiting, and stops the committer. Blocks. The files are closed when
    /// the last clone, view, reader and writer of the store is dropped.
    ///
    /// # Errors
    /// Returns [`StoreError::Poisoned`] if a write has failed.
    pub fn close(&self) -> Result<(), StoreError> {
        self.inner.stop();
        let failure = self.inner.core.failure.borrow().clone();
        failure.map_or(Ok(()), |reason| Err(StoreError::Poisoned(reason)))
    }
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").finish_non_exhaustive()
    }
}

impl StoreParts {
    fn stop(&self) {
        self.core.queue.close();
        let committer = self.committer.lock().take();
        // The result of the join is ignored, because a panic of the committer was reported when it happened.
        drop(committer.map(JoinHandle::join));
    }
}

impl Drop for StoreParts {
    fn drop(&mut self) {
        self.stop();
    }
}
