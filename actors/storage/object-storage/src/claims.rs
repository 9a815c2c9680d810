//! Claims: empty objects that tell which stores have used a prefix.
//!
//! The name of a message's object does not tell its store. So where there is a second claim, objects that this store's records do
//! not name may be another store's mail.

use std::sync::Arc;

use bytes::Bytes;
use config::Config;
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    blob::BucketError,
    command::{Command, Save},
    key::{SYSTEM_TENANT, bucket::OWN_CLAIM},
    read::{
        ReadError,
        bucket::{fingerprint, unused, usage},
        outbound::saved,
    },
    record::bucket::OwnClaim,
    store::Store,
};

use crate::{
    client::{S3Client, now, unavailable},
    objects::{MARKER, S3Bucket, check_marker},
};

/// The names of all claims begin with this prefix. A claim is an empty object that shows that a store has used this part of the bucket.
pub(crate) const CLAIM_PREFIX: &str = "angarium-store-";

/// The name of a claim (an empty object that shows that a store has used the prefix) that stands for an earlier user of the prefix, which
/// may have left no claim of its own.
const EARLIER_CLAIM: &str = "angarium-store-earlier";

/// What a store knows of its use of the bucket.
#[derive(Clone)]
pub(crate) struct Claim {
    /// The name of this store's claim (the empty object that shows that the store uses the bucket); `None` until the store is set up.
    pub(crate) name: Option<String>,
    /// Whether the store has no object in the bucket.
    pub(crate) is_new: bool,
}

impl Claim {
    /// Reads from the store what it knows of its use of the bucket. Blocks.
    pub(crate) fn of(store: &Store) -> Result<Self, ReadError> {
        let view = store.snapshot().skip_unavailable();
        // A damaged key must not stop uploads.
        let fingerprint = match fingerprint(&view) {
            Err(ReadError::Damaged(_)) => None,
            read => read?,
        };
        let own = saved(&view, &OWN_CLAIM, SYSTEM_TENANT, "")?;
        let id = own.map(|OwnClaim(id)| id).or(fingerprint);

        let has_none = !view.is_partial() && usage(&view)?.objects == 0 && unused(&view, 1)?.is_empty();
        Ok(Self {
            name: id.map(|id| format!("{CLAIM_PREFIX}{id}")),
            is_new: has_none,
        })
    }

    /// Makes sure that the bucket has two empty objects: the marker, which shows that the URL is right, and the claim, which names this
    /// store.
    pub(crate) async fn write(self, client: Arc<S3Client>) -> Result<(), BucketError> {
        if !self.is_new {
            check_marker(Arc::clone(&client), false).await?;
        }

        // This store's claim object is written before the marker object, and read after it. So a marker that another node of this store
        // has just written is never taken for that of another store.
        let was_used = self.is_new && client.get(MARKER, 0).await?.is_some();
        if let Some(name) = &self.name
            && client.get(name, 0).await?.is_none()
        {
            if was_used {
                client.put(EARLIER_CLAIM, Bytes::new(), now()).await?;
            }
            client.put(name, Bytes::new(), now()).await?;
        }

        if self.is_new {
            check_marker(client, true).await?;
        }
        Ok(())
    }
}

/// Writes an empty object (a claim) that shows that another store has used the prefix, such as this store before a restore.
pub(crate) async fn note_earlier_store(client: Arc<S3Client>) -> Result<(), BucketError> {
    if client.get(MARKER, 0).await?.is_some() {
        client.put(EARLIER_CLAIM, Bytes::new(), now()).await?;
    }
    Ok(())
}

/// Gives a restored store a new claim (the empty object that identifies it in the bucket), because its original may still run with the
/// old one.
///
/// # Errors
/// When the store cannot be written.
pub async fn renew_claim(node: &Node) -> Result<(), Problem> {
    let save = Save::new(&OWN_CLAIM, SYSTEM_TENANT, "", &OwnClaim(node.ids.id()))?;
    node.propose(Command::Save(save)).await?;
    Ok(())
}

/// Whether any store has used the prefix in `bucket.url`. Needs no store, and writes nothing.
///
/// # Errors
/// If no bucket is configured, or it does not answer or refuses.
pub async fn is_prefix_used(config: &Config) -> Result<bool, BucketError> {
    let url = config.bucket.url.as_ref().ok_or(BucketError::NotConfigured)?;
    let client = S3Client::new(url, config).map_err(unavailable)?;
    let marker = client.get(MARKER, 0).await?;
    Ok(marker.is_some_and(|content| content.is_empty()))
}

/// Checks that `bucket.url` leads to the objects of the store, if it has any.
///
/// # Errors
/// Fails if the bucket lacks the store's marker object, or does not answer.
pub async fn check_prefix(node: &Node) -> Result<(), Problem> {
    if node.try_read(Claim::of).await?.is_new {
        return Ok(());
    }
    let bucket = S3Bucket::of(&node.store)?;
    bucket.run(|client| check_marker(client, false)).await?;
    Ok(())
}
