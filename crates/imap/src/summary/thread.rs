//! Derives the thread of a message from its header alone. The store later corrects it by the Message-IDs that the account knows.

use message::{id::ThreadId, references::MessageIds, structure::MimePart};

/// The hash of the first Message-ID of a conversation, which most replies repeat at the beginning of References.
pub(super) fn thread_id_from_header(header: &[u8]) -> Option<ThreadId> {
    MessageIds::of(header).root().map(ThreadId::of_message_id)
}

/// The thread of the original message that a bounce or a read receipt quotes. It is needed because many such reports have no
/// References. RFC 6522 §3
pub(super) fn thread_of_quoted_original(parts: &[MimePart], beginning: &[&[u8]]) -> Option<ThreadId> {
    if parts.first()?.media.as_str() != "multipart/report" {
        return None;
    }

    let returned = parts.iter().find(|part| {
        matches!(
            part.media.sub(),
            "rfc822" | "rfc822-headers" | "global" | "global-headers"
        )
    })?;
    let beginning = beginning.concat();
    let end = beginning.len().min(returned.body_end as usize);
    thread_id_from_header(&search::decode::body(
        &returned.encoding,
        beginning.get(returned.body_start as usize..end)?,
    ))
}
