//! Routes of domains, and the choice among servers.

use super::*;
use crate::testing::DnsServer;

fn rules() -> RouteRules {
    RouteRules {
        own_names: vec!["me.example".parse().unwrap()],
        own_addresses: vec!["192.0.2.99".parse().unwrap()],
        allow_private: false,
        prefer: IpVersion::V4,
    }
}

/// From `preference name address…`; an address `?` is unavailable.
fn candidate(text: &str) -> Candidate {
    let mut words = text.split(' ');
    let preference = words.next().unwrap().parse().unwrap();
    let name = ServerName::try_from(words.next().unwrap().to_owned()).unwrap();
    let words: Vec<_> = words.collect();
    let answer = match words[..] {
        ["?"] => Err(DnsError::Bogus(name.to_str().into())),
        _ => Ok(DnsAnswer {
            records: words.iter().map(|word| word.parse().unwrap()).collect(),
            is_secure: false,
            name_exists: true,
            alias_of: None,
        }),
    };
    Candidate {
        preference,
        name,
        answer,
    }
}

/// As `name address…`.
fn shown(hosts: &[MxHost]) -> Vec<String> {
    let shown = |host: &MxHost| {
        let addresses: Vec<_> = host.addresses.iter().map(ToString::to_string).collect();
        format!("{} {}", host.name.to_str(), addresses.join(" "))
    };
    hosts.iter().map(shown).collect()
}

#[test]
fn servers_are_chosen() {
    let check = |candidates: &[&str], rules: &RouteRules, expected: Result<&[&str], RouteError>| {
        let chosen = choose(candidates.iter().map(|text| candidate(text)).collect(), rules);
        let chosen = chosen.map(|(hosts, _)| shown(&hosts));
        let expected = expected.map(|hosts| hosts.iter().map(|&host| host.to_owned()).collect::<Vec<_>>());
        assert_eq!(chosen, expected, "{candidates:?}");
    };
    let public = rules();
    check(
        &["1 a 192.0.2.1", "2 b 192.0.2.2"],
        &public,
        Ok(&["a 192.0.2.1", "b 192.0.2.2"]),
    );
    // This server, by name or address, ends the list, with all that are equal to it.
    let hosts = [
        "1 a 192.0.2.1",
        "2 b 192.0.2.2",
        "2 me.example 192.0.2.3",
        "3 c 192.0.2.4",
    ];
    check(&hosts, &public, Ok(&["a 192.0.2.1"]));
    check(
        &["1 a 192.0.2.1", "2 b 192.0.2.99"],
        &public,
        Ok(&["a 192.0.2.1"]),
    );
    check(
        &["1 a 192.0.2.99", "2 b 192.0.2.2"],
        &public,
        Err(RouteError::Loop),
    );
    // What is unavailable may be better than what remains, but must not cause a permanent error.
    check(&["1 a ?", "2 b 192.0.2.2"], &public, Ok(&["b 192.0.2.2"]));
    let unavailable = || RouteError::Dns(DnsError::Bogus("a".into()));
    check(&["1 a ?", "2 b"], &public, Err(unavailable()));
    check(&["1 a ?", "2 me.example"], &public, Err(unavailable()));
    check(&["1 a", "2 b"], &public, Err(RouteError::NoAddress));
    check(&[], &public, Err(RouteError::NoAddress));
    // Private addresses.
    check(&["1 a 10.0.0.1 192.0.2.1 ::1"], &public, Ok(&["a 192.0.2.1"]));
    check(
        &["1 a 127.0.0.1", "2 b"],
        &public,
        Err(RouteError::NoPublicAddress),
    );
    check(
        &["1 a 127.0.0.1", "2 b 10.0.0.1"],
        &public,
        Err(RouteError::PrivateNetwork),
    );
    let private = RouteRules {
        allow_private: true,
        prefer: IpVersion::V6,
        ..rules()
    };
    check(
        &["1 a 10.0.0.1 10.0.0.2 ::1"],
        &private,
        Ok(&["a ::1 10.0.0.1 10.0.0.2"]),
    );
    check(
        &["1 a ::1 10.0.0.1"],
        &RouteRules {
            prefer: IpVersion::V4,
            ..private
        },
        Ok(&["a 10.0.0.1 ::1"]),
    );
}

