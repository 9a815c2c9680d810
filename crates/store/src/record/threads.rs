//! The records that assign an account's messages to threads.

use message::id::ThreadId;
use serde::{Deserialize, Serialize};

use super::{Record, mailbox::ModSeq, records};

records! {
    KnownThread: "thread of a Message-ID",
    ThreadMerge: "merge of threads",
}

/// The conversation thread that a Message-ID was assigned to when the account first saw that Message-ID. Values of this type sort
/// by age, the oldest thread first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KnownThread {
    /// The MODSEQ at which the thread's first message was stored.
    pub begun: ModSeq,
    /// The id of the thread, which may have been merged into another thread since.
    pub id: ThreadId,
}

/// Records that a thread was merged into an older thread. The records of its messages stay as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadMerge {
    /// The older thread, into which the thread named in this record's key was merged.
    pub into: KnownThread,
    /// The MODSEQ at which the threads were merged, because a new message referred to both.
    pub at: ModSeq,
}
