//! What needs the password of an account: the log-in, a new password, and turning the second factor on and off.

use access::{
    Credential, CredentialSecret, invitation,
    sessions::SessionUser,
    totp::{self, CodeResult},
};
use auth::{LoginName, Secret};
use directory::{
    accounts,
    authenticator::{LoginAttempt, PasswordRefusal, verify_password},
    commit,
    credentials::{CredentialRef, Purpose},
    new_password::chosen_by_owner,
    profiles::check_own_password,
};
use hyper::StatusCode;
use message::id::{AccountId, TenantId};
use operation_schema::Problem;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use qrcodegen::{QrCode, QrCodeEcc};
use runtime::admin::{AdminContext, Call, Output};
use serde_json::{Value, json};
use store::{
    command::{Command, SetPassword},
    record::directory::Protocol,
};

use super::{
    RETRY, authenticate, authenticate_for_setup, begin_session, browser, is_console, no_content,
    proof::keeping_session, refuse, refuse_for,
};
use crate::{
    Site,
    http::{self, Request, Response},
};

const MAX_BODY: usize = 8 << 10;
/// The white margin of a QR code, in modules.
const QUIET_ZONE: i32 = 4;

/// The body of a request.
pub(super) struct LoginForm(Value);

impl LoginForm {
    pub(super) async fn read(request: &mut Request) -> Result<Self, Problem> {
        request.require_type(http::JSON)?;
        let body = serde_json::from_slice(&request.read(MAX_BODY).await?);
        body.map(Self)
            .map_err(|why| Problem::malformed(format!("the body is not JSON: {why}")))
    }

    pub(super) fn text(&self, name: &str) -> Result<&str, Problem> {
        let text = self
            .0
            .get(name)
            .and_then(Value::as_str)
            .filter(|text| !text.is_empty());
        text.ok_or_else(|| http::invalid(name, "is required, as a string"))
    }

    /// Whether the user has asked to stay logged in on this device.
    pub(super) fn asks_to_remember(&self) -> Result<bool, Problem> {
        match self.0.get("remember") {
            None | Some(Value::Null) => Ok(false),
            Some(Value::Bool(is_wanted)) => Ok(*is_wanted),
            Some(_) => Err(http::invalid("remember", "must be true or false")),
        }
    }

    pub(super) fn object(&self, name: &str) -> Result<&Value, Problem> {
        let object = self.0.get(name).filter(|value| value.is_object());
        object.ok_or_else(|| http::invalid(name, "is required, as an object"))
    }
}

/// Reads the form of a client that has not logged in.
pub(super) async fn read_first_form(site: &Site, request: &mut Request) -> Result<LoginForm, Problem> {
    check_first_request(site, request)?;
    LoginForm::read(request).await
}

/// Checks where the request of a client that has not logged in comes from.
pub(super) fn check_first_request(site: &Site, request: &Request) -> Result<(), Problem> {
    // Another site must not log the browser in to an account of its choice. Scripts send neither field.
    if ["origin", "sec-fetch-site"]
        .iter()
        .any(|name| request.head.headers.contains_key(*name))
    {
        browser::check_forgery(request)?;
    }
    if !request.is_secure && !is_console(site, request) {
        return Err(Problem::not_allowed("passwords are accepted only over HTTPS"));
    }
    Ok(())
}

/// Sets the first password of an account, and answers with its address.
pub(super) async fn accept_invitation(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let form = read_first_form(site, request).await?;
    let code = CredentialSecret(form.text("invitation")?.to_owned());
    match invitation::accept(&site.admin, &code, form.text("password")?).await? {
        Some(address) => Ok(http::json(&json!({"address": address.shown().to_string()}))),
        None => Err(super::refuse_unknown(
            site,
            request.peer,
            "invitation",
            "the invitation was used or has expired, or is no longer valid; ask for a new one",
        )),
    }
}

pub(super) async fn log_in(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let form = read_first_form(site, request).await?;
    let name = LoginName::new(form.text("address")?, site.logins.default_domain.as_ref());
    let password = Secret::new(form.text("password")?);
    let is_remembered = form.asks_to_remember()?;
    let credential = check_password(site, request, Protocol::Web, &name, password).await?;

    // The session is bound to the password in this snapshot, so that must still be the one that was verified.
    let snapshot = site.logins.directory.snapshot();
    let purpose = Purpose::Live(Protocol::Web);
    let now = site.admin.clock.timestamp();
    let account = credential
        .filter(|credential| snapshot.check_credential(credential, purpose, now).is_ok())
        .and_then(|credential| credential.account);

    let found = account.and_then(|it| {
        Some((
            (snapshot.tenant(it)?, it),
            SessionUser::of_account(&snapshot, it)?,
        ))
    });
    let (owner, user) = found.ok_or_else(|| Problem::unauthorized("wrong address or password"))?;
    match totp::verify(&site.admin, owner, form.text("code").unwrap_or_default()).await? {
        CodeResult::Passed => {
            site.logins
                .record(owner.1, Protocol::Web, request.peer.ip(), "password", None);
            begin_session(site, request, user.remembered(is_remembered), "password").await
        }
        CodeResult::Wrong => Err(wrong_code(site, request, name.key())),
        CodeResult::Required => Ok(code_required()),
    }
}

