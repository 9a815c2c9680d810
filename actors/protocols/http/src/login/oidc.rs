//! The login of administrators and users through an OpenID provider: authorization code with PKCE (RFC 7636).
//!
//! State, nonce and code verifier are derived from a secret in a cookie. So a log-in can only be finished by the browser that began
//! it, and the server keeps nothing for clients that have not logged in.

use std::sync::{Arc, OnceLock};

use access::{
    Credential, CredentialSecret,
    proof::LIFETIME as PROOF_LIFETIME,
    sessions::{SessionUser, is_of_provider_user},
};
use auth::LoginName;
use aws_lc_rs::digest::{SHA256, digest};
use config::GroupRole;
use connection::sasl::OpenIdProvider;
use data_encoding::BASE64URL_NOPAD;
use directory::credentials::sessions::is_within;
use message::{AccountId, Timestamp};
use operation_schema::Problem;
use runtime::secret::read_secret;
use serde_json::Value;
use store::record::directory::Protocol;
use tokio::sync::Semaphore;

use super::{
    PATH, Slot, begin_session_in,
    browser::{Cookie, origin, redirect},
    is_console, parameter, proof, refuse, session_in,
};
use crate::{
    Site,
    http::{Request, Response},
};

/// The most concurrent requests to the provider's token endpoint. There is a limit because anybody can cause such a request.
const MAX_EXCHANGES: usize = 16;

/// The pages at which users begin a login, and to which they return. The secret begins with the name of the page.
const ACCOUNT_PAGES: [&str; 2] = ["mail", "account"];

/// Given instead of the page to return to, when a login at the identity provider only [re-authenticates](access::proof) an open session.
const PROOF: &str = "proof";

/// Where the browser goes after a failure. The log has the reason.
fn failed(page: &str, slot: Slot) -> Response {
    let location = match slot.number {
        _ if page == PROOF => "/account?proof=failed".to_owned(),
        0 => format!("/{page}?login=failed"),
        number => format!("/{page}?login=failed&slot={number}"),
    };
    redirect(&location, Response::default())
}

/// The session slot that a login is for. The provider redirects to one fixed URL, so the secret carries the slot after a dot.
fn slot_of(secret: &CredentialSecret) -> Option<Slot> {
    Slot::parse(secret.0.split_once('.')?.1)
}

/// The name of the user page with which a text begins; empty for the console.
fn page_of(text: &str) -> &'static str {
    let page = ACCOUNT_PAGES
        .into_iter()
        .chain([PROOF])
        .find(|page| text.starts_with(page));
    page.unwrap_or_default()
}

/// The provider of the section `oidc`, from its first use on.
#[derive(Clone, Default)]
pub struct LoginProvider(Arc<OnceLock<(OpenIdProvider, Semaphore)>>);

fn provider(site: &Site) -> Result<&(OpenIdProvider, Semaphore), String> {
    if let Some(provider) = site.oidc.0.get() {
        return Ok(provider);
    }
    let provider = OpenIdProvider::for_administrators(&site.config)?;
    Ok(site
        .oidc
        .0
        .get_or_init(|| (provider, Semaphore::new(MAX_EXCHANGES))))
}

fn derived(secret: &CredentialSecret) -> [String; 3] {
    [
        "angarium oidc state",
        "angarium oidc nonce",
        "angarium oidc verifier",
    ]
    .map(|purpose| BASE64URL_NOPAD.encode(&secret.derive(purpose)))
}

/// Encodes a form with `fields`, and with the fields that both requests to the provider have in common.
fn form(site: &Site, request: &Request, fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new())
        .append_pair(
            "client_id",
            site.config.oidc.client_id.as_deref().unwrap_or_default(),
        )
        .append_pair(
            "redirect_uri",
            &format!("{}{PATH}/oidc/callback", origin(request)),
        )
        .extend_pairs(fields)
        .finish()
}

