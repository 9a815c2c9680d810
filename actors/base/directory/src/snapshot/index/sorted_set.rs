//! A persistent sorted set: clones share their unchanged nodes. It is a B+ tree that stores the size of each subtree.
//!
//! The trees and hash maps of the crate `rpds` are not used here. They take two allocations for each item, which is several times the
//! size of an index entry, and they cannot find an item by its position.

use std::{cmp::Ordering, iter, mem, sync::Arc};

use super::IndexEdit;

const MAX_ITEMS_PER_NODE: usize = if cfg!(test) { 4 } else { 64 };
/// The capacity of a full leaf grows by this many items. Doubling the capacity would leave a third of the memory unused.
const LEAF_GROWTH_ITEMS: usize = 8;

#[derive(Clone)]
pub(crate) struct SortedSet<T> {
    len: usize,
    node: Arc<Node<T>>,
}

#[derive(Clone)]
struct Node<T> {
    /// In a leaf, the items. In a branch, the first item of each child except the first child.
    items: Vec<T>,
    /// The subtrees of a branch; empty in a leaf. A subtree is removed when it becomes empty, and subtrees are never merged.
    children: Vec<SortedSet<T>>,
}

impl<T> Default for SortedSet<T> {
    fn default() -> Self {
        Self::new(Vec::new(), Vec::new())
    }
}

impl<T> SortedSet<T> {
    fn new(items: Vec<T>, children: Vec<Self>) -> Self {
        let len = if children.is_empty() {
            items.len()
        } else {
            children.iter().map(Self::len).sum()
        };
        Self {
            len,
            node: Arc::new(Node { items, children }),
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Finds an item as [`slice::binary_search_by`] does: `compare` tells how an item compares to the wanted one.
    pub(crate) fn find(&self, compare: impl Fn(&T) -> Ordering) -> Option<&T> {
        let mut node = &*self.node;
        loop {
            match node.items.binary_search_by(&compare) {
                // A branch has copies of items, so the search can end there.
                Ok(index) => return node.items.get(index),
                Err(index) => node = &node.children.get(index)?.node,
            }
        }
    }

    /// The position of the first item for which `is_before` is false, as in [`slice::partition_point`].
    pub(crate) fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let index = self.node.items.partition_point(&is_before);
        let Some(child) = self.node.children.get(index) else {
            return index;
        };
        let skipped: usize = self.node.children.iter().take(index).map(Self::len).sum();
        skipped + child.partition_point(is_before)
    }

    /// Iterates over the items in order, skipping the first `position` items.
    pub(crate) fn iter_from(&self, mut position: usize) -> impl Iterator<Item = &T> {
        let leaves = iter::from_fn(move || {
            let items = self.rest_of_leaf(position)?;
            position += items.len();
            Some(items)
        });
        leaves.flatten()
    }

    fn rest_of_leaf(&self, mut position: usize) -> Option<&[T]> {
        if position >= self.len {
            return None;
        }
        for child in &self.node.children {
            if position < child.len {
                return child.rest_of_leaf(position);
            }
            position -= child.len;
        }
        self.node.items.get(position..)
    }
}

impl<K: Ord, V> SortedSet<(K, V)> {
    /// Treats a set of pairs as a multimap, and returns the values that are paired with `key`.
    pub(crate) fn values_of(&self, key: K) -> impl Iterator<Item = &V> {
        let first = self.partition_point(|(other, _)| *other < key);
        self.iter_from(first)
            .take_while(move |(other, _)| *other == key)
            .map(|(_, value)| value)
    }
}

impl<T: Ord + Clone> SortedSet<T> {
    /// Adds an item to the set or removes it, as `edit` says. Returns whether the set has changed.
    pub(crate) fn edit(&mut self, edit: IndexEdit, item: T) -> bool {
        if edit == IndexEdit::Remove {
            return self.remove(&item);
        }

        let is_new = self.insert(item);
        if let Some((bound, upper)) = self.split_if_full() {
            let lower = mem::take(self);
            *self = Self::new(vec![bound], vec![lower, upper]);
        }
        is_new
    }