#[test]
fn servers_are_ordered_by_preference() {
    let mx = |preference, host: &str| Mx {
        preference,
        host: host.into(),
    };
    let records = vec![
        mx(20, "c"),
        mx(10, "a"),
        mx(10, "b"),
        mx(30, "192.0.2.1"),
        mx(5, "-"),
    ];
    let mut firsts = Vec::new();
    for _ in 0..100 {
        let order = in_order(records.clone());
        let preferences: Vec<_> = order.iter().map(|(preference, _)| *preference).collect();
        assert_eq!(preferences, [10, 10, 20, 30]);
        firsts.push(order[0].1.to_str().into_owned());
    }
    // With a fair coin, one of them is missing once in 2^99 runs.
    assert!(firsts.contains(&"a".to_owned()) && firsts.contains(&"b".to_owned()));
    let many = (0..10_000).map(|n| mx(n, &format!("m{n}"))).collect();
    let order = in_order(many);
    assert_eq!((order.len(), &*order[0].1.to_str()), (MAX_HOSTS, "m0"));
}

#[test]
fn public_addresses() {
    let addresses = [
        (
            true,
            "192.0.2.1 8.8.8.8 100.128.0.1 172.32.0.1 2001:db8::1 64:ff9b::808:808",
        ),
        (
            false,
            "0.0.0.0 0.1.2.3 10.1.1.1 100.64.0.1 127.0.0.1 169.254.1.1 172.16.0.1 192.168.1.1 224.0.0.1",
        ),
        (
            false,
            "240.0.0.1 255.255.255.255 :: ::1 ::ffff:127.0.0.1 fe80::1 fc00::1 ff02::1 64:ff9b::a00:1",
        ),
        (
            false,
            "198.18.0.0 198.19.255.255 192.0.0.0 192.0.0.255 192.88.99.2 ::ffff:198.18.0.1 64:ff9b::c612:1",
        ),
        (
            false,
            "2001::1 2001:2::1 2001:1ff::1 2002:a00:1::1 2002:7f00:1:: 64:ff9b:1::1 100::1 5f00::1",
        ),
        (
            true,
            "198.17.255.255 198.20.0.0 192.0.1.0 192.88.100.0 223.255.255.255 2001:200::1 2002:808:808::1",
        ),
    ];
    for (expected, addresses) in addresses {
        for address in addresses.split(' ') {
            assert_eq!(is_public(address.parse().unwrap()), expected, "{address}");
        }
    }
}

#[tokio::test]
async fn routes_of_domains() {
    const ROOT: &str = "
good. IN MX 10 mx.good.
good. IN MX 20 backup.good.
mx.good. IN A 192.0.2.1
backup.good. IN A 192.0.2.2
null. IN MX 0 .
web. IN A 192.0.2.3
empty. IN TXT \"x\"
literal. IN MX 10 192.0.2.1.
literal. IN A 192.0.2.4
inside. IN MX 10 10.0.0.1.
parked. IN MX 10 localhost.
here. IN MX 10 me.example.
half. IN MX 10 mx.good.
half. IN MX 20 servfail.
";
    let server = DnsServer::start(ROOT, "plain. IN MX 10 mx.good.\n").await;
    let dns = server.resolver();
    let check = async |domain: &str, expected: Result<(&[&str], bool), &str>| {
        let route = find(&dns, &domain.parse().unwrap(), &rules()).await;
        let route = route.map(|route| (shown(&route.hosts), route.is_secure));
        let expected = expected.map(|(hosts, is_secure)| {
            let hosts: Vec<_> = hosts.iter().map(|&host| host.to_owned()).collect();
            (hosts, is_secure)
        });
        assert_eq!(
            route.map_err(|why| why.status().to_string()),
            expected.map_err(str::to_owned),
            "{domain}"
        );
    };
    check(
        "good",
        Ok((&["mx.good 192.0.2.1", "backup.good 192.0.2.2"], true)),
    )
    .await;
    check("plain", Ok((&["mx.good 192.0.2.1"], false))).await;
    check("half", Ok((&["mx.good 192.0.2.1"], true))).await;
    check("web", Ok((&["web 192.0.2.3"], true))).await;
    check("null", Err("5.1.10")).await;
    check("nowhere", Err("5.1.2")).await;
    check("empty", Err("5.4.4")).await;
    // Not the web server of the domain.
    check("literal", Ok((&["192.0.2.1 192.0.2.1"], true))).await;
    check("parked", Err("5.4.4")).await;
    // The configuration of this server can mend these.
    check("inside", Err("4.4.4")).await;
    check("here", Err("4.4.6")).await;
    check("servfail", Err("4.4.3")).await;
}
