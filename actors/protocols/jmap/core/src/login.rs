//! Who sends a request: a person with a password, a program with a token, or a page with the cookie of a session.

use std::net::SocketAddr;

use access::Credential;
use directory::{
    DirectorySnapshot,
    credentials::{CredentialRef, CredentialSource, Fingerprint, Purpose, access::Access},
};
use http_listener::{
    Site,
    http::{self, Request, Response},
    login::{self, Entrance},
    mail_access::MailAccesses,
    request_limits::Admission,
};
use hyper::header::{HeaderValue, WWW_AUTHENTICATE};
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
    pub(crate) access: Access,
    pub(crate) peer: SocketAddr,
    /// The token or the session; `None` for a password.
    pub(crate) stored: Option<Box<Credential>>,
}

impl JmapLogin {
    /// Checks the credential of a request. The error is the response that refuses the request.
    pub(crate) async fn of(site: &Site, request: &Request) -> Result<Self, Response> {
        let scheme = request
            .header("authorization")
            .and_then(|field| field.split(' ').next());
        let login = match scheme.is_some_and(|scheme| scheme.eq_ignore_ascii_case("basic")) {
            true => match login::basic_credential(site, request, Protocol::Jmap).await {
                Ok(password) => {
                    Self::of_password(site, request, &password).map_err(|why| http::problem(&why))
                }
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
            // Offer Bearer instead of Basic: a browser would ask the user for a password, and then add it to requests that other
            // sites make.
            if is_browser(request) && refusal.headers().contains_key(WWW_AUTHENTICATE) {
                http::set(&mut refusal, WWW_AUTHENTICATE, "Bearer");
            }
            refusal
        })
    }

    fn of_password(site: &Site, request: &Request, password: &CredentialRef) -> Result<Self> {
        let (account, id) = password.account.zip(id_of_password(password)).ok_or_else(ended)?;
        let snapshot = site.logins.directory.snapshot();
        Self::of_owner(&snapshot, account, id, snapshot.access_of(password), request.peer)
    }

    /// Makes a login as the owner of an account, with those mail scopes that the credential's restriction (`access`) allows.
    pub(crate) fn of_owner(
        snapshot: &DirectorySnapshot,
        account: AccountId,
        id: String,
        access: Access,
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
            scopes: access.scopes(),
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
            access,
            peer,
            stored: None,
        })
    }

    async fn of_credential(site: &Site, request: &Request) -> Result<Self> {
        login::ready(site).await?;
        let credential = login::authenticate_at(Entrance::Jmap, site, request)?;
        let no_account = || Problem::not_allowed("JMAP needs a token or a session of an account");
        let (tenant, account) = credential.caller.account.ok_or_else(no_account)?;
        // The role of an administrator has no scopes for mail, but the administrator's own account has.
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
            access: credential.access().clone(),
            peer: request.peer,
            stored: Some(credential.into()),
        })
    }

    fn token(&self) -> Option<&Credential> {
        self.stored.as_deref().filter(|stored| !stored.is_session())
    }

    /// Counts a request against the limits that JMAP shares with REST.
    pub(crate) fn admit(&self, context: &JmapContext, admin: &AdminContext) -> Result<Admission> {
        let web = &admin.config().web;
        let admission = context
            .limits
            .count(&self.id, Some(self.tenant), web.token_rate, web.tenant_rate)?;
        if self.token().is_some() {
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
        let Some(token) = self.token() else { return Ok(()) };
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
    let purpose = Purpose::Live(Protocol::Jmap);
    let credential = credential_with_id(snapshot, account, id);
    credential.is_some_and(|credential| snapshot.check_credential(&credential, purpose, now).is_ok())
}

/// What the token, session or password with this [id](JmapLogin::id) may do; nothing if the account no longer has it.
pub(crate) fn access_with_id(snapshot: &DirectorySnapshot, account: AccountId, id: &str) -> Access {
    let credential = credential_with_id(snapshot, account, id);
    credential.map_or_else(Access::nothing, |credential| snapshot.access_of(&credential))
}

/// The credential that an [id](JmapLogin::id) names, if the account still has it. Push subscriptions store only this id.
pub(crate) fn credential_with_id(
    snapshot: &DirectorySnapshot,
    account: AccountId,
    id: &str,
) -> Option<CredentialRef> {
    if let Some(stored) = snapshot.stored_credential(id) {
        return Some(stored);
    }

    let app_passwords = snapshot.credentials(account)?.app_passwords.iter();
    let sources = app_passwords
        .map(|known| CredentialSource::AppPassword(Fingerprint::of(&known.hash)))
        .chain(
            snapshot
                .password_fingerprint(account)
                .map(CredentialSource::Password),
        );
    sources
        .map(|source| snapshot.credential_of(account, source))
        .find(|credential| id_of_password(credential).as_deref() == Some(id))
}

/// The login id of a password or an app password. Epoch 0 is left out of the id, so that the subscriptions of earlier versions keep
/// their logins.
fn id_of_password(credential: &CredentialRef) -> Option<String> {
    let (CredentialSource::Password(fingerprint) | CredentialSource::AppPassword(fingerprint)) =
        &credential.source
    else {
        return None;
    };
    Some(match credential.epoch {
        0 => format!("password {fingerprint}"),
        epoch => format!("password {fingerprint} {epoch}"),
    })
}

fn ended() -> Problem {
    Problem::unauthorized("the account or its password has just been changed")
}
