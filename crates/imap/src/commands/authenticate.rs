//! AUTHENTICATE and LOGIN. RFC 9051 §6.2.2, §6.2.3

use auth::{
    LoginDenial, LoginRequest, LoginStep, Secret,
    sasl::lines::{self, LineError},
};

use super::capability;
use crate::{
    context::{COMPLETED, CommandContext, Completion},
    failure::{ImapError, bad, no},
    parser::Parser,
    session::ExpectedLine,
    string::put,
};

pub(super) async fn login(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_not_authenticated()?;
    let name = args.space()?.text()?;
    let password = Secret::new(args.space()?.astring()?.into_owned());
    args.end()?;

    if !capability::offers_login(cx.session) {
        return Err(sasl_line_error(LineError::TlsRequired));
    }
    let request = LoginRequest::Password {
        command: "LOGIN",
        name,
        password,
    };
    run_login_step(cx, request).await
}

pub(super) async fn authenticate(cx: &mut CommandContext<'_>, args: &mut Parser<'_>) -> Completion {
    cx.session.require_not_authenticated()?;
    let name = args.space()?.atom()?;
    let initial = if args.accept(" ") {
        Some(args.rest().trim_ascii_end())
    } else {
        None
    };

    let mechanisms = &cx.session.settings.mechanisms;
    let request = mechanisms.begin(cx.session.security, name.as_bytes(), initial);
    run_login_step(cx, request.map_err(sasl_line_error)?).await
}

/// Handles the client's response to a SASL challenge.
pub(crate) async fn handle_sasl_response(cx: &mut CommandContext<'_>, line: &[u8]) -> Completion {
    if cx.session.has_crashed {
        return Err(ImapError::Crashed);
    }
    let response = lines::parse_response(line).map_err(sasl_line_error)?;
    run_login_step(cx, LoginRequest::Response(response)).await
}

async fn run_login_step(cx: &mut CommandContext<'_>, request: LoginRequest) -> Completion {
    match cx.backend.log_in(request).await {
        LoginStep::Challenge(challenge) => {
            put!(cx.out, "+ ", lines::encode_challenge(&challenge), "\r\n");
            cx.session.expecting = ExpectedLine::SaslResponse;
            COMPLETED
        }
        LoginStep::Accepted(login) => {
            cx.session.user = Some(login.account);
            Ok(format!("[{}] logged in", capability::format_capabilities(cx.session)).into())
        }
        LoginStep::Denied(LoginDenial::Temporary) => {
            Err(no("[UNAVAILABLE] cannot log in now, try again later"))
        }
        LoginStep::Denied(LoginDenial::Malformed | LoginDenial::Credentials) => {
            cx.session.failed_logins += 1;
            Err(no("[AUTHENTICATIONFAILED] authentication failed"))
        }
    }
}

fn sasl_line_error(error: LineError) -> ImapError {
    match error {
        LineError::UnknownMechanism => no("this mechanism is not supported"),
        LineError::TlsRequired => no("[PRIVACYREQUIRED] use TLS to log in"),
        LineError::Cancelled => bad("authentication cancelled"),
        LineError::NotBase64 => bad("expected base64"),
    }
}
