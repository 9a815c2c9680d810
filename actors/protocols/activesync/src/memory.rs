//! What this node remembers of devices between their requests. All of it may be lost: the client is then asked for a complete
//! request, or to synchronise.

use std::{collections::HashMap, sync::Arc, time::Duration};

use activesync::{SyncOptions, SyncState};
use message::{AccountId, MailboxId};
use operation_schema::Problem;
use parking_lot::Mutex;
use runtime::keyed_semaphore::KeyedSemaphore;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, oneshot},
    time::Instant,
};

/// The most devices that are remembered for an account, which is also the store's limit.
const MAX_DEVICES: usize = 30;
/// A device is forgotten after two of the longest heartbeats.
const KEPT: Duration = Duration::from_secs(2 * 3600);
/// The most requests of an account that are in progress, or whose large response is not read yet.
const REQUESTS_PER_ACCOUNT: usize = 4;
/// The most MiB of large requests and responses in memory.
const LARGE_BODIES: usize = 512;

/// What the requests of ActiveSync share.
pub struct ActiveSyncService {
    /// The remembered devices of each account. The most recently used device comes last.
    devices: Mutex<HashMap<AccountId, Vec<(Instant, DeviceMemory)>>>,
    turns: KeyedSemaphore<AccountId, REQUESTS_PER_ACCOUNT>,
    large_bodies: Arc<Semaphore>,
}

#[derive(Default)]
pub(crate) struct DeviceMemory {
    id: String,
    /// For each folder, the state in its last sync key, and whether a Ping has reported a change since then. Ping needs this
    /// because it carries no keys.
    pub(crate) states: HashMap<MailboxId, (SyncState, bool)>,
    /// The heartbeat and the folders of the last Ping.
    pub(crate) ping: (Option<Duration>, Vec<MailboxId>),
    pub(crate) sync: Option<SyncRequest>,
    /// Dropping this sender ends the device's waiting request.
    pub(crate) waiting: Option<oneshot::Sender<()>>,
}

/// A Sync without its commands.
#[derive(Clone, Default)]
pub(crate) struct SyncRequest {
    pub(crate) folders: Vec<FolderRequest>,
    pub(crate) wait: Option<Duration>,
    pub(crate) window: Option<usize>,
}

#[derive(Clone)]
pub(crate) struct FolderRequest {
    pub(crate) id: String,
    /// The folder's sync key. `None` if the answer had a new key, which the client may or may not have received.
    pub(crate) key: Option<String>,
    pub(crate) get_changes: bool,
    pub(crate) window: usize,
    pub(crate) options: Option<SyncOptions>,
}

impl Default for ActiveSyncService {
    fn default() -> Self {
        Self {
            devices: Mutex::default(),
            turns: KeyedSemaphore::default(),
            large_bodies: Arc::new(Semaphore::new(LARGE_BODIES)),
        }
    }
}

impl ActiveSyncService {
    pub(crate) fn remember<T>(
        &self,
        account: AccountId,
        id: &str,
        work: impl FnOnce(&mut DeviceMemory) -> T,
    ) -> T {
        let mut accounts = self.devices.lock();
        if accounts.len() == accounts.capacity() && !accounts.contains_key(&account) {
            accounts.retain(|_, devices| devices.last().is_some_and(|(used, _)| used.elapsed() < KEPT));
        }
        let devices = accounts.entry(account).or_insert_with(|| Vec::with_capacity(1));
        let mut memory = match devices.iter().position(|(_, device)| device.id == id) {
            Some(index) => devices.remove(index).1,
            None => DeviceMemory {
                id: id.to_owned(),
                ..DeviceMemory::default()
            },
        };
        let result = work(&mut memory);
        devices.drain(..devices.len().saturating_sub(MAX_DEVICES - 1));
        devices.push((Instant::now(), memory));
        result
    }

    pub(crate) async fn turn(&self, account: AccountId) -> Result<OwnedSemaphorePermit, Problem> {
        Ok(self.turns.of(account).acquire_owned().await?)
    }

    /// Counts a body against the memory limit until the permit is dropped. Bodies below 1 MiB are bounded by the limit on requests
    /// for each account.
    pub(crate) fn reserve(&self, octets: usize) -> Result<OwnedSemaphorePermit, Problem> {
        let permit =
            Arc::clone(&self.large_bodies).try_acquire_many_owned((octets >> 20).min(LARGE_BODIES) as u32);
        permit.map_err(|_| Problem::unavailable("too many large messages are being transferred"))
    }
}
