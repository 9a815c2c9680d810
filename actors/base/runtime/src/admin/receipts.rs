//! The `code` and the `parameters` of a receipt (the confirmation of a change in an operation's answer), from which programs learn what
//! has changed without reading its text.
//!
//! The code names the operation. The parameters are the names and switches in its request, and what the operation adds with
//! [`Change::with`](super::Change::with). The structs `Receipt`, `Changed` and `Call` are released and can get no new field, so
//! both are added to the JSON of the answer, on the node that runs the operation. Neither is in the audit log.

use std::{cell::RefCell, collections::HashMap};

use operation_schema::{
    CommandSchema, Effect, Problem,
    command::{Field, Kind},
    protocol::{self, JsonAnswer},
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::OperationFuture;

pub(super) type Parameters = Map<String, Value>;

/// The schema formats of request fields that name an object, and so may be repeated in the confirmation of a change. Any other text, such
/// as a URL or a hash, may be a secret or private.
const NAME_FORMATS: [&str; 16] = [
    "account", "actor", "address", "alias", "domain", "folder", "group", "identity", "level", "list", "name",
    "network", "script", "sender", "session", "tenant",
];

/// The longest list in the parameters of a receipt (the confirmation of a change). A longer list is replaced by its count. The answer for
/// an `Idempotency-Key` is kept only if it is not much larger than its request.
const MAX_LISTED: usize = 20;

tokio::task_local! {
    /// The parameters that the running operation has added, by the id of the receipt (the confirmation of a change) that will show them.
    /// An operation may make several changes.
    static ADDED: RefCell<HashMap<String, Parameters>>;
}

/// Keeps the parameters of a change until its operation answers.
pub(super) fn remember(receipt_id: &str, parameters: Parameters) {
    // SCIM, JMAP and the login pages make changes outside of an operation. They return no receipt (confirmation of the change), so they
    // need no parameters.
    _ = ADDED.try_with(|added| added.borrow_mut().insert(receipt_id.to_owned(), parameters));
}

/// Wraps an operation, so that the receipt (the confirmation of the change) in its answer gets a code and parameters.
pub(super) fn with_code<'a>(
    command: &CommandSchema,
    request: &Map<String, Value>,
    operation: OperationFuture<'a>,
) -> OperationFuture<'a> {
    let name = command.spec.name;
    let given = given_parameters(command, request);

    Box::pin(ADDED.scope(RefCell::default(), async move {
        let (exit, answer) = operation.await?;
        Ok((exit, add_code(answer, name, given)?))
    }))
}

/// The fields of a request that cannot hold a secret.
fn given_parameters(command: &CommandSchema, request: &Map<String, Value>) -> Parameters {
    // Listing the fields builds a schema, which is slow. Read-only operations skip that: among them, only `check store` has a receipt (a
    // confirmation of a change) in its answer.
    if command.spec.effect == Effect::Reads {
        return Parameters::new();
    }

    let mut parameters = Parameters::new();
    for field in command.fields().into_iter().filter(is_name_or_switch) {
        if let Some(value) = request.get(&field.name).filter(|value| !value.is_null()) {
            parameters.insert(field.name, value.clone());
        }
    }
    parameters
}

fn is_name_or_switch(field: &Field) -> bool {
    match field.kind {
        Kind::Switch | Kind::Number | Kind::Choice(_) => true,
        Kind::Text(_) => NAME_FORMATS.iter().any(|format| field.has_format(format)),
    }
}

/// Parses only the member `receipt` (the confirmation of a change) of an operation's answer, and skips the other values, which may be a
/// long list or a message.
#[derive(Deserialize)]
struct AnswerWithReceipt {
    receipt: ReceiptWithId,
}

#[derive(Deserialize)]
struct ReceiptWithId {
    id: String,
}

/// Adds the code and the parameters to the receipt (the confirmation of a change) in an answer. An answer without a receipt is returned
/// unchanged.
fn add_code(answer: JsonAnswer, operation: &str, mut parameters: Parameters) -> Result<JsonAnswer, Problem> {
    let Ok(AnswerWithReceipt { receipt }) = serde_json::from_str(answer.get()) else {
        return Ok(answer);
    };
    if let Some(added) = ADDED.with(|added| added.borrow_mut().remove(&receipt.id)) {
        parameters.extend(added);
    }
    for value in parameters.values_mut() {
        if let Some(list) = value.as_array().filter(|list| list.len() > MAX_LISTED) {
            *value = json!({"count": list.len()});
        }
    }

    let mut whole: Value = serde_json::from_str(answer.get())?;
    // The answer may still be no object: serde also accepts a list of one item for a struct of one field.
    let Some(Value::Object(receipt)) = whole.get_mut("receipt") else {
        return Ok(answer);
    };
    // The code has the same spelling as the `operationId` in OpenAPI.
    receipt.insert("code".to_owned(), operation.replace([' ', '-'], "_").into());
    receipt.insert("parameters".to_owned(), parameters.into());
    protocol::answer(&whole)
}
