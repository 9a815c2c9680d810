//! What a client can ask about this server. RFC 7644 §4

use serde_json::{Value, json};

use super::{MAX_RESULTS, list_response, resources::Kind};

const CORE: &str = "urn:ietf:params:scim:schemas:core:2.0";

/// The document at a path, if there is one.
pub(super) fn document(base: &str, collection: &str, id: Option<&str>) -> Option<Value> {
    let describe = match collection {
        "ServiceProviderConfig" => return Some(configuration(base)),
        "ResourceTypes" => resource_type,
        "Schemas" => schema,
        _ => return None,
    };

    let all = [Kind::User, Kind::Group].map(|kind| describe(base, kind));
    match id.map(|id| id.replace("%3A", ":")) {
        Some(id) => all
            .into_iter()
            .find(|it| it.get("id").is_some_and(|own| *own == id)),
        None => Some(list_response(all.to_vec(), all.len(), 1)),
    }
}

fn configuration(base: &str) -> Value {
    json!({
        "schemas": [format!("{CORE}:ServiceProviderConfig")],
        "patch": {"supported": true},
        "bulk": {"supported": false, "maxOperations": 0, "maxPayloadSize": 0},
        "filter": {"supported": true, "maxResults": MAX_RESULTS},
        "changePassword": {"supported": true},
        "sort": {"supported": false},
        "etag": {"supported": false},
        "authenticationSchemes": [{"type": "oauthbearertoken", "name": "Bearer token", "description": "A token of the REST API"}],
        "meta": {"resourceType": "ServiceProviderConfig", "location": format!("{base}ServiceProviderConfig")},
    })
}

fn resource_type(base: &str, kind: Kind) -> Value {
    let name = kind.name();
    json!({
        "schemas": [format!("{CORE}:ResourceType")],
        "id": name,
        "name": name,
        "endpoint": format!("/{name}s"),
        "schema": kind.schema(),
        "meta": {"resourceType": "ResourceType", "location": format!("{base}ResourceTypes/{name}")},
    })
}

fn schema(base: &str, kind: Kind) -> Value {
    let attributes = match kind {
        Kind::User => vec![
            attribute("userName", json!({"required": true, "uniqueness": "server"})),
            attribute("displayName", json!({})),
            complex("name", false, &["formatted", "givenName", "familyName"]),
            complex("emails", true, &["value", "type", "primary"]),
            attribute("active", json!({"type": "boolean"})),
            attribute(
                "password",
                json!({"mutability": "writeOnly", "returned": "never"}),
            ),
        ],
        Kind::Group => vec![
            attribute("displayName", json!({"required": true, "uniqueness": "server"})),
            complex("members", true, &["value", "display"]),
        ],
    };
    json!({
        "schemas": [format!("{CORE}:Schema")],
        "id": kind.schema(),
        "name": kind.name(),
        "attributes": attributes,
        "meta": {"resourceType": "Schema", "location": format!("{base}Schemas/{}", kind.schema())},
    })
}

/// The schema definition of an attribute: the default characteristics, overridden by those in `unusual`. RFC 7643 §2.2
fn attribute(name: &str, unusual: Value) -> Value {
    let usual = json!({
        "name": name, "type": "string", "multiValued": false, "required": false, "caseExact": false,
        "mutability": "readWrite", "returned": "default", "uniqueness": "none",
    });
    let fields = [usual, unusual]
        .into_iter()
        .filter_map(|it| it.as_object().cloned());
    Value::Object(fields.flatten().collect())
}

fn complex(name: &str, is_list: bool, parts: &[&str]) -> Value {
    let part = |name: &&str| {
        attribute(
            name,
            if *name == "primary" {
                json!({"type": "boolean"})
            } else {
                json!({})
            },
        )
    };
    attribute(
        name,
        json!({"type": "complex", "multiValued": is_list, "subAttributes": Vec::from_iter(parts.iter().map(part))}),
    )
}
