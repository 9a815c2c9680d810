//! Exchange ActiveSync on the web listener.

use operations::Problem;
use web::{
    Site,
    http::{Request, Response},
};

/// Whether a request is one of ActiveSync.
#[must_use]
pub fn handles(request: &Request) -> bool {
    let path = request.head.uri.path().trim_end_matches('/');
    path.eq_ignore_ascii_case("/Microsoft-Server-ActiveSync")
}

/// Answers a request.
///
/// # Errors
/// Why it is refused.
pub async fn respond(_: &Site, _: Request) -> Result<Response, Problem> {
    Err(Problem::not_found("there is nothing at this path"))
}
