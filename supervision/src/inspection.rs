//! What an actor reports about its state.

use serde::Serialize;
use serde_json::{Map, Value};

/// The state of an actor for administrators: named values in order.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Inspection(Map<String, Value>);

impl Inspection {
    /// Adds a value.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.0.insert(name.to_owned(), value.into());
        self
    }

    /// The value of this name.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.0.get(name)
    }
}
