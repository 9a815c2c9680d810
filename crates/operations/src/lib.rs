//! Administration commands, whatever they administer. A command has a [`Spec`] and the JSON schemas of its request and its
//! answer. Arguments, help, completion and the text of answers are made from these.

pub mod command;
pub mod grammar;
mod problem;
pub mod protocol;
mod route;
mod table;
pub mod text;
pub mod units;
pub mod words;

pub use command::{Command, Effect, Role, Server, Spec};
pub use problem::{Exit, Problem, ProblemKind};
pub use route::{HttpRoute, Level, Scope, Scopes};
pub use units::{Milliseconds, Octets, Page, Receipt, Time};
