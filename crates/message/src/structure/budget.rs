//! The limit on the memory of a structure.

use super::raw_text::{RawText, trim};
use super::{MAX_KEPT, MAX_TEXT};

/// Limits what a structure keeps of a message.
#[derive(Debug, Clone)]
pub(crate) struct ParseBudget {
    /// Octets that may still be kept.
    left: usize,
    /// Whether something was cut or left out because of a limit.
    pub(crate) is_exceeded: bool,
}

impl ParseBudget {
    /// The bytes that each value is charged in addition to its length.
    const OVERHEAD: usize = 4;

    pub(crate) const fn new() -> Self {
        Self {
            left: MAX_KEPT,
            is_exceeded: false,
        }
    }

    /// Keeps at most [`MAX_TEXT`] octets of a value without the white space around it; `None` once the budget is spent.
    pub(super) fn keep(&mut self, value: &[u8]) -> Option<RawText> {
        self.keep_exactly(trim(value))
    }

    /// Like [`Self::keep`], but for a quoted value, whose surrounding white space belongs to it.
    pub(super) fn keep_exactly(&mut self, value: &[u8]) -> Option<RawText> {
        let kept = value.get(..MAX_TEXT).unwrap_or(value);
        self.is_exceeded |= kept.len() < value.len();
        self.spend(kept.len()).then(|| RawText::new(kept))
    }

    /// Takes octets from the budget. Once there was not enough, nothing is left.
    pub(super) fn spend(&mut self, octets: usize) -> bool {
        let left = self.left.checked_sub(octets + Self::OVERHEAD);
        self.is_exceeded |= left.is_none();
        self.left = left.unwrap_or(0);
        left.is_some()
    }

    /// Stores a header field's value in `place`, unless an earlier field with the same name has already filled it.
    pub(super) fn keep_first(&mut self, place: &mut Option<RawText>, value: &[u8]) {
        if place.is_none() {
            *place = self.keep(value);
        }
    }
}
