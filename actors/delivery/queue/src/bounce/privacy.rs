//! Keeps the target address of an alias or a redirect out of the bounces that senders get.

use bytes::Bytes;
use memchr::memmem;
use message::{EmailAddress, dsn::hide_alias_target, field::split_header};

use crate::attempt::Cause;

const REDIRECTED_FROM: &[u8] = b"X-Sieve-Redirected-From:";

/// Replaces `target` (the address behind an alias) by `named` (the address that the sender wrote to) in a server's reply. Returns
/// `None` if the reply would still reveal the target's local part.
pub(super) fn hide_target_in_cause(
    cause: Cause,
    target: &EmailAddress,
    named: &EmailAddress,
) -> Option<Cause> {
    let Cause::Reply { host, reply } = cause else {
        return Some(cause);
    };

    let rest = hide_alias_target(&reply, target, "").to_lowercase();
    if target.local() != named.local() && rest.contains(&*target.local().folded()) {
        return None;
    }
    Some(Cause::Reply {
        host,
        reply: hide_alias_target(&reply, target, &named.to_string()),
    })
}

/// Removes the header fields that reveal an alias's `target` from the beginning of a returned message: the Received fields that
/// name the target, and the fields added by redirects.
pub(super) fn hide_target_in_header(message: &[u8], target: &EmailAddress) -> Bytes {
    let (header, body) = header_and_body(message);
    let target = format!("<{target}>");

    let mut kept = Vec::new();
    for field in split_header(header) {
        let names_target =
            field.starts_with(b"Received:") && memmem::find(field, target.as_bytes()).is_some();
        if !names_target && !field.starts_with(REDIRECTED_FROM) {
            kept.extend_from_slice(field);
        }
    }
    kept.extend_from_slice(body);
    kept.into()
}

/// Removes the Received and X-Sieve-Redirected-From fields that each redirect has added to a returned message, whatever the
/// redirect's target was.
pub(super) fn without_redirect_fields(message: &[u8]) -> Bytes {
    let (header, body) = header_and_body(message);

    let mut kept: Vec<&[u8]> = Vec::new();
    for field in split_header(header) {
        if field.starts_with(REDIRECTED_FROM) {
            kept.pop_if(|previous| previous.starts_with(b"Received:"));
        } else {
            kept.push(field);
        }
    }
    kept.push(body);
    kept.concat().into()
}

/// Splits a message into header and body. The empty line between them goes to the body.
fn header_and_body(message: &[u8]) -> (&[u8], &[u8]) {
    let end = memmem::find(message, b"\r\n\r\n").map_or(message.len(), |end| end + 2);
    message.split_at(end)
}
