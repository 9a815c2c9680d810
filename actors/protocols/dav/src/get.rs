//! GET and HEAD: an item, or a whole calendar as one file.

use std::collections::HashSet;

use bytes::Bytes;
use calendar::Component;
use dav::{
    headers::{self, ByteRange},
    path,
};
use groupware::{Collection, Item, TOP, User};
use http_listener::http::{self, Request, Response};
use hyper::{
    StatusCode,
    header::{
        ACCEPT_RANGES, CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_LENGTH, CONTENT_RANGE,
        CONTENT_SECURITY_POLICY, ETAG, LAST_MODIFIED, VARY,
    },
};

use crate::{
    call::DavCall,
    conditions,
    error::{self, DavError, Result},
    pages::{self, AnswerPage, PageEnd},
    resource::HomeKind,
    session::{DavReader, DavSession},
};

/// How many time zones of a calendar are remembered, so that each is sent once.
const MAX_ZONES: usize = 1000;

pub(crate) async fn get(call: DavCall) -> Result<Response> {
    if let Some(collection) = call.resource.collection_in(HomeKind::Calendars) {
        return calendar(&call.session, &call.request, collection, false).await;
    }
    let (Some(collection), Some(item)) = (call.resource.collection(), call.resource.document()) else {
        return Ok(error::text(
            StatusCode::OK,
            "Open this URL with a WebDAV, CalDAV or CardDAV client.",
        ));
    };
    if call.resource.files().is_some() {
        return get_file(&call.session.user, &call.request, collection, item);
    }

    let tag = format!("\"{}\"", item.etag);
    let modified = groupware::last_modified(item).as_secs();
    let mut response = if conditions::is_known(&call.request, &tag, Some(modified))? {
        http::empty(StatusCode::NOT_MODIFIED)
    } else {
        let (collection, item, media_type) = (collection.clone(), item.clone(), &item.media_type);
        let takes_version_4 = call.request.header("accept").is_some_and(accepts_version_4);
        let data = call
            .session
            .read(move |reader| reader.object(&collection, &item, takes_version_4));
        http::whole(StatusCode::OK, media_type, data.await?)
    };
    if HomeKind::of(collection) == HomeKind::Contacts {
        http::set(&mut response, VARY, "Accept");
    }
    http::set(
        &mut response,
        LAST_MODIFIED,
        &headers::date(modified.cast_signed()),
    );
    if let Some(tag) = item.schedule_tag {
        http::set(&mut response, "schedule-tag", &format!("\"{tag}\""));
    }
    Ok(download(response, &item.name, &tag))
}

pub(crate) fn get_file(user: &User, request: &Request, files: &Collection, item: &Item) -> Result<Response> {
    let tag = format!("\"{}\"", item.etag);
    let modified = groupware::last_modified(item).as_secs();
    let mut response = if conditions::is_known(request, &tag, Some(modified))? {
        http::empty(StatusCode::NOT_MODIFIED)
    } else {
        file(user, request, files, item, &tag)?
    };

    http::set(
        &mut response,
        LAST_MODIFIED,
        &headers::date(modified.cast_signed()),
    );
    Ok(download(response, &item.name, &tag))
}

/// Whether an `Accept` field asks for vCard 4.0. RFC 6352 §5.1.1.1
fn accepts_version_4(accept: &str) -> bool {
    accept
        .replace([' ', '"'], "")
        .to_ascii_lowercase()
        .contains(";version=4.0")
}

impl DavReader<'_> {
    /// An event or card as it is sent. A card has the version that address books offer, 3.0, unless the client asks for 4.0.
    pub(crate) fn object(self, collection: &Collection, item: &Item, takes_version_4: bool) -> Result<Bytes> {
        let data = self.store.data(collection, item)?;
        if HomeKind::of(collection) != HomeKind::Contacts || takes_version_4 {
            return Ok(data);
        }
        Ok(calendar::card_in_version_3(&data).map_or(data, |card| card.to_bytes().into()))
    }
}

/// Marks a response as a download. A browser must not show what a user has stored as a page, because it would have the origin of
/// the console.
fn download(mut response: Response, name: &str, tag: &str) -> Response {
    let name = path::encode(name).replace('@', "%40");
    http::set(
        &mut response,
        CONTENT_DISPOSITION,
        &format!("attachment; filename*=UTF-8''{name}"),
    );
    http::set(
        &mut response,
        CONTENT_SECURITY_POLICY,
        "sandbox; default-src 'none'; frame-ancestors 'none'",
    );
    http::set(&mut response, CACHE_CONTROL, "private, no-cache");
    http::set(&mut response, ETAG, tag);
    response
}

