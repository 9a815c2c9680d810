//! Encrypts the data that was stored before the store's encryption of records was turned on.
//!
//! One pass is enough, because everything that is written meanwhile is encrypted. The pass only collects keys: the committer
//! reads their newest values and writes them again, so no concurrent change is undone. Each step is atomic, and a new pass
//! skips data that is already encrypted.

use message::id::{CommandId, Id};

use crate::{
    blob::{
        BucketError, EncryptionError, LoadedObject, OBJECTS_AT_ONCE,
        key_changes::{build_encryption_marker_command, unexpected_encoding_error},
    },
    chunk,
    command::{Command, Offload, Proposal},
    engine::StoreError,
    key::{Key, KeyRange, Keyspace, bucket::OBJECTS, encryption::COMPLETE},
    propose::ProposeError,
    queue::Task,
    record::{
        self,
        bucket::{ObjectContent, ObjectName, StoredObject},
    },
    sealing::needs_encryption,
    space::Space,
    store::Store,
};

/// How many bytes of old data one step of the encryption pass reads. Deliveries wait while the committer rewrites that much data.
const BYTES_PER_ENCRYPTION_STEP: u64 = 1 << 20;
/// The bytes that each record counts in addition to its value, when the work of one step of encrypting old data is measured
/// against `BYTES_PER_ENCRYPTION_STEP`.
const RECORD_OVERHEAD_BYTES: u64 = 512;
/// A step of encrypting old data is refused unless the disk has room for this many bytes of new mail.
const MIN_FREE_DISK_BYTES_FOR_STEP: u64 = 64 << 20;

/// Why a step of encrypting old data has failed. The step can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum OldDataError {
    /// The store cannot be read, or its disk is nearly full.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The store does not accept changes at the moment.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// An encryption key is not available.
    #[error(transparent)]
    Encryption(#[from] EncryptionError),
    /// An object cannot be downloaded from the S3 bucket, or uploaded to it.
    #[error(transparent)]
    Bucket(#[from] BucketError),
}

/// A pass that encrypts all plain-text records, chunks and S3 objects of a store [with encryption turned
/// on](crate::view::View::is_sealed).
#[derive(Debug)]
pub struct OldData {
    /// The ranges of keys whose records are still to be encrypted. The next range to process is the last in the list.
    ranges: Vec<KeyRange>,
}

#[derive(Default)]
struct DataToEncrypt {
    keys: Vec<Key>,
    objects: Vec<StoredObject>,
    bytes: u64,
    rest: Option<KeyRange>,
}

impl Default for OldData {
    fn default() -> Self {
        // The chunks of messages come last, because they take longest.
        let others = Keyspace::with_tables().filter(|space| *space != Keyspace::Blob);
        let mut ranges: Vec<_> = others.chain([Keyspace::Blob]).map(KeyRange::all).collect();
        ranges.reverse();
        Self { ranges }
    }
}

impl OldData {
    /// Encrypts the next portion of data, and returns the bytes read. The last step sets the marker that [all data is
    /// encrypted](crate::view::View::is_all_encrypted). Blocks.
    pub fn step(&mut self, store: &Store, new_id: &dyn Fn() -> Id) -> Result<u64, OldDataError> {
        let Some(range) = self.ranges.last() else {
            let id = new_id();
            propose(
                store,
                id,
                build_encryption_marker_command(COMPLETE, id.timestamp())?,
            )?;
            return Ok(0);
        };

        let page = DataToEncrypt::read(store, range)?;
        if !page.keys.is_empty() {
            if store.space(MIN_FREE_DISK_BYTES_FOR_STEP) == Space::Low {
                return Err(StoreError::Full.into());
            }
            perform(store, Task::Encrypt(page.keys))?;
        }
        if !page.objects.is_empty() {
            replace_objects(store, &page.objects, new_id)?;
        }

        self.ranges.pop();
        self.ranges.extend(page.rest);
        Ok(page.bytes)
    }
}

impl DataToEncrypt {
    fn read(store: &Store, range: &KeyRange) -> Result<Self, StoreError> {
        let view = store.snapshot();
        let mut page = Self::default();
        for row in view.stored_rows(range.clone()) {
            let (name, stored) = row?;
            let key = Key::new(range.space, &*name);
            page.bytes += RECORD_OVERHEAD_BYTES + stored.len() as u64;

            if OBJECTS.has(&key)
                && let Ok(object) = record::decode::<StoredObject>(&stored)
            {
                page.bytes += object.octets;
                page.objects.push(object);
                page.keys.push(key);
            } else if needs_encryption(&key, &stored) {
                page.keys.push(key);
            }

            if page.bytes >= BYTES_PER_ENCRYPTION_STEP || page.objects.len() == OBJECTS_AT_ONCE {
                page.rest = Some(range.clone().after(Some(&name)));
                break;
            }
        }
        Ok(page)
    }
}

/// Uploads encrypted copies of objects under new names. The old objects are then deleted like any unused objects.
fn replace_objects(
    store: &Store,
    objects: &[StoredObject],
    new_id: &dyn Fn() -> Id,
) -> Result<(), OldDataError> {
    let bucket = store.bucket().ok_or(BucketError::NotConfigured)?;
    let mut copies = Vec::new();
    for object in bucket.download_all(objects) {
        copies.extend(encrypted_copy(store, &object?, new_id())?);
    }
    if copies.is_empty() {
        return Ok(());
    }

    for copy in &copies {
        propose(
            store,
            new_id(),
            Command::Offload(Offload::Begin(copy.record().name)),
        )?;
    }
    bucket.upload_all(&copies)?;
    for copy in &copies {
        propose(
            store,
            new_id(),
            Command::Offload(Offload::Replace(*copy.record())),
        )?;
    }
    Ok(())
}

/// Makes an encrypted copy of an object, named by `upload`. Returns `None` if the object is encrypted already.
fn encrypted_copy(
    store: &Store,
    object: &LoadedObject,
    upload: Id,
) -> Result<Option<LoadedObject>, OldDataError> {
    let old = object.chunks()?;
    if !old.iter().any(|(_, stored)| chunk::is_unencrypted(stored)) {
        return Ok(None);
    }

    let StoredObject { name, blob, .. } = *object.record();
    let core = store.core();
    let key = core
        .keyring
        .tenant_key(&|key| core.key_record(key), name.tenant)?;
    let chunks = old
        .iter()
        .map(|(number, stored)| chunk::encrypt(stored, key, (name.tenant, name.blob, *number)));
    let chunks = chunks.collect::<Result<_, _>>()?;

    let content = record::encode(&ObjectContent { blob, chunks }).map_err(unexpected_encoding_error)?;
    Ok(Some(LoadedObject::new(
        ObjectName { upload, ..name },
        blob,
        content,
    )))
}

fn propose(store: &Store, id: Id, command: Command) -> Result<(), ProposeError> {
    let proposal = Proposal::new(CommandId::new(id), id.timestamp(), command);
    perform(store, Task::Propose(Box::new(proposal)))
}

fn perform(store: &Store, task: Task) -> Result<(), ProposeError> {
    let reply = store.core().queue.push(task, 0).blocking_recv();
    reply.unwrap_or(Err(ProposeError::Unknown)).map(drop)
}
