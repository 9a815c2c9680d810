//! Write locks on files and folders. The committer enforces them. RFC 4918 §6, §9.10, §9.11

use std::time::Duration;

use bytes::Bytes;
use dav::{
    Malformed,
    headers::{self, Depth},
    path,
    request::LockInfo,
    xml::{Xml, element, href},
};
use futures_util::{StreamExt as _, stream};
use groupware::{Collection, FileLock, GroupwareError, Precondition, WriteOptions};
use http_listener::http::{self, Response};
use hyper::StatusCode;
use message::Timestamp;

use crate::{
    call::DavCall,
    error::{self, DavError, Result},
    resource::{DavResource, ResourceKind},
    session::DavReader,
};

/// The longest time for which a lock is granted.
const MAX_SECONDS: u32 = 3600;

fn scope_and_type(is_exclusive: bool) -> [Xml; 2] {
    let scope = element(if is_exclusive { "exclusive" } else { "shared" });
    [
        element("lockscope").with(scope),
        element("locktype").with(element("write")),
    ]
}

/// The content of `supportedlock`.
pub(crate) fn supported() -> [Xml; 2] {
    [true, false].map(|is_exclusive| element("lockentry").with_all(scope_and_type(is_exclusive)))
}

/// The content of `lockdiscovery`.
pub(crate) fn discover(reader: DavReader<'_>, resource: &DavResource) -> Result<Option<Vec<Xml>>> {
    let Some(files) = resource.files() else {
        return Ok(None);
    };
    let now = reader.session.steady_now();
    let locks = reader.store.locks(files)?;
    let locks = locks.iter().filter(|lock| lock.covers(&resource.path));
    Ok(Some(locks.map(|lock| active(lock, resource, now)).collect()))
}

fn active(lock: &FileLock, resource: &DavResource, now: Timestamp) -> Xml {
    let root = path::join(&resource.collection_url(), &lock.path);
    element("activelock")
        .with_all(scope_and_type(lock.exclusive))
        .with(element("depth").with_text(if lock.deep { "infinity" } else { "0" }))
        .with_all(Xml::from_fragment(&lock.owner))
        .with(element("timeout").with_text(format!("Second-{}", lock.expires.since(now).as_secs())))
        .with(element("locktoken").with(href(&lock.token)))
        .with(element("lockroot").with(href(root)))
}

pub(crate) async fn lock(mut call: DavCall) -> Result<Response> {
    let body = call.body().await?;
    let files = match &call.resource.kind {
        ResourceKind::Nothing => return Err(GroupwareError::NoParent.into()),
        _ => call.resource.files().ok_or(DavError::WrongMethod)?,
    };
    let (options, user) = (call.write_options().await?, &call.session.user);
    let now = call.session.steady_now();
    let seconds = headers::timeout(call.request.header("timeout"), MAX_SECONDS);
    let expires = now + Duration::from_secs(seconds.into());
    let lock = match &body {
        Some(body) => new_lock(&call, &LockInfo::parse(body)?, expires)?,
        None => FileLock {
            expires,
            ..submitted(&call, files, options.lock_tokens.clone()).await?
        },
    };
    let is_new = body.is_some() && !call.resource.exists() && create_empty(&call, files, options).await?;
    user.lock(files, lock.clone())
        .await
        .map_err(|error| match error {
            GroupwareError::Locked(path) => {
                let root = href(path::join(&call.resource.collection_url(), &path));
                DavError::Condition(
                    StatusCode::LOCKED,
                    element("no-conflicting-lock").with(root).into(),
                )
            }
            other => other.into(),
        })?;
    let status = if is_new {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    let discovery = element("lockdiscovery").with(active(&lock, &call.resource, now));
    let mut response = error::xml(status, &element("prop").with(discovery));
    if body.is_some() {
        http::set(&mut response, "lock-token", &format!("<{}>", lock.token));
    }
    Ok(response)
}

fn new_lock(call: &DavCall, info: &LockInfo, expires: Timestamp) -> Result<FileLock> {
    let depth = call.depth(Depth::Infinity)?;
    if depth == Depth::One {
        return Err(Malformed("the Depth of a lock must be 0 or infinity").into());
    }
    // Windows accepts only a token with a UUID. RFC 4918 Appendix C, RFC 9562 §5.4
    let [a, b, c, d, e]: [u64; 5] = rand::random();
    let (a, b, c, d, e) = (a >> 32, b >> 48, c >> 52, 0x8000 | d >> 50, e >> 16);
    Ok(FileLock {
        token: format!("opaquelocktoken:{a:08x}-{b:04x}-4{c:03x}-{d:04x}-{e:012x}"),
        path: call.resource.path.clone(),
        deep: depth == Depth::Infinity,
        exclusive: !info.is_shared,
        owner: info.owner.as_ref().map(Xml::fragment).unwrap_or_default(),
        account: call.session.user.account,
        expires,
    })
}

/// Finds the lock that a refresh request names by its token.
async fn submitted(call: &DavCall, files: &Collection, tokens: Vec<String>) -> Result<FileLock> {
    let files = files.clone();
    let locks = call
        .session
        .read(move |reader| Ok(reader.store.locks(&files)?))
        .await?;
    let mut own = locks
        .into_iter()
        .filter(|lock| lock.account == call.session.user.account);
    let found = own.find(|lock| lock.covers(&call.resource.path) && tokens.contains(&lock.token));
    found.ok_or_else(|| mismatch(StatusCode::PRECONDITION_FAILED))
}

/// Locking an unused name creates an empty file (RFC 4918 §7.3). Returns whether this request has created it.
async fn create_empty(call: &DavCall, files: &Collection, options: WriteOptions) -> Result<bool> {
    let options = WriteOptions {
        condition: Precondition::Absent,
        ..options
    };
    let (user, empty) = (&call.session.user, stream::iter([Ok(Bytes::new())]).boxed());
    let path = &call.resource.path;
    match user
        .put_file(
            files,
            path,
            "application/octet-stream",
            empty,
            Some(0),
            0,
            options,
        )
        .await
    {
        Ok(_) => Ok(true),
        Err(GroupwareError::ConditionFailed) => Ok(false),
        Err(error) => Err(call.resource.refused(error)),
    }
}

fn mismatch(status: StatusCode) -> DavError {
    DavError::Condition(status, element("lock-token-matches-request-uri").into())
}

pub(crate) async fn unlock(call: DavCall) -> Result<Response> {
    let files = call.resource.files().ok_or(DavError::WrongMethod)?;
    let token = call.request.header("lock-token");
    let token = token
        .ok_or(Malformed("the request needs a Lock-Token"))?
        .trim_matches(['<', '>']);
    match call.session.user.unlock(files, &call.resource.path, token).await {
        Ok(()) => Ok(http::empty(StatusCode::NO_CONTENT)),
        Err(GroupwareError::NotFound) => Err(mismatch(StatusCode::CONFLICT)),
        Err(error) => Err(error.into()),
    }
}
