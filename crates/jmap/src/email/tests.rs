use message::{Timestamp, compose::base64_lines};
use serde_json::{Value, json};

use super::*;
use crate::{CreatedIds, JmapError, MethodArguments};

fn show(mut message: &[u8], properties: &[&str], arguments: Value) -> Value {
    let mut arguments = MethodArguments::new(arguments.as_object().unwrap().clone(), CreatedIds::default());
    let properties = Vec::from_iter(properties.iter().map(|name| (*name).to_owned()));
    let request = EmailRequest::parse(&mut arguments, &properties).unwrap();
    request.show(&mut message, "M1").unwrap().into()
}

/// The content of each blob is its id, and comes octet by octet.
fn write(email: &Value) -> Result<Vec<u8>, JmapError> {
    let draft = EmailDraft {
        message_id: "1@host",
        now: Timestamp::EPOCH,
        max_size: 10_000,
    };
    let pieces = draft.write(email.as_object().unwrap().clone())?.into_iter();
    Ok(Vec::from_iter(pieces.flat_map(|piece| match piece {
        DraftPiece::Octets(octets) => octets,
        DraftPiece::Blob(id, mut encoder) => {
            let chunks = id.as_bytes().chunks(1).map(Some).chain([None]);
            chunks.flat_map(|chunk| encoder.encode(chunk)).collect()
        }
    })))
}

#[test]
fn header_fields_are_parsed() {
    let james = json!({"name": "James Smythe", "email": "james@example.com"});
    let friends = json!([{"name": null, "email": "jane@example.com"}, {"name": "John Smîth", "email": "john@example.com"}]);
    let list = "To: \"  James Smythe\" <james@example.com>, Friends:\r\n jane@example.com, =?UTF-8?Q?John_Sm=C3=AEth?=\r\n <john@example.com>;";
    for (header, property, expected) in [
        ("X: a\r\n b\r\nx:c\0", "header:x:all", json!([" a\r\n b", "c"])),
        ("X: a\r\nX: b", "header:X", json!(" b")),
        ("X: a", "header:Y:all", json!([])),
        ("X: a\r\n\r\nY: b", "header:Y", json!(null)),
        (
            "Subject:  =?utf-8?q?e=CC=81=00?=\r\n =?latin1?q?=E4?= x",
            "subject",
            json!("éä x"),
        ),
        (list, "to", json!([james, friends[0], friends[1]])),
        (
            list,
            "header:To:asGroupedAddresses",
            json!([{"name": null, "addresses": [james]}, {"name": "Friends", "addresses": friends}]),
        ),
        (
            "From: \"a@bank\"@x",
            "from",
            json!([{"name": null, "email": "\"a@bank\"@x"}]),
        ),
        (
            "References: <a@b> (<no>)\r\n <c@d>",
            "references",
            json!(["a@b", "c@d"]),
        ),
        (
            "From: Shop, Inc. <a@x.example>",
            "from",
            json!([{"name": "Shop, Inc.", "email": "a@x.example"}]),
        ),
        ("Message-ID: nonsense", "messageId", json!(null)),
        (
            "Date: Wed, 17 Jul 1996 02:23:25 -0330 (X)",
            "sentAt",
            json!("1996-07-17T02:23:25-03:30"),
        ),
        ("Date: soon", "sentAt", json!(null)),
        (
            "List-Post: <mailto:a@b> (c), <https://x/(\r\n y)>",
            "header:List-Post:asURLs",
            json!(["mailto:a@b", "https://x/(y)"]),
        ),
        ("A : b", "headers", json!([{"name": "A", "value": " b"}])),
    ] {
        let message = format!("{header}\r\n\r\n");
        assert_eq!(
            show(message.as_bytes(), &[property], json!({}))[property],
            expected,
            "{header}"
        );
    }
    for property in [
        "header:From:asDate",
        "header:Received:asText",
        "header:",
        "header:X:all:asText",
        "header:a b",
    ] {
        assert!(!EmailRequest::is_property(property), "{property}");
    }
}

