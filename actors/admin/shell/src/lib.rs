//! The table of all administration operations, and the Unix socket on which administrators run them.
//!
//! Start with [`table`]. The actor in [`server`] reads requests from the [`socket`], and [`role`] decides what a local user may do.
//! Most operations are defined in the crate of their area. The operations that span several areas are here, in the modules `export`,
//! `tree` and `whatif`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod client;
mod export;
mod loading;
mod proxy;
pub mod role;
mod sensitivity;
pub mod server;
pub mod socket;
pub mod table;
mod tree;
mod whatif;

// Enums that appear in answers. They are re-exported so that clients of the socket can decide by codes instead of by texts.
pub use zones::{CheckResult, Purpose};

pub use self::whatif::codes::{RefusalCode, RefusedAt, RouteCode};

/// Re-exports the crate `alerts` under the paths that its items had in version 1.0.
#[doc(hidden)]
pub mod today {
    pub use ::alerts::{notify as alerts, *};
}
