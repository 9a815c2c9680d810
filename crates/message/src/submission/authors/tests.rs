use proptest::prelude::*;

use super::*;

fn found(value: &str) -> Option<Vec<String>> {
    let authors = read(value.as_bytes())?;
    Some(authors.iter().map(ToString::to_string).collect())
}

#[test]
fn addresses_are_found() {
    let check = |value: &str, expected: &[&str]| {
        let expected = expected.iter().map(ToString::to_string).collect();
        assert_eq!(found(value), Some(expected), "{value:?}");
    };
    check("a@x.example", &["a@x.example"]);
    check(" A <a@X.example>", &["a@x.example"]);
    check("a@x.example (b@y.example)", &["a@x.example"]);
    check("(b@y.example) a@x.example", &["a@x.example"]);
    check("a(b@y.example)@(c)x.example", &["a@x.example"]);
    check("\"b@y.example\" <a@x.example>", &["a@x.example"]);
    check("\"a b\"@x.example", &["\"a b\"@x.example"]);
    check("\"a\\\" <b@y.example>\" <a@x.example>", &["a@x.example"]);
    check("<a@x.example>", &["a@x.example"]);
    check("John Q. Public [x] <\ta@x.example >", &["a@x.example"]);
    check("=?utf-8?q?b=40y=2Eexample?= <a@x.example>", &["a@x.example"]);
    check(
        "a@x.example, B <b@y.example>,,c@z.example,",
        &["a@x.example", "b@y.example", "c@z.example"],
    );
    check("Us: a@x.example, <b@y.example>;", &["a@x.example", "b@y.example"]);
    check("Us:; , a@x.example", &["a@x.example"]);
    check("J\u{fc}rgen <a@x.example>", &["a@x.example"]);
    check("j\u{fc}rgen@x.example", &["j\u{fc}rgen@x.example"]);
    check("a@b\u{fc}cher.example", &["a@xn--bcher-kva.example"]);
    check("a@[192.0.2.1]", &["a@[192.0.2.1]"]);
}

#[test]
fn ambiguous_values_are_refused() {
    for value in [
        "",
        " (a@x.example)",
        "Us:;",
        "a",
        "a@",
        "@x.example",
        "<>",
        "A <>",
        "a@x.example <b@y.example>",
        "a@x.example b@y.example",
        "<a@x.example> <b@y.example>",
        "<a@x.example> b@y.example",
        "<@y.example:a@x.example>",
        "a@x . example",
        "a@b@x.example",
        "Us: a@x.example; b@y.example",
        "a\\@b@x.example",
        "=?utf-8?q?a=40x=2Eexample?=",
        "=?utf-8?q?a?=@x.example@y.example",
        "a@x.example\0",
        "a@[192.0.2.1",
        "a@x..example",
        "b@y.example, Shop, Inc. <a@x.example>",
        "Shop, \"b@y.example\" <a@x.example>",
        "Shop, (b@y.example) <a@x.example>",
        "b @ y.example <a@x.example>",
        "b@y .example <a@x.example>",
        "b@y. example <a@x.example>",
        "b@(c d)y.example <a@x.example>",
        "b@y(c).example <a@x.example>",
        "b@\"y.example\" <a@x.example>",
        "b@y\u{3002}example <a@x.example>",
        "b@[192.0.2.1] <a@x.example>",
        "b@x.example (c) .y.example <a@x.example>",
        "b@x.example.y.example <a@x.example>",
        "\"b c\"@y.example <a@x.example>",
        "<b@y> <a@x.example>",
        "=?utf-8?q?b=40y=2Eexample?=, <a@x.example>",
        "=?utf-8?b?YkB5LmV4YW1wbGU=?=, <a@x.example>",
        "b@=?utf-8?q?y=2Eexample?= <a@x.example>",
        "Shop, Inc. (a@x.example)",
        "<a@ba nk.example>",
        "<a@ba(x)nk.example>",
        "<a@ba\r\n nk.example>",
        "<a@x.ex ample>",
        "<a@ba\tnk.example>",
        "=?utf-8?q?b=40y.example=00?=@x.example",
        "\"a\\\0\" <a@x.example> (\" <b@y.example>)",
        "\" a\"@x.example",
    ] {
        assert_eq!(found(value), None, "{value:?}");
    }
}

