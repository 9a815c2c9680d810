//! The snapshot of a shard that is down. Every read fails at once.

use std::{cell::Cell, iter};

use bytes::Bytes;
use store::{
    engine::{Row, Scan, Snapshot, StoreError},
    key::{Key, KeyRange},
};

pub(super) struct UnavailableSnapshot {
    error: StoreError,
    was_read: Cell<bool>,
}

impl UnavailableSnapshot {
    pub(super) fn boxed(error: StoreError) -> Box<dyn Snapshot> {
        Box::new(Self {
            error,
            was_read: Cell::new(false),
        })
    }

    fn fail(&self) -> StoreError {
        self.was_read.set(true);
        self.error.clone()
    }
}

impl Snapshot for UnavailableSnapshot {
    fn get(&self, _: &Key) -> Result<Option<Bytes>, StoreError> {
        Err(self.fail())
    }

    fn rows(&self, _: &KeyRange) -> Scan<'_, Row> {
        Box::new(iter::once(Err(self.fail())))
    }

    fn check_available(&self) -> Result<(), StoreError> {
        if self.was_read.get() {
            return Err(self.error.clone());
        }
        Ok(())
    }
}
