//! The actors and operations of a cluster.
