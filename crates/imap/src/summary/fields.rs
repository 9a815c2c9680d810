//! Decides which header fields a summary stores, and selects fields for `HEADER.FIELDS`. RFC 9051 §6.4.5.1

pub(crate) use message::field::named_fields as fields;

/// The header fields that clients fetch for their message lists, in lower case. A summary stores these fields verbatim. Apple
/// Mail also asks for Authentication-Results and DKIM-Signature, but they would double most summaries, and it downloads each
/// message anyway.
const STORED_FIELD_NAMES: [&[u8]; 18] = [
    b"date",
    b"subject",
    b"from",
    b"sender",
    b"reply-to",
    b"to",
    b"cc",
    b"bcc",
    b"message-id",
    b"in-reply-to",
    b"references",
    b"content-type",
    b"priority",
    b"x-priority",
    b"importance",
    b"newsgroups",
    b"x-uniform-type-identifier",
    b"x-universally-unique-identifier",
];

/// Header fields whose names have this prefix, such as List-Id, are stored in the summary too.
const STORED_FIELD_PREFIX: &[u8] = b"list-";

/// A special value among the stored hashes of header field names: it matches every name. It is stored if the header was too large to be
/// kept whole, so that the message may have any field.
const HASH_MATCHING_ANY_NAME: u16 = 0;

/// A selection of header fields by name, as in `HEADER.FIELDS` and `HEADER.FIELDS.NOT`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldSelection {
    names: Vec<Vec<u8>>,
    is_inverted: bool,
    /// The hashes of those selected field names that are not among the fields stored in a message's summary.
    others: Vec<u16>,
}

impl FieldSelection {
    /// Selects only the fields with these names, as `HEADER.FIELDS` does.
    pub fn only<N: AsRef<[u8]>>(names: impl IntoIterator<Item = N>) -> Self {
        let names: Vec<_> = names
            .into_iter()
            .map(|name| name.as_ref().to_ascii_lowercase())
            .collect();
        let others = names.iter().filter(|name| !is_stored_in_summary(name));
        Self {
            others: others.map(|name| hash(name)).collect(),
            names,
            is_inverted: false,
        }
    }

    /// Selects all fields except those with these names, as `HEADER.FIELDS.NOT` does.
    pub fn all_but<N: AsRef<[u8]>>(names: impl IntoIterator<Item = N>) -> Self {
        Self {
            is_inverted: true,
            ..Self::only(names)
        }
    }

    /// Appends the selected fields of a header, as they are in it, and an empty line.
    pub fn select(&self, header: &[u8], out: &mut Vec<u8>) {
        for (name, field) in fields(header) {
            let is_named = self.names.iter().any(|named| named.eq_ignore_ascii_case(name));
            if is_named != self.is_inverted {
                out.extend_from_slice(field);
                if !field.ends_with(b"\n") {
                    out.extend_from_slice(b"\r\n");
                }
            }
        }
        out.extend_from_slice(b"\r\n");
    }

    /// Whether the message may have a selected field that is not stored in its summary, so that its real header must be read. `others`
    /// holds the name hashes of the message's unstored fields.
    pub(super) fn may_select_unstored_field(&self, others: &[u8]) -> bool {
        let (others, _) = others.as_chunks();
        let mut others = others.iter().copied().map(u16::from_be_bytes);
        others
            .any(|other| self.is_inverted || other == HASH_MATCHING_ANY_NAME || self.others.contains(&other))
    }
}

/// Splits a header into the fields that a summary stores, and the hashes of the names of all other fields. The hashes show which
/// fields the message certainly lacks.
pub(super) fn split_into_stored_fields_and_hashes(header: &[u8], is_whole: bool) -> (Vec<u8>, Vec<u8>) {
    if !is_whole {
        return (Vec::new(), HASH_MATCHING_ANY_NAME.to_be_bytes().to_vec());
    }
    let mut listed = Vec::with_capacity(header.len());
    let mut others = Vec::new();
    for (name, field) in fields(header) {
        if is_stored_in_summary(name) {
            listed.extend_from_slice(field);
        } else {
            others.push(hash(name));
        }
    }
    others.sort_unstable();
    others.dedup();
    (listed, others.into_iter().flat_map(u16::to_be_bytes).collect())
}

fn is_stored_in_summary(name: &[u8]) -> bool {
    let prefix = name.get(..STORED_FIELD_PREFIX.len()).unwrap_or_default();
    prefix.eq_ignore_ascii_case(STORED_FIELD_PREFIX)
        || STORED_FIELD_NAMES
            .iter()
            .any(|listed| listed.eq_ignore_ascii_case(name))
}

/// A case-insensitive hash of a field name, which is never [`HASH_MATCHING_ANY_NAME`]. A collision is rare, and only causes a needless
/// read of the message.
fn hash(name: &[u8]) -> u16 {
    let letters = name.iter().map(u8::to_ascii_lowercase);
    let hash = letters.fold(0_u16, |hash, letter| {
        hash.wrapping_mul(31).wrapping_add(letter.into())
    });
    hash.max(HASH_MATCHING_ANY_NAME + 1)
}
