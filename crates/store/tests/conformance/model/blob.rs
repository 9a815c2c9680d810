//! The data of messages in the model: in the store, in a bucket, and as uploads.

use std::{collections::BTreeMap, time::Duration};

use message::{
    id::{BlobId, Id, TenantId},
    time::Timestamp,
};
use store::{
    apply::Outcome,
    blob::BlobRef,
    command::{ChangeUploads, Offload},
    record::bucket::{ObjectName, StoredObject},
};

use super::{Model, Refusal};

/// No blob here has more chunks than one object takes.
#[derive(Clone, Default)]
pub(crate) struct Bucket {
    pub(crate) pending: BTreeMap<Id, ObjectName>,
    pub(crate) used: BTreeMap<BlobId, StoredObject>,
    pub(crate) unused: BTreeMap<(Timestamp, Id), ObjectName>,
}

impl Bucket {
    pub(super) fn release(&mut self, blob: BlobId, at: Timestamp) {
        if let Some(object) = self.used.remove(&blob) {
            self.discard(object.name, at);
        }
    }

    fn discard(&mut self, name: ObjectName, at: Timestamp) {
        if self.used.values().all(|object| object.name != name) {
            self.unused.insert((at, name.upload), name);
        }
    }
}

impl Model {
    pub(super) fn add_blob(&mut self, tenant: TenantId, blob: &BlobRef) -> Result<(), Refusal> {
        if self.blobs.insert(blob.id, (tenant, blob.clone())).is_some() {
            return Err("Exists");
        }
        Ok(())
    }

    pub(super) fn has_blob(&self, tenant: TenantId, blob: BlobId) -> bool {
        self.blobs.get(&blob).is_some_and(|(of, _)| *of == tenant)
    }

    /// Deletes blobs without references. The chunks of large ones stay until they are reaped.
    pub(super) fn delete_blobs(&mut self, at: Timestamp) {
        let references = self.references();
        for (id, (tenant, blob)) in self.blobs.extract_if(.., |id, _| !references.contains_key(id)) {
            if blob.chunks > 16 {
                self.deleted_blobs.insert(id, (tenant, blob.chunks));
            } else {
                self.bucket.release(id, at);
            }
        }
    }

    pub(super) fn offload(&mut self, command: &Offload, at: Timestamp) -> Result<Outcome, Refusal> {
        match command {
            Offload::Begin(name) => {
                self.bucket.pending.insert(name.upload, *name);
            }
            Offload::Finish(object) => self.finish_object(object, at),
            Offload::Replace(object) => {
                self.bucket.pending.get(&object.name.upload).ok_or("Stale")?;
                if self.has_blob(object.name.tenant, object.name.blob) {
                    self.bucket.release(object.name.blob, at);
                }
                self.finish_object(object, at);
            }
            Offload::Abandon(name) => {
                if self.bucket.pending.remove(&name.upload).is_some() {
                    self.bucket.discard(*name, at);
                }
            }
            Offload::Forget(since, name) => {
                self.bucket.unused.remove(&(*since, name.upload));
            }
        }
        Ok(Outcome::Done)
    }

    fn finish_object(&mut self, object: &StoredObject, at: Timestamp) {
        let name = object.name;
        let was_pending = self.bucket.pending.remove(&name.upload).is_some();
        if was_pending && self.has_blob(name.tenant, name.blob) && !self.bucket.used.contains_key(&name.blob)
        {
            self.bucket.used.insert(name.blob, *object);
        } else {
            self.bucket.discard(name, at);
        }
    }

    pub(super) fn change_uploads(
        &mut self,
        command: &ChangeUploads,
        at: Timestamp,
    ) -> Result<Outcome, Refusal> {
        let owner = (command.tenant, command.account);
        let mut uploads = self.uploads.remove(&owner).unwrap_or_default();
        if let Some(new) = &command.add {
            let blob = &new.sealed.blob;
            self.account(command.tenant, command.account)?;
            self.add_blob(command.tenant, blob)?;
            uploads.push((blob.id, blob.octets));
        }

        while uploads.iter().map(|(_, bytes)| bytes).sum::<u64>() > command.max_octets {
            uploads.remove(0);
        }
        uploads.retain(|(blob, _)| at <= blob.id().timestamp() + Duration::from_hours(24));

        if !uploads.is_empty() && self.accounts.contains_key(&owner) {
            self.uploads.insert(owner, uploads);
        }
        Ok(Outcome::Done)
    }
}
