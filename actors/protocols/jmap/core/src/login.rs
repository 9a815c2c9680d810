//! Who sends a request: a person with a password, a program with a token, or a page with the cookie of a session.

use std::net::SocketAddr;

use access::Credential;
use directory::DirectorySnapshot;
use http_listener::{
    Site,
    http::{self, Request, Response},
    login,
    mail_access::MailAccesses,
    request_limits::Admission,
};
use hyper::header::{AUTHORIZATION, HeaderValue, WWW_AUTHENTICATE};
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::{Problem, ProblemKind, Role, Scope, Scopes};
use runtime::admin::{AdminContext, Call, Caller, Output, Reach};
use store::record::directory::Protocol;

use crate::{error::Result, service::JmapContext};

/// A user who has logged in.
pub(crate) struct JmapLogin {
    pub(crate) tenant: TenantId,
    pub(crate) account: AccountId,
    /// Names the token, the session or the password, and is not secret.
    pub(crate) id: String,
    pub(crate) caller: Caller,
    pub(crate) peer: SocketAddr,
    token: Option<Box<Credential>>,
}

impl JmapLogin {
    /// Checks the credential of a request. The error is the response that refuses it.
    pub(crate) async fn of(site: &Site, request: &Request) -> Result<Self, Response> {
        let scheme = request
            .header("authorization")
            .and_then(|field| field.split(' ').next());
        let login = match scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("basic")) {
            true => match login::basic(site, request, Protocol::Jmap).await {
                Ok(account) => Self::of_password(site, request, account).map_err(|why| http::problem(&why)),
                Err(refusal) => Err(refusal),
            },
            false => Self::of_credential(site, request).await.map_err(|why| {
                let mut refusal = http::problem(&why);
                if matches!(why.kind, ProblemKind::Unauthorized)
                    && (request.is_secure || request.peer.ip().is_loopback())
                {
                    refusal
                        .headers_mut()
                        .append(WWW_AUTHENTICATE, HeaderValue::from_static(login::CHALLENGE));
                }
                refusal
            }),
        };
        login.map_err(|mut refusal| {
            // A browser would ask the user for a password, and then add it to requests that other sites make.
            if is_browser(request) && refusal.headers().contains_key(WWW_AUTHENTICATE) {
                http::set(&mut refusal, WWW_AUTHENTICATE, "Bearer");
            }
            refusal
        })
    }

    fn of_password(site: &Site, request: &Request, account: AccountId) -> Result<Self> {
        let (snapshot, name) = (
            site.logins.directory.snapshot(),
            login::app_password(site, request, account),
        );
        let mut known = passwords(&snapshot, account, site.admin.clock.timestamp()).into_iter();
        let (_, id) = known.find(|(known, _)| *known == name).ok_or_else(ended)?;
        Self::of_owner(&snapshot, account, id, request.peer)
    }

    /// The owner of an account, with all scopes for its mail.
    pub(crate) fn of_owner(
        snapshot: &DirectorySnapshot,
        account: AccountId,
        id: String,
        peer: SocketAddr,
    ) -> Result<Self> {
        let (tenant, address) = snapshot
            .tenant(account)
            .zip(snapshot.address(account))
            .ok_or_else(ended)?;
        let caller = Caller {
            name: address.to_string(),
            description: format!("owner {address} (JMAP from {})", peer.ip()),
            role: Role::Administrator,
            scopes: Scopes::MAIL,
            reach: Reach::Account(tenant, address.clone()),
            account: Some((tenant, account)),
            credential: None,
            peer: Some(peer.ip()),
        };
        Ok(Self {
            tenant,
            account,
            id,
            caller,
            peer,
            token: None,
        })
    }

    async fn of_credential(site: &Site, request: &Request) -> Result<Self> {
        login::ready(site).await?;
        let credential = login::authenticate(site, request)?;
        let no_account = || Problem::not_allowed("JMAP needs a token or a session of an account");
        let (tenant, account) = credential.caller.account.ok_or_else(no_account)?;
        // The role of an administrator has no scopes for mail, but its account has.
        let snapshot = site.logins.directory.snapshot();
        let owner = snapshot
            .address(account)
            .and_then(|address| credential.as_owner_of(address));
        let caller = owner.unwrap_or_else(|| credential.caller.clone());
        if caller.scopes.without(Scopes::MAIL) == caller.scopes && !caller.scopes.allows_masks() {
            return Err(Problem::not_allowed("the token has no scope for mail"));
        }
        Ok(Self {
            tenant,
            account,
            id: credential.id.clone(),
            caller,
            peer: request.peer,
            token: request
                .head
                .headers
                .contains_key(AUTHORIZATION)
                .then(|| credential.into()),
        })
    }

    /// Counts a request against the limits that JMAP shares with REST.
    pub(crate) fn admit(&self, context: &JmapContext, admin: &AdminContext) -> Result<Admission> {
        let web = &admin.config().web;
        let admission = context
            .limits
            .count(&self.id, Some(self.tenant), web.token_rate, web.tenant_rate)?;
        if self.token.is_some() {
            context.directory.count_api_call(self.tenant);
        }
        Ok(admission)
    }

    pub(crate) async fn audit(
        &self,
        accesses: &MailAccesses,
        admin: &AdminContext,
        address: &EmailAddress,
        operation: &str,
        scope: Scope,
    ) -> Result<()> {
        let Some(token) = &self.token else { return Ok(()) };
        let call = Call {
            caller: self.caller.clone(),
            line: format!("jmap {operation}"),
            reason: None,
            is_dry_run: false,
            output: Output::channel().0,
            bodies: None,
        };
        accesses
            .record(admin, token, &call, (&call.line, scope), address)
            .await
    }
}

pub(crate) fn is_browser(request: &Request) -> bool {
    let has = |name| request.head.headers.contains_key(name);
    has("sec-fetch-site") || has("origin")
}

/// Whether the token, session or password with this [id](JmapLogin::id) is still valid.
pub(crate) fn is_valid(snapshot: &DirectorySnapshot, account: AccountId, id: &str, now: Timestamp) -> bool {
    access::is_valid(snapshot, id, now)
        || passwords(snapshot, account, now)
            .iter()
            .any(|(_, known)| known == id)
}

/// The passwords with which an account can use JMAP: the name if it is an app password, and the id.
fn passwords(
    snapshot: &DirectorySnapshot,
    account: AccountId,
    now: Timestamp,
) -> Vec<(Option<String>, String)> {
    let Some((_, known)) = snapshot
        .address(account)
        .and_then(|address| snapshot.login(&address.lookup_key()))
    else {
        return Vec::new();
    };
    let id = |hash: &[u8]| format!("password {:.24}", blake3::hash(hash).to_hex().as_str());
    // A password in an LDAP directory has no hash here.
    let origin = snapshot
        .profile(account)
        .and_then(|profile| profile.origin.as_ref());
    let entry = origin
        .filter(|origin| origin.distinguished_name.is_some())
        .map(|origin| id(origin.key.as_bytes()));
    let own = known
        .password
        .as_ref()
        .map(|hash| id(hash.to_phc().as_bytes()))
        .or(entry);
    let own = own
        .into_iter()
        .filter(|_| !snapshot.needs_app_password(account, now))
        .map(|id| (None, id));
    let of_apps = known
        .app_passwords
        .iter()
        .filter(|it| it.opens(Protocol::Jmap, now));
    own.chain(of_apps.map(|it| (Some(it.name.clone()), id(&it.hash))))
        .collect()
}

fn ended() -> Problem {
    Problem::unauthorized("the account or its password has just been changed")
}
