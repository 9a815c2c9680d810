//! Reads and writes blobs, one chunk at a time. RFC 8620 §6
//!
//! An upload belongs to the user who has made it, whichever account was named: others must not see it (§6.1).
//! A restricted credential sees only the uploads that it has made itself.

use std::{collections::HashMap, ops::Range, sync::Arc};

use bytes::{Bytes, BytesMut};
use jmap::{
    BlobPart, JmapError, JsonObject, MAX_OBJECTS_IN_SET, MethodArguments, email::SIGNED_CONTENT,
    split_blob_id,
};
use message::id::{AccountId, BlobId};
use operation_schema::Scope;
use search::transfer::TransferDecoder;
use serde_json::{Value, json};
use store::{
    blob::{BlobReader, BlobWriter},
    command::{ChangeUploads, Command},
    key::jmap::UPLOADED_BLOBS,
    read::{self, mailbox, outbound::saved},
    record::jmap::is_expired_upload,
    store::Store,
};

use crate::{
    call::{BlobSource, JmapCall},
    error::{Result, explain},
    upload_owner,
};

/// The limit for all uploads of an account, as a multiple of the maximum message size.
const UPLOADED_MESSAGES: u64 = 4;

/// A cache of the signed S/MIME content that one request has unwrapped. A draft may attach many parts of one signed message.
#[derive(Default)]
pub(crate) struct Unwrapped {
    contents: HashMap<(AccountId, String), Option<Bytes>>,
    read_bytes: u64,
}

/// A blob that is being read. Its methods block.
pub struct OpenBlob {
    /// Bytes that precede the stored bytes of the blob.
    prefix: Bytes,
    stored: Option<BlobReader>,
    /// The size of all chunks but the last, once it is known.
    chunk_size: Option<u64>,
    /// The unread range of the prefix and the stored bytes together.
    rest: Range<u64>,
    /// For each level of nested MIME parts, the range of its input that is still wanted, and its decoder.
    parts: Vec<(Range<u64>, TransferDecoder)>,
}

impl OpenBlob {
    fn new(prefix: Bytes, stored: Option<BlobReader>, mut parts: Vec<BlobPart>) -> Option<Self> {
        let size = prefix.len() as u64 + stored.as_ref().map_or(0, |it| it.blob().octets);
        // The outermost part is read directly from its position in the blob, without reading what precedes it.
        let rest = match parts.first_mut() {
            Some((range, _)) => std::mem::replace(range, 0..range.end - range.start),
            None => 0..size,
        };
        let decoder = |(range, encoding)| Some((range, TransferDecoder::new(&encoding)?));
        (rest.end <= size).then_some(Self {
            prefix,
            stored,
            chunk_size: None,
            rest,
            parts: parts.into_iter().map(decoder).collect::<Option<_>>()?,
        })
    }

    /// An upper bound of the remaining size: decoding never adds bytes.
    #[must_use]
    pub fn max_size(&self) -> u64 {
        let lengths = self.parts.iter().map(|(range, _)| range.end - range.start);
        lengths.fold(self.rest.end - self.rest.start, u64::min)
    }

    /// The number of bytes that are left, if that is known without reading them.
    pub(crate) fn exact_size(&self) -> Option<u64> {
        matches!(self.parts[..], [] | [(_, TransferDecoder::Binary)]).then(|| self.max_size())
    }

