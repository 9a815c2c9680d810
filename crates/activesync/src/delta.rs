//! Computes the changes that bring a client up to date with a folder. They are sent in this order: changes and removals of items that
//! the client knows, then new items, then older items that have entered or left its date filter, the newest first. The initial sync
//! is treated as a date filter that grows from nothing.

use std::ops::Range;

use crate::key::SyncState;

/// How many UIDs are read from the folder at once.
const STEP: u32 = 256;
/// The value of [`SyncState::after`] when all changes are sent, but not all new items.
const NEW_ITEMS: u32 = u32::MAX - 1;

/// An item as of its last change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncedItem {
    /// The UID of the item in its folder.
    pub uid: u32,
    /// The MODSEQ of the change.
    pub modseq: u64,
    /// The item's date for the date filter, in days since 1970; `None` if the item was removed.
    pub day: Option<u16>,
    /// The lowest value that `day` has ever had; `None` if the item's date cannot change.
    pub lowest_day: Option<u16>,
}

/// Converts Unix seconds to days since 1970, clamped to the range that a sync key can hold.
pub fn day_of(seconds: i64) -> u16 {
    (seconds / 86_400).clamp(0, i64::from(SyncState::NOTHING - 1)) as u16
}

/// A folder at one moment.
pub trait FolderContent {
    /// The error when the folder cannot be read.
    type Error;

    /// The folder's highest MODSEQ, and the UID that its next item will get.
    fn counters(&self) -> (u64, u32);

    /// The next batch of changes and removals after the MODSEQ `after`, in any order. A batch is complete up to some MODSEQ, and is
    /// empty only when no changes are left.
    ///
    /// # Errors
    /// Fails if the folder cannot be read.
    fn changes(&self, after: u64) -> Result<Vec<SyncedItem>, Self::Error>;

    /// The items with these UIDs, in order.
    ///
    /// # Errors
    /// Fails if the folder cannot be read.
    fn items(&self, uids: Range<u32>) -> Result<Vec<SyncedItem>, Self::Error>;
}

/// What the client is told of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncStep {
    /// The client does not have the item.
    Add,
    /// The client has an older version of the item.
    Change,
    /// The client may or may not have the item, and must not get it twice: Delete, then Add.
    Replace,
    /// The item was removed.
    Delete,
    /// The item is outside of the filter.
    SoftDelete,
}

impl SyncState {
    /// Begins to move the start of the date filter to the day `since`, unless an earlier move is still in progress.
    pub const fn aim_at(&mut self, since: u16) {
        if self.position == 0 && self.since != since {
            (self.previous, self.since, self.position) = (self.since, since, self.uid_next);
        }
    }

    /// Whether the client is up to date with a folder whose highest MODSEQ is `modseq`.
    pub const fn is_at(&self, modseq: u64) -> bool {
        self.modseq == modseq && self.after == u32::MAX && self.position == 0
    }

    /// The client has all changes up to this MODSEQ.
    pub const fn complete_to(&self) -> u64 {
        self.modseq.saturating_sub((self.after < NEW_ITEMS) as u64)
    }

    /// Offers the pending sync steps to `send` one by one, and records each step that `send` accepts. Returns whether all were
    /// accepted.
    ///
    /// `own` has the UIDs and MODSEQs of the items that the client has just written itself, which are not sent back.
    ///
    /// # Errors
    /// Fails if the folder cannot be read, or if `send` fails.
    pub fn advance<F: FolderContent>(
        &mut self,
        folder: &F,
        own: &[(u32, u64)],
        mut send: impl FnMut(SyncStep, u32) -> Result<bool, F::Error>,
    ) -> Result<bool, F::Error> {
        let (modseq, uid_next) = folder.counters();
        let mut offer = |step: Option<SyncStep>, item: &SyncedItem| {
            let is_own = own.iter().any(|(uid, at)| *uid == item.uid && item.modseq <= *at);
            step.filter(|_| !is_own)
                .map_or(Ok(true), |step| send(step, item.uid))
        };
        loop {
            let mut changes = folder.changes(self.complete_to())?;
            if changes.is_empty() {
                break;
            }
            changes.sort_unstable_by_key(|item| (item.modseq, item.uid));
            for item in changes {
                if (item.modseq, item.uid) <= (self.modseq, self.after) {
                    continue;
                }
                if !offer(self.step_for_change(&item), &item)? {
                    return Ok(false);
                }
                (self.modseq, self.after) = (item.modseq, item.uid);
            }
            self.after = u32::MAX;
        }
        (self.modseq, self.after) = (modseq, NEW_ITEMS);
        while self.uid_next < uid_next {
            let end = uid_next.min(self.uid_next.saturating_add(STEP));
            for item in folder.items(self.uid_next..end)? {
                let step = if item.uid <= self.added {
                    SyncStep::Replace
                } else {
                    SyncStep::Add
                };
                let left = (item.uid <= self.added).then_some(SyncStep::SoftDelete);
                if !offer(
                    if item.day >= Some(self.since) {
                        Some(step)
                    } else {
                        left
                    },
                    &item,
                )? {
                    return Ok(false);
                }
                self.uid_next = item.uid + 1;
            }
            self.uid_next = end;
        }
        self.after = u32::MAX;
        while self.position > 0 {
            let start = self.position.saturating_sub(STEP);
            for item in folder.items(start..self.position)?.iter().rev() {
                let step = match (item.day >= Some(self.previous), item.day >= Some(self.since)) {
                    (false, true) => Some(SyncStep::Add),
                    (true, false) => Some(SyncStep::SoftDelete),
                    _ => None,
                };
                if !offer(step, item)? {
                    return Ok(false);
                }
                self.position = item.uid;
            }
            self.position = start;
        }
        Ok(true)
    }