/// A message from a notation such as `mixed( A:text/plain B:image/png:attachment )`. Letters become Content-IDs.
fn message_of(tree: &str) -> String {
    let (mut message, mut depth) = (String::new(), 0);
    for word in tree.split(' ') {
        if word == ")" {
            message += &format!("\r\n--b{depth}--\r\n");
            depth -= 1;
            continue;
        }
        message.extend((depth > 0).then(|| format!("\r\n--b{depth}\r\n")));
        message += &match (word.strip_suffix('('), &*Vec::from_iter(word.split(':'))) {
            (Some(sub), _) => {
                depth += 1;
                format!("Content-Type: multipart/{sub}; boundary=b{depth}\r\n")
            }
            (_, [id, media, rest @ ..]) => {
                let disposition = rest.first().unwrap_or(&"inline");
                format!(
                    "Content-ID: <{id}>\r\nContent-Type: {media}\r\nContent-Disposition: {disposition}\r\n\r\n\r\n{id}"
                )
            }
            _ => panic!("{word}"),
        };
    }
    message
}

#[test]
fn parts_are_sorted_into_text_html_and_attachments() {
    let of_rfc = "mixed( A:text/plain mixed( alternative( mixed( B:text/plain C:image/jpeg D:text/plain ) related( E:text/html \
        F:image/jpeg ) ) G:image/jpeg:attachment H:application/x-excel J:message/rfc822 ) K:text/plain )";
    for (tree, expected, has_attachment, preview) in [
        (of_rfc, ["ABCDK", "AEK", "CFGHJ"], true, "A"),
        ("alternative( A:text/html )", ["A", "A", ""], false, "A"),
        ("related( A:text/html B:image/png )", ["A", "A", "B"], false, "A"),
        (
            "signed( A:text/plain B:application/pgp-signature )",
            ["A", "A", "B"],
            false,
            "A",
        ),
        (
            "mixed( A:message/rfc822 B:text/plain C:text/plain;name=x )",
            ["B", "B", "AC"],
            true,
            "B",
        ),
        (
            "alternative( mixed( A:text/plain B:text/html ) )",
            ["A", "A", "B"],
            true,
            "A",
        ),
        (
            "mixed( alternative( A:text/plain B:text/html ) C:text/plain )",
            ["AC", "BC", ""],
            false,
            "B",
        ),
        ("A:application/pdf", ["", "", "A"], true, ""),
    ] {
        let email = show(message_of(tree).as_bytes(), &MESSAGE_PROPERTIES, json!({}));
        let ids = |list: &str| {
            String::from_iter(
                email[list]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|it| it["cid"].as_str().unwrap()),
            )
        };
        assert_eq!(
            ["textBody", "htmlBody", "attachments"].map(ids),
            expected,
            "{tree}"
        );
        assert_eq!(
            (&email["hasAttachment"], &email["preview"]),
            (&json!(has_attachment), &json!(preview)),
            "{tree}"
        );
    }
}

#[test]
fn body_values_are_decoded_and_truncated() {
    let long = "ü".repeat(100);
    for (media, encoding, body, limit, value, is_problem, is_truncated) in [
        (
            "plain; charset=latin1",
            "quoted-printable",
            &b"gr=FCn\r\n"[..],
            0,
            "grün\n",
            false,
            false,
        ),
        ("plain; charset=utf-8", "8bit", b"gr\xfcn", 0, "grün", true, false),
        ("plain; charset=x-unknown", "7bit", b"a", 0, "a", true, false),
        ("plain", "x-unknown", b"a", 0, "a", true, false),
        (
            "plain",
            "x-uuencode",
            b"begin 644 a\r\n!80``\r\nend",
            0,
            "a",
            false,
            false,
        ),
        (
            "plain; charset=ascii",
            "8bit",
            "grün".as_bytes(),
            0,
            "grün",
            false,
            false,
        ),
        (
            "plain; charset=utf-8",
            "8bit",
            long.as_bytes(),
            3,
            "ü",
            false,
            true,
        ),
        ("plain", "7bit", b"a\r\nb", 3, "a\nb", false, false),
        ("html", "7bit", b"<p>a<a href='x'>b", 10, "<p>a", false, true),
    ] {
        let header = format!("Content-Type: text/{media}\r\nContent-Transfer-Encoding: {encoding}\r\n\r\n");
        let arguments = json!({"fetchTextBodyValues": true, "maxBodyValueBytes": limit});
        assert_eq!(
            show(&[header.as_bytes(), body].concat(), &["bodyValues"], arguments)["bodyValues"],
            json!({"1": {"value": value, "isEncodingProblem": is_problem, "isTruncated": is_truncated}})
        );
    }
}

