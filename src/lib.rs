//! Angarium, a self-hosted mail server. This crate puts the parts together: [`boot`] starts a server, and [`cli`] has the
//! commands of the program.
//!
//! [`sources`] and [`certificate`] read the configuration and its files. [`log`], [`limits`], [`privileges`] and [`systemd`] set up
//! the process, and [`handover`] passes sockets to the next process at a restart. [`mod@bench`] is the load generator, which shares
//! [`client`] with the tests.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod allocator;
pub mod bench;
pub mod boot;
pub mod certificate;
pub mod cli;
pub mod client;
mod database;
pub mod handover;
mod legacy;
pub mod limits;
pub mod log;
mod newer_store;
mod old_data;
pub mod privileges;
mod restart;
mod restored;
pub mod sources;
pub mod systemd;
