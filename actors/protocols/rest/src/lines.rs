//! Command lines over HTTP: those of the console's palette, and those that undo a change. Only operations with a route can be
//! named, and they need the same rights as on their route.

use std::sync::Arc;

use http_listener::http::{self, Request, Response, invalid};
use message::id::ReceiptId;
use operation_schema::{
    Problem, grammar,
    text::{self, Style},
    words::split,
};
use serde_json::{Value, json};
use store::{read::audit, record::audit::AuditOutcome};

use super::{
    ApiClient,
    endpoints::Endpoints,
    input::{Input, json_object},
    invocation::{Answered, Invocation},
    openapi::answer_schema,
};

/// How the answer to a command line is printed.
const STYLE: Style = Style::Terminal {
    width: 120,
    colour: false,
};

/// Handles `POST /commands`, which runs a command line.
pub(crate) async fn command(client: &ApiClient, request: &Request, body: &[u8]) -> Result<Response, Problem> {
    let body = json_object(request, body)?;
    let line = body
        .get("line")
        .and_then(Value::as_str)
        .filter(|_| body.len() == 1);
    let line = line.ok_or_else(|| invalid("line", "is required, and is the only field"))?;
    let mut invocation = parse(client.endpoints(), line)?;
    invocation.input.add_query(&[], request)?;
    let schema = answer_schema(&invocation.endpoint);
    let Answered::Json(_, answer) = invocation.run(client).await? else {
        return Err(Problem::usage("this command answers with a file; use its route"));
    };
    let answer: Value = serde_json::from_str(&answer)?;
    Ok(http::json(
        &json!({"text": text::answer(&answer, &schema, STYLE), "answer": answer}),
    ))
}

/// Handles `POST /changes/{receipt}/undo`, which runs the command that undoes a change.
pub(crate) async fn undo(client: &ApiClient, request: &Request, receipt: &str) -> Result<Response, Problem> {
    let unknown = || Problem::not_found(format!("receipt {receipt} is unknown or has expired"));
    let id: ReceiptId = receipt.parse().map_err(|_| unknown())?;
    let entry = client
        .context
        .read(move |store| audit::entry(&store.snapshot(), id));
    let entry = entry.await?.ok_or_else(unknown)?;
    if entry.outcome != AuditOutcome::Done {
        return Err(Problem::failed(format!(
            "the outcome of this change is \"{}\", so it cannot be undone",
            entry.outcome.word()
        )));
    }
    let line = entry
        .inverse
        .ok_or_else(|| Problem::failed("this change cannot be undone"))?;
    let mut invocation = parse(client.endpoints(), &line)?;
    invocation.input.add_query(&[], request)?;
    invocation
        .input
        .reason
        .get_or_insert_with(|| format!("undo of {id}"));
    invocation.respond(client).await
}

fn parse(endpoints: &Endpoints, line: &str) -> Result<Invocation, Problem> {
    let words = split(line)?;
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let words = words.strip_prefix(&["angarium"]).unwrap_or(&words);
    let named = endpoints.0.iter().filter_map(|endpoint| {
        let name: Vec<&str> = endpoint.name().split(' ').collect();
        Some((endpoint, words.strip_prefix(name.as_slice())?))
    });
    let (endpoint, rest) = named.min_by_key(|(_, rest)| rest.len()).ok_or_else(|| {
        Problem::usage("there is no such command, or it works only in the shell of the server")
    })?;
    let request = grammar::parse(endpoint.operation.command.spec, &endpoint.fields, rest)?;
    if request.node.is_some() {
        return Err(Problem::usage("--node works only in the shell of the server"));
    }
    let input = Input {
        fields: request.request,
        reason: request.reason,
        is_dry_run: request.dry_run,
        ..Input::default()
    };
    Ok(Invocation {
        endpoint: Arc::clone(endpoint),
        input,
    })
}
