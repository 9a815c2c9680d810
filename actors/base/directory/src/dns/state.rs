//! Whether DNS has a record that a domain needs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether DNS has a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DnsState {
    /// All name servers have the record.
    Published,
    /// There is no record of this kind.
    Missing,
    /// Another value is published, or only some name servers have the record.
    Different,
    /// DNS has not answered, or was not asked.
    NotChecked,
}

impl DnsState {
    /// The state in words, for people.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Published => "published",
            Self::Missing => "missing",
            Self::Different => "different",
            Self::NotChecked => "not checked",
        }
    }

    /// Whether DNS has answered, and the record is missing or has another value.
    #[must_use]
    pub const fn is_wrong(self) -> bool {
        matches!(self, Self::Missing | Self::Different)
    }

    /// Parses a state as versions up to 1.1.0 wrote it, before states had codes. These texts are frozen: they must not change when
    /// [`Self::text`] does.
    #[must_use]
    pub fn from_released_text(text: &str) -> Option<Self> {
        match text {
            "published" => Some(Self::Published),
            "missing" => Some(Self::Missing),
            "different" => Some(Self::Different),
            "not checked" => Some(Self::NotChecked),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dns::DnsRow;

    #[test]
    fn each_state_has_a_code_beside_its_text() {
        for (released, code, state) in [
            ("published", "published", DnsState::Published),
            ("missing", "missing", DnsState::Missing),
            ("different", "different", DnsState::Different),
            ("not checked", "not-checked", DnsState::NotChecked),
        ] {
            let row = DnsRow::with_state("example.org".to_owned(), "A", "192.0.2.1".to_owned(), state);
            let json = serde_json::to_value(&row).unwrap();
            assert_eq!(json["state"], state.text());
            assert_eq!(json["state_code"], code);

            let row = DnsRow::new(row.name, row.kind, row.value, released);
            assert_eq!((row.state, row.state_code), (released, state));
        }
    }
}
