//! SCIM 2.0 (RFC 7643, RFC 7644): identity providers add, change and remove users and groups below [`PREFIX`].
//!
//! A client sees only what it has added itself. A PATCH is applied to the JSON of the resource by `patch`, and the result is taken
//! like a PUT. `resources` converts between JSON and entries, and `changes` writes them.

mod changes;
mod discovery;
mod filter;
mod patch;
mod resources;
mod search;

use std::sync::Arc;

use directory::DirectorySnapshot;
use futures_util::future::BoxFuture;
use http_listener::{
    Site,
    http::{self, Request, Response},
    login,
    request_limits::RequestLimits,
    router::Route,
};
use hyper::StatusCode;
use message::{AccountId, TenantId};
use operation_schema::{Level, Problem, Scope};
use runtime::admin::{AdminContext, Call, DEFAULT_TENANT, Output};
use serde_json::{Value, json};

use self::{filter::Filter, resources::Kind};

/// The prefix of all SCIM paths.
pub const PREFIX: &str = "/scim/v2/";

const MEDIA_TYPE: &str = "application/scim+json";
/// The largest request body, in bytes: enough for a group with about 10,000 members.
const MAX_BODY: usize = 1 << 20;
/// The most resources in one answer.
const MAX_RESULTS: usize = 200;

/// The route of SCIM.
#[derive(Clone)]
pub struct ScimContext {
    /// The limits on requests, which are shared with the REST API.
    pub limits: Arc<RequestLimits>,
}

