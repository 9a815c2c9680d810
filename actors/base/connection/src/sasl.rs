//! The log-ins of one connection: runs the SASL exchange between the session, which knows the lines of its protocol, and the
//! authenticator, which knows the accounts. Every failure is logged and counted for the address of the client.

use std::{
    fmt::Display,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use auth::{
    AppPassword, Login, LoginDenial, LoginName, LoginRequest, LoginStep, ScramVerifier, Secret,
    sasl::{Exchange, ExchangeContext, ExchangeStep, Refusal},
};
use directory::{
    Directory,
    authenticator::{
        ANSWER_LIMIT, LoginAttempt, LoginPermit, Msg, PasswordRefusal, VerifierResult, verify_password,
    },
    credentials::{CredentialRef, CredentialSource, Fingerprint},
    history::LoginRecorder,
};
use limits::{Limits, Offence};
use message::{Timestamp, address::Domain, id::AccountId};
pub use net::OpenIdProvider;
use runtime::clock::Clock;
use store::record::directory::Protocol;
use supervision::{Address, CallError, Inspection, Reply};
use tokio::time::Instant;

use crate::ConnectionState;

/// The services that verify and record logins, shared by all connections of a listener.
#[derive(Clone)]
pub struct Logins {
    /// Verifies passwords.
    pub authenticator: Address<Msg>,
    /// The accounts.
    pub directory: Directory,
    /// The domain of login names without one.
    pub default_domain: Option<Domain>,
    /// Bans addresses that guess passwords.
    pub limits: Limits,
    /// Verifies access tokens.
    pub provider: Option<Arc<OpenIdProvider>>,
    /// The clock for checking the expiry of access tokens.
    pub clock: Clock,
    /// Writes the access history of accounts.
    pub recorder: LoginRecorder,
}

impl Logins {
    /// The name of the account's app password that matches `given`; `None` if there is no match.
    #[must_use]
    pub fn app_password(&self, account: AccountId, given: &AppPassword) -> Option<String> {
        let directory = self.directory.snapshot();
        let (_, known) = directory.login(&directory.address(account)?.lookup_key())?;
        let used = known.app_passwords.iter().find(|it| given.matches(&it.hash))?;
        Some(used.name.clone())
    }

    /// Adds a log-in to the access history, and notes the use of an app password. `given` is the password, if it has the form of an app password.
    pub fn record(
        &self,
        account: AccountId,
        protocol: Protocol,
        peer: IpAddr,
        mechanism: &str,
        given: Option<&AppPassword>,
    ) {
        let app_password = given.and_then(|it| self.app_password(account, it));
        let with = match (&app_password, mechanism) {
            (Some(name), _) => format!("the app password \"{name}\""),
            (None, "EXTERNAL") => "a certificate".to_owned(),
            (None, "OAUTHBEARER" | "XOAUTH2") => "a token of the OpenID provider".to_owned(),
            (None, "oidc") => "single sign-on".to_owned(),
            (None, "passkey") => "a passkey".to_owned(),
            (None, _) => "the password".to_owned(),
        };
        let Some(tenant) = self.directory.snapshot().tenant(account) else {
            return;
        };

        self.recorder
            .record(tenant, account, format!("{protocol} with {with}"), peer);
        if let Some(given) = given.filter(|_| app_password.is_some()) {
            self.recorder
                .record_app_password(tenant, account, Fingerprint::of(&given.hash()));
        }
    }

    /// Whether a connection must end, because the credential with which it has logged in is no longer valid. This reads only
    /// memory.
    #[must_use]
    pub fn has_ended(&self, connection: &ConnectionState) -> bool {
        let held = connection.held_credential();
        held.as_ref()
            .is_some_and(|held| held.check(&self.directory, self.clock.timestamp()).is_err())
    }

    /// Whether an account is suspended or deleted. Connections ask [`Self::has_ended`], which includes this.
    #[must_use]
    pub fn is_revoked(&self, account: AccountId) -> bool {
        let directory = self.directory.snapshot();
        directory.is_suspended(account) || directory.tenant(account).is_none()
    }

    /// Whether a connection has logged in with the password alone, and its tenant now requires a second factor. Connections ask
    /// [`Self::has_ended`], which includes this.
    #[must_use]
    pub fn is_too_weak(&self, account: AccountId, connection: &ConnectionState) -> bool {
        let source = connection.credential().map(|credential| credential.source);
        let directory = self.directory.snapshot();
        matches!(source, Some(CredentialSource::Password(_)))
            && directory.is_factor_enforced(account, self.clock.timestamp())
    }
}

/// Runs the SASL exchanges and other logins of one connection.
pub struct Sasl {
    /// The address of the client. It differs from that of the connection after XCLIENT.
    pub peer: SocketAddr,
    connection: Arc<ConnectionState>,
    protocol: Protocol,
    logins: Logins,
    dialogue: Option<Box<Dialogue>>,
}

/// An exchange that waits for a response.
struct Dialogue {
    exchange: Exchange,
    /// The password whose verifier is used; `None` if it is a decoy, which no password matches.
    credential: Option<CredentialRef>,
    /// The login name whose SCRAM verifier is used. An additional login name has been replaced by the address of its account.
    name: Option<LoginName>,
    /// The client was told that its token is refused, and only has to confirm that. RFC 7628 §3.2.3
    is_refused: bool,
    _permit: Option<LoginPermit>,
}

impl Sasl {
    /// The log-ins of a connection with this protocol.
    #[must_use]
    pub fn new(logins: &Logins, connection: &Arc<ConnectionState>, protocol: Protocol) -> Self {
        Self {
            peer: connection.peer,
            connection: Arc::clone(connection),
            protocol,
            logins: logins.clone(),
            dialogue: None,
        }
    }

    /// Describes the client for administrators. Its account may have been renamed or suspended since the log-in.
    #[must_use]
    pub fn inspect(&self, account: Option<AccountId>) -> Inspection {
        let client = Inspection::default().with("peer", self.peer.to_string());
        let Some(account) = account else { return client };
        let directory = self.logins.directory.snapshot();
        let address = directory.address(account);
        client
            .with("login", address.map(|address| address.shown().to_string()))
            .with("account", account.to_string())
            .with("suspended", directory.is_suspended(account))
    }

    /// Answers a step of a log-in.
    pub async fn step(&mut self, request: LoginRequest) -> LoginStep {
        let started = Instant::now();
        // Boxed, so that this future does not enlarge the future in which the session handles each command.
        let answer = Box::pin(self.answer(request)).await;
        self.count(answer, started)
    }

    async fn answer(&mut self, request: LoginRequest) -> LoginStep {
        // A new log-in ends an exchange that the client has cancelled.
        self.dialogue
            .take_if(|_| !matches!(request, LoginRequest::Response(_)));
        // The password or the mailbox may just have been changed on another node.
        if let Err(why) = self.logins.directory.catch_up().await {
            tracing::info!(target: "angarium::security", peer = %self.peer, %why, "a log-in was deferred");
            self.dialogue = None;
            return LoginStep::Denied(LoginDenial::Temporary);
        }
        match request {
            LoginRequest::Password {
                command,
                name,
                password,
            } => {
                let name = LoginName::new(name, self.logins.default_domain.as_ref());
                self.verify(name, password, command).await
            }
            LoginRequest::Begin {
                mechanism,
                initial,
                plus_offered,
            } => {
                let bindings = self.connection.tls().map(|tls| tls.channel_bindings.clone());
                let context = ExchangeContext {
                    default_domain: self.logins.default_domain.clone(),
                    bindings: bindings.unwrap_or_default(),
                    plus_offered,
                };
                let mut dialogue = Box::new(Dialogue {
                    exchange: Exchange::new(mechanism, context),
                    credential: None,
                    name: None,
                    is_refused: false,
                    _permit: None,
                });
                let step = dialogue.exchange.begin(initial.as_ref().map(Secret::expose));
                self.follow(dialogue, step).await
            }
            LoginRequest::Response(response) => match self.dialogue.take() {
                None => LoginStep::Denied(LoginDenial::Temporary),
                Some(dialogue) if dialogue.is_refused => LoginStep::Denied(LoginDenial::Credentials),
                Some(mut dialogue) => {
                    let step = dialogue.exchange.receive(response.expose());
                    self.follow(dialogue, step).await
                }
            },
        }
    }

    fn count(&self, answer: LoginStep, started: Instant) -> LoginStep {
        let peer = self.peer.ip();
        let counter = match &answer {
            LoginStep::Challenge(_) => return answer,
            LoginStep::Accepted(_) => {
                self.logins.limits.authenticated(peer);
                &telemetry::AUTH_LOGINS_SUCCEEDED
            }
            LoginStep::Denied(LoginDenial::Credentials) => {
                self.logins.limits.offence(peer, Offence::AuthFailure);
                &telemetry::AUTH_LOGINS_FAILED
            }
            LoginStep::Denied(LoginDenial::Malformed) => &telemetry::AUTH_LOGINS_MALFORMED,
            LoginStep::Denied(LoginDenial::Temporary) => &telemetry::AUTH_LOGINS_DEFERRED,
        };
        counter.count(1);
        telemetry::AUTH_LOGINS_TIME.took(started.elapsed());
        answer
    }

    async fn follow(&mut self, dialogue: Box<Dialogue>, step: ExchangeStep) -> LoginStep {
        let mechanism = dialogue.exchange.mechanism().name();
        match step {
            ExchangeStep::Challenge(octets) => {
                self.dialogue = Some(dialogue);
                LoginStep::Challenge(octets)
            }
            ExchangeStep::Password(name, password) => self.verify(name, password, mechanism).await,
            ExchangeStep::Verifier(name) => self.challenge_with_verifier(dialogue, name).await,
            ExchangeStep::Token(name, token) => match self.resolve_wanted(name, mechanism).await {
                Ok(name) => self.bearer(dialogue, name, token).await,
                Err(answer) => answer,
            },
            ExchangeStep::Certificate(name) => match self.resolve_wanted(name, mechanism).await {
                Ok(name) => self.certified(name, mechanism).await,
                Err(answer) => answer,
            },
            ExchangeStep::Proven(name) => match (dialogue.credential, dialogue.name.unwrap_or(name)) {
                (Some(credential), name) => {
                    let proven = Msg::Succeeded(self.attempt(name.clone()));
                    // If this actor message is lost, the client's IP address is just not remembered as a known address of the
                    // account.
                    let _ = self.logins.authenticator.cast(proven);
                    self.accept(credential, &name, mechanism, None)
                }
                (None, name) => self.refuse(Some(name), mechanism, &"no account").await,
            },
            ExchangeStep::Refused(name, why) => {
                let answer = self.refuse(dialogue.name.or(name), mechanism, &why).await;
                match why {
                    Refusal::Malformed(_) => LoginStep::Denied(LoginDenial::Malformed),
                    _ => answer,
                }
            }
        }
    }

    /// Replaces an additional login name by the address of its account. The error is the answer to the client.
    async fn resolve(&self, name: LoginName, mechanism: &str) -> Result<LoginName, LoginStep> {
        let resolved = self.logins.directory.resolve_login_name(name.clone()).await;
        resolved.map_err(|error| self.defer(&name, mechanism, &error.message))
    }

    /// Like [`Self::resolve`], for the name that a client may give beside its token or certificate. The address in the token or
    /// certificate is never read as an additional login name: an administrator could then claim other people's logins.
    async fn resolve_wanted(
        &self,
        wanted: Option<LoginName>,
        mechanism: &str,
    ) -> Result<Option<LoginName>, LoginStep> {
        match wanted {
            Some(name) => self.resolve(name, mechanism).await.map(Some),
            None => Ok(None),
        }
    }

    async fn verify(&self, name: LoginName, password: Secret, mechanism: &'static str) -> LoginStep {
        let name = match self.resolve(name, mechanism).await {
            Ok(name) => name,
            Err(answer) => return answer,
        };

        let (attempt, given) = (self.attempt(name.clone()), AppPassword::parse(&password));
        let verdict = verify_password(
            &self.logins.authenticator,
            &self.logins.directory,
            attempt,
            password,
        );
        match verdict.await {
            Ok(credential) => self.accept(credential, &name, mechanism, given.as_ref()),
            Err(PasswordRefusal::Wrong) => {
                self.log(Some(&name), mechanism, &"wrong name or password");
                LoginStep::Denied(LoginDenial::Credentials)
            }
            Err(PasswordRefusal::Throttled) => self.defer(&name, mechanism, "too many failures"),
            Err(PasswordRefusal::Busy) => self.defer(
                &name,
                mechanism,
                "too many log-ins at once, or the LDAP directory is down",
            ),
            Err(_) => LoginStep::Denied(LoginDenial::Temporary),
        }
    }

    async fn challenge_with_verifier(&mut self, mut dialogue: Box<Dialogue>, name: LoginName) -> LoginStep {
        let mechanism = dialogue.exchange.mechanism().name();
        let name = match self.resolve(name, mechanism).await {
            Ok(name) => name,
            Err(answer) => return answer,
        };
        dialogue.name = Some(name.clone());

        let attempt = self.attempt(name.clone());
        let found = self.ask(|reply| Msg::FindVerifier { attempt, reply });
        match found.await {
            Ok(VerifierResult::Found {
                account,
                verifier,
                permit,
            }) => {
                dialogue.credential = account.and_then(|account| self.password_of(account, &verifier));
                dialogue._permit = Some(permit);
                match dialogue.exchange.verifier(verifier, rand::random()) {
                    ExchangeStep::Challenge(octets) => {
                        self.dialogue = Some(dialogue);
                        LoginStep::Challenge(octets)
                    }
                    _ => LoginStep::Denied(LoginDenial::Temporary),
                }
            }
            Ok(VerifierResult::Throttled) => self.defer(&name, mechanism, "too many failures"),
            Ok(VerifierResult::Busy) => self.defer(&name, mechanism, "too many log-ins at once"),
            Err(_) => LoginStep::Denied(LoginDenial::Temporary),
        }
    }

    /// A reference to the account's password, if `verifier` is still its SCRAM verifier; `None` if the password has just been
    /// changed.
    fn password_of(&self, account: AccountId, verifier: &ScramVerifier) -> Option<CredentialRef> {
        let directory = self.logins.directory.snapshot();
        if directory.credentials(account)?.scram.as_ref() != Some(verifier) {
            return None;
        }
        directory.password_credential(account, None)
    }

    /// Logs in with OAUTHBEARER or XOAUTH2, as the account that the access token names.
    async fn bearer(
        &mut self,
        mut dialogue: Box<Dialogue>,
        wanted: Option<LoginName>,
        token: Secret,
    ) -> LoginStep {
        let mechanism = dialogue.exchange.mechanism().name();
        let Some(provider) = &self.logins.provider else {
            return self.refuse(wanted, mechanism, &"oauth.issuer is not set").await;
        };
        let why = match provider
            .claims(token.expose(), self.logins.clock.timestamp())
            .await
        {
            None => {
                self.log(
                    wanted.as_ref(),
                    mechanism,
                    &"the keys of the provider are not available",
                );
                return LoginStep::Denied(LoginDenial::Temporary);
            }
            Some(Err(why)) => why.to_string(),
            Some(Ok((name, claims))) => {
                let name = LoginName::new(&name, self.logins.default_domain.as_ref());
                if let Err(error) = self.logins.directory.look_up_login(name.key()).await {
                    return self.defer(&name, mechanism, &error.message);
                }
                let is_wanted = wanted.as_ref().is_none_or(|wanted| wanted.key() == name.key());
                let directory = self.logins.directory.snapshot();
                // A token without the claim `iat` counts as issued in 1970, because it may be older than any compromise of the
                // account.
                let issued = claims.get("iat").and_then(|seconds| seconds.as_u64());
                let issued = issued.map_or(Timestamp::EPOCH, Timestamp::from_secs);

                match name.address().and_then(|address| directory.login(address)) {
                    Some(_) if !is_wanted => format!("the token is for another account, {name}"),
                    Some((account, _))
                        if directory
                            .secured_at(account)
                            .is_some_and(|secured| issued <= secured) =>
                    {
                        format!("the token was not issued after {name} was secured")
                    }
                    Some((account, _)) => {
                        let credential = directory.credential_of(account, CredentialSource::External);
                        return self.accept(credential, &name, mechanism, None);
                    }
                    None => format!("the token is for {name}, which is not an active account"),
                }
            }
        };
        self.refuse(wanted, mechanism, &why).await;
        dialogue.is_refused = true;
        self.dialogue = Some(dialogue);
        LoginStep::Challenge(provider.refusal())
    }

    /// Logs in with SASL EXTERNAL, as the account that the client names, or else as the only account in its TLS certificate.
    async fn certified(&self, wanted: Option<LoginName>, mechanism: &'static str) -> LoginStep {
        let mut accounts: Vec<(AccountId, LoginName)> = Vec::new();
        let client = self.connection.tls().and_then(|tls| tls.client.as_ref());
        let names = Vec::from_iter(client.iter().flat_map(|client| &client.mailboxes));
        for name in names {
            let name = LoginName::new(&**name, None);
            if let Err(error) = self.logins.directory.look_up_login(name.key()).await {
                return self.defer(&name, mechanism, &error.message);
            }
            let directory = self.logins.directory.snapshot();
            let is_wanted = wanted.as_ref().is_none_or(|wanted| wanted.key() == name.key());
            if let Some((account, _)) = name.address().and_then(|address| directory.login(address))
                && is_wanted
                && accounts.iter().all(|(other, _)| *other != account)
            {
                accounts.push((account, name));
            }
        }
        let why = match accounts.as_slice() {
            [(account, name)] => {
                let expires = self.connection.certificate_expires.get().copied();
                let source = CredentialSource::Certificate(expires.unwrap_or(Timestamp::EPOCH));
                let credential = self.logins.directory.snapshot().credential_of(*account, source);
                return self.accept(credential, name, mechanism, None);
            }
            [] => "the certificate has no address of such an account",
            _ => "the certificate has addresses of several accounts, and the client named none",
        };
        self.refuse(wanted, mechanism, &why).await
    }

    /// Continues with the account that a trusted proxy has logged in, or without a login.
    pub fn accept_from_proxy(&self, account: Option<AccountId>) {
        let directory = self.logins.directory.snapshot();
        match account {
            Some(account) => self.hold(directory.credential_of(account, CredentialSource::External)),
            None => *self.connection.held_credential() = None,
        }
    }

    /// Ties the connection to the credential, so that the connection is closed when the credential is revoked.
    fn hold(&self, credential: CredentialRef) {
        let holder = Arc::<ConnectionState>::downgrade(&self.connection);
        let held = self.logins.directory.hold(credential, self.protocol, holder);
        *self.connection.held_credential() = Some(held);
    }

    fn accept(
        &self,
        credential: CredentialRef,
        name: &LoginName,
        mechanism: &'static str,
        given: Option<&AppPassword>,
    ) -> LoginStep {
        let Some(account) = credential.account else {
            return self.defer(name, mechanism, "the credential is of no account");
        };

        // Release an earlier login first: ManageSieve can log in again, and a restarted session handles its last command again.
        self.connection.set_login(None);
        // Without a tenant the account was just deleted, which ends the session.
        if let Some(tenant) = self.logins.directory.snapshot().tenant(account) {
            match self.logins.limits.admit_login(tenant, account) {
                Ok(permit) => self.connection.set_login(Some(permit)),
                Err(why) => return self.defer(name, mechanism, &why.to_string()),
            }
        }

        self.hold(credential);

        let (peer, connection, protocol) = (self.peer, self.connection.id, self.protocol);
        self.logins.record(account, protocol, peer.ip(), mechanism, given);
        tracing::debug!(target: "angarium::security", %peer, %connection, %protocol, mechanism, account = %name, "a log-in succeeded");
        LoginStep::Accepted(Login {
            account,
            name: name.key().into(),
            mechanism,
        })
    }

    /// Logs a failure and lets the authenticator count it, which answers after a delay.
    async fn refuse(
        &self,
        name: Option<LoginName>,
        mechanism: &str,
        why: &(dyn Display + Sync),
    ) -> LoginStep {
        self.log(name.as_ref(), mechanism, why);
        let attempt = self.attempt(name.unwrap_or_else(|| LoginName::new("", None)));
        let counted = self.ask(|reply| Msg::Failed { attempt, reply });
        LoginStep::Denied(match counted.await {
            Ok(()) => LoginDenial::Credentials,
            Err(_) => LoginDenial::Temporary,
        })
    }

    fn defer(&self, name: &LoginName, mechanism: &str, why: &str) -> LoginStep {
        self.log(Some(name), mechanism, &why);
        LoginStep::Denied(LoginDenial::Temporary)
    }

    fn log(&self, name: Option<&LoginName>, mechanism: &str, reason: &dyn Display) {
        let (peer, connection, protocol) = (self.peer, self.connection.id, self.protocol);
        let account = name.map(ToString::to_string).unwrap_or_default();
        // The client is not told that its account is suspended.
        let address = name.and_then(LoginName::address);
        let directory = self.logins.directory.snapshot();
        let suspended = address.and_then(|it| directory.suspended_login(it)).map(|_| true);
        tracing::warn!(target: "angarium::security", %peer, %connection, %protocol, mechanism, account, suspended, %reason, "a log-in was refused");
    }

    async fn ask<R: Send>(&self, message: impl FnOnce(Reply<R>) -> Msg) -> Result<R, CallError> {
        self.logins.authenticator.call(ANSWER_LIMIT, message).await
    }

    fn attempt(&self, name: LoginName) -> LoginAttempt {
        LoginAttempt {
            name,
            peer: self.peer.ip(),
            protocol: self.protocol,
            holder: Some(Arc::<ConnectionState>::downgrade(&self.connection)),
        }
    }
}

#[cfg(test)]
mod tests;