    fn step_for_change(&self, item: &SyncedItem) -> Option<SyncStep> {
        let start = self.start_for(item.uid);
        if item.uid >= self.uid_next {
            return (item.day.is_none() && item.uid <= self.added).then_some(SyncStep::Delete);
        }
        match (item.day, item.lowest_day) {
            _ if start == Self::NOTHING => None,
            (None, _) => Some(SyncStep::Delete),
            (Some(day), lowest) if day < start => lowest.map(|_| SyncStep::SoftDelete),
            (_, Some(lowest)) if lowest < start => Some(SyncStep::Replace),
            _ => Some(SyncStep::Change),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, convert::Infallible};

    use proptest::prelude::*;

    use super::*;

    /// Removed items stay in it.
    #[derive(Default)]
    struct ModelFolder {
        modseq: u64,
        items: BTreeMap<u32, SyncedItem>,
    }

    impl FolderContent for ModelFolder {
        type Error = Infallible;

        fn counters(&self) -> (u64, u32) {
            (self.modseq, self.items.keys().last().map_or(1, |last| last + 100))
        }

        fn changes(&self, after: u64) -> Result<Vec<SyncedItem>, Infallible> {
            let next = self
                .items
                .values()
                .map(|item| item.modseq)
                .filter(|at| *at > after)
                .min();
            Ok(self
                .items
                .values()
                .filter(|item| Some(item.modseq) == next)
                .copied()
                .collect())
        }

        fn items(&self, uids: Range<u32>) -> Result<Vec<SyncedItem>, Infallible> {
            Ok(self
                .items
                .range(uids)
                .map(|(_, item)| *item)
                .filter(|item| item.day.is_some())
                .collect())
        }
    }

    impl ModelFolder {
        fn add(&mut self, day: u16) -> u32 {
            let uid = self.counters().1;
            self.modseq += 1;
            self.items.insert(
                uid,
                SyncedItem {
                    uid,
                    modseq: self.modseq,
                    day: Some(day),
                    lowest_day: Some(day),
                },
            );
            uid
        }

        /// Changes or removes three items with one MODSEQ.
        fn change(&mut self, first: usize, day: Option<u16>) {
            self.modseq += 1;
            for item in self
                .items
                .values_mut()
                .filter(|item| item.day.is_some())
                .skip(first)
                .take(3)
            {
                *item = SyncedItem {
                    modseq: self.modseq,
                    day,
                    lowest_day: item.lowest_day.min(day),
                    ..*item
                };
            }
        }
    }

    /// The client has a MODSEQ for each UID.
    fn sync(
        state: &mut SyncState,
        folder: &ModelFolder,
        client: &mut BTreeMap<u32, u64>,
        own: &[(u32, u64)],
        mut window: usize,
    ) -> bool {
        let send = |step, uid| {
            if window == 0 {
                return Ok(false);
            }
            window -= 1;
            let had = match step {
                SyncStep::Delete | SyncStep::SoftDelete => client.remove(&uid),
                _ => client.insert(uid, folder.items[&uid].modseq),
            };
            assert!(step != SyncStep::Add || had.is_none(), "{uid} is added twice");
            assert!(step != SyncStep::Change || had.is_some(), "{uid} is unknown");
            assert!(own.iter().all(|(own, _)| *own != uid), "{uid} is echoed");
            Ok(true)
        };
        let Ok(is_complete) = state.advance(folder, own, send);
        assert_eq!(is_complete, state.is_at(folder.modseq));
        is_complete
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn a_client_ends_with_what_passes_its_filter(
            before in prop::collection::vec(0..6_u16, 0..8),
            actions in prop::collection::vec((0..7, 0..6_u16, 0..4_usize), 0..40),
        ) {
            let (mut folder, mut client) = (ModelFolder::default(), BTreeMap::new());
            for day in before {
                folder.add(day);
            }
            let mut state = SyncState::first(folder.modseq, folder.counters().1);
            for (action, day, number) in actions {
                match action {
                    0 | 1 => drop(folder.add(day)),
                    2 => folder.change(number, Some(day)),
                    3 => folder.change(number, None),
                    4 => {
                        state.aim_at(day);
                        let uid = folder.add(5);
                        client.insert(uid, folder.modseq);
                        sync(&mut state, &folder, &mut client, &[(uid, folder.modseq)], number);
                        state.added = uid;
                    }
                    _ => {
                        state.aim_at(day);
                        sync(&mut state, &folder, &mut client, &[], number);
                    }
                }
            }
            for _ in 0..2 {
                state.aim_at(3);
                while !sync(&mut state, &folder, &mut client, &[], 2) {}
            }
            let wanted = folder.items.values().filter(|item| item.day >= Some(3));
            prop_assert_eq!(client, wanted.map(|item| (item.uid, item.modseq)).collect::<BTreeMap<_, _>>());
        }
    }
}
