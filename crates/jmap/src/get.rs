//! What all `/get` and `/changes` methods share. RFC 8620 §5.1, §5.2

use std::collections::{HashMap, HashSet};

use serde_json::{Value, json};

use crate::{
    arguments::MethodArguments,
    error::{JmapError, Result},
    json::json_size,
    limits::{MAX_OBJECTS_IN_GET, MAX_QUERY_LIMIT, MAX_RESPONSE_SIZE},
};

/// The most properties in a `/get`. Some types have any number, such as the header fields of an Email.
const MAX_PROPERTIES: usize = 256;

/// A call of `/get`.
#[derive(Clone, Debug)]
pub struct GetCall {
    /// The ids of the requested objects, without duplicates; `None` for all.
    pub ids: Option<Vec<String>>,
    /// The requested properties, without duplicates. `id` is always among them.
    pub properties: Vec<String>,
}

impl GetCall {
    /// A default property that stands for all properties of an object, for types whose objects can have arbitrary ones.
    pub const ALL: &str = "*";

    /// Parses the arguments of the call. `is_other` tells which properties there are besides those that are returned by default.
    pub fn parse(
        args: &mut MethodArguments,
        defaults: &[&str],
        is_other: &dyn Fn(&str) -> bool,
    ) -> Result<Self> {
        let ids: Option<Vec<String>> = args.take("ids")?;
        let given: Option<Vec<String>> = args.take("properties")?;
        if given.as_ref().is_some_and(|given| given.len() > MAX_PROPERTIES) {
            return Err(JmapError::request_too_large(format!(
                "more than {MAX_PROPERTIES} properties"
            )));
        }
        let is_known = |name: &str| name == "id" || defaults.contains(&name) || is_other(name);
        if let Some(unknown) = given.iter().flatten().find(|name| !is_known(name)) {
            return Err(JmapError::invalid_arguments(format!(
                "there is no property {unknown:?}"
            )));
        }
        let properties = given.unwrap_or_else(|| defaults.iter().map(|&name| name.to_owned()).collect());
        let call = Self {
            ids: ids.map(|ids| unique(ids.iter().map(|id| args.created.resolve(id)))),
            properties: unique(["id".to_owned()].into_iter().chain(properties)),
        };
        call.ids.as_ref().map_or(Ok(&[][..]), |_| call.bounded_ids())?;
        Ok(call)
    }

    /// Whether the client has asked for a property.
    pub fn wants(&self, property: &str) -> bool {
        self.properties
            .iter()
            .any(|name| name == property || name == Self::ALL)
    }

    /// If the client has asked for all objects (`ids` is null), fills `ids` with the ids that `all` returns.
    pub fn or_all<I: IntoIterator<Item = String>>(&mut self, all: impl FnOnce() -> I) {
        let all = || all().into_iter().take(MAX_OBJECTS_IN_GET + 1).collect();
        self.ids.get_or_insert_with(all);
    }

    /// The response, with the objects that `find` returns. Their unwanted properties are removed.
    pub fn respond<E: From<JmapError>>(
        &self,
        state: &str,
        mut find: impl FnMut(&str) -> Result<Option<Value>, E>,
    ) -> Result<Value, E> {
        let (mut list, mut not_found, mut size) = (Vec::new(), Vec::new(), 0);
        for id in self.bounded_ids()? {
            match find(id)? {
                Some(object) => list.push(self.select(object, &mut size)?),
                None => not_found.push(id.as_str()),
            }
        }
        Ok(result(state, list, &not_found))
    }

    /// The response for a type whose objects are all in memory.
    pub fn respond_from(&self, state: &str, all: Vec<Value>) -> Result<Value> {
        let id = |object: &Value| object["id"].as_str().unwrap_or_default().to_owned();
        let mut call = self.clone();
        call.or_all(|| all.iter().map(id));
        let mut by_id: HashMap<_, _> = all.into_iter().map(|object| (id(&object), object)).collect();
        call.respond(state, |id| Ok(by_id.remove(id)))
    }

    fn bounded_ids(&self) -> Result<&[String]> {
        let ids = self.ids.as_deref().filter(|ids| ids.len() <= MAX_OBJECTS_IN_GET);
        ids.ok_or_else(|| JmapError::request_too_large(format!("name at most {MAX_OBJECTS_IN_GET} ids")))
    }

    /// Keeps the requested properties, and adds their bytes to `size`. Fails if that is too much for a response.
    pub fn select(&self, mut object: Value, size: &mut usize) -> Result<Value> {
        if let Value::Object(members) = &mut object {
            members.retain(|name, _| self.wants(name));
        }
        *size += json_size(&object);
        let too_large = || JmapError::request_too_large("the result is too large; ask for fewer objects");
        (*size <= MAX_RESPONSE_SIZE)
            .then_some(object)
            .ok_or_else(too_large)
    }
}

/// Builds the result of a `/get`. It avoids `json!`, which would copy the list.
fn result(state: &str, list: Vec<Value>, not_found: &[&str]) -> Value {
    Value::from_iter([
        ("state", state.into()),
        ("list", Value::Array(list)),
        ("notFound", not_found.into()),
    ])
}

pub(crate) fn unique(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = HashSet::new();
    texts.filter(|text| seen.insert(text.clone())).collect()
}

/// A call of `/changes`.
#[derive(Clone, Debug)]
pub struct ChangesCall {
    /// The state that the client has.
    pub since_state: String,
    /// How many ids the response may have; at least 1.
    pub max_changes: usize,
}

/// What has changed between two states.
#[derive(Clone, Debug, Default)]
pub struct ChangedIds {
    /// The state that the client has after applying these changes.
    pub new_state: String,
    /// Whether more changes follow after `new_state`.
    pub has_more: bool,
    /// The ids of the objects that were created since the client's state.
    pub created: Vec<String>,
    /// The ids of the objects that were changed since the client's state.
    pub updated: Vec<String>,
    /// The ids of the objects that were destroyed since the client's state.
    pub destroyed: Vec<String>,
}

impl ChangesCall {
    /// Parses the arguments of a `/changes` call.
    pub fn parse(args: &mut MethodArguments) -> Result<Self> {
        let max_changes = args.take("maxChanges")?.unwrap_or(MAX_QUERY_LIMIT);
        if max_changes == 0 {
            return Err(JmapError::invalid_arguments("maxChanges must be positive"));
        }
        Ok(Self {
            since_state: args.require("sinceState")?,
            max_changes: max_changes.min(MAX_QUERY_LIMIT),
        })
    }

    /// Builds the response to the `/changes` call.
    pub fn respond(&self, changes: ChangedIds) -> Value {
        json!({
            "oldState": self.since_state,
            "newState": changes.new_state,
            "hasMoreChanges": changes.has_more,
            "created": changes.created,
            "updated": changes.updated,
            "destroyed": changes.destroyed,
        })
    }

    /// The response for a type whose earlier states are not kept.
    pub fn respond_if_unchanged(&self, state: &str) -> Result<Value> {
        if self.since_state != state {
            return Err(JmapError::new("cannotCalculateChanges"));
        }
        Ok(self.respond(ChangedIds {
            new_state: state.to_owned(),
            ..ChangedIds::default()
        }))
    }
}
