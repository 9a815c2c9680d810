//! Keeps the address to which an alias leads out of a report to the sender.

use bytes::Bytes;
use memchr::memmem;
use message::{EmailAddress, dsn::hide_alias_target, field::split_header};

use crate::attempt::Cause;

/// The cause with the `named` address in place of the `target`. `None` if it would still tell the target's local part.
pub(super) fn cause(cause: Cause, target: &EmailAddress, named: &EmailAddress) -> Option<Cause> {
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

/// The beginning of a message without the fields that a member's redirect has added.
pub(super) fn returned(message: &[u8], target: &EmailAddress) -> Bytes {
    let end = memmem::find(message, b"\r\n\r\n").map_or(message.len(), |end| end + 2);
    let (header, body) = message.split_at(end);
    let target = format!("<{target}>");

    let mut kept = Vec::new();
    for field in split_header(header) {
        let names_target =
            field.starts_with(b"Received:") && memmem::find(field, target.as_bytes()).is_some();
        if !names_target && !field.starts_with(b"X-Sieve-Redirected-From:") {
            kept.extend_from_slice(field);
        }
    }
    kept.extend_from_slice(body);
    kept.into()
}
