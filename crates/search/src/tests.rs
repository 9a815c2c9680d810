use proptest::{collection::vec, prelude::*, sample::select};

use crate::{
    block::StoredBlock,
    documents::MAX_WORDS,
    text::{KEPT_OCTETS, MAX_TEXT_OCTETS},
    *,
};

const MIXED: &str = "Subject: =?iso-8859-1?q?Gr=FC=DFe_aus?=\r\n =?utf-8?b?IEvD?= =?UTF-8?Q?=B6ln?= heute\r\n\
    X-Empty:\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\npreamble\r\n\
    --b\r\nContent-Type: text/plain; charset=koi8-r\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n\
    > quoted\r\n=F0=D2=C9=D7=C5=D4 bro= \r\nken a=b two\r\n  lines\r\n\
    --b\r\nContent-Type: text/html\r\n\r\n<style type=x>hidden</STYLE><div title='a>secret'>caf&eacute;</div>\
    <div>b<b>ol</b>d&nbsp;1 < 2<!-- <p> note --> R&D hy&shy;phen\r\n\
    --b\r\nContent-Type: text/plain; charset=shift_jis\r\nContent-Transfer-Encoding: base64\r\n\r\nk/qW!e4zq\r\n\
    --b\r\nContent-Type: application/pdf; name=invoice.pdf\r\n\r\nbinary\r\n\
    --b\r\nContent-Type: message/rfc822\r\n\r\nSubject: forwarded\r\n\r\ninner\r\n--b--\r\n";

fn field(name: &str) -> Scope {
    Scope::Field(name.into())
}

#[test]
fn keys_match_the_displayed_text() {
    let text = Text::of(MIXED.as_bytes());
    for (scope, found, not_found) in [
        (
            field("subject"),
            "GRÜSSE aus ko\u{308}ln heute|üß|",
            "forwarded|subject|utf",
        ),
        (field("x-empty"), "", "x"),
        (field("to"), "-", ""),
        (
            Scope::Body,
            "привет|broken a=b|two lines|本語|forwarded|inner",
            "preamble|binary|invoice|heute",
        ),
        (
            Scope::Body,
            "CAFÉ bold 1 < 2 r&d hyphen",
            "hidden|secret|note|div|lines caf",
        ),
        (Scope::FileName, "invoice.pdf|VOICE", "application|inner|heute"),
        (
            Scope::Everywhere,
            "subject: grü|invoice.pdf|inner",
            "binary|heute x-empty",
        ),
    ] {
        let contains = |key| text.contains(&TextKey::new(scope.clone(), key));
        for key in found.split('|').filter(|key| *key != "-") {
            assert!(contains(key), "{key} in {text:?}");
        }
        for key in not_found.split('|') {
            assert!(!contains(key), "{key} in {text:?}");
        }
    }
}

#[test]
fn text_is_found_after_a_large_attachment_and_up_to_the_limit() {
    let message = format!(
        "Content-Type: multipart/mixed; boundary=b\n\n--b\nContent-Type: image/png\n\n{}\n\
         --b\nContent-Type: text/html\n\nearly<{}>late\n--b--\n",
        "x".repeat(2 * KEPT_OCTETS),
        "y".repeat(MAX_TEXT_OCTETS),
    );
    let text = Text::read(|| message.as_bytes().chunks(100_000).map(Ok::<_, ()>)).unwrap();
    assert_eq!(text.body.trim(), "EARLY");
}

/// A message with a PDF file that shows these words, and with text after it.
fn with_document(content_type: &str, words: &str, padding: usize) -> Text {
    let message = format!(
        "Content-Type: multipart/mixed; boundary=b\n\n--b\nContent-Type: {content_type}\n\n%PDF-1.4\n%{}\n\
         1 0 obj<</Type/Page/Contents 2 0 R>>endobj 2 0 obj<<>>stream\nBT /F 9 Tf ({words}) Tj ET\nendstream\n\
         --b\n\nregards\n--b--\n",
        "x".repeat(padding),
    );
    Text::of(message.as_bytes())
}

