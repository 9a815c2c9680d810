//! The replicated log: Raft over the store.
