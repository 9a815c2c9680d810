//! The error with which an actor or one of its tasks crashes.

use std::fmt;

/// A broken invariant, which crashes the actor. Errors of clients and administrators are ordinary values instead.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ActorError(pub String);

impl ActorError {
    /// Makes an `ActorError` with the text of another error.
    pub fn because(error: impl fmt::Display) -> Self {
        Self(error.to_string())
    }
}
