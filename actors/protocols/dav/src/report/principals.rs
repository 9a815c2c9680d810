//! The reports with which clients find other users: principal-property-search and expand-property.

mod search;

use dav::{
    multistatus::{self, DavStatus},
    report::PropertyExpansion,
    xml::{CALDAV, CALENDARSERVER, DAV, Xml, XmlNode, element},
};
use groupware::AccessLevel;
use http_listener::http::Response;
use hyper::StatusCode;

use self::search::PrincipalSearch;
use crate::{
    error::{self, DavError, Result},
    pages::{self, AnswerPage, PageEnd},
    properties::PropertyRequest,
    resource::{DavResource, ResourceKind},
    session::{DavReader, DavSession},
};

const MAX_MATCHES: usize = 200;
/// The most accounts that are described on one page.
const BATCH: usize = 50;
/// The most bytes of properties in the answer to expand-property, whose size grows exponentially with its depth.
const MAX_EXPANSION: usize = 4 << 20;
/// The minimum number of bytes that each property counts towards [`MAX_EXPANSION`], because each property takes reads of the store.
const MIN_COST: usize = 2 << 10;

/// The properties that can be searched, and their descriptions.
const SEARCHABLE: [(&str, &str, &str); 4] = [
    (DAV, "displayname", "Name"),
    (CALDAV, "calendar-user-address-set", "Calendar addresses"),
    (CALDAV, "calendar-user-type", "Person, room or resource"),
    (CALENDARSERVER, "email-address-set", "Mail addresses"),
];

pub(super) fn searchable() -> Response {
    let properties = SEARCHABLE.map(|(namespace, name, description)| {
        element("principal-search-property")
            .with(element("prop").with(Xml::new(namespace, name)))
            .with(
                element("description")
                    .with_attribute("xml:lang", "en")
                    .with_text(description),
            )
    });
    error::xml(
        StatusCode::OK,
        &element("principal-search-property-set").with_all(properties),
    )
}

/// Searches the accounts of the user's tenant.
pub(super) async fn search(
    session: &DavSession,
    requested: PropertyRequest,
    mut terms: Vec<(Vec<Xml>, String)>,
    any_of: bool,
    limit: usize,
) -> Result<Response> {
    for (names, _) in &mut terms {
        names.retain(|name| SEARCHABLE.iter().any(|it| name.is(it.0, it.1)));
    }
    session.directory.require_loaded(session.user.tenant)?;
    let search = PrincipalSearch::new(session, terms, any_of).await?;
    let limit = limit.min(MAX_MATCHES);

    let mut found = None;
    let mut answered = 0;
    let fill = move |reader: DavReader<'_>, page: &mut AnswerPage| {
        let found = found.get_or_insert_with(|| search.first_matches(reader.session, limit));
        for &account in found.accounts.iter().skip(answered).take(BATCH) {
            if page.is_overdue() {
                return Ok(page.truncate("/dav/principals/", None));
            }
            let principal = DavResource {
                url: reader.session.principal_url(account),
                path: String::new(),
                kind: ResourceKind::Principal(account),
            };
            page.add(&requested.answer(reader, &principal)?);
            answered += 1;
        }
        Ok(if answered < found.accounts.len() {
            PageEnd::More
        } else if found.is_truncated {
            page.truncate("/dav/principals/", None)
        } else {
            page.end(None)
        })
    };
    pages::multistatus(session, fill).await
}

pub(super) async fn expand(
    session: &DavSession,
    requested: PropertyRequest,
    resource: DavResource,
    names: Vec<PropertyExpansion>,
) -> Result<Response> {
    let fill = move |reader: DavReader<'_>, page: &mut AnswerPage| {
        page.add(&expanded(reader, &requested, &resource, &names, &mut {
            MAX_EXPANSION
        })?);
        Ok(page.end(None))
    };
    pages::multistatus(session, fill).await
}

/// The `response` for a resource. `octets_left` is what remains of [`MAX_EXPANSION`].
fn expanded(
    reader: DavReader<'_>,
    requested: &PropertyRequest,
    resource: &DavResource,
    names: &[PropertyExpansion],
    octets_left: &mut usize,
) -> Result<Xml> {
    if !resource.exists()
        || resource
            .collection()
            .is_some_and(|it| it.access < AccessLevel::Read)
    {
        return Ok(multistatus::status(resource.url.clone(), DavStatus::NotFound));
    }
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for PropertyExpansion { property, nested } in names {
        let value = requested.property(reader, resource, property)?;
        let size = resource.url.len() + value.as_ref().unwrap_or(property).fragment().len();
        let too_large = || {
            DavError::Condition(
                StatusCode::INSUFFICIENT_STORAGE,
                element("number-of-matches-within-limits").into(),
            )
        };
        *octets_left = octets_left
            .checked_sub(size.max(MIN_COST))
            .ok_or_else(too_large)?;
        let Some(mut value) = value else {
            missing.push(property.clone());
            continue;
        };
        for content in value.content.iter_mut().filter(|_| !nested.is_empty()) {
            if let XmlNode::Child(url) = content
                && url.is(DAV, "href")
                && url.text().starts_with('/')
            {
                *url = expanded(
                    reader,
                    requested,
                    &reader.locate(&url.text())?,
                    nested,
                    octets_left,
                )?;
            }
        }
        found.push(value);
    }
    Ok(multistatus::properties(resource.url.clone(), found, missing))
}
