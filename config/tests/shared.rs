//! The settings of a node, combined with those of its cluster.

#![cfg(test)]

use config::{Profile, SAMPLE, Source, Sourced, parse_sourced};

fn read(text: &str) -> Sourced {
    parse_sourced(&[Source::file("a.toml", text)], Profile::Development).unwrap()
}

#[test]
fn a_node_that_takes_its_own_shared_settings_does_not_change() {
    let production = Source::file("a.toml", include_str!("../production.toml"));
    for own in [
        read(""),
        read(SAMPLE),
        parse_sourced(&[production], Profile::Production).unwrap(),
    ] {
        assert_eq!(own.with_shared(&own.shared()).unwrap().config, own.config);
    }
}

#[test]
fn only_shared_settings_are_replaced() {
    let shared = "smtp.max_errors = 7\nroutes.'a.test'.kind = 'discard'\ntiers.empty = {}\n";
    let local = "server.hostname = 'two.test'\nauth.workers = 9\n";
    let old = "smtp.max_recipients = 500\nroutes.'b.test' = { host = 'b.test', sources = [] }\n";
    let one = read(&format!(
        "{shared}server.hostname = 'one.test'\nqueue.workers = 3"
    ));
    let two = read(&format!("{local}{old}")).with_shared(&one.shared()).unwrap();
    let expected = read(&format!("{local}{shared}")).config;
    assert_eq!(two.config, expected);
    let origin = |key| {
        two.values
            .iter()
            .find(|it| it.key == key)
            .unwrap()
            .origin
            .to_string()
    };
    assert_eq!(origin("smtp.max_errors"), "cluster");
    assert_eq!(origin("auth.workers"), "a.toml:2:16");
}

#[test]
fn a_setting_of_a_later_version_is_an_error() {
    let mut shared = read("").shared();
    shared.insert("smtp.xyz".to_owned(), "1".to_owned());
    assert_eq!(read("").with_shared(&shared).unwrap_err()[0].key, "smtp.xyz");
}