#[test]
fn attached_documents_are_searched_but_are_not_the_body() {
    for content_type in ["application/pdf", "application/octet-stream; name=Scan.PDF"] {
        let text = with_document(content_type, "Overdue invoice", MAX_TEXT_OCTETS);
        assert_eq!(text.documents, "OVERDUE INVOICE");
        assert_eq!(text.body.trim(), "REGARDS");

        let mut block = Block::default();
        block.add(document(1, 0), Some(&text));
        let encoded = block.encode();
        let stored = open(&encoded).unwrap();
        for (scope, is_found) in [
            (Scope::Documents, true),
            (Scope::Everywhere, true),
            (Scope::Body, false),
            (Scope::FileName, false),
        ] {
            let keys = [TextKey::new(scope, "overdue")];
            assert_eq!(text.contains(&keys[0]), is_found, "{keys:?}");
            assert_eq!(
                stored.search(&keys).unwrap().get(document(1, 0), 0),
                Some(is_found)
            );
        }
    }
    assert_eq!(with_document("image/png", "Overdue", 0).documents, "");
}

#[test]
fn documents_give_no_more_words_than_the_index_takes() {
    let words: String = (0..2 * MAX_WORDS).map(|number| format!("{number} 0 ")).collect();
    let text = with_document("application/pdf", &words, 0);
    assert!(text.documents.ends_with(&format!(" {} 0 ", MAX_WORDS - 1)));
}

#[test]
fn accents_are_ignored_only_on_request() {
    let text = Text::of("\nJürgen Łódź مُحَمَّد cafe".as_bytes());
    let document = Document::new(0, [0; 3], 1);
    let mut block = Block::default();
    block.add(document, Some(&text));
    let encoded = block.encode();
    let stored = crate::block::StoredBlock::open(|range| encoded.get(range).map(<[u8]>::to_vec)).unwrap();

    for word in ["jurgen", "lodz", "محمد", "café"] {
        let keys = [
            TextKey::ignoring_accents(Scope::Body, word),
            TextKey::new(Scope::Body, word),
        ];
        let found = stored.search(&keys).unwrap();
        assert_eq!(
            [found.get(document, 0), found.get(document, 1)],
            [Some(true), Some(false)],
            "{word}"
        );
        assert_eq!(keys.map(|key| text.contains(&key)), [true, false], "{word}");
    }
}

#[test]
fn previews_have_the_first_words() {
    let check = |message: &str, expected: &str| assert_eq!(preview(message.as_bytes()), expected);
    check(MIXED, "Привет broken a=b two lines");
    check(
        "Content-Type: text/html\n\n<title>t</title>a &zwnj;&nbsp;&zwnj;\0<p>b<a hr",
        "a b",
    );
    check("Content-Type: image/png\n\nx", "");
    check("Content-Disposition: attachment\n\nx", "");
    check(&format!("\n{}", "é".repeat(300)), &"é".repeat(200));
}

#[test]
fn dates_are_read_with_their_zone() {
    for (value, expected) in [
        (
            " Fri, 2 Jan 1970 00:00:01 +0100 (CET)\r\n",
            Some((82_801, 86_401)),
        ),
        ("1 Jan 70 00:01:00 EST", Some((18_060, 60))),
        ("1 Jan 1970 00:00:05", Some((5, 5))),
        ("yesterday", None),
    ] {
        let date = decode::date(value.as_bytes());
        assert_eq!(date.map(|date| (date.utc, date.local)), expected, "{value}");
    }
}

fn document(id: u32, message: usize) -> Document {
    Document::new(id, [message as u8 / 2; 3], message as u32 % 2)
}

fn open(encoded: &[u8]) -> Option<StoredBlock<'_>> {
    StoredBlock::open(|range| encoded.get(range).map(<[u8]>::to_vec))
}

#[test]
fn only_candidates_and_oversized_messages_are_opened() {
    let numbers: String = (0..50_000).map(|number| format!("{number} ")).collect();
    let mut block = Block::default();
    for (id, body) in (0..).zip(["alpha beta", "alphabet", &numbers]) {
        block.add(document(id, 0), Some(&Text::of(format!("\n{body}").as_bytes())));
    }
    let keys = ["phab", "pha be"].map(|key| TextKey::new(Scope::Body, key));
    let matches = open(&block.encode()).unwrap().search(&keys).unwrap();
    let answers = |key| [0, 1, 2].map(|id| matches.get(document(id, 0), key));
    assert_eq!(answers(0), [Some(false), Some(true), None]);
    assert_eq!(answers(1), [None, Some(false), None]);
}

fn texts() -> impl Strategy<Value = Vec<(u32, Text)>> {
    let message = "((Subject|To|Ab): [abSßé日 .:]{0,8}\n){0,3}\n[abSßé日 .:\n]{0,30}";
    let id = prop_oneof![0..4_u32, 252..258_u32, 506..512_u32];
    vec(
        (id, message.prop_map(|message| Text::of(message.as_bytes()))),
        0..12,
    )
}

