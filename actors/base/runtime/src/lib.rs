//! What all areas of a running server share.
//!
//! - [`node`] is what nearly every actor is given: the store, the [`clock`], the [`id_generator`] and the [`blocking_pool`].
//! - [`admin`] has the trait and the context of administration operations. Those that concern the server as a whole are in
//!   [`status`], [`inspect`], [`sessions`] and [`log_levels`].
//! - [`bulk`], [`condition`] and [`memo`] make a request all-or-nothing if it needs several commands, and idempotent if it is
//!   repeated.
//! - Three actors: [`reload`] replaces the configuration, [`sampler`] measures gauges, [`clock::keeper`] saves the steady time.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod admin;
pub mod audit_order;
pub mod blocking_pool;
pub mod bulk;
pub mod clock;
pub mod cluster;
pub mod condition;
pub mod events;
pub mod file;
pub mod id_generator;
pub mod inspect;
pub mod keyed_semaphore;
pub mod log_levels;
pub mod memo;
pub mod memory;
pub mod node;
pub mod program;
pub mod provider_password;
pub mod reload;
pub mod sampler;
pub mod secret;
pub mod sessions;
pub mod share;
pub mod status;
pub mod unfinished;