#[test]
fn sizes_are_those_of_the_decoded_parts() {
    for size in [0, 1, 300_000, 300_001, 300_002, 57 * 5000] {
        let lines = base64_lines(&vec![7; size]);
        for body in [
            lines.clone(),
            lines.trim_end().to_owned(),
            lines.replace('\r', ""),
            lines.replacen("\r\n", "", 1),
            format!("\r\n{lines}"),
        ] {
            let message = format!("Content-Transfer-Encoding: base64\r\n\r\n{body}");
            assert_eq!(
                show(message.as_bytes(), &["textBody"], json!({}))["textBody"][0]["size"],
                size
            );
        }
    }
}

#[test]
fn header_fields_come_back_as_they_were_set() {
    let address = |name: &str, email: &str| json!({"name": name, "email": email});
    let email = json!({
        "subject": format!("Grüße  {}", "x".repeat(2000)),
        "from": [address("Doe, \"J\" <j@bank>", "j@example.org")],
        "to": [address("Zoë", "zoë@example.org"), address("=?utf-8?q?a?=", "\"a b\"@example.org"), address("A", "no address, x@y")],
        "header:Cc:asGroupedAddresses": [{"name": "Frères", "addresses": [address("B", "b@x")]}, {"name": "None", "addresses": []}],
        "references": ["a@b", "c@d"],
        "sentAt": "1969-07-20T20:17:40-05:00",
        "header:Comments:asText:all": ["=?utf-8?q?a?=", "word  ".repeat(400).trim()],
        "header:List-Post:asURLs": ["mailto:a@b", "https://x/"],
        "header:X-Raw": "a\r\n\tb",
    });
    let properties = Vec::from_iter(email.as_object().unwrap().keys().map(String::as_str));
    assert_eq!(show(&write(&email).unwrap(), &properties, json!({})), email);
}

#[test]
fn attachments_and_images_get_their_places() {
    let (text, name) = ("ü \n--\n.\0=", "Übersicht \"1\".txt");
    let message = write(&json!({
        "bodyValues": {"t": {"value": text}, "h": {"value": "<img src=cid:i>"}},
        "attachments": [
            {"blobId": "file", "type": "text/plain", "name": name, "size": 9},
            {"blobId": "A: b\n\nc\n", "type": "message/rfc822"},
            {"blobId": "i".repeat(100), "type": "image/png", "cid": "i"},
        ],
        "htmlBody": [{"partId": "h"}],
        "textBody": [{"partId": "t", "header:Content-Type": " text/plain; format=flowed"}],
    }));
    let arguments = json!({"bodyProperties": ["type", "size", "name"], "fetchAllBodyValues": true});
    let email = show(
        &message.unwrap(),
        &["bodyStructure", "bodyValues", "messageId", "sentAt"],
        arguments,
    );
    let leaf = |media, size, name: Option<&str>| json!({"type": media, "size": size, "name": name});
    let multi =
        |sub, parts| json!({"type": format!("multipart/{sub}"), "size": 0, "name": null, "subParts": parts});
    let html = multi(
        "related",
        json!([leaf("text/html", 15, None), leaf("image/png", 100, None)]),
    );
    let texts = multi("alternative", json!([leaf("text/plain", 12, None), html]));
    let files = [
        leaf("text/plain", 4, Some(name)),
        leaf("message/rfc822", 11, None),
    ];
    assert_eq!(
        email["bodyStructure"],
        multi("mixed", json!([texts, files[0], files[1]]))
    );
    assert_eq!(
        [
            &email["bodyValues"]["3"]["value"],
            &email["bodyValues"]["7"]["value"]
        ],
        [text, "file"]
    );
    assert_eq!(
        [&email["messageId"][0], &email["sentAt"]],
        ["1@host", "1970-01-01T00:00:00Z"]
    );
}

