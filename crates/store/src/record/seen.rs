//! One user's private `\Seen` flags in the shared mailboxes of a group.
//!
//! The flags are stored by the document id of each message, which stays the same when the message moves to another mailbox of
//! the group.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    Record,
    mailbox::{DocumentId, SystemFlags},
    records,
};

records! {
    OwnSeen: "messages that a reader has seen",
}

/// The messages for which a reader's private `\Seen` overrides the shared flag. Messages that the reader has not touched show
/// the shared flag.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnSeen {
    seen: Runs,
    unseen: Runs,
}

impl OwnSeen {
    /// Returns a message's flags as this reader sees them: `stored`, with the reader's private `\Seen` applied.
    #[must_use]
    pub fn flags(&self, document: DocumentId, stored: SystemFlags) -> SystemFlags {
        if self.seen.contains(document.get()) {
            stored.with(SystemFlags::SEEN)
        } else if self.unseen.contains(document.get()) {
            stored.without(SystemFlags::SEEN)
        } else {
            stored
        }
    }

    pub(crate) fn set_seen(&mut self, document: DocumentId, is_seen: bool) {
        let (from, to) = if is_seen {
            (&mut self.unseen, &mut self.seen)
        } else {
            (&mut self.seen, &mut self.unseen)
        };
        from.remove(document.get());
        to.insert(document.get());
    }
}

/// A set of numbers, stored as runs of consecutive numbers. The map leads from the first number of each run to its last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Runs(BTreeMap<u32, u32>);

impl Runs {
    fn find_run(&self, number: u32) -> Option<(u32, u32)> {
        let (&first, &last) = self.0.range(..=number).next_back()?;
        (number <= last).then_some((first, last))
    }

    fn contains(&self, number: u32) -> bool {
        self.find_run(number).is_some()
    }

    fn insert(&mut self, number: u32) {
        if self.contains(number) {
            return;
        }
        let before = number.checked_sub(1).and_then(|previous| self.find_run(previous));
        let after = number.checked_add(1).and_then(|next| self.0.remove(&next));
        self.0
            .insert(before.map_or(number, |(first, _)| first), after.unwrap_or(number));
    }

    fn remove(&mut self, number: u32) {
        let Some((first, last)) = self.find_run(number) else {
            return;
        };
        self.0.remove(&first);
        if first < number {
            self.0.insert(first, number - 1);
        }
        if number < last {
            self.0.insert(number + 1, last);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn runs_are_a_set_without_neighbouring_runs() {
        let mut runs = Runs::default();
        let mut model = BTreeSet::new();
        for step in 0..5000_u32 {
            let mixed = step.wrapping_mul(2_654_435_761) >> 7;
            let number = mixed % 40;
            if mixed % 7 < 4 {
                runs.insert(number);
                model.insert(number);
            } else {
                runs.remove(number);
                model.remove(&number);
            }

            assert!((0..41).all(|it| runs.contains(it) == model.contains(&it)));
            assert!(runs.0.values().all(|last| !runs.contains(last + 1)));
        }
    }
}
