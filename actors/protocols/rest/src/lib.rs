//! The REST API: the operations that have a route in the table, below [`PREFIX`].
//!
//! A request is authenticated, counted against the rate limits and turned into an `Invocation`, which checks the caller's
//! rights and runs the operation. `docs/reference/rest.md` has the rules that clients see. [`events`] has the streams of events.
//! `mcp` offers some of the operations to AI assistants, as tools.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod branding;
mod endpoints;
pub mod events;
mod idempotency;
mod input;
mod invocation;
mod lines;
mod mcp;
mod openapi;
mod paging;
mod simple_login;

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_listener::{
    Site,
    http::{self, JSON, Request, Response},
    login::{self, Credential, Entrance, authenticate, authenticate_at},
    mail_access::MailAccesses,
    request_limits::{Admission, RequestLimits},
    router::Route,
};
use hyper::{
    StatusCode,
    header::{ALLOW, CONTENT_TYPE, ETAG},
};
use operation_schema::{Problem, ProblemKind, protocol::MAX_REQUEST};
use runtime::{
    admin::{AdminContext, Sensitivity},
    keyed_semaphore::KeyedSemaphore,
};
use store::read::directory::find_tenant;

use self::{
    endpoints::{Endpoints, Resource, Target},
    events::EventStreams,
    idempotency::IdempotencyKey,
    input::Input,
    invocation::Invocation,
};

/// The beginning of all paths of the REST API.
pub const PREFIX: &str = "/api/v1/";

/// What the API keeps between requests, for all listeners.
#[derive(Default)]
pub struct Api {
    endpoints: OnceLock<Endpoints>,
    description: OnceLock<Bytes>,
    /// The request limits. They are shared with JMAP.
    pub limits: Arc<RequestLimits>,
    /// Audits the use of other people's mail. It is shared with JMAP.
    pub mail_accesses: Arc<MailAccesses>,
    /// Requests with the same `Idempotency-Key` run one after the other.
    running_keys: KeyedSemaphore<String, 1>,
    /// Changes with the same `If-Match` run one after the other.
    conditional: KeyedSemaphore<String, 1>,
    /// The reads of one assistant are recorded one after the other.
    assistant_reads: KeyedSemaphore<String, 1>,
}

/// What REST needs of the running server.
#[derive(Clone)]
pub struct RestContext {
    /// The state that the API keeps between requests.
    pub api: Arc<Api>,
    /// The actors of event streams.
    pub events: EventStreams,
}

impl Route for RestContext {
    /// Takes all paths of the API except `docs`, which is a web page.
    fn handles(&self, _: &Site, request: &Request) -> bool {
        let path = request.head.uri.path().strip_prefix(PREFIX);
        path.is_some_and(|path| path != "docs") || simple_login::handles(request) || mcp::handles(request)
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        Box::pin(route(self, site, request))
    }
}

/// Passes a request to its handler. Each handler is boxed, so that a request takes only the memory of the handler that it uses.
async fn route(rest: &RestContext, site: &Site, request: Request) -> Result<Response, Problem> {
    if simple_login::handles(&request) {
        return Ok(Box::pin(simple_login::respond(&rest.api, site, request)).await);
    }
    if mcp::handles(&request) {
        return Box::pin(mcp::respond(&rest.api, site, request)).await;
    }

    login::ready(site).await?;

    match request.head.uri.path().strip_prefix(PREFIX).unwrap_or_default() {
        "branding" if request.is_read() => Box::pin(branding::show(site, &request)).await,
        "branding/logo" if request.is_read() => Box::pin(branding::logo(site, &request)).await,
        path if path.split('/').next() == Some("session") => Box::pin(login::respond(site, request)).await,
        _ => Box::pin(respond(rest, site, request)).await,
    }
}

/// A client whose credential is valid.
struct ApiClient {
    api: Arc<Api>,
    site: Site,
    credential: Credential,
    /// The context for operations. Its store shows only the client's tenant, or the tenant in the path.
    context: AdminContext,
    admission: Admission,
}

