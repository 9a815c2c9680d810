//! The directory: an in-memory index of domains, accounts and aliases, which sessions read without a lock. An account takes about
//! 1.3 KiB of memory (`examples/reading.rs`).
//!
//! Start with [`DirectorySnapshot`]: a snapshot says where mail for an address goes, and who may log in and send. [`Directory`]
//! holds the current snapshot, which the actor [`DirectoryKeeper`] replaces after each change in the store. The [`authenticator`]
//! verifies passwords, and [`credentials`] decides whether a login is still valid. Most other modules are administration
//! operations. They write with [`commit`], which returns when sessions see the change.
//!
//! A large directory loads while the node already serves clients. **A record that is missing from the snapshot may still exist,
//! unless its tenant [is loaded](DirectorySnapshot::is_loaded).** Until then callers [look up](Directory::look_up_address) the
//! records that they need, or [wait](Directory::wait_for).

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod access;
mod account_lookup;
pub mod accounts;
mod addresses;
pub mod aliases;
mod answers;
pub mod authenticator;
mod connection_registry;
mod credential_access;
mod credential_end;
pub mod credentials;
pub mod deleted;
pub mod discovery;
pub mod dkim_keys;
pub mod dns;
mod domain_keys;
pub mod domains;
mod format_level;
mod handle;
pub mod history;
pub mod host_names;
mod keeper;
pub mod ldap;
mod listing;
pub mod lists;
mod loader;
mod login_attempt;
pub mod login_names;
pub mod login_observer;
mod login_state;
pub mod masks;
pub mod new_password;
mod operation_support;
mod password_hashing;
pub mod passwords;
pub mod profiles;
pub mod provider_senders;
mod publishing;
pub mod rename;
pub mod restrictions;
pub mod script_failures;
pub mod snapshot;
pub mod succession;
pub mod suppressions;
pub mod suspects;
pub mod suspended;
pub mod tenants;
mod threads;
mod while_loading;

pub use self::{
    format_level::{
        ADOPTION_FORMAT_LEVEL, APP_FORMAT_LEVEL, CREDENTIAL_FORMAT_LEVEL, FORMAT_LEVEL,
        SELF_SERVICE_FORMAT_LEVEL, SELF_SERVICE_RULE_FORMAT_LEVEL, has_format_level, require_adoption_level,
        require_format_level, require_level,
    },
    handle::Directory,
    keeper::{Args, DirectoryKeeper},
    operation_support::{argument, commit, current_snapshot, find_domain, make, snapshot_so_far},
    publishing::{Msg, publish, publish_if},
    snapshot::{
        Credentials, DirectorySnapshot, DirectoryTenant, LocalUsers, Resolution, Routes, SenderRight,
        SenderScope, Tenants,
        incomplete::still_loading,
        vouching::{WOULD_VOUCH, has_unproven_author},
    },
    while_loading::LOADING_LIMIT,
};

#[cfg(test)]
mod tests;
