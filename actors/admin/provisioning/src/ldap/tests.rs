use config::DirectoryPreset;
use message::DomainName;

use super::*;

fn object(name: &str, values: &[(&str, &[&str])]) -> LdapObject {
    let owned = |(attribute, values): &(&str, &[&str])| {
        (
            attribute.to_string(),
            values.iter().map(ToString::to_string).collect(),
        )
    };
    let mut object = LdapObject {
        name: name.to_owned(),
        values: values.iter().map(owned).collect(),
    };
    object
        .values
        .insert("objectguid".to_owned(), vec![format!("key of {name}")]);
    object
}

fn active_directory() -> DirectoryConfig {
    DirectoryConfig {
        preset: DirectoryPreset::ActiveDirectory,
        domains: vec![DomainName::parse_utf8("example.org").unwrap()],
        ..DirectoryConfig::default()
    }
}

fn understand(people: Vec<LdapObject>, groups: Vec<LdapObject>) -> Reading {
    Objects {
        people,
        groups,
        contacts: Vec::new(),
        chosen_groups: None,
        partial: None,
    }
    .understand(&active_directory(), Timestamp::from_secs(1_800_000_000))
}

#[test]
fn the_primary_proxy_address_is_the_account_and_foreign_ones_are_left_out() {
    let proxies = [
        "smtp:a.m@example.org",
        "SMTP:alice@example.org",
        "smtp:alice@corp.onmicrosoft.com",
        "sip:sip@example.org",
        "X500:/o=Corp",
    ];
    let alice = object(
        "CN=Alice",
        &[
            ("mail", &["old@example.org"]),
            ("proxyaddresses", &proxies),
            ("useraccountcontrol", &["514"]),
        ],
    );

    let entry = understand(vec![alice], Vec::new()).entries.remove(0);

    assert_eq!(entry.address.to_string(), "alice@example.org");
    assert_eq!(
        Vec::from_iter(entry.aliases.iter().map(ToString::to_string)),
        ["a.m@example.org", "old@example.org"]
    );
    assert_eq!(entry.is_active, Some(false));
}

#[test]
fn members_are_found_through_groups_without_an_address_and_through_circles() {
    let alice = object(
        r"CN=Miller\, Alice,DC=example",
        &[("mail", &["alice@example.org"])],
    );
    let staff = object(
        "CN=Staff",
        &[("mail", &["staff@example.org"]), ("member", &["cn=inner"])],
    );
    let inner = object(
        "CN=Inner",
        &[("member", &["CN=Inner", r"cn=miller\2C alice, dc=Example"])],
    );

    let entries = understand(vec![alice], vec![staff, inner]).entries;

    assert_eq!(entries.len(), 2);
    assert_eq!(
        entries[0].groups,
        Some(BTreeSet::from(["key of CN=Staff".to_owned()]))
    );
}

#[test]
fn a_mistyped_address_leaves_the_account_alone() {
    let alice = object(
        "CN=Alice",
        &[
            ("mail", &["alice example.org"]),
            ("proxyaddresses", &["smtp:a.m@example.org"]),
        ],
    );

    let reading = understand(vec![alice], Vec::new());

    assert!(reading.entries.is_empty());
    assert!(reading.unusable.contains("key of CN=Alice"));
}

#[test]
fn ranges_of_members_are_joined() {
    let mut group = object("CN=All", &[("member;range=0-1", &["a", "b"])]);
    assert_eq!(group.join_range(), Some(2));

    group
        .values
        .insert("member;range=2-*".to_owned(), vec!["c".to_owned()]);
    assert_eq!(group.join_range(), None);
    assert_eq!(Vec::from_iter(group.all("member")), ["a", "b", "c"]);
}

#[test]
fn the_name_of_a_user_stays_text_in_a_filter() {
    let filter = Schema(&active_directory()).person_filter("*)(mail=*");
    assert!(
        filter.ends_with(r"(|(mail=\2a\29\28mail=\2a)(sAMAccountName=\2a\29\28mail=\2a)))"),
        "{filter}"
    );
}

#[test]
fn an_end_date_disables_also_an_entry_that_cannot_be_used() {
    for (attribute, value, is_over) in [
        ("accountexpires", "0", false),
        ("accountexpires", "9223372036854775807", false),
        ("accountexpires", "134444736010000000", false),
        ("accountexpires", "134444735990000000", true),
        ("shadowexpire", "-1", false),
        ("shadowexpire", "0", false),
        ("shadowexpire", "20834", false),
        ("shadowexpire", "20833", true),
    ] {
        let alice = object("CN=Alice", &[("mail", &["no address"]), (attribute, &[value])]);
        assert_eq!(
            understand(vec![alice], Vec::new()).disabled.len(),
            usize::from(is_over),
            "{attribute} {value}"
        );
    }
}
