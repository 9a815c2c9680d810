//! What follows from `store.postgres`.

use crate::{
    draft::Draft,
    source::SettingOrigin,
    values::{duration::MINUTE, secret::SecretReference},
};

const KEY: &str = "store.postgres";

/// Checks the setting, without repeating its value, and has messages leave the database early.
pub(crate) fn apply(draft: &mut Draft) {
    let Some(value) = &draft.config.store.postgres else {
        return;
    };

    if let Some(why) = fault(value) {
        let origin = draft.origins.get(KEY).cloned();
        draft.error(origin.unwrap_or(SettingOrigin::Default), KEY, why.to_owned());
    }
    if !draft.origins.contains_key("store.tier_after") {
        draft.config.store.tier_after = 2 * MINUTE;
    }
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

    let has_password =
        rest.contains("password=") || rest.rsplit_once('@').is_some_and(|(user, _)| user.contains(':'));
    has_password
        .then_some("a URL with a password is a secret: put it into a file, and write \"file:/path\" here")
}
