//! The requests about passkeys: managing the passkeys of the session's account, and logging in with a passkey.

use access::passkeys::{self, PasskeyLogin, RelyingParty};
use operation_schema::Problem;
use runtime::admin::Sensitivity;
use serde_json::json;
use store::record::directory::Protocol;

use super::{
    account::{LoginForm, OwnRequest, check_first_request, read_first_form},
    ask_for_proof, authenticate, begin_session, no_content, origin, refuse_unknown,
};
use crate::{
    Site,
    http::{self, Request, Response},
};

pub(super) fn relying_party(request: &Request) -> RelyingParty {
    // Behind a proxy that ends TLS, the browser has https and the request has not.
    let with_tls = format!("https://{}", request.authority().unwrap_or_default());
    RelyingParty {
        host: request.host(),
        origins: vec![
            origin(request).to_ascii_lowercase(),
            with_tls.to_ascii_lowercase(),
        ],
    }
}

pub(super) async fn list(site: &Site, request: &Request) -> Result<Response, Problem> {
    if authenticate(site, request)?.caller.account.is_none() {
        return Ok(http::json(&json!({"items": []})));
    }

    let own = OwnRequest::of(site, request)?;
    let known = passkeys::of_account(&own.context, own.owner).await?;
    let items = Vec::from_iter(known.iter().map(passkeys::describe));
    Ok(http::json(&json!({"items": items})))
}

/// Begins the registration of a passkey. The password is checked already in this step, so that a wrong password leaves no passkey
/// on the device that the server does not know.
pub(super) async fn propose(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let (own, _) = OwnRequest::confirmed(site, request, "password").await?;
    let party = relying_party(request);
    let options = passkeys::creation_options(&own.context, own.owner, &own.call.caller.name, &party).await?;
    Ok(http::json(&options))
}

pub(super) async fn add(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let (own, form) = OwnRequest::confirmed(site, request, "password").await?;
    let name = form.text("name")?;
    let credential = form.object("credential")?;
    let party = relying_party(request);

    let passkey = passkeys::add(&own.context, &own.call, own.owner, name, credential, &party).await?;
    Ok(http::json(&passkeys::describe(&passkey)))
}

pub(super) async fn remove(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let credential = authenticate(site, request)?;
    if let Err(refusal) = credential.require_proof(Sensitivity::Sensitive, None) {
        return ask_for_proof(site, &credential, refusal);
    }

    let own = OwnRequest::with(credential, site, request)?;
    let form = LoginForm::read(request).await?;
    passkeys::remove(&own.context, &own.call, own.owner, form.text("id")?).await?;
    Ok(no_content())
}

pub(super) fn begin_login(site: &Site, request: &Request) -> Result<Response, Problem> {
    check_first_request(site, request)?;
    let snapshot = site.logins.directory.snapshot();
    let options =
        passkeys::request_options(&snapshot, &relying_party(request), site.admin.clock.timestamp())?;
    Ok(http::json(&options))
}

/// Finishes a login with a passkey. The device has verified its user, so the passkey stands in for both the password and the second
/// factor.
pub(super) async fn finish_login(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let form = read_first_form(site, request).await?;
    let party = relying_party(request);
    let is_remembered = form.asks_to_remember()?;

    match passkeys::log_in(&site.admin, form.object("credential")?, &party).await? {
        PasskeyLogin::Passed(account, user) => {
            site.logins
                .record(account, Protocol::Web, request.peer.ip(), "passkey", None);
            begin_session(site, request, user.remembered(is_remembered), "passkey").await
        }
        PasskeyLogin::Refused(why) => Err(refuse_unknown(site, request.peer, "passkey", why)),
    }
}
