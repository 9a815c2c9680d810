//! Looks up the beginnings of many messages together, which takes a remote engine two round trips.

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

/// The first chunks that are looked up together have at most this size.
const MAX_BYTES: u64 = 2 << 20;

/// What is needed to begin reading a message.
#[derive(Clone, Debug)]
pub struct Beginning {
    /// Header fields that precede the data.
    pub prefix: Bytes,
    /// The data.
    pub blob: BlobId,
    /// The first chunk of the data.
    pub first: LocatedChunk,
}

/// The beginnings of the first of these messages. They end before a message that cannot be read: reading it alone tells why.
pub fn beginnings(view: &View, key: MailboxKey, uids: &[Uid]) -> Vec<Beginning> {
    view.preload(uids.iter().map(|uid| key.message(*uid)));

    let mut bytes = 0;
    let wanted = Vec::from_iter(uids.iter().map_while(|&uid| {
        let row = message(view, key, uid).ok()??;
        bytes += row.size.min(MAX_CHUNK_OCTETS as u64);
        (bytes <= MAX_BYTES).then(|| (uid, row.blob()))
    }));

    view.preload(wanted.iter().flat_map(|&(uid, id)| {
        [
            key.summary(uid),
            blob::chunk(key.tenant, id, 0),
            bucket::object(key.tenant, id, 0),
        ]
    }));
    wanted
        .into_iter()
        .map_while(|(uid, id)| beginning(view, key, uid, id))
        .collect()
}

fn beginning(view: &View, key: MailboxKey, uid: Uid, blob: BlobId) -> Option<Beginning> {
    let summary: Option<MessageSummary> = record(view, &key.summary(uid)).ok()?;
    let address = (key.tenant, blob, 0);
    let location = locate(view, address).ok()?;

    Some(Beginning {
        prefix: summary.map(|summary| summary.prefix).unwrap_or_default(),
        blob,
        first: LocatedChunk { address, location },
    })
}
