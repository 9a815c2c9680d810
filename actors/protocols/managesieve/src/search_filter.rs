//! Turns a filter of `Email/query` (RFC 8621 §4.4.1) into a test of Sieve. What a user has typed occurs only in quoted strings.

use jmap::{QueryFilter, search_words};
use operation_schema::Problem;
use serde_json::Value;
use sieve::quote;

use crate::rules::wrong;

/// The deepest nesting of a filter. Each level takes up to two of the 32 levels that a Sieve script may have.
const MAX_DEPTH: usize = 10;
/// The most words and phrases in all conditions, as in a query.
const MAX_WORDS: usize = 32;
const MAX_BYTES: usize = 8 << 10;

const CONTAINS: &str = r#":comparator "i;unicode-casemap" :contains"#;
const HAS_ATTACHMENT: &str = r#"environment :is "vnd.angarium.has-attachment" "true""#;

/// Where a word is looked for.
#[derive(Clone, Copy)]
enum Place<'f> {
    Fields(&'f [&'f str]),
    FileName,
    Body,
}

/// What the condition `text` searches.
const EVERYWHERE: [Place<'static>; 3] = [
    Place::Fields(&["subject", "from", "to", "cc", "bcc"]),
    Place::FileName,
    Place::Body,
];

/// The test, or why a rule cannot have this filter.
pub(crate) fn test(filter: &Value) -> Result<String, Problem> {
    if filter.to_string().len() > MAX_BYTES {
        return Err(invalid(format!(
            "the filter of a rule may have {MAX_BYTES} bytes"
        )));
    }
    let filter = QueryFilter::from_value(filter.clone())
        .map_err(|why| invalid(why.description.unwrap_or_default()))?;
    Compiler::default().filter(&filter, 1)
}

#[derive(Default)]
struct Compiler {
    words: usize,
}

impl Compiler {
    fn filter(&mut self, filter: &QueryFilter, depth: usize) -> Result<String, Problem> {
        if depth > MAX_DEPTH {
            return Err(invalid(format!(
                "the filter of a rule may have {MAX_DEPTH} levels"
            )));
        }

        Ok(match filter {
            QueryFilter::And(filters) => all_of(&self.filters(filters, depth + 1)?),
            QueryFilter::Or(filters) => any_of(&self.filters(filters, depth + 1)?),
            QueryFilter::Not(filters) => format!("not {}", any_of(&self.filters(filters, depth + 1)?)),
            QueryFilter::Condition(conditions) => {
                let given = conditions.iter().filter(|(_, value)| !value.is_null());
                let tests = given.map(|(name, value)| self.condition(name, value));
                all_of(&tests.collect::<Result<Vec<_>, _>>()?)
            }
        })
    }

    fn filters(&mut self, filters: &[QueryFilter], depth: usize) -> Result<Vec<String>, Problem> {
        filters.iter().map(|filter| self.filter(filter, depth)).collect()
    }

    fn condition(&mut self, name: &str, value: &Value) -> Result<String, Problem> {
        let wrong_value = || invalid(format!("the condition {name} has an invalid value"));
        let text = || value.as_str().ok_or_else(wrong_value);

        match name {
            "from" | "to" | "cc" | "bcc" | "subject" => self.text(text()?, &[Place::Fields(&[name])]),
            "body" => self.text(text()?, &[Place::Body]),
            "filename" => self.text(text()?, &[Place::FileName]),
            "text" => self.text(text()?, &EVERYWHERE),
            "header" => {
                let (field, text) = field_and_text(value).ok_or_else(wrong_value)?;
                self.text(text, &[Place::Fields(&[field])])
            }
            "hasAttachment" => match value {
                Value::Bool(true) => Ok(HAS_ATTACHMENT.to_owned()),
                Value::Bool(false) => Ok(format!("not {HAS_ATTACHMENT}")),
                _ => Err(wrong_value()),
            },
            "minSize" => Ok(format!(
                "not size :under {}",
                value.as_u64().ok_or_else(wrong_value)?
            )),
            "maxSize" => Ok(format!("size :under {}", value.as_u64().ok_or_else(wrong_value)?)),
            _ => Err(invalid(format!("a rule cannot test {name}"))),
        }
    }

    /// Builds the Sieve test for a search text. Each word must occur in one of the places.
    fn text(&mut self, text: &str, places: &[Place<'_>]) -> Result<String, Problem> {
        let mut words = search_words(text);
        if words.is_empty() {
            // Without search words, search for the empty word, which matches if the header field or body exists.
            words.push(String::new());
        }

        self.words += words.len();
        if self.words > MAX_WORDS {
            return Err(invalid(format!(
                "the filter of a rule may have {MAX_WORDS} words"
            )));
        }
        if words.iter().any(|word| word.contains(char::is_control)) {
            return Err(invalid("the words of a rule cannot have control characters"));
        }

        let anywhere = |word: &String| any_of(&Vec::from_iter(places.iter().map(|place| place.has(word))));
        Ok(all_of(&Vec::from_iter(words.iter().map(anywhere))))
    }
}

impl Place<'_> {
    fn has(self, word: &str) -> String {
        let word = quote(word);
        match self {
            Self::Fields(names) => {
                let names = Vec::from_iter(names.iter().map(|name| quote(name))).join(", ");
                format!("header {CONTAINS} [{names}] {word}")
            }
            Self::FileName => {
                let fields = r#"["content-disposition", "content-type"]"#;
                format!(r#"header :mime :anychild :param ["filename", "name"] {CONTAINS} {fields} {word}"#)
            }
            Self::Body => format!("body :text {CONTAINS} {word}"),
        }
    }
}

/// The value of the condition `header`.
fn field_and_text(value: &Value) -> Option<(&str, &str)> {
    let (field, text) = match value.as_array()?.as_slice() {
        [field] => (field.as_str()?, ""),
        [field, text] => (field.as_str()?, text.as_str()?),
        _ => return None,
    };
    let is_name = !field.is_empty() && field.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':');
    is_name.then_some((field, text))
}

fn all_of(tests: &[String]) -> String {
    match tests {
        [] => "true".to_owned(),
        [only] => only.clone(),
        _ => format!("allof ({})", tests.join(", ")),
    }
}

fn any_of(tests: &[String]) -> String {
    match tests {
        [] => "false".to_owned(),
        [only] => only.clone(),
        _ => format!("anyof ({})", tests.join(", ")),
    }
}

fn invalid(why: impl Into<String>) -> Problem {
    wrong("filter", why)
}
