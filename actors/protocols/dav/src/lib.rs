//! WebDAV, CalDAV and CardDAV on the web listener, over the crate `groupware`, which checks rights and data.
//!
//! [`DavContext`] logs the user in, finds the `resource` of the URL, checks the `conditions` and passes the request to its method.
//! `properties` has the table of live properties, and `pages` sends long answers in pieces. [`PushSender`] is the only actor.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod access;
mod call;
mod collections;
mod conditions;
mod error;
mod get;
mod items;
mod locks;
mod login;
mod outbox;
mod pages;
mod properties;
mod propfind;
mod public_file;
mod push;
mod report;
mod resource;
mod restricted;
mod session;

use futures_util::{FutureExt as _, future::BoxFuture};
use groupware::Groupware;
use http_listener::{
    Site,
    http::{self, Request, Response},
    router::Route,
};
use hyper::{
    StatusCode,
    header::{ALLOW, LOCATION},
};
use operation_schema::Problem;

pub use self::push::PushSender;
use self::{
    call::DavCall,
    error::{DavError, Result},
    resource::{DavResource, HomeKind, ResourceKind},
    session::DavSession,
};

const WELL_KNOWN: [&str; 2] = ["/.well-known/caldav", "/.well-known/carddav"];

/// Whether a request is one of DAV.
#[must_use]
pub fn handles(request: &Request) -> bool {
    let path = request.head.uri.path();
    matches!(path.split('/').nth(1), Some("dav" | "principals"))
        || WELL_KNOWN.contains(&path.trim_end_matches('/'))
        || (path == "/" && matches!(request.head.method.as_str(), "PROPFIND" | "OPTIONS" | "REPORT"))
}

/// What DAV needs of the running server.
#[derive(Clone)]
pub struct DavContext {
    /// Collections and their items.
    pub groupware: Groupware,
}

impl Route for DavContext {
    fn handles(&self, site: &Site, request: &Request) -> bool {
        site.config.groupware.dav && handles(request)
    }

    fn respond<'a>(&'a self, site: &'a Site, request: Request) -> BoxFuture<'a, Result<Response, Problem>> {
        telemetry::DAV_REQUESTS.count(1);
        let is_card = request.head.uri.path().starts_with("/dav/contacts/");

        let answer = route(&self.groupware, site, request);
        Box::pin(answer.map(move |answer| answer.or_else(|error| error.response(is_card))))
    }
}

/// Answers a request with the [`DavContext`] of the running server.
///
/// # Errors
/// Fails with the reason for refusing the request, unless WebDAV defines its own response for that reason.
pub async fn respond(site: &Site, request: Request) -> Result<Response, Problem> {
    site.admin.service::<DavContext>()?.respond(site, request).await
}

async fn route(groupware: &Groupware, site: &Site, request: Request) -> Result<Response> {
    let path = request.head.uri.path();
    // The well-known URLs redirect to the DAV root. RFC 6764 §5
    if WELL_KNOWN.contains(&path.trim_end_matches('/')) {
        let mut response = http::empty(StatusCode::MOVED_PERMANENTLY);
        http::set(&mut response, LOCATION, "/dav/");
        return Ok(response);
    }

    if let Some(link) = path.strip_prefix("/dav/public/").filter(|_| request.is_read()) {
        http_listener::login::ready(site).await?;
        // Wait for the directory to load: a subscriber would take a 404 to mean that the link is gone for good.
        groupware
            .directory
            .wait_for(None, directory::LOADING_LIMIT)
            .await?;
        if let Some(link) = link.strip_prefix("files/") {
            return public_file::get(groupware, &request, link).await;
        }
        let (guest, calendar) = groupware.by_link(link.trim_end_matches(".ics")).await?;
        return get::calendar(&DavSession::new(site, guest), &request, &calendar, true).await;
    }
    let credential = match login::credential(site, &request).await {
        Ok(credential) => credential,
        Err(refusal) => return Ok(refusal),
    };
    let account = credential.account.ok_or_else(DavError::not_found)?;
    let access = groupware.directory.snapshot().access_of(&credential);
    let user = groupware
        .user(account)?
        .with_access(access)
        .with_credential(credential, login::PURPOSE);
    restricted::check_login(&user)?;

    if let Some(registration) = path
        .strip_prefix(push::REGISTRATIONS)
        .filter(|_| request.head.method == "DELETE")
    {
        restricted::require_unrestricted(&user)?;
        return Box::pin(push::unsubscribe(&user, registration)).await;
    }
    let call = DavCall::new(DavSession::new(site, user), request).await?;
    let (methods, classes) = abilities(&call.resource);
    let mut response = match dispatch(call).await {
        Err(DavError::WrongMethod) => DavError::WrongMethod.response(false)?,
        other => other?,
    };
    // Apple's clients also read the compliance classes (the header `DAV`) from the answers to PROPFIND.
    http::set(&mut response, ALLOW, methods);
    http::set(&mut response, "dav", classes);
    Ok(response)
}

