//! A message that is not committed yet. Its header is in memory and can be changed; its body is read chunk by chunk.

use bytes::Bytes;
use message::{
    field::{FoldedField, append_header, split_field, split_header},
    id::TenantId,
};
use runtime::node::Node;
use store::blob::SealedBlob;

use crate::ScanError;

/// A change of the header. Fields are complete, with their CRLF.
#[derive(Debug)]
pub(crate) enum HeaderEdit {
    /// Inserts a field before the field with this index, or at the end.
    Insert(usize, Bytes),
    /// Replaces or removes the field with this index among those of a name. If there is none, the new one is appended.
    Replace {
        name: Vec<u8>,
        index: usize,
        field: Option<Bytes>,
    },
}

/// The text of a message.
#[derive(Clone)]
pub struct ScanContent {
    node: Node,
    tenant: TenantId,
    sealed: SealedBlob,
    fields: Vec<Bytes>,
    /// The Received field of this server. Milters do not see it, as with Sendmail and Postfix.
    received: Bytes,
    /// The size of the header in the blob.
    header_octets: u64,
    /// The empty line after the header, and the body up to the chunk `next_chunk`.
    body_start: Bytes,
    next_chunk: u32,
    is_changed: bool,
}

impl ScanContent {
    /// Reads the header of a message, whose size the caller has limited. A Received field at its beginning is that of this server.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub async fn read(node: &Node, tenant: TenantId, sealed: &SealedBlob) -> Result<Self, ScanError> {
        let (mut start, mut end, mut next_chunk) = (Vec::new(), None, 0);
        while end.is_none() && next_chunk < sealed.blob.chunks {
            end = append_header(&mut start, &chunk(node, tenant, sealed, next_chunk).await?);
            next_chunk += 1;
        }
        let mut header = Bytes::from(start);
        let body_start = header.split_off(end.unwrap_or(header.len()));
        let fields: Vec<_> = split_header(&header).map(|it| header.slice_ref(it)).collect();
        let received = fields.first().filter(|it| it.starts_with(b"Received:"));
        Ok(Self {
            node: node.clone(),
            tenant,
            sealed: sealed.clone(),
            received: received.cloned().unwrap_or_default(),
            fields,
            header_octets: header.len() as u64,
            body_start,
            next_chunk,
            is_changed: false,
        })
    }

    /// Whether a scanner has changed the message, so that it differs from its stored blob.
    #[must_use]
    pub const fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// The number of pieces in which [`Self::piece`] returns the message.
    #[must_use]
    pub const fn pieces(&self) -> u32 {
        2 + self.sealed.blob.chunks - self.next_chunk
    }

    /// Reads one piece of the message. The first piece is the header, and the second begins with the empty line, if there is one.
    /// Together the pieces make up the message.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub async fn piece(&self, number: u32) -> Result<Bytes, ScanError> {
        match number {
            0 => Ok(self.fields.concat().into()),
            1 => Ok(self.body_start.clone()),
            _ => {
                chunk(
                    &self.node,
                    self.tenant,
                    &self.sealed,
                    self.next_chunk + number - 2,
                )
                .await
            }
        }
    }

    pub(crate) fn octets(&self) -> u64 {
        let header: usize = self.fields.iter().map(Bytes::len).sum();
        self.sealed.blob.octets - self.header_octets + header as u64
    }

    /// The fields that a milter sees, each with its index among all header fields.
    pub(crate) fn milter_fields(&self) -> impl Iterator<Item = (usize, &Bytes)> {
        self.fields
            .iter()
            .enumerate()
            .filter(|(_, field)| **field != self.received)
    }

    /// Writes the result of a scan at the top of the header.
    pub(crate) fn mark(&mut self, note: &str) {
        let mut field = FoldedField::begin("X-Angarium-Scan:");
        note.split_whitespace().for_each(|word| field.word(word));
        self.edit(HeaderEdit::Insert(0, field.end().into()));
    }

    pub(crate) fn edit(&mut self, edit: HeaderEdit) {
        // Nothing is appended to an incomplete last line.
        let end = self
            .fields
            .iter()
            .rposition(|it| it.ends_with(b"\r\n"))
            .map_or(0, |last| last + 1);
        let (range, field) = match edit {
            HeaderEdit::Insert(at, field) => (at.min(end)..at.min(end), Some(field)),
            HeaderEdit::Replace { name, index, field } => {
                let has_name =
                    |field| split_field(field).is_some_and(|(it, _)| it.eq_ignore_ascii_case(&name));
                let found = self.milter_fields().filter(|(_, it)| has_name(it)).nth(index);
                (found.map_or(end..end, |(at, _)| at..at + 1), field)
            }
        };
        self.is_changed |= field.is_some() || !range.is_empty();
        self.fields.splice(range, field);
    }
}

async fn chunk(node: &Node, tenant: TenantId, sealed: &SealedBlob, number: u32) -> Result<Bytes, ScanError> {
    let id = sealed.blob.id;
    let read = match number + 1 == sealed.blob.chunks {
        true => Ok(node
            .store
            .snapshot()
            .open_chunk(tenant, id, number, &sealed.last_chunk)),
        false => node.read(move |store| store.blob_chunk(tenant, id, number)).await,
    };
    read.map_err(|why| ScanError::Local(why.0))?
        .map_err(|why| ScanError::Local(why.to_string()))
}
