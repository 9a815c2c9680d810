//! Keys of the logs of which items AI assistants have read.

use message::{AccountId, time::Timestamp};

use super::{Table, tables};
use crate::record::assistant::AssistantReads;

tables! {
    /// For each AI assistant and day, the log of the items that the assistant has read, by [`reads_name`].
    ASSISTANT_READS: Table<String, AssistantReads> = (Summary, b'a');
}

/// Returns the name of the record that logs what the AI assistant with this token has read on the day of `time`. Days are counted
/// down, so that an account's newest record sorts first.
#[must_use]
pub fn reads_name(account: AccountId, time: Timestamp, token: &str) -> String {
    let day = u32::try_from(time.as_secs() / (24 * 60 * 60)).unwrap_or(u32::MAX);
    format!("{account}/{:08x}/{token}", u32::MAX - day)
}
