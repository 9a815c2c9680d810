//! Addresses: one that is accepted is printed without control characters, and parsed again as the same.

use std::fmt::{Debug, Display};

use auth::LoginName;
use message::address::{MAX_DOMAIN, MAX_PATH};
use message::srs::{RewriteError, SenderRewriter};
use message::{AddressError, Domain, EmailAddress, ForwardPath, ReversePath, Timestamp};

use crate::corpus::fuzz;

#[test]
fn addresses() {
    fuzz("addresses", |octets, _| {
        same(
            octets,
            |octets| whole(ReversePath::parse_prefix(octets, true)),
            MAX_PATH + 2,
        );
        same(
            octets,
            |octets| whole(ForwardPath::parse_prefix(octets, true)),
            MAX_PATH + 2,
        );
        same(octets, EmailAddress::parse, MAX_PATH);
        same(octets, Domain::parse, MAX_DOMAIN);
        let Ok(text) = std::str::from_utf8(octets) else {
            return;
        };
        let utf8 = |octets: &[u8]| EmailAddress::parse_utf8(std::str::from_utf8(octets).expect("printed"));
        same(octets, utf8, MAX_PATH);
        if let Ok(address) = EmailAddress::parse_utf8(text) {
            assert_eq!(address.base().base(), address.base());
            assert!(!address.shown().to_string().contains(char::is_control));
            let key = address.lookup_key();
            assert!(!key.contains(char::is_control), "{key:?}");
        }
        let login = LoginName::new(text, None);
        assert!(!login.to_string().contains(char::is_control), "{login}");
    });
}

/// SRS: a bounce for a rewritten return path goes to the sender. If that was a rewritten one already, it goes only to another such
/// address, or a sender could have us sign a way to any mailbox.
#[test]
fn srs() {
    let (srs, now) = (SenderRewriter::new(&[7; 16]), Timestamp::EPOCH);
    let domain = "example.org".parse().unwrap();
    fuzz("addresses srs", |octets, _| {
        let Ok(sender) = EmailAddress::parse_utf8(&String::from_utf8_lossy(octets)) else {
            return;
        };
        let is_ordinary = srs.restore(sender.local(), now) == Err(RewriteError::Ordinary);
        let Ok(rewritten) = srs.rewrite(&sender, &domain, now) else {
            return;
        };
        match srs.restore(rewritten.local(), now) {
            Ok(restored) if restored == sender => {}
            Ok(restored) => assert!(!is_ordinary && restored.local().as_str().starts_with("SRS0")),
            Err(why) => assert!(!is_ordinary, "{rewritten}: {why}"),
        }
    });
}

/// A path, if nothing follows it.
fn whole<T>(parsed: Result<(T, &[u8]), AddressError>) -> Result<T, AddressError> {
    match parsed? {
        (path, []) => Ok(path),
        _ => Err(AddressError::Syntax("more text")),
    }
}

fn same<T, E>(octets: &[u8], parse: impl Fn(&[u8]) -> Result<T, E>, limit: usize)
where
    T: Debug + Display + PartialEq,
    E: Debug + PartialEq,
{
    let Ok(value) = parse(octets) else {
        return;
    };
    let printed = value.to_string();
    assert!(printed.len() <= limit, "{} octets: {printed}", printed.len());
    assert!(!printed.contains(char::is_control), "{printed:?}");
    assert_eq!(parse(printed.as_bytes()), Ok(value), "printed as {printed:?}");
}
