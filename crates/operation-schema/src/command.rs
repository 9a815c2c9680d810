//! Descriptions of commands.

use schemars::{JsonSchema, SchemaGenerator, generate::SchemaSettings};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::words::quoted;

/// The part of a command's description that is not in the type of the request. In that type, doc comments are the help, required
/// fields are arguments, and the others are options.
#[derive(Debug)]
pub struct Spec {
    /// The command, such as `account suspend`.
    pub name: &'static str,
    /// The name of an optional field of the request that is a positional argument instead of an option.
    pub argument: &'static str,
    /// The name of a field of the format [`TEXT`] whose value is read from the file that its argument names, or else from standard
    /// input.
    pub input: &'static str,
    /// What the command changes, and whether that can be undone.
    pub effect: Effect,
    /// Who may run the command.
    pub role: Role,
    /// Whether the command runs on a running or a stopped server.
    pub server: Server,
    /// Whether the command streams its answer: each part is printed as soon as it arrives.
    pub follows: bool,
    /// Whether help and completion hide the command.
    pub is_hidden: bool,
}

/// What a command changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The command changes nothing.
    Reads,
    /// The command changes nothing that would have to be undone.
    Harmless,
    /// The command makes a change that the named command undoes.
    UndoneBy(&'static str),
    /// The command makes a change that cannot be undone, for this reason.
    Permanent(&'static str),
}

/// Who may run a command. The later role includes the earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// Members of the group `shell.readers`.
    Reader,
    /// Root, the user of the server, and those in `shell.administrators`.
    Administrator,
}

/// Where a command can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Server {
    /// On a running server.
    Running,
    /// On a running server, or on the store of a stopped one.
    Any,
    /// On a stopped server.
    Stopped,
}

impl Spec {
    /// A command that changes nothing.
    #[must_use]
    pub const fn read(name: &'static str) -> Self {
        Self {
            name,
            argument: "",
            input: "",
            effect: Effect::Reads,
            role: Role::Reader,
            server: Server::Any,
            follows: false,
            is_hidden: false,
        }
    }

    /// Describes the command `name`, which makes a change that the command `undone_by` undoes.
    #[must_use]
    pub const fn change(name: &'static str, undone_by: &'static str) -> Self {
        Self {
            effect: Effect::UndoneBy(undone_by),
            role: Role::Administrator,
            ..Self::read(name)
        }
    }

    /// A command that is recorded as a change, but leaves mail and settings as they are.
    #[must_use]
    pub const fn harmless(name: &'static str) -> Self {
        Self {
            effect: Effect::Harmless,
            role: Role::Administrator,
            ..Self::read(name)
        }
    }

    /// A command that cannot be undone, and why.
    #[must_use]
    pub const fn permanent(name: &'static str, why: &'static str) -> Self {
        Self {
            effect: Effect::Permanent(why),
            role: Role::Administrator,
            ..Self::read(name)
        }
    }

    /// Makes the named optional field a positional argument.
    #[must_use]
    pub const fn argument(self, argument: &'static str) -> Self {
        Self { argument, ..self }
    }

    /// Makes the named field take its value from a file or standard input.
    #[must_use]
    pub const fn input(self, input: &'static str) -> Self {
        Self { input, ..self }
    }

    /// Sets whether the command runs on a running or a stopped server.
    #[must_use]
    pub const fn on(self, server: Server) -> Self {
        Self { server, ..self }
    }

    /// Hides the command from help and completion.
    #[must_use]
    pub const fn hidden(mut self) -> Self {
        self.is_hidden = true;
        self
    }

    /// Restricts the command to administrators.
    #[must_use]
    pub const fn administrators(self) -> Self {
        Self {
            role: Role::Administrator,
            ..self
        }
    }
}

/// A command with the schemas of its request and its answer.
#[derive(Debug, Clone, Copy)]
pub struct CommandSchema {
    /// The parts of the command's description that are not in the types of its request and answer.
    pub spec: &'static Spec,
    request: fn() -> Value,
    answer: fn() -> Value,
}

impl CommandSchema {
    /// The command with a request of type `R` and an answer of type `A`.
    #[must_use]
    pub const fn of<R: JsonSchema, A: JsonSchema>(spec: &'static Spec) -> Self {
        Self {
            spec,
            request: schema::<R>,
            answer: schema::<A>,
        }
    }

    /// The summary for the command's help.
    #[must_use]
    pub fn summary(&self) -> String {
        about(&(self.request)())
    }

    /// The schema of the request.
    #[must_use]
    pub fn request(&self) -> Value {
        (self.request)()
    }

