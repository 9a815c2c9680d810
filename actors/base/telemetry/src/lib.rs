//! Metrics of the server, for StatsD and Prometheus.
//!
//! [`names`] lists all metrics. Code records through its constants, so a name never contains input from a client.
//! Recording changes atomic integers; [`statsd`] and [`prometheus`] read them.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod label;
mod legacy;
pub mod metric;
pub mod names;
pub mod page;
pub mod prometheus;
pub mod statsd;

pub use label::CLASSES;
pub use names::*;

/// Held by tests that record timings: the process has one list of timings, and the StatsD test expects only its own timings there.
#[cfg(test)]
static TIMINGS_IN_TESTS: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
