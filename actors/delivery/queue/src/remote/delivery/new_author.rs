//! Writes the header of a forwarded message whose From is replaced. `authorship` decides when that happens.
//!
//! The new display name shows the author's address beside the author's name. Only the address was verified, and anybody can call
//! themselves a bank.

use message::{
    EmailAddress,
    address::is_unfit,
    compose::display_name,
    field::{split_field, split_header},
    structure::{ImapAddress, RawText, field_addresses},
};
use search::decode::header_value;

/// The header field that preserves the original From value. Google Groups uses the same field.
const ORIGINAL_FROM: &[u8] = b"X-Original-From:";

/// The author's name is cut to this length, so that mail clients still show the address that follows it.
const MAX_NAME_CHARS: usize = 64;

/// Rewrites a header so that From is `forwarder`, and the author moves to Reply-To. `header` must not include the empty line at its
/// end.
pub(super) fn with_new_author(header: &[u8], forwarder: &EmailAddress) -> Vec<u8> {
    let mut new = Vec::with_capacity(header.len());
    let mut old_from = None;
    let mut has_reply_to = false;
    for field in split_header(header) {
        let (name, value) = split_field(field).unwrap_or_default();
        match name.as_slice() {
            b"from" => old_from = old_from.or(Some(value)),
            b"reply-to" if !contains_address(value) => {}
            // Keep an existing Reply-To, because the author wants replies at that address.
            b"reply-to" => {
                has_reply_to = true;
                new.extend_from_slice(field);
            }
            // Drop these fields. The new From invalidates the DKIM signatures, and Amazon SES refuses a second signature as well as
            // foreign addresses in Sender and Return-Path.
            b"dkim-signature" | b"sender" | b"return-path" | b"x-original-from" => {}
            _ => new.extend_from_slice(field),
        }
    }

    let name = display_name(&describe_author(old_from.unwrap_or_default(), forwarder));
    new.extend_from_slice(format!("From: {name}<{forwarder}>\r\n").as_bytes());
    if let Some(old_from) = old_from {
        if !has_reply_to && contains_address(old_from) {
            new.extend_from_slice(&[b"Reply-To:", old_from].concat());
        }
        new.extend_from_slice(&[ORIGINAL_FROM, old_from].concat());
    }
    new
}

fn parse_address_list(value: &[u8]) -> Vec<ImapAddress> {
    let mut addresses = field_addresses(b"from", RawText::new(value).as_bytes());
    addresses.retain(|address| matches!(address, ImapAddress::Mailbox { .. }));
    addresses
}

fn contains_address(value: &[u8]) -> bool {
    parse_address_list(value)
        .iter()
        .any(|address| matches!(address, ImapAddress::Mailbox { host, .. } if *host != ""))
}

/// Builds the display name for the new From, such as `Fay Field (fay at far.example) via example.org`.
fn describe_author(old_from: &[u8], forwarder: &EmailAddress) -> String {
    let authors = parse_address_list(old_from);
    let mut words = Vec::new();
    if let Some(first @ ImapAddress::Mailbox { name, .. }) = authors.first() {
        let name = header_value(name.as_ref().map_or(&[][..], RawText::as_bytes));
        // Remove parentheses from the name, because text in parentheses could pose as the author's address.
        let name = sanitise_display_name(&name.replace(['(', ')'], " "));
        let name = String::from_iter(name.chars().take(MAX_NAME_CHARS));
        let address = sanitise_display_name(&first.text().unwrap_or_default());
        if name.is_empty() || name == address {
            words.push(address);
        } else {
            words.push(format!("{} ({address})", name.trim_end()));
        }
    }
    if authors.len() > 1 {
        words.push("and others".to_owned());
    }

    words.push(format!("via {}", forwarder.domain()));
    words.join(" ").trim_start().to_owned()
}

/// Reduces a text to one line without invisible characters. `@` becomes " at ", because spam filters treat a foreign address in a
/// display name as phishing.
fn sanitise_display_name(text: &str) -> String {
    let text = text.replace(is_unfit, " ").replace('@', " at ");
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[cfg(test)]
mod tests {
    use message::list::PostHeader;

    use super::*;

    fn rewritten(header: &str) -> String {
        let forwarder = EmailAddress::parse_utf8("sales@example.org").unwrap();
        let new = with_new_author(header.as_bytes(), &forwarder);
        assert_eq!(PostHeader(&new).author(), Some(forwarder), "{header}");
        String::from_utf8(new).unwrap()
    }

    #[test]
    fn the_author_moves_to_reply_to_and_void_fields_go() {
        let header = "Return-Path: <b@far.test>\r\nDKIM-Signature: v=1;\r\n b=x\r\nFROM : Fay\r\n <fay@far.test>\r\n\
            Sender: s@far.test\r\nReply-To: \r\nX-Original-From: boss@example.org\r\nSubject: Hi\r\n";
        let expected = "Subject: Hi\r\nFrom: \"Fay (fay at far.test) via example.org\" <sales@example.org>\r\n\
            Reply-To: Fay\r\n <fay@far.test>\r\nX-Original-From: Fay\r\n <fay@far.test>\r\n";
        assert_eq!(rewritten(header), expected);
    }

    #[test]
    fn replies_go_where_the_author_wants_them_or_nowhere() {
        let new = rewritten("From: fay@far.test\r\nReply-To: help@far.test\r\n");
        assert_eq!(new.matches("Reply-To:").count(), 1);
        assert!(new.starts_with("Reply-To: help@far.test\r\n"));

        assert!(!rewritten("From: MAILER-DAEMON\r\n").contains("Reply-To:"));
    }

    #[test]
    fn any_name_stays_text() {
        let long = format!("{} <fay@far.test>", "x".repeat(900));
        for (from, shown) in [
            ("fay@far.test", "fay at far.test"),
            ("\"fay@far.test\" <fay@far.test>", "fay at far.test"),
            (
                r#""a\" <b@example.org>, \\" <fay@far.test>"#,
                r#"a" <b at example.org>, \ (fay at far.test)"#,
            ),
            (
                "=?utf-8?q?a=0D=0ABcc:_x=E2=80=AE?= <fay@far.test>",
                "a Bcc: x (fay at far.test)",
            ),
            ("=?iso-8859-1?q?J=F6rg?= <fay@far.test>", "Jörg (fay at far.test)"),
            ("Jörg <fay@far.test>", "Jörg (fay at far.test)"),
            (
                "\"Bank (a@bank.test)\" <fay@far.test>",
                "Bank a at bank.test (fay at far.test)",
            ),
            (
                "Fay <fay@far.test>, gus@far.test",
                "Fay (fay at far.test) and others",
            ),
            (
                &long,
                &format!("{} (fay at far.test)", "x".repeat(MAX_NAME_CHARS)),
            ),
        ] {
            let new = rewritten(&format!("From: {from}\r\n"));
            let fields = Vec::from_iter(split_header(new.as_bytes()).filter_map(split_field));
            assert_eq!(fields.len(), 3, "{new}");
            assert!(fields[0].1.is_ascii(), "{new}");

            let ImapAddress::Mailbox { name, .. } = parse_address_list(fields[0].1).remove(0) else {
                panic!("{new}");
            };
            assert_eq!(
                header_value(name.unwrap().as_bytes()),
                format!("{shown} via example.org")
            );
        }
    }
}
