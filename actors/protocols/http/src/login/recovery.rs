//! The requests about forgotten passwords. Codes come only in bodies, so a mail scanner that follows a link changes nothing.

use access::{
    CredentialSecret,
    recovery::{
        address::{self, Confirmation},
        reset::{self, ResetLink, ResetResult, SecondProof},
    },
};
use auth::LoginName;
use hyper::{Method, StatusCode};
use message::EmailAddress;
use operation_schema::{Problem, ProblemKind};
use serde_json::json;

use super::{
    account::{LoginForm, OwnRequest, read_first_form},
    no_content,
    passkeys::relying_party,
    refuse,
};
use crate::{
    Site,
    http::{self, Request, Response},
};

/// The longest login name in bytes. A longer name is no address, and would only fill the log.
const MAX_NAME_BYTES: usize = 320;

/// Mails a confirmation link to the address that the owner of an account has chosen.
pub(super) async fn set_address(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let (own, form) = OwnRequest::confirmed(site, request, "password").await?;
    let Ok(to) = EmailAddress::parse_utf8(form.text("recovery_address")?.trim()) else {
        return Err(Problem::usage("this is not a mail address").in_field("recovery_address"));
    };

    let account = site.logins.directory.snapshot().address(own.owner.1).cloned();
    let account = account.ok_or_else(|| Problem::unauthorized("the account is deleted"))?;
    Box::pin(address::propose(&own.context, &own.call, &account, to)).await?;
    Ok(no_content())
}

/// Describes a confirmation link. A PUT request also redeems the link.
pub(super) async fn confirmation(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let form = read_first_form(site, request).await?;
    let Some(confirmation) = Confirmation::find(&site.admin, &code_of(&form)?).await? else {
        return Err(ended_link(site, request));
    };

    let answer = json!({
        "address": confirmation.account().shown().to_string(),
        "recovery_address": confirmation.recovery_address().shown().to_string(),
    });
    if request.head.method == Method::PUT {
        Box::pin(confirmation.confirm(request.peer.ip().to_canonical())).await?;
    }
    Ok(http::json(&answer))
}

/// Handles the form "Forgot your password?". Nothing here may look at the account, so that the response cannot reveal whether it
/// exists.
pub(super) async fn request_link(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let form = read_first_form(site, request).await?;
    if !site.config.auth.password_reset {
        return Err(Problem::not_allowed(
            "this server does not let users reset their passwords",
        ));
    }
    let given = form.text("address")?.trim();
    if given.len() > MAX_NAME_BYTES {
        return Err(http::invalid("address", "is too long"));
    }

    let peer = request.peer.ip().to_canonical();
    if let Err(wait) = site.logins.limits.reset_request(peer) {
        return Err(Problem::too_many(
            "too many requests for a link; try again later",
            wait,
        ));
    }
    let name = LoginName::new(given, site.logins.default_domain.as_ref());
    let name = site.logins.directory.resolve_login_name(name).await?;
    reset::request(site.admin.clone(), name.key().to_owned(), peer);

    let mut response = http::json(&json!({"valid_seconds": site.config.auth.reset_link_lifetime.as_secs()}));
    *response.status_mut() = StatusCode::ACCEPTED;
    Ok(response)
}

/// Says which account a reset link is for, and which second factors can be used with it.
pub(super) async fn describe_link(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let form = read_first_form(site, request).await?;
    let Some(link) = ResetLink::find(&site.admin, code_of(&form)?).await? else {
        return Err(ended_link(site, request));
    };

    Ok(http::json(&json!({
        "address": link.account().shown().to_string(),
        "totp": link.has_totp(),
        "passkey": link.has_passkeys(),
    })))
}

/// Sets the password. No session begins, so all rules of a login still apply.
pub(super) async fn reset_password(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let form = read_first_form(site, request).await?;
    let Some(link) = ResetLink::find(&site.admin, code_of(&form)?).await? else {
        return Err(ended_link(site, request));
    };

    let party = relying_party(request);
    let proof = if let Ok(credential) = form.object("credential") {
        SecondProof::Passkey(credential, &party)
    } else if let Ok(code) = form.text("code") {
        SecondProof::Code(code)
    } else {
        SecondProof::Nothing
    };

    let address = link.account().shown().to_string();
    let peer = request.peer;
    match Box::pin(link.reset(form.text("password")?, proof, peer.ip().to_canonical())).await? {
        ResetResult::Done => Ok(http::json(&json!({"address": address}))),
        ResetResult::Refused(reason) => Err(Problem {
            kind: ProblemKind::NotAllowed,
            ..refuse(site, peer, "recovery link", &address, reason)
        }),
    }
}

fn code_of(form: &LoginForm) -> Result<CredentialSecret, Problem> {
    Ok(CredentialSecret(form.text("link")?.to_owned()))
}

fn ended_link(site: &Site, request: &Request) -> Problem {
    super::refuse_unknown(
        site,
        request.peer,
        "recovery link",
        "the link was used or has expired",
    )
}
