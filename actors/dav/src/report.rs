//! REPORT.

mod principals;
mod query;
mod sync;

use std::sync::Arc;

use calendar::{Component, vfreebusy};
use dav::{
    multistatus::{self, Outcome},
    path,
    report::{ReportKind, ReportRequest},
    xml::{CALDAV, Element, element},
};
use groupware::{GroupwareError, TIME_ZONE};
use hyper::StatusCode;
use web::http::{self, Response};

use crate::{
    call::DavCall,
    error::{DavError, Result},
    pages::{self, AnswerPage, Filler, Paging},
    properties::{self, Question},
    resource::{DavResource, HomeKind, ResourceKind},
    session::DavReader,
};

pub(crate) async fn report(mut call: DavCall) -> Result<Response> {
    let body = call.required_body().await?;
    let ReportRequest {
        kind,
        wanted,
        data,
        limit,
    } = ReportRequest::parse(&body)?;
    drop(body);
    let (session, resource, limit) = (&call.session, call.resource, limit.unwrap_or(usize::MAX));
    let needs_zone = !data.is_whole() || matches!(kind, ReportKind::Query(..));
    let mut question = Question::new(wanted, data);
    let stored_zone = resource.collection().and_then(|it| it.property(TIME_ZONE));
    question.zone = stored_zone.filter(|_| needs_zone).and_then(properties::zone);
    let home = resource.collection().map(|it| HomeKind::of(it));
    let unsupported = || DavError::forbidden(element("supported-report"));
    match kind {
        // Invitations are entered into the calendar, so the inbox is always empty.
        ReportKind::Query(..) if matches!(resource.kind, ResourceKind::Inbox(_)) => {
            pages::multistatus(session, |_: DavReader<'_>, page: &mut AnswerPage| {
                Ok(page.end(None))
            })
            .await
        }
        ReportKind::Query(filter, zone) => {
            let wanted = if filter.name == "VCARD" {
                HomeKind::Contacts
            } else {
                HomeKind::Calendars
            };
            let collection = resource.collection().filter(|_| home == Some(wanted));
            let id = collection.ok_or_else(unsupported)?.id();
            if let Some(zone) = zone {
                let invalid = || DavError::forbidden(Element::new(CALDAV, "valid-calendar-data"));
                question.zone = Some(
                    session
                        .read(move |_| properties::zone(&zone).ok_or_else(invalid))
                        .await?,
                );
            }
            pages::multistatus(session, query::matching(question, resource, id, filter, limit)).await
        }
        ReportKind::Multiget(urls) => pages::multistatus(session, multiget(question, resource, urls)).await,
        ReportKind::Sync(token) => {
            let collection = Arc::clone(resource.synchronized().ok_or_else(unsupported)?);
            let changes = sync::changes(question, resource, &collection, token.as_deref(), limit)?;
            pages::multistatus(session, changes).await
        }
        ReportKind::FreeBusy(range) => {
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
        ReportKind::Expand(names) => principals::expand(session, question, resource, names).await,
        ReportKind::PrincipalSearch { terms, any_of } => {
            principals::search(session, question, terms, any_of, limit).await
        }
        ReportKind::SearchableProperties => Ok(principals::searchable()),
        ReportKind::OwnPrincipal => {
            let own = vec![session.principal_url(session.user.account)];
            pages::multistatus(session, multiget(question, resource, own)).await
        }
    }
}

/// Each response has the URL as the client wrote it, because clients compare them as text.
fn multiget(question: Question, parent: DavResource, urls: Vec<String>) -> impl Filler {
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
                Ok(found) => question.answer(reader, &DavResource { url, ..found })?,
                Err(DavError::Status(..) | DavError::Groupware(GroupwareError::NotFound)) => {
                    multistatus::status(url, Outcome::NotFound)
                }
                Err(DavError::Groupware(GroupwareError::Forbidden(_))) => {
                    multistatus::status(url, Outcome::Forbidden)
                }
                Err(error) => return Err(error),
            });
            if page.is_full() {
                return Ok(Paging::More);
            }
        }
        Ok(page.end(None))
    }
}