    /// The next bytes; `None` at the end.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>> {
        while self.max_size() > 0 {
            let (mut octets, mut is_last) = (self.read()?, self.rest.is_empty());
            for (wanted, decoder) in &mut self.parts {
                let length = octets.len() as u64;
                let input = octets.slice(wanted.start.min(length) as usize..wanted.end.min(length) as usize);
                *wanted = wanted.start.saturating_sub(length)..wanted.end.saturating_sub(length);
                is_last |= wanted.end == 0;
                let mut decoded = Vec::with_capacity(input.len());
                decoder.decode(&input, is_last, &mut decoded);
                octets = decoded.into();
            }
            if !octets.is_empty() {
                return Ok(Some(octets));
            }
        }
        Ok(None)
    }

    /// Reads all remaining bytes. Fails if they are more than `limit`.
    pub fn whole(&mut self, limit: u64) -> Result<Bytes> {
        let mut whole = BytesMut::new();
        while let Some(chunk) = self.next_chunk()? {
            if (whole.len() + chunk.len()) as u64 > limit {
                return Err(JmapError::new("tooLarge")
                    .because(format!("the blob has more than {limit} octets"))
                    .into());
            }
            whole.extend_from_slice(&chunk);
        }
        Ok(whole.freeze())
    }

    fn read(&mut self) -> Result<Bytes> {
        let (chunk, skipped) = match (
            self.rest.start.checked_sub(self.prefix.len() as u64),
            &self.stored,
        ) {
            (Some(offset), Some(stored)) => {
                let first = self.chunk_size.is_none().then(|| stored.chunk(0)).transpose()?;
                let size = *self
                    .chunk_size
                    .get_or_insert(first.as_ref().map_or(0, Bytes::len).max(1) as u64);
                match first.filter(|_| offset < size) {
                    Some(first) => (first, offset),
                    None => (stored.chunk((offset / size) as u32)?, offset % size),
                }
            }
            _ => (self.prefix.clone(), self.rest.start),
        };
        let length = (chunk.len() as u64)
            .saturating_sub(skipped)
            .min(self.rest.end - self.rest.start);
        if length == 0 {
            return Err(std::io::Error::other("a blob is shorter than its record says").into());
        }
        self.rest.start += length;
        Ok(chunk.slice(skipped as usize..(skipped + length) as usize))
    }
}

impl JmapCall {
    /// A blob of the account, if the user may read it. Blocks.
    pub fn open_blob(&self, store: &Store, id: &str) -> Result<Option<OpenBlob>> {
        let id = self.id(id);
        let Some((signature, inside)) = id.split_once(SIGNED_CONTENT) else {
            return self.open_stored(store, &id);
        };

        // The content inside an S/MIME signature may be split into pieces, so it is no byte range of the stored blob, and must be
        // unwrapped.
        let Some((_, parts)) = split_blob_id(&format!("S{inside}")).filter(|(name, _)| *name == "S") else {
            return Ok(None);
        };
        let content = self.signed_content(store, signature)?;
        Ok(content.and_then(|content| OpenBlob::new(content, None, parts)))
    }

    /// The content inside an S/MIME signature. One request unwraps at most as much as one message may have.
    fn signed_content(&self, store: &Store, id: &str) -> Result<Option<Bytes>> {
        let Some(mut signature) = self.open_stored(store, id)? else {
            return Ok(None);
        };
        let mut unwrapped = self.request.unwrapped.lock();
        let key = (self.account, id.to_owned());
        if let Some(content) = unwrapped.contents.get(&key) {
            return Ok(content.clone());
        }

        let limit = self.config().imap.max_message_size.as_bytes();
        unwrapped.read_bytes += signature.rest.end - signature.rest.start;
        if unwrapped.read_bytes > limit {
            return Err(JmapError::new("tooLarge")
                .because(format!("a request may open {limit} bytes of signed mail"))
                .into());
        }

        let content = smime::content(&signature.whole(limit)?).map(Bytes::from);
        unwrapped.contents.insert(key, content.clone());
        Ok(content)
    }

    fn open_stored(&self, store: &Store, id: &str) -> Result<Option<OpenBlob>> {
        let Some((id, parts)) = split_blob_id(id) else {
            return Ok(None);
        };
        let mut finders = self
            .usable_capabilities()
            .filter_map(|capability| capability.blobs);
        let source = match finders.find(|(letter, _)| id.starts_with(*letter)) {
            Some((_, find)) => find(self, store, id)?,
            None => None,
        };
        let (prefix, stored) = match source {
            None => return Ok(None),
            Some(BlobSource::Bytes(octets)) => (octets, None),
            Some(BlobSource::Stored(blob)) => (Bytes::new(), Some(blob)),
            Some(BlobSource::Message(key, uid)) => match mailbox::content(&store.snapshot(), key, uid)? {
                Some(content) => (content.prefix, Some(content.blob)),
                None => return Ok(None),
            },
        };
        let stored = stored.map(|blob| store.blob_reader(self.tenant, &blob));
        Ok(OpenBlob::new(prefix, stored, parts))
    }

