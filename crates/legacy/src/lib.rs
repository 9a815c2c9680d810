//! Stores of formats 1 and 2, and backups of format 1: what the program wrote before it had a version number.
//!
//! Only this crate knows them, and only the command line knows this crate. Their records are copied into a new store of
//! format 3, which [`store`] converts further when it opens it. The old files are never written to.
//!
//! | module | job |
//! |---|---|
//! | `conversion` | replaces the store of a data directory, in steps that can be interrupted |
//! | `salvage` | copies what can be read of a damaged one |
//! | `backups`, `manifest` | read a directory of backups |
//! | `old_store`, `journal` | read a store |
//! | `new_store`, `records` | write its records in format 3 |

mod backups;
mod conversion;
mod files;
mod journal;
mod manifest;
mod new_store;
mod old_store;
mod records;
mod salvage;

pub use backups::OldBackups;
pub use conversion::{convert, needs_conversion};
pub use salvage::salvage;
