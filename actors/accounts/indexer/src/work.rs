//! What the indexer has to do, and in which order.
//!
//! Updates that a search has asked for, and those of the hourly round, come first. Indexes that nobody has asked for are built only
//! while the server is idle. The directory of an index records that the account is to have one, so a round resumes its build after a
//! restart.

use std::{
    collections::{BTreeSet, HashMap, HashSet, VecDeque},
    io,
    ops::Bound,
    sync::Arc,
};

use message::{AccountId, TenantId, mailbox::ModSeq};
use search::block::SLOTS;
use store::{read::directory::account_state, store::Store};

use crate::{Owner, files::IndexFiles, nodes::IndexNodes, unasked, update::Update};

/// A round adds at most this many blocks to an index, which is enough for an hour's mail. The others are built in idle time.
const MAX_NEW_BLOCKS_IN_ROUND: usize = 2;

/// Why a search is expected in an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// A client reads the account's mail.
    Use,
    /// Many messages were copied into the account.
    Import,
}

#[derive(Default)]
pub(crate) struct Work {
    nodes: Option<Arc<IndexNodes>>,
    waiting: VecDeque<Owner>,
    /// The waiting accounts for which a search or an administrator has asked. The others wait because of a round.
    asked: HashSet<Owner>,
    current: Option<Update>,
    idle: IdleWork,
    /// The MODSEQ of each account at its last complete update.
    updated: HashMap<Owner, ModSeq>,
}

/// The updates that are done only while the server is idle.
#[derive(Default)]
struct IdleWork {
    waiting: BTreeSet<Owner>,
    current: Option<Update>,
    /// The tenant whose turn it was last.
    last_tenant: Option<TenantId>,
}

impl IdleWork {
    /// Takes the next account. Tenants take turns, so that the import of one does not keep the others waiting.
    fn next_owner(&mut self) -> Option<Owner> {
        let last_account = AccountId::from_bytes([u8::MAX; 16]);
        let start = match self.last_tenant {
            Some(tenant) => Bound::Excluded((tenant, last_account)),
            None => Bound::Unbounded,
        };
        let of_later_tenant = self.waiting.range((start, Bound::Unbounded)).next();
        let owner = *of_later_tenant.or(self.waiting.first())?;

        self.waiting.remove(&owner);
        self.last_tenant = Some(owner.0);
        Some(owner)
    }
}

impl Work {
    pub(crate) fn new(nodes: Option<Arc<IndexNodes>>) -> Self {
        Self {
            nodes,
            ..Self::default()
        }
    }

    pub(crate) fn request(&mut self, owner: Owner) {
        self.updated.remove(&owner);
        self.asked.insert(owner);
        if !self.waiting.contains(&owner) {
            self.waiting.push_back(owner);
        }
    }

    /// Plans to index an account in idle time, if it deserves an index and may lack much of it.
    pub(crate) fn expect_search(
        &mut self,
        store: &Store,
        files: &IndexFiles,
        owner: Owner,
        occasion: Occasion,
    ) -> io::Result<()> {
        if self.is_held_elsewhere(owner) {
            return Ok(());
        }
        let Some(messages) = unasked::messages_if_deserving(store, owner) else {
            return Ok(());
        };

        // Counting the blocks spares listing the messages of every account that connects after a start. The rounds close smaller gaps.
        let has_enough_blocks = (files.blocks(owner)?.len() * SLOTS) as u64 >= messages;
        if occasion == Occasion::Use && has_enough_blocks {
            return Ok(());
        }

        files.create_directory(owner)?;
        self.idle.waiting.insert(owner);
        Ok(())
    }

    /// Ends the running updates of the accounts whose indexes are about to be deleted.
    pub(crate) fn cancel(&mut self, is_deleted: impl Fn(Owner) -> bool) {
        self.current.take_if(|update| is_deleted(update.owner));
        self.idle.current.take_if(|update| is_deleted(update.owner));
    }

    pub(crate) fn begin_round(&mut self, files: &IndexFiles) -> io::Result<()> {
        files.opened.clear();
        let mut owners = files.owners()?;
        for owner in &self.waiting {
            owners.remove(owner);
        }
        self.waiting.extend(owners);
        Ok(())
    }

    /// Whether there is work for [`Self::step`].
    pub(crate) fn has_urgent_work(&self) -> bool {
        self.current.is_some() || !self.waiting.is_empty()
    }

    /// Whether there is work for [`Self::idle_step`].
    pub(crate) fn has_idle_work(&self) -> bool {
        self.idle.current.is_some() || !self.idle.waiting.is_empty()
    }

