use super::*;

fn scan(message: &[u8]) -> ScannedMessage {
    let mut scanner = SummaryScanner::default();
    scanner.feed(message);
    let whole = scanner.finish();
    for size in [1, 2, 7, 100] {
        let mut scanner = SummaryScanner::default();
        message.chunks(size).for_each(|chunk| scanner.feed(chunk));
        assert_eq!(scanner.finish(), whole, "in chunks of {size}");
    }
    whole
}

fn text<'a>(pieces: impl Iterator<Item = &'a [u8]>) -> String {
    String::from_utf8(pieces.collect::<Vec<_>>().concat()).unwrap()
}

/// The example of RFC 9051 §8.
const EXAMPLE: &str = "Date: Wed, 17 Jul 1996 02:23:25 -0700 (PDT)\r\nFrom: Terry Gray <gray@cac.washington.edu>\r\n\
    Subject: IMAP4rev2 WG mtg summary and minutes\r\nTo: imap@cac.washington.edu\r\n\
    cc: minutes@CNRI.Reston.VA.US, John Klensin <KLENSIN@MIT.EDU>\r\nMessage-Id: <B27397-0100000@cac.washington.edu>\r\n\
    MIME-Version: 1.0\r\nContent-Type: TEXT/PLAIN; CHARSET=US-ASCII\r\n\r\n";

#[test]
fn envelopes_are_encoded() {
    let terry = r#"(("Terry Gray" NIL "gray" "cac.washington.edu"))"#;
    let example = format!(
        r#"("Wed, 17 Jul 1996 02:23:25 -0700 (PDT)" "IMAP4rev2 WG mtg summary and minutes" {terry} {terry} {terry} {} {} NIL NIL {})"#,
        r#"((NIL NIL "imap" "cac.washington.edu"))"#,
        r#"((NIL NIL "minutes" "CNRI.Reston.VA.US")("John Klensin" NIL "KLENSIN" "MIT.EDU"))"#,
        r#""<B27397-0100000@cac.washington.edu>""#,
    );
    for (header, expected) in [
        (EXAMPLE, example.as_str()),
        ("", "(NIL NIL NIL NIL NIL NIL NIL NIL NIL NIL)"),
        (
            "Subject:\r\nFrom: a@x\r\nSender:\r\nReply-To: \"b \\\"c\\\" \\\\\" <d@y>\r\n",
            r#"(NIL "" ((NIL NIL "a" "x")) ((NIL NIL "a" "x")) (("b \"c\" \\" NIL "d" "y")) NIL NIL NIL NIL NIL)"#,
        ),
        (
            "Subject: h\u{fc}h\r\nTo: friends: a@x, root;, nobody:;\r\n",
            "(NIL {4}\r\nh\u{fc}h NIL NIL NIL ((NIL NIL \"friends\" NIL)(NIL NIL \"a\" \"x\")(NIL NIL \"root\" \"\")\
             (NIL NIL NIL NIL)(NIL NIL \"nobody\" NIL)(NIL NIL NIL NIL)) NIL NIL NIL NIL)",
        ),
    ] {
        let scanned = scan(header.as_bytes());
        let summary = Summary::read(&scanned.summary).unwrap();
        assert_eq!(text([summary.envelope()].into_iter()), expected);
    }
}

/// A message with a text, a forwarded message with an attachment, and text around the parts.
const NESTED: &str = "Subject: out\r\nContent-Type: multipart/mixed; boundary=a\r\n\r\nbefore\r\n--a\r\n\r\nHi\r\nJoe\r\n--a\r\n\
    Content-Type: message/global\r\nContent-Description: fwd\r\n\r\nSubject: in\r\nContent-Type: multipart/x; boundary=b\r\n\r\n\
    --b\r\nContent-Type: image/png; name=\"\u{fc}.png\"\r\nContent-Transfer-Encoding: base64\r\n\
    Content-Disposition: attachment; filename=x\r\nContent-Language: en, de\r\n\r\nAAAA\r\n--b--\r\n--a--\r\nafter";

