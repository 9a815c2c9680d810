//! The constructors of [`Store`]: they open an engine, build the shared state, and start the committer.

use std::{
    path::Path,
    sync::{Arc, atomic::AtomicBool},
};

use parking_lot::{Mutex, RwLock};
use tokio::sync::{broadcast, watch};

use super::{CLUSTER_DIR, Store, StoreParts};
use crate::{
    apply::Writes,
    blob::Keyring,
    committer::Committer,
    disk::Lock,
    engine::{
        Engine, StoreError,
        fjall::recovery::RecoveringEngine,
        memory::MemoryEngine,
        remote::{QueueControl as _, RemoteEngine},
        sequence,
    },
    feed::MAX_FEED,
    layout::OpenError,
    mark::Mark,
    open::{self, OpenReport, Opened},
    options::Options,
    propose::ProposeError,
    queue::Queue,
    read::webhook,
    shared::Core,
    space::SpaceGauge,
    statistics::Statistics,
};

/// The files of a store that has a data directory.
struct StoreFiles<'a> {
    dir: &'a Path,
    gauge: Arc<SpaceGauge>,
    lock: Lock,
    mark: Mark,
}

impl Store {
    /// Opens or creates the store of a data directory. Blocks.
    pub fn open(dir: &Path, options: Options) -> Result<(Self, OpenReport), OpenError> {
        let Opened {
            engine,
            mark,
            gauge,
            lock,
            mut report,
        } = open::open(dir, &options)?;

        let gauge = Arc::new(gauge);
        let engine = RecoveringEngine::new(engine, Arc::clone(&gauge)).map_err(OpenError::io(dir))?;
        let files = StoreFiles {
            dir,
            gauge,
            lock,
            mark,
        };

        let is_replica = dir.join(CLUSTER_DIR).try_exists().map_err(OpenError::io(dir))?;
        let store = Self::start(
            Box::new(engine),
            report.sequence,
            options,
            Some(files),
            is_replica,
        );
        let store = store.map_err(OpenError::io(dir))?;

        // Delete the chunks of unfinished uploads. Not in a cluster, where the uploads may belong to other nodes, or to log
        // entries that are not applied yet.
        if !is_replica {
            let discarded = store.discard_uploads(|_| true);
            report.swept_uploads = discarded.map_err(|error| OpenError::damaged(dir, error))?;
        }
        Ok((store, report))
    }

    /// Opens a store whose records are in a remote engine. The data directory holds only the node's own files. Blocks.
    pub fn open_remote(
        dir: &Path,
        engine: impl RemoteEngine,
        options: Options,
    ) -> Result<(Self, OpenReport), OpenError> {
        let (store, mut report) = Self::start_remote(dir, engine, options, false)?;

        let discarded = store.discard_uploads(|_| true).map_err(std::io::Error::other);
        report.swept_uploads = discarded.map_err(OpenError::io(dir))?;
        Ok((store, report))
    }

    /// Opens a store whose records are in a remote engine with [shards](crate::shard). The caller starts the shards'
    /// committers. Blocks.
    pub fn open_sharded(
        dir: &Path,
        engine: impl RemoteEngine,
        options: Options,
    ) -> Result<(Self, OpenReport), OpenError> {
        Self::start_remote(dir, engine, options, true)
    }

    fn start_remote(
        dir: &Path,
        engine: impl RemoteEngine,
        options: Options,
        is_replica: bool,
    ) -> Result<(Self, OpenReport), OpenError> {
        let opened = open::remote::open(dir, engine, &options)?;
        let report = opened.report;
        let files = StoreFiles {
            dir,
            gauge: Arc::new(opened.gauge),
            lock: opened.lock,
            mark: opened.mark,
        };
        let engine = Box::new(opened.engine);

        let store = Self::start(engine, report.sequence, options, Some(files), is_replica);
        Ok((store.map_err(OpenError::io(dir))?, report))
    }

    /// Makes an empty store that keeps everything in memory.
    pub fn memory() -> Result<Self, StoreError> {
        Self::over(MemoryEngine::default(), Options::default())
    }

    /// Makes a store on top of the given engine, without a data directory.
    pub fn over(engine: impl Engine, options: Options) -> Result<Self, StoreError> {
        Self::without_files(engine, options, false)
    }

    /// Makes the store of a cluster member on top of the given engine, without a data directory.
    pub fn replica_over(engine: impl Engine, options: Options) -> Result<Self, StoreError> {
        Self::without_files(engine, options, true)
    }

    fn without_files(engine: impl Engine, options: Options, is_replica: bool) -> Result<Self, StoreError> {
        let sequence = sequence::decode(engine.get(&sequence::key())?)?;
        let store = Self::start(Box::new(engine), sequence, options, None, is_replica);
        store.map_err(|error| StoreError::Unreadable(error.to_string()))
    }

    /// Builds the store around an opened engine. Starts the committer thread, unless the store is a replica.
    fn start(
        engine: Box<dyn Engine>,
        sequence: u64,
        options: Options,
        files: Option<StoreFiles<'_>>,
        is_replica: bool,
    ) -> std::io::Result<Self> {
        let dir = files.as_ref().map(|files| files.dir.to_path_buf());
        let (gauge, lock, mark) = match files {
            Some(files) => (Some(files.gauge), Some(files.lock), Some(Mutex::new(files.mark))),
            None => (None, None, None),
        };

        let owners = webhook::owners(&engine.snapshot().into());
        let keyring = Arc::new(Keyring::load_from_engine(&*engine, dir).map_err(std::io::Error::other)?);
        let core = Arc::new(Core {
            engine,
            queue: Arc::new(Queue::new(&options)),
            feed: broadcast::Sender::new(MAX_FEED),
            statistics: Mutex::new(Statistics {
                sequence,
                ..Statistics::default()
            }),
            bucket: Default::default(),
            held: Default::default(),
            keyring,
            gauge,
            mark,
            has_newest_format: AtomicBool::new(!is_replica),
            has_webhooks: AtomicBool::new(!owners.is_ok_and(|owners| owners.is_empty())),
            event_subscribers: Arc::default(),
            has_remote_subscribers: AtomicBool::new(false),
            is_full: AtomicBool::new(false),
            compacting: Mutex::default(),
            failure: watch::Sender::new(None),
            _lock: lock,
        });

        core.update_key_file();
        if let Some(remote) = core.engine.remote() {
            remote.attach(core.link());
        }

        let committer = Committer {
            core: Arc::clone(&core),
            sequence,
            has_room: true,
            deferred: Writes::default(),
        };

        let thread = std::thread::Builder::new().name("committer".to_owned());
        let committer = Mutex::new(if is_replica {
            // A store without its own committer thread refuses commands at first. It accepts them once the cluster's replicated
            // log, or the committers of its shards, begin to read the queue.
            core.queue.refuse(&ProposeError::Overloaded);
            None
        } else {
            Some(thread.spawn(move || committer.run())?)
        });

        let inner = Arc::new(StoreParts {
            core,
            committer,
            is_replica,
            damaged: Arc::default(),
            options: RwLock::new(options),
            prefetch_method: RwLock::default(),
        });
        Ok(Self { inner, tenant: None })
    }
}