    fn insert(&mut self, item: T) -> bool {
        let node = Arc::make_mut(&mut self.node);
        let found = node.items.binary_search(&item);
        let index = found.map_or_else(|index| index, |index| index + 1);

        if let Some(child) = node.children.get_mut(index) {
            if !child.insert(item) {
                return false;
            }
            if let Some((bound, upper)) = child.split_if_full() {
                node.items.insert(index, bound);
                node.children.insert(index + 1, upper);
            }
        } else if found.is_ok() {
            return false;
        } else {
            if node.items.len() == node.items.capacity() {
                node.items.reserve_exact(LEAF_GROWTH_ITEMS);
            }
            node.items.insert(index, item);
        }

        self.len += 1;
        true
    }

    /// If the top node is full, splits off its upper half. Returns the lower bound of that half, and the half.
    fn split_if_full(&mut self) -> Option<(T, Self)> {
        if self.node.items.len() < MAX_ITEMS_PER_NODE {
            return None;
        }
        let middle = MAX_ITEMS_PER_NODE / 2;
        let node = Arc::make_mut(&mut self.node);
        let bound = node.items.get(middle)?.clone();

        let upper = if node.children.is_empty() {
            Self::new(node.items.split_off(middle), Vec::new())
        } else {
            Self::new(
                node.items.split_off(middle + 1),
                node.children.split_off(middle + 1),
            )
        };
        node.items.truncate(middle);
        node.items.shrink_to_fit();

        self.len -= upper.len;
        Some((bound, upper))
    }

    fn remove(&mut self, item: &T) -> bool {
        let node = Arc::make_mut(&mut self.node);
        let found = node.items.binary_search(item);
        let index = found.map_or_else(|index| index, |index| index + 1);

        if let Some(child) = node.children.get_mut(index) {
            if !child.remove(item) {
                return false;
            }
            if child.len == 0 {
                node.children.remove(index);
                if !node.items.is_empty() {
                    node.items.remove(index.saturating_sub(1));
                }
            } else if let Ok(position) = found
                && let Some(bound) = node.items.get_mut(position)
                && let Some(first) = child.iter_from(0).next()
            {
                // The branch has a copy of the removed item, which must neither be found nor keep the item's data in memory.
                *bound = first.clone();
            }
        } else if let Ok(index) = found {
            node.items.remove(index);
        } else {
            return false;
        }

        self.len -= 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, sync::Arc};

    use super::{super::hash, IndexEdit, SortedSet};

    #[test]
    fn the_set_keeps_no_copy_of_a_removed_item() {
        let items = Vec::from_iter((0..200).map(|number| Arc::new(hash(&number.to_string()))));
        let mut set = SortedSet::default();
        for item in &items {
            set.edit(IndexEdit::Add, Arc::clone(item));
        }

        for item in &items {
            set.edit(IndexEdit::Remove, Arc::clone(item));
            assert_eq!(Arc::strong_count(item), 1);
        }
    }

    #[test]
    fn the_set_and_its_earlier_copies_agree_with_a_btree_set() {
        let mut set = SortedSet::default();
        let mut model = BTreeSet::new();
        let mut copies = Vec::new();

        for step in 0..12_000 {
            let item = hash(&step.to_string()) % 200;
            // The set fills up, and then becomes empty again.
            if step % 4000 < 2000 && step % 5 > 0 {
                assert_eq!(set.edit(IndexEdit::Add, item), model.insert(item));
            } else {
                assert_eq!(set.edit(IndexEdit::Remove, item), model.remove(&item));
            }

            let position = set.partition_point(|other| *other < item);
            assert_eq!(position, model.range(..item).count());
            assert_eq!(set.iter_from(position).next(), model.range(item..).next());
            assert_eq!(set.find(|other| other.cmp(&item)), model.get(&item));
            if step % 100 == 0 {
                copies.push((set.clone(), model.clone()));
            }
        }

        for (set, model) in copies {
            assert_eq!(set.len(), model.len());
            assert!(set.iter_from(0).eq(&model));
            for item in 0..200 {
                assert_eq!(set.find(|other| other.cmp(&item)), model.get(&item));
            }
        }
    }
}