#[test]
fn a_single_author_is_found_in_a_malformed_field() {
    let sender = "alice@example.org".parse().unwrap();
    for (value, name) in [
        ("Shop, Inc. <a@x.example>", " \"Shop, Inc.\""),
        ("Doe,\r\n Jane <a@x.example>\r\n", " \"Doe, Jane\""),
        ("Shop: Orders <a@x.example>", " \"Shop: Orders\""),
        ("Shop; Orders <a@x.example> (No. 1)", " \"Shop; Orders (No. 1)\""),
        ("Team @ Shop Inc. <a@x.example>", " \"Team @ Shop Inc.\""),
        ("Support@Shop <a@x.example>", " \"Support@Shop\""),
        ("A@X.example <a@x.example>", " \"A@X.example\""),
        ("DOMAIN\\jane <a@x.example>", " \"DOMAIN jane\""),
        ("\"Jane <a@x.example>", " \"Jane\""),
        ("Jane :-) <a@x.example>", " \"Jane :-)\""),
        ("Shop <Orders> <a@x.example>", " \"Shop <Orders\""),
        (
            "=?utf-8?Q?M=C3=BCller,_Jan?= <a@x.example>",
            " =?utf-8?Q?M=C3=BCller=2C_Jan?=",
        ),
        (
            "Doe, =?utf-8?B?SsO8cmdlbg==?= <a@x.example>",
            " \"Doe,\" =?utf-8?B?SsO8cmdlbg==?=",
        ),
        ("Jane a@x.example", " \"Jane\""),
        ("<a@x.example> Jane", " \"Jane\""),
        ("Jane <a@x.example", " \"Jane\""),
        ("Us: a@x.example", " \"Us\""),
        ("<<a@x.example>>", ""),
        ("<a@x.example.>", ""),
        ("a@x.example;", ""),
        ("'a@x.example'", ""),
    ] {
        assert_eq!(found(value), Some(vec!["a@x.example".to_owned()]), "{value:?}");
        let regular = regular_value(value.as_bytes(), Some(&sender)).unwrap();
        assert_eq!(
            String::from_utf8(regular).unwrap(),
            format!("{name} <a@x.example>\r\n")
        );
    }
    for value in [
        &b"J\xfcrgen <a@x.example>"[..],
        b"M\xfcller, J\xfcrgen <a@x.example>",
        b"\x1b$B;3ED\x1b(B <a@x.example>",
    ] {
        assert_eq!(read(value).unwrap(), ["a@x.example".parse().unwrap()]);
    }

    // DMARC has one domain to check, but a user could be taken for a colleague.
    let value = "b@x.example <a@x.example>";
    assert_eq!(found(value).unwrap(), ["a@x.example"]);
    assert_eq!(regular_value(value.as_bytes(), Some(&sender)), None);
}

#[test]
fn deep_nesting_is_parsed_in_linear_time() {
    // Attack 38.
    let nested = |depth: usize| found(&format!("a@x.example {}{}", "(".repeat(depth), ")".repeat(depth)));
    let depth = 16_000;
    assert_eq!(nested(depth), Some(vec!["a@x.example".to_owned()]));
    assert_eq!(nested(100_000), None);
    for octet in ["(", "<", "\"", "\\", ":", "[", "a:", "((", "a@", "(a@x.example "] {
        assert_eq!(found(&octet.repeat(depth)), None);
    }
    let authors = |number: usize| vec!["a@x.example"; number].join(",");
    assert!(found(&authors(MAX_AUTHORS)).is_some());
    assert_eq!(found(&authors(MAX_AUTHORS + 1)), None);
}

/// The addresses with a domain in the ENVELOPE of a message with this From.
fn in_envelope(value: &str) -> Vec<Option<EmailAddress>> {
    let message = format!("From:{value}\r\n\r\n");
    let mut shown = Vec::new();
    for address in crate::Structure::of(message.as_bytes()).envelope.from {
        if let crate::structure::ImapAddress::Mailbox { mailbox, host, .. } = &address
            && address.text().unwrap().contains('@')
        {
            let local = crate::LocalPart::from_content(&mailbox.to_string());
            shown.push(
                local
                    .ok()
                    .and_then(|local| EmailAddress::parse_utf8(&format!("{local}@{host}")).ok()),
            );
        }
    }
    shown
}

#[test]
fn the_beginning_of_a_field_at_the_end_of_a_huge_header_is_not_shown() {
    let filler = format!("X: {}\r\n", "x".repeat(125)).repeat(crate::structure::MAX_HEADER / 128 - 1);
    let message = format!(
        "{filler}From: \"b@y.example\r\n {}\" <a@x.example>\r\n\r\n",
        "x".repeat(200)
    );
    assert_eq!(crate::Structure::of(message.as_bytes()).envelope.from, []);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn the_authors_that_are_checked_are_shown(
        field in prop::sample::select(vec!["a@bank.example", "A B <a.b@bank.example>", "\"A\" <a@x.y>, b@x.y", "G: a@x.y (c);"]),
        pieces in prop::collection::vec(any::<(prop::sample::Index, prop::sample::Index)>(), 0..5),
    ) {
        const PIECES: [&str; 22] = [
            " ", "\r\n ", "(c)", "(", ")", "\"", "\\", "<", ">", ",", ";", ":", "@", ".", "'", "[", "]", "\0", "=?u?q?", "?=", "c@z.y", "<c@x.y>",
        ];
        let mut parts = Vec::from_iter(field.split(""));
        for (place, piece) in pieces {
            parts.insert(place.index(parts.len()), *piece.get(&PIECES));
        }

        let value = parts.concat();
        if let Some(authors) = read(value.as_bytes()) {
            prop_assert_eq!(in_envelope(&value), Vec::from_iter(authors.into_iter().map(Some)), "{:?}", value);
        }
    }
}

proptest! {
    #[test]
    fn found_addresses_are_found_again(value in r#"([a-c]|@|x\.y|<|>|\(|\)|"|\\| |,|;|:|\[|\]|ü){0,40}"#) {
        if let Some(authors) = found(&value) {
            // What is found is found again in what is printed, and nothing else.
            prop_assert_eq!(found(&authors.join(", ")), Some(authors));
        }
    }

    #[test]
    fn a_repaired_field_is_regular(value in r#"([a-c]|@|x\.y|<|>|\(|\)|"|\\| |,|;|:|=\?|\?=|ü){0,20}"#) {
        let sender = "alice@example.org".parse().unwrap();
        if let Some(regular) = regular_value(value.as_bytes(), Some(&sender)) {
            let expected = read(value.as_bytes()).unwrap_or(vec![sender]);
            prop_assert_eq!(read_regular(&unfolded(&regular)), Some(expected));
        }
    }
}
