//! What has changed in a collection. The server keeps no state for its clients: each client sends its own position.

use std::{fmt, str::FromStr};

use message::mailbox::ModSeq;
use store::{
    read::collection as stored,
    record::collection::{AccessLevel, Item, RemovedItem},
};

use crate::{
    error::{GroupwareError, Result},
    reader::{Collection, Reader},
};

/// How much a client knows of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncPoint {
    /// The client has the items that were last changed up to this MODSEQ.
    pub position: ModSeq,
    /// The client has no item that was removed up to this MODSEQ. During a first listing this is above `position`, so that the listing
    /// can continue although older removals are forgotten.
    pub base: ModSeq,
}

impl SyncPoint {
    /// A client that knows all changes up to a MODSEQ.
    #[must_use]
    pub const fn at(modseq: ModSeq) -> Self {
        Self {
            position: modseq,
            base: modseq,
        }
    }
}

impl fmt::Display for SyncPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.position, self.base)
    }
}

impl FromStr for SyncPoint {
    type Err = GroupwareError;

    fn from_str(text: &str) -> Result<Self> {
        let number = |text: &str| text.parse().map(ModSeq::new).ok();
        let numbers = text.split_once('-').and_then(|(a, b)| number(a).zip(number(b)));
        let (position, base) = numbers.ok_or(GroupwareError::InvalidToken)?;
        Ok(Self { position, base })
    }
}

impl Collection {
    /// The sync position of a client that knows all changes of this collection.
    #[must_use]
    pub const fn sync_point(&self) -> SyncPoint {
        SyncPoint::at(self.modseq)
    }
}

/// The first changes after a [`SyncPoint`].
#[derive(Clone, Debug)]
pub struct ItemChanges {
    /// Items that were added or changed, by MODSEQ.
    pub changed: Vec<Item>,
    /// Items that were removed or renamed. Another item may have the name by now.
    pub removed: Vec<RemovedItem>,
    /// The sync position of the client after it has applied these changes.
    pub next: SyncPoint,
    /// Whether further changes were left out.
    pub more: bool,
}

impl Reader<'_> {
    /// At most `limit` changes, and at least one if there are any; without a position, all items.
    ///
    /// # Errors
    /// Fails with [`GroupwareError::InvalidToken`] if removals since that position are forgotten, or the store was restored.
    pub fn changes(
        &self,
        collection: &Collection,
        since: Option<SyncPoint>,
        limit: usize,
    ) -> Result<ItemChanges> {
        let key = collection.require(AccessLevel::Read)?;
        let (_, state) = stored::collection(self.view, key)?.ok_or(GroupwareError::NotFound)?;
        let SyncPoint { position, base } = since.unwrap_or(SyncPoint {
            position: ModSeq::default(),
            base: state.modseq,
        });
        if position > base || !(state.floor..=state.modseq).contains(&base) {
            return Err(GroupwareError::InvalidToken);
        }
        let mut changes = ItemChanges {
            changed: Vec::new(),
            removed: Vec::new(),
            next: SyncPoint::at(state.modseq),
            more: false,
        };
        if position == state.modseq {
            return Ok(changes);
        }
        let mut changed = stored::changed(self.view, key, position);
        let mut removed = stored::removed(self.view, key, base);
        let (mut item, mut gone) = (changed.next().transpose()?, removed.next().transpose()?);
        let mut position = position;
        for _ in 0..limit.max(1) {
            let is_first = |item: &mut Item| gone.as_ref().is_none_or(|gone| item.modseq < gone.modseq);
            if let Some(first) = item.take_if(is_first) {
                (position, item) = (first.modseq, changed.next().transpose()?);
                changes.changed.push(first);
            } else if let Some(first) = gone.take() {
                (position, gone) = (first.modseq, removed.next().transpose()?);
                changes.removed.push(first);
            } else {
                break;
            }
        }
        if item.is_some() || gone.is_some() {
            let base = base.max(position);
            (changes.next, changes.more) = (SyncPoint { position, base }, true);
        }
        Ok(changes)
    }
}
