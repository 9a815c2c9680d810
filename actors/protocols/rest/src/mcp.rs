//! The endpoint for AI assistants: the Model Context Protocol at `/mcp`. `docs/reference/mcp.md` has what clients see.
//!
//! This module decides who may ask. `protocol` speaks MCP, and `tools` has the tools, which run operations through `assistant`.
//! `answer` marks what senders have written, and `reads` records what an assistant is given before it gets it.
//! No state is kept between requests, so any node can answer any of them.

mod answer;
mod assistant;
mod protocol;
mod reads;
mod tools;

use std::sync::Arc;

use config::Config;
use http_listener::{
    Site,
    http::{self, Request, Response},
    login::{self, Entrance, authenticate_at},
};
use hyper::{
    Method,
    header::{ALLOW, ORIGIN},
};
use operation_schema::{Problem, ProblemKind, protocol::MAX_REQUEST};
use store::record::organisation::SelfService;

use self::assistant::Assistant;
use crate::{Api, ApiClient, context_for};

pub(crate) fn handles(request: &Request) -> bool {
    matches!(request.head.uri.path(), "/mcp" | "/mcp/")
}

pub(crate) async fn respond(api: &Arc<Api>, site: &Site, mut request: Request) -> Result<Response, Problem> {
    if !site.config.web.mcp {
        return Err(Problem::not_found(
            "this server takes no AI assistants; its operator can allow them with the setting web.mcp",
        ));
    }
    check_origin(&site.config, &request)?;

    // A client whose POST has failed tries GET. If its token is wrong, both must be refused for that reason.
    login::ready(site).await?;
    let credential = authenticate_at(Entrance::Mcp, site, &request)?;
    if request.head.method != Method::POST {
        let mut response = http::problem(&Problem::new(ProblemKind::WrongMethod, "this path takes POST"));
        http::set(&mut response, ALLOW, "POST");
        return Ok(response);
    }

    let admission = api.limits.admit(site, &credential)?;
    let client = ApiClient {
        api: Arc::clone(api),
        site: site.clone(),
        context: context_for(site, &credential, &admission),
        credential,
        admission: admission.clone(),
    };

    let directory = directory::current_snapshot(&client.context).await?;
    let assistant = Assistant::new(client, &directory, app_origin(&site.config, &request))?;
    directory.require_allowed(assistant.tenant, SelfService::Assistants)?;
    drop(directory);

    let body = request.read(MAX_REQUEST).await?;
    let response = protocol::respond(&assistant, request.head, body).await?;
    Ok(admission.attach(response))
}

/// Refuses a request that a page of another site has made. The name in Host is not enough: a foreign name can be made to point
/// to this server (DNS rebinding).
fn check_origin(config: &Config, request: &Request) -> Result<(), Problem> {
    let Some(given) = request.head.headers.get(ORIGIN) else {
        return Ok(());
    };

    let host = request.host();
    let is_own_name = config.server.hostname.as_str().eq_ignore_ascii_case(&host)
        || config
            .web
            .url
            .as_ref()
            .is_some_and(|url| url.host.eq_ignore_ascii_case(&host))
        || matches!(host.as_str(), "localhost" | "127.0.0.1");
    if is_own_name
        && given
            .as_bytes()
            .eq_ignore_ascii_case(login::origin(request).as_bytes())
    {
        return Ok(());
    }
    Err(Problem::not_allowed(
        "the pages of other sites cannot use this endpoint",
    ))
}

/// Where the user's browser finds the app.
fn app_origin(config: &Config, request: &Request) -> String {
    match &config.web.url {
        Some(url) if url.port == 443 => format!("https://{}", url.host),
        Some(url) => format!("https://{}:{}", url.host, url.port),
        None => login::origin(request),
    }
}
