//! S/MIME that has its text inside of the signature. No key is needed to read it. RFC 8551 §3.5.2

use message::{Structure, structure::MimePart};

use crate::decode;

/// Whether a part may be an opaque signature, which has the message inside. Old programs do not say whether it is signed or
/// encrypted. RFC 8551 §3.10
#[must_use]
pub fn may_be_opaque(part: &MimePart) -> bool {
    match part.media.as_str() {
        "application/pkcs7-mime" | "application/x-pkcs7-mime" => {
            let kind = part.parameter("smime-type");
            kind.is_none_or(|kind| kind.to_string().eq_ignore_ascii_case("signed-data"))
        }
        "application/octet-stream" => {
            decode::file_name(part).is_some_and(|name| name.eq_ignore_ascii_case("smime.p7m"))
        }
        _ => false,
    }
}

/// The MIME entity in a part, from its encoded body or the beginning of that.
#[must_use]
pub fn content(part: &MimePart, body: &[u8]) -> Option<Vec<u8>> {
    if !may_be_opaque(part) {
        return None;
    }

    // A signed file, such as an invoice.pdf.p7m, has no header, and stays a file.
    let content = smime::content(&decode::body(&part.encoding, body))?;
    let first_line = content.split(|byte| *byte == b'\n').next()?.trim_ascii_end();
    let name = first_line.split(|byte| *byte == b':').next()?;
    let is_field = name.len() < first_line.len()
        && name
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-');
    (is_field || first_line.is_empty()).then_some(content)
}

/// The MIME entity inside a message that is signed as a whole with an opaque signature, from the message's beginning.
#[must_use]
pub fn unwrap_message(beginning: &[u8]) -> Option<Vec<u8>> {
    let top = Structure::of(beginning).parts.into_iter().next()?;
    content(&top, beginning.get(top.body_start as usize..)?)
}
