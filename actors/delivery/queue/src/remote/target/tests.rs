use config::{Profile, Source, parse};
use message::id::Id;

use super::*;

/// Where a message from a@sender.example to example.org goes.
fn find(settings: &str, message: u8) -> Result<NextHop, Unreachable> {
    find_unspent(settings, message, "")
}

/// Like `find`, but the source `spent` has reached its warm-up limit for today.
fn find_unspent(settings: &str, message: u8, spent: &str) -> Result<NextHop, Unreachable> {
    let config = parse(&[Source::file("a.toml", settings)], Profile::Development).unwrap();
    let facts = RouteFacts {
        domain: &"example.org".parse().unwrap(),
        sender: &ReversePath::Address("a@sender.example".parse().unwrap()),
        tenant: "default",
        signatures: b"",
        message: MessageId::new(Id::from_bytes([message; 16])),
    };
    let servers = Ok(vec!["mx1.eu.provider.example".to_owned()]);
    let route = crate::remote::routing::choose_configured_route(&config, facts, &servers)?;
    NextHop::find(&config, route, facts, &|source| source.name.as_str() == spent)
}

#[test]
fn a_message_keeps_its_source() {
    let settings = "[outbound]\nsources = ['a.example 192.0.2.1', 'b.example 192.0.2.2 2001:db8::2']";
    let source = |message| match find(settings, message) {
        Ok(NextHop::Server(target)) => target.source.to_string(),
        _ => panic!("no server"),
    };
    assert_eq!(source(2), "a.example 192.0.2.1");
    assert_eq!(source(3), "b.example 192.0.2.2 2001:db8::2");
    assert_eq!(source(2), source(2));
    let other = find_unspent(settings, 2, "a.example");
    assert!(matches!(other, Ok(NextHop::Server(target)) if target.source.name.as_str() == "b.example"));
}

#[test]
fn routes_of_all_kinds() {
    let server = |settings: &str| match find(settings, 1) {
        Ok(NextHop::Server(target)) => (target.server, target.tls, target.has_implicit_tls),
        _ => panic!("no server"),
    };
    let network = |host: &str, port| {
        let host = ServerName::try_from(host.to_owned()).unwrap();
        ServerChoice::SmartHost { host, port }
    };
    let domain = || ServerChoice::Domain("example.org".parse().unwrap());
    use TlsRequired::{Encrypted, None as Never, Optional, Verified};
    for (settings, expected) in [
        ("", (domain(), Optional, false)),
        ("kind = 'mx'\ntls = 'none'", (domain(), Never, false)),
        (
            "host = 'a.example'\nport = 465",
            (network("a.example", 465), Verified, true),
        ),
        (
            "host = '::1'\ntls = 'encrypted'",
            (network("::1", 587), Encrypted, false),
        ),
        (
            "kind = 'lmtp'\nhost = 'a.example'\nport = 24",
            (network("a.example", 24), Optional, false),
        ),
        (
            "kind = 'lmtp'\npath = '/run/lmtp'",
            (ServerChoice::Socket("/run/lmtp".into()), Never, false),
        ),
    ] {
        let section = if settings.is_empty() {
            ""
        } else {
            "[routes.'from:sender.example']\n"
        };
        assert_eq!(server(&format!("{section}{settings}")), expected, "{settings}");
    }
    let maildir = find("[routes.'*']\nkind = 'maildir'\npath = '/srv/{user}'", 1);
    assert!(matches!(maildir, Ok(NextHop::Maildir(path)) if path.to_str() == Some("/srv/{user}")));
    let Err(refused) = find(
        "[routes.'tenant:default']\nkind = 'reject'\ntext = 'not there'",
        1,
    ) else {
        panic!("it is not refused");
    };
    assert_eq!(
        (refused.status.class, refused.why.text.as_str()),
        (5, "not there")
    );
}

#[test]
fn the_most_specific_route_wins() {
    let mut settings = String::new();
    for name in [
        "*",
        "mx:*.provider.example",
        "mx:*.EU.provider.example.",
        "mx:mx1.eu.provider.example",
        "tenant:default",
        "from:sender.example",
        "from:a@sender.example",
        "example.org",
    ] {
        settings += &format!("routes.'{name}' = {{ kind = 'reject', text = '{name}' }}\n");
        assert!(
            find(&settings, 1).is_err_and(|refused| refused.why.text == name),
            "{name}"
        );
    }

    for name in [
        "mx:provider.example",
        "mx:*.vider.example",
        "mx:*.mx1.eu.provider.example",
    ] {
        assert!(
            find(&format!("routes.'{name}'.kind = 'reject'"), 1).is_ok(),
            "{name}"
        );
    }
}

#[test]
fn a_route_by_mx_keeps_the_policies_of_the_domain() {
    let found = find(
        "routes.'mx:*.provider.example' = { kind = 'mx', tls = 'none' }",
        1,
    );
    assert!(matches!(found, Ok(NextHop::Server(target)) if !target.ignores_policies));
}
