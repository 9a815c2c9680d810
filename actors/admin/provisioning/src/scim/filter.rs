//! The filters that identity providers send: comparisons with `eq`, joined by `and`. RFC 7644 §3.4.2.2

use serde_json::Value;

use super::ScimError;

const MAX_COMPARISONS: usize = 8;

/// Attributes in lower case, each with the value that it must have.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Filter(pub(super) Vec<(String, String)>);

impl Filter {
    pub(super) fn parse(text: &str) -> Result<Self, ScimError> {
        let comparisons = comparisons(text).filter(|all| all.len() <= MAX_COMPARISONS);
        let unknown = || {
            ScimError::invalid(
                "invalidFilter",
                format!("{text:.200?}: only eq and and are supported"),
            )
        };
        comparisons.map(Self).ok_or_else(unknown)
    }

    /// Whether the filter matches a resource whose attributes `values` returns. Only `externalId` is compared case-sensitively.
    pub(super) fn matches(&self, values: &dyn Fn(&str) -> Vec<String>) -> bool {
        self.0.iter().all(|(attribute, wanted)| {
            let is_same = |value: &String| {
                value == wanted
                    || (attribute != "externalid" && value.to_lowercase() == wanted.to_lowercase())
            };
            values(attribute).iter().any(is_same)
        })
    }
}

fn comparisons(text: &str) -> Option<Vec<(String, String)>> {
    let (mut rest, mut found) = (text.trim(), Vec::new());
    loop {
        let (attribute, after) = rest.split_at(rest.find([' ', '['])?);
        let attribute = without_schema(attribute).to_ascii_lowercase();

        rest = match after.strip_prefix('[') {
            // Parse `members[value eq "1"]`, or `emails[type eq "work"].value eq "a@example.org"`. In the second form, the type is
            // ignored.
            Some(inner) => {
                let (part, inner) = inner.trim_start().split_once(' ')?;
                let (value, after) = equals(inner)?;
                let after = after.strip_prefix(']')?;
                let (value, after) = match after.strip_prefix(".value") {
                    Some(after) => equals(after)?,
                    None if part.eq_ignore_ascii_case("value") => (value, after.trim_start()),
                    None => return None,
                };
                found.push((format!("{attribute}.value"), value));
                after
            }
            None => {
                let (value, after) = equals(after)?;
                found.push((attribute, value));
                after
            }
        };

        if rest.is_empty() {
            return Some(found);
        }
        rest = word(rest, "and ")?;
    }
}

/// An attribute without the URN of its schema.
pub(super) fn without_schema(attribute: &str) -> &str {
    let core = [
        "urn:ietf:params:scim:schemas:core:2.0:User:",
        "urn:ietf:params:scim:schemas:core:2.0:Group:",
    ];
    core.iter()
        .find_map(|schema| word(attribute, schema))
        .unwrap_or(attribute)
}

fn word<'a>(text: &'a str, wanted: &str) -> Option<&'a str> {
    let (first, rest) = text.trim_start().split_at_checked(wanted.len())?;
    first.eq_ignore_ascii_case(wanted).then(|| rest.trim_start())
}

/// Reads `eq` and a value, and returns the value as text, and the rest of the filter.
fn equals(text: &str) -> Option<(String, &str)> {
    let text = word(text, "eq ")?;
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let value = match values.next()?.ok()? {
        Value::String(value) => value,
        other => other.to_string(),
    };
    Some((value, text.get(values.byte_offset()..)?.trim_start()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_filters_of_entra_and_okta_are_read() {
        for (text, expected) in [
            (r#"userName eq "a\" and b""#, &[("username", "a\" and b")][..]),
            (
                r#"emails[type eq "work"].value Eq "a@example.org""#,
                &[("emails.value", "a@example.org")],
            ),
            (
                r#"id eq "1" and members[value eq "2"]"#,
                &[("id", "1"), ("members.value", "2")],
            ),
            (
                "urn:ietf:params:scim:schemas:core:2.0:User:active eq true",
                &[("active", "true")],
            ),
        ] {
            let found = comparisons(text).unwrap();
            assert_eq!(
                Vec::from_iter(found.iter().map(|(name, value)| (&**name, &**value))),
                expected
            );
        }
    }

    #[test]
    fn other_operators_are_refused() {
        for text in [
            "",
            "userName pr",
            r#"userName co "a""#,
            r#"id eq "1" or id eq "2""#,
            r#"id eq "1" and"#,
        ] {
            assert_eq!(comparisons(text), None, "{text}");
        }
    }
}
