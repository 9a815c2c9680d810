//! Lets a simulation run the work of other threads on its own thread, at times that it chooses. The real server never sets a
//! scheduler.

use std::sync::OnceLock;

/// A function that takes over work which would block a thread. Its first argument names the kind of work.
pub type Scheduler = fn(&'static str, Box<dyn FnOnce() + Send>);

/// The scheduler of this process; set only if the process is a simulation.
pub static SCHEDULER: OnceLock<Scheduler> = OnceLock::new();
