//! The protocol of the administration socket: JSON objects, one a line. The server answers a [`Request`] with any number of
//! parts and progress reports, and then an end.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, value::RawValue};

use crate::problem::{Exit, Problem};

/// The version of requests and answers. Additions do not change it.
pub const VERSION: u32 = 2;

/// The longest request, in bytes.
pub const MAX_REQUEST: usize = 448 << 10;

/// The longest text in a request, in bytes.
pub const MAX_TEXT: usize = 4096;

/// What a client sends.
#[derive(Clone, Serialize, Deserialize)]
pub struct Request {
    /// The client's version of the protocol; see [`VERSION`].
    pub version: u32,
    /// The name of the operation, such as `account suspend`.
    pub operation: String,
    /// The operation's arguments and options, including passwords.
    #[serde(default)]
    pub request: Map<String, Value>,
    /// The reason for a change.
    #[serde(default)]
    pub reason: Option<String>,
    /// Whether to only check a change.
    #[serde(default)]
    pub dry_run: bool,
    /// The member of the cluster that is to run the operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// What a server sends.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Frame<A = Value> {
    /// A part of a long answer; see [`join`].
    Part(A),
    /// The progress of long work.
    Progress(Progress),
    /// The end of the answer.
    End(End<A>),
}

/// The progress of long work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// What is counted.
    pub what: String,
    /// How many items are done.
    pub done: u64,
    /// How many items there are in all, if known.
    pub total: Option<u64>,
}

/// How a command ended.
#[derive(Debug, Serialize, Deserialize)]
pub struct End<A = Value> {
    /// The server's version of the protocol; see [`VERSION`].
    pub version: u32,
    /// The exit code.
    pub exit: Exit,
    /// Why the command failed, if it did.
    pub error: Option<String>,
    /// The answer, or its last part.
    pub answer: Option<A>,
}

impl<A> End<A> {
    /// The end of an answer without an error.
    #[must_use]
    pub const fn of(exit: Exit, answer: A) -> Self {
        Self {
            version: VERSION,
            exit,
            error: None,
            answer: Some(answer),
        }
    }
}

impl<A> From<Problem> for End<A> {
    fn from(problem: Problem) -> Self {
        Self {
            version: VERSION,
            exit: problem.exit(),
            error: Some(problem.message),
            answer: None,
        }
    }
}

impl Request {
    /// A request that changes nothing.
    #[must_use]
    pub fn new(operation: &str, request: Map<String, Value>) -> Self {
        Self {
            version: VERSION,
            operation: operation.to_owned(),
            request,
            reason: None,
            dry_run: false,
            node: None,
        }
    }

    /// Parses a request. `is_content` says whether a field of an operation may be long and have line breaks.
    ///
    /// # Errors
    /// Fails if the request is malformed, too long, or of another version.
    pub fn read(line: &[u8], is_content: fn(&str, &str) -> bool) -> Result<Self, Problem> {
        if line.len() > MAX_REQUEST {
            return Err(Problem::usage(format!(
                "a request has at most {MAX_REQUEST} bytes"
            )));
        }
        let request: Self = serde_json::from_slice(line)
            .map_err(|_| Problem::usage("expected a JSON object with version, operation and request"))?;
        if request.version != VERSION {
            let version = request.version;
            return Err(Problem::usage(format!(
                "the server has protocol version {VERSION}, not {version}"
            )));
        }
        request
            .reason
            .iter()
            .chain(&request.node)
            .try_for_each(|text| check(text))?;
        for (field, value) in &request.request {
            if let Err(problem) = check_texts(value)
                && !is_content(&request.operation, field)
            {
                return Err(problem);
            }
        }
        Ok(request)
    }
}

/// Checks the length and the characters of all texts in a value.
///
/// # Errors
/// Fails if a text is too long, or has control characters.
pub fn check_texts(value: &Value) -> Result<(), Problem> {
    match value {
        Value::String(text) => check(text),
        Value::Array(values) => values.iter().try_for_each(check_texts),
        Value::Object(fields) => fields.values().try_for_each(check_texts),
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
    }
}

/// Checks the length and the characters of one text. Texts are logged and printed, so they must not control a terminal.
fn check(text: &str) -> Result<(), Problem> {
    match text.len() > MAX_TEXT || text.contains(char::is_control) {
        true => Err(Problem::usage(format!(
            "a value has at most {MAX_TEXT} bytes and no control characters"
        ))),
        false => Ok(()),
    }
}

impl fmt::Debug for Request {
    /// Prints the request without its values, which may be passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Request");
        debug.field("operation", &self.operation);
        debug.finish_non_exhaustive()
    }
}

/// A serialised answer.
pub type JsonAnswer = Box<RawValue>;

/// Serialises an answer.
///
/// # Errors
/// Fails if the type cannot be serialised, such as a map whose keys are not strings.
pub fn answer(answer: &impl Serialize) -> Result<JsonAnswer, Problem> {
    Ok(serde_json::value::to_raw_value(answer)?)
}

/// Serialises a request or frame as a line.
#[must_use]
pub fn to_line(value: &impl Serialize) -> String {
    let mut line = serde_json::to_string(value).unwrap_or_default();
    line.push('\n');
    line
}

/// Joins parts of an answer: lists are appended, objects are merged, other values are replaced.
pub fn join(answer: &mut Value, part: Value) {
    match (answer, part) {
        (Value::Array(items), Value::Array(more)) => items.extend(more),
        (Value::Object(fields), Value::Object(more)) => {
            for (name, value) in more {
                join(fields.entry(name).or_insert(Value::Null), value);
            }
        }
        (answer, part) => *answer = part,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn requests_are_checked() {
        let request = Request::read(br#"{"version":2,"operation":"tree"}"#, |_, _| false).unwrap();
        assert_eq!((request.operation.as_str(), request.dry_run), ("tree", false));
        let deep = "[".repeat(MAX_REQUEST);
        let long = " ".repeat(MAX_REQUEST + 1);
        let text = |text: &str| {
            to_line(&Request::new(
                "x",
                Map::from_iter([("a".to_owned(), json!([text]))]),
            ))
        };
        for (line, expected) in [
            ("GET / HTTP/1.1", "expected"),
            ("", "expected"),
            ("[[[[", "expected"),
            (r#"{"version":9,"operation":"tree"}"#, "protocol version"),
            (&deep, "expected"),
            (&long, "at most"),
            (&text(&"s".repeat(MAX_TEXT + 1)), "at most"),
            (&text("\u{1b}[2J"), "no control characters"),
        ] {
            let problem = Request::read(line.as_bytes(), |_, _| false).unwrap_err();
            assert!(problem.message.contains(expected), "{problem}");
            assert_eq!(problem.exit(), Exit::USAGE);
        }
    }

    #[test]
    fn a_password_is_not_printed() {
        let request = json!({"password": "hunter2"});
        let request = Request::new("account add", request.as_object().unwrap().clone());
        assert!(!format!("{request:?}").contains("hunter2"));
    }

    #[test]
    fn parts_are_joined() {
        let mut answer = Value::Null;
        for part in [
            json!({"items": [1], "next": null}),
            json!({"items": [2, 3], "next": "x"}),
        ] {
            join(&mut answer, part);
        }
        assert_eq!(answer, json!({"items": [1, 2, 3], "next": "x"}));
    }
}
