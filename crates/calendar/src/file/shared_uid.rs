//! Several series with one UID, as Exchange exports a meeting that was renewed. Each override goes to the series of its instance.

use std::mem;

use super::{
    ItemFile, MAX_READ_PARTS,
    pieces::{Group, Piece},
};
use crate::{
    Budget, Component, Zones,
    mend::{lines::LenientReader, midnight::GeneratedSeries},
};

/// The most series of one UID that are compared with its overrides. A careless program gives one UID to thousands of events.
const MAX_SERIES: usize = 32;

impl ItemFile<'_> {
    /// Where several recurring events in a file share one UID, moves each override (a component with RECURRENCE-ID) to the event whose
    /// recurrence has that instance. The scan of the file has put all overrides with the first of these events.
    pub(super) fn distribute_overrides(&self, groups: &mut [Group]) {
        for first in 0..groups.len() {
            let moves = self.find_other_owners(groups, first);
            if moves.iter().all(Option::is_none) {
                continue;
            }

            let pieces = groups.get_mut(first).map(|group| mem::take(&mut group.pieces));
            for (piece, owner) in pieces.into_iter().flatten().zip(moves) {
                if let Some(group) = groups.get_mut(owner.unwrap_or(first)) {
                    group.pieces.push(piece);
                }
            }
        }
    }

    /// Finds the overrides (components with RECURRENCE-ID) in `groups[first]` that belong to another recurring event with the same UID.
    /// A group holds the components of one event. Returns one value for each component: the index of the group to move it to, or `None`
    /// if it stays.
    fn find_other_owners(&self, groups: &[Group], first: usize) -> Vec<Option<usize>> {
        let Some(group) = groups.get(first) else {
            return Vec::new();
        };
        if group.later_with_uid.is_empty() || group.pieces.len() == 1 {
            return Vec::new();
        }

        let read_series = |index: usize| {
            let master = groups
                .get(index)?
                .pieces
                .iter()
                .find(|piece| !piece.is_override)?;
            Some((index, GeneratedSeries::of(&self.read_alone(master)?)?))
        };
        let indexes = [first].into_iter().chain(group.later_with_uid.iter().copied());
        let series = Vec::from_iter(indexes.filter_map(read_series).take(MAX_SERIES));

        let mut budget = Budget::default();
        let mut finders = Vec::new();
        for (index, series) in &series {
            finders.extend(series.finder(&mut budget).map(|finder| (*index, finder)));
        }

        let find_owner = |piece: &Piece| {
            let object = self.read_alone(Some(piece).filter(|piece| piece.is_override)?)?;
            let id = object.main()?.when("RECURRENCE-ID")?;
            let zones = Zones::of(&object);
            let (owner, _) = finders
                .iter()
                .find(|(_, finder)| finder.has_instance(&id, &zones, &mut budget))?;
            Some(*owner).filter(|owner| *owner != first)
        };
        group.pieces.iter().map(find_owner).collect()
    }

    /// Parses one component of the file as a VCALENDAR of its own. Repairs and errors are not reported here, but later, when the whole
    /// item is read.
    fn read_alone(&self, piece: &Piece) -> Option<Component> {
        let mut reader = LenientReader::new(self.text.code_page, MAX_READ_PARTS);
        self.calendar(std::slice::from_ref(piece), piece, &mut reader)
            .ok()
    }
}
