//! Commands on uploads, and on objects in a bucket.

use std::sync::Arc;

use message::{id::Id, time::Timestamp};
use store::{
    command::*,
    record::{
        blob::BlobRow,
        bucket::{ObjectName, StoredObject},
    },
};

use super::{
    Generator, Seed,
    imap::data,
    pick::{nth, pick_account},
};
use crate::model::Model;

impl Generator {
    pub(super) fn blob(&mut self, seed: Seed, model: &Model) -> Command {
        match seed[0] % 8 {
            0 => self.remove(seed, model),
            1 | 2 => self.upload(seed, model),
            _ => Command::Offload(self.offload(seed, model)),
        }
    }

    fn upload(&mut self, seed: Seed, model: &Model) -> Command {
        let [_, a, b, c, d, e] = seed;
        // The account of an earlier upload may be deleted.
        let earlier = nth(model.uploads.keys().copied(), b).filter(|_| a < 80);
        let (tenant, account) = earlier.unwrap_or(pick_account(seed, model).0);

        let mut id = self.new_id();
        if e < 80 {
            // It expires within the next few commands.
            let yesterday = Timestamp::from_secs(self.now().as_secs() - 86_400 + u64::from(e % 8));
            id = Id::compose(yesterday, id.node(), id.tail());
        }
        Command::ChangeUploads(ChangeUploads {
            tenant,
            account,
            add: (c > 50).then(|| Arc::new(data(id.into()).into())),
            max_octets: u64::from(d % 10) * 4500,
        })
    }

    /// Any step for an object in any state, as when two nodes work at the same time.
    fn offload(&mut self, [_, a, b, c, d, _]: Seed, model: &Model) -> Offload {
        let bucket = &model.bucket;
        if c < 30
            && let Some(((since, _), name)) = nth(bucket.unused.iter(), b)
        {
            return Offload::Forget(*since, *name);
        }

        let known = match a % 8 {
            0 => nth(bucket.unused.values(), b),
            1 => nth(bucket.used.values(), b).map(|object| &object.name),
            2..=4 => nth(bucket.pending.values(), b),
            _ => None,
        };
        let Some(&name) = known else {
            let upload = self.new_id();
            let stored = nth(model.blobs.values(), b % 6).map(|(tenant, blob)| (*tenant, blob.id));
            let (tenant, blob) = stored.unwrap_or((DEFAULT_TENANT, upload.into()));
            return Offload::Begin(ObjectName {
                tenant,
                blob,
                first: 0,
                upload,
            });
        };

        let blob = model
            .blobs
            .get(&name.blob)
            .map_or(data(name.blob).blob, |(_, blob)| blob.clone());
        let object = StoredObject {
            name,
            octets: d.into(),
            checksum: [d; 32],
            blob: BlobRow::new(&blob, 1),
        };
        match c % 6 {
            0 => Offload::Abandon(name),
            1 | 2 => Offload::Replace(object),
            _ => Offload::Finish(object),
        }
    }
}
