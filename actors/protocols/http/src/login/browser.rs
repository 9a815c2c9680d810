//! Cookies, and the defence against requests that another site makes a browser send (CSRF).

use access::CredentialSecret;
use hyper::{
    StatusCode,
    header::{COOKIE, HeaderValue, LOCATION, SET_COOKIE},
};
use operation_schema::Problem;

use crate::http::{self, JSON, Request, Response};

/// A cookie with a secret. With TLS its name begins with `__Host-`, so that neither another host of the domain nor a page without
/// TLS can set it. Not all browsers accept such a cookie from `http://127.0.0.1`.
pub(super) struct Cookie {
    name: &'static str,
    slot: u8,
    lifetime: &'static str,
}

impl Cookie {
    /// Ties a log-in at the OpenID provider to the browser that began it.
    pub(super) const OIDC: Self = Self {
        name: "angarium-oidc",
        slot: 0,
        lifetime: "; Max-Age=600",
    };

    pub(super) const fn session(slot: u8) -> Self {
        Self {
            name: "angarium",
            slot,
            lifetime: "",
        }
    }

    /// The variant of a cookie for a device that stays logged in. The cookie lasts as long as the session can; the server counts
    /// the idle days.
    pub(super) const fn remembered(self) -> Self {
        Self {
            lifetime: "; Max-Age=31536000",
            ..self
        }
    }

    /// The cookie that says when the user of the session in this slot last [re-authenticated](access::proof). It ends when the
    /// browser closes.
    pub(super) const fn proof(slot: u8) -> Self {
        Self {
            name: "angarium-proof",
            slot,
            lifetime: "",
        }
    }

    fn full_name(&self, request: &Request) -> String {
        let prefix = if request.is_secure { "__Host-" } else { "" };
        match self.slot {
            0 => format!("{prefix}{}", self.name),
            slot => format!("{prefix}{}-{slot}", self.name),
        }
    }

    pub(super) fn of(&self, request: &Request) -> Option<CredentialSecret> {
        let wanted = self.full_name(request);
        // HTTP/2 has a field for each cookie, and the cookies of other applications need not be ASCII.
        let fields = request.head.headers.get_all(COOKIE).into_iter();
        let mut pairs = fields.flat_map(|field| field.as_bytes().split(|octet| *octet == b';'));
        pairs.find_map(|pair| {
            let (name, value) = str::from_utf8(pair.trim_ascii()).ok()?.split_once('=')?;
            (name == wanted).then(|| CredentialSecret(value.to_owned()))
        })
    }

    /// Sets the cookie in a response. An empty value removes the cookie.
    pub(super) fn set(&self, request: &Request, value: &str, mut response: Response) -> Response {
        let secure = if request.is_secure { "; Secure" } else { "" };
        let lifetime = if value.is_empty() {
            "; Max-Age=0"
        } else {
            self.lifetime
        };
        let field = format!(
            "{}={value}; Path=/; HttpOnly; SameSite=Lax{secure}{lifetime}",
            self.full_name(request)
        );
        if let Ok(field) = HeaderValue::try_from(field) {
            response.headers_mut().append(SET_COOKIE, field);
        }
        response
    }
}

/// The origin that the client has asked for.
#[must_use]
pub fn origin(request: &Request) -> String {
    let scheme = if request.is_secure { "https" } else { "http" };
    format!("{scheme}://{}", request.authority().unwrap_or_default())
}

/// Whether the browser says that one of our own pages has made the request.
#[must_use]
pub fn is_same_origin(request: &Request) -> bool {
    match request.header("sec-fetch-site") {
        Some(site) => site == "same-origin",
        None => request
            .header("origin")
            .is_some_and(|given| given.eq_ignore_ascii_case(&origin(request))),
    }
}

/// Guards against CSRF: changes and WebSockets must come from our own pages, and a body must be JSON or a plain file, which no form
/// can send.
pub(super) fn check_forgery(request: &Request) -> Result<(), Problem> {
    let has = |name| request.head.headers.contains_key(name);
    if request.head.method.is_safe() && !has("sec-websocket-key") {
        return Ok(());
    }
    if !is_same_origin(request) {
        return Err(Problem::not_allowed(
            "this request needs Sec-Fetch-Site: same-origin, or the Origin of this server",
        ));
    }
    if has("content-type") || has("transfer-encoding") || request.length().is_some_and(|length| length > 0) {
        let file = request.require_type("application/octet-stream");
        return file.or_else(|_| request.require_type(JSON));
    }
    Ok(())
}

pub(super) fn redirect(location: &str, mut response: Response) -> Response {
    *response.status_mut() = StatusCode::SEE_OTHER;
    http::set(&mut response, LOCATION, location);
    response
}
