//! A request and its response (RFC 8620 §3.3, §3.4), and references to the results of earlier calls (§3.7).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    arguments::{CreatedIds, MethodArguments},
    error::{JmapError, Result},
    json::{JsonObject, VALUE_SIZE, is_id, json_size, parse_json, segments},
    limits::{MAX_CALLS_IN_REQUEST, MAX_RESPONSE_SIZE},
};

/// The size limit for all data that the result references of a request visit and copy, measured by [`json_size`]. Otherwise each call
/// could double a result.
const MAX_REFERENCED_SIZE: usize = 8 << 20;

/// Why a whole request is refused. RFC 8620 §3.6.1
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The body is not I-JSON.
    NotJson(String),
    /// The body is JSON, but not a JMAP request.
    NotRequest(String),
    /// The server lacks this capability.
    UnknownCapability(String),
    /// The request exceeds the limit that has this name in the session.
    Limit(&'static str),
}

impl RequestError {
    /// The error as a problem details object, for a response with this status. RFC 9457
    pub fn to_json(&self, status: u16) -> Value {
        let (kind, detail, limit) = match self {
            Self::NotJson(why) => ("notJSON", why.clone(), None),
            Self::NotRequest(why) => ("notRequest", why.clone(), None),
            Self::UnknownCapability(uri) => ("unknownCapability", format!("{uri} is not supported"), None),
            Self::Limit(name) => ("limit", format!("the request exceeds {name}"), Some(name)),
        };
        json!({"type": format!("urn:ietf:params:jmap:error:{kind}"), "status": status, "detail": detail, "limit": limit})
    }
}

/// A request.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JmapRequest {
    /// The capabilities that the client uses.
    pub using: Vec<String>,
    /// The name, the arguments and the id of each call.
    pub method_calls: Vec<(String, JsonObject, String)>,
    created_ids: Option<BTreeMap<String, String>>,
}

impl JmapRequest {
    /// Parses the body of a POST.
    pub fn parse(text: &[u8]) -> Result<Self, RequestError> {
        Self::from_json(parse_json(text).map_err(|why| RequestError::NotJson(why.to_string()))?)
    }

    /// The request in a value that [`parse_json`] has returned.
    pub fn from_json(value: Value) -> Result<Self, RequestError> {
        let invalid = |why: &str| RequestError::NotRequest(why.to_owned());
        if !value.is_object() {
            return Err(invalid("a request is an object"));
        }
        let request: Self = serde_json::from_value(value).map_err(|why| invalid(&why.to_string()))?;
        if request.method_calls.len() > MAX_CALLS_IN_REQUEST {
            return Err(RequestError::Limit("maxCallsInRequest"));
        }
        match request.created_ids.iter().flatten().all(|(_, id)| is_id(id)) {
            true => Ok(request),
            false => Err(invalid("createdIds has a value that is not an id")),
        }
    }
}

/// A response while the calls of its request are run.
#[derive(Debug)]
pub struct JmapResponse {
    /// The ids of the objects that the calls have created so far.
    pub created: CreatedIds,
    has_created_ids: bool,
    /// The name, the arguments and the call id of each result so far.
    results: Vec<(String, Value, String)>,
    size: usize,
    referenced: ReferencedSize,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ResultReference {
    result_of: String,
    name: String,
    path: String,
}

#[derive(Debug)]
struct ReferencedSize(usize);

impl JmapResponse {
    /// An empty response to `request`, before any call has run.
    pub fn new(request: &JmapRequest) -> Self {
        let (created, given) = (CreatedIds::default(), request.created_ids.iter().flatten());
        given.for_each(|(creation_id, id)| created.insert(creation_id, id));
        Self {
            created,
            has_created_ids: request.created_ids.is_some(),
            results: Vec::new(),
            size: 0,
            referenced: ReferencedSize(0),
        }
    }

