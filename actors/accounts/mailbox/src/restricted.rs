//! Keeps a message from a restricted credential from passing for the work of the owner or of an AI assistant.
//!
//! The app and the server act with the owner's rights on three things that a client writes:
//!
//! - The app's header fields in a draft name files to attach and copies to remove. `FieldRenamer` spoils their names.
//! - A later version of a draft makes the server forget the deleted one. [`record`] notes the messages that do not count as one, and
//!   [`record_deletions`] those that are never forgotten in this way.
//! - The keyword [`ASSISTANT_KEYWORD`] makes the app name an assistant as the author. A restricted credential can neither set nor
//!   remove it.

use std::{fmt::Display, time::Duration};

use message::{
    id::{AccountId, BlobId, TenantId},
    mailbox::{Flags, Keyword},
};
use runtime::node::Node;
use store::{
    apply::Rejected,
    command::{Batch, Command, Expunge, MAX_BATCH, NewMessage, Save},
    engine::StoreError,
    key::{mailbox::MailboxKey, trail::TRACKED},
    propose::ProposeError,
    read::{self, ReadError, outbound::saved},
    record::trail::Tracked,
    view::View,
};

/// The keyword of a draft that an AI assistant has written.
pub const ASSISTANT_KEYWORD: &str = "$assistant";

/// How long the server remembers that a restricted credential has added or deleted a message.
const RECORD_LIFETIME: Duration = Duration::from_hours(400 * 24);

/// The header fields of ui/mail/compose/marks.ts, in lower case.
const APP_FIELDS: [&[u8]; 3] = [b"x-draft-files", b"x-draft-links", b"x-draft-version"];
/// Bytes at the start of a header line that are compared with [`APP_FIELDS`]. Each of those names is shorter.
const COMPARED_BYTES: usize = 16;

fn is_assistant_keyword(keyword: &Keyword) -> bool {
    keyword.as_str().eq_ignore_ascii_case(ASSISTANT_KEYWORD)
}

/// Whether the flags include [`ASSISTANT_KEYWORD`].
#[must_use]
pub fn has_assistant_keyword(flags: &Flags) -> bool {
    flags.keywords().iter().any(is_assistant_keyword)
}

/// Returns the flags without [`ASSISTANT_KEYWORD`].
#[must_use]
pub fn without_assistant_keyword(flags: &Flags) -> Flags {
    let others = flags.keywords().iter().filter(|it| !is_assistant_keyword(it));
    Flags::new(flags.system, others.cloned())
}

/// Records that a restricted credential adds these messages. Call it before the import, so that a kill cannot leave a message without its
/// record.
///
/// # Errors
/// Fails when the store does not commit the records.
pub async fn record(node: &Node, mailbox: MailboxKey, messages: &[NewMessage]) -> Result<(), ProposeError> {
    let record = Tracked {
        expires: node.clock.timestamp() + RECORD_LIFETIME,
    };

    let mut saves = Vec::new();
    for message in messages {
        let name = record_name(mailbox.account, message.blob.sealed.blob.id);
        let save = Save::new(&TRACKED, mailbox.tenant, &name, &record).map_err(Rejected::from)?;
        saves.push(Command::Save(save));
    }
    if !saves.is_empty() {
        node.propose(Command::Batch(Batch(saves))).await?;
    }
    Ok(())
}

/// Whether a restricted credential has added the message with this blob, within the last 400 days. Blocks.
///
/// # Errors
/// Fails when the store cannot be read.
pub fn is_recorded(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    blob: BlobId,
) -> Result<bool, StoreError> {
    Ok(saved(view, &TRACKED, tenant, &record_name(account, blob))?.is_some())
}

fn record_name(account: AccountId, blob: BlobId) -> String {
    format!("{account}/added/{blob}")
}

