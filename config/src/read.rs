//! Reads a configuration: applies its sources to a [`Draft`] and checks the result.

use std::path::PathBuf;

use crate::{
    check::check,
    config::Config,
    difference::{Explained, Sourced},
    draft::{ConfigError, Draft},
    profile::Profile,
    source::Source,
};

impl Config {
    /// The settings of a profile. A production server must set more than these.
    pub fn of(profile: Profile) -> Self {
        Draft::of(profile).config
    }
}

/// Reads a configuration. Later sources override earlier ones, and all of them the profile. The profile is that of
/// `server.profile`, or else `fallback`.
///
/// # Errors
/// Fails with a list of all errors in all sources.
pub fn parse(sources: &[Source], fallback: Profile) -> Result<Config, Vec<ConfigError>> {
    parse_sourced(sources, fallback).map(|sourced| sourced.config)
}

/// Reads a configuration as [`parse`] does, and keeps where each value comes from.
pub fn parse_sourced(sources: &[Source], fallback: Profile) -> Result<Sourced, Vec<ConfigError>> {
    finish(read(sources, fallback))
}

/// Adds the defaults that depend on other settings, and checks the result.
pub(crate) fn finish(mut draft: Draft) -> Result<Sourced, Vec<ConfigError>> {
    for (name, listener) in &mut draft.config.listeners {
        if !draft.origins.contains_key(&format!("listeners.{name}.tls")) {
            listener.tls = listener.protocol.default_tls();
        }
    }
    crate::memory::divide(&mut draft);
    crate::postgres::apply(&mut draft);
    check(&mut draft);
    let errors = draft.take_errors();
    if !errors.is_empty() {
        return Err(errors);
    }
    let values = Explained::all(&draft);
    draft.config.resolve();
    Ok(Sourced {
        config: draft.config,
        values,
    })
}

/// The data directory, even if the configuration has errors: a running server is found by it.
pub fn data_directory(sources: &[Source], fallback: Profile) -> PathBuf {
    read(sources, fallback).config.server.data
}

fn read(sources: &[Source], fallback: Profile) -> Draft {
    let apply = |mut draft: Draft| {
        sources.iter().for_each(|source| draft.apply(source));
        draft
    };
    // The profile must be known before its settings can be overridden.
    let first = apply(Draft::default());
    let profile = match first.origins.contains_key("server.profile") {
        true => first.config.server.profile,
        false => fallback,
    };
    apply(Draft::of(profile))
}
