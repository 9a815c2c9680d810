//! An index as a file, which spares reading and sorting all messages of a large account after a start.
//!
//! The file is as good as an old index in memory: it is compared with the store before it is used. It has only what an encrypted
//! store keeps in the clear, so the names of keywords are not in it.

use std::{io, sync::Arc};

use imap::view::MessageRow;
use message::{MailboxId, MessageId, ThreadId, Timestamp, mailbox::SystemFlags};
use serde::{Deserialize, Serialize};
use store::{read::mailbox, record::mailbox::MailboxState, view::View};

use super::{DatedLists, EmailIndex, IndexRow, IndexedMailbox, RowChanges, UserMailboxes};
use crate::emails::EmailState;

/// The format version, which is the initial value of the checksum, so that files of other versions count as damaged. Raise it with any
/// change of the format.
const VERSION: u32 = 1;

/// The header of an index file. The rows follow it, and then the checksum.
#[derive(Serialize, Deserialize)]
struct Head {
    state: String,
    mailboxes: Vec<(MailboxId, MailboxState)>,
    trash: Option<MailboxId>,
    free: Vec<u32>,
    by_id: Vec<u32>,
    by_thread: Vec<u32>,
    lists: DatedLists,
}

#[derive(Serialize, Deserialize)]
struct SavedRow<'f> {
    id: &'f [u8],
    #[serde(with = "postcard::fixint::le")]
    thread: u64,
    uid: u32,
    document: u32,
    id_check: [u8; 3],
    size: u32,
    flags: SystemFlags,
    keywords: &'f [u8],
    modseq: u64,
    internal_date: Timestamp,
    appended: u64,
    mailbox: u16,
    has_others: bool,
}

impl EmailIndex {
    /// The file of an owner's index, which is at this state.
    pub(in crate::emails) fn encode(&self, state: EmailState) -> io::Result<Vec<u8>> {
        let head = Head {
            state: state.to_string(),
            mailboxes: self
                .mailboxes
                .iter()
                .map(|it| (it.key.mailbox, it.state))
                .collect(),
            trash: self.trash,
            free: self.rows.free.clone(),
            by_id: self.by_id.clone(),
            by_thread: self.by_thread.clone(),
            lists: self.lists.clone(),
        };

        let mut file = postcard::to_vec(&head).map_err(io::Error::other)?;
        for number in 0..self.rows.len() as u32 {
            let row = SavedRow::of(self.rows.get(number));
            postcard::to_extend(&row, &mut file).map_err(io::Error::other)?;
        }
        file.extend(checksum(&file));
        Ok(file)
    }

    /// The current index of an owner from a file; `None` if the file is damaged, or does not describe an earlier state of this store.
    pub(in crate::emails) fn from_file(
        file: &[u8],
        snapshot: &View,
        mailboxes: &UserMailboxes,
    ) -> Option<Arc<Self>> {
        let old = Self::decode(file, snapshot, mailboxes)?;
        let index = Self::current(Some(Arc::new(old)), snapshot, mailboxes).ok()?;

        let messages: u64 = mailboxes.readable().map(|it| it.state.usage.messages).sum();
        (index.by_id.len() as u64 == messages).then_some(index)
    }

    fn decode(file: &[u8], snapshot: &View, mailboxes: &UserMailboxes) -> Option<Self> {
        let (content, sum) = file.split_last_chunk()?;
        if *sum != checksum(content) {
            return None;
        }

        let (head, mut rest): (Head, _) = postcard::take_from_bytes(content).ok()?;
        let merged = mailboxes
            .merged_threads(snapshot, EmailState::parse(&head.state)?)
            .ok()?;
        let mut index = Self {
            trash: head.trash,
            by_id: head.by_id,
            by_thread: head.by_thread,
            lists: head.lists,
            merged: Arc::new(merged),
            ..Self::default()
        };

        for (id, state) in head.mailboxes {
            let now = mailboxes.get(id)?;
            if now.state.uid_validity != state.uid_validity || now.state.highest_modseq < state.highest_modseq
            {
                return None;
            }
            let keywords = mailbox::keywords(snapshot, now.key).ok()?;
            index.mailboxes.push(IndexedMailbox {
                key: now.key,
                state,
                keywords,
            });
        }

        let mut changes = RowChanges::default();
        while !rest.is_empty() {
            let saved: SavedRow<'_>;
            (saved, rest) = postcard::take_from_bytes(rest).ok()?;
            let mut row = saved.row()?;
            row.thread = index.merged.root(row.stored_thread);
            changes.share_keywords(&mut row.row);
            index.rows.add(row);
        }
        index.rows.free = head.free;
        (index.rows.len() == index.by_id.len() + index.rows.free.len()).then_some(index)
    }
}

impl<'f> SavedRow<'f> {
    fn of(copy: &'f IndexRow) -> Self {
        let row = &copy.row;
        Self {
            id: copy.id.as_bytes(),
            thread: copy.stored_thread.get(),
            uid: row.uid,
            document: row.document,
            id_check: row.id_check,
            size: row.size,
            flags: row.flags,
            keywords: row.keyword_numbers(),
            modseq: row.modseq,
            internal_date: row.internal_date,
            appended: copy.appended,
            mailbox: copy.mailbox,
            has_others: copy.has_others,
        }
    }

    fn row(&self) -> Option<IndexRow> {
        Some(IndexRow {
            id: MessageId::from_bytes(self.id.try_into().ok()?),
            thread: ThreadId::new(self.thread),
            stored_thread: ThreadId::new(self.thread),
            row: MessageRow {
                uid: self.uid,
                document: self.document,
                id_check: self.id_check,
                size: self.size,
                flags: self.flags,
                keywords: (!self.keywords.is_empty()).then(|| Arc::new(self.keywords.to_vec())),
                modseq: self.modseq,
                internal_date: self.internal_date,
            },
            appended: self.appended,
            mailbox: self.mailbox,
            has_others: self.has_others,
        })
    }
}

fn checksum(content: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new_with_initial(VERSION);
    hasher.update(content);
    hasher.finalize().to_le_bytes()
}
