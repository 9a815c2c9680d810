//! The objects that this process has found missing or wrong, for `bucket status` and its alert.

use parking_lot::Mutex;
use store::{engine::StoreError, read::bucket::object, record::bucket::ObjectName, view::View};

/// `check store` names all others.
const MAX_REMEMBERED: usize = 100;

#[derive(Default)]
pub(crate) struct LostObjects(Mutex<Vec<ObjectName>>);

impl LostObjects {
    pub(crate) fn add(&self, name: ObjectName) {
        let mut names = self.0.lock();
        if names.len() < MAX_REMEMBERED && !names.contains(&name) {
            names.push(name);
        }
    }

    pub(crate) fn remove(&self, name: ObjectName) {
        self.0.lock().retain(|other| *other != name);
    }

    /// Describes the first lost object that a message still needs. Blocks.
    pub(crate) fn problem(&self, view: &View) -> Result<Option<String>, StoreError> {
        let names = self.0.lock().clone();
        for name in names {
            let record = object(view, name.tenant, name.blob, name.first)?;
            if record.is_some_and(|record| record.name == name) {
                return Ok(Some(format!(
                    "the object {name} is missing or damaged, so a message cannot be read; `angarium check store` finds all such objects"
                )));
            }
            self.remove(name);
        }
        Ok(None)
    }
}
