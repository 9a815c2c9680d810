//! The `If` header field, with which a client submits lock tokens and makes a request conditional. RFC 4918 §10.4

use crate::Malformed;

/// The most condition lists in an `If` header. Each may need a resource to be read.
const MAX_LISTS: usize = 128;
const SYNTAX: Malformed = Malformed("the If field is invalid");

/// The parsed `If` header. It is satisfied if one of its lists is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IfHeader(pub Vec<IfList>);

/// Conditions on one resource, which must all hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IfList {
    /// The URL of the resource, unless it is that of the request.
    pub resource: Option<String>,
    /// Each state, and whether the resource must be in it.
    states: Vec<(IfState, bool)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum IfState {
    Token(String),
    EntityTag(String),
}

impl IfHeader {
    /// Reads the value of the field.
    ///
    /// # Errors
    /// Fails if the value does not follow the grammar, or has too many lists.
    pub fn parse(value: &str) -> Result<Self, Malformed> {
        let (mut rest, mut resource, mut lists) = (value.trim_start(), None, Vec::new());
        loop {
            resource = enclosed(&mut rest, '<', '>').or(resource);
            rest = rest.strip_prefix('(').ok_or(SYNTAX)?.trim_start();
            let mut states = vec![state(&mut rest)?];
            while !rest.starts_with(')') {
                states.push(state(&mut rest)?);
            }
            rest = rest.strip_prefix(')').ok_or(SYNTAX)?.trim_start();
            let resource = resource.map(String::from);
            lists.push(IfList { resource, states });
            if rest.is_empty() {
                return Ok(Self(lists));
            }
            if lists.len() == MAX_LISTS {
                return Err(Malformed("the If field has too many lists"));
            }
        }
    }

    /// The lock tokens that the header submits: all that appear in it. RFC 4918 §10.4.1
    pub fn tokens(&self) -> impl Iterator<Item = &str> {
        let states = self.0.iter().flat_map(|list| &list.states);
        states.filter_map(|(state, _)| match state {
            IfState::Token(token) => Some(token.as_str()),
            IfState::EntityTag(_) => None,
        })
    }
}

impl IfList {
    /// Whether the conditions hold for a resource with this entity tag, in quotes, and these lock or sync tokens.
    #[must_use]
    pub fn holds(&self, entity_tag: Option<&str>, tokens: &[String]) -> bool {
        self.states.iter().all(|(state, is_wanted)| match state {
            IfState::Token(token) => tokens.contains(token) == *is_wanted,
            IfState::EntityTag(tag) => (entity_tag == Some(tag)) == *is_wanted,
        })
    }

    /// Whether the list has a condition on the entity tag.
    #[must_use]
    pub fn has_entity_tag(&self) -> bool {
        let is_tag = |(state, _): &(IfState, bool)| matches!(state, IfState::EntityTag(_));
        self.states.iter().any(is_tag)
    }
}

fn state(rest: &mut &str) -> Result<(IfState, bool), Malformed> {
    let not = rest.split_at_checked(3);
    let not = not.filter(|(word, _)| word.eq_ignore_ascii_case("not"));
    *rest = not.map_or(*rest, |(_, after)| after.trim_start());
    let state = match enclosed(rest, '<', '>') {
        Some(token) => IfState::Token(token.to_owned()),
        None => IfState::EntityTag(enclosed(rest, '[', ']').ok_or(SYNTAX)?.to_owned()),
    };
    Ok((state, not.is_none()))
}

/// If `rest` starts with `open`, consumes it up to `close`, and returns the text between these two characters.
fn enclosed<'a>(rest: &mut &'a str, open: char, close: char) -> Option<&'a str> {
    let (inner, after) = rest.strip_prefix(open)?.split_once(close)?;
    *rest = after.trim_start();
    Some(inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_list_must_hold_with_all_its_conditions() {
        let cases = [
            (r#"(<urn:a> ["1"])"#, Ok(true)),
            (r#"(<urn:a> ["2"])"#, Ok(false)),
            (r#"(<urn:b>) (Not <DAV:no-lock> ["1"])"#, Ok(true)),
            ("(not<urn:a>)", Ok(false)),
            ("</other> (<urn:b>) (<urn:a>)", Ok(false)),
            ("", Err(SYNTAX)),
            ("()", Err(SYNTAX)),
            ("(<urn:a>", Err(SYNTAX)),
            ("</a>", Err(SYNTAX)),
        ];
        let holds = |list: &IfList| list.resource.is_none() && list.holds(Some("\"1\""), &["urn:a".into()]);
        for (value, expected) in cases {
            let parsed = IfHeader::parse(value);
            assert_eq!(parsed.map(|it| it.0.iter().any(holds)), expected, "{value}");
        }
    }
}