    /// Resolves the references in the arguments of the next call. If the response is full, the call is refused here: afterwards
    /// it may have changed something.
    pub fn arguments(&mut self, given: JsonObject) -> Result<MethodArguments> {
        if self.size > MAX_RESPONSE_SIZE {
            return Err(JmapError::request_too_large("the response is too large"));
        }
        let mut members = JsonObject::new();
        for (name, value) in given {
            let (name, value) = match name.strip_prefix('#') {
                Some(name) => (name.to_owned(), self.resolve(value)?),
                None => (name, value),
            };
            if members.insert(name, value).is_some() {
                return Err(JmapError::invalid_arguments("an argument is also a reference"));
            }
        }
        Ok(MethodArguments::new(members, self.created.clone()))
    }

    fn resolve(&mut self, reference: Value) -> Result<Value> {
        let reference: ResultReference =
            serde_json::from_value(reference).map_err(|why| unresolved(&why.to_string()))?;
        let result = self.results.iter().find(|(_, _, id)| *id == reference.result_of);
        let result = result.filter(|(name, ..)| *name == reference.name);
        let (_, result, _) = result.ok_or_else(|| unresolved("no earlier result has this id and name"))?;
        let path = match reference.path.strip_prefix('/') {
            Some(path) => segments(path),
            None if reference.path.is_empty() => return self.referenced.copy(result),
            None => return Err(unresolved("the path does not begin with a slash")),
        };
        self.referenced.evaluate(result, path)
    }

    /// Adds the result of a call.
    pub fn push(&mut self, name: &str, result: Result<Value>, call_id: &str) {
        let (name, result) = result.map_or_else(|error| ("error", error.to_json()), |result| (name, result));
        self.size += json_size(&result);
        self.results.push((name.to_owned(), result, call_id.to_owned()));
    }

    /// The complete response.
    pub fn finish(self, session_state: &str) -> JsonObject {
        let results = self.results.into_iter();
        let results = results.map(|(name, result, id)| Value::Array(vec![name.into(), result, id.into()]));
        let mut response = JsonObject::new();
        response.insert("methodResponses".to_owned(), results.collect());
        response.extend(
            self.has_created_ids
                .then(|| ("createdIds".to_owned(), self.created.to_json())),
        );
        response.insert("sessionState".to_owned(), session_state.into());
        response
    }
}

impl ReferencedSize {
    fn evaluate(&mut self, result: &Value, path: impl Iterator<Item = String>) -> Result<Value> {
        let (mut found, mut is_list) = (vec![result], false);
        for segment in path {
            self.add(VALUE_SIZE)?;
            for value in std::mem::take(&mut found) {
                let before = found.len();
                match value {
                    Value::Array(items) if segment == "*" => {
                        is_list = true;
                        found.extend(items);
                    }
                    _ => found
                        .push(child(value, &segment).ok_or_else(|| unresolved("nothing is at this path"))?),
                }
                self.add(segment.len() + (found.len() - before) * VALUE_SIZE)?;
            }
        }
        if let (false, [value]) = (is_list, &found[..]) {
            return self.copy(value);
        }
        let flat = found.into_iter().flat_map(|value| match value {
            Value::Array(items) => items.as_slice(),
            other => std::slice::from_ref(other),
        });
        flat.map(|value| self.copy(value)).collect()
    }

    fn copy(&mut self, value: &Value) -> Result<Value> {
        // Fail at once if the request has used up its limit for references, without measuring the value.
        self.add(0)?;
        self.add(json_size(value)).map(|()| value.clone())
    }

    fn add(&mut self, size: usize) -> Result<()> {
        self.0 += size;
        let too_large = || JmapError::request_too_large("the references of the request copy too much");
        (self.0 <= MAX_REFERENCED_SIZE)
            .then_some(())
            .ok_or_else(too_large)
    }
}

fn child<'v>(value: &'v Value, segment: &str) -> Option<&'v Value> {
    match value {
        Value::Array(items) => items.get(
            segment
                .parse()
                .ok()
                .filter(|at: &usize| at.to_string() == segment)?,
        ),
        _ => value.get(segment),
    }
}

fn unresolved(why: &str) -> JmapError {
    JmapError::new("invalidResultReference").because(why)
}
