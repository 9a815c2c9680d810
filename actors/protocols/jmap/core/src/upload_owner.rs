//! Records which restricted credential has made an upload.
//!
//! The store lists uploads by account, and the owner's uploads include the attachments of drafts. So a restricted credential
//! reads only an upload for which it has left a mark. The sweeper deletes the mark when the upload expires.

use message::id::BlobId;
use store::{
    command::{Command, Save},
    key::trail::TRACKED,
    read::outbound::saved,
    record::{jmap::UPLOAD_LIFETIME, trail::Tracked},
    view::View,
};

use crate::{call::JmapCall, error::Result};

/// Notes that the credential of a call has made an upload, if that credential is restricted.
pub(crate) async fn record(call: &JmapCall, blob: BlobId) -> Result<()> {
    if call.access().is_unrestricted() {
        return Ok(());
    }

    let mark = Tracked {
        expires: call.now() + UPLOAD_LIFETIME,
    };
    let save = Save::new(&TRACKED, call.tenant, &mark_name(call, blob), &mark)?;
    call.commit(vec![Command::Save(save)]).await?;
    Ok(())
}

/// Whether the credential of a call may read an upload of its user. Blocks.
pub(crate) fn may_read(call: &JmapCall, view: &View, blob: BlobId) -> Result<bool> {
    if call.access().is_unrestricted() {
        return Ok(true);
    }
    Ok(saved(view, &TRACKED, call.tenant, &mark_name(call, blob))?.is_some())
}

fn mark_name(call: &JmapCall, blob: BlobId) -> String {
    let login = blake3::hash(call.client.login.id.as_bytes()).to_hex();
    format!("{}/upload/{blob}/{:.32}", call.user, login.as_str())
}
