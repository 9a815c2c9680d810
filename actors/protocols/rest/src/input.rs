//! Collects the request of an operation from path, query and body.

use bytes::Bytes;
use http_listener::http::{JSON, Request, invalid};
use operation_schema::{
    Problem, ProblemKind,
    command::{Field, Kind, PASSWORD, TEXT},
    protocol::check_texts,
};
use serde_json::{Map, Value};

use super::endpoints::{Endpoint, Resource};

/// The most values in a JSON body. A parsed value takes up to 40 times the bytes of its text.
pub(crate) const MAX_VALUES: usize = 10_000;

/// The format of limits, which are words such as `5GiB` and `none`, or numbers.
pub(crate) const LIMIT: &str = "limit";

/// What a client has given to an operation.
#[derive(Default)]
pub(crate) struct Input {
    pub(crate) fields: Map<String, Value>,
    pub(crate) reason: Option<String>,
    pub(crate) is_dry_run: bool,
    /// A body that is not JSON.
    pub(crate) upload: Bytes,
}

impl Input {
    pub(crate) fn of_path(endpoint: &Endpoint, resource: &Resource) -> Result<Self, Problem> {
        let mut input = Self::default();
        for (name, word) in endpoint.arguments(resource) {
            input.add_word(&endpoint.fields, name, word)?;
        }
        Ok(input)
    }

    pub(crate) fn add_query(&mut self, fields: &[Field], request: &Request) -> Result<(), Problem> {
        request
            .query()
            .try_for_each(|(name, word)| self.add_word(fields, &name, &word))
    }

    /// Adds a value that is given as text.
    fn add_word(&mut self, fields: &[Field], name: &str, word: &str) -> Result<(), Problem> {
        let kind = match name {
            "dry_run" => &Kind::Switch,
            "reason" => &Kind::Text(None),
            _ => &field(fields, name)?.kind,
        };
        let value = match kind {
            Kind::Switch => word.parse::<bool>().map_or(word.into(), Value::from),
            Kind::Number => word.parse::<u64>().map_or(word.into(), Value::from),
            // Passwords are refused in the URL, because proxies log URLs.
            Kind::Text(Some(format)) if format == PASSWORD => {
                return Err(invalid(name, "must be in the body"));
            }
            Kind::Choice(_) | Kind::Text(_) => word.into(),
        };
        match self.fields.get_mut(name) {
            Some(Value::Array(values)) => values.push(value),
            _ if field(fields, name).is_ok_and(|field| field.is_many) => {
                self.add(name, vec![value].into())?
            }
            _ => self.add(name, value)?,
        }
        Ok(())
    }

    pub(crate) fn add_body(
        &mut self,
        endpoint: &Endpoint,
        request: &Request,
        body: Bytes,
    ) -> Result<(), Problem> {
        if let Some(media_type) = endpoint.route.consumes {
            self.upload = body;
            return request.require_type(media_type);
        }
        let mut members = json_object(request, &body)?.into_iter();
        members.try_for_each(|(name, value)| self.add(&name, value))
    }

    fn add(&mut self, name: &str, value: Value) -> Result<(), Problem> {
        match (name, value) {
            ("dry_run", Value::Bool(is_dry_run)) => self.is_dry_run |= is_dry_run,
            ("dry_run", _) => return Err(invalid(name, "must be true or false")),
            ("reason", Value::String(reason)) => self.reason = Some(reason),
            _ if self.fields.contains_key(name) => return Err(invalid(name, "is given twice")),
            (_, value) => drop(self.fields.insert(name.to_owned(), value)),
        }
        Ok(())
    }

    /// Checks what the schema says. The operation checks the rest.
    pub(crate) fn check(&mut self, fields: &[Field]) -> Result<(), Problem> {
        check_texts(&self.reason.clone().into()).map_err(|problem| problem.in_field("reason"))?;
        for (name, value) in &mut self.fields {
            let field = field(fields, name)?;
            if field.has_format(LIMIT) && value.is_u64() {
                *value = value.to_string().into();
            }
            if !field.has_format(TEXT) {
                check_texts(value).map_err(|problem| problem.in_field(name))?;
            }
            match value {
                Value::Null => {}
                Value::Array(values) if field.is_many => {
                    values.iter().try_for_each(|value| check_type(field, value))?
                }
                _ if field.is_many => return Err(invalid(name, "must be a list")),
                value => check_type(field, value)?,
            }
        }
        let is_missing = |field: &&Field| match self.fields.get(&field.name) {
            None | Some(Value::Null) => true,
            Some(value) => value == "" || value.as_array().is_some_and(Vec::is_empty),
        };
        match fields.iter().filter(|field| field.is_required).find(is_missing) {
            Some(field) => Err(invalid(&field.name, "is required")),
            None => Ok(()),
        }
    }
}

/// The text of a value, or the texts in a list.
pub(crate) fn words(value: &Value) -> impl Iterator<Item = &str> {
    let values = value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str)
}

fn field<'f>(fields: &'f [Field], name: &str) -> Result<&'f Field, Problem> {
    fields.iter().find(|field| field.name == name).ok_or_else(|| {
        let known: Vec<&str> = fields.iter().map(|field| field.name.as_str()).collect();
        let name: String = name.chars().take(64).collect();
        match known.is_empty() {
            true => invalid(&name, "is unknown; this request has no fields"),
            false => invalid(&name, &format!("is unknown; the fields are {}", known.join(", "))),
        }
    })
}

fn check_type(field: &Field, value: &Value) -> Result<(), Problem> {
    let expected = match &field.kind {
        Kind::Switch if !value.is_boolean() => "true or false",
        Kind::Number if !value.is_u64() => "a whole number",
        Kind::Choice(choices) if !choices.iter().any(|choice| value == choice) => {
            &format!("one of {}", choices.join(", "))
        }
        Kind::Text(_) if !value.is_string() && !value.is_object() => "a string",
        _ => return Ok(()),
    };
    Err(invalid(&field.name, &format!("must be {expected}")))
}

/// The members of a JSON body, which may be empty.
pub(crate) fn json_object(request: &Request, body: &[u8]) -> Result<Map<String, Value>, Problem> {
    if body.is_empty() {
        return Ok(Map::new());
    }
    request.require_type(JSON)?;
    if count_values(body) > MAX_VALUES {
        return Err(Problem::new(
            ProblemKind::TooLarge,
            format!("the body may have at most {MAX_VALUES} values"),
        ));
    }
    match serde_json::from_slice(body) {
        Ok(Value::Object(members)) => Ok(members),
        Ok(_) => Err(Problem::malformed("the body must be a JSON object")),
        Err(why) => Err(Problem::malformed(format!("the body is not JSON: {why}"))),
    }
}

/// Counts the commas and opening brackets outside of strings.
fn count_values(json: &[u8]) -> usize {
    let (mut bytes, mut is_in_string, mut count) = (json.iter(), false, 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            b',' | b'[' | b'{' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}
