//! Checks and defaults that depend on the settings `store.postgres` and `shards`.

use crate::{
    Config,
    draft::Draft,
    source::SettingOrigin,
    values::{duration::MINUTE, secret::SecretReference},
};

/// The name of the shard in the database of `store.postgres`.
pub const MAIN_SHARD: &str = "main";

/// Checks the PostgreSQL settings without quoting their values in errors, and lowers the default age at which messages move to the
/// bucket.
pub(crate) fn apply(draft: &mut Draft) {
    for (key, why) in faults(&draft.config) {
        let origin = draft.origins.get(&key).cloned();
        draft.error(origin.unwrap_or(SettingOrigin::Default), &key, why.to_owned());
    }

    if draft.config.store.postgres.is_some() && !draft.origins.contains_key("store.tier_after") {
        draft.config.store.tier_after = 2 * MINUTE;
    }
}

fn faults(config: &Config) -> Vec<(String, &'static str)> {
    let mut faults = Vec::new();
    for (key, url) in config.database_urls() {
        let why = match url {
            Some(url) => fault(url),
            None if key != "store.postgres" => Some("required"),
            None => config.cluster.address.map(|_| "required with cluster.address"),
        };
        faults.extend(why.map(|why| (key, why)));
    }

    let mut add = |key: &str, why| faults.push((key.to_owned(), why));
    match config.cluster.address {
        None if !config.shards.is_empty() => add("cluster.address", "required with shards"),
        Some(address) if address.ip().is_unspecified() => {
            add(
                "cluster.address",
                "other nodes cannot reach this address; it belongs in cluster.bind",
            );
        }
        _ => {}
    }
    if config.shards.contains_key(MAIN_SHARD) {
        add(
            "shards.main.postgres",
            "the shard \"main\" is that of store.postgres: choose another name",
        );
    }
    let is_shard = |name: &String| name == MAIN_SHARD || config.shards.contains_key(name);
    if !config.store.placement.iter().all(is_shard) {
        add(
            "store.placement",
            "expected \"main\", or names of the section shards",
        );
    }
    faults
}

fn fault(value: &str) -> Option<&'static str> {
    if SecretReference::new(value).is_some() {
        return None;
    }
    let Some(("postgres" | "postgresql", rest)) = value.split_once("://") else {
        return Some(
            "expected \"postgresql://USER@HOST/DATABASE\", or a reference to a secret such as \"file:/path\"",
        );
    };

    let has_password = rest.contains("password=") || credentials(rest).is_some_and(|user| user.contains(':'));
    has_password
        .then_some("a URL with a password is a secret: put it into a file, and write \"file:/path\" here")
}

/// The user and password before the host of a URL. An `@` in the query, as in `db:5432/mail?user=app@corp`, does not mark
/// credentials.
fn credentials(url: &str) -> Option<&str> {
    let mut before_each_at = url.rmatch_indices('@').filter_map(|(at, _)| url.get(..at));
    before_each_at.find(|before| {
        let query = before.split_once('/').and_then(|(_, path)| path.split_once('?'));
        !query.is_some_and(|(_, query)| query.contains('='))
    })
}
