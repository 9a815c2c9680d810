//! Limits on the size of a command that several kinds of commands share.

/// The most records that one [`Reap`](super::Reap) or [`Sweep`](super::Sweep) command removes.
pub const MAX_SWEEP: usize = 1000;

/// The most messages that one command may expunge, restore or delete permanently.
pub const MAX_EXPUNGED: usize = 1000;