fn key() -> impl Strategy<Value = TextKey> {
    let scopes = vec![
        field("subject"),
        field("ab"),
        field("x"),
        Scope::Body,
        Scope::Everywhere,
        Scope::FileName,
        Scope::Documents,
    ];
    (select(scopes), "[abseé日 .:]{0,4}").prop_map(|(scope, key)| TextKey::new(scope, &key))
}

#[test]
fn each_of_many_words_is_found_in_its_messages() {
    let document = |number| Document::new(number, [0; 3], 0);
    let mut block = Block::default();
    for number in 0..512 {
        let text = Text::of(format!("\r\nall own{number}x pair{}x", number / 2).as_bytes());
        block.add(document(number), Some(&text));
    }
    let encoded = block.encode();
    let stored = StoredBlock::open(|range| encoded.get(range).map(<[u8]>::to_vec)).unwrap();

    let found = |word: &str| {
        let matches = stored.search(&[TextKey::new(Scope::Body, word)]).unwrap();
        Vec::from_iter((0..512).filter(|number| matches.get(document(*number), 0).unwrap()))
    };
    for number in 0..256 {
        assert_eq!(found(&format!("own{number}x")), [number]);
        assert_eq!(found(&format!("pair{number}x")), [2 * number, 2 * number + 1]);
    }
    assert_eq!(found("own").len(), 512);
}

proptest! {
    /// Some messages are removed from a block, and others added, with the same ids or not. Then it is damaged.
    #[test]
    fn the_index_never_contradicts_a_scan(
        first in texts(), second in texts(), keys in vec(key(), 12), place: prop::sample::Index, flip in 1..=255_u8,
    ) {
        let all = first.iter().chain(&second).enumerate();
        let all: Vec<_> = all.map(|(message, (id, text))| (document(*id, message), text)).collect();
        let (first, second) = all.split_at(first.len());
        let mut block = Block::default();
        first.iter().for_each(|(document, text)| block.add(*document, Some(text)));
        let stale = block.encode();
        let mut block = open(&stale).unwrap().retain(first.iter().step_by(2).map(|it| it.0)).unwrap();
        second.iter().for_each(|(document, text)| block.add(*document, Some(text)));
        let current = block.encode();
        let mut damaged = current.clone();
        // Not in the fingerprints, which are most of a small block.
        let at = (place.index(current.len() - 4600) + 4660) % current.len();
        damaged[at] ^= flip;

        for (encoded, is_intact) in [(&*stale, true), (&current, true), (&damaged, false), (&current[..at], false)] {
            let matches = open(encoded).and_then(|block| block.search(&keys));
            prop_assert!(matches.is_some() || !is_intact);
            let matches = matches.unwrap_or_default();
            for (document, text) in &all {
                for (position, key) in keys.iter().enumerate() {
                    let answer = matches.get(*document, position);
                    prop_assert_ne!(answer, Some(!text.contains(key)), "{:?} in {:?}", key, text);
                    let is_word = key.scope == Scope::Body && !key.folded.is_empty() && !key.folded.contains([' ', '.', ':']);
                    prop_assert!(answer.is_some() || !is_word || !matches.contents.has(*document));
                }
            }
        }
    }

    #[test]
    fn ascii_is_folded_like_other_text(text in "[aZ. \t\r\n\u{7f}\u{a0}ü]{0,20}([a-c \n]{0,300}ü?){0,3}") {
        let words = Vec::from_iter(text.split(text::is_space).map(|word| word.to_uppercase().replace('Ü', "U\u{308}")));
        let mut expected = words.join(" ");
        while expected.contains("  ") {
            expected = expected.replace("  ", " ");
        }
        prop_assert_eq!(fold(&text), expected);
    }

    #[test]
    fn malformed_messages_have_the_same_text_in_any_chunks(
        changes in vec((0..MIXED.len(), prop_oneof![any::<u8>(), select(&b"<>&;=?\n'"[..])]), 0..20), size in 1..200_usize,
    ) {
        let mut message = MIXED.as_bytes().to_vec();
        changes.into_iter().for_each(|(at, octet)| message[at] = octet);
        prop_assert_eq!(Text::read(|| message.chunks(size).map(Ok::<_, ()>)), Ok(Text::of(&message)));
        prop_assert!(!preview(&message).contains(char::is_control));
    }
}
