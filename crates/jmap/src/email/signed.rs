//! Messages that are signed as a whole with S/MIME. A signature of only a part says nothing about the message, and is not checked.

use message::structure::MimePart;
use search::{decode, parts::children, signed};
use serde_json::{Value, json};
use smime::{Authorities, Signer, Trust, Verdict};

use super::{
    EmailSource,
    header::{HeaderProperty, raw_fields},
};

/// The suffix that turns the blob id of an opaque signature into the id of the signed content inside it.
pub const SIGNED_CONTENT: &str = "_s";

/// The largest signed message, in bytes. A larger one is neither unwrapped nor checked, because both need all of it in memory.
pub(super) const MAX_SIGNED_BYTES: u64 = 64 << 20;

/// The MIME entity inside of an opaque signature, of which at most `limit` bytes are read.
pub(super) fn unwrap<S: EmailSource>(
    source: &mut S,
    top: &MimePart,
    limit: u64,
) -> Result<Option<Vec<u8>>, S::Error> {
    if !signed::may_be_opaque(top) || top.octets() > MAX_SIGNED_BYTES {
        return Ok(None);
    }
    let body = source.read(top.body_start..top.body_end.min(top.body_start + limit))?;
    Ok(signed::content(top, &body))
}

/// The property `smimeSignature`, which is null without one. Certificates must be valid at the time `at`, in seconds since 1970.
pub fn smime_signature<S: EmailSource>(
    source: &mut S,
    authorities: impl FnOnce() -> Authorities,
    at: u64,
) -> Result<Value, S::Error> {
    let parts = source.parts()?;
    let Some((part, content)) = signature_and_content(source, &parts)? else {
        return Ok(Value::Null);
    };
    let body = source.read(part.body_start..part.body_end)?;

    Ok(
        match smime::verify(&decode::body(&part.encoding, &body), &content, &authorities(), at) {
            Verdict::NotChecked => json!({"status": "notChecked"}),
            Verdict::Broken => json!({"status": "broken"}),
            Verdict::Intact(signer) => describe(&signer, author(source)?.as_deref()),
        },
    )
}

/// The signature and the signed content of a message. The content comes from the same parse as the parts that are shown.
fn signature_and_content<'p, S: EmailSource>(
    source: &mut S,
    parts: &'p [MimePart],
) -> Result<Option<(&'p MimePart, Vec<u8>)>, S::Error> {
    let Some(top) = parts.first().filter(|top| top.octets() <= MAX_SIGNED_BYTES) else {
        return Ok(None);
    };
    if top.media.as_str() != "multipart/signed" {
        return Ok(unwrap(source, top, MAX_SIGNED_BYTES)?.map(|content| (top, content)));
    }

    // `multipart/signed` must have exactly two parts: a third would be shown, but not be signed.
    let children = Vec::from_iter(
        children(parts, 0)
            .into_iter()
            .filter_map(|index| parts.get(index)),
    );
    let [signed, signature] = children[..] else {
        return Ok(None);
    };
    if !matches!(
        signature.media.as_str(),
        "application/pkcs7-signature" | "application/x-pkcs7-signature"
    ) {
        return Ok(None);
    }
    // Refuse a signature part with an unusual file name: clients offer it as an attachment, and it can carry any unsigned bytes.
    if decode::file_name(signature).is_some_and(|name| !name.eq_ignore_ascii_case("smime.p7s")) {
        return Ok(None);
    }

    Ok(Some((
        signature,
        with_crlf(&source.read(signed.header_start..signed.body_end)?),
    )))
}

/// Converts line ends to CRLF. A client may have uploaded the message with other line ends than were signed. RFC 8551 §3.1.1
fn with_crlf(content: &[u8]) -> Vec<u8> {
    if content.contains(&b'\r') {
        return content.to_vec();
    }
    Vec::from_iter(content.split(|byte| *byte == b'\n')).join(&b"\r\n"[..])
}

/// The address in the property `from`, if there is exactly one.
fn author<S: EmailSource>(source: &mut S) -> Result<Option<String>, S::Error> {
    let header = source.fields(&["from"])?;
    let mut fields = raw_fields(&header);
    fields.retain(|(name, _)| name.eq_ignore_ascii_case(b"from"));
    if fields.len() != 1 {
        return Ok(None);
    }

    let from = HeaderProperty::of_email("from").map(|it| it.value(&fields));

    let Some([only]) = from.as_ref().and_then(Value::as_array).map(Vec::as_slice) else {
        return Ok(None);
    };
    Ok(only.get("email").and_then(Value::as_str).map(str::to_owned))
}

fn describe(signer: &Signer, author: Option<&str>) -> Value {
    let own = author.and_then(|author| signer.addresses.iter().find(|it| it.eq_ignore_ascii_case(author)));
    match signer.trust {
        Trust::Expired => json!({"status": "expired"}),
        Trust::Untrusted => json!({"status": "untrusted"}),
        Trust::Trusted => json!({
            "status": if own.is_some() { "verified" } else { "otherSigner" },
            "signer": own.or(signer.addresses.first()),
            "issuer": signer.issuer,
        }),
    }
}