/// A refusal, with its `scimType` if it has one. RFC 7644 §3.12
struct ScimError(Problem, Option<&'static str>);

impl From<Problem> for ScimError {
    fn from(problem: Problem) -> Self {
        Self(problem, None)
    }
}

impl ScimError {
    fn invalid(kind: &'static str, why: impl Into<String>) -> Self {
        Self(Problem::usage(why), Some(kind))
    }

    fn into_response(self) -> Response {
        let Self(problem, kind) = self;
        let (mut head, _) = http::problem(&problem).into_parts();
        head.status = match kind {
            Some("uniqueness") => StatusCode::CONFLICT,
            Some(_) => StatusCode::BAD_REQUEST,
            None => head.status,
        };

        let mut error = json!({
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"],
            "status": head.status.as_str(),
            "detail": problem.message,
        });
        if let (Some(kind), Some(fields)) = (kind, error.as_object_mut()) {
            fields.insert("scimType".to_owned(), kind.into());
        }
        let mut response = answer(head.status, &error);
        for name in ["www-authenticate", "retry-after"] {
            if let Some(value) = head.headers.remove(name) {
                response.headers_mut().insert(name, value);
            }
        }
        response
    }
}

fn answer(status: StatusCode, body: &Value) -> Response {
    http::whole(status, MEDIA_TYPE, body.to_string().into())
}

impl Route for ScimContext {
    fn handles(&self, _: &Site, request: &Request) -> bool {
        request.head.uri.path().starts_with(PREFIX)
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        Box::pin(async move {
            Ok(self
                .route(site, request)
                .await
                .unwrap_or_else(ScimError::into_response))
        })
    }
}

/// A client whose token is valid.
struct Client {
    /// The context, limited to the client's tenant.
    context: AdminContext,
    tenant: TenantId,
    call: Call,
    /// The base URL of the SCIM endpoints, for the locations of resources.
    base: String,
    is_okta: bool,
}

impl ScimContext {
    async fn route(&self, site: &Site, mut request: Request) -> Result<Response, ScimError> {
        login::ready(site).await?;
        let credential = login::authenticate(site, &request)?;
        let admission = self.limits.admit(site, &credential)?;
        let body = request.read(MAX_BODY).await?;

        // Check the credential again, because it may have been revoked while the body was arriving.
        let caller = credential
            .current()
            .ok_or_else(|| Problem::unauthorized("the token is no longer valid"))?;
        let has_scopes = [Scope::AccountsRead, Scope::AccountsWrite, Scope::PasswordsWrite]
            .iter()
            .all(|it| caller.scopes.has(*it));
        if credential.is_session() || caller.reach.level() < Level::Tenant || !has_scopes {
            let why = "SCIM needs a token for a whole tenant with the scopes accounts:read, accounts:write and passwords:write";
            return Err(Problem::not_allowed(why).into());
        }

        let tenant = caller.reach.tenant().unwrap_or(DEFAULT_TENANT);
        let call = Call {
            caller,
            line: format!("{} {:.200}", request.head.method, request.head.uri.path()),
            reason: None,
            is_dry_run: false,
            output: Output::channel().0,
            bodies: None,
        };
        let base = format!("{}{PREFIX}", login::origin(&request));
        let client = Client {
            context: site.admin.of_tenant(Some(tenant)),
            tenant,
            call,
            base,
            is_okta: request
                .header("user-agent")
                .is_some_and(|name| name.starts_with("Okta")),
        };
        Ok(admission.attach(client.respond(&request, &body).await?))
    }
}

impl Client {
    async fn respond(&self, request: &Request, body: &[u8]) -> Result<Response, ScimError> {
        let path = request
            .head
            .uri
            .path()
            .strip_prefix(PREFIX)
            .unwrap_or_default()
            .trim_end_matches('/');
        let (collection, id) = path
            .split_once('/')
            .map_or((path, None), |(collection, id)| (collection, Some(id)));
        let unknown = || Problem::not_found("there is nothing for this method at this path");
        let Some(kind) = Kind::of_collection(collection) else {
            let found = discovery::document(&self.base, collection, id).filter(|_| request.is_read());
            return Ok(answer(StatusCode::OK, &found.ok_or_else(unknown)?));
        };

        // Changes wait for each other, so that a PATCH is applied to what is current.
        let _lock = if request.is_read() {
            None
        } else {
            Some(self.context.lock(&format!("scim {}", self.tenant)).await?)
        };
        let mut snapshot = directory::current_snapshot(&self.context).await?;
        let own = id.map(|id| self.find(&snapshot, kind, id)).transpose()?;
        let sent = || {
            serde_json::from_slice::<Value>(body)
                .map_err(|why| ScimError::invalid("invalidSyntax", format!("the body is not JSON: {why}")))
        };

        // A deactivation is applied even if the rest of the request fails, although a PATCH should be all or nothing.
        if let (Kind::User, Some(id)) = (kind, own) {
            let is_active = match request.head.method.as_str() {
                "PUT" => resources::boolean(&sent()?, "active"),
                "PATCH" => patch::active(&sent()?),
                _ => None,
            };
            if is_active == Some(false) {
                self.suspend(id).await?;
                snapshot = directory::current_snapshot(&self.context).await?;
            }
        }

        let (status, id) = match (request.head.method.as_str(), own) {
            (_, None) if request.is_read() => return self.list(request, snapshot, kind).await,
            (_, Some(id)) if request.is_read() => (StatusCode::OK, id),
            ("POST", None) => (
                StatusCode::CREATED,
                self.put(&snapshot, kind, None, &sent()?).await?,
            ),
            ("PUT", Some(id)) => (
                StatusCode::OK,
                self.put(&snapshot, kind, own, &sent()?).await.map(|_| id)?,
            ),
            ("PATCH", Some(id)) => {
                let patched = patch::apply(resources::json(&snapshot, &self.base, id, true), &sent()?)?;
                (
                    StatusCode::OK,
                    self.put(&snapshot, kind, own, &patched).await.map(|_| id)?,
                )
            }
            ("DELETE", Some(id)) => {
                self.delete(&snapshot, id).await?;
                return Ok(http::empty(StatusCode::NO_CONTENT));
            }
            _ => return Err(unknown().into()),
        };

        let snapshot = directory::current_snapshot(&self.context).await?;
        let mut response = answer(
            status,
            &resources::json(&snapshot, &self.base, id, wants_members(request)),
        );
        http::set(
            &mut response,
            "location",
            &format!("{}{collection}/{id}", self.base),
        );
        Ok(response)
    }

    fn find(&self, snapshot: &DirectorySnapshot, kind: Kind, id: &str) -> Result<AccountId, Problem> {
        let own = id
            .parse()
            .ok()
            .filter(|id| snapshot.tenant(*id) == Some(self.tenant) && Kind::of(snapshot, *id) == Some(kind));
        own.ok_or_else(|| Problem::not_found("there is no such resource"))
    }

    /// Lists the users or groups that match a filter, one page at a time. RFC 7644 §3.4.2
    async fn list(
        &self,
        request: &Request,
        snapshot: Arc<DirectorySnapshot>,
        kind: Kind,
    ) -> Result<Response, ScimError> {
        let filter = parameter(request, "filter")
            .map(|text| Filter::parse(&text))
            .transpose()?;
        let number =
            |name| Some(usize::try_from(parameter(request, name)?.parse::<i64>().ok()?).unwrap_or(0));
        let start = number("startIndex").unwrap_or(1).max(1);
        let count = number("count").unwrap_or(MAX_RESULTS).min(MAX_RESULTS);
        let (tenant, base, with_members) = (self.tenant, self.base.clone(), wants_members(request));

        let read = self.context.read(move |_| {
            let page = search::page(&snapshot, tenant, kind, filter.as_ref(), start - 1, count);
            let shown = page
                .ids
                .iter()
                .map(|id| resources::json(&snapshot, &base, *id, with_members));
            Ok::<_, Problem>(list_response(shown.collect(), page.total, start))
        });
        Ok(answer(StatusCode::OK, &read.await?))
    }
}

fn list_response(resources: Vec<Value>, total: usize, start: usize) -> Value {
    json!({
        "schemas": ["urn:ietf:params:scim:api:messages:2.0:ListResponse"],
        "totalResults": total,
        "startIndex": start,
        "itemsPerPage": resources.len(),
        "Resources": resources,
    })
}

fn parameter(request: &Request, wanted: &str) -> Option<String> {
    request
        .query()
        .find(|(name, _)| name.eq_ignore_ascii_case(wanted))
        .map(|(_, value)| value.into_owned())
}

fn wants_members(request: &Request) -> bool {
    let excluded = parameter(request, "excludedAttributes").unwrap_or_default();
    !excluded
        .split(',')
        .any(|name| name.trim().eq_ignore_ascii_case("members"))
}
