//! The description that an actor gives of its own state.

use serde::Serialize;
use serde_json::{Map, Value};

/// The state of an actor for administrators: named values in order.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Inspection(Map<String, Value>);

impl Inspection {
    /// Adds a named value to the description.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.0.insert(name.to_owned(), value.into());
        self
    }

    /// Looks up the value that was added under `name`.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }
}
