//! Answers with a status for each resource and property (RFC 4918 §13). A long one is written in pieces: [`begin`], each
//! response with [`Xml::write`], then [`end`].

use crate::xml::{Xml, element, href};

/// The status of a resource or property in a multistatus.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DavStatus {
    /// 200 OK.
    Ok,
    /// 403 Forbidden.
    Forbidden,
    /// 404 Not Found.
    NotFound,
    /// 409: the value does not suit the property.
    Conflict,
    /// 424: not done because something else has failed.
    FailedDependency,
    /// 507 Insufficient Storage.
    InsufficientStorage,
}

impl DavStatus {
    fn status(self) -> Xml {
        element("status").with_text(match self {
            Self::Ok => "HTTP/1.1 200 OK",
            Self::Forbidden => "HTTP/1.1 403 Forbidden",
            Self::NotFound => "HTTP/1.1 404 Not Found",
            Self::Conflict => "HTTP/1.1 409 Conflict",
            Self::FailedDependency => "HTTP/1.1 424 Failed Dependency",
            Self::InsufficientStorage => "HTTP/1.1 507 Insufficient Storage",
        })
    }
}

/// The start of the document.
#[must_use]
pub fn begin() -> String {
    element("multistatus").begin_document()
}

/// Appends the end of the document, after the token of a sync-collection report.
pub fn end(sync_token: Option<String>, out: &mut String) {
    let token = sync_token.map(|token| element("sync-token").with_text(token));
    element("multistatus").with_all(token).finish(out);
}

/// Properties with the same status.
#[must_use]
pub fn propstat(outcome: DavStatus, properties: Vec<Xml>) -> Xml {
    element("propstat").with_all([element("prop").with_all(properties), outcome.status()])
}

/// The response with the properties that a resource has and lacks.
#[must_use]
pub fn properties(url: String, found: Vec<Xml>, missing: Vec<Xml>) -> Xml {
    // A response needs at least one propstat.
    let found = (!found.is_empty() || missing.is_empty()).then(|| propstat(DavStatus::Ok, found));
    let missing = (!missing.is_empty()).then(|| propstat(DavStatus::NotFound, missing));
    element("response").with_all([Some(href(url)), found, missing].into_iter().flatten())
}

/// The response with the status of a resource.
#[must_use]
pub fn status(url: String, outcome: DavStatus) -> Xml {
    element("response").with_all([href(url), outcome.status()])
}

/// The response that says that there are more results. RFC 6578 §3.6, RFC 6352 §8.6.2
#[must_use]
pub fn truncated(url: String) -> Xml {
    let error = element("error").with(element("number-of-matches-within-limits"));
    status(url, DavStatus::InsufficientStorage).with(error)
}