    /// The schema of the answer.
    #[must_use]
    pub fn answer(&self) -> Value {
        (self.answer)()
    }

    /// The command's arguments, then its options. Passwords are in neither.
    #[must_use]
    pub fn fields(&self) -> Vec<Field> {
        let mut fields = self.request_fields();
        fields.retain(|field| !field.is_secret());
        fields.sort_by_key(|field| !field.is_argument);
        fields
    }

    /// The field for a password, which is read from standard input.
    #[must_use]
    pub fn secret(&self) -> Option<Field> {
        self.request_fields().into_iter().find(Field::is_secret)
    }

    /// The field for a password that must be read from standard input. `None` if the request says where the password is, in a field
    /// such as `password_from`, or has one of the fields that the schema of the password lists in `x-unless`.
    #[must_use]
    pub fn secret_for(&self, request: &Map<String, Value>) -> Option<Field> {
        let field = self.secret()?;
        let is_given =
            |name: &str| !matches!(request.get(name), None | Some(Value::Null | Value::Bool(false)));

        let schema = self.request();
        let alternatives = schema.pointer(&format!("/properties/{}/x-unless", field.name));
        let mut alternatives = alternatives.and_then(Value::as_array).into_iter().flatten();
        let is_replaced = alternatives.any(|name| name.as_str().is_some_and(is_given));

        (!is_replaced && !request.contains_key(&format!("{}_from", field.name))).then_some(field)
    }

    /// The command line of a request, without passwords and content.
    #[must_use]
    pub fn line(&self, request: &Map<String, Value>, reason: Option<&str>, is_dry_run: bool) -> String {
        let (mut line, mut arguments) = (self.spec.name.to_owned(), String::new());
        if is_dry_run {
            line += " --dry-run";
        }
        if let Some(reason) = reason {
            line += &format!(" --reason {}", quoted(reason));
        }
        for field in self.fields().into_iter().filter(|field| !field.has_format(TEXT)) {
            let values = match request.get(&field.name) {
                None | Some(Value::Null | Value::Bool(false)) => continue,
                Some(Value::Array(values)) => values.as_slice(),
                Some(value) => std::slice::from_ref(value),
            };
            for value in values {
                let word = match value {
                    Value::String(text) => quoted(text),
                    other => other.to_string(),
                };
                let option = field.option_name();
                match field.kind {
                    _ if field.is_argument => arguments += &format!(" {word}"),
                    Kind::Switch => line += &format!(" --{option}"),
                    _ => line += &format!(" --{option} {word}"),
                }
            }
        }
        // If an argument looks like an option, put `--` before the arguments, so that it is not parsed as one.
        let is_like_option = arguments.contains(" -") || arguments.contains(" '-");
        let dashes = if is_like_option { " --" } else { "" };
        line + dashes + &arguments
    }

    /// All fields of the command's request.
    #[must_use]
    pub fn request_fields(&self) -> Vec<Field> {
        let schema = &(self.request)();
        let is_required = |name: &str| {
            let required = schema["required"].as_array().into_iter().flatten();
            required.into_iter().any(|required| required == name)
        };
        let properties = schema["properties"].as_object().into_iter().flatten();
        let field = |(name, property): (&String, _)| {
            let mut field = Field::of(name, property, is_required(name));
            field.is_argument = !field.is_secret() && (field.is_required || name == self.spec.argument);
            field
        };
        properties.map(field).collect()
    }
}

/// A field of a request: an argument or an option.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field {
    /// The field's name in the request, such as `refuse_mail`.
    pub name: String,
    /// The help text of the field.
    pub about: String,
    /// The type of the field's values.
    pub kind: Kind,
    /// Whether the field can have several values.
    pub is_many: bool,
    /// Whether the field is required.
    pub is_required: bool,
    /// Whether the field is a positional argument, not an option.
    pub is_argument: bool,
}

/// The type of the values of a field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// An option without a value.
    Switch,
    /// A whole number.
    Number,
    /// One of these words.
    Choice(Vec<String>),
    /// Text, perhaps in a format such as `account`.
    Text(Option<String>),
}

/// The format of file names. The client makes them absolute, because the server has another working directory.
pub const FILE: &str = "path";
/// The format of content, such as the text of a message. It may be long and have line breaks, and is not in the audit log.
pub const TEXT: &str = "text";
/// The format of passwords.
pub const PASSWORD: &str = "password";

