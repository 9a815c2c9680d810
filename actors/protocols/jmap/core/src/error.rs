//! Converts the errors of the store and of operations to JMAP errors.

use jmap::JmapError;
use operation_schema::{Problem, ProblemKind};
use store::{apply::Rejected, blob::BlobError, engine::remote::is_outage, propose::ProposeError};

/// The result of a method. A [`JmapError`] becomes a [`Problem`] like any other error, and [`explain`] gets it back.
pub type Result<T, E = Problem> = std::result::Result<T, E>;

/// How often a change is tried. An attempt fails only if another writer has succeeded meanwhile: IMAP, DAV, or a request on
/// another node. The limit is far above the number of requests that a client may have in progress.
pub const MAX_ATTEMPTS: usize = 100;

/// Repeats a read and its conditional write while the store rejects the write as stale.
pub async fn retry_stale<T, F: Future<Output = Result<T>>>(mut attempt: impl FnMut() -> F) -> Result<T> {
    let is_stale = |why: &Problem| {
        matches!(&why.kind, ProblemKind::Error(error)
            if matches!(error.downcast_ref(), Some(ProposeError::Rejected(Rejected::Stale(_)))))
    };
    for _ in 1..MAX_ATTEMPTS {
        match attempt().await {
            Err(why) if is_stale(&why) => {}
            outcome => return outcome,
        }
    }
    attempt().await
}

/// What the client is told about an object or a call that has failed.
#[must_use]
pub fn explain(problem: Problem) -> JmapError {
    let kind = match (&problem.kind, &problem.field) {
        (ProblemKind::Usage | ProblemKind::Malformed, Some(field)) => {
            return JmapError::invalid_property(field, problem.message);
        }
        (ProblemKind::Usage | ProblemKind::Malformed | ProblemKind::WrongType, _) => "invalidProperties",
        (ProblemKind::NotFound, _) => "notFound",
        (
            ProblemKind::Unauthorized
            | ProblemKind::NotAllowed
            | ProblemKind::WrongMethod
            | ProblemKind::Failed,
            _,
        ) => "forbidden",
        (ProblemKind::TooLarge, _) => "tooLarge",
        (ProblemKind::Outdated, _) => "stateMismatch",
        (ProblemKind::TooMany(_), _) => "rateLimit",
        (ProblemKind::Unavailable | ProblemKind::NoServer, _) => "serverUnavailable",
        (ProblemKind::Error(error), _) if is_outage(&**error) => "serverUnavailable",
        (ProblemKind::Error(error), _) => {
            if let Some(error) = error.downcast_ref::<JmapError>() {
                return error.clone();
            }
            let kind = match (error.downcast_ref(), error.downcast_ref()) {
                (Some(ProposeError::Rejected(why)), _) => rejection(why),
                (Some(ProposeError::Overloaded), _) => Some("serverUnavailable"),
                (
                    _,
                    Some(
                        BlobError::Overloaded
                        | BlobError::Full
                        | BlobError::Bucket(_)
                        | BlobError::Encryption(_),
                    ),
                ) => Some("serverUnavailable"),
                (_, Some(BlobError::TooLarge { .. })) => Some("tooLarge"),
                _ => None,
            };
            let Some(kind) = kind else {
                tracing::error!(target: "angarium::web", %problem, "a JMAP method failed");
                return JmapError::new("serverFail").because("the log of the server has the reason");
            };
            kind
        }
    };
    JmapError::new(kind).because(problem.message)
}

fn rejection(why: &Rejected) -> Option<&'static str> {
    Some(match why {
        Rejected::Damaged(_) | Rejected::Unreadable(_) | Rejected::Broken(_) => return None,
        Rejected::OverQuota { .. } | Rejected::TenantLimit { .. } => "overQuota",
        Rejected::DailyLimit { .. } => "rateLimit",
        Rejected::TooLarge { .. } => "tooLarge",
        Rejected::Stale(_) | Rejected::StateChanged => "stateMismatch",
        Rejected::NoSuchMailbox
        | Rejected::NoSuchMessage
        | Rejected::NoSuchScript
        | Rejected::NoSuchCollection => "notFound",
        _ => "forbidden",
    })
}

/// Like [`explain`], for a method-level error, whose types differ from those of a SetError. RFC 8620 §3.6.2
pub(crate) fn explain_call(problem: Problem) -> JmapError {
    let mut error = explain(problem);
    error.kind = match error.kind {
        "invalidProperties" => "invalidArguments",
        "tooLarge" => "requestTooLarge",
        other => other,
    };
    error
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_a_stale_write_is_repeated() {
        let mut rejections = [Rejected::Stale(""), Rejected::Stale(""), Rejected::NoSuchAccount].into_iter();
        let attempt = || {
            std::future::ready(
                rejections
                    .next()
                    .map_or(Ok(()), |why| Err(ProposeError::Rejected(why).into())),
            )
        };
        let outcome = retry_stale(attempt).now_or_never().unwrap();
        assert_eq!(explain(outcome.unwrap_err()).kind, "forbidden");
    }
}
