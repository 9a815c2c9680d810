//! The table of tools. A tool is a type: its doc comment is its description, and its fields are its arguments.
//!
//! A model has nothing but these descriptions, so each says what comes back, and how to go on. No tool sends or deletes.

mod attachment;
mod calendar;
mod contacts;
mod draft;
mod folders;
mod found;
mod organize;
mod read;
mod search;
mod times;

use directory::credentials::access::McpScope;
use futures_util::future::BoxFuture;
use operation_schema::Problem;
use rmcp::model::{JsonObject, ToolAnnotations};
use schemars::{JsonSchema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use store::record::assistant::ReadItem;

use super::{assistant::Assistant, reads};

pub(super) static TOOLS: [ToolRow; 11] = [
    row::<folders::ListFolders>("list_folders", McpScope::Read, Effect::Reads),
    row::<search::SearchMail>("search_mail", McpScope::Read, Effect::Reads),
    row::<read::ReadMessage>("read_message", McpScope::Read, Effect::Reads),
    row::<read::ReadThread>("read_thread", McpScope::Read, Effect::Reads),
    row::<attachment::ReadAttachment>("read_attachment", McpScope::Read, Effect::Reads),
    row::<draft::CreateDraft>("create_draft", McpScope::Draft, Effect::Adds),
    row::<organize::OrganizeMail>("organize_mail", McpScope::Organize, Effect::Changes),
    row::<calendar::ListEvents>("list_events", McpScope::Calendar, Effect::Reads),
    row::<calendar::FindFreeTime>("find_free_time", McpScope::Calendar, Effect::Reads),
    row::<calendar::CreateEvent>("create_event", McpScope::Calendar, Effect::Adds),
    row::<contacts::SearchContacts>("search_contacts", McpScope::Contacts, Effect::Reads),
];

trait Tool: DeserializeOwned + JsonSchema + Send + 'static {
    fn run(self, assistant: &Assistant) -> impl Future<Output = Result<ToolAnswer, Problem>> + Send;
}

struct ToolAnswer {
    /// The result as a JSON object. Texts of senders belong under the key `untrusted`.
    content: Value,
    /// The items that the content reveals, for the record of reads.
    reads: Vec<ReadItem>,
}

/// What a client may tell its user before it calls a tool.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Reads,
    Adds,
    /// The tool changes something, and is idempotent: a second call changes nothing more.
    Changes,
}

type Running<'a> = BoxFuture<'a, Result<ToolAnswer, Problem>>;

pub(super) struct ToolRow {
    pub(super) name: &'static str,
    pub(super) scope: McpScope,
    effect: Effect,
    schema: fn() -> Value,
    start: fn(&Assistant, JsonObject) -> Running<'_>,
}

const fn row<T: Tool>(name: &'static str, scope: McpScope, effect: Effect) -> ToolRow {
    ToolRow {
        name,
        scope,
        effect,
        schema: schema::<T>,
        start: start::<T>,
    }
}

fn schema<T: Tool>() -> Value {
    SchemaGenerator::default().into_root_schema_for::<T>().to_value()
}

fn start<T: Tool>(assistant: &Assistant, arguments: JsonObject) -> Running<'_> {
    Box::pin(async move {
        let tool: T =
            serde_json::from_value(arguments.into()).map_err(|error| Problem::usage(error.to_string()))?;
        tool.run(assistant).await
    })
}

impl ToolRow {
    /// Runs the tool, and records what it reveals.
    pub(super) async fn call(
        &self,
        assistant: &Assistant,
        mut arguments: JsonObject,
    ) -> Result<Value, Problem> {
        // Drop nulls and empty strings, because some models fill in every argument.
        arguments.retain(|_, value| !value.is_null() && *value != "");
        arguments.values_mut().for_each(drop_zero_fraction);
        self.check_types(&arguments)?;

        let answer = (self.start)(assistant, arguments).await?;
        reads::record(assistant, &answer.reads).await?;
        Ok(answer.content)
    }

    /// Checks the types of the arguments first, because the errors of serde do not name the argument that has a wrong type.
    fn check_types(&self, arguments: &JsonObject) -> Result<(), Problem> {
        let properties = properties(&(self.schema)());
        for (name, value) in arguments {
            let expected = match properties
                .get(name)
                .and_then(|property| property["type"].as_str())
            {
                Some("string") if !value.is_string() => "a string",
                Some("boolean") if !value.is_boolean() => "true or false",
                Some("integer") if !value.is_u64() => "a whole number",
                Some("array") if !value.is_array() => "a list of strings",
                _ => continue,
            };
            return Err(Problem::usage(format!("expected {expected}")).in_field(name));
        }
        Ok(())
    }

    pub(super) fn describe(&self) -> rmcp::model::Tool {
        let schema = (self.schema)();
        let mut input = JsonObject::new();
        input.insert("type".to_owned(), "object".into());
        input.insert("properties".to_owned(), properties(&schema).into());
        input.extend(
            schema
                .get("required")
                .map(|names| ("required".to_owned(), names.clone())),
        );
        input.insert("additionalProperties".to_owned(), false.into());

        let annotations = ToolAnnotations::new()
            .read_only(self.effect == Effect::Reads)
            .destructive(self.effect == Effect::Changes)
            .idempotent(self.effect != Effect::Adds)
            .open_world(false);
        rmcp::model::Tool::new(self.name, description(&schema), input).with_annotations(annotations)
    }
}

/// Turns a number such as `1.0` into `1`. JSON Schema counts `1.0` as an integer, and the interfaces of some models write all
/// numbers that way.
fn drop_zero_fraction(value: &mut Value) {
    if value.is_f64()
        && let Some(whole) = value
            .as_f64()
            .and_then(|number| number.to_string().parse::<u64>().ok())
    {
        *value = whole.into();
    }
}

/// The arguments in the plainest form of JSON Schema. The interfaces of some models refuse lists of types and unknown formats.
fn properties(schema: &Value) -> JsonObject {
    let mut plain = JsonObject::new();
    for (name, property) in schema["properties"].as_object().into_iter().flatten() {
        // An optional argument also has the type null.
        let kind = property["type"].get(0).unwrap_or(&property["type"]);
        let simple = if kind == "array" {
            json!({"type": kind, "items": {"type": "string"}, "description": description(property)})
        } else {
            json!({"type": kind, "description": description(property)})
        };
        plain.insert(name.clone(), simple);
    }
    plain
}

/// A doc comment as one paragraph.
fn description(schema: &Value) -> String {
    let words = schema["description"]
        .as_str()
        .unwrap_or_default()
        .split_whitespace();
    Vec::from_iter(words).join(" ")
}

/// The position at which a page of a list begins, for operations whose cursor is a position.
fn position(cursor: Option<&str>) -> Result<usize, Problem> {
    let parsed = cursor.map_or(Ok(0), str::parse::<u32>);
    let position =
        parsed.map_err(|_| Problem::usage("this is not a value of next_cursor").in_field("cursor"))?;
    Ok(position as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_tool_and_each_argument_is_described() {
        for row in &TOOLS {
            let schema = (row.schema)();
            assert!(description(&schema).len() > 100, "{}", row.name);
            assert_eq!(schema["additionalProperties"], false, "{}", row.name);

            for (name, property) in properties(&schema) {
                assert!(property["type"].is_string(), "{name} of {}", row.name);
                assert!(!description(&property).is_empty(), "{name} of {}", row.name);
            }
        }
    }
}