    /// [`OpenBlob::next_chunk`] on the thread pool.
    pub async fn next_chunk(&self, mut blob: OpenBlob) -> Result<Option<(Bytes, OpenBlob)>> {
        if blob.max_size() == 0 {
            return Ok(None);
        }
        self.read(move |_, _| Ok(blob.next_chunk()?.map(|chunk| (chunk, blob))))
            .await
    }

    /// Stores bytes as an upload of the user, and returns its id.
    pub async fn upload(&self, octets: Bytes) -> Result<String> {
        let mut writer = self.begin_upload();
        writer.push(&octets).await?;
        self.finish_upload(writer).await
    }

    pub(crate) fn max_upload(&self) -> u64 {
        self.config().smtp.max_message_size.as_bytes()
    }

    pub(crate) fn begin_upload(&self) -> BlobWriter {
        let node = self.admin();
        node.store.direct_blob_writer(self.tenant, node.ids.id())
    }

    /// Commits an upload, and returns its blob id when it is durable.
    pub(crate) async fn finish_upload(&self, writer: BlobWriter) -> Result<String> {
        let blob = Arc::new(writer.seal_pending());
        let id = format!("U{}", blob.sealed.blob.id);
        let mut command = Command::ChangeUploads(ChangeUploads {
            tenant: self.tenant,
            account: self.user,
            add: Some(Arc::clone(&blob)),
            max_octets: UPLOADED_MESSAGES * self.max_upload(),
        });

        let node = self.admin();
        node.store
            .store_direct_blob(&blob, &mut command, &|| node.ids.id())
            .await?;
        self.commit(vec![command]).await?;

        // If the process is killed before the upload's owner is recorded, no harm is done: the client has no blob id, and the upload
        // expires.
        upload_owner::record(self, blob.sealed.blob.id).await?;
        Ok(id)
    }
}

pub(crate) fn find_upload(call: &JmapCall, store: &Store, id: &str) -> Result<Option<BlobSource>> {
    let (view, id) = (
        store.snapshot(),
        id.get(1..).and_then(|id| id.parse::<BlobId>().ok()),
    );
    let all = saved(&view, &UPLOADED_BLOBS, call.tenant, &call.user.to_string())?.unwrap_or_default();
    let id = id.filter(|id| all.0.iter().any(|(blob, _)| blob == id) && !is_expired_upload(*id, call.now()));
    match id {
        Some(id) if upload_owner::may_read(call, &view, id)? => {
            Ok(Some(BlobSource::Stored(read::blob(&view, call.tenant, id)?)))
        }
        _ => Ok(None),
    }
}

/// `Blob/copy`. RFC 8620 §6.3
pub(crate) async fn copy(call: JmapCall, mut args: MethodArguments) -> Result<Value> {
    let (from_id, ids): (String, Vec<String>) = (args.require("fromAccountId")?, args.require("blobIds")?);
    if ids.len() > MAX_OBJECTS_IN_SET {
        return Err(JmapError::request_too_large(format!("more than {MAX_OBJECTS_IN_SET} blobs")).into());
    }
    call.require(Scope::MailRead)?;
    let from = call
        .of_account(&from_id)
        .await?
        .ok_or(JmapError::new("fromAccountNotFound"))?;
    // Beyond the limit for uploads, later copies would evict the first ones.
    let mut room = UPLOADED_MESSAGES * call.max_upload();
    let (mut copied, mut failed) = (JsonObject::new(), JsonObject::new());
    for id in ids {
        match copy_one(&from, id.clone(), &mut room).await {
            Ok(copy) => copied.insert(id, copy.into()),
            Err(why) => failed.insert(id, explain(why).to_json()),
        };
    }
    let [copied, failed] = [copied, failed].map(|all| (!all.is_empty()).then_some(all));
    Ok(json!({"fromAccountId": from_id, "copied": copied, "notCopied": failed}))
}

async fn copy_one(from: &JmapCall, id: String, room: &mut u64) -> Result<String> {
    let blob = from.read(move |call, store| call.open_blob(store, &id)).await?;
    let mut blob = blob.ok_or(JmapError::not_found())?;
    let left = room.checked_sub(blob.max_size());
    *room = left.ok_or(JmapError::new("overQuota"))?;
    let mut writer = from.begin_upload();
    while let Some((chunk, rest)) = from.next_chunk(blob).await? {
        writer.push(&chunk).await?;
        blob = rest;
    }
    from.finish_upload(writer).await
}
