//! Recognises an outline: a draft that the web app has saved with a note in place of its files (ui/mail/compose/marks.ts).
//!
//! An outline has two marks. Its header field is lost when a mail client composes the draft anew. The file name of its note
//! survives that, in whatever encoding the client chooses.

use message::{
    Structure,
    field::named_fields,
    structure::{MimePart, PartKind},
};

use crate::decode::file_name;

/// The header field in which the web app lists the files that an outline lacks.
const FIELD: &[u8] = b"x-draft-files";
/// How the file name of the note ends in every language.
const NOTE_ENDING: &str = ".angarium-draft.txt";

/// Whether a message's header has `X-Draft-Files`, which marks a draft that the web app has saved without its attachments.
pub fn has_field(beginning: &[u8]) -> bool {
    named_fields(beginning).any(|(name, _)| name.eq_ignore_ascii_case(FIELD))
}

/// Whether a message has the placeholder file that the web app attaches to a draft which it saves without its real attachments. Such a
/// file within an attached message does not count.
pub fn has_note(structure: &Structure) -> bool {
    let mut attached_message: Option<&MimePart> = None;
    for part in &structure.parts {
        if attached_message.is_some_and(|message| part.depth > message.depth) {
            continue;
        }
        if file_name(part).is_some_and(|name| name.ends_with(NOTE_ENDING)) {
            return true;
        }
        attached_message = matches!(part.kind, PartKind::Message(_)).then_some(part);
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_part(part: &str) -> String {
        format!("Content-Type: multipart/mixed; boundary=b\n\n--b\n\nHello\n--b\n{part}\n--b--\n")
    }

    fn is_noted(message: &str) -> bool {
        has_note(&Structure::of(message.as_bytes()))
    }

    #[test]
    fn the_field_counts_only_in_the_header() {
        assert!(has_field(b"To: a@x\r\nx-DRAFT-files: list\r\n\r\n"));
        assert!(!has_field(b"To: a@x\r\n\r\nX-Draft-Files: list\r\n"));
    }

    #[test]
    fn the_note_is_found_in_any_encoding_of_its_name() {
        for field in [
            "Content-Disposition: attachment; filename=\"Not yet.angarium-draft.txt\"",
            "Content-Disposition: attachment; filename*0*=utf-8''Anh%C3%A4nge.anga;\n filename*1*=rium-draft.txt",
            "Content-Type: text/plain; name=\"=?utf-8?B?YS5hbmdhcml1bS1kcmFmdC50eHQ=?=\"",
        ] {
            assert!(is_noted(&with_part(&format!("{field}\n\nAAAA"))), "{field}");
        }
    }

    #[test]
    fn a_message_may_mention_the_note_or_forward_an_outline() {
        let note = "Content-Disposition: attachment; filename=a.angarium-draft.txt\n\nAAAA";
        assert!(!is_noted(&with_part(&format!("\n{note}"))));
        assert!(!is_noted(&with_part(&format!(
            "Content-Type: message/rfc822\n\n{note}"
        ))));
    }
}
