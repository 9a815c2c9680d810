//! Keys of uploads and push subscriptions.

use super::{Table, tables};
use crate::record::jmap::{JmapSubscriptions, UploadedBlobs};

tables! {
    /// The blobs that JMAP clients have uploaded, by the id of their account.
    UPLOADED_BLOBS: Table<String, UploadedBlobs> = (Mailbox, b'U');
    /// Push subscriptions, by the id of their account.
    JMAP_SUBSCRIPTIONS: Table<String, JmapSubscriptions> = (Mailbox, b'Y');
}
