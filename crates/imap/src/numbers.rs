//! Sets of UIDs or sequence numbers.

use std::{fmt, ops::RangeInclusive};

/// A set of positive numbers, stored as sorted ranges. Binary search finds the position of a number, and the number at a
/// position. So the set of a mailbox's UIDs also maps between UIDs and sequence numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NumberSet(Vec<RangeWithOffset>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct RangeWithOffset {
    first: u32,
    last: u32,
    /// How many numbers of the set are smaller than `first`.
    before: u32,
}

impl NumberSet {
    /// The union of ranges in any order.
    pub fn of_ranges(ranges: impl IntoIterator<Item = RangeInclusive<u32>>) -> Self {
        let mut ranges: Vec<_> = ranges.into_iter().collect();
        ranges.sort_unstable_by_key(|range| *range.start());
        let mut set = Self::default();
        ranges.into_iter().for_each(|range| set.push(range));
        set
    }

    /// Adds a range, which must not begin before the start of the set's last range.
    pub fn push(&mut self, range: RangeInclusive<u32>) {
        let first = 1.max(*range.start());
        let last = *range.end();
        let before = self.len();
        match self.0.last_mut() {
            _ if first > last => {}
            Some(run) if first - 1 <= run.last => run.last = run.last.max(last),
            _ => self.0.push(RangeWithOffset { first, last, before }),
        }
    }

    /// How many numbers the set contains.
    pub fn len(&self) -> u32 {
        self.0
            .last()
            .map_or(0, |run| run.before + (run.last - run.first) + 1)
    }

    /// Whether the set contains no number.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The largest number.
    pub fn last(&self) -> Option<u32> {
        self.0.last().map(|run| run.last)
    }

    /// Whether the set contains this number.
    pub fn contains(&self, number: u32) -> bool {
        self.position(number).is_some()
    }

    /// The position of a number in the set, counted from 1. For a UID, this is its sequence number.
    pub fn position(&self, number: u32) -> Option<u32> {
        let run = self.0.get(self.0.partition_point(|run| run.last < number))?;
        Some(run.before + number.checked_sub(run.first)? + 1)
    }

    /// The number at a position in the set, counted from 1. For a sequence number, this is its UID.
    pub fn at(&self, position: u32) -> Option<u32> {
        let following = self.0.partition_point(|run| run.before < position);
        let run = self.0.get(following.checked_sub(1)?)?;
        let number = run.first.checked_add(position - run.before - 1)?;
        (number <= run.last).then_some(number)
    }

    /// The members of this set at the given positions. For a mailbox's UIDs, this converts sequence numbers to UIDs.
    pub fn at_positions(&self, positions: &Self) -> Self {
        self.intersection(&self.ranges_spanning_positions(positions))
    }

    /// For each range of `positions`, the range from this set's member at the first position to its member at the last. Unlike
    /// [`Self::at_positions`], the result also includes the numbers in between that are not members.
    pub(crate) fn ranges_spanning_positions(&self, positions: &Self) -> Self {
        let ranges = positions.ranges();
        let ranges = ranges
            .filter_map(|range| Some(self.at(*range.start())?..=self.at(*range.end()).unwrap_or(u32::MAX)));
        Self::of_ranges(ranges)
    }

    /// The positions in this set of the members of `subset`. For a mailbox's UIDs, this converts UIDs to sequence numbers.
    pub fn positions(&self, subset: &Self) -> Self {
        let ranges = subset.ranges();
        Self::of_ranges(
            ranges.filter_map(|range| Some(self.position(*range.start())?..=self.position(*range.end())?)),
        )
    }

