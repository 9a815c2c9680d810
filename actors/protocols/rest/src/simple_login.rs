//! The route of SimpleLogin's API by which Bitwarden asks for a masked address.

use directory::{
    accounts,
    masks::changes::{self, MaskPatch},
};
use http_listener::{
    Site,
    http::{self, Request, Response},
    login,
};
use hyper::{StatusCode, header};
use operation_schema::{Level, Problem, ProblemKind};
use runtime::admin::{Call, Output};
use serde_json::{Value, json};

use crate::Api;

const PATH: &str = "api/alias/random/new";
const MAX_BODY_BYTES: usize = 8 << 10;

/// The path has two slashes at its beginning if the user has entered the server's URL with one at its end.
pub(crate) fn handles(request: &Request) -> bool {
    request.head.uri.path().trim_start_matches('/') == PATH
}

/// Pages of any origin may ask, such as the web vault: the route takes no cookie.
pub(crate) async fn respond(api: &Api, site: &Site, request: Request) -> Response {
    let mut response = match request.head.method.as_str() {
        "OPTIONS" => http::empty(StatusCode::NO_CONTENT),
        "POST" => add(api, site, request)
            .await
            .unwrap_or_else(|error| refusal(&error)),
        _ => refusal(&Problem::new(ProblemKind::WrongMethod, "this path takes POST")),
    };
    http::set(&mut response, header::ALLOW, "OPTIONS, POST");
    http::set(&mut response, header::ACCESS_CONTROL_ALLOW_ORIGIN, "*");
    http::set(&mut response, header::ACCESS_CONTROL_ALLOW_METHODS, "POST");
    http::set(
        &mut response,
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        "authentication, content-type, *",
    );
    response
}

async fn add(api: &Api, site: &Site, mut request: Request) -> Result<Response, Problem> {
    login::ready(site).await?;
    let Some(token) = request.header("authentication") else {
        return Err(Problem::unauthorized(
            "send a token in the header field Authentication",
        ));
    };
    let bearer = header::HeaderValue::try_from(format!("Bearer {token}"))?;
    request.head.headers.insert(header::AUTHORIZATION, bearer);
    let credential = login::authenticate(site, &request)?;
    let admission = api.limits.admit(site, &credential)?;

    let mut patch = MaskPatch::default();
    patch.site = request
        .query()
        .find(|(name, _)| name == "hostname")
        .map(|(_, host)| host.to_string());
    patch.description = note(&request.read(MAX_BODY_BYTES).await?)?;

    // The body may have taken long to arrive.
    let caller = credential.current().ok_or_else(crate::invocation::revoked)?;
    let directory = site.logins.directory.snapshot();
    let address = caller.account.and_then(|(_, account)| directory.address(account));
    let is_allowed = caller.reach.level() == Level::Account && caller.scopes.allows_masks();
    let Some(address) = address.filter(|_| is_allowed) else {
        return Err(Problem::not_allowed(
            "this needs a token of an account with the scope masks:write",
        ));
    };

    let context = site.admin.of_tenant(caller.reach.tenant());
    let account = accounts::find(&context, address).await?;
    let call = Call {
        caller,
        line: "mask add".to_owned(),
        reason: None,
        is_dry_run: false,
        output: Output::channel().0,
        bodies: None,
    };
    let added = changes::add(&context, &call, &account, &patch, None, None).await?;

    let mask = added.answer.map(|mask| mask.address.to_string());
    let mut response =
        http::json(&json!({"alias": mask, "email": mask, "enabled": true, "note": patch.description}));
    *response.status_mut() = StatusCode::CREATED;
    Ok(admission.attach(response))
}

/// The note in the body, on one line. The body is optional.
fn note(body: &[u8]) -> Result<Option<String>, Problem> {
    if body.is_empty() {
        return Ok(None);
    }
    let body: Value = serde_json::from_slice(body).map_err(|error| Problem::malformed(error.to_string()))?;
    let note = body.get("note").and_then(Value::as_str);
    Ok(note.map(|note| note.replace(char::is_control, " ")))
}

/// Clients show the member `error` to the user. The details of this server's own failures stay in its log.
fn refusal(error: &Problem) -> Response {
    let mut response = http::problem(error);
    if response.status().is_client_error() {
        *response.body_mut() = http::json(&json!({"error": error.message})).into_body();
        http::set(&mut response, header::CONTENT_TYPE, http::JSON);
    }
    response
}
