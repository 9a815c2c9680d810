//! HTTP Basic authentication (RFC 7617), for JMAP, DAV and ActiveSync. Their clients send the password with every request; the
//! authenticator caches correct passwords, so that they are not hashed again.

use auth::{AppPassword, LoginName, Secret};
use data_encoding::BASE64;
use directory::credentials::CredentialRef;
use hyper::header::WWW_AUTHENTICATE;
use message::id::AccountId;
use operation_schema::{Problem, ProblemKind};
use store::record::directory::Protocol;

use super::account::check_password;
use crate::{
    Site,
    http::{self, Request, Response},
};

/// The value of `WWW-Authenticate`.
pub const CHALLENGE: &str = r#"Basic realm="Angarium", charset="UTF-8""#;

/// Checks that this node answers requests, and waits until it has all that other nodes have acknowledged: the previous
/// request of the client may have gone to one of them.
///
/// # Errors
/// When the node is not ready.
pub async fn ready(site: &Site) -> Result<(), Problem> {
    if let Some(why) = site.admin.unready() {
        return Err(Problem::unavailable(format!("this node is not ready: {why}")));
    }
    site.logins.directory.catch_up().await
}

/// The account that sends a request, once this node is [`ready`]. A restricted app password is refused.
///
/// # Errors
/// Fails with the HTTP response that refuses the request.
pub async fn basic(site: &Site, request: &Request, protocol: Protocol) -> Result<AccountId, Response> {
    let (account, credential) = log_in(site, request, protocol)
        .await
        .map_err(|problem| refusal(&problem))?;

    let access = site.logins.directory.snapshot().access_of(&credential);
    match access.require_unrestricted("this request") {
        Ok(()) => Ok(account),
        Err(problem) => Err(refusal(&problem)),
    }
}

/// Like [`basic`], but returns the credential, for whatever outlasts the request. The credential always has an account. It may be a
/// restricted app password, so the caller must keep to its [access](directory::DirectorySnapshot::access_of).
///
/// # Errors
/// Fails with the HTTP response that refuses the request.
pub async fn basic_credential(
    site: &Site,
    request: &Request,
    protocol: Protocol,
) -> Result<CredentialRef, Response> {
    match log_in(site, request, protocol).await {
        Ok((_, credential)) => Ok(credential),
        Err(problem) => Err(refusal(&problem)),
    }
}

fn refusal(problem: &Problem) -> Response {
    let mut response = http::problem(problem);
    if matches!(problem.kind, ProblemKind::Unauthorized) {
        http::set(&mut response, WWW_AUTHENTICATE, CHALLENGE);
    }
    response
}

async fn log_in(
    site: &Site,
    request: &Request,
    protocol: Protocol,
) -> Result<(AccountId, CredentialRef), Problem> {
    // Check for TLS before sending the challenge, so that the client does not send the password.
    if !request.is_secure && !request.peer.ip().is_loopback() {
        return Err(Problem::not_allowed("passwords are accepted only over HTTPS"));
    }
    let (name, password) = credentials(request).ok_or_else(|| Problem::unauthorized("log in"))?;
    ready(site).await?;
    // Phones that are set up for Exchange may send `domain\user`.
    let name = match name.split_once('\\') {
        Some((domain, user)) if domain.contains('.') && !user.contains('@') => format!("{user}@{domain}"),
        Some((_, user)) => user.to_owned(),
        None => name,
    };
    let name = LoginName::new(&name, site.logins.default_domain.as_ref());
    let given = AppPassword::parse(&password);
    let credential = check_password(site, request, protocol, &name, password).await?;
    let Some(
        credential @ CredentialRef {
            account: Some(account),
            ..
        },
    ) = credential
    else {
        return Err(Problem::unauthorized("wrong address or password"));
    };

    site.logins.limits.authenticated(request.peer.ip());
    site.logins
        .record(account, protocol, request.peer.ip(), "BASIC", given.as_ref());
    Ok((account, credential))
}

/// The name of the app password with which an account has sent a request, if it is one.
#[must_use]
pub fn app_password(site: &Site, request: &Request, account: AccountId) -> Option<String> {
    site.logins
        .app_password(account, &AppPassword::parse(&credentials(request)?.1)?)
}

fn credentials(request: &Request) -> Option<(String, Secret)> {
    let field = request.header("authorization")?.split_once(' ');
    let (_, encoded) = field.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))?;
    // Older clients ignore the charset of the challenge, and send ISO 8859-1.
    let text = String::from_utf8(BASE64.decode(encoded.trim().as_bytes()).ok()?)
        .unwrap_or_else(|other| other.as_bytes().iter().copied().map(char::from).collect());
    let (name, password) = text.split_once(':').filter(|(name, _)| !name.is_empty())?;
    Some((name.to_owned(), Secret::new(password)))
}