#[test]
fn body_structures_are_encoded_with_and_without_extension_data() {
    let forwarded = r#"(NIL "in" NIL NIL NIL NIL NIL NIL NIL NIL)"#;
    for (message, body, structure) in [
        (
            "\r\n",
            r#"("text" "plain" ("charset" "us-ascii") NIL NIL "7bit" 0 0)"#.to_owned(),
            r#"("text" "plain" ("charset" "us-ascii") NIL NIL "7bit" 0 0 NIL NIL NIL NIL)"#.to_owned(),
        ),
        (
            NESTED,
            format!(
                "((\"text\" \"plain\" (\"charset\" \"us-ascii\") NIL NIL \"7bit\" 7 1)\
                 (\"message\" \"rfc822\" NIL NIL \"fwd\" \"7bit\" 218 {forwarded} \
                 ((\"image\" \"png\" (\"name\" {{6}}\r\n\u{fc}.png) NIL NIL \"base64\" 4) \"x\") 10) \"mixed\")"
            ),
            format!(
                "((\"text\" \"plain\" (\"charset\" \"us-ascii\") NIL NIL \"7bit\" 7 1 NIL NIL NIL NIL)\
                 (\"message\" \"rfc822\" NIL NIL \"fwd\" \"7bit\" 218 {forwarded} \
                 ((\"image\" \"png\" (\"name\" {{6}}\r\n\u{fc}.png) NIL NIL \"base64\" 4 \
                 NIL (\"attachment\" (\"filename\" \"x\")) (\"en\" \"de\") NIL) \
                 \"x\" (\"boundary\" \"b\") NIL NIL NIL) 10 NIL NIL NIL NIL) \
                 \"mixed\" (\"boundary\" \"a\") NIL NIL NIL)"
            ),
        ),
    ] {
        let scanned = scan(message.as_bytes());
        let summary = Summary::read(&scanned.summary).unwrap();
        assert_eq!(text(summary.body()), body);
        assert_eq!(text(summary.body_structure()), structure);
    }
}

#[test]
fn sections_are_found() {
    use SectionText::{All, Header, Mime, Text};
    let forwarded_twice =
        "Content-Type: message/rfc822\r\n\r\nContent-Type: message/rfc822\r\n\r\nTo: x\r\n\r\nHi";
    let check = |message: &str, part: &[u32], text, expected: Option<&str>| {
        let scanned = scan(message.as_bytes());
        let section = Summary::read(&scanned.summary).unwrap().section(part, text);
        let found = section.map(|octets| &message[octets.start as usize..octets.end as usize]);
        assert_eq!(found, expected, "{part:?} {text:?}");
    };
    let embedded = NESTED.split_once("fwd\r\n\r\n").unwrap().1;
    let embedded = embedded.split_once("\r\n--a--").unwrap().0;
    let (in_header, in_text) = embedded.split_at(embedded.find("--b\r\n").unwrap());
    let (header, body) = NESTED.split_at(NESTED.find("before").unwrap());
    for (part, text, expected) in [
        ([].as_slice(), All, Some(NESTED)),
        (&[], Header, Some(header)),
        (&[], Text, Some(body)),
        (&[], Mime, None),
        (&[1], All, Some("Hi\r\nJoe")),
        (&[1], Mime, Some("\r\n")),
        (&[1], Header, None),
        (&[1, 1], All, None),
        (&[2], All, Some(embedded)),
        (
            &[2],
            Mime,
            Some("Content-Type: message/global\r\nContent-Description: fwd\r\n\r\n"),
        ),
        (&[2], Header, Some(in_header)),
        (&[2], Text, Some(in_text)),
        (&[2, 1], All, Some("AAAA")),
        (&[2, 0], All, None),
        (&[2, 2], All, None),
        (&[3], All, None),
        (&[0], All, None),
        (&[u32::MAX], All, None),
    ] {
        check(NESTED, part, text, expected);
    }
    for (part, text, expected) in [
        (
            [1].as_slice(),
            Header,
            Some("Content-Type: message/rfc822\r\n\r\n"),
        ),
        (&[1, 1], Header, Some("To: x\r\n\r\n")),
        (&[1, 1], Text, Some("Hi")),
        (&[1, 1, 1], All, Some("Hi")),
        (&[1, 1, 1, 1], All, None),
        (&[2], All, None),
    ] {
        check(forwarded_twice, part, text, expected);
    }
    check("To: x\r\n\r\nHi", &[1], All, Some("Hi"));
    check("To: x\r\n\r\nHi", &[1, 1], All, None);
}