    /// The numbers, ascending.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = u32> {
        self.ranges().flatten()
    }

    /// The ranges, ascending.
    pub fn ranges(&self) -> impl DoubleEndedIterator<Item = RangeInclusive<u32>> + ExactSizeIterator {
        self.0.iter().map(|run| run.first..=run.last)
    }

    /// The ranges of the set, clipped to `bounds`.
    pub fn within(&self, bounds: RangeInclusive<u32>) -> impl Iterator<Item = RangeInclusive<u32>> {
        let (first, last) = bounds.into_inner();
        let runs = self.0.iter().skip(self.0.partition_point(|run| run.last < first));
        runs.take_while(move |run| run.first <= last)
            .map(move |run| run.first.max(first)..=run.last.min(last))
    }

    /// The numbers that are in both sets. This is fastest if `other` is the smaller set.
    pub fn intersection(&self, other: &Self) -> Self {
        Self::of_ranges(other.ranges().flat_map(|range| self.within(range)))
    }

    /// The numbers that are not in the other set.
    pub fn without(&self, other: &Self) -> Self {
        let starts = [Some(1)]
            .into_iter()
            .chain(other.0.iter().map(|run| run.last.checked_add(1)));
        let ends = other.0.iter().map(|run| run.first - 1).chain([u32::MAX]);
        let gaps = starts.zip(ends).filter_map(|(start, end)| Some(start?..=end));
        Self::of_ranges(gaps.flat_map(|gap| self.within(gap)))
    }
}

/// Collects numbers, which must come in ascending order.
impl FromIterator<u32> for NumberSet {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        let mut set = Self::default();
        numbers.into_iter().for_each(|number| set.push(number..=number));
        set
    }
}

/// Displays the set in IMAP's syntax, such as `1:4,7`.
impl fmt::Display for NumberSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for RangeWithOffset { first, last, before } in &self.0 {
            write!(f, "{}{first}", if *before > 0 { "," } else { "" })?;
            if last > first {
                write!(f, ":{last}")?;
            }
        }
        Ok(())
    }
}

/// A set of sequence numbers or UIDs as a command gives it, before `*` and `$` are resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SequenceSet {
    /// `$`: the saved result of a search. RFC 5182
    Saved,
    /// The two ends of each range, in either order. `None` stands for `*`.
    Ranges(Vec<[Option<u32>; 2]>),
}

impl SequenceSet {
    /// The numbers in the set, with `last` in place of `*`. The result is empty for `$`.
    pub(crate) fn numbers(&self, last: u32) -> NumberSet {
        let Self::Ranges(ranges) = self else {
            return NumberSet::default();
        };
        let ends = ranges.iter().map(|ends| ends.map(|end| end.unwrap_or(last)));
        NumberSet::of_ranges(ends.map(|[one, other]| one.min(other)..=one.max(other)))
    }
}

/// The range of PARTIAL: a page of results, counted from the first result or from the last. RFC 9394
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartialRange {
    pub(crate) first: u32,
    pub(crate) last: u32,
    pub(crate) is_from_end: bool,
}

impl PartialRange {
    pub(crate) fn select_page(self, all: &NumberSet) -> NumberSet {
        let low = self.first.min(self.last);
        let high = self.first.max(self.last);
        let from_end = |position: u32| all.len().saturating_sub(position - 1);
        let positions = if self.is_from_end {
            from_end(high)..=from_end(low)
        } else {
            low..=high
        };
        all.at_positions(&NumberSet::of_ranges([positions]))
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::btree_set, prelude::*};

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_sorted_list(
            one in btree_set(prop_oneof![9 => 1..30_u32, 1 => u32::MAX - 2..=u32::MAX], 0..25),
            other in btree_set(prop_oneof![9 => 1..30_u32, 1 => u32::MAX - 2..=u32::MAX], 0..25),
        ) {
            let [left, right]: [NumberSet; 2] = [&one, &other].map(|set| set.iter().copied().collect());
            prop_assert!(left.iter().eq(one.iter().copied()));
            prop_assert_eq!(left.intersection(&right), one.intersection(&other).copied().collect());
            prop_assert_eq!(left.without(&right), one.difference(&other).copied().collect());
            let picked = (1..).zip(&one).filter(|(position, _)| other.contains(position));
            let (positions, numbers): (Vec<u32>, Vec<u32>) = picked.unzip();
            prop_assert!(left.at_positions(&right).iter().eq(numbers));
            prop_assert!(left.positions(&left.at_positions(&right)).iter().eq(positions));
        }
    }
}