/// Records that a restricted credential deletes these messages. Call it before the deletion, like [`record`].
///
/// # Errors
/// Fails when the messages cannot be read, or the store does not commit the records.
pub async fn record_deletions(node: &Node, expunge: &Expunge) -> Result<(), ProposeError> {
    let mailbox = expunge.mailbox;
    let expunge = expunge.clone();
    let reading = node.read_for(mailbox.account, move |store| {
        possible_drafts(&store.snapshot(), &expunge)
    });
    let blobs = reading.await.map_err(not_read)?.map_err(not_read)?;

    let record = Tracked {
        expires: node.clock.timestamp() + RECORD_LIFETIME,
    };
    for batch in blobs.chunks(MAX_BATCH) {
        let mut saves = Vec::new();
        for blob in batch {
            let name = deletion_name(mailbox.account, *blob);
            let save = Save::new(&TRACKED, mailbox.tenant, &name, &record).map_err(Rejected::from)?;
            saves.push(Command::Save(save));
        }
        node.propose(Command::Batch(Batch(saves))).await?;
    }
    Ok(())
}

/// The blobs of the messages that were not delivered. Flags do not matter, because the credential can still change them. Blocks.
fn possible_drafts(view: &View, expunge: &Expunge) -> Result<Vec<BlobId>, ReadError> {
    let mut blobs = Vec::new();
    for uid in &expunge.uids {
        if let Some(content) = read::mailbox::content(view, expunge.mailbox, *uid)?
            && content.prefix.is_empty()
        {
            blobs.push(content.blob.id);
        }
    }
    Ok(blobs)
}

fn not_read(error: impl Display) -> ProposeError {
    tracing::error!(target: "angarium::mailbox", %error, "cannot read the messages that a restricted credential deletes; keeping them");
    ProposeError::Overloaded
}

/// Whether a restricted credential has deleted a message with this blob, within the last 400 days. Blocks.
///
/// # Errors
/// Fails when the store cannot be read.
pub fn is_deletion_recorded(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    blob: BlobId,
) -> Result<bool, StoreError> {
    Ok(saved(view, &TRACKED, tenant, &deletion_name(account, blob))?.is_some())
}

fn deletion_name(account: AccountId, blob: BlobId) -> String {
    format!("{account}/deleted/{blob}")
}

/// Replaces the last letter in the names of [`APP_FIELDS`] by `_`, in a message that arrives in pieces.
///
/// Refusing the message would not do: sent mail has some of these fields, and programs move mail by adding it again.
#[derive(Debug, Default)]
pub(crate) struct FieldRenamer {
    /// The beginning of the current line, in lower case and without white space.
    name: Vec<u8>,
    /// The bytes since the last line feed, up to two: enough to recognise the empty line.
    line: Vec<u8>,
    is_in_body: bool,
}

impl FieldRenamer {
    /// Whether the header has ended, so that further pieces stay as they are.
    pub(crate) const fn is_in_body(&self) -> bool {
        self.is_in_body
    }

    /// Changes the next piece of the message in place.
    pub(crate) fn rename(&mut self, piece: &mut [u8]) {
        for byte in piece {
            if self.is_in_body {
                return;
            }

            if *byte == b'\n' {
                self.is_in_body = matches!(self.line.as_slice(), b"" | b"\r");
                self.line.clear();
            } else if self.line.len() < 2 {
                self.line.push(*byte);
            }

            if matches!(*byte, b'\r' | b'\n') {
                self.name.clear();
            } else if !byte.is_ascii_whitespace() && self.name.len() < COMPARED_BYTES {
                self.name.push(byte.to_ascii_lowercase());
                if APP_FIELDS.contains(&self.name.as_slice()) {
                    *byte = b'_';
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_renamed_only_in_the_header_and_in_pieces_of_any_size() {
        let written =
            "x-DRAFT-files: a\r\nSubject: X-Draft-Files\nX-Draft-Version : b\r\n\r\nX-Draft-Links: c\r\n";
        let stored =
            "x-DRAFT-file_: a\r\nSubject: X-Draft-Files\nX-Draft-Versio_ : b\r\n\r\nX-Draft-Links: c\r\n";
        for size in 1..=written.len() {
            let mut renamer = FieldRenamer::default();
            let mut message = written.as_bytes().to_vec();
            for piece in message.chunks_mut(size) {
                renamer.rename(piece);
            }
            assert_eq!(message, stored.as_bytes(), "pieces of {size} bytes");
        }
    }
}