#[test]
fn header_fields_are_selected_unless_the_message_must_be_read() {
    let header = "From joe Mon Nov 23\r\nReceived: a\r\nSUBJECT : one\r\n\ttwo\r\nReceived: b\r\nno field\r\n\
                  List-Id: <x>\r\nX-Odd: 1\r\nsubject: again\r\n\r\nSubject: body";
    let scanned = scan(header.as_bytes());
    let summary = Summary::read(&scanned.summary).unwrap();
    let check = |selection: FieldSelection, expected: &str, in_summary: bool| {
        let mut selected = Vec::new();
        selection.select(header.as_bytes(), &mut selected);
        assert_eq!(String::from_utf8(selected).unwrap(), expected);
        let mut selected = Vec::new();
        assert_eq!(
            summary.header_fields(&selection, &mut selected),
            in_summary,
            "{selection:?}"
        );
        let expected = if in_summary { expected } else { "" };
        assert_eq!(String::from_utf8(selected).unwrap(), expected);
    };
    let subjects = "SUBJECT : one\r\n\ttwo\r\nsubject: again\r\n\r\n";
    check(FieldSelection::only(["Subject"]), subjects, true);
    check(
        FieldSelection::only(["DATE", "X-Priority", "Chat-Version", "list-id", "Newsgroups"]),
        "List-Id: <x>\r\n\r\n",
        true,
    );
    check(
        FieldSelection::only(["to", "received"]),
        "Received: a\r\nReceived: b\r\n\r\n",
        false,
    );
    check(
        FieldSelection::all_but(["received", "x-odd", "list-id"]),
        subjects,
        false,
    );
    check(FieldSelection::only::<&str>([]), "\r\n", true);
    let mut selected = Vec::new();
    FieldSelection::all_but(["to"]).select(b"To: a\nCc: b\nBcc: c", &mut selected);
    assert_eq!(selected, b"Cc: b\nBcc: c\r\n\r\n");
}

#[test]
fn a_header_beyond_the_limit_is_not_selected_from() {
    let header = format!("Subject: a\r\n{}To: b\r\n\r\n", "X: y\r\n".repeat(MAX_HEADER / 6));
    let mut scanner = SummaryScanner::default();
    scanner.feed(header.as_bytes());
    let scanned = scanner.finish();
    assert!(scanned.is_truncated);
    let summary = Summary::read(&scanned.summary).unwrap();
    assert!(!summary.header_fields(&FieldSelection::only(["subject"]), &mut Vec::new()));
    let header = Some(0..header.len() as u64);
    assert_eq!(summary.section(&[], SectionText::Header), header);
}

#[test]
fn replies_belong_to_the_conversation_of_the_first_message() {
    let thread = |header: &str| scan(header.as_bytes()).thread;
    let first = thread("Message-ID: <1@x>\r\n\r\n");

    // Thread ids are stored, so this hash must never change.
    assert_eq!(first, Some(ThreadId::new(7_487_534_424_139_702_366)));
    for same in [
        "Message-ID:1@x\r\n\r\n",
        "Message-ID: <2@x>\r\nIn-Reply-To: <1@x>\r\n\r\n",
        "In-Reply-To: Your message of Monday <1@x>\r\n",
        "In-Reply-To: <2@x>\r\nMessage-ID: <3@x>\r\nReferences:\r\n <1@\r\n x>\r\n <2@x>\r\n\r\n",
        "References: \r\nIn-Reply-To: <1@x> <2@x>",
    ] {
        assert_eq!(thread(same), first, "{same:?}");
    }
    for other in [
        "Message-ID: <2@x>\r\n\r\n",
        "In-Reply-To: Monday\r\nMessage-ID: <2@x>\r\n\r\n",
    ] {
        assert_eq!(thread(other), thread("References: <2@x>\r\n\r\n"), "{other:?}");
    }
    assert_eq!(thread("Subject: x\r\n\r\nMessage-ID: <1@x>"), None);
    assert_eq!(thread("Message-ID: <>\r\n\r\n"), None);
}

#[test]
fn a_summary_of_another_version_is_not_read() {
    let mut summary = scan(EXAMPLE.as_bytes()).summary;

    // A summary is stored for every message, so it must stay small.
    assert!(summary.len() < 850, "{} octets", summary.len());
    for length in 0..summary.len() {
        assert!(Summary::read(&summary[..length]).is_none(), "cut at {length}");
    }
    summary[0] += 1;
    assert!(Summary::read(&summary).is_none());
}
