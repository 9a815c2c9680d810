//! The OpenAPI description: `openapi.json` beside this file, which has what is not an operation, and a path for each route.

use bytes::Bytes;
use http_listener::http::JSON;
use operation_schema::{Effect, Level, command::Field, protocol::join};
use serde_json::{Map, Value, json};

use super::{
    endpoints::{Endpoint, Endpoints},
    input::LIMIT,
    paging::{MAX_LIMIT, list_schema},
};

/// The routes that the OpenAPI description also lists below `/tenants/{tenant}`. All other routes for tenants work there, too, but are
/// not listed.
const OF_TENANT: [&str; 5] = ["/domains", "/accounts", "/aliases", "/tokens", "/webhooks"];

pub(crate) fn describe(endpoints: &Endpoints) -> Bytes {
    let mut description = serde_json::from_str(include_str!("openapi.json")).unwrap_or_default();
    for endpoint in &endpoints.0 {
        let (path, id) = (endpoint.route.path, endpoint.name().replace([' ', '-'], "_"));
        let method = endpoint.route.method.to_lowercase();
        let mut add =
            |path: &str, operation| join(&mut description, json!({"paths": {path: {&method: operation}}}));
        add(path, operation(endpoint, &id, false));
        if OF_TENANT.contains(&path) {
            add(
                &format!("/tenants/{{tenant}}{path}"),
                operation(endpoint, &format!("{id}_in_tenant"), true),
            );
        }
    }
    description.to_string().into()
}

/// The schema of what an endpoint answers.
pub(crate) fn answer_schema(endpoint: &Endpoint) -> Value {
    let schema = endpoint.operation.command.answer();
    let Some(items) = endpoint.paging.and(list_schema(&schema)) else {
        return schema;
    };

    let mut page = json!({
        "type": "object",
        "properties": {"items": items, "next": {"type": ["string", "null"], "description": "The value of after for the next page; null on the last."}},
        "required": ["items", "next"],
    });
    let properties = schema
        .get("properties")
        .and_then(Value::as_object)
        .into_iter()
        .flatten();
    let required = schema.get("required").and_then(Value::as_array);
    for (name, property) in properties.filter(|(name, _)| !["items", "next"].contains(&name.as_str())) {
        join(&mut page, json!({"properties": {name: property}}));
        if required.is_some_and(|required| required.iter().any(|it| it == name)) {
            join(&mut page, json!({"required": [name]}));
        }
    }
    page
}

fn operation(endpoint: &Endpoint, id: &str, is_of_tenant: bool) -> Value {
    let (route, command) = (endpoint.route, endpoint.operation.command);
    let who = match route.level {
        Level::Server => "operators",
        Level::Tenant => "operators and the staff of a tenant",
        Level::Domain => "administrators",
        Level::Account => "administrators and the owner of an account",
    };
    let effect = match command.spec.effect {
        Effect::Reads | Effect::Harmless => String::new(),
        Effect::UndoneBy(undo) => format!(" It is undone by {undo}."),
        Effect::Permanent(why) => format!(" It cannot be undone: {why}."),
    };
    let tag = match route.scope.name().starts_with("mail:") {
        true => Some("mail"),
        false => route.path.split('/').nth(1),
    };
    let mut operation = json!({
        "operationId": id,
        "summary": command.summary(),
        "description": format!("For {who}, with the scope {}.{effect}", route.scope),
        "tags": [tag],
        "x-command": endpoint.name(),
        "x-scope": route.scope.name(),
        "responses": responses(endpoint),
    });
    join(&mut operation, request(endpoint, is_of_tenant));
    operation
}

/// The members `parameters` and `requestBody`.
fn request(endpoint: &Endpoint, is_of_tenant: bool) -> Value {
    let (route, schemas) = (endpoint.route, endpoint.operation.command.request());
    let has_json = !matches!(route.method, "GET" | "DELETE") && route.consumes.is_none();
    let (mut parameters, mut properties, mut required) = (Vec::new(), Map::new(), Vec::new());
    for field in endpoint
        .fields
        .iter()
        .filter(|field| !is_of_tenant || field.name != "tenant")
    {
        let mut schema = field_schema(endpoint, field, &schemas);
        let is_in_path = endpoint.parameters().any(|name| name == field.name);
        if has_json && !is_in_path {
            properties.insert(field.name.clone(), schema);
            required.extend(field.is_required.then_some(&field.name));
            continue;
        }
        if let Some(one) = schema.get("items").filter(|_| is_in_path) {
            schema = one.clone();
        }
        // A parameter in a URL cannot be null, so only the first of its types is kept.
        if let Some(first) = schema.pointer("/type/0").cloned() {
            join(&mut schema, json!({"type": first}));
        }
        if let Some(Value::Array(choices)) = schema.get_mut("enum") {
            choices.retain(|choice| !choice.is_null());
        }
        parameters.push(json!({
            "name": field.name,
            "in": if is_in_path { "path" } else { "query" },
            "required": is_in_path || field.is_required,
            "description": field.about,
            "schema": schema,
        }));
    }
    let common: &[&str] = match endpoint.is_read() {
        true => &[],
        false => &["dry_run", "reason", "Idempotency-Key", "If-Match"],
    };
    let common = is_of_tenant.then_some(&"tenant").into_iter().chain(common);
    parameters.extend(common.map(|name| json!({"$ref": format!("#/components/parameters/{name}")})));
    let body = match route.consumes {
        Some(media_type) => json!({"required": true, "content": binary(media_type)}),
        None if properties.is_empty() => return json!({"parameters": parameters}),
        None => {
            let schema = json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false});
            json!({"required": !required.is_empty(), "content": {JSON: {"schema": schema}}})
        }
    };
    json!({"parameters": parameters, "requestBody": body})
}

fn field_schema(endpoint: &Endpoint, field: &Field, request: &Value) -> Value {
    match field.name.as_str() {
        "limit" if endpoint.paging.is_some() => {
            json!({"type": "integer", "minimum": 1, "maximum": MAX_LIMIT})
        }
        "after" if endpoint.paging.is_some() => json!({"type": "string"}),
        _ if field.has_format(LIMIT) => {
            json!({"type": ["string", "integer", "null"], "format": LIMIT, "description": field.about})
        }
        name => request
            .pointer(&format!("/properties/{name}"))
            .cloned()
            .unwrap_or_default(),
    }
}

fn responses(endpoint: &Endpoint) -> Value {
    let content = match endpoint.route.produces {
        Some(media_type) => binary(media_type),
        None => json!({JSON: {"schema": answer_schema(endpoint)}}),
    };
    let response = |description| json!({"description": description, "content": content});
    let problem = json!({"$ref": "#/components/responses/Problem"});
    match endpoint.creates() {
        true => {
            json!({"201": response("Created"), "200": response("Checked by a dry run"), "default": problem})
        }
        false => json!({"200": response("Done"), "default": problem}),
    }
}

fn binary(media_type: &str) -> Value {
    json!({media_type: {"schema": {"type": "string", "format": "binary"}}})
}