impl Field {
    fn of(name: &str, property: &Value, is_required: bool) -> Self {
        let property = not_null(property);
        let is_many = has_type(property, "array");
        let value = if is_many {
            not_null(&property["items"])
        } else {
            property
        };
        let kind = if let Some(choices) = choices(value) {
            Kind::Choice(choices)
        } else if has_type(value, "boolean") {
            Kind::Switch
        } else if has_type(value, "integer") {
            Kind::Number
        } else {
            let format = property["format"].as_str().or(value["format"].as_str());
            Kind::Text(format.map(str::to_owned))
        };
        Self {
            name: name.to_owned(),
            about: about(property),
            kind,
            is_many,
            is_required,
            is_argument: false,
        }
    }

    /// The name of the option, without dashes.
    #[must_use]
    pub fn option_name(&self) -> String {
        self.name.replace('_', "-")
    }

    /// Whether the field has this schema format.
    #[must_use]
    pub fn has_format(&self, wanted: &str) -> bool {
        matches!(&self.kind, Kind::Text(Some(format)) if format == wanted)
    }

    fn is_secret(&self) -> bool {
        self.has_format(PASSWORD)
    }
}

/// The JSON schema of a type, without references.
#[must_use]
pub fn schema<T: JsonSchema>() -> Value {
    T::json_schema(&mut generator()).into()
}

fn generator() -> SchemaGenerator {
    let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    settings.into_generator()
}

/// The help text from a JSON schema: the first paragraph of its `description`, without the final full stop.
fn about(schema: &Value) -> String {
    let text = schema["description"].as_str().unwrap_or_default();
    let first = text.split("\n\n").next().unwrap_or_default().replace('\n', " ");
    first.strip_suffix('.').unwrap_or(&first).to_owned()
}

/// The schema of an optional value without `null`.
pub(crate) fn not_null(schema: &Value) -> &Value {
    let variants = schema["anyOf"].as_array().into_iter().flatten();
    let mut present = variants.filter(|variant| variant["type"] != "null");
    present.next().unwrap_or(schema)
}

pub(crate) fn has_type(schema: &Value, wanted: &str) -> bool {
    match &schema["type"] {
        Value::Array(types) => types.iter().any(|known| known == wanted),
        known => known == wanted,
    }
}

/// The values of an enumeration.
fn choices(schema: &Value) -> Option<Vec<String>> {
    let words = |values: &Value, of: fn(&Value) -> &Value| -> Option<Vec<String>> {
        let values = values.as_array()?.iter().filter(|value| !value.is_null());
        values
            .map(|value| of(value).as_str().map(str::to_owned))
            .collect()
    };
    words(&schema["enum"], |value| value).or_else(|| words(&schema["oneOf"], |value| &value["const"]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Add a password.
    ///
    /// More about it.
    #[derive(JsonSchema)]
    #[expect(dead_code, reason = "only the schema is used")]
    struct Add {
        /// Its address
        address: String,
        #[schemars(extend("format" = PASSWORD))]
        password: String,
        /// What it opens
        #[serde(default)]
        protocol: Vec<Opens>,
        /// How many
        limit: Option<u64>,
        /// Only one
        #[serde(default)]
        only_one: bool,
        /// What else
        others: Option<Vec<String>>,
    }

    #[derive(JsonSchema)]
    #[serde(rename_all = "lowercase")]
    #[expect(dead_code, reason = "only the schema is used")]
    enum Opens {
        Smtp,
        Pop3,
    }

    #[test]
    fn a_type_becomes_arguments_and_options() {
        static ADD: Spec = Spec::change("account add", "account delete").argument("others");
        let command = CommandSchema::of::<Add, ()>(&ADD);
        assert_eq!(command.summary(), "Add a password");
        assert_eq!(command.secret().unwrap().name, "password");
        let fields = command.fields();
        let fields: Vec<_> = fields
            .iter()
            .map(|it| (it.option_name(), it.kind.clone(), it.is_argument, it.is_many))
            .collect();
        let opens = Kind::Choice(vec!["smtp".to_owned(), "pop3".to_owned()]);
        assert_eq!(
            fields,
            [
                ("address".to_owned(), Kind::Text(None), true, false),
                ("others".to_owned(), Kind::Text(None), true, true),
                ("protocol".to_owned(), opens, false, true),
                ("limit".to_owned(), Kind::Number, false, false),
                ("only-one".to_owned(), Kind::Switch, false, false),
            ]
        );
        let request = json!({
            "address": "a b", "password": "secret", "protocol": ["smtp", "pop3"], "limit": 5, "only_one": true,
            "others": ["-c;"],
        });
        assert_eq!(
            command.line(request.as_object().unwrap(), Some("new"), true),
            "account add --dry-run --reason new --protocol smtp --protocol pop3 --limit 5 --only-one -- 'a b' '-c;'"
        );
    }
}
