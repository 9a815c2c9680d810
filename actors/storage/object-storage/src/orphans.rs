//! Orphans: objects that no record names, as after a restore of the database to an earlier time.
//!
//! Every upload is recorded before it begins, and the records are read after the bucket is listed. So an upload in progress is never
//! taken for an orphan. `bucket clean` only records orphans as unused, which the store refuses for an object in use. The offloader
//! then deletes them like deleted mail, after `bucket.delete_after`.

use std::{fmt, ops::ControlFlow};

use message::time::Timestamp;
use operation_schema::{Octets, Problem, Server, Spec, Time, text::size};
use runtime::{
    admin::{AdminContext, Call, Changed, Operation},
    node::Node,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::{
    command::{Batch, Command, MAX_BATCH, Offload},
    engine::StoreError,
    read::bucket::{in_use, pending_or_unused},
    record::bucket::ObjectName,
    store::Store,
    view::View,
};
use supervision::blocking;

use crate::{
    claims::{CLAIM_PREFIX, Claim, note_earlier_store},
    objects::{MARKER, S3Bucket, parse_name},
};

/// The objects below `bucket.url` that no record names.
#[derive(Default)]
pub struct Orphans {
    /// The names and sizes of the orphans.
    pub(crate) objects: Vec<(ObjectName, u64)>,
    other_claims: Vec<String>,
    /// Whether another store has used the same prefix.
    pub(crate) is_shared: bool,
}

impl Orphans {
    /// Compares the bucket with the records. `watch` is called for each page of the list, and may stop the search. Blocks.
    ///
    /// # Errors
    /// If the bucket cannot be listed, any part of the store cannot be read, or the search is stopped.
    pub fn find(store: &Store, watch: &mut dyn FnMut() -> ControlFlow<()>) -> Result<Self, Problem> {
        let store = store.of_tenant(None);
        if let Some(shard) = store.outdated_shards().first() {
            return Err(Problem::failed(format!(
                "the shard {shard} is from before a move of a tenant, whose objects are still needed; restore all shards to the same time"
            )));
        }

        let bucket = S3Bucket::of(&store)?;
        let claim = Claim::of(&store)?;
        let mut orphans = Self::default();

        let marker = bucket.wait_for(|client| async move { client.get(MARKER, 0).await })?;
        if marker.is_none() && claim.is_new {
            return Ok(orphans);
        }
        let location = bucket.wait_for(|client| async move { client.locate(MARKER).await })?;

        // Remember the pending and unused objects first: they may be listed, and then deleted and forgotten before the search ends.
        let known_before = pending_or_unused(&store.snapshot())?;
        let mut has_own_claim = false;
        let mut token: Option<String> = None;
        loop {
            let location = location.clone();
            let page = bucket
                .wait_for(|client| async move { client.list(&location, "", token.as_deref()).await })?;

            let mut listed = Vec::new();
            for (name, bytes) in page.objects {
                if let Some(object) = parse_name(&name) {
                    listed.push((object, bytes));
                } else if Some(&name) == claim.name.as_ref() {
                    has_own_claim = true;
                } else if is_claim(&name) {
                    orphans.other_claims.push(name);
                }
            }
            listed.retain(|(name, _)| !known_before.contains(&name.upload));
            remove_used(&store.snapshot(), &mut listed)?;
            orphans.objects.extend(listed);

            token = page.next;
            if token.is_none() {
                break;
            }
            if watch().is_break() {
                return Err(Problem::failed("the search was stopped"));
            }
        }

        // Objects change their state meanwhile, but one view has each of them in one of the three tables.
        let view = store.snapshot();
        let known = pending_or_unused(&view)?;
        orphans.objects.retain(|(name, _)| !known.contains(&name.upload));
        remove_used(&view, &mut orphans.objects)?;

        orphans.is_shared = !orphans.other_claims.is_empty() || (claim.is_new && !has_own_claim);
        Ok(orphans)
    }

    /// Whether the records name all objects.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    fn bytes(&self) -> u64 {
        self.objects.iter().map(|(_, bytes)| bytes).sum()
    }

    /// Whether a copy of this store, which identifies itself in the bucket by the same claim object, has uploaded one of the orphans.
    /// `started` is the start of this server: it records each of its own uploads, and its store cannot be restored while it runs.
    fn has_upload_since(&self, started: Timestamp) -> bool {
        self.objects
            .iter()
            .any(|(name, _)| name.upload.timestamp() > started)
    }

    /// Records the orphans as unused, so that the offloader deletes them, and removes the claim objects by which other stores have marked
    /// the bucket.
    pub(crate) async fn give_up(self, node: &Node) -> Result<(), Problem> {
        // A batch has one tenant, and so stays in one shard.
        for of_tenant in self.objects.chunk_by(have_same_tenant) {
            for part in of_tenant.chunks(MAX_BATCH / 2) {
                let mut commands = Vec::new();
                for (name, _) in part {
                    commands.push(Command::Offload(Offload::Begin(*name)));
                    commands.push(Command::Offload(Offload::Abandon(*name)));
                }
                node.propose(Command::Batch(Batch(commands))).await?;
            }
        }

        let bucket = S3Bucket::of(&node.store)?;
        for claim in self.other_claims {
            bucket
                .run(|client| async move { client.delete(&claim).await })
                .await?;
        }
        Ok(())
    }
}