/// The response to a correct password when a second factor is needed as well.
pub(super) fn code_required() -> Response {
    let mut response = http::json(&json!({"code_required": true}));
    *response.status_mut() = StatusCode::ACCEPTED;
    response
}

/// Verifies a password, and returns its credential; `None` if the password is wrong.
pub(super) async fn check_password(
    site: &Site,
    request: &Request,
    protocol: Protocol,
    name: &LoginName,
    password: Secret,
) -> Result<Option<CredentialRef>, Problem> {
    let name = site.logins.directory.resolve_login_name(name.clone()).await?;
    site.logins.directory.wait_for_login(name.key()).await?;

    let attempt = LoginAttempt {
        name: name.clone(),
        peer: request.peer.ip(),
        protocol,
        holder: None,
    };
    let (site, peer, name) = (site.clone(), request.peer, name.to_string());
    #[expect(
        clippy::disallowed_methods,
        reason = "a failure must count even if the client does not wait for the delayed answer"
    )]
    let checked = tokio::spawn(async move {
        match verify_password(
            &site.logins.authenticator,
            &site.logins.directory,
            attempt,
            password,
        )
        .await
        {
            Ok(credential) => Ok(Some(credential)),
            Err(PasswordRefusal::Wrong) => {
                refuse_for(protocol, &site, peer, "password", &name, "wrong name or password");
                Ok(None)
            }
            Err(PasswordRefusal::Throttled) => Err(Problem::too_many("too many failed log-ins", RETRY)),
            Err(_) => Err(Problem::unavailable(
                "the password cannot be checked now; try again later",
            )),
        }
    });
    checked
        .await?
        .inspect_err(|_| telemetry::AUTH_LOGINS_DEFERRED.count(1))
}

pub(super) fn wrong_code(site: &Site, request: &Request, name: &str) -> Problem {
    refuse(
        site,
        request.peer,
        "totp",
        name,
        "the code is wrong or was used before",
    )
    .in_field("code")
}

/// A request of a session about its own account. Changes are in the audit log like those of operations.
pub(super) struct OwnRequest {
    pub(super) owner: (TenantId, AccountId),
    pub(super) context: AdminContext,
    pub(super) call: Call,
}

impl OwnRequest {
    pub(super) fn of(site: &Site, request: &Request) -> Result<Self, Problem> {
        Self::with(authenticate(site, request)?, site, request)
    }

    /// Authenticates a request that sets up a second factor, which an overdue session may also send.
    fn for_setup(site: &Site, request: &Request) -> Result<Self, Problem> {
        Self::with(authenticate_for_setup(site, request)?, site, request)
    }

    pub(super) fn with(credential: Credential, site: &Site, request: &Request) -> Result<Self, Problem> {
        let owner = credential.caller.account.filter(|_| credential.is_session());
        let owner = owner
            .ok_or_else(|| Problem::not_allowed("this needs a log-in with the password of an account"))?;
        let call = Call {
            caller: credential.caller,
            line: format!("{} {}", request.head.method, request.head.uri.path()),
            reason: None,
            is_dry_run: false,
            output: Output::channel().0,
            bodies: None,
        };
        Ok(Self {
            owner,
            context: site.admin.of_tenant(Some(owner.0)),
            call,
        })
    }

    /// Authenticates a request, and checks the account's password in a field of its body, because a stolen session must not be
    /// enough.
    pub(super) async fn confirmed(
        site: &Site,
        request: &mut Request,
        field: &str,
    ) -> Result<(Self, LoginForm), Problem> {
        Self::of(site, request)?.confirm(site, request, field).await
    }

    async fn confirm(
        self,
        site: &Site,
        request: &mut Request,
        field: &str,
    ) -> Result<(Self, LoginForm), Problem> {
        let form = LoginForm::read(request).await?;
        self.check_password(site, request, &form, field).await?;
        Ok((self, form))
    }

    /// Checks that a field of the form has the password of this account.
    pub(super) async fn check_password(
        &self,
        site: &Site,
        request: &Request,
        form: &LoginForm,
        field: &str,
    ) -> Result<(), Problem> {
        let name = LoginName::new(&self.call.caller.name, None);
        let password = Secret::new(form.text(field)?);

        let credential = check_password(site, request, Protocol::Web, &name, password).await?;
        if credential.and_then(|credential| credential.account) != Some(self.owner.1) {
            return Err(Problem::not_allowed("the password is wrong").in_field(field));
        }
        Ok(())
    }
}

