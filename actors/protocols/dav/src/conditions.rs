//! Conditional requests. The conditions of a write are checked against the resource as it was read; the committer then checks
//! that it is still the same.

use dav::{
    condition::{IfHeader, IfList},
    headers::{self, lists_tag},
};
use groupware::{
    GroupwareError, Precondition, Sending, WriteOptions, invitations::is_superseded, last_modified,
};
use http_listener::http::Request;

use crate::{
    error::{DavError, Result},
    resource::{DavResource, sync_token},
    session::{DavReader, DavSession},
};

const FAILED: DavError = DavError::Groupware(GroupwareError::ConditionFailed);

/// The value of a header field. A value that is not ASCII becomes empty: it matches nothing, but must not count as absent.
fn field<'r>(request: &'r Request, name: &str) -> Option<&'r str> {
    let value = request.head.headers.get(name)?;
    Some(value.to_str().unwrap_or_default().trim())
}

/// Checks `If-Match` or `If-Unmodified-Since`, and returns whether the client has the present version. RFC 9110 §13.2.2
pub(crate) fn is_known(request: &Request, tag: &str, modified: Option<u64>) -> Result<bool> {
    let is_newer = |name| {
        let since = headers::parse_date(request.header(name));
        since
            .zip(modified)
            .map(|(since, modified)| modified.cast_signed() > since)
    };
    let holds = match field(request, "if-match") {
        Some(list) => lists_tag(list, tag, false),
        None => is_newer("if-unmodified-since") != Some(true),
    };
    if !holds {
        return Err(FAILED);
    }
    Ok(match field(request, "if-none-match") {
        Some(list) => lists_tag(list, tag, true),
        None => request.is_read() && is_newer("if-modified-since") == Some(false),
    })
}

pub(crate) async fn of_write(
    session: &DavSession,
    request: &Request,
    resource: &DavResource,
) -> Result<WriteOptions> {
    let (if_match, if_schedule_tag) = (
        field(request, "if-match"),
        field(request, "if-schedule-tag-match"),
    );
    // A write with an outdated ETag may be the reply to an invitation, which can be merged. Any other such write fails later.
    let superseded = if_match
        .and_then(|tag| tag.trim_matches('"').parse().ok())
        .filter(|etag| {
            request.head.method == "PUT" && resource.document().is_some_and(|item| is_superseded(item, *etag))
        });
    if resource.exists() {
        let tag = resource.entity_tag().unwrap_or_else(|| "*".to_owned());
        if superseded.is_none()
            && is_known(
                request,
                &tag,
                resource.item().map(|item| last_modified(item).as_secs()),
            )?
        {
            return Err(FAILED);
        }
    } else if if_match.or(if_schedule_tag).is_some() {
        return Err(FAILED);
    }
    let lists = if_header(session, request, resource).await?;
    let is_conditional = if_match.is_some_and(|list| list != "*")
        || field(request, "if-none-match")
            .or(field(request, "if-unmodified-since"))
            .is_some()
        || lists.0.iter().any(IfList::has_entity_tag);
    let condition = match (resource.document(), if_schedule_tag) {
        (Some(item), _) if is_conditional => Precondition::Etag(superseded.unwrap_or(item.etag)),
        (_, Some(tag)) => Precondition::ScheduleTag(tag.trim_matches('"').parse().map_err(|_| FAILED)?),
        _ if is_conditional && !resource.exists() => Precondition::Absent,
        _ if if_match.is_some() => Precondition::Present,
        _ => Precondition::Any,
    };
    let replies = headers::flag(request.header("schedule-reply"))?;
    Ok(WriteOptions {
        condition,
        lock_tokens: lists.tokens().map(String::from).collect(),
        sending: if replies { Sending::Send } else { Sending::Nothing },
        ..WriteOptions::default()
    })
}

/// Parses the `If` header field, and fails unless its conditions hold.
async fn if_header(session: &DavSession, request: &Request, resource: &DavResource) -> Result<IfHeader> {
    let Some(value) = field(request, "if") else {
        return Ok(IfHeader::default());
    };
    let (lists, resource) = (IfHeader::parse(value)?, resource.clone());
    let check = move |reader: DavReader<'_>| {
        for list in &lists.0 {
            let other = list
                .resource
                .as_deref()
                .map(|url| reader.locate(url))
                .transpose()?;
            let resource = other.as_ref().unwrap_or(&resource);
            if list.holds(resource.entity_tag().as_deref(), &tokens(reader, resource)?) {
                return Ok(lists);
            }
        }
        Err(FAILED)
    };
    session.read(check).await
}

/// The tokens of the locks on a resource, or its sync token (RFC 6578 §5).
fn tokens(reader: DavReader<'_>, resource: &DavResource) -> Result<Vec<String>> {
    let Some(files) = resource.files() else {
        let token = resource.synchronized().map(|it| sync_token(it, it.sync_point()));
        return Ok(token.into_iter().collect());
    };
    // Clients submit the lock of a folder without its URL when they add a member.
    let parent = resource.path.rsplit_once('/').map_or("", |(parent, _)| parent);
    let locks = reader.store.locks(files)?.into_iter();
    let locks =
        locks.filter(|lock| lock.covers(&resource.path) || (!resource.exists() && lock.covers(parent)));
    Ok(locks.map(|lock| lock.token).collect())
}
