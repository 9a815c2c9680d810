//! A budget that limits the work or memory spent on a document.

use std::cell::Cell;

pub(crate) struct Budget(Cell<usize>);

impl Budget {
    pub(crate) const fn new(amount: usize) -> Self {
        Self(Cell::new(amount))
    }

    pub(crate) fn left(&self) -> usize {
        self.0.get()
    }

    /// Subtracts `amount`, and returns whether the budget had that much. If not, the budget drops to zero.
    pub(crate) fn spend(&self, amount: usize) -> bool {
        let left = self.0.get();
        self.0.set(left.saturating_sub(amount));
        amount <= left
    }
}
