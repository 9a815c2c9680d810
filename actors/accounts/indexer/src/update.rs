//! An update of one account's index: each block is compared with the messages in the store, and rewritten if they differ.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    ops::ControlFlow,
    panic::{AssertUnwindSafe, catch_unwind},
    time::{Duration, Instant},
};

use message::{
    MailboxId,
    mailbox::{ModSeq, Uid},
};
use search::{Document, Text};
use store::{
    blob::{BlobError, EncryptionError},
    key::mailbox::MailboxKey,
    prefetch::MESSAGES_AT_ONCE,
    read::mailbox::{self, ALL_UIDS},
    record::mailbox::MailboxMessage,
    space::Space,
    store::Store,
    view::View,
};

use crate::{
    Owner,
    files::{IndexFiles, UNFINISHED},
};

/// The time limit of one step of indexing. When it is reached, the step writes what it has indexed so far.
const STEP: Duration = Duration::from_secs(1);
/// Nothing is written unless the disk has room for a message of this size.
const FREE_OCTETS: u64 = 128 << 20;

pub(crate) struct Update {
    pub(crate) owner: Owner,
    /// The account's MODSEQ at the time when its messages were listed.
    pub(crate) modseq: ModSeq,
    /// Whether [`Self::limit_new_blocks`] has left blocks out.
    pub(crate) is_partial: bool,
    /// The index blocks that are still to be updated, by number, each with its messages.
    blocks: BTreeMap<u32, Vec<(Document, MailboxId, Uid)>>,
}

impl Update {
    pub(crate) fn begin(view: &View, files: &IndexFiles, owner: Owner, modseq: ModSeq) -> io::Result<Self> {
        files.remove(owner, UNFINISHED)?;
        let mut blocks: BTreeMap<_, _> = files
            .blocks(owner)?
            .into_iter()
            .map(|block| (block, Vec::new()))
            .collect();
        for (_, id) in mailbox::names(view, owner.0, owner.1).map_err(io::Error::other)? {
            let key = MailboxKey::new(owner.0, owner.1, id);
            let listed = mailbox::each_message(view, key, ALL_UIDS, |uid, row| {
                let document = document(&row);
                let block = blocks.entry(document.block()).or_default();
                block.push((document, id, uid));
            });
            listed.map_err(io::Error::other)?;
        }
        Ok(Self {
            owner,
            modseq,
            is_partial: false,
            blocks,
        })
    }

    /// Of the blocks that are not `built` yet, leaves out all but the newest `limit`.
    pub(crate) fn limit_new_blocks(&mut self, built: &BTreeSet<u32>, limit: usize) {
        let missing = self.blocks.keys().filter(|number| !built.contains(number));
        let left_out = Vec::from_iter(missing.rev().skip(limit).copied());

        self.is_partial = !left_out.is_empty();
        for number in left_out {
            self.blocks.remove(&number);
        }
    }

    /// Updates the newest of the index blocks that are still to be updated.
    pub(crate) fn step(&mut self, store: &Store, files: &IndexFiles) -> io::Result<ControlFlow<()>> {
        let Some((number, mut messages)) = self.blocks.pop_last() else {
            return Ok(ControlFlow::Break(()));
        };
        messages.sort_unstable();
        messages.dedup_by_key(|(document, ..)| *document);
        let documents = || messages.iter().map(|(document, ..)| *document);
        let contents = files
            .read(self.owner, number, |block| block.contents())
            .unwrap_or_default();
        let kept = documents().filter(|document| contents.has(*document)).count();
        let has_deleted = kept < contents.count();
        if messages.is_empty() || store.space(FREE_OCTETS) == Space::Low {
            if has_deleted {
                files.remove(self.owner, number)?;
            }
        } else if has_deleted || kept < messages.len() {
            let mut block = files
                .read(self.owner, number, |block| block.retain(documents()))
                .unwrap_or_default();
            let (started, mut is_late) = (Instant::now(), false);
            let (mut skipped, mut outage) = (Vec::new(), None);
            let key_of = |mailbox| MailboxKey::new(self.owner.0, self.owner.1, mailbox);
            let new = Vec::from_iter(messages.iter().filter(|(document, ..)| block.is_free(*document)));
            for (position, &&(document, mailbox, uid)) in new.iter().enumerate() {
                if is_late || outage.is_some() || !block.is_free(document) {
                    continue;
                }
                if position % MESSAGES_AT_ONCE == 0 {
                    let next = new.iter().skip(position).take(MESSAGES_AT_ONCE);
                    mailbox::prefetch(&store.snapshot(), next.map(|(_, id, uid)| (key_of(*id), *uid)));
                }

                let key = key_of(mailbox);
                // No message may crash this actor again and again: that would end the server.
                match catch_unwind(AssertUnwindSafe(|| text(store, key, uid))) {
                    Ok(Ok(Some(text))) => block.add(document, Some(&text)),
                    Ok(Ok(None)) => continue,
                    // The message stays out of the index until a later update can read it.
                    Ok(Err(why)) if is_outage(&why).is_some() => {
                        skipped.push(document);
                        outage = (is_outage(&why) == Some(true)).then_some(why);
                    }
                    // The message is damaged, so it is indexed without text. Searches then open the message itself, and report what is
                    // wrong.
                    Ok(Err(_)) | Err(_) => block.add(document, None),
                }
                is_late = started.elapsed() > STEP;
            }
            files.write(self.owner, number, &block)?;
            outage.map_or(Ok(()), Err)?;
            messages.retain(|(document, ..)| !skipped.contains(document));
            self.blocks.extend(is_late.then_some((number, messages)));
        }
        Ok(ControlFlow::Continue(()))
    }
}

pub(crate) fn document(row: &MailboxMessage) -> Document {
    Document::new(row.document.get(), search::id_check(row.message), row.size as u32)
}

/// Classifies a read error. `None` means that the message is damaged. For a temporary error, the value says whether other messages
/// cannot be read either.
fn is_outage(error: &io::Error) -> Option<bool> {
    let error = error.get_ref()?;
    if store::engine::remote::is_outage(error) {
        return Some(true);
    }
    match error.downcast_ref()? {
        BlobError::Bucket(why) => Some(why.is_outage()),
        BlobError::Encryption(why) => Some(!matches!(why, EncryptionError::NoTenantKey(_))),
        _ => None,
    }
}

/// Extracts the searchable text of a message. `None` if the message was moved or expunged.
fn text(store: &Store, key: MailboxKey, uid: Uid) -> io::Result<Option<Text>> {
    let Some(content) = mailbox::content(&store.snapshot(), key, uid).map_err(io::Error::other)? else {
        return Ok(None);
    };
    let reader = store.blob_reader(key.tenant, &content.blob);
    let data = || (0..content.blob.chunks).map(|number| reader.chunk(number));
    let text = Text::read(|| [Ok(content.prefix.clone())].into_iter().chain(data()));
    text.map(Some).map_err(io::Error::other)
}
