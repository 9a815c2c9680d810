//! Listeners: sockets with an acceptor, TLS and limits.
//!
//! The [`table`] binds each [`socket`] and keeps it across reloads. An [`acceptor`] accepts from them, reads a [`proxy`] header if
//! one is expected, and starts a session, or sends a [`refusal`] if a rate limit or the [`connection_limit`] is reached.

pub mod acceptor;
pub mod connection_limit;
pub mod memory_guard;
pub mod proxy;
pub mod refusal;
pub mod socket;
pub mod table;
