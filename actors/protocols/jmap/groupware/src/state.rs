//! The states of cards and events, and their changes.
//!
//! Each collection has its own MODSEQs, so a state lists the position in each: about 20 characters for each of the at most
//! 200 collections of an account. The server keeps nothing for it.

use std::collections::BTreeMap;

use groupware::{Collection, SyncPoint};
use jmap::{ChangedIds, JmapError};
use message::mailbox::ModSeq;

use crate::{
    error::Result,
    view::{CollectionsView, collection_id, uid_of},
};

/// The most changes in one response. Each changed item is read with its content.
pub(crate) const MAX_CHANGES: usize = 1000;

/// `N` counters for each collection, by its id.
pub(crate) type StateVector<const N: usize> = BTreeMap<String, [u64; N]>;

pub(crate) fn encode<const N: usize>(state: &StateVector<N>) -> String {
    let parts = state
        .iter()
        .map(|(id, numbers)| format!("_{id}{}", numbers.map(|it| format!("-{it:x}")).concat()));
    std::iter::once("1".to_owned()).chain(parts).collect()
}

pub(crate) fn decode<const N: usize>(state: &str) -> Result<StateVector<N>> {
    let part = |part: &str| {
        let (id, numbers) = part.split_once('-')?;
        let numbers: Option<Vec<_>> = numbers
            .split('-')
            .map(|it| u64::from_str_radix(it, 16).ok())
            .collect();
        Some((id.to_owned(), numbers?.try_into().ok()?))
    };
    let parts = state
        .strip_prefix('1')
        .filter(|it| it.len() < 1 << 16 && (it.is_empty() || it.starts_with('_')));
    let vector = parts.and_then(|parts| parts.split('_').skip(1).map(part).collect());
    Ok(vector.ok_or(JmapError::new("cannotCalculateChanges"))?)
}

/// A collection's part of a JMAP state: the two MODSEQs of a [`SyncPoint`], and the highest item id so far. Items with higher ids are new
/// to the client.
fn position(collection: &Collection) -> [u64; 3] {
    [
        collection.modseq.get(),
        collection.modseq.get(),
        collection.last_id.get().into(),
    ]
}

impl CollectionsView<'_> {
    pub(crate) fn state(&self) -> String {
        encode(
            &self
                .collections
                .iter()
                .map(|it| (collection_id(it), position(it)))
                .collect(),
        )
    }

    pub(crate) fn changes(&self, since: &str, limit: usize) -> Result<ChangedIds> {
        let old = decode::<3>(since)?;
        let (mut new, mut changes) = (StateVector::new(), ChangedIds::default());
        // For each changed id, whether any collection had that id in the old state.
        let mut touched = BTreeMap::<String, bool>::new();
        for collection in &self.collections {
            let (id, room) = (collection_id(collection), limit.min(MAX_CHANGES) - touched.len());
            let known = old.get(&id).copied();
            if room == 0 {
                changes.has_more |= known != Some(position(collection));
                new.extend(known.map(|known| (id, known)));
                continue;
            }
            let since = known.map(|[position, base, _]| SyncPoint {
                position: ModSeq::new(position),
                base: ModSeq::new(base),
            });
            let (batch, last) = (
                self.reader.changes(collection, since, room)?,
                known.map_or(0, |it| it[2]),
            );
            let changed = batch
                .changed
                .iter()
                .filter(|it| self.kind.has(it))
                .map(|it| (it.id, &it.uid));
            for (item, uid) in changed.chain(batch.removed.iter().map(|it| (it.id, &it.uid))) {
                let id = self.kind.id(&uid_of(collection, item, uid.as_ref()));
                *touched.entry(id).or_default() |= u64::from(item.get()) <= last;
            }
            changes.has_more |= batch.more;
            let next = [batch.next.position.get(), batch.next.base.get(), last];
            new.insert(id, if batch.more { next } else { position(collection) });
        }
        // The items of a collection that was deleted, or is no longer shared, are not known any more.
        if !old.keys().all(|id| new.contains_key(id)) {
            return Err(JmapError::new("cannotCalculateChanges").into());
        }
        for (id, was_known) in touched {
            let copies = self.copies(&id)?;
            let mut places = copies
                .iter()
                .filter_map(|(it, item)| Some((old.get(&collection_id(it))?, item.id)));
            match was_known || places.any(|(known, item)| u64::from(item.get()) <= known[2]) {
                _ if copies.is_empty() => changes.destroyed.push(id),
                true => changes.updated.push(id),
                false => changes.created.push(id),
            }
        }
        changes.new_state = encode(&new);
        Ok(changes)
    }
}