    /// Does one step of indexing: updates one block of the current account's index, or begins with the next account.
    pub(crate) fn step(&mut self, store: &Store, files: &IndexFiles) -> io::Result<()> {
        if let Some(update) = self.current.take() {
            self.current = self.advance(store, files, update)?;
            return Ok(());
        }
        let Some(owner) = self.waiting.pop_front() else {
            return Ok(());
        };

        // A paused update has an older list of messages, by which it would undo this one. It begins again afterwards.
        if let Some(paused) = self.idle.current.take_if(|update| update.owner == owner) {
            self.idle.waiting.insert(paused.owner);
        }

        self.current = if self.asked.remove(&owner) {
            self.begin(store, files, owner)?
        } else {
            self.begin_in_round(store, files, owner)?
        };
        Ok(())
    }

    /// Like [`Self::step`], for the work that is done in idle time.
    pub(crate) fn idle_step(&mut self, store: &Store, files: &IndexFiles) -> io::Result<()> {
        // The next round comes back to these accounts.
        if !unasked::has_room(store) {
            self.idle = IdleWork::default();
            return Ok(());
        }

        if let Some(update) = self.idle.current.take() {
            self.idle.current = self.advance(store, files, update)?;
        } else if let Some(owner) = self.idle.next_owner() {
            self.updated.remove(&owner);
            self.idle.current = self.begin(store, files, owner)?;
        }
        Ok(())
    }

    /// Takes the next step of an update, and returns the update unless it has ended.
    fn advance(
        &mut self,
        store: &Store,
        files: &IndexFiles,
        mut update: Update,
    ) -> io::Result<Option<Update>> {
        if update.step(store, files)?.is_continue() {
            return Ok(Some(update));
        }
        if !update.is_partial && !self.asked.contains(&update.owner) {
            self.updated.insert(update.owner, update.modseq);
        }
        Ok(None)
    }

    /// Begins the hourly update of an account. Deleted mail leaves the index at once, but a large build waits for idle time.
    fn begin_in_round(
        &mut self,
        store: &Store,
        files: &IndexFiles,
        owner: Owner,
    ) -> io::Result<Option<Update>> {
        let Some(mut update) = self.begin(store, files, owner)? else {
            return Ok(None);
        };
        let built = files.blocks(owner)?;

        // Here only a search makes blocks. A directory without any has just the list of emails.
        if !unasked::is_allowed(store) {
            if built.is_empty() {
                self.updated.insert(owner, update.modseq);
                return Ok(None);
            }
            return Ok(Some(update));
        }

        let new_blocks = if unasked::has_room(store) {
            MAX_NEW_BLOCKS_IN_ROUND
        } else {
            0
        };
        update.limit_new_blocks(&built, new_blocks);
        if update.is_partial {
            self.idle.waiting.insert(owner);
        }
        Ok(Some(update))
    }

    /// Begins the update of an account, unless its index is up to date. Deletes an index that does not belong on this node.
    fn begin(&mut self, store: &Store, files: &IndexFiles, owner: Owner) -> io::Result<Option<Update>> {
        // The outage is reported elsewhere, and the next round or search comes back to the account.
        if !store.is_available(owner.0) {
            return Ok(None);
        }

        let view = store.snapshot();
        let Some(account) = account_state(&view, owner.0, owner.1).map_err(io::Error::other)? else {
            self.updated.remove(&owner);
            files.remove_all(owner)?;
            return Ok(None);
        };
        if self.is_held_elsewhere(owner) {
            self.updated.remove(&owner);
            files.remove_blocks(owner)?;
            return Ok(None);
        }

        if self.updated.get(&owner) == Some(&account.modseq) {
            return Ok(None);
        }
        Update::begin(&view, files, owner, account.modseq).map(Some)
    }

    fn is_held_elsewhere(&self, (_, account): Owner) -> bool {
        let nodes = self.nodes.as_ref();
        nodes.is_some_and(|nodes| nodes.other_holder(account).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_take_turns_in_idle_time() {
        let mut idle = IdleWork::default();
        for (tenant, account) in [(1, 1), (1, 2), (1, 3), (2, 4), (3, 5), (3, 6)] {
            let account = AccountId::from_bytes([account; 16]);
            idle.waiting.insert((TenantId::new(tenant), account));
        }

        let order = std::iter::from_fn(|| idle.next_owner()).map(|(_, account)| account.to_bytes()[0]);
        assert_eq!(Vec::from_iter(order), [1, 4, 5, 2, 6, 3]);
    }
}