pub(super) async fn change_password(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let (OwnRequest { owner, context, call }, form) =
        OwnRequest::confirmed(site, request, "old_password").await?;
    let ((tenant, account), password) = (owner, form.text("password")?);
    let address = site.logins.directory.snapshot().address(account).cloned();
    let address = address.ok_or_else(|| Problem::unauthorized("the account is deleted"))?;
    check_own_password(&context, &accounts::find(&context, &address).await?).await?;
    let password = chosen_by_owner(&context, account, password).await?;
    // Authenticate again: hashing takes time, in which an administrator may have set another password.
    let is_remembered = authenticate(site, request)?.is_remembered();
    let (at, set) = (
        context.clone(),
        SetPassword {
            tenant,
            account,
            password: Some(password),
        },
    );
    let change = call.change(format!("set the password of {}", call.caller.name));
    change
        .make(&context, async move {
            Ok(commit(&at, Command::SetPassword(set)).await?)
        })
        .await?;
    let user = SessionUser::of_account(&site.logins.directory.snapshot(), account);
    let user = user.ok_or_else(|| Problem::unauthorized("the account is deleted"))?;
    begin_session(site, request, user.remembered(is_remembered), "password").await
}

/// Proposes a new TOTP secret. Nothing is stored before the user sends the secret back with a code.
pub(super) async fn propose_totp(site: &Site, request: &Request) -> Result<Response, Problem> {
    let own = OwnRequest::for_setup(site, request)?;
    let (secret, issuer) = (totp::new_secret(), &site.config.server.hostname);
    let name = utf8_percent_encode(&own.call.caller.name, NON_ALPHANUMERIC);
    let uri = format!("otpauth://totp/{issuer}:{name}?secret={secret}&issuer={issuer}");
    let code = QrCode::encode_binary(uri.as_bytes(), QrCodeEcc::Medium)?;
    let size = code.size() + 2 * QUIET_ZONE;
    let modules = (0..size).flat_map(|y| (0..size).map(move |x| (x, y)));
    let dark = modules.filter(|(x, y)| code.get_module(x - QUIET_ZONE, y - QUIET_ZONE));
    let path: String = dark.map(|(x, y)| format!("M{x} {y}h1v1h-1z")).collect();
    Ok(http::json(
        &json!({"secret": secret, "uri": uri, "qr": {"size": size, "path": path}}),
    ))
}

/// Turns TOTP on. With `old_code`, the new factor replaces the old one. The other sessions of the account end: they began without a
/// code of this device.
pub(super) async fn enable_totp(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let (OwnRequest { owner, context, call }, form) = OwnRequest::for_setup(site, request)?
        .confirm(site, request, "password")
        .await?;
    let what = match form.text("old_code") {
        Ok(_) => format!("replace the second factor of {}", call.caller.name),
        Err(_) => format!("add a second factor to {}", call.caller.name),
    };

    let (at, current) = (context.clone(), call.caller.credential.clone());
    let work = async move {
        let secret = form.text("secret")?;
        let code = form.text("code")?;
        let codes = match form.text("old_code") {
            Ok(old_code) => totp::replace(&at, owner, old_code, secret, code).await?,
            Err(_) => totp::enable(&at, owner, secret, code).await?,
        };
        for session in directory::current_snapshot(&at).await?.sessions_of(owner.1) {
            if current.as_ref() != Some(&session.id) {
                session.delete(&at).await?;
            }
        }
        Ok(codes)
    };
    let change = call.change(what);
    let codes = change.make(&context, work).await?.answer;
    Ok(http::json(&json!({"recovery_codes": codes})))
}

/// Whether the tenant of an account forbids turning its second factor off. The rule also applies during the grace period.
pub(super) fn must_keep_totp(site: &Site, account: AccountId) -> bool {
    site.logins
        .directory
        .snapshot()
        .factor_deadline(account)
        .is_some()
}

pub(super) async fn disable_totp(site: &Site, request: &mut Request) -> Result<Response, Problem> {
    let (OwnRequest { owner, context, call }, form) =
        OwnRequest::confirmed(site, request, "password").await?;
    if must_keep_totp(site, owner.1) {
        return Err(Problem::not_allowed(
            "your organisation requires a second factor; you can move it to another device instead",
        ));
    }
    if totp::verify(&context, owner, form.text("code")?).await? != CodeResult::Passed {
        return Err(keeping_session(wrong_code(site, request, &call.caller.name)));
    }
    let change = call.change(format!("remove the second factor of {}", call.caller.name));
    change
        .make(&context, totp::disable(context.clone(), owner))
        .await?;
    Ok(no_content())
}
