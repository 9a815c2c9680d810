//! Applies a PATCH to the JSON of a resource. RFC 7644 §3.5.2

use std::collections::HashSet;

use serde_json::{Map, Value};

use super::{
    ScimError,
    filter::{Filter, without_schema},
    resources::{boolean, field, text},
};

const MAX_OPERATIONS: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Add,
    Replace,
    Remove,
}

pub(super) fn apply(resource: Value, patch: &Value) -> Result<Value, ScimError> {
    let operations = field(patch, "Operations")
        .and_then(Value::as_array)
        .filter(|all| all.len() <= MAX_OPERATIONS);
    let operations = operations.ok_or_else(|| {
        ScimError::invalid(
            "invalidSyntax",
            format!("a PATCH needs Operations, at most {MAX_OPERATIONS}"),
        )
    })?;
    let Value::Object(mut resource) = resource else {
        return Ok(resource);
    };

    for operation in operations {
        // Compare the operation's name in lower case, because Entra ID writes it with a capital.
        let action = match text(operation, "op").map(str::to_ascii_lowercase).as_deref() {
            Some("add") => Action::Add,
            Some("replace") => Action::Replace,
            Some("remove") => Action::Remove,
            _ => {
                return Err(ScimError::invalid(
                    "invalidSyntax",
                    "op is add, replace or remove",
                ));
            }
        };
        let value = field(operation, "value").unwrap_or(&Value::Null);

        match (text(operation, "path"), value) {
            (Some(path), _) => change(&mut resource, action, path, value)?,
            (None, Value::Object(all)) if action != Action::Remove => {
                all.iter()
                    .try_for_each(|(path, value)| change(&mut resource, action, path, value))?;
            }
            (None, _) => return Err(ScimError::invalid("noTarget", "the operation needs a path")),
        }
    }
    Ok(Value::Object(resource))
}

/// What the last operation that sets `active` says, whatever is wrong with the others.
pub(super) fn active(patch: &Value) -> Option<bool> {
    let operations = field(patch, "Operations")?.as_array()?;
    let mut setting = operations
        .iter()
        .rev()
        .filter(|it| !text(it, "op").is_some_and(|op| op.eq_ignore_ascii_case("remove")));
    setting.find_map(|operation| {
        if let Some(path) = text(operation, "path") {
            return boolean(operation, "value").filter(|_| is_active_path(path));
        }
        let value = field(operation, "value")?;
        boolean(
            value,
            value.as_object()?.keys().find(|path| is_active_path(path))?,
        )
    })
}

fn is_active_path(path: &str) -> bool {
    without_schema(path).eq_ignore_ascii_case("active")
}

fn change(
    resource: &mut Map<String, Value>,
    action: Action,
    path: &str,
    value: &Value,
) -> Result<(), ScimError> {
    let path = without_schema(path);
    // Ignore the attributes of schema extensions, none of which are stored.
    if path.starts_with("urn:") {
        return Ok(());
    }

    if let Some((attribute, rest)) = path.split_once('[') {
        let (filter, part) = rest
            .rsplit_once(']')
            .ok_or_else(|| ScimError::invalid("invalidPath", "a ] is missing"))?;
        change_some(
            slot(resource, attribute),
            action,
            &Filter::parse(filter)?,
            part.strip_prefix('.'),
            value,
        );
    } else if let Some((attribute, part)) = path.split_once('.') {
        change_whole(part_of(slot(resource, attribute), part), action, value);
    } else {
        change_whole(slot(resource, path), action, value);
    }
    Ok(())
}

/// The value of an attribute, whose name is matched ignoring case. It is added as null if it is missing.
fn slot<'a>(object: &'a mut Map<String, Value>, name: &str) -> &'a mut Value {
    let known = object
        .keys()
        .find(|known| known.eq_ignore_ascii_case(name))
        .cloned();
    object
        .entry(known.unwrap_or_else(|| name.to_owned()))
        .or_insert(Value::Null)
}

fn part_of<'a>(value: &'a mut Value, name: &str) -> &'a mut Value {
    if value.is_null() {
        *value = Value::Object(Map::new());
    }
    match value {
        Value::Object(object) => slot(object, name),
        other => other,
    }
}

fn change_whole(old: &mut Value, action: Action, new: &Value) {
    match (action, old, new) {
        (Action::Add, Value::Array(old), Value::Array(new)) => old.extend(new.iter().cloned()),
        (Action::Add, Value::Array(old), new) => old.push(new.clone()),
        // Entra ID names the members to remove in the value.
        (Action::Remove, Value::Array(old), Value::Array(named)) => {
            let named = HashSet::<_>::from_iter(named.iter().filter_map(|it| text(it, "value")));
            old.retain(|it| !text(it, "value").is_some_and(|value| named.contains(value)));
        }
        (Action::Remove, old, _) => *old = Value::Null,
        (_, Value::Object(old), Value::Object(new)) => new
            .iter()
            .for_each(|(name, value)| slot(old, name).clone_from(value)),
        (_, old, new) => old.clone_from(new),
    }
}

/// Changes the elements of a list that a filter finds. If it finds none, one is added, as Entra ID expects.
fn change_some(list: &mut Value, action: Action, filter: &Filter, part: Option<&str>, new: &Value) {
    let is_meant = |element: &Value| {
        let as_text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        filter.matches(&|name| Vec::from_iter(field(element, name).map(as_text)))
    };
    let mut elements = match list.take() {
        Value::Array(elements) => elements,
        _ => Vec::new(),
    };

    if action == Action::Remove && part.is_none() {
        elements.retain(|element| !is_meant(element));
    } else if action != Action::Remove && !elements.iter().any(is_meant) {
        elements.push(Value::Object(
            filter
                .0
                .iter()
                .map(|(name, value)| (name.clone(), value.as_str().into()))
                .collect(),
        ));
    }
    for element in elements.iter_mut().filter(|element| is_meant(element)) {
        match part {
            Some(part) => change_whole(part_of(element, part), action, new),
            None => change_whole(element, action, new),
        }
    }
    *list = Value::Array(elements);
}