impl fmt::Display for Orphans {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} objects that no record names", self.objects.len())?;

        let uploads = self.objects.iter().map(|(name, _)| name.upload.timestamp());
        if let Some((first, last)) = uploads.clone().min().zip(uploads.max()) {
            write!(
                f,
                " ({}, uploaded from {} to {})",
                size(self.bytes()),
                first.rfc3339(),
                last.rfc3339()
            )?;
        }
        Ok(())
    }
}

fn have_same_tenant(one: &(ObjectName, u64), other: &(ObjectName, u64)) -> bool {
    one.0.tenant == other.0.tenant
}

fn remove_used(view: &View, objects: &mut Vec<(ObjectName, u64)>) -> Result<(), StoreError> {
    let names = Vec::from_iter(objects.iter().map(|(name, _)| *name));
    let used = in_use(view, &names)?;
    objects.retain(|(name, _)| !used.contains(&name.upload));
    view.check_available()
}

fn is_claim(name: &str) -> bool {
    let store = name.strip_prefix(CLAIM_PREFIX);
    store.is_some_and(|store| store.bytes().all(|byte| byte.is_ascii_alphanumeric()))
}

/// Delete the objects in the bucket that no record names, as after a restore; they are kept as long as those of deleted mail
#[derive(Deserialize, JsonSchema)]
pub struct BucketClean {
    /// Go on although another store has used the same bucket.url; its mail is deleted too
    #[serde(default)]
    including_other_stores: bool,
}

/// The objects that will be deleted.
#[derive(Serialize, JsonSchema)]
pub struct CleanedBucket {
    objects: usize,
    size: Octets,
    /// When a running server deletes them, by the present settings.
    deleted_after: Time,
}

impl Operation for BucketClean {
    const SPEC: Spec = Spec::permanent("bucket clean", "the objects are deleted").on(Server::Running);
    type Answer = Changed<CleanedBucket>;

    async fn run(self, context: &AdminContext, call: &Call) -> Result<Self::Answer, Problem> {
        if context.store.bucket().is_none() {
            return Err(Problem::failed("bucket.url is not set"));
        }

        context.node.catch_up().await?;
        let store = context.store.clone();
        // The search ends with this request, also when the server stops.
        let (request, _running) = tokio::sync::oneshot::channel::<()>();
        let search = blocking(move || {
            Orphans::find(&store, &mut || {
                if request.is_closed() {
                    return ControlFlow::Break(());
                }
                ControlFlow::Continue(())
            })
        });
        let mut orphans = search.await?;

        if !self.including_other_stores {
            if orphans.has_upload_since(context.started) {
                // Write a claim object for the copy of this store that has uploaded here, so that `bucket clean` still refuses after a
                // restart.
                if !call.is_dry_run {
                    S3Bucket::of(&context.store)?.run(note_earlier_store).await?;
                }
                return Err(Problem::failed(format!(
                    "there are {orphans}, and some are newer than the start of this server: another store, such as a copy of \
                     this one, is using this bucket.url; if it is gone for good, add --including-other-stores"
                )));
            }
            if orphans.is_shared && !orphans.is_empty() {
                return Err(Problem::failed(format!(
                    "there are {orphans}, but another store or an earlier restore has used this bucket.url, and they may be \
                     its mail; if it is gone for good, add --including-other-stores"
                )));
            }
            orphans.other_claims.clear();
        }

        let cleaned = CleanedBucket {
            objects: orphans.objects.len(),
            size: Octets(orphans.bytes()),
            deleted_after: Time(context.clock.latest() + context.config().bucket.delete_after),
        };
        let what = format!(
            "delete {orphans} after bucket.delete_after; a later state of the database or a records-only backup may need them"
        );
        let node = context.node.clone();
        call.change(what)
            .touching(cleaned.objects)
            .make(
                context,
                async move { orphans.give_up(&node).await.map(|()| cleaned) },
            )
            .await
    }
}
