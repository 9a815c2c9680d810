//! Who sends a request, and the paths below `/api/v1/session`, where people log in.

mod account;
mod basic;
mod browser;
mod entrance;
pub(crate) mod loading;
mod oidc;
mod passkeys;
mod proof;
mod recovery;
mod slot;

use std::{net::SocketAddr, time::Duration};

pub use access::Credential;
use access::{CredentialSecret, Presented, sessions::SessionUser};
use hyper::StatusCode;
use limits::Offence;
use operation_schema::{Level, Problem, ProblemKind, Scope, Time};
use runtime::admin::AdminContext;
use serde_json::{Value, json};
use store::record::directory::Protocol;

pub use self::{
    basic::{CHALLENGE, app_password, basic, basic_credential, ready},
    browser::{is_same_origin, origin},
    entrance::Entrance,
    oidc::LoginProvider,
    proof::ask_for_proof,
};
use self::{browser::redirect, slot::Slot};
use crate::{
    Site,
    http::{self, Request, Response},
};

/// Where the paths of [`respond`] begin.
const PATH: &str = "/api/v1/session";

/// A request with this header field does not keep a session alive.
pub const BACKGROUND: &str = "x-background";

/// When a client whose address is throttled may try again.
const RETRY: Duration = Duration::from_secs(60);

/// The token or session of a request. It reads only memory.
///
/// # Errors
/// Fails if the request has no valid token or session, the token is restricted, or another site has made the browser send the
/// request.
pub fn authenticate(site: &Site, request: &Request) -> Result<Credential, Problem> {
    authenticate_with(Credential::verify, site, request)
}

/// Like [`authenticate`], but also takes restricted tokens. The caller must keep to [`Credential::access`].
///
/// # Errors
/// Fails if there is no valid token or session, or this entrance does not accept it.
pub fn authenticate_at(entrance: Entrance, site: &Site, request: &Request) -> Result<Credential, Problem> {
    let credential = presented(Credential::verify, site, request)?;
    entrance.admit(&credential)?;
    Ok(credential)
}

/// Like [`authenticate`], but also accepts a session that is overdue in setting up a required second factor. Such a session may
/// only describe itself and set up the factor.
fn authenticate_for_setup(site: &Site, request: &Request) -> Result<Credential, Problem> {
    authenticate_with(Credential::verify_for_setup, site, request)
}

