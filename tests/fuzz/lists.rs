//! Mail for mailing lists: posts, bounces and the tokens in addresses and links.

use message::field::{append_header, split_field, split_header};
use message::list::{ListMailKind, ListSigner, PostHeader, TokenPurpose, permanent_failure};
use message::{EmailAddress, id::Id};

use crate::{bdat::has_bare_line_end, corpus::fuzz};

/// The input is a post and a bounce. A post cannot keep List-* fields of its own, hide the loop mark, or change its author on the way.
#[test]
fn list_mail() {
    let list = EmailAddress::parse(b"team@example.org").unwrap();
    fuzz("headers lists", |octets, _| {
        if let Some((status, diagnosis)) = permanent_failure(octets) {
            assert!(status.class == 5 && !diagnosis.contains(['\r', '\n']));
        }
        let (stored, mut header) = ([b"Received: by mx.example\r\n", octets].concat(), Vec::new());
        if let Some(end) = append_header(&mut header, &stored) {
            header.truncate(end);
        }
        // The server accepts no message with a bare line end.
        if has_bare_line_end(&header) {
            return;
        }
        let copy = PostHeader(&header).for_list(&list, "Team");
        let fields = split_header(&copy).filter_map(split_field);
        assert_eq!(fields.filter(|it| it.0.starts_with(b"list-")).count(), 2);
        assert!(PostHeader(&copy).loops().any(|it| it == list));
        assert_eq!(PostHeader(&copy).author(), PostHeader(&header).author());
    });
}

/// A token is valid only as it was signed: for its list, purpose, member and post.
#[test]
fn list_tokens() {
    let [signer, other] = [1, 2].map(|list| ListSigner::new(&[7; 16], Id::from_bytes([list; 16])));
    fuzz("list_tokens", |octets, _| {
        let Ok(address) = EmailAddress::parse_utf8(&String::from_utf8_lossy(octets)) else {
            return;
        };
        let (ListMailKind::Bounce(token) | ListMailKind::Unsubscribe(token)) = ListMailKind::of(&address)
        else {
            return;
        };
        assert_eq!(token.to_string().parse().ok(), Some(token));
        assert_eq!(signer.verify(TokenPurpose::Bounce, token), None);
        let number = u128::from_be_bytes(token.to_bytes());
        let (member, post) = ((number >> 72) as u64, number as u16);
        let signed = signer.token(TokenPurpose::Bounce, member, post);
        assert_eq!(signer.verify(TokenPurpose::Bounce, signed), Some((member, post)));
        assert_eq!(signer.verify(TokenPurpose::Unsubscribe, signed), None);
        assert_eq!(signer.verify(TokenPurpose::Moderate(token), signed), None);
        assert_eq!(other.verify(TokenPurpose::Bounce, signed), None);
    });
}
