//! Writes old records into a new data directory of format 3.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use message::id::ReceiptId;
use store::{
    backup::BackupError,
    disk,
    engine::{Engine as _, Group, fjall::FjallEngine},
    key::{Key, Keyspace},
    record::{self, mailbox::MailboxName, properties::Subscriptions},
};

use crate::{
    files::{STORE_TITLE, create_dir, io_error, unusable, write_format},
    journal::SEQUENCE_KEY,
    old_store::CACHE_BYTES,
    records::{self, Converted},
};

/// The oldest format that [`store`] opens.
const FORMAT: u32 = 3;
/// The folder of a data directory with the configurations that the old store kept.
pub(crate) const CONFIGURATIONS: &str = "earlier-configurations";
/// A batch is written when it has this many bytes.
const BATCH_BYTES: usize = 4 << 20;

/// A store that is being written. It has no file `format` until it is complete.
pub(crate) struct NewStore {
    dir: PathBuf,
    engine: FjallEngine,
    batch: BTreeMap<Key, Option<Bytes>>,
    batch_bytes: usize,
    /// The key of the last old record that was added.
    position: Option<Key>,
}

impl NewStore {
    /// Begins a store, or continues after the last batch that was written.
    pub(crate) fn open(dir: &Path) -> Result<Self, BackupError> {
        create_dir(dir)?;
        let engine = FjallEngine::open(&dir.join("store"), CACHE_BYTES).map_err(|why| unusable(dir, why))?;

        let saved = engine.get(&position_key())?;
        let position = saved.map(|saved| postcard::from_bytes(&saved)).transpose();
        Ok(Self {
            dir: dir.to_owned(),
            engine,
            batch: BTreeMap::new(),
            batch_bytes: 0,
            position: position.map_err(|why| unusable(dir, why))?,
        })
    }

    /// The key of the last old record that was added.
    pub(crate) const fn position(&self) -> Option<&Key> {
        self.position.as_ref()
    }

    /// Adds an old record. Adding it again does no harm.
    pub(crate) fn add(&mut self, key: Key, value: Bytes) -> Result<(), BackupError> {
        match records::convert(&key, value) {
            Converted::Dropped => {}
            Converted::Record(key, record) => self.put(key, record),
            Converted::Mailbox {
                record,
                name,
                is_subscribed,
                subscriptions,
            } => {
                self.put(key.clone(), record);
                self.subscribe(subscriptions, is_subscribed.then_some(name))?;
            }
            Converted::Configuration(receipt, texts) => self.save_configuration(receipt, &texts)?,
        }

        self.position = Some(key);
        if self.batch_bytes >= BATCH_BYTES {
            self.write_batch()?;
        }
        Ok(())
    }

    /// Makes what was added durable, together with the position.
    pub(crate) fn write_batch(&mut self) -> Result<(), BackupError> {
        let position = self.position.as_ref().map(postcard::to_vec).transpose();
        let position = position.map_err(|why| unusable(&self.dir, why))?;
        self.batch.insert(position_key(), position.map(Bytes::from));

        self.batch_bytes = 0;
        let writes = mem::take(&mut self.batch).into_iter().collect();
        Ok(self.engine.write(Group::new(writes, true))?)
    }

    /// Completes the store, whose newest command has this number.
    pub(crate) fn finish(mut self, sequence: u64) -> Result<(), BackupError> {
        let fields = postcard::to_vec(&sequence).map_err(|why| unusable(&self.dir, why))?;
        self.put(Key::new(Keyspace::Meta, SEQUENCE_KEY), records::record(&fields));
        self.position = None;
        self.write_batch()?;

        drop(self.engine);
        write_format(&self.dir, STORE_TITLE, FORMAT)
    }

    fn put(&mut self, key: Key, record: Bytes) {
        self.batch_bytes += key.bytes.len() + record.len();
        self.batch.insert(key, Some(record));
    }

    /// Writes an account's subscription to a mailbox. Without a name the record is still written, because an account without this
    /// record is subscribed to the usual mailboxes.
    fn subscribe(&mut self, key: Key, name: Option<MailboxName>) -> Result<(), BackupError> {
        let stored = match self.batch.get(&key) {
            Some(pending) => pending.clone(),
            None => self.engine.get(&key)?,
        };
        let stored = stored.map(|stored| record::decode(&stored)).transpose();
        let stored = stored.map_err(|why| unusable(&self.dir, why))?;

        let mut subscriptions = stored.unwrap_or(Subscriptions(BTreeSet::new()));
        subscriptions.0.extend(name);
        let record = record::encode(&subscriptions).map_err(|why| unusable(&self.dir, why))?;
        self.put(key, record);
        Ok(())
    }

    /// Writes the texts of an earlier configuration to files, because the new store keeps no configurations. The files are named after
    /// `receipt`, the id of the configuration's audit log entry.
    fn save_configuration(&self, receipt: ReceiptId, texts: &[String]) -> Result<(), BackupError> {
        let folder = self.dir.join(CONFIGURATIONS);
        for (number, text) in (1..).zip(texts) {
            create_dir(&folder)?;
            let path = folder.join(format!("{receipt}-{number}.toml"));
            disk::write_file(&path, 0o600, text.as_bytes()).map_err(io_error(&path))?;
        }
        Ok(())
    }
}

fn position_key() -> Key {
    Key::new(Keyspace::Meta, b"conversion".as_slice())
}
