//! Uploads large new mail while its client waits. The store holds the data meanwhile, and keeps it itself if this fails.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use config::Config;
use futures_util::future::try_join_all;
use message::id::CommandId;
use store::{
    blob::{BucketError, LoadedObject},
    command::{Batch, Command, Offload, Proposal},
    space::Space,
    store::Store,
};
use supervision::blocking;
use tokio::time::timeout;

use crate::{
    claims::Claim,
    client::{S3Client, unavailable},
    objects::{S3Bucket, upload},
};

/// Direct uploads are off if `store.tier_after` is longer than this, because the operator then wants recent mail in the database.
const MAX_TIER_AFTER: Duration = Duration::from_hours(1);

/// How long a client waits for the bucket: `bucket.timeout` divided by this, and more for each object.
const TIMEOUT_DIVISOR: u32 = 6;
const LIMIT_PER_OBJECT: Duration = Duration::from_secs(1);

/// Whether direct uploads are made.
#[derive(Default)]
pub(crate) struct DirectUploads {
    pub(crate) is_enabled: AtomicBool,
    /// A circuit breaker, so that not every message waits for a frozen bucket. The offloader resets it after a test upload.
    pub(crate) is_suspended: AtomicBool,
}

impl DirectUploads {
    pub(crate) fn configure(&self, store: &Store, config: &Config) {
        let is_enabled = store.is_remote() && config.store.tier_after <= MAX_TIER_AFTER;
        self.is_enabled.store(is_enabled, Relaxed);
    }
}

impl S3Bucket {
    pub(crate) async fn upload_new(
        &self,
        store: Store,
        id: CommandId,
        objects: Vec<LoadedObject>,
    ) -> Result<(), BucketError> {
        if self.direct.is_suspended.load(Relaxed) {
            return Err(unavailable("the last attempt to use it has failed"));
        }

        let limit = self.client.timeout / TIMEOUT_DIVISOR + LIMIT_PER_OBJECT * objects.len() as u32;
        let uploaded = self.run(move |client| async move {
            let result = timeout(limit, upload_and_cache(client, store, id, objects)).await;
            result.map_err(|_| unavailable(format!("an upload took more than {limit:?}")))?
        });

        if let Err(error) = uploaded.await {
            if !self.direct.is_suspended.swap(true, Relaxed) {
                tracing::warn!(target: "angarium::store", %error, "large mail goes through the database until the bucket works again");
            }
            *self.failure() = Some(error.to_string());
            return Err(error);
        }
        telemetry::BUCKET_DIRECT_UPLOADS.count(1);
        Ok(())
    }
}

async fn upload_and_cache(
    client: Arc<S3Client>,
    store: Store,
    id: CommandId,
    objects: Vec<LoadedObject>,
) -> Result<(), BucketError> {
    // Write the bucket's marker object before the store records its first object, because a store that has such records no longer writes
    // the marker.
    let bucket = S3Bucket::of(&store)?;
    if !bucket.is_claimed.load(Relaxed) {
        let reader = store.clone();
        let claim = blocking(move || Claim::of(&reader)).await;
        claim.map_err(unavailable)?.write(Arc::clone(&client)).await?;
        bucket.is_claimed.store(true, Relaxed);
    }

    // Record the objects in the store before uploading them, so that the offloader deletes whatever a kill leaves in the bucket.
    let mut begins = Vec::new();
    let mut uploads = Vec::new();
    for object in &objects {
        begins.push(Command::Offload(Offload::Begin(object.record().name)));
        uploads.push(upload(Arc::clone(&client), object.clone()));
    }
    let proposal = Proposal::new(id, id.id().timestamp(), Command::Batch(Batch(begins)));
    store.propose(proposal).await.map_err(unavailable)?;
    try_join_all(uploads).await?;

    blocking(move || cache(&store, &objects)).await
}

/// Puts the uploaded objects into the local cache, because the delivery that follows at once reads them. Blocks.
fn cache(store: &Store, objects: &[LoadedObject]) -> Result<(), BucketError> {
    let bucket = S3Bucket::of(store)?;
    for object in objects {
        if store.space(object.record().octets) == Space::Enough {
            bucket.keep(object.record(), &object.chunks()?);
        }
    }
    Ok(())
}
