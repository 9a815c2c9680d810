//! Keys of what AI assistants have read.

use message::{AccountId, time::Timestamp};

use super::{Table, tables};
use crate::record::assistant::AssistantReads;

tables! {
    /// By [`reads_name`].
    ASSISTANT_READS: Table<String, AssistantReads> = (Summary, b'a');
}

/// The name of the record for a token and the day of a time. Days are counted down, so that an account's newest record is its first.
#[must_use]
pub fn reads_name(account: AccountId, time: Timestamp, token: &str) -> String {
    let day = u32::try_from(time.as_secs() / (24 * 60 * 60)).unwrap_or(u32::MAX);
    format!("{account}/{:08x}/{token}", u32::MAX - day)
}
