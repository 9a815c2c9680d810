//! REPORT.

mod principals;
mod query;
mod sync;

use std::sync::Arc;

use calendar::{Component, vfreebusy};
use dav::{
    Malformed,
    headers::Depth,
    multistatus::{self, DavStatus},
    path,
    report::{DataForm, DavReport, ReportRequest},
    request::WantedProperties,
    xml::{CALDAV, DAV, Xml, element},
};
use groupware::{GroupwareError, TIME_ZONE};
use http_listener::http::{self, Response};
use hyper::StatusCode;

use crate::{
    access,
    call::DavCall,
    error::{DavError, Result},
    pages::{self, AnswerPage, PageEnd, PageWriter},
    properties::{self, PropertyRequest},
    resource::{DavResource, HomeKind, ResourceKind},
    restricted,
    session::DavReader,
};

pub(crate) async fn report(mut call: DavCall) -> Result<Response> {
    let body = call.required_body().await?;
    if body.is(DAV, "acl-principal-prop-set") {
        return acl_principals(call, body).await;
    }
    let ReportRequest {
        kind,
        wanted,
        data,
        limit,
    } = ReportRequest::parse(&body)?;
    drop(body);
    restricted::check_report(&call.session, &kind)?;

    let (session, resource, limit) = (&call.session, call.resource, limit.unwrap_or(usize::MAX));
    let zone = match &kind {
        DavReport::Query(_, Some(given)) => Some(given.as_str()),
        DavReport::Query(..) => stored_zone(&resource),
        _ => stored_zone(&resource).filter(|_| !data.is_whole()),
    };
    let mut requested = PropertyRequest::new(wanted, data);
    if let Some(zone) = zone.map(String::from) {
        let invalid = || DavError::forbidden(Xml::new(CALDAV, "valid-calendar-data"));
        requested.zone = Some(
            session
                .read(move |_| properties::zone(&zone).ok_or_else(invalid))
                .await?,
        );
    }
    let home = resource.collection().map(|it| HomeKind::of(it));
    let unsupported = || DavError::forbidden(element("supported-report"));
    match kind {
        // Invitations are entered into the calendar, so the inbox is always empty.
        DavReport::Query(..) if matches!(resource.kind, ResourceKind::Inbox(_)) => {
            pages::multistatus(session, |_: DavReader<'_>, page: &mut AnswerPage| {
                Ok(page.end(None))
            })
            .await
        }
        DavReport::Query(filter, _) => {
            let wanted = if filter.name == "VCARD" {
                HomeKind::Contacts
            } else {
                HomeKind::Calendars
            };
            let collection = resource.collection().filter(|_| home == Some(wanted));
            let id = collection.ok_or_else(unsupported)?.id();
            pages::multistatus(session, query::matching(requested, resource, id, filter, limit)).await
        }
        DavReport::Multiget(urls) => pages::multistatus(session, multiget(requested, resource, urls)).await,
        DavReport::Sync(token) => {
            let collection = Arc::clone(resource.synchronized().ok_or_else(unsupported)?);
            let changes = sync::changes(requested, resource, &collection, token.as_deref(), limit)?;
            pages::multistatus(session, changes).await
        }
        DavReport::FreeBusy(range) => {
            let calendar = resource
                .collection_in(HomeKind::Calendars)
                .ok_or_else(unsupported)?;
            let periods = session.user.busy_in(calendar, range).await?;
            let mut answer = Component::calendar();
            answer
                .components
                .push(vfreebusy(&periods, range, session.now().as_secs().cast_signed()));
            Ok(http::whole(
                StatusCode::OK,
                "text/calendar; charset=utf-8",
                answer.to_bytes().into(),
            ))
        }
        DavReport::Expand(names) => principals::expand(session, requested, resource, names).await,
        DavReport::PrincipalSearch { terms, any_of } => {
            principals::search(session, requested, terms, any_of, limit).await
        }
        DavReport::SearchableProperties => Ok(principals::searchable()),
        DavReport::OwnPrincipal => {
            let own = vec![session.principal_url(session.user.account)];
            pages::multistatus(session, multiget(requested, resource, own)).await
        }
    }
}

/// The properties of the principals in the resource's access control list. RFC 3744 §9.2
async fn acl_principals(call: DavCall, body: Xml) -> Result<Response> {
    restricted::require_unrestricted(&call.session.user)?;
    if call.depth(Depth::Zero)? != Depth::Zero {
        return Err(Malformed("acl-principal-prop-set needs a Depth of 0").into());
    }
    let wanted = WantedProperties::within(&body)?.unwrap_or(WantedProperties::Only(Vec::new()));
    let requested = PropertyRequest::new(wanted, DataForm::default());

    let urls = access::principals_in_acl(&call.session, &call.resource)?;
    pages::multistatus(&call.session, multiget(requested, call.resource, urls)).await
}

fn stored_zone(resource: &DavResource) -> Option<&str> {
    resource.collection()?.property(TIME_ZONE)
}

/// Writes the answer to a multiget report. Each response has the URL as the client wrote it, because clients compare URLs as text.
fn multiget(requested: PropertyRequest, parent: DavResource, urls: Vec<String>) -> impl PageWriter {
    let (mut urls, names) = (urls.into_iter(), path::segments(&parent.url).unwrap_or_default());
    move |reader: DavReader<'_>, page: &mut AnswerPage| {
        if page.is_overdue() {
            return Ok(page.truncate(&parent.url, None));
        }
        let collection = parent.synchronized().map(|it| reader.store.collection(it.id()));
        let collection = collection.transpose()?.map(Arc::new);
        let find = |url: &str| match (&collection, path::segments(url)?.split_last()) {
            (Some(collection), Some((name, before))) if before == names => {
                let item = reader.store.item(collection, name)?;
                Ok(parent.member(collection, item.ok_or(GroupwareError::NotFound)?))
            }
            _ => reader.locate(url),
        };
        for url in urls.by_ref() {
            page.add(&match find(&url) {
                Ok(found) => requested.answer(reader, &DavResource { url, ..found })?,
                Err(DavError::Status(..) | DavError::Groupware(GroupwareError::NotFound)) => {
                    multistatus::status(url, DavStatus::NotFound)
                }
                Err(DavError::Groupware(GroupwareError::Forbidden(_))) => {
                    multistatus::status(url, DavStatus::Forbidden)
                }
                Err(error) => return Err(error),
            });
            if page.is_full() {
                return Ok(PageEnd::More);
            }
        }
        Ok(page.end(None))
    }
}
