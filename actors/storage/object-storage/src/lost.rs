//! The objects that this node has found missing or wrong, for `bucket status` and its alert.
//!
//! Their names are also in a file in the data directory, so that a restart does not end the alert.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use message::id::{BlobId, TenantId};
use parking_lot::Mutex;
use store::{
    disk,
    engine::StoreError,
    read::bucket::object,
    record::bucket::{ObjectName, StoredObject},
    store::Store,
    view::View,
};

use crate::objects::{S3Bucket, parse_name};

const FILE: &str = "lost-objects";

/// The most lost objects that are remembered. `check store` names all others.
const MAX_REMEMBERED: usize = 100;

/// An object of this blob that this node has found missing or damaged. Does not ask the bucket.
#[must_use]
pub fn known_lost_object(store: &Store, tenant: TenantId, blob: BlobId) -> Option<ObjectName> {
    let names = S3Bucket::of(store).ok()?.client.lost.names.lock();
    names
        .iter()
        .find(|name| name.tenant == tenant && name.blob == blob)
        .copied()
}

pub(crate) struct LostObjects {
    names: Mutex<Vec<ObjectName>>,
    path: PathBuf,
}

impl LostObjects {
    pub(crate) fn open(data: &Path) -> Self {
        let path = data.join(FILE);
        let text = fs::read_to_string(&path).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(target: "angarium::store", path = %path.display(), %error, "cannot read the list of lost objects");
            }
            String::new()
        });

        Self {
            names: Mutex::new(text.lines().filter_map(parse_name).collect()),
            path,
        }
    }

    pub(crate) fn add(&self, name: ObjectName) {
        let mut names = self.names.lock();
        if names.len() < MAX_REMEMBERED && !names.contains(&name) {
            names.push(name);
            self.save(&names);
        }
    }

    pub(crate) fn remove(&self, name: ObjectName) {
        let mut names = self.names.lock();
        if names.contains(&name) {
            names.retain(|other| *other != name);
            self.save(&names);
        }
    }

    fn save(&self, names: &[ObjectName]) {
        let text = String::from_iter(names.iter().map(|name| format!("{name}\n")));
        if let Err(error) = disk::write_file(&self.path, 0o644, text.as_bytes()) {
            tracing::warn!(target: "angarium::store", path = %self.path.display(), %error, "cannot write the list of lost objects");
        }
    }

    /// The first lost object that a message still needs. Blocks.
    pub(crate) fn first_needed(&self, view: &View) -> Result<Option<StoredObject>, StoreError> {
        let names = self.names.lock().clone();
        for name in names {
            let record = object(view, name.tenant, name.blob, name.first)?;
            if record.is_some_and(|record| record.name == name) {
                return Ok(record);
            }
            self.remove(name);
        }
        Ok(None)
    }

    /// Describes the first lost object that a message still needs. Blocks.
    pub(crate) fn problem(&self, view: &View) -> Result<Option<String>, StoreError> {
        Ok(self.first_needed(view)?.map(|StoredObject { name, .. }| {
            format!("the object {name} is missing or damaged, so a message cannot be read; `angarium check store` finds all such messages")
        }))
    }
}