pub(super) async fn begin(site: &Site, request: &Request, slot: Slot) -> Response {
    let page = if parameter(request, "proof") == "true" {
        PROOF
    } else {
        page_of(&parameter(request, "page"))
    };
    let endpoint = async { Ok::<_, String>(provider(site)?.0.authorization_endpoint().await?) };
    let endpoint = match endpoint.await {
        Ok(endpoint) => endpoint,
        Err(why) => {
            tracing::warn!(target: "angarium::security", why, "cannot begin a log-in at the OpenID provider");
            return failed(page, slot);
        }
    };
    let secret = CredentialSecret(format!("{}.{}", CredentialSecret::generate(page).0, slot.number));
    let [state, nonce, verifier] = derived(&secret);
    let challenge = BASE64URL_NOPAD.encode(digest(&SHA256, verifier.as_bytes()).as_ref());
    let mut fields = vec![
        ("response_type", "code"),
        ("scope", &site.config.oidc.scope),
        ("state", &state),
        ("nonce", &nonce),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
    ];
    if page == PROOF {
        // Force a new login: an existing session at the provider is not enough. OpenID Connect Core 1.0 §3.1.2.1
        fields.extend([("prompt", "login"), ("max_age", "0")]);
    } else if slot.number > 0 {
        // The provider would otherwise return the account that is already logged in.
        fields.push(("prompt", "select_account"));
    }
    let separator = if endpoint.path.contains('?') { '&' } else { '?' };
    let location = format!("{endpoint}{separator}{}", form(site, request, &fields));
    Cookie::OIDC.set(request, &secret.0, redirect(&location, Response::default()))
}

pub(super) async fn finish(site: &Site, request: &Request) -> Response {
    let secret = Cookie::OIDC.of(request);
    let page = secret.as_ref().map_or("", |secret| page_of(&secret.0));
    let slot = secret.as_ref().and_then(slot_of).unwrap_or_default();
    let secret = secret.map(|secret| derived(&secret));
    // A wrong `state` does not count towards a ban, because another site can make a browser send this request.
    let Some([_, nonce, verifier]) = secret.filter(|[state, ..]| *state == parameter(request, "state"))
    else {
        tracing::info!(target: "angarium::security", peer = %request.peer, "a log-in at the OpenID provider has expired, or began in another browser");
        return failed(page, slot);
    };
    let response = match log_in(site, request, page, slot, &nonce, &verifier).await {
        Ok(response) if page == PROOF => redirect("/account?proof=done", response),
        Ok(response) if slot.number == 0 => redirect(&format!("/{page}"), response),
        Ok(response) => redirect(&format!("/{page}?slot={}", slot.number), response),
        Err(error)
            if matches!(error.kind, operation_schema::ProblemKind::Unavailable)
                && !site.logins.directory.snapshot().is_complete() =>
        {
            crate::http::problem(&error)
        }
        Err(why) => {
            refuse(site, request.peer, "oidc", "", &why.message);
            failed(page, slot)
        }
    };
    Cookie::OIDC.set(request, "", response)
}

async fn log_in(
    site: &Site,
    request: &Request,
    page: &str,
    slot: Slot,
    nonce: &str,
    verifier: &str,
) -> Result<Response, Problem> {
    let oidc = &site.config.oidc;
    let (subject, claims) = exchange(site, request, verifier).await.map_err(Problem::failed)?;
    let text = |name| claims.get(name).and_then(Value::as_str);
    // Check the nonce and the authorised party of the ID token. OpenID Connect Core 1.0 §3.1.3.7
    if text("nonce") != Some(nonce)
        || text("azp").is_some_and(|party| Some(party) != oidc.client_id.as_deref())
    {
        return Err(Problem::failed("the ID token is for another log-in"));
    }
    let identity = format!("{} {subject}", text("iss").unwrap_or_default());
    if page == PROOF {
        return accept_proof(site, request, slot, &identity, &claims).await;
    }

    let is_for_account = !page.is_empty() || !is_console(site, request);
    if let Some(claim) = oidc.account_claim.as_ref().filter(|_| is_for_account) {
        return log_in_to_account(site, request, slot, claim, &claims).await;
    }

    let role = role_in(site, &claims);
    let name = text("email").or(text("preferred_username")).unwrap_or(&subject);
    let user = SessionUser::of_provider(&site.admin, &identity, name, role).await;
    match (user, &oidc.account_claim) {
        (Ok(user), _) => begin_session_in(slot, site, request, user, "oidc").await,
        (Err(_), Some(claim)) if role.is_none() => {
            log_in_to_account(site, request, slot, claim, &claims).await
        }
        (Err(why), _) => Err(Problem::failed(format!("{name:.200}: {why}"))),
    }
}

/// The first entry of `oidc.roles` whose group the user is in.
fn role_in<'s>(site: &'s Site, claims: &Value) -> Option<&'s GroupRole> {
    let oidc = &site.config.oidc;
    let is_member = |group: &str| match claims.get(&oidc.groups_claim) {
        Some(Value::Array(groups)) => groups.iter().any(|name| name == group),
        name => name.is_some_and(|name| name == group),
    };
    oidc.roles.iter().find(|role| is_member(&role.group))
}

