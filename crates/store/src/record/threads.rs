//! The records that assign an account's messages to threads.

use message::id::ThreadId;
use serde::{Deserialize, Serialize};

use super::{Record, mailbox::ModSeq, records};

records! {
    KnownThread: "thread of a Message-ID",
    ThreadMerge: "merge of threads",
}

/// The thread that a Message-ID belonged to when the account first saw it. Older threads sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KnownThread {
    /// The MODSEQ of the thread's first message.
    pub begun: ModSeq,
    /// The id of the thread, which may have been merged into another thread since.
    pub id: ThreadId,
}

/// Records that a thread was merged into an older thread. The records of its messages stay as they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadMerge {
    /// The older thread, which has absorbed the thread in the key.
    pub into: KnownThread,
    /// The MODSEQ of the message that has connected the two threads.
    pub at: ModSeq,
}
