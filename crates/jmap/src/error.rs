//! Errors of methods (RFC 8620 §3.6.2) and of the objects in a `/set` (§5.3). They have the same form.

use std::fmt;

use serde_json::{Value, json};

use crate::json::JsonObject;

/// The result of a method, or of one of its objects.
pub type Result<T, E = JmapError> = std::result::Result<T, E>;

/// An error that the client is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JmapError {
    /// The type of the error, such as `notFound`.
    pub kind: &'static str,
    /// An explanation for people.
    pub description: Option<String>,
    members: Vec<(&'static str, Value)>,
}

impl JmapError {
    /// An error of this type.
    pub const fn new(kind: &'static str) -> Self {
        Self {
            kind,
            description: None,
            members: Vec::new(),
        }
    }

    /// Returns the error with a description.
    #[must_use]
    pub fn because(mut self, description: impl Into<String>) -> Self {
        self.description = Some(description.into());
        self
    }

    /// Returns the error with a further JSON member that its type defines.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.members.push((name, value.into()));
        self
    }

    /// An argument is missing or invalid.
    pub fn invalid_arguments(why: impl Into<String>) -> Self {
        Self::new("invalidArguments").because(why)
    }

    /// A property of an object is missing or invalid.
    pub fn invalid_property(name: &str, why: impl Into<String>) -> Self {
        let error = Self::new("invalidProperties").because(why);
        error.with("properties", json!([name]))
    }

    /// The object does not exist, or the user may not know that it does.
    pub const fn not_found() -> Self {
        Self::new("notFound")
    }

    /// The user lacks a right.
    pub fn forbidden(why: impl Into<String>) -> Self {
        Self::new("forbidden").because(why)
    }

    /// A call exceeds a limit.
    pub fn request_too_large(why: impl Into<String>) -> Self {
        Self::new("requestTooLarge").because(why)
    }

    /// The error as JSON for a response.
    pub fn to_json(&self) -> Value {
        let description = self
            .description
            .as_deref()
            .map(|text| ("description", text.into()));
        let members = [("type", self.kind.into())].into_iter().chain(description);
        let members = members.chain(self.members.iter().cloned());
        JsonObject::from_iter(members.map(|(name, value)| (name.to_owned(), value))).into()
    }
}

impl fmt::Display for JmapError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description.as_deref().unwrap_or(self.kind))
    }
}

impl std::error::Error for JmapError {}
