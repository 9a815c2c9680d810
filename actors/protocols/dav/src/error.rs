//! Why a request fails, and the response for that.

use dav::{
    Malformed,
    report::BadReport,
    xml::{CALDAV, CARDDAV, Xml, element, href},
};
use groupware::GroupwareError;
use http_listener::http::{self, Response};
use hyper::StatusCode;
use operation_schema::{Problem, ProblemKind};

pub(crate) type Result<T, E = DavError> = std::result::Result<T, E>;

pub(crate) const XML: &str = "application/xml; charset=utf-8";

pub(crate) enum DavError {
    /// A status, and the condition that has failed. RFC 4918 §16
    Condition(StatusCode, Box<Xml>),
    /// A status for which there is no condition, and the reason.
    Status(StatusCode, &'static str),
    WrongMethod,
    Groupware(GroupwareError),
}

impl DavError {
    pub(crate) const fn not_found() -> Self {
        Self::Groupware(GroupwareError::NotFound)
    }

    pub(crate) fn forbidden(condition: Xml) -> Self {
        Self::Condition(StatusCode::FORBIDDEN, Box::new(condition))
    }

    /// Adds the URL of the other resource to an error of a write in the collection with this URL.
    pub(crate) fn in_collection(error: GroupwareError, url: &str, is_card: bool) -> Self {
        match error {
            GroupwareError::UidConflict(name) => {
                let other = href(format!("{url}{}", dav::path::encode(&name)));
                let condition = Xml::new(namespace(is_card), "no-uid-conflict").with(other);
                Self::Condition(StatusCode::CONFLICT, Box::new(condition))
            }
            GroupwareError::Locked(path) => {
                let root = href(dav::path::join(url, &path));
                Self::Condition(
                    StatusCode::LOCKED,
                    Box::new(element("lock-token-submitted").with(root)),
                )
            }
            other => other.into(),
        }
    }

    /// Builds the HTTP response for this error. `is_card` means that the request is about an address book, whose conditions have
    /// their own namespace.
    pub(crate) fn response(self, is_card: bool) -> Result<Response, Problem> {
        let error = match self {
            Self::Condition(status, condition) => return Ok(xml(status, &element("error").with(*condition))),
            Self::Status(status, why) => return Ok(text(status, why)),
            Self::WrongMethod => {
                let why = "the resource does not have this method";
                return Ok(text(StatusCode::METHOD_NOT_ALLOWED, why));
            }
            Self::Groupware(error) => error,
        };
        let (status, condition) = match &error {
            GroupwareError::Forbidden(_) => (StatusCode::FORBIDDEN, element("need-privileges")),
            GroupwareError::InvalidToken => (StatusCode::FORBIDDEN, element("valid-sync-token")),
            GroupwareError::OverQuota => (StatusCode::INSUFFICIENT_STORAGE, element("quota-not-exceeded")),
            GroupwareError::Invalid(why) => {
                let condition = Xml::new(namespace(is_card), why.precondition(is_card));
                (StatusCode::FORBIDDEN, condition)
            }
            GroupwareError::Scheduling { precondition, .. } => {
                (StatusCode::FORBIDDEN, Xml::new(CALDAV, precondition))
            }
            _ => {
                let kind = match error {
                    GroupwareError::NoParent => Some(ProblemKind::Failed),
                    GroupwareError::ConditionFailed | GroupwareError::Exists => Some(ProblemKind::Outdated),
                    GroupwareError::BadName => Some(ProblemKind::NotAllowed),
                    _ => None,
                };
                let problem = error.problem();
                return Err(Problem::new(kind.unwrap_or(problem.kind), problem.message));
            }
        };
        let why = element("responsedescription").with_text(error.problem().message);
        Ok(xml(status, &element("error").with_all([condition, why])))
    }
}

const fn namespace(is_card: bool) -> &'static str {
    if is_card { CARDDAV } else { CALDAV }
}

pub(crate) fn xml(status: StatusCode, root: &Xml) -> Response {
    http::whole(status, XML, root.document().into())
}

pub(crate) fn text(status: StatusCode, text: &str) -> Response {
    http::whole(status, "text/plain; charset=utf-8", format!("{text}\n").into())
}

impl From<GroupwareError> for DavError {
    fn from(error: GroupwareError) -> Self {
        Self::Groupware(error)
    }
}

impl From<calendar::CalendarError> for DavError {
    fn from(error: calendar::CalendarError) -> Self {
        Self::Groupware(error.into())
    }
}

impl From<Problem> for DavError {
    fn from(problem: Problem) -> Self {
        Self::Groupware(problem.into())
    }
}

impl From<Malformed> for DavError {
    fn from(Malformed(why): Malformed) -> Self {
        Self::Status(StatusCode::BAD_REQUEST, why)
    }
}

impl From<BadReport> for DavError {
    fn from(error: BadReport) -> Self {
        match error {
            BadReport::Malformed(why) => why.into(),
            BadReport::Precondition(namespace, name) => Self::forbidden(Xml::new(namespace, name)),
        }
    }
}
