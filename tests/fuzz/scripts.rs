//! Sieve: any text is refused with a line of it, or runs. Mail is never dropped without a note, and composed mail is well-formed.

use sieve::OutgoingContent;

use crate::{
    corpus::fuzz,
    sieve_account::{Alice, compile},
};

fn check(alice: &mut Alice, source: &str) {
    if let Err(why) = compile(source) {
        let line: usize = why.split([' ', ':']).nth(1).unwrap().parse().unwrap();
        assert!(
            (1..=source.split('\n').count()).contains(&line) && !why.contains(char::is_control),
            "{why}"
        );
        return;
    }
    let plan = alice.run(&[source]);
    assert!(!plan.has_failed || (plan.stored.len() == 1 && plan.sent.is_empty()));
    assert!(
        !plan.stored.is_empty() || !plan.sent.is_empty() || plan.notes.iter().any(|note| note == "discarded")
    );
    for mail in plan.sent {
        if let OutgoingContent::Composed { text, .. } = mail.content {
            assert!(
                text.split("\r\n")
                    .all(|line| line.len() <= 998 && !line.contains(['\r', '\n', '\0'])),
                "{text:?}"
            );
            let (header, _) = text.split_once("\r\n\r\n").unwrap();
            assert_eq!(header.matches("\nFrom:").count(), 1);
            assert_eq!(header.matches("\nAuto-Submitted:").count(), 1);
        }
    }
}

#[test]
fn sieve_scripts() {
    fuzz("sieve", |octets, _| {
        let source = String::from_utf8_lossy(octets);
        // Also line by line, because most changes make the whole invalid.
        for source in source.lines().take(32).chain([&*source]) {
            check(&mut Alice::new(), source);
        }
    });
}

#[test]
fn sieve_messages() {
    fuzz("headers content", |octets, _| {
        let mut alice = Alice::new();
        alice.message = format!(
            "To: alice@example.org\r\n{}\r\n\r\n",
            String::from_utf8_lossy(octets)
        );
        check(&mut alice, include_str!("../corpora/sieve/reading"));
        check(&mut alice, "reject \"no\";");
    });
}
