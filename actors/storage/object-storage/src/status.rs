//! The operation `bucket status`.

use operation_schema::{Octets, Problem, Server, Spec};
use runtime::admin::{AdminContext, Call, Operation};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    read::bucket::{pending, unused, usage},
    store::Store,
};

use crate::objects::S3Bucket;

/// Unfinished and unused objects are counted up to this number.
const MAX_COUNTED: usize = 10_000;

/// Show how much mail is in object storage, and whether the bucket works
#[derive(Deserialize, JsonSchema)]
pub struct BucketStatus {}

/// The state of the object storage.
#[derive(Serialize, JsonSchema)]
pub struct BucketReport {
    /// The bucket, if one is configured.
    url: Option<String>,
    /// Why the last attempt to use the bucket failed (there is one every minute), or which object this node has found lost.
    pub problem: Option<String>,
    /// Objects with message data.
    objects: u64,
    /// The total size of the objects with message data.
    size: Octets,
    /// Uploads that are running or have failed in the last hour, up to 10,000.
    unfinished: usize,
    /// Objects that wait for their deletion, up to 10,000.
    unused: usize,
    /// The size of this node's cache.
    cached: Octets,
}

impl BucketReport {
    /// Reads the state without asking the bucket.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub async fn read(context: &AdminContext) -> Result<Self, Problem> {
        let url = context.config().bucket.url.as_ref().map(ToString::to_string);
        context.try_read(|store| Self::of(store, url)).await
    }

    fn of(store: &Store, url: Option<String>) -> Result<Self, Problem> {
        let view = store.snapshot();
        let usage = usage(&view)?;
        let (cached, problem) = match S3Bucket::of(store) {
            Ok(bucket) => {
                let lost = bucket.client.lost.problem(&view)?;
                (bucket.cache.octets(), bucket.failure().clone().or(lost))
            }
            Err(why) => (0, (usage.objects > 0).then(|| why.to_string())),
        };
        Ok(Self {
            url,
            problem,
            objects: usage.objects,
            size: Octets(usage.octets),
            unfinished: pending(&view, MAX_COUNTED)?.len(),
            unused: unused(&view, MAX_COUNTED)?.len(),
            cached: Octets(cached),
        })
    }
}

impl Operation for BucketStatus {
    const SPEC: Spec = Spec::read("bucket status").on(Server::Running);
    type Answer = BucketReport;

    async fn run(self, context: &AdminContext, _: &Call) -> Result<BucketReport, Problem> {
        BucketReport::read(context).await
    }
}