type Verifier = fn(&AdminContext, &Presented<'_>) -> Result<Option<Credential>, Problem>;

fn authenticate_with(verifier: Verifier, site: &Site, request: &Request) -> Result<Credential, Problem> {
    let credential = presented(verifier, site, request)?;
    credential.access().require_unrestricted("this request")?;
    Ok(credential)
}

/// The valid token or session of a request, restricted or not.
fn presented(verifier: Verifier, site: &Site, request: &Request) -> Result<Credential, Problem> {
    if !request.head.headers.contains_key("authorization") {
        return session_in(Slot::of(request)?, verifier, site, request);
    }
    let field = request
        .header("authorization")
        .and_then(|field| field.split_once(' '));
    let token = field.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let (_, token) = token.ok_or_else(|| Problem::unauthorized("expected a bearer token"))?;
    let credential = verify(
        verifier,
        site,
        request,
        &CredentialSecret(token.trim().to_owned()),
        false,
    )
    .inspect_err(|error| {
        if matches!(error.kind, ProblemKind::Unavailable) {
            log_deferred(request.peer, "token", &error.message);
        }
    })?;
    let credential =
        credential.ok_or_else(|| refuse(site, request.peer, "token", "", "the token is unknown"))?;
    site.logins.limits.authenticated(request.peer.ip());
    Ok(credential)
}

/// The session whose cookie is in a slot (one of a browser's numbered sessions), with its last re-authentication if there was one.
fn session_in(slot: Slot, verifier: Verifier, site: &Site, request: &Request) -> Result<Credential, Problem> {
    let secret = slot.cookie().of(request);
    let secret = secret.ok_or_else(|| Problem::unauthorized("log in, or send a bearer token"))?;
    browser::check_forgery(request)?;

    let credential = session(verifier, site, request, &secret)?;
    slot.check_account(credential.caller.account.map(|(_, account)| account))?;

    Ok(match slot.proof_cookie().of(request) {
        Some(proof) => credential.with_proof(&proof),
        None => credential,
    })
}

/// Whether a request has the cookie of a session, valid or not.
#[must_use]
pub fn has_session_cookie(request: &Request) -> bool {
    Slot::of(request).is_ok_and(|slot| slot.cookie().of(request).is_some())
}

fn verify(
    verifier: Verifier,
    site: &Site,
    request: &Request,
    secret: &CredentialSecret,
    is_cookie: bool,
) -> Result<Option<Credential>, Problem> {
    let (peer, is_console) = (request.peer.ip().to_canonical(), is_console(site, request));
    verifier(
        &site.admin,
        &Presented {
            secret,
            is_cookie,
            peer,
            is_console,
            is_background: request.head.headers.contains_key(BACKGROUND),
        },
    )
}

/// Verifies the secret of a session cookie. An unknown cookie does not count towards a ban, because browsers keep sending the
/// cookies of ended sessions.
fn session(
    verifier: Verifier,
    site: &Site,
    request: &Request,
    secret: &CredentialSecret,
) -> Result<Credential, Problem> {
    verify(verifier, site, request, secret, true)?
        .ok_or_else(|| Problem::unauthorized("the session has ended; log in again"))
}

/// Whether a session was refused only until the directory has loaded. The client must not take that for the end of the session.
fn must_wait(site: &Site, error: &Problem) -> bool {
    matches!(error.kind, ProblemKind::Unavailable) && site.logins.directory.is_loading()
}

/// Like [`refuse`], for a secret that does not name its tenant. While any tenant is still loading, the secret may be valid, so the
/// login is only deferred.
fn refuse_unknown(site: &Site, peer: SocketAddr, mechanism: &str, reason: &str) -> Problem {
    if !site.logins.directory.snapshot().is_complete() {
        log_deferred(peer, mechanism, reason);
        return directory::still_loading();
    }
    refuse(site, peer, mechanism, "", reason)
}

fn log_deferred(peer: SocketAddr, mechanism: &str, reason: &str) {
    tracing::warn!(target: "angarium::security", %peer, protocol = "web", mechanism, reason, "a log-in was deferred");
    telemetry::AUTH_LOGINS_DEFERRED.count(1);
}

fn is_console(site: &Site, request: &Request) -> bool {
    config::Network::any_contains(&site.config.web.console, request.peer.ip())
}

/// Logs a failed log-in, and counts it towards a ban.
fn refuse(site: &Site, peer: SocketAddr, mechanism: &str, account: &str, reason: &str) -> Problem {
    refuse_for(Protocol::Web, site, peer, mechanism, account, reason)
}

fn refuse_for(
    protocol: Protocol,
    site: &Site,
    peer: SocketAddr,
    mechanism: &str,
    account: &str,
    reason: &str,
) -> Problem {
    tracing::warn!(target: "angarium::security", %peer, protocol = protocol.word(), mechanism, account, reason, "a log-in was refused");
    site.logins.limits.offence(peer.ip(), Offence::AuthFailure);
    telemetry::AUTH_LOGINS_FAILED.count(1);
    Problem::unauthorized(reason)
}

/// Answers a request for `/api/v1/session` or a path below it.
///
/// # Errors
/// Fails with the reason why the request is refused.
pub async fn respond(site: &Site, mut request: Request) -> Result<Response, Problem> {
    let (method, uri) = (request.head.method.clone(), request.head.uri.clone());
    let (request, has_oidc) = (&mut request, site.config.oidc.issuer.is_some());
    let has_oidc_for_accounts = has_oidc && site.config.oidc.account_claim.is_some();
    let path = uri.path().strip_prefix(PATH).unwrap_or_default();
    // These paths may concern an account of any tenant.
    if matches!(
        path,
        "/recovery-confirmation" | "/reset-request" | "/reset" | "/oidc/callback"
    ) {
        site.logins
            .directory
            .wait_for(None, directory::LOADING_LIMIT)
            .await?;
    }

    match (method.as_str(), path) {
        ("GET", "") => match authenticate_for_setup(site, request) {
            Err(error) if must_wait(site, &error) => Err(error),
            Err(_) if parameter(request, "optional") == "true" => Ok(http::json(&Value::Null)),
            credential => Ok(http::json(&describe(site, &credential?))),
        },
        ("POST", "") => account::log_in(site, request).await,
        ("DELETE", "") => log_out(site, request).await,
        ("GET", "/methods") => Ok(http::json(&json!({
            "oidc": has_oidc && is_console(site, request),
            "oidc_for_accounts": has_oidc_for_accounts,
            "password_reset": site.config.auth.password_reset,
            "hostname": site.config.server.hostname.as_str(),
        }))),

        ("POST", "/proof") => proof::give(site, request).await,
        ("PUT", "/recovery") => recovery::set_address(site, request).await,
        ("POST" | "PUT", "/recovery-confirmation") => recovery::confirmation(site, request).await,
        ("POST", "/reset-request") => recovery::request_link(site, request).await,
        ("POST", "/reset") => recovery::describe_link(site, request).await,
        ("PUT", "/reset") => recovery::reset_password(site, request).await,
        ("POST", "/invitation") => account::accept_invitation(site, request).await,
        ("GET", "/oidc") if has_oidc_for_accounts => Ok(oidc::begin(site, request, Slot::of(request)?).await),
        ("GET", "/oidc/callback") if has_oidc_for_accounts => Ok(oidc::finish(site, request).await),
        ("PUT", "/password") => account::change_password(site, request).await,
        ("POST", "/totp") => account::propose_totp(site, request).await,
        ("PUT", "/totp") => account::enable_totp(site, request).await,
        ("DELETE", "/totp") => account::disable_totp(site, request).await,
        ("GET", "/passkeys") => passkeys::list(site, request).await,
        ("POST", "/passkeys") => passkeys::propose(site, request).await,
        ("PUT", "/passkeys") => passkeys::add(site, request).await,
        ("DELETE", "/passkeys") => passkeys::remove(site, request).await,
        ("POST", "/passkey-login") => passkeys::begin_login(site, request),
        ("PUT", "/passkey-login") => passkeys::finish_login(site, request).await,
        ("GET", "/link" | "/oidc" | "/oidc/callback") if !is_console(site, request) => Err(
            Problem::not_allowed(format!("{} is not in web.console", request.peer.ip())),
        ),
        ("GET", "/link") => follow_link(site, request).await,
        ("GET", "/oidc") if has_oidc => Ok(oidc::begin(site, request, Slot::of(request)?).await),
        ("GET", "/oidc/callback") if has_oidc => Ok(oidc::finish(site, request).await),
        _ => Err(Problem::not_found(
            "there is nothing for this method at this path",
        )),
    }
}

/// A value in the query; empty if there is none.
fn parameter(request: &Request, wanted: &str) -> String {
    let found = request.query().find(|(name, _)| name == wanted);
    found.map(|(_, value)| value.into_owned()).unwrap_or_default()
}

fn describe(site: &Site, credential: &Credential) -> Value {
    let (caller, details) = (&credential.caller, credential.details());
    let snapshot = site.logins.directory.snapshot();
    let account = caller.account.map(|(_, account)| account);
    let deadline = credential.factor_deadline();
    json!({
        "id": credential.id,
        "name": caller.name,
        "address": account.and_then(|account| snapshot.address(account)).map(ToString::to_string),
        "role": details.role,
        "scopes": Vec::from_iter(caller.scopes.iter().map(Scope::name)),
        "tenant": details.tenant,
        "domains": details.domains,
        "hostname": site.config.server.hostname.as_str(),
        "totp": account.is_some_and(|account| snapshot.access.second_factors.contains(&account)),
        "totp_required": account.is_some_and(|account| account::must_keep_totp(site, account)),
        "totp_deadline": deadline.map(Time),
        "totp_overdue": deadline.is_some_and(|deadline| deadline <= site.admin.clock.timestamp()),
        "remembered": credential.is_remembered(),
        "lapsed_role": credential.lapsed_role(),
        "proofs": credential.proofs(&site.config),
        "proved_until": credential.proved_until().map(Time),
    })
}

/// Begins a session in the slot that the request names. A browser can have several sessions, each in a numbered slot.
async fn begin_session(
    site: &Site,
    request: &Request,
    user: SessionUser,
    mechanism: &str,
) -> Result<Response, Problem> {
    begin_session_in(Slot::of(request)?, site, request, user, mechanism).await
}

/// Begins a session and describes it. The cookie is always new, which prevents session fixation; the slot's old session ends.
async fn begin_session_in(
    slot: Slot,
    site: &Site,
    request: &Request,
    user: SessionUser,
    mechanism: &str,
) -> Result<Response, Problem> {
    end_session(site, request, slot).await?;
    let (peer, client) = (request.peer, request.header("user-agent").unwrap_or_default());
    let secret = user.begin(&site.admin, peer.ip().to_canonical(), client).await?;
    let credential = session(Credential::verify_for_setup, site, request, &secret)?;
    let who = &credential.caller;
    if who.reach.level() > Level::Account {
        tracing::info!(target: "angarium::security", %peer, mechanism, %who, "an administrator logged in");
    } else {
        tracing::debug!(target: "angarium::security", %peer, protocol = "web", mechanism, account = who.name, "a log-in succeeded");
    }
    site.logins.limits.authenticated(peer.ip());
    telemetry::AUTH_LOGINS_SUCCEEDED.count(1);

    let cookie = if credential.is_remembered() {
        slot.cookie().remembered()
    } else {
        slot.cookie()
    };
    Ok(cookie.set(request, &secret.0, http::json(&describe(site, &credential))))
}

async fn end_session(site: &Site, request: &Request, slot: Slot) -> Result<(), Problem> {
    let snapshot = site.logins.directory.snapshot();
    match slot
        .cookie()
        .of(request)
        .and_then(|secret| secret.find(&snapshot))
    {
        Some(session) if session.record.is_session() => session.delete(&site.admin).await,
        _ => Ok(()),
    }
}

/// Ends the one session of the browser that the request names with `?slot=`, or else all sessions of the browser.
async fn log_out(site: &Site, request: &Request) -> Result<Response, Problem> {
    browser::check_forgery(request)?;
    if let Err(error) = authenticate_for_setup(site, request)
        && must_wait(site, &error)
    {
        return Err(error);
    }
    let Some(slot) = Slot::named_by(request)? else {
        return log_out_all(site, request).await;
    };

    if let Some(secret) = slot.cookie().of(request)
        && let Ok(credential) = session(Credential::verify_for_setup, site, request, &secret)
    {
        slot.check_account(credential.caller.account.map(|(_, account)| account))?;
    }
    end_session(site, request, slot).await?;
    Ok(slot.cookie().set(request, "", no_content()))
}

async fn log_out_all(site: &Site, request: &Request) -> Result<Response, Problem> {
    let mut response = no_content();
    for slot in Slot::all() {
        if slot.number == 0 || slot.cookie().of(request).is_some() {
            end_session(site, request, slot).await?;
            response = slot.cookie().set(request, "", response);
        }
    }

    // The webmail keeps mail in the browser, and the user may log out on another page.
    http::set(&mut response, "clear-site-data", "\"storage\"");
    Ok(response)
}

fn no_content() -> Response {
    http::empty(StatusCode::NO_CONTENT)
}

async fn follow_link(site: &Site, request: &Request) -> Result<Response, Problem> {
    let code = CredentialSecret(parameter(request, "code"));
    if let Some(user) = SessionUser::of_link(&site.admin, &code).await? {
        return Ok(redirect("/", begin_session(site, request, user, "link").await?));
    }
    // This does not count towards a ban, because another site can make a browser send this request.
    match request
        .header("accept")
        .is_some_and(|types| types.contains("text/html"))
    {
        true => Ok(redirect("/?login=expired", Response::default())),
        false => Err(Problem::unauthorized(
            "the link was used or has expired; angarium web prints another",
        )),
    }
}
