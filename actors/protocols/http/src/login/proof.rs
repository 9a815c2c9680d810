//! The request with which a session [proves](access::proof) that its user is at the keyboard, and the answer that asks for that.

use access::{
    Credential,
    passkeys::{self, PasskeyLogin},
    proof,
    totp::{self, CodeResult},
};
use hyper::StatusCode;
use operation_schema::{Problem, ProblemKind};
use serde_json::{Value, json};

use super::{
    Slot,
    account::{LoginForm, OwnRequest, code_required, wrong_code},
    authenticate, describe,
    passkeys::relying_party,
    refuse,
};
use crate::{
    Site,
    http::{self, Request, Response},
};

/// Turns an error into a response. An error that asks for re-authentication names the accepted kinds in the member `proofs`.
///
/// # Errors
/// Returns the error unchanged if it does not ask for re-authentication.
pub fn ask_for_proof(site: &Site, credential: &Credential, problem: Problem) -> Result<Response, Problem> {
    if !proof::is_refusal(&problem) {
        return Err(problem);
    }

    let mut details = http::problem_details(&problem);
    if let Value::Object(members) = &mut details {
        members.insert("proofs".to_owned(), json!(credential.proofs(&site.config)));
    }
    let body = details.to_string().into();
    Ok(http::whole(
        StatusCode::FORBIDDEN,
        "application/problem+json",
        body,
    ))
}

/// Re-authenticates a session, with the password and a code, or with the answer of a passkey.
pub(super) async fn give(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let own = OwnRequest::of(site, request)?;
    let form = LoginForm::read(request).await?;

    let mechanism = if let Ok(assertion) = form.object("credential") {
        check_passkey(site, request, &own, assertion).await?;
        "passkey"
    } else {
        own.check_password(site, request, &form, "password").await?;
        match totp::verify(&own.context, own.owner, form.text("code").unwrap_or_default()).await? {
            CodeResult::Passed => "password",
            CodeResult::Required => return Ok(code_required()),
            CodeResult::Wrong => {
                return Err(keeping_session(wrong_code(site, request, &own.call.caller.name)));
            }
        }
    };

    // The session may have ended while the password was hashed.
    let credential = authenticate(site, request)?;
    accept(site, request, Slot::of(request)?, credential, mechanism)
}

async fn check_passkey(
    site: &Site,
    request: &Request,
    own: &OwnRequest,
    assertion: &Value,
) -> Result<(), Problem> {
    let (_, account) = own.owner;
    let reason = match passkeys::log_in(&site.admin, assertion, &relying_party(request)).await? {
        PasskeyLogin::Passed(owner, _) if owner == account => return Ok(()),
        PasskeyLogin::Passed(..) => "the passkey belongs to another account",
        PasskeyLogin::Refused(reason) => reason,
    };

    let error = refuse(site, request.peer, "passkey", &own.call.caller.name, reason);
    Err(keeping_session(error).in_field("credential"))
}

/// Turns an error into status 403 instead of 401, because our pages take 401 for the end of their session.
pub(super) fn keeping_session(error: Problem) -> Problem {
    Problem {
        kind: ProblemKind::NotAllowed,
        ..error
    }
}

/// Completes a successful re-authentication: sets the cookie that records it, and answers with the description of the session.
pub(super) fn accept(
    site: &Site,
    request: &Request,
    slot: Slot,
    credential: Credential,
    mechanism: &str,
) -> Result<Response, Problem> {
    let snapshot = site.logins.directory.snapshot();
    let cookie = proof::seal(&snapshot, &credential.id, site.admin.clock.timestamp())?;
    let credential = credential.with_proof(&cookie);

    let (peer, who) = (request.peer, &credential.caller);
    tracing::info!(target: "angarium::security", %peer, mechanism, %who, "the user of a session has given a proof");

    let description = http::json(&describe(site, &credential));
    Ok(slot.proof_cookie().set(request, &cookie.0, description))
}