#[test]
fn an_attached_message_gets_short_lines_with_crlf() {
    let attached = format!("A: b\r\n\n{}\rlast\n", "word ".repeat(500));
    let message = write(&json!({"attachments": [{"blobId": attached, "type": "message/rfc822"}]})).unwrap();
    let text = String::from_utf8(message).unwrap();

    assert!(
        text.split("\r\n")
            .all(|line| line.len() <= 998 && !line.contains(['\r', '\n']))
    );
    assert_eq!(text.matches("word").count(), 500);
    assert!(text.contains("\r\nlast\r\n"));
}

#[test]
fn files_with_a_header_are_messages() {
    for file in [
        "A: b",
        "\u{feff}A: b\n",
        "  \r\nA: b",
        "From a@b Mon Oct  5 10:00:00 2026\nA: b\n",
    ] {
        assert!(is_message(file.as_bytes()), "{file}");
    }
    for file in ["", "\r\ntext", "%PDF-1.4\n", "From me to you\nwith love\n"] {
        assert!(!is_message(file.as_bytes()), "{file}");
    }
}

#[test]
fn invalid_emails_are_refused() {
    let injected = "a\r\nBcc: x@y";
    let of_part = |name: &str, value: &str| {
        (
            json!({"attachments": [{"blobId": "b", name: value}]}),
            format!("attachments/{name}"),
        )
    };
    let of_email = |name: &str, value: Value| (json!({name: value}), name.to_owned());
    let other = |email, property: &str| (email, property.to_owned());
    for (mut email, property) in [
        of_email("subject", json!(injected)),
        of_email("header:X", json!(injected)),
        of_email("header:X", json!("a\r\n\r\n b")),
        of_email("header:X", json!("a\n b")),
        of_email("header:X", json!("a".repeat(1000))),
        of_email("to", json!([{"email": injected}])),
        of_email("to", json!([{"name": injected, "email": "a@b"}])),
        of_email("messageId", json!(["a> <b"])),
        of_email("sentAt", json!("today")),
        of_email("headers", json!([])),
        of_email("header:From:asDate", json!("2020-01-01T00:00:00Z")),
        of_email("header:Content-Language", json!("en")),
        of_email("textBody", json!([{"partId": "t"}, {"partId": "t"}])),
        of_part("name", injected),
        of_part("cid", "a> <b"),
        of_part("type", "pdf"),
        of_part("disposition", "inline; x=y"),
        of_part("partId", "t"),
        of_part("header:Content-Transfer-Encoding", "7bit"),
        other(json!({"subject": "a", "header:subject": "b"}), "header:subject"),
        other(
            json!({"header:X": "a", "bodyStructure": {"partId": "t", "header:x": "b"}}),
            "header:X",
        ),
        other(
            json!({"bodyStructure": {"partId": "t"}, "textBody": [{"partId": "t"}]}),
            "bodyStructure",
        ),
        other(
            json!({"bodyStructure": {"type": "multipart/mixed", "subParts": []}}),
            "bodyStructure/partId",
        ),
        other(
            json!({"textBody": [{"partId": "t", "type": "text/html"}]}),
            "textBody/type",
        ),
        other(
            json!({"textBody": [{"partId": "t", "charset": "utf-8"}]}),
            "textBody/partId",
        ),
        other(json!({"textBody": [{"partId": "u"}]}), "textBody/partId"),
        other(
            json!({"bodyValues": {"t": {"value": "", "isTruncated": true}}}),
            "bodyValues",
        ),
    ] {
        email
            .as_object_mut()
            .unwrap()
            .entry("bodyValues")
            .or_insert(json!({"t": {"value": "text"}}));
        assert_eq!(
            write(&email).unwrap_err().to_json()["properties"],
            json!([property]),
            "{email}"
        );
    }
    let repeated = json!({"bodyValues": {"t": {"value": "x".repeat(6000)}}, "attachments": [{"partId": "t"}, {"partId": "t"}]});
    assert_eq!(write(&repeated).unwrap_err().kind, "tooLarge");
}