/// Answers a request for an operation, for events or for the description of the API.
async fn respond(rest: &RestContext, site: &Site, mut request: Request) -> Result<Response, Problem> {
    let api = &rest.api;
    let endpoints = api.endpoints.get_or_init(|| Endpoints::new(site.operations));
    let path = request.head.uri.path().strip_prefix(PREFIX).unwrap_or_default();
    let is_read = request.is_read();

    if path == "openapi.json" && is_read {
        let description = api.description.get_or_init(|| openapi::describe(endpoints));
        return Ok(http::whole(StatusCode::OK, JSON, description.clone()));
    }
    if path == "events" && is_read {
        let credential = authenticate(site, &request)?;
        api.limits.admit(site, &credential)?;
        if credential.lapsed_role().is_some() {
            return login::ask_for_proof(site, &credential, invocation::lapsed_role());
        }
        return Box::pin(events::respond(&rest.events, site, request, credential)).await;
    }

    let resource = endpoints.resource(path)?;
    let method = if is_read {
        "GET"
    } else {
        request.head.method.as_str()
    };
    let Some(target) = resource.target(method) else {
        return Ok(wrong_method(&resource));
    };

    let credential = authenticate_at(Entrance::Rest, site, &request)?;
    // Refuse restricted tokens here, because an undo reads the audit log before it runs any operation.
    if matches!(target, Target::Undo(_)) {
        credential.access().require_unrestricted("an undo")?;
    }
    let admission = api.limits.admit(site, &credential)?;
    // Ask for re-authentication now: without its role, the session would be told that the tenant does not exist.
    if resource.tenant.is_some() && credential.lapsed_role().is_some() {
        return login::ask_for_proof(site, &credential, invocation::lapsed_role());
    }
    let context = context_for(site, &credential, &admission);
    let context = narrow(context, resource.tenant.clone()).await?;
    // Wait for the directory, because an operator may ask about a tenant that is not loaded yet. Only `status` needs no accounts.
    if path != "status" {
        directory::current_snapshot(&context).await?;
    }
    let client = ApiClient {
        api: Arc::clone(api),
        site: site.clone(),
        credential,
        context,
        admission,
    };

    if is_read {
        let response = client.answer(&request, &resource, target, Bytes::new()).await?;
        return Ok(client.admission.attach(unless_cached(&request, response)));
    }

    let mut limit = MAX_REQUEST;
    if target.takes_large_body() && request.length().is_none_or(|length| length > limit) {
        // Base64 in JSON is no larger than in the message; escapes in texts are.
        limit += site.config.smtp.max_message_size.as_bytes() as usize;
        let body = request.body.get_mut();
        let grace = site.config.web.timeout;
        client.admission.take_large_body(&api.limits, body, grace).await?;
    }
    let body = request.read(limit).await?;
    let key = IdempotencyKey::of(&client.credential, &request, &body)?;
    // Check re-authentication before the idempotency key: a stored answer may contain a new token, and is replayed without running
    // the operation.
    if key.is_some()
        && target.may_be_sensitive()
        && let Err(refusal) = client.credential.require_proof(Sensitivity::Sensitive, None)
    {
        return login::ask_for_proof(site, &client.credential, refusal);
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "a change is finished, and its response remembered, even if the client goes away"
    )]
    let change = tokio::spawn(async move {
        let change = Box::pin(client.change(&request, &resource, target, body));
        let response = match key {
            Some(key) => {
                key.once(&client.api, &client.context, &client.credential.caller, change)
                    .await
            }
            None => change.await,
        };
        Ok(client.admission.attach(response?))
    });
    change.await?
}

/// The context that shows only the tenant of a credential, and reads on that tenant's threads.
fn context_for(site: &Site, credential: &Credential, admission: &Admission) -> AdminContext {
    let tenant = credential.caller.reach.tenant();
    let mut context = site.admin.of_tenant(tenant);
    let threads = admission.threads().sharing_cpu_with(&context.node.reads);
    context.node.reads = threads.of_tenant(tenant);
    context
}

