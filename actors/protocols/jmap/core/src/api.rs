//! Runs the method calls of a request, one after the other. RFC 8620 §3

use std::{collections::VecDeque, sync::Arc, time::Instant};

use bytes::Bytes;
use http_listener::{
    http::{self, JSON, Request, Response},
    request_limits::Admission,
};
use hyper::{
    StatusCode,
    header::{CONTENT_ENCODING, RETRY_AFTER},
};
use jmap::{
    JmapError, JmapRequest, JmapResponse, JsonObject, MAX_SIZE_REQUEST, MethodArguments, RequestError,
};
use operation_schema::ProblemKind;
use serde_json::Value;
use supervision::boxed;
use telemetry::{JMAP_CALLS_FAILED, JMAP_CALLS_TIME};
use tokio::sync::OwnedSemaphorePermit;

use crate::{
    call::{Capability, JmapCall, JmapMethod, RequestContext, account_id},
    condition,
    error::{Result, explain_call},
    repetition,
    session::{VAPID, WEBSOCKET},
};

/// The size in bytes above which a request is parsed on the thread pool, and a response is compressed.
const SMALL_BODY: usize = 8 << 10;
/// The size in bytes above which a request or response counts as large. Only a few large ones are in memory at once.
pub(crate) const LARGE_BODY: usize = 1 << 20;

/// Who has asked for a method call.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CallOrigin {
    Client,
    /// Another call implies this call, so its capability need not be in `using`.
    Implicit,
}

/// Answers a POST.
pub(crate) async fn respond(
    call: &JmapCall,
    mut request: Request,
    admission: &Admission,
) -> Result<Response> {
    let Ok(permit) = call.service().requests.of(call.user).try_acquire_owned() else {
        return Ok(too_many("maxConcurrentRequests"));
    };
    admission.keep(permit);

    if let Err(why) = request.require_type(JSON) {
        return Ok(refuse(
            StatusCode::BAD_REQUEST,
            &RequestError::NotJson(why.message),
        ));
    }

    let mut turn = None;
    if request.length().is_none_or(|length| length > LARGE_BODY) {
        // Take one of the user's permits for running requests first, so that the tenant's permit for a large body is not held while the
        // user's other responses are read slowly.
        turn = Some(take_turn(call).await?);
        let limits = &call.context().limits;
        let grace = call.config().web.timeout;
        admission
            .take_large_body(limits, request.body.get_mut(), grace)
            .await?;
    }

    let parsed = match request.read(MAX_SIZE_REQUEST).await {
        Err(why) if matches!(why.kind, ProblemKind::TooLarge) => Err(RequestError::Limit("maxSizeRequest")),
        body => parse(call, body?, JmapRequest::parse).await?,
    };
    let parsed = match parsed.and_then(|parsed| check_capabilities(call, parsed)) {
        Ok(parsed) => parsed,
        Err(why) => return Ok(refuse(StatusCode::BAD_REQUEST, &why)),
    };

    let text = run(call, parsed, JsonObject::new(), admission, turn).await?;

    let codings = request.header("accept-encoding").unwrap_or_default();
    let accepts_deflate = codings.split(',').any(|coding| coding.trim() == "deflate");
    if text.len() <= SMALL_BODY || !accepts_deflate {
        return Ok(http::whole(StatusCode::OK, JSON, text.into()));
    }

    let compressed =
        call.read(move |_, _| Ok(miniz_oxide::deflate::compress_to_vec_zlib(text.as_bytes(), 1)));
    let mut response = http::whole(StatusCode::OK, JSON, compressed.await?.into());
    http::set(&mut response, CONTENT_ENCODING, "deflate");
    Ok(response)
}

/// The response for an error of a whole request.
pub(crate) fn refuse(status: StatusCode, why: &RequestError) -> Response {
    let details = why.to_json(status.as_u16()).to_string();
    http::whole(status, "application/problem+json", details.into())
}

/// The response when a user has too much in progress.
pub(crate) fn too_many(limit: &'static str) -> Response {
    let mut response = refuse(StatusCode::TOO_MANY_REQUESTS, &RequestError::Limit(limit));
    http::set(&mut response, RETRY_AFTER, "1");
    response
}

/// Parses a small text at once, and a larger one on the thread pool.
pub(crate) async fn parse<T: Send + 'static>(
    call: &JmapCall,
    text: Bytes,
    parse: fn(&[u8]) -> T,
) -> Result<T> {
    if text.len() <= SMALL_BODY {
        return Ok(parse(&text));
    }
    call.read(move |_, _| Ok(parse(&text))).await
}

/// Refuses a request that uses a capability which the server does not know.
pub(crate) fn check_capabilities(call: &JmapCall, request: JmapRequest) -> Result<JmapRequest, RequestError> {
    let uris = call.capabilities().map(|capability| capability.uri);
    let known: Vec<_> = uris.chain([WEBSOCKET, VAPID]).collect();
    match request.using.iter().find(|uri| !known.contains(&uri.as_str())) {
        Some(unknown) => Err(RequestError::UnknownCapability(unknown.clone())),
        None => Ok(request),
    }
}

/// Waits until the user may run another request.
async fn take_turn(call: &JmapCall) -> Result<OwnedSemaphorePermit> {
    Ok(call.service().running.of(call.user).acquire_owned().await?)
}

