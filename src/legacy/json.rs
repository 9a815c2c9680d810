//! Version 1 of the JSON of commands: one object with `version`, `verb`, `blocks`, `receipt`, `exit` and `error`.

use std::env;

use operation_schema::Exit;
use serde_json::{Value, json};

use super::blocks::{self, member};

/// If this environment variable is 1, all commands that existed before version 1.0 print their old JSON.
const VARIABLE: &str = "ANGARIUM_JSON_VERSION";

/// Which JSON a caller expects.
#[derive(Clone, Copy)]
pub(crate) enum JsonVersion {
    Current,
    /// The pre-1.0 JSON, because `ANGARIUM_JSON_VERSION` asks for it.
    Old,
    /// The pre-1.0 JSON, because the command line used an old spelling. The string is the old name of the command.
    OfVerb(&'static str),
}

impl JsonVersion {
    pub(super) fn of_environment() -> Self {
        if env::var_os(VARIABLE).is_some_and(|version| version == "1") {
            Self::Old
        } else {
            Self::Current
        }
    }

    /// Returns the converter to the old JSON for an operation, or `None` if the operation prints today's JSON.
    pub(crate) fn of(self, operation: &'static str) -> Option<OldJson> {
        let verb = match self {
            Self::Current => return None,
            Self::OfVerb(verb) => verb,
            Self::Old if operation.starts_with("actor ") => "actor",
            Self::Old => operation,
        };
        blocks::of(operation, &Value::Null).map(|_| OldJson { operation, verb })
    }
}

/// Converts the answers of one operation to the pre-1.0 JSON.
#[derive(Clone, Copy)]
pub(crate) struct OldJson {
    operation: &'static str,
    /// The name that the command had before 1.0.
    verb: &'static str,
}

impl OldJson {
    /// Converts an answer, or a part of one, into blocks. Streaming commands such as `trace` print one block per line.
    pub(crate) fn blocks(self, answer: &Value) -> Vec<Value> {
        if answer.is_null() {
            return Vec::new();
        }
        blocks::of(self.operation, answer).unwrap_or_default()
    }

    /// Converts a complete answer into the old JSON object. `answer` is null after an error.
    pub(crate) fn answer(self, answer: &Value, exit: Exit, error: Option<&str>) -> Value {
        let mut receipt = member(answer, "receipt").as_object().cloned();
        if let Some(receipt) = &mut receipt {
            let undo = receipt.get("undo").cloned().unwrap_or_default();
            receipt.insert("inverse".to_owned(), undo);
        }
        let mut whole = envelope(
            self.verb,
            self.blocks(answer),
            receipt.map(Value::Object),
            exit,
            error,
        );

        // Some versions printed today's JSON under the old name `upkeep`, so that command gets the fields of both formats.
        if self.verb.starts_with("upkeep")
            && let Some(whole) = whole.as_object_mut()
        {
            for (name, value) in answer.as_object().into_iter().flatten() {
                whole.entry(name).or_insert_with(|| value.clone());
            }
        }
        whole
    }
}

pub(super) fn envelope(
    verb: &str,
    blocks: Vec<Value>,
    receipt: Option<Value>,
    exit: Exit,
    error: Option<&str>,
) -> Value {
    json!({"version": 1, "verb": verb, "blocks": blocks, "receipt": receipt, "exit": exit, "error": error})
}
