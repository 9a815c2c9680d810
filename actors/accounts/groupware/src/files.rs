//! Uploads, downloads and folders. A file is never in memory as a whole.

use std::{io, ops::Range, sync::Arc};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use message::Timestamp;
use operation_schema::Problem;
use runtime::admin::ByteStream;
use store::{
    blob::{BlobError, BlobReader, BlobWriter, PendingBlob},
    command::PutItem,
    record::collection::{
        AccessLevel, CollectionKind, Item, ItemContent, MAX_INLINE_OCTETS, Properties, TOP,
    },
};

use crate::{
    error::{GroupwareError, Result},
    file_links::FILE_LINK,
    reader::Collection,
    target::{WriteOptions, WriteTarget, Written},
    user::{User, retry},
};

/// Property of a file. It holds the modification time that the client gave, in Unix seconds.
pub const MODIFIED: &str = "modified";

/// The date that the client has given to a file, or else when its content was stored.
#[must_use]
pub fn last_modified(item: &Item) -> Timestamp {
    let given = item
        .properties
        .get(MODIFIED)
        .and_then(|seconds| seconds.parse().ok());
    given.map_or(item.modified, Timestamp::from_secs)
}

/// How large an upload may become.
struct UploadLimit {
    /// The largest file that the settings allow, in bytes.
    file: u64,
    /// The bytes that are left in the quota.
    quota_left: u64,
}

impl UploadLimit {
    fn check(&self, octets: u64) -> Result<()> {
        if octets > self.file {
            return Err(GroupwareError::TooLarge(format!(
                "a file may have at most {} bytes",
                self.file
            )));
        }
        (octets <= self.quota_left)
            .then_some(())
            .ok_or(GroupwareError::OverQuota)
    }
}

impl User {
    /// Stores a file of at most `max` bytes. The checks that could refuse the file at the commit also run before its body is read.
    #[expect(clippy::too_many_arguments, reason = "these are the parts of a PUT request")]
    pub async fn put_file(
        &self,
        collection: &Collection,
        path: &str,
        media_type: &str,
        body: ByteStream,
        length: Option<u64>,
        max: u64,
        options: WriteOptions,
    ) -> Result<Written> {
        self.put_dated_file(collection, path, media_type, None, body, length, max, options)
            .await
    }

    /// Like [`Self::put_file`], for a file that keeps the modification time that it has at the client.
    #[expect(clippy::too_many_arguments, reason = "these are the parts of a PUT request")]
    pub async fn put_dated_file(
        &self,
        collection: &Collection,
        path: &str,
        media_type: &str,
        modified: Option<Timestamp>,
        body: ByteStream,
        length: Option<u64>,
        max: u64,
        options: WriteOptions,
    ) -> Result<Written> {
        let replaced = self.file_target(collection, path, &options).await?.item;
        let (owner, freed) = (collection.owner(), replaced.map_or(0, |item| item.size));
        let (_, left) = self.read(move |reader| reader.quota(owner)).await?;
        let quota_left = left.unwrap_or(u64::MAX).saturating_add(freed);
        let limit = UploadLimit {
            file: max,
            quota_left,
        };
        limit.check(length.unwrap_or(0))?;
        let (content, upload) = self.upload(self.guard(body), &limit).await?;
        let mut file = Item::new(TOP, "", content);
        media_type.clone_into(&mut file.media_type);
        let outcome = retry(|| async {
            let target = self.file_target(collection, path, &options).await?;
            let properties = target.item.as_ref().map(|old| old.properties.clone());
            let mut properties = properties.unwrap_or_default();
            properties.remove(FILE_LINK);
            properties.remove(MODIFIED);
            properties.extend(modified.map(|time| (MODIFIED.to_owned(), time.as_secs().to_string())));
            let put = target.put(Item {
                properties,
                ..file.clone()
            });
            let upload = upload.clone();
            self.commit_put(&target, PutItem { upload, ..put }).await
        });
        let written = Written::of(&outcome.await?, file.etag)?;
        telemetry::GROUPWARE_ITEMS_WRITTEN.count(1);
        Ok(written)
    }

    async fn file_target(
        &self,
        collection: &Collection,
        path: &str,
        options: &WriteOptions,
    ) -> Result<WriteTarget> {
        require_files(collection)?;
        let target = self.target(collection, path, options).await?;
        match &target.item {
            Some(item) if item.is_folder => Err(GroupwareError::Exists),
            _ => Ok(target),
        }
    }