/// Runs a request. Returns the text of its response, which begins with the members of `head`.
pub(crate) async fn run(
    call: &JmapCall,
    request: JmapRequest,
    mut head: JsonObject,
    admission: &Admission,
    turn: Option<OwnedSemaphorePermit>,
) -> Result<String> {
    let turn = match turn {
        Some(turn) => turn,
        None => take_turn(call).await?,
    };
    // Check the login again, because the body may have taken long to arrive.
    call.check_login()?;

    let (mut request, digest) = repetition::identify(call, request).await?;
    let mut response = JmapResponse::new(&request);
    let call = JmapCall {
        request: Arc::new(RequestContext {
            using: std::mem::take(&mut request.using),
            created: response.created.clone(),
            digest,
            ..RequestContext::default()
        }),
        ..call.clone()
    };
    let has_changes = request
        .method_calls
        .iter()
        .any(|(name, _, _)| find_method(&call, name).is_some_and(|(_, method)| method.is_change));

    let admission = admission.clone();
    let calls = async move {
        for (name, arguments, id) in request.method_calls {
            run_call(&call, &name, arguments, &id, &mut response).await;
            *call.request.position.lock() += 1;
        }

        let text = call.read(move |call, store| {
            head.extend(response.finish(&call.session_state(store)?));
            Ok(serde_json::to_string(&head)?)
        });
        let text = text.await?;

        // A response that reports changes is never refused for its size.
        if !has_changes {
            admission.take_answer(text.len())?;
        }
        // A large response keeps the user's permit for a running request until the response is sent.
        if text.len() > LARGE_BODY {
            admission.keep(turn);
        }
        Ok(text)
    };

    if has_changes {
        #[expect(
            clippy::disallowed_methods,
            reason = "changes run to completion even if the client disconnects"
        )]
        let task = tokio::spawn(boxed(calls));
        task.await?
    } else {
        calls.await
    }
}

/// Runs a call of the client, and then the calls that it implies.
async fn run_call(call: &JmapCall, name: &str, arguments: JsonObject, id: &str, response: &mut JmapResponse) {
    let arguments = response.arguments(arguments);
    let mut implicit =
        VecDeque::from(run_method(call, name, arguments, CallOrigin::Client, id, response).await);

    while let Some((name, mut arguments)) = implicit.pop_front() {
        let members = arguments.as_object_mut().map(std::mem::take).unwrap_or_default();
        let arguments = Ok(MethodArguments::new(members, call.created_ids()));
        implicit.extend(run_method(call, name, arguments, CallOrigin::Implicit, id, response).await);
    }
}

/// Runs one method and adds its result to the response. Returns the calls that it implies; none if it has failed.
async fn run_method(
    call: &JmapCall,
    name: &str,
    arguments: jmap::Result<MethodArguments>,
    origin: CallOrigin,
    id: &str,
    response: &mut JmapResponse,
) -> Vec<(&'static str, Value)> {
    let began = Instant::now();
    let result = invoke(call, name, arguments, origin).await;
    JMAP_CALLS_TIME.took(began.elapsed());
    JMAP_CALLS_FAILED.count(result.is_err().into());

    let mut implicit = call.take_implicit_calls();
    if result.is_err() {
        implicit.clear();
    }
    response.push(name, result.map_err(explain_call), id);
    implicit
}

fn find_method(call: &JmapCall, name: &str) -> Option<(&'static Capability, &'static JmapMethod)> {
    call.client.capabilities.iter().find_map(|&capability| {
        let method = capability.methods.iter().find(|method| method.name == name)?;
        Some((capability, method))
    })
}

/// Finds a method, checks that the user may call it for the account, and runs it.
async fn invoke(
    call: &JmapCall,
    name: &str,
    arguments: jmap::Result<MethodArguments>,
    origin: CallOrigin,
) -> Result<Value> {
    let (capability, method) = find_method(call, name)
        .filter(|(capability, _)| origin == CallOrigin::Implicit || call.uses(capability.uri))
        // A capability that is not in the user's session object is not offered.
        .filter(|(capability, _)| !(capability.session)(call).is_null())
        .ok_or(JmapError::new("unknownMethod"))?;
    if !method.is_open_to(call.access()) {
        call.access().require_unrestricted(name)?;
    }
    if !(method.is_for_masks && call.caller().scopes.allows_masks()) {
        call.require(method.scope)?;
    }

    let mut arguments = arguments?;
    call.require_proof((method.sensitivity)(&arguments))?;
    let call = if method.has_account {
        let id = arguments.require::<String>("accountId")?;
        of_account(call, capability, &id).await?
    } else {
        call.clone()
    };
    call.audit(name, method.scope).await?;

    // The changes of an account run one after the other.
    let account = call.account;
    let changes = call.service().changes.of(account);
    let _turn = if method.is_change {
        Some(changes.acquire().await?)
    } else {
        None
    };

    let mut result = condition::run(method, call, arguments).await?;
    if method.has_account
        && let Some(members) = result.as_object_mut()
    {
        members.shift_insert(0, "accountId".to_owned(), account_id(account).into());
    }
    Ok(result)
}

/// The call for the account that `accountId` names: the user's own, or one that shares data of this capability.
async fn of_account(call: &JmapCall, capability: &'static Capability, id: &str) -> Result<JmapCall> {
    let call = call
        .of_account(id)
        .await?
        .ok_or(JmapError::new("accountNotFound"))?;

    if call.is_own() || (capability.is_shared && call.read(capability.account).await?.is_some()) {
        return Ok(call);
    }
    Err(JmapError::new("accountNotSupportedByMethod").into())
}
