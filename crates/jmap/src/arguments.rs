//! The arguments of a method call, and the ids of what its request has created.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::{Mutex, MutexGuard};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    error::{JmapError, Result},
    json::JsonObject,
};

/// The ids that the server has given to the creation ids of a request. Clones share one map. RFC 8620 §5.3
#[derive(Clone, Debug, Default)]
pub struct CreatedIds(Arc<Mutex<BTreeMap<String, String>>>);

impl CreatedIds {
    /// Notes the id of a new object.
    pub fn insert(&self, creation_id: &str, id: &str) {
        self.lock().insert(creation_id.to_owned(), id.to_owned());
    }

    /// Resolves a reference of the form `#creationId` to the id of the created object. Any other text is returned unchanged.
    pub fn resolve(&self, id: &str) -> String {
        let created = id.strip_prefix('#').and_then(|it| self.lock().get(it).cloned());
        created.unwrap_or_else(|| id.to_owned())
    }

    pub(crate) fn to_json(&self) -> Value {
        self.lock().clone().into_iter().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.0.lock()
    }
}

/// The arguments that a method has not taken yet. Null is the same as absent.
#[derive(Clone, Debug)]
pub struct MethodArguments {
    /// The remaining arguments, by name.
    pub members: JsonObject,
    pub(crate) created: CreatedIds,
}

impl MethodArguments {
    /// Arguments whose result references are resolved.
    pub const fn new(members: JsonObject, created: CreatedIds) -> Self {
        Self { members, created }
    }

    /// Takes an optional argument.
    pub fn take<T: DeserializeOwned>(&mut self, name: &str) -> Result<Option<T>> {
        take(&mut self.members, name).map_err(JmapError::invalid_arguments)
    }

    /// Takes an argument that must be there.
    pub fn require<T: DeserializeOwned>(&mut self, name: &str) -> Result<T> {
        let missing = || JmapError::invalid_arguments(format!("{name} is missing"));
        self.take(name)?.ok_or_else(missing)
    }

    /// Takes a Boolean whose default is false.
    pub fn flag(&mut self, name: &str) -> Result<bool> {
        Ok(self.take(name)?.unwrap_or(false))
    }
}

/// Takes a property of an object that is to be created or was patched. Null is the same as absent.
pub fn take_property<T: DeserializeOwned>(object: &mut JsonObject, name: &str) -> Result<Option<T>> {
    take(object, name).map_err(|why| JmapError::invalid_property(name, why))
}

/// Fails with `invalidProperties` unless `object` is empty. Call it after removing all properties that a client may set.
pub fn no_other_properties(object: &JsonObject) -> Result<()> {
    if object.is_empty() {
        return Ok(());
    }
    let error = JmapError::new("invalidProperties").because("these properties are unknown or cannot be set");
    Err(error.with("properties", Value::from_iter(object.keys().cloned())))
}

fn take<T: DeserializeOwned>(object: &mut JsonObject, name: &str) -> Result<Option<T>, String> {
    let value = object.remove(name).unwrap_or_default();
    serde_json::from_value(value).map_err(|why| format!("{name}: {why}"))
}