    async fn upload(
        &self,
        mut body: ByteStream,
        limit: &UploadLimit,
    ) -> Result<(ItemContent, Option<Arc<PendingBlob>>)> {
        let node = &self.groupware.node;
        let mut writer: BlobWriter = node.store.blob_writer(self.tenant, node.ids.id());
        let (mut small, mut octets) = (Vec::new(), 0);
        while let Some(piece) = body.next().await {
            let piece = piece.map_err(|why| Problem::malformed(format!("the body is incomplete: {why}")))?;
            octets += piece.len() as u64;
            limit.check(octets)?;
            if octets <= MAX_INLINE_OCTETS as u64 {
                small.extend_from_slice(&piece);
            } else {
                writer.push(&std::mem::take(&mut small)).await?;
                writer.push(&piece).await?;
            }
        }
        if octets <= MAX_INLINE_OCTETS as u64 {
            return Ok((ItemContent::Inline(small.into()), None));
        }
        let upload = Arc::new(writer.seal_pending());
        Ok((ItemContent::Blob(upload.sealed.blob.clone()), Some(upload)))
    }

    /// Creates a folder.
    pub async fn make_folder(
        &self,
        collection: &Collection,
        path: &str,
        properties: Properties,
        options: WriteOptions,
    ) -> Result<()> {
        require_files(collection)?;
        retry(|| async {
            let target = self.target(collection, path, &options).await?;
            if target.item.is_some() {
                return Err(GroupwareError::Exists);
            }
            let folder = Item {
                is_folder: true,
                properties: properties.clone(),
                ..Item::new(TOP, "", ItemContent::default())
            };
            self.commit_put(&target, target.put(folder)).await.map(drop)
        })
        .await
    }

    /// A part of a file. The stream ends with an error if the file is replaced or removed before it was read.
    pub fn stream(&self, collection: &Collection, file: &Item, range: Range<u64>) -> Result<ByteStream> {
        collection.require(AccessLevel::Read)?;
        require_files(collection)?;
        let end = range.end.min(file.size);
        let range = range.start.min(end)..end;
        let blob = match &file.content {
            ItemContent::Inline(data) => return Ok(stream::iter([Ok(part(data, &range))]).boxed()),
            ItemContent::Blob(blob) => blob,
        };
        let (node, account) = (self.groupware.node.clone(), self.account);
        let download = BlobRange {
            reader: node.store.blob_reader(self.tenant, blob),
            range,
            chunk_octets: None,
        };
        let pieces = stream::try_unfold(download, move |download| {
            let node = node.clone();
            async move {
                let piece = node.read_for(account, move |_| download.next()).await;
                piece.map_err(io::Error::other)?.map_err(io::Error::other)
            }
        });
        Ok(self.guard(pieces.boxed()))
    }
}

fn require_files(collection: &Collection) -> Result<()> {
    let is_for_files = (collection.kind == CollectionKind::Files).then_some(());
    is_for_files.ok_or(GroupwareError::Forbidden("the collection is not for files"))
}

/// Returns a range of the data, cut off where the data ends.
fn part(data: &Bytes, range: &Range<u64>) -> Bytes {
    let within = |offset: u64| offset.min(data.len() as u64) as usize;
    data.slice(within(range.start)..within(range.end))
}

/// What is left to read of a blob.
struct BlobRange {
    reader: BlobReader,
    range: Range<u64>,
    /// The size of all chunks but the last. It was a setting when the blob was written.
    chunk_octets: Option<u64>,
}

impl BlobRange {
    /// Reads the next bytes of the range, at most one chunk. `None` at the end of the range. Blocks.
    fn next(mut self) -> Result<Option<(Bytes, Self)>, BlobError> {
        if self.range.is_empty() {
            return Ok(None);
        }
        let number = self
            .chunk_octets
            .and_then(|size| self.range.start.checked_div(size));
        let number = number.unwrap_or(0);
        let chunk = self.reader.chunk(number as u32)?;
        let first = number * *self.chunk_octets.get_or_insert(chunk.len() as u64);
        let piece = part(&chunk, &(self.range.start - first..self.range.end - first));
        if piece.is_empty() && (number > 0 || chunk.is_empty()) {
            let (id, chunk) = (self.reader.blob().id, number as u32);
            return Err(BlobError::Missing { id, chunk });
        }
        self.range.start += piece.len() as u64;
        Ok(Some((piece, self)))
    }
}
