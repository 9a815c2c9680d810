//! Lets a simulation run the work of other threads in its own, at times that it chooses. The server never sets a scheduler.

use std::sync::OnceLock;

/// Takes work that would block a thread, and a word for its kind.
pub type Scheduler = fn(&'static str, Box<dyn FnOnce() + Send>);

/// The scheduler of this process, if it is a simulation.
pub static SCHEDULER: OnceLock<Scheduler> = OnceLock::new();