/// Replaces a media type that a page could load as a script or style sheet. Content-Disposition does not prevent such loads.
fn harmless(media_type: &str) -> &str {
    const PASSIVE: [&str; 7] = [
        "image/",
        "audio/",
        "video/",
        "text/plain",
        "text/calendar",
        "text/vcard",
        "application/pdf",
    ];
    let is_passive = PASSIVE.iter().any(|start| media_type.starts_with(start));
    // Browsers take the last of several types, and `+xml` is a document.
    if is_passive && !media_type.contains([',', '+']) {
        media_type
    } else {
        "application/octet-stream"
    }
}

fn file(user: &User, request: &Request, files: &Collection, item: &Item, tag: &str) -> Result<Response> {
    // Only an ETag counts in If-Range: a date is too coarse to prove that the file is unchanged.
    let is_same = request.header("if-range").is_none_or(|it| it == tag);
    let (status, range) = match headers::range(request.header("range").filter(|_| is_same), item.size) {
        ByteRange::Whole => (StatusCode::OK, 0..item.size),
        ByteRange::Part(range) => (StatusCode::PARTIAL_CONTENT, range),
        ByteRange::Unsatisfiable => {
            let mut response = http::empty(StatusCode::RANGE_NOT_SATISFIABLE);
            http::set(&mut response, CONTENT_RANGE, &format!("bytes */{}", item.size));
            return Ok(response);
        }
    };
    let body = user.stream(files, item, range.clone())?;
    let mut response = http::streamed(harmless(&item.media_type), body);
    *response.status_mut() = status;
    http::set(&mut response, ACCEPT_RANGES, "bytes");
    http::set(
        &mut response,
        CONTENT_LENGTH,
        &(range.end - range.start).to_string(),
    );
    if status == StatusCode::PARTIAL_CONTENT {
        let value = format!("bytes {}-{}/{}", range.start, range.end - 1, item.size);
        http::set(&mut response, CONTENT_RANGE, &value);
    }
    Ok(response)
}

/// Sends a whole calendar as one iCalendar file, for subscribers. A public calendar has neither attendees nor alarms.
pub(crate) async fn calendar(
    session: &DavSession,
    request: &Request,
    collection: &Collection,
    is_public: bool,
) -> Result<Response> {
    const END: &str = "END:VCALENDAR\r\n";
    if HomeKind::of(collection) != HomeKind::Calendars {
        return Err(DavError::not_found());
    }
    let (name, tag) = (
        collection.display_name(),
        format!("\"{}-{}\"", collection.id(), collection.modseq),
    );
    if conditions::is_known(request, &tag, None)? {
        return Ok(download(
            http::empty(StatusCode::NOT_MODIFIED),
            &format!("{name}.ics"),
            &tag,
        ));
    }
    let mut start = Component::calendar();
    start.set_text("X-WR-CALNAME", name);
    let start = start.to_text().trim_end_matches(END).to_owned();
    let (id, mut after, mut zones) = (collection.id(), TOP, HashSet::new());
    let fill = move |reader: DavReader<'_>, page: &mut AnswerPage| {
        let collection = reader.store.collection(id)?;
        for item in reader.store.items(&collection, after)? {
            let item = item?;
            let object = Component::parse(&reader.store.data(&collection, &item)?)?;
            append(object, is_public, &mut zones, &mut page.text);
            after = item.id;
            if page.is_full() {
                return Ok(PageEnd::More);
            }
        }
        page.text.push_str(END);
        Ok(PageEnd::Done)
    };
    let response = pages::respond(session, "text/calendar; charset=utf-8", start, Box::new(fill)).await?;
    Ok(download(response, &format!("{name}.ics"), &tag))
}

fn append(object: Component, is_public: bool, zones: &mut HashSet<String>, out: &mut String) {
    for mut component in object.components {
        if component.name() == "VTIMEZONE" {
            let id = component.value("TZID").unwrap_or_default();
            if zones.contains(id) {
                continue;
            }
            if zones.len() < MAX_ZONES && id.len() <= path::MAX_SEGMENT {
                zones.insert(id.to_owned());
            }
        } else if is_public {
            component.remove("ATTENDEE");
            component.remove(calendar::UNREADABLE);
            component.components.retain(|it| it.name() != "VALARM");
        }
        // The stored text is as the client sent it, so its lines may end with LF alone. Send CRLF.
        out.extend(component.to_text().lines().flat_map(|line| [line, "\r\n"]));
    }
}
