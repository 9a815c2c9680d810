//! Administrative operations on the queue and on the trails (delivery histories) of messages, for the shell, the command line and
//! the REST API.

pub mod changes;
pub mod domains;
pub mod export;
pub mod import;
pub mod messages;
pub mod other_nodes;
mod queue_state;
pub mod route_watcher;
mod selection;
pub mod trace;
pub mod trail;
pub mod webhook;
mod why;