/// Accepts a login at the provider as re-authentication, if the login is fresh and belongs to the session's user.
async fn accept_proof(
    site: &Site,
    request: &Request,
    slot: Slot,
    identity: &str,
    claims: &Value,
) -> Result<Response, Problem> {
    // `auth_time` is optional here, because Google leaves this claim out, although `max_age` asks for it.
    if let Some(seconds) = claims.get("auth_time").and_then(Value::as_u64)
        && !is_within(
            PROOF_LIFETIME,
            Timestamp::from_secs(seconds),
            site.admin.clock.timestamp(),
        )
    {
        return Err(Problem::failed("the provider has not asked for a new login"));
    }

    let credential = session_in(slot, Credential::verify, site, request)?;
    let is_same_user = match (credential.caller.account, &site.config.oidc.account_claim) {
        (Some((_, account)), Some(claim)) => account_in(site, claim, claims).await? == account,
        (Some(_), None) => false,
        (None, _) => is_of_provider_user(&site.logins.directory.snapshot(), &credential.id, identity),
    };
    if !is_same_user {
        return Err(Problem::failed(
            "another user than that of the session has logged in at the provider",
        ));
    }

    // As at a login, the role of an administrator without an account follows the groups. The session may end with that.
    if credential.caller.account.is_none() {
        SessionUser::of_provider(
            &site.admin,
            identity,
            &credential.caller.name,
            role_in(site, claims),
        )
        .await?;
    }
    let credential = session_in(slot, Credential::verify, site, request)?;
    proof::accept(site, request, slot, credential, "oidc")
}

/// Logs a user in to their account. The login at the provider replaces both the password and the second factor.
async fn log_in_to_account(
    site: &Site,
    request: &Request,
    slot: Slot,
    claim: &str,
    claims: &Value,
) -> Result<Response, Problem> {
    let account = account_in(site, claim, claims).await?;
    let user = SessionUser::of_account_at_provider(&site.logins.directory.snapshot(), account);
    let user = user.ok_or_else(|| Problem::failed("the account has just been deleted"))?;

    site.logins
        .record(account, Protocol::Web, request.peer.ip(), "oidc", None);
    begin_session_in(slot, site, request, user, "oidc").await
}

/// The active account that a claim of the ID token names.
async fn account_in(site: &Site, claim: &str, claims: &Value) -> Result<AccountId, Problem> {
    let address = claims.get(claim).and_then(Value::as_str);
    let address = address.ok_or_else(|| Problem::failed(format!("the ID token has no claim {claim}")))?;
    // Entra ID leaves `email_verified` out, and Cognito sends it as a string.
    let verified = claims.get("email_verified").filter(|_| claim == "email");
    if verified.is_some_and(|it| it != true && it != "true") {
        return Err(Problem::failed(format!(
            "the provider has not verified {address:.200}"
        )));
    }
    if claim == "email" && auth::jwt::is_private_google_account(claims) {
        return Err(Problem::failed(format!(
            "{address:.200} is a private Google account, not one of Google Workspace"
        )));
    }

    let name = LoginName::new(address, site.logins.default_domain.as_ref());
    site.logins.directory.wait_for_login(name.key()).await?;
    match site.logins.directory.snapshot().login(name.key()) {
        Some((account, _)) => Ok(account),
        None => Err(Problem::failed(format!("{address:.200} is no active account"))),
    }
}

/// Exchanges the authorization code in the request for the ID token's subject and claims.
async fn exchange(site: &Site, request: &Request, verifier: &str) -> Result<(String, Value), String> {
    let code = parameter(request, "code");
    if code.is_empty() {
        return Err(format!(
            "the provider sent no code: {:.200}",
            parameter(request, "error")
        ));
    }
    let (provider, exchanges) = provider(site)?;
    let _permit = exchanges.try_acquire().map_err(|_| "too many log-ins at once")?;
    let secret = site
        .config
        .oidc
        .client_secret
        .as_ref()
        .map(read_secret)
        .transpose();
    let secret = secret.map_err(|why| format!("cannot read oidc.client_secret: {why}"))?;
    let mut fields = vec![
        ("grant_type", "authorization_code"),
        ("code", &code),
        ("code_verifier", verifier),
    ];
    fields.extend(secret.as_deref().map(|secret| ("client_secret", secret)));
    provider
        .exchange(form(site, request, &fields), site.admin.clock.timestamp())
        .await
}