/// 405, with the methods that the path has.
fn wrong_method(resource: &Resource) -> Response {
    let allowed = resource.methods().join(", ");
    let problem = Problem::new(ProblemKind::WrongMethod, format!("this path takes {allowed}"));
    let mut response = http::problem(&problem);
    http::set(&mut response, ALLOW, &allowed);
    response
}

/// The context for the tenant that a path names.
async fn narrow(context: AdminContext, tenant: Option<String>) -> Result<AdminContext, Problem> {
    let Some(name) = tenant else {
        return Ok(context);
    };

    let unknown = Problem::not_found(format!("there is no tenant {name:?}"));
    let found = context.read(move |store| find_tenant(&store.snapshot(), &name));
    let Some((tenant, _)) = found.await? else {
        return Err(unknown);
    };
    Ok(context.of_tenant(Some(tenant)))
}

impl ApiClient {
    fn endpoints(&self) -> &Endpoints {
        self.api
            .endpoints
            .get_or_init(|| Endpoints::new(self.site.operations))
    }

    /// Makes a change, if the object is as `If-Match` says.
    async fn change(
        &self,
        request: &Request,
        resource: &Resource,
        target: Target,
        body: Bytes,
    ) -> Result<Response, Problem> {
        let Some(wanted) = request.head.headers.get("if-match") else {
            return self.answer(request, resource, target, body).await;
        };
        let wanted = wanted.to_str().unwrap_or_default();

        // The lock is held until the change is made, so that only one of the requests with this ETag finds it current.
        let _locked = match wanted {
            // `If-Match: *` takes no lock: it matches every state, and all tenants would wait for the same lock.
            "*" => None,
            tags => {
                let turn = self.api.conditional.of(tags.to_owned()).acquire_owned().await?;
                Some((self.context.lock(&format!("if-match {tags}")).await?, turn))
            }
        };

        let outdated = |why| Problem::new(ProblemKind::Outdated, why);
        let reader = self.endpoints().reader(resource);
        let endpoint = reader.ok_or_else(|| outdated("there is nothing with an ETag at this path"))?;
        let input = Input::of_path(&endpoint, resource)?;
        let current = match (Invocation { endpoint, input }).respond(self).await {
            Ok(current) => current,
            Err(problem) => return login::ask_for_proof(&self.site, &self.credential, problem),
        };
        if !has_tag(&current, wanted) {
            return Err(outdated("it has changed since it was read; read it again"));
        }

        self.answer(request, resource, target, body).await
    }

    async fn answer(
        &self,
        request: &Request,
        resource: &Resource,
        target: Target,
        body: Bytes,
    ) -> Result<Response, Problem> {
        let answered = match target {
            Target::Operation(endpoint) => {
                let mut input = Input::of_path(&endpoint, resource)?;
                input.add_query(&endpoint.fields, request)?;
                input.add_body(&endpoint, request, body)?;
                Invocation { endpoint, input }.respond(self).await
            }
            Target::Command => lines::command(self, request, &body).await,
            Target::Undo(receipt) => lines::undo(self, request, &receipt).await,
        };
        answered.or_else(|problem| login::ask_for_proof(&self.site, &self.credential, problem))
    }
}

/// 304 instead of a response that the client has already.
fn unless_cached(request: &Request, mut response: Response) -> Response {
    let cached = request.header("if-none-match");
    if cached.is_some_and(|tags| has_tag(&response, tags)) {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        *response.body_mut() = Default::default();
        response.headers_mut().remove(CONTENT_TYPE);
    }
    response
}

/// Whether the ETag of a response is in a list. Proxies that compress make our tags weak.
fn has_tag(response: &Response, list: &str) -> bool {
    let Some(own) = response.headers().get(ETAG) else {
        return false;
    };

    let mut tags = list.split(',').map(|tag| tag.trim().trim_start_matches("W/"));
    tags.any(|tag| tag == "*" || own == tag)
}
