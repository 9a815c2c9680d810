//! The defaults that follow from `server.memory`.

use crate::{draft::Draft, source::SettingOrigin, values::byte_size::ByteSize};

/// The lowest allowed `server.memory`. The store's memtables and password hashing alone need half of this.
const MIN_MEMORY: ByteSize = ByteSize::mib(256);

/// The largest size that a cache can be given.
const MAX_SHARE: ByteSize = ByteSize::gib(64);

/// Gives each cache its share of `server.memory`, unless it has a setting of its own. The rest is for connections and the directory.
pub(crate) fn divide(draft: &mut Draft) {
    let memory = draft.config.server.memory;
    if memory.as_bytes() == 0 {
        return;
    }
    if memory < MIN_MEMORY {
        let origin = draft.origins.get("server.memory").cloned();
        let why = format!("expected a size of at least \"{MIN_MEMORY}\", found \"{memory}\"");
        return draft.error(origin.unwrap_or(SettingOrigin::Default), "server.memory", why);
    }

    let config = &mut draft.config;
    let shares = [
        ("store.cache", &mut config.store.cache, 8),
        ("imap.view_cache", &mut config.imap.view_cache, 8),
        ("queue.filter_cache", &mut config.queue.filter_cache, 16),
        ("store.max_waiting_size", &mut config.store.max_waiting_size, 16),
    ];
    for (key, setting, part) in shares {
        if matches!(draft.origins.get(key), None | Some(SettingOrigin::Profile(_))) {
            draft.origins.remove(key);
            *setting = ByteSize::mib((memory.as_bytes() / part) >> 20).min(MAX_SHARE);
        }
    }
}
