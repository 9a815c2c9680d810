//! Modified UTF-7, in which IMAP4rev1 and Maildir write the names of mailboxes. RFC 3501 §5.1.3

use base64ct::{Base64Unpadded, Encoding};

/// Encodes a mailbox name in modified UTF-7.
pub fn encode(name: &str) -> String {
    let is_direct = |character| matches!(character, ' '..='~');
    let mut encoded = String::new();
    let mut rest = name;
    while !rest.is_empty() {
        let (direct, behind) =
            rest.split_at(rest.find(|character| !is_direct(character)).unwrap_or(rest.len()));
        let (shifted, behind) = behind.split_at(behind.find(is_direct).unwrap_or(behind.len()));
        encoded += &direct.replace('&', "&-");
        if !shifted.is_empty() {
            let bytes: Vec<u8> = shifted.encode_utf16().flat_map(u16::to_be_bytes).collect();
            encoded += &format!("&{}-", Base64Unpadded::encode_string(&bytes).replace('/', ","));
        }
        rest = behind;
    }
    encoded
}

/// Decodes a mailbox name. Only the canonical form that [`encode`] writes is accepted, so that no name has two spellings or hides
/// a `/`.
pub fn decode(encoded: &str) -> Option<String> {
    let mut pieces = encoded.split('&');
    let mut name = pieces.next()?.to_owned();
    for piece in pieces {
        let (shifted, direct) = piece.split_once('-')?;
        let bytes = Base64Unpadded::decode_vec(&shifted.replace(',', "/")).ok()?;
        let units = bytes.as_chunks().0.iter().copied().map(u16::from_be_bytes);
        name.extend(char::decode_utf16(units).flatten());
        if shifted.is_empty() {
            name.push('&');
        }
        name += direct;
    }
    (encode(&name) == encoded).then_some(name)
}

/// Decodes a name from a client that may not have encoded it: a level such as `R&D` or `Entwürfe` is taken literally. Returns
/// `None` if a level looks encoded but is not [valid](decode), because its meaning is then ambiguous.
pub(crate) fn decode_tolerantly(given: &str) -> Option<String> {
    let looks_encoded = |level: &str| {
        let shifted = level.split('&').skip(1).filter_map(|piece| piece.split_once('-'));
        let mut decoded =
            shifted.flat_map(|(shifted, _)| Base64Unpadded::decode_vec(&shifted.replace(',', "/")));
        decoded.any(|bytes| !bytes.is_empty() && bytes.len().is_multiple_of(2))
    };

    let levels = given.split('/').map(|level| match decode(level) {
        None if !looks_encoded(level) => Some(level.to_owned()),
        decoded => decoded,
    });
    Some(levels.collect::<Option<Vec<_>>>()?.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_that_are_not_encoded_stand_for_themselves() {
        for plain in ["R&D", "AT&T-Mobile", "Mom&Dad-2020", "Q & A", "Entwürfe", "&"] {
            assert_eq!(decode_tolerantly(plain).as_deref(), Some(plain));
        }
        assert_eq!(decode_tolerantly("R&-D/&APw-/R&D").as_deref(), Some("R&D/ü/R&D"));
        for ambiguous in ["&AC4ALg-/a", "&2AA-", "&APw- & Co"] {
            assert_eq!(decode_tolerantly(ambiguous), None, "{ambiguous}");
        }
    }

    #[test]
    fn each_name_has_one_spelling() {
        for (name, encoded) in [
            ("Entwürfe & Co", "Entw&APw-rfe &- Co"),
            ("台北/日本語", "&U,BTFw-/&ZeVnLIqe-"),
            ("ü&😀", "&APw-&-&2D3eAA-"),
        ] {
            assert_eq!(
                (&*encode(name), decode(encoded).as_deref()),
                (encoded, Some(name))
            );
        }
        for invalid in [
            "&",
            "&Jjo!",
            "&AC8-",
            "&AC4ALg-",
            "&U,BTFw-&ZeVnLIqe-",
            "&2D0-",
            "&APx-",
            "&AA-",
            "ü",
        ] {
            assert_eq!(decode(invalid), None, "{invalid}");
        }
    }
}
