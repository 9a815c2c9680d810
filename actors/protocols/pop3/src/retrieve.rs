//! Reads the parts of the message that is being sent.

use std::error::Error;

use bytes::Bytes;
use pop3::MessagePart;
use store::{blob::BlobReader, key::mailbox::MailboxKey, read::mailbox, record::mailbox::Uid, store::Store};
use supervision::ActorError;

use super::Pop3Session;

/// The message that is being sent.
pub(super) struct Retrieval {
    /// The header fields that the message's delivery has added.
    prefix: Bytes,
    chunks: u32,
    reader: BlobReader,
}

impl Pop3Session {
    /// Reads a part of a message: one chunk of its blob, the first with the trace fields. `None` if it cannot be read.
    pub(super) async fn retrieve(&mut self, uid: u32, part: u32) -> Result<Option<MessagePart>, ActorError> {
        let Some(opened) = self.state.opened else {
            return Err(ActorError::because("cannot read a message: no mailbox is open"));
        };
        let known = self.retrieval.take();
        let read = self.parts.node.read_for(opened.account, move |store| {
            let message = known.or_else(|| open(store, opened, uid))?;
            let octets = message.reader.chunk(part).inspect_err(log).ok()?;
            Some((message, octets))
        });
        let Some((message, mut octets)) = read.await? else {
            return Ok(None);
        };
        if part == 0 {
            telemetry::POP3_MESSAGES_SENT.count(1);
            octets = [&*message.prefix, &*octets].concat().into();
        }
        let is_last = part + 1 >= message.chunks;
        self.retrieval = Some(message);
        Ok(Some(MessagePart { octets, is_last }))
    }
}

fn open(store: &Store, key: MailboxKey, uid: u32) -> Option<Retrieval> {
    let content = mailbox::content(&store.snapshot(), key, Uid::new(uid));
    let content = content.inspect_err(log).ok()??;
    Some(Retrieval {
        chunks: content.blob.chunks,
        reader: store.blob_reader(key.tenant, &content.blob),
        prefix: content.prefix,
    })
}

fn log(why: &impl Error) {
    tracing::error!(target: "angarium::pop3", %why, "a message cannot be read");
}
