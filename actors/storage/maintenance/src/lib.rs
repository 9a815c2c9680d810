//! Background work on the store of a running server.
//!
//! The [`sweeper`] removes deleted and expired records. The [`maintenance`] actor runs one [`job`] at a time: a check, a backup,
//! or reclaiming disk space. [`operations`] has the commands with which administrators start and watch these jobs.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod configuration;
pub mod encryption;
pub mod encryptor;
pub mod finisher;
pub mod job;
pub mod maintenance;
pub mod operations;
mod places;
pub mod replaced_drafts;
pub mod restored;
pub mod sweeper;
