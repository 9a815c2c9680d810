//! The changes of one object in a `/set`. RFC 8620 §5.3

use serde_json::Value;

use crate::{
    error::{JmapError, Result},
    get::unique,
    json::{JsonObject, segments},
};

/// The most segments of a path. Paths could otherwise nest values more deeply with every update.
const MAX_SEGMENTS: usize = 16;

/// New values by their JSON pointers, which lack the first slash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PatchObject(pub JsonObject);

impl PatchObject {
    /// The segments of each path, and its value.
    pub fn entries(&self) -> impl Iterator<Item = (Vec<String>, &Value)> {
        let path = |pointer| segments(pointer).take(MAX_SEGMENTS + 1).collect();
        self.0.iter().map(move |(pointer, value)| (path(pointer), value))
    }

    /// The names of the top-level properties that the patch changes.
    pub fn properties(&self) -> Vec<String> {
        unique(self.0.keys().filter_map(|pointer| segments(pointer).next()))
    }

    /// Changes an object; null removes a member. After an error, the object is partly changed.
    pub fn apply(&self, object: &mut Value) -> Result<()> {
        for (pointer, (mut path, value)) in self.0.keys().zip(self.entries()) {
            let invalid = |why| JmapError::new("invalidPatch").because(format!("{pointer:?} {why}"));
            if path.len() > MAX_SEGMENTS {
                return Err(invalid("is too long"));
            }
            let mut parents = pointer.match_indices('/').filter_map(|(at, _)| pointer.get(..at));
            if parents.any(|parent| self.0.contains_key(parent)) {
                return Err(invalid("is inside of another path of the patch"));
            }
            let name = path.pop().unwrap_or_default();
            let parent = path
                .iter()
                .try_fold(&mut *object, |parent, name| parent.get_mut(name));
            let parent = parent.and_then(Value::as_object_mut);
            let parent = parent.ok_or_else(|| invalid("is not inside of an object that exists"))?;
            match value {
                Value::Null => parent.remove(&name),
                _ => parent.insert(name, value.clone()),
            };
        }
        Ok(())
    }
}
