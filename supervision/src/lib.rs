//! Supervision trees in the style of Erlang/OTP, on top of the crate ractor: actors, addresses that survive restarts, and
//! supervisors. This crate knows nothing of mail.
//!
//! Implement [`Actor`], make a child of your actor with [`permanent`] or [`child`], add the child to a [`Supervisor`], and
//! [`start`] the root supervisor. Messages go to an [`Address`]. Children that come and go, such as connections, belong to a
//! [`Dynamic`]. [`Running`] shows, reconfigures and shuts down the tree. An actor starts its tasks with [`Tasks`].
//! `docs/development/supervision.md` describes the rules.
//!
//! Inside the crate, a `slot` is the place of an actor in the tree, and a `run` is one execution of the actor in that slot,
//! with its `mailbox`. The `runner` executes the actor on ractor. When a run ends, its `supervisor` or `pool` (dynamic
//! supervisor) decides whether another run begins.

mod actor;
mod address;
mod backoff;
mod context;
mod crash;
mod end;
mod error;
mod inspection;
mod mailbox;
mod panics;
mod pool;
mod restart;
mod run;
mod runner;
mod running;
mod settings;
mod slot;
mod standalone;
mod strategy;
mod supervisor;
mod task;
mod tree;

pub use actor::{Actor, Drained, START_LIMIT};
pub use address::{Address, AddressWithSubject, CallError, Reply, Unavailable};
pub use backoff::{Backoff, with_jitter};
pub use context::{Context, Timer};
pub use crash::{CRASH_REPORTS, CRASH_SUBJECTS, CRASH_TEXT, CrashKind, CrashReport, Subject};
pub use error::ActorError;
pub use inspection::Inspection;
pub use panics::{
    Essential, INJECTED_PANIC, UNOWNED_CLASS, catching, essential_panic, report_panic, watch_panics,
};
pub use pool::{Branches, Dynamic, Reservation, STOP_LIMIT, StartError};
pub use restart::{Intensity, Restart};
pub use running::{ControlError, INSPECT_LIMIT, PanicIn, Row, Running, start};
pub use serde_json::Value;
pub use settings::Settings;
pub use slot::Phase;
pub use standalone::{Inbox, alone};
pub use strategy::Strategy;
pub use supervisor::{Child, DRAIN_GRACE, REMOVAL_DEADLINE, Supervisor, child, permanent};
pub use task::{HeldTasks, Periodic, Tasks, blocking, boxed};
pub use tree::{ClassSummary, Collapsed};
