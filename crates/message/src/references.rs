//! The Message-IDs by which a message belongs to a conversation. RFC 5322 §3.6.4

use crate::{field::named_fields, id::ThreadId};

impl ThreadId {
    /// The hash of a Message-ID. It is stored, and must not change.
    #[must_use]
    pub fn of_message_id(id: &[u8]) -> Self {
        let first = blake3::hash(id)
            .as_bytes()
            .first_chunk()
            .copied()
            .unwrap_or_default();
        Self::new(u64::from_be_bytes(first))
    }
}

/// The ids in a header, without angle brackets and folds.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct MessageIds {
    /// The message's own id, from Message-ID.
    pub own: Option<Vec<u8>>,
    /// The ids of the messages that this one replies to, from In-Reply-To.
    pub parents: Vec<Vec<u8>>,
    /// The ids of earlier messages of the conversation, from References, the oldest first.
    pub references: Vec<Vec<u8>>,
}

impl MessageIds {
    /// Reads the ids from a header. Of several fields with one name, the first that has an id counts.
    #[must_use]
    pub fn of(header: &[u8]) -> Self {
        let mut found = Self::default();
        for (name, field) in named_fields(header) {
            let value = field.splitn(2, |byte| *byte == b':').nth(1).unwrap_or_default();
            if found.own.is_none() && name.eq_ignore_ascii_case(b"message-id") {
                found.own = ids(value).into_iter().next();
            } else if found.parents.is_empty() && name.eq_ignore_ascii_case(b"in-reply-to") {
                found.parents = ids(value);
            } else if found.references.is_empty() && name.eq_ignore_ascii_case(b"references") {
                found.references = ids(value);
            }
        }
        found
    }

    /// The id of the first message of the conversation, as far as this header tells.
    #[must_use]
    pub fn root(&self) -> Option<&[u8]> {
        let root = self
            .references
            .first()
            .or(self.parents.first())
            .or(self.own.as_ref());
        root.map(Vec::as_slice)
    }
}

fn ids(value: &[u8]) -> Vec<Vec<u8>> {
    // Some programs forget the angle brackets around a Message-ID.
    if !value.contains(&b'<') {
        let words = value.split(|byte| byte.is_ascii_whitespace() || *byte == b':');
        return words
            .filter(|word| word.contains(&b'@'))
            .map(<[u8]>::to_vec)
            .collect();
    }

    let mut ids = Vec::new();
    for piece in value.split(|byte| *byte == b'<').skip(1) {
        let mut id = piece
            .split(|byte| *byte == b'>')
            .next()
            .unwrap_or_default()
            .to_vec();
        id.retain(|byte| !byte.is_ascii_whitespace());
        if !id.is_empty() {
            ids.push(id);
        }
    }
    ids
}
