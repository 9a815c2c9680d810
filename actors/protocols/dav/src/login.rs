//! Who sends a request: a client with a password, or, for files only, the app with its session.

use directory::credentials::{CredentialRef, Purpose};
use http_listener::{
    Site,
    http::{self, Request, Response},
    login,
};
use hyper::header::AUTHORIZATION;
use message::AccountId;
use operation_schema::Problem;
use store::record::directory::Protocol;

/// The protocol for which a credential must stay valid while an upload or download runs, and while a push subscription exists.
pub(crate) const PURPOSE: Purpose = Purpose::Live(Protocol::Dav);

/// The credential of an account, or the response that refuses the request.
pub(crate) async fn credential(site: &Site, request: &Request) -> Result<CredentialRef, Response> {
    if !is_from_app(request) {
        return login::basic_credential(site, request, Protocol::Dav).await;
    }
    // The refusal has no Basic challenge, because the browser would show its login dialog.
    of_session(site, request).await.map_err(|why| http::problem(&why))
}

/// Whether a request comes from our web app. A page that is still open after a logout has no cookie, but the browser says where its
/// requests come from.
fn is_from_app(request: &Request) -> bool {
    request.head.uri.path().starts_with("/dav/files/")
        && !request.head.headers.contains_key(AUTHORIZATION)
        && (login::has_session_cookie(request) || request.header("sec-fetch-site") == Some("same-origin"))
}

async fn of_session(site: &Site, request: &Request) -> Result<CredentialRef, Problem> {
    login::ready(site).await?;
    let credential = login::authenticate(site, request)?;

    let directory = site.logins.directory.snapshot();
    let is_owner = |account: &AccountId| {
        let address = directory.address(*account);
        address.is_some_and(|address| credential.as_owner_of(address).is_some())
    };
    let account = credential.caller.account.map(|(_, account)| account);
    account
        .filter(is_owner)
        .and_then(|_| directory.credential_of_caller(&credential.caller))
        .ok_or_else(|| Problem::not_allowed("files need the session of an account"))
}