async fn dispatch(call: DavCall) -> Result<Response> {
    restricted::check_method(&call)?;

    let method = call.request.head.method.clone();
    match method.as_str() {
        "OPTIONS" => Ok(http::empty(StatusCode::OK)),
        "PUT" => Box::pin(items::put(call)).await,
        "MKCOL" | "MKCALENDAR" => Box::pin(collections::create(call)).await,
        "LOCK" => Box::pin(locks::lock(call)).await,
        _ if !call.resource.exists() => Err(DavError::not_found()),
        "GET" | "HEAD" => get::get(call).await,
        "PROPFIND" => propfind::propfind(call).await,
        "REPORT" => report::report(call).await,
        "PROPPATCH" => Box::pin(collections::proppatch(call)).await,
        "DELETE" => Box::pin(items::delete(call)).await,
        "COPY" | "MOVE" => Box::pin(items::transfer(call)).await,
        "UNLOCK" => Box::pin(locks::unlock(call)).await,
        "ACL" => Box::pin(access::set_acl(call)).await,
        "POST" if call.resource.synchronized().is_some() => Box::pin(push::subscribe(call)).await,
        "POST" => Box::pin(outbox::post(call)).await,
        _ => Err(DavError::WrongMethod),
    }
}

/// The values of `Allow` and `DAV`. Clients ask a collection for the methods of its members, too. Only files can be locked.
fn abilities(resource: &DavResource) -> (&'static str, &'static str) {
    const CLASSES: &str = "1, 3, access-control, extended-mkcol, calendar-access, calendar-auto-schedule, calendar-proxy, \
                           calendarserver-principal-property-search, addressbook, webdav-push";
    if resource.files().is_some() || matches!(resource.kind, ResourceKind::Homes(HomeKind::Files)) {
        let methods = "OPTIONS, GET, HEAD, PROPFIND, PROPPATCH, REPORT, PUT, DELETE, COPY, MOVE, MKCOL, ACL, LOCK, UNLOCK";
        return (methods, "1, 2, 3, access-control, extended-mkcol");
    }
    let methods = match resource.kind {
        ResourceKind::Outbox(_) => "OPTIONS, GET, HEAD, PROPFIND, PROPPATCH, REPORT, POST",
        ResourceKind::Home(..) | ResourceKind::NoCollection(..) => {
            "OPTIONS, GET, HEAD, PROPFIND, PROPPATCH, REPORT, MKCOL, MKCALENDAR"
        }
        _ if resource.collection().is_some() => {
            "OPTIONS, GET, HEAD, PROPFIND, PROPPATCH, REPORT, PUT, DELETE, COPY, MOVE, ACL, POST"
        }
        _ => "OPTIONS, GET, HEAD, PROPFIND, PROPPATCH, REPORT",
    };
    (methods, CLASSES)
}
