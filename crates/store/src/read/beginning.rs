//! Looks up the first data chunks of many messages together, which takes only two round trips if the store is in a remote
//! database.
//!
//! This module makes `read` and `blob` import each other, because the released type `Beginning` contains a `LocatedChunk`.

use bytes::Bytes;
use message::id::BlobId;

use super::{mailbox::message, record};
use crate::{
    blob::{LocatedChunk, locate},
    key::{blob, bucket, mailbox::MailboxKey},
    options::MAX_CHUNK_OCTETS,
    record::mailbox::{MessageSummary, Uid},
    view::View,
};

/// Maximum total size in bytes of the first chunks that are looked up together.
const MAX_FIRST_CHUNKS_BYTES: u64 = 2 << 20;

/// The header fields that the delivery has added to a message, and the first chunk of its data: all that is needed to begin
/// reading the message.
#[derive(Clone, Debug)]
pub struct Beginning {
    /// The header fields that the delivery added before the data.
    pub prefix: Bytes,
    /// The blob with the message's data.
    pub blob: BlobId,
    /// The first chunk of the data.
    pub first: LocatedChunk,
}

/// Looks up the added header fields and the first chunk of the messages with these UIDs, in order. The result ends at a limit on
/// the chunks' total size, or before a message that cannot be read; reading that message alone gives the error.
pub fn beginnings(view: &View, key: MailboxKey, uids: &[Uid]) -> Vec<Beginning> {
    view.preload(uids.iter().map(|uid| key.message(*uid)));

    let mut total_bytes = 0;
    let mut wanted = Vec::new();
    for &uid in uids {
        let Ok(Some(row)) = message(view, key, uid) else {
            break;
        };
        total_bytes += row.size.min(MAX_CHUNK_OCTETS as u64);
        if total_bytes > MAX_FIRST_CHUNKS_BYTES {
            break;
        }
        wanted.push((uid, row.blob()));
    }

    view.preload(wanted.iter().flat_map(|&(uid, id)| {
        [
            key.summary(uid),
            blob::chunk(key.tenant, id, 0),
            bucket::object(key.tenant, id, 0),
        ]
    }));
    wanted
        .into_iter()
        .map_while(|(uid, id)| read_message_beginning(view, key, uid, id))
        .collect()
}

fn read_message_beginning(view: &View, key: MailboxKey, uid: Uid, blob: BlobId) -> Option<Beginning> {
    let summary: Option<MessageSummary> = record(view, &key.summary(uid)).ok()?;
    let address = (key.tenant, blob, 0);
    let location = locate(view, address).ok()?;

    Some(Beginning {
        prefix: summary.map(|summary| summary.prefix).unwrap_or_default(),
        blob,
        first: LocatedChunk { address, location },
    })
}
