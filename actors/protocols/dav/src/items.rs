//! PUT, DELETE, COPY and MOVE.

use std::sync::Arc;

use calendar::{CalendarError, MAX_OBJECT_SIZE};
use dav::{
    Malformed,
    headers::{self, Depth},
    path,
    xml::{CALDAV, Xml},
};
use futures_util::{StreamExt as _, stream};
use groupware::{CollectionKind, GroupwareError, Written};
use http_listener::http::{self, Response};
use hyper::{StatusCode, header::ETAG};
use operation_schema::ProblemKind;

use crate::{
    call::DavCall,
    error::{DavError, Result},
    properties::unix_time,
    resource::{DavResource, ResourceKind},
};

/// The field in which rclone and the clients of ownCloud and Nextcloud send the date of a file.
const OWN_DATE: &str = "x-oc-mtime";

pub(crate) async fn put(mut call: DavCall) -> Result<Response> {
    let collection = match &call.resource.kind {
        ResourceKind::Item(collection, item) if !item.is_folder => Arc::clone(collection),
        ResourceKind::NoItem(collection) => Arc::clone(collection),
        ResourceKind::Nothing => return Err(GroupwareError::NoParent.into()),
        _ => return Err(DavError::WrongMethod),
    };
    // Refuse a partial PUT: the part would be stored as the whole file. RFC 9110 §14.5
    if call.request.head.headers.contains_key("content-range") {
        return Err(Malformed("PUT cannot have a Content-Range").into());
    }
    let options = call.write_options().await?;
    let (user, path, request) = (&call.session.user, &call.resource.path, &mut call.request);
    let modified = call
        .resource
        .files()
        .and(request.header(OWN_DATE))
        .and_then(unix_time);
    let written = if call.resource.files().is_some() {
        let body = std::mem::replace(request.body.get_mut(), stream::empty().boxed());
        let media_type = media_type(request.header("content-type"), path);
        let length = request.length().map(|length| length as u64);
        let max = call.session.config.groupware.max_file_size.as_bytes();
        user.put_dated_file(
            &collection,
            path,
            media_type,
            modified,
            body,
            length,
            max,
            options,
        )
        .await
    } else {
        let data = request
            .read(MAX_OBJECT_SIZE)
            .await
            .map_err(|problem| match problem.kind {
                ProblemKind::TooLarge => CalendarError::TooLarge.into(),
                _ => DavError::from(problem),
            })?;
        user.put_from_client(&collection, path, data, options).await
    };
    let written = written.map_err(|error| call.resource.refused(error))?;
    let mut response = stored(&written);
    if modified.is_some() {
        http::set(&mut response, OWN_DATE, "accepted");
    }
    // Send the ETag only if the item was stored unchanged. Without an ETag, the client fetches the stored version. RFC 4791 §5.3.4
    if written.is_verbatim {
        http::set(&mut response, ETAG, &format!("\"{}\"", written.etag));
    }
    Ok(response)
}

/// The media type of an uploaded file. Our web app and many clients send `application/octet-stream` for every file; the type is
/// then taken from the file name.
fn media_type<'t>(given: Option<&'t str>, path: &str) -> &'t str {
    const BYTES: &str = "application/octet-stream";
    match given {
        Some(given) if !given.eq_ignore_ascii_case(BYTES) => given,
        _ => mime_guess::from_path(path).first_raw().unwrap_or(BYTES),
    }
}

fn stored(written: &Written) -> Response {
    let mut response = http::empty(if written.is_new {
        StatusCode::CREATED
    } else {
        StatusCode::NO_CONTENT
    });
    if let Some(tag) = written.schedule_tag {
        http::set(&mut response, "schedule-tag", &format!("\"{tag}\""));
    }
    response
}

pub(crate) async fn delete(call: DavCall) -> Result<Response> {
    let (options, user) = (call.write_options().await?, &call.session.user);
    if call.resource.document().is_none() && call.depth(Depth::Infinity)? != Depth::Infinity {
        return Err(Malformed("a collection is deleted with all its members").into());
    }
    let removed = match &call.resource.kind {
        ResourceKind::Item(collection, _) => user.remove(collection, &call.resource.path, options).await,
        // The default calendar cannot be deleted. RFC 6638 §4.3.1.1
        ResourceKind::Collection(it)
            if it.kind == CollectionKind::Calendar && it.is_default() && it.owner() == user.account =>
        {
            return Err(DavError::forbidden(Xml::new(CALDAV, "default-calendar-needed")));
        }
        ResourceKind::Collection(collection) => user.delete_collection(collection).await,
        _ => return Err(DavError::WrongMethod),
    };
    removed.map_err(|error| call.resource.refused(error))?;
    Ok(http::empty(StatusCode::NO_CONTENT))
}

/// COPY and MOVE. RFC 4918 §9.8, §9.9
pub(crate) async fn transfer(call: DavCall) -> Result<Response> {
    let forbidden = |why| DavError::Status(StatusCode::FORBIDDEN, why);
    let ResourceKind::Item(source, item) = &call.resource.kind else {
        return Err(forbidden(
            "only events, cards, files and folders can be copied or moved",
        ));
    };
    let overwrite = headers::flag(call.request.header("overwrite"))?;
    let (is_move, depth) = (call.request.head.method == "MOVE", call.depth(Depth::Infinity)?);
    if item.is_folder && (depth == Depth::One || (is_move && depth == Depth::Zero)) {
        return Err(Malformed("a folder cannot be copied or moved with this Depth").into());
    }
    let destination = destination(&call).await?;
    let target = match &destination.kind {
        ResourceKind::Item(target, _) | ResourceKind::NoItem(target) => target,
        ResourceKind::Nothing => return Err(GroupwareError::NoParent.into()),
        _ => return Err(forbidden("the destination must be in a collection")),
    };
    let (from, to) = ((&**source, &*call.resource.path), (&**target, &*destination.path));
    let (options, user) = (call.write_options().await?, &call.session.user);
    let written = if is_move {
        user.move_item(from, to, overwrite, options).await
    } else {
        user.copy_item(from, to, overwrite, depth == Depth::Infinity, options)
            .await
    };
    Ok(stored(&written.map_err(|error| destination.refused(error))?))
}

async fn destination(call: &DavCall) -> Result<DavResource> {
    let url = call.request.head.headers.get("destination");
    let url = url.and_then(|url| str::from_utf8(url.as_bytes()).ok());
    let (authority, path) = path::split(url.ok_or(Malformed("the request needs a Destination"))?);
    // A reverse proxy may have changed the port, and the Host field.
    let host = authority.and_then(|it| it.rsplit('@').next()?.split(':').next());
    let own = [
        call.request.host(),
        call.session.config.server.hostname.to_string(),
    ];
    if host.is_some_and(|host| !own.contains(&host.to_ascii_lowercase())) {
        return Err(DavError::Status(
            StatusCode::BAD_GATEWAY,
            "the destination is on another server",
        ));
    }
    let path = path.to_owned();
    call.session.read(move |reader| reader.locate(&path)).await
}
