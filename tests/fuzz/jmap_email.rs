//! Messages as Email objects of JMAP, and Email objects as messages.

use ::imap::{Summary, SummaryScanner};
use jmap::{
    CreatedIds, JsonObject, MethodArguments,
    email::{DraftPiece, EmailDraft, EmailRequest, MESSAGE_PROPERTIES},
};
use message::{
    Structure, Timestamp,
    structure::{Encoding, PartKind},
};
use search::decode;
use serde_json::{Value, json};

use crate::corpus::fuzz;

pub(crate) fn show(mut message: &[u8], properties: &[&str], limit: usize) -> JsonObject {
    let arguments = json!({"fetchAllBodyValues": true, "maxBodyValueBytes": limit});
    let mut arguments = MethodArguments::new(arguments.as_object().unwrap().clone(), CreatedIds::default());
    let properties = Vec::from_iter(properties.iter().map(|name| (*name).to_owned()));
    let request = EmailRequest::parse(&mut arguments, &properties).unwrap();
    request.show(&mut message, "M1").unwrap()
}

#[test]
fn jmap_messages() {
    fuzz("headers content", |octets, _| {
        let forms = [
            "headers",
            "bodyStructure",
            "header:To:asGroupedAddresses:all",
            "header:List-Post:asURLs",
        ];
        let email = show(octets, &[&MESSAGE_PROPERTIES[..], &forms].concat(), 50);
        let mut values = email["bodyValues"].as_object().unwrap().values();
        assert!(values.all(|it| it["value"].as_str().unwrap().len() <= 50));

        // The summary gives back the parts from which it was made.
        let (mut parts, mut attached_at) = (Structure::of(octets).parts, u8::MAX);
        parts.retain(|part| {
            let is_outside = part.depth <= attached_at;
            if is_outside {
                attached_at = if matches!(part.kind, PartKind::Message(_)) {
                    part.depth
                } else {
                    u8::MAX
                };
            }
            is_outside
        });
        let mut scanner = SummaryScanner::default();
        scanner.feed(octets);
        let stored = Summary::read(&scanner.finish().summary).unwrap().parts().unwrap();
        assert_eq!(stored.len(), parts.len());
        for (stored, mut part) in stored.into_iter().zip(parts) {
            (part.description, part.md5, part.lines) = (None, None, 0);
            // The scanner drops NUL from a name after it has not recognised it.
            part.encoding = Encoding::known(part.encoding.as_bytes()).unwrap_or(part.encoding);
            match part.kind {
                PartKind::Message(_) => {
                    (part.kind, part.media) = (PartKind::Message(Box::default()), stored.media.clone())
                }
                PartKind::Multipart => (part.id, part.encoding) = Default::default(),
                PartKind::Leaf => {}
            }
            assert_eq!(stored, part);
        }
    });
}

/// The input is an Email in JSON. What is accepted has short lines with CRLF, no other fields than it names, and its subject.
#[test]
fn jmap_drafts() {
    fuzz("jmap_drafts", |octets, cuts| {
        let Ok(email) = serde_json::from_slice::<JsonObject>(octets) else {
            return;
        };
        let draft = EmailDraft {
            message_id: "1@host",
            now: Timestamp::EPOCH,
            max_size: 1 << 20,
        };
        let Ok(pieces) = draft.write(email.clone()) else {
            return;
        };
        let message = Vec::from_iter(pieces.into_iter().flat_map(|piece| match piece {
            DraftPiece::Octets(octets) => octets,
            DraftPiece::Blob(_, mut encoder) => {
                let chunks = cuts.of(b"A: b\n\nc\n").map(Some).chain([None]);
                chunks.flat_map(|chunk| encoder.encode(chunk)).collect()
            }
        }));
        let text = str::from_utf8(&message).unwrap();
        assert!(
            text.split("\r\n")
                .all(|line| line.len() <= 998 && !line.contains(['\r', '\n', '\0'])),
            "{text}"
        );

        let named = Value::from(email.clone()).to_string().to_ascii_lowercase();
        let header = &message[..Structure::of(&message).parts[0].body_start as usize];
        for (name, _) in decode::fields(header) {
            let name = String::from_utf8(name).unwrap();
            let is_added =
                name.starts_with("content-") || ["date", "message-id", "mime-version"].contains(&&*name);
            let in_json = Value::from(name.replace('-', "")).to_string();
            assert!(
                is_added || named.replace('-', "").contains(in_json.trim_matches('"')),
                "{name} in {text}"
            );
        }
        let shown = show(&message, &["subject", "bodyStructure"], 0);
        if let Some(subject) = email
            .get("subject")
            .and_then(Value::as_str)
            .filter(|it| it.is_ascii())
        {
            assert_eq!(shown["subject"], subject.trim());
        }
    });
}
