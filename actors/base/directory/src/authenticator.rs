//! The authenticator: verifies passwords and slows down guessing. A wrong password costs one Argon2id hash, whether or not the account
//! exists, so that clients cannot find out which accounts exist.
//!
//! Supervised by `/` (permanent). It keeps failed log-ins in memory. If it dies, these are lost, and log-ins
//! in progress get a temporary error.
//!
//! An imported hash is replaced at the first login. A password in an LDAP directory is checked by a bind; while that is down, logins get
//! a temporary error.
//!
//! A suspended account is refused like a wrong password, with the same delay and cost. Its password may have been
//! stolen, and the thief must not learn that it is right. So is a password that comes from outside of the networks to which it is
//! limited.

mod binds;
mod checks;
mod client;
mod permits;
mod verified;

use std::{
    net::IpAddr,
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use auth::{
    AppPassword, Cost, LoginName, LoginThrottle, PasswordHash, PasswordHolder, ScramVerifier, Secret,
    saslprep,
    throttle::{Admission, ThrottleLimits},
};
use config::{AuthConfig, Config};
use message::id::AccountId;
use runtime::clock::Clock;
use store::record::directory::Protocol;
use supervision::{
    Actor, ActorError, Context, Inspection, Reply, Settings, Tasks, blocking, catching, report_panic,
};
use tokio::sync::Semaphore;

use self::{
    binds::{BindAdmission, FailedBinds},
    checks::{LdapEntry, Reference},
    permits::{LoginPermits, PermitLimits},
};
pub use self::{
    client::{ANSWER_LIMIT, PasswordRefusal, verify_password},
    permits::LoginPermit,
    verified::VerifiedPasswords,
};
use crate::{
    Credentials, Directory,
    ldap::{self, BindAnswer},
};

/// One permit in so many is reserved for addresses from which the account has logged in before.
const RESERVED_SHARE: u32 = 4;

/// An attempt to log in.
#[derive(Clone, Debug)]
pub struct LoginAttempt {
    /// The name that the client gave.
    pub name: LoginName,
    /// The address of the client.
    pub peer: IpAddr,
    /// The protocol.
    pub protocol: Protocol,
    /// The connection, if it stays logged in. While it is open, the password needs no hash after a restart.
    pub holder: Option<PasswordHolder>,
}

/// Messages to the authenticator.
pub enum Msg {
    /// Verify a password.
    Verify {
        /// The attempt.
        attempt: LoginAttempt,
        /// The password as the client gave it.
        password: Secret,
        /// Where the result goes; [`PasswordResult::Wrong`] comes after a delay.
        reply: Reply<PasswordResult>,
    },
    /// Find the SCRAM verifier of an account. The result of the exchange is reported with [`Msg::Succeeded`] or [`Msg::Failed`].
    FindVerifier {
        /// The attempt.
        attempt: LoginAttempt,
        /// Where the result goes.
        reply: Reply<VerifierResult>,
    },
    /// The delay before an attempt is over.
    Admitted(AdmittedAttempt),
    /// A password was hashed.
    Hashed(HashedAttempt),
    /// A SASL exchange has succeeded.
    Succeeded(LoginAttempt),
    /// A SASL exchange has failed.
    Failed {
        /// The attempt.
        attempt: LoginAttempt,
        /// Answered after the delay for failed log-ins.
        reply: Reply<()>,
    },
}

/// An attempt that may be made now.
pub struct AdmittedAttempt {
    attempt: LoginAttempt,
    /// The account has logged in from this address before.
    is_known_address: bool,
    request: LoginRequest,
}

enum LoginRequest {
    Verify(Secret, Reply<PasswordResult>),
    FindVerifier(Reply<VerifierResult>),
}

/// An attempt whose password was checked.
pub struct HashedAttempt {
    attempt: LoginAttempt,
    password: Secret,
    outcome: Checked,
    reply: Reply<PasswordResult>,
}

enum Checked {
    /// With what the password matches, if it is the right one.
    Hashed(Option<Reference>),
    /// With the answer of the directory.
    Bound(Reference, Result<BindAnswer, String>),
}

/// The result of verifying a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordResult {
    /// It is a password of this account.
    Correct(AccountId),
    /// The account does not exist, or the password is wrong.
    Wrong,
    /// There were too many failures from the address.
    Throttled,
    /// Too many log-ins are in progress, the account is not loaded yet, or its LDAP directory cannot be asked.
    Busy,
}

/// The result of looking for a SCRAM verifier.
pub enum VerifierResult {
    /// The verifier.
    Found {
        /// The account; none if the verifier is a decoy that no password matches.
        account: Option<AccountId>,
        /// The verifier.
        verifier: ScramVerifier,
        /// To be kept until the exchange is over.
        permit: LoginPermit,
    },
    /// There were too many failures from the address.
    Throttled,
    /// Too many log-ins are in progress, or the store has no key for decoys.
    Busy,
}

/// Arguments of the authenticator.
#[derive(Clone)]
pub struct Args {
    /// The clock of the process.
    pub clock: Clock,
    /// Has the passwords.
    pub directory: Directory,
    /// The cache of the process.
    pub cache: VerifiedPasswords,
}

/// The authenticator.
pub struct Authenticator;

/// Its state.
pub struct State {
    clock: Clock,
    directory: Directory,
    throttle: LoginThrottle,
    cache: VerifiedPasswords,
    /// Hashed for accounts that do not exist.
    decoy: Arc<PasswordHash>,
    /// Limits the hashes that are computed at the same time.
    workers: Arc<Semaphore>,
    /// Limits the passwords that are hashed or wait for it.
    hashing: LoginPermits,
    /// Limits SCRAM exchanges.
    exchanges: LoginPermits,
    /// Passwords hashed since the start.
    hashes: u64,
    binds: FailedBinds,
    tasks: Tasks,
}

impl Actor for Authenticator {
    const CLASS: &'static str = "authenticator";
    type Msg = Msg;
    type Args = Args;
    type State = State;

    async fn pre_start(ctx: &Context<Msg>, args: Args) -> Result<State, ActorError> {
        let settings = ctx.settings();
        let auth = &settings.of::<Config>().auth;
        Ok(State {
            throttle: LoginThrottle::new(throttle_limits(auth)),
            cache: args.cache,
            decoy: Arc::new(PasswordHash::decoy(rand::random(), cost(auth)?)),
            workers: Arc::new(Semaphore::new(auth.workers as usize)),
            hashing: LoginPermits::new(hashing_limits(auth)),
            exchanges: LoginPermits::new(exchange_limits(auth)),
            hashes: 0,
            binds: FailedBinds::new(),
            clock: args.clock,
            directory: args.directory,
            tasks: ctx.tasks(),
        })
    }

    async fn handle(ctx: &Context<Msg>, msg: Msg, state: &mut State) -> Result<(), ActorError> {
        match msg {
            Msg::Verify {
                attempt,
                password,
                reply,
            } => state.admit(ctx, attempt, LoginRequest::Verify(password, reply)),
            Msg::FindVerifier { attempt, reply } => {
                state.admit(ctx, attempt, LoginRequest::FindVerifier(reply));
            }
            Msg::Admitted(admitted) => state.proceed(ctx, admitted),
            Msg::Hashed(hashed) => state.hashed(ctx, hashed),
            Msg::Succeeded(attempt) => state.succeed(&attempt),
            Msg::Failed { attempt, reply } => state.fail(ctx, &attempt, move || reply.send(())),
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let auth = &settings.of::<Config>().auth;
        state.throttle.configure(throttle_limits(auth));
        state.decoy = Arc::new(PasswordHash::decoy(rand::random(), cost(auth)?));
        state.workers = Arc::new(Semaphore::new(auth.workers as usize));
        state.hashing = LoginPermits::new(hashing_limits(auth));
        state.exchanges = LoginPermits::new(exchange_limits(auth));
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("waiting", state.tasks.len())
            .with("hashing", state.hashing.issued())
            .with("exchanges", state.exchanges.issued())
            .with("hashes", state.hashes)
            .with("failing_sources", state.throttle.peers())
            .with("cached", state.cache.lock().len())
    }
}

impl State {
    /// Delays an attempt, or refuses it, after failures of its address and account.
    fn admit(&mut self, ctx: &Context<Msg>, attempt: LoginAttempt, request: LoginRequest) {
        // `inspect` would count ended tasks as waiting, and a cached password starts no task that would remove them.
        while self.tasks.try_join_next().is_some() {}

        let admission = self
            .throttle
            .admit(self.clock.tick(), attempt.peer, &attempt.name);
        let admitted = AdmittedAttempt {
            attempt,
            is_known_address: admission == Admission::KnownAddress,
            request,
        };
        let wait = match admission {
            Admission::Refused => {
                return match admitted.request {
                    LoginRequest::Verify(_, reply) => reply.send(PasswordResult::Throttled),
                    LoginRequest::FindVerifier(reply) => reply.send(VerifierResult::Throttled),
                };
            }
            Admission::KnownAddress => Duration::ZERO,
            Admission::After(wait) => wait,
        };
        if wait.is_zero() && self.directory.snapshot().knows_login(admitted.attempt.name.key()) {
            return self.proceed(ctx, admitted);
        }

        let me = ctx.address();
        let directory = self.directory.clone();
        self.tasks.spawn("admission", async move {
            tokio::time::sleep(wait).await;
            // After a failure the name is still unknown, which makes the answer temporary.
            let name = admitted.attempt.name.clone();
            drop(directory.look_up_login(name.key()).await);
            // This task ends with the actor, so the actor is there.
            let _ = me.cast(Msg::Admitted(admitted));
        });
    }

    fn proceed(&mut self, ctx: &Context<Msg>, admitted: AdmittedAttempt) {
        let AdmittedAttempt {
            attempt,
            is_known_address,
            request,
        } = admitted;
        match request {
            LoginRequest::Verify(password, reply) => {
                self.verify(ctx, attempt, is_known_address, password, reply);
            }
            LoginRequest::FindVerifier(reply) => reply.send(self.find_verifier(&attempt, is_known_address)),
        }
    }

    fn find_verifier(&self, attempt: &LoginAttempt, is_known_address: bool) -> VerifierResult {
        let Some(permit) = self.exchanges.take(attempt.peer, is_known_address) else {
            return VerifierResult::Busy;
        };
        let snapshot = self.directory.snapshot();
        // SCRAM may have been offered before an account was loaded for which it cannot work.
        let name = attempt.name.key();
        let is_offered_early = !snapshot.allows_scram() && snapshot.require_tenant_of(name).is_err();
        if is_offered_early || !snapshot.knows_login(name) || self.directory.is_cut_off_from(name) {
            return VerifierResult::Busy;
        }
        let Some(decoys) = snapshot.decoys() else {
            tracing::error!(target: "angarium::authenticator", "the store has no key for decoys, so SCRAM does not work");
            return VerifierResult::Busy;
        };
        // Also computed for existing accounts, so that both take the same time.
        let decoy = decoys.verifier(attempt.name.key());
        let address = attempt.name.address();
        let account = address.and_then(|address| snapshot.login(address));
        let found = account.and_then(|(account, credentials)| Some((account, credentials.scram.clone()?)));
        // The password from before it was synchronised must not work any more.
        let is_outside = |account| {
            let origin = snapshot
                .profile(account)
                .and_then(|profile| profile.origin.as_ref());
            origin.is_some_and(|origin| origin.distinguished_name.is_some())
        };
        let (account, verifier) = match found {
            Some((account, verifier))
                if !self.takes_own_password(account, attempt) || is_outside(account) =>
            {
                (None, verifier.barred(&decoy))
            }
            Some((account, verifier)) => (Some(account), verifier),
            None => {
                // The salt of a suspended account must stay the same, or clients could tell.
                let suspended = address.and_then(|address| snapshot.suspended_login(address));
                match suspended.and_then(|credentials| credentials.scram.clone()) {
                    Some(verifier) => (None, verifier.barred(&decoy)),
                    None => (None, decoy),
                }
            }
        };
        VerifierResult::Found {
            account,
            verifier,
            permit,
        }
    }

    fn verify(
        &mut self,
        ctx: &Context<Msg>,
        attempt: LoginAttempt,
        is_known_address: bool,
        password: Secret,
        reply: Reply<PasswordResult>,
    ) {
        let config = ctx.settings().shared_of::<Config>();
        let snapshot = self.directory.snapshot();
        if !snapshot.knows_login(attempt.name.key()) || self.directory.is_cut_off_from(attempt.name.key()) {
            return reply.send(PasswordResult::Busy);
        }

        let account = attempt.name.address().and_then(|address| snapshot.login(address));
        let reference = account
            .as_ref()
            .filter(|(account, _)| self.takes_own_password(*account, &attempt))
            .and_then(|(account, credentials)| {
                Reference::of(&snapshot, &config, *account, credentials.password.as_ref())
            });

        if let Some((account, credentials)) = &account
            && (self.is_app_password(*account, credentials, &attempt, &password)
                || reference
                    .as_ref()
                    .is_some_and(|it| self.is_cached(it, &attempt, &password)))
        {
            self.succeed(&attempt);
            reply.send(PasswordResult::Correct(*account));
            return;
        }

        if let Some((account, _)) = &account
            && !snapshot.password_works_from(*account, None, attempt.peer)
        {
            tracing::info!(target: "angarium::security", peer = %attempt.peer, account = %attempt.name, "the password of the account is limited to other networks");
        }

        let Some(permit) = self.hashing.take(attempt.peer, is_known_address) else {
            reply.send(PasswordResult::Busy);
            return;
        };
        let entry = reference.as_ref().and_then(|reference| reference.entry.clone());
        let check: Pin<Box<dyn Future<Output = Checked> + Send>> = match (reference, entry) {
            (Some(reference), Some(entry)) => {
                match self.admit_bind(&reference, &entry, &password, is_known_address) {
                    BindAdmission::Ask => Box::pin(bind(reference, entry, password.clone())),
                    BindAdmission::KnownWrong => Box::pin(async { Checked::Hashed(None) }),
                    BindAdmission::Wait => return reply.send(PasswordResult::Throttled),
                }
            }
            (reference, _) => Box::pin(self.hash(reference, password.clone(), config)),
        };

        let me = ctx.address();
        self.tasks.spawn("password check", async move {
            let outcome = check.await;
            drop(permit);
            // This task ends with the actor, so the actor is there.
            let _ = me.cast(Msg::Hashed(HashedAttempt {
                attempt,
                password,
                outcome,
                reply,
            }));
        });
    }

    fn hash(
        &mut self,
        reference: Option<Reference>,
        password: Secret,
        config: Arc<Config>,
    ) -> impl Future<Output = Checked> + use<> {
        self.hashes += 1;
        let decoy = Arc::clone(&self.decoy);
        let workers = Arc::clone(&self.workers);
        let directory = self.directory.clone();

        async move {
            let worker = workers.acquire().await;
            let compare = move || checks::compare(reference, &password, &decoy, &config.auth);
            // A hash that causes a panic counts as a wrong password. A crash would forget all failed logins, at any client's request.
            let verified = catching(pin!(blocking(compare))).await.unwrap_or_else(|panic| {
                report_panic("password hash", panic);
                None
            });
            drop(worker);

            match verified {
                Some(verified) => Checked::Hashed(Some(verified.replace_hash(&directory).await)),
                None => Checked::Hashed(None),
            }
        }
    }

    fn admit_bind(
        &mut self,
        reference: &Reference,
        entry: &LdapEntry,
        password: &Secret,
        is_known_address: bool,
    ) -> BindAdmission {
        let limit = match entry.directory.max_failed_binds as usize {
            0 => return BindAdmission::Ask,
            limit if is_known_address || limit == 1 => limit,
            limit => limit - 1,
        };
        self.binds
            .admit(self.clock.tick(), reference.account, password, limit)
    }

    /// Whether the account's own password can work for this protocol and this client.
    fn takes_own_password(&self, account: AccountId, attempt: &LoginAttempt) -> bool {
        let snapshot = self.directory.snapshot();
        // Mail programs cannot ask for a second factor, so the password of an account that has one, or must, does not work for them.
        let needs_app_password =
            attempt.protocol != Protocol::Web && snapshot.needs_app_password(account, self.clock.timestamp());

        !needs_app_password && snapshot.password_works_from(account, None, attempt.peer)
    }

    fn is_app_password(
        &self,
        account: AccountId,
        credentials: &Credentials,
        attempt: &LoginAttempt,
        password: &Secret,
    ) -> bool {
        let Some(given) = AppPassword::parse(password) else {
            return false;
        };
        let now = self.clock.timestamp();
        let snapshot = self.directory.snapshot();

        credentials.app_passwords.iter().any(|known| {
            given.matches(&known.hash)
                && snapshot.app_password_opens(account, known, attempt.protocol, now)
                && snapshot.password_works_from(account, Some(known), attempt.peer)
        })
    }

    /// Whether the password was verified recently.
    fn is_cached(&self, reference: &Reference, attempt: &LoginAttempt, password: &Secret) -> bool {
        let prepared = saslprep::for_hash(password.clone());
        let mut cache = self.cache.lock();
        let is_cached = cache.contains(self.clock.tick(), reference.account, &reference.hash, &prepared);
        if is_cached && let Some(holder) = attempt.holder.clone() {
            cache.hold(holder, reference.account, &reference.hash, &prepared);
        }
        is_cached
    }

    fn hashed(&mut self, ctx: &Context<Msg>, hashed: HashedAttempt) {
        let HashedAttempt {
            attempt,
            password,
            outcome,
            reply,
        } = hashed;
        let verified = match outcome {
            Checked::Hashed(verified) => verified,
            Checked::Bound(reference, answer) => {
                self.binds.finish(reference.account, &password, &answer);
                match answer {
                    Ok(BindAnswer::Accepted) => Some(reference),
                    Ok(BindAnswer::Wrong | BindAnswer::Barred) => None,
                    Err(_) => return reply.send(PasswordResult::Busy),
                }
            }
        };
        let Some(Reference { account, hash, .. }) = verified else {
            return self.fail(ctx, &attempt, move || reply.send(PasswordResult::Wrong));
        };
        self.succeed(&attempt);

        let lifetime = ctx.settings().of::<Config>().auth.remember;
        let prepared = saslprep::for_hash(password);
        let mut cache = self.cache.lock();
        cache.insert(self.clock.tick(), lifetime, account, &hash, &prepared);
        if let Some(holder) = attempt.holder.filter(|_| !lifetime.is_zero()) {
            cache.hold(holder, account, &hash, &prepared);
        }
        drop(cache);
        reply.send(PasswordResult::Correct(account));
    }

    fn succeed(&mut self, attempt: &LoginAttempt) {
        if let Some(observer) = self.directory.login_observer.get() {
            observer.login_succeeded(attempt, &self.directory.snapshot());
        }
        self.throttle
            .succeed(self.clock.tick(), attempt.peer, &attempt.name);
    }

    /// Counts a failure and answers after a delay, which occupies no worker and no permit.
    fn fail(&mut self, ctx: &Context<Msg>, attempt: &LoginAttempt, answer: impl FnOnce() + Send + 'static) {
        if let Some(observer) = self.directory.login_observer.get() {
            observer.login_failed(attempt, &self.directory.snapshot());
        }
        self.throttle.fail(self.clock.tick(), attempt.peer, &attempt.name);
        let delay = ctx.settings().of::<Config>().auth.failure_delay;
        self.tasks.spawn("failure delay", async move {
            tokio::time::sleep(delay).await;
            answer();
        });
    }
}

async fn bind(reference: Reference, entry: Arc<LdapEntry>, password: Secret) -> Checked {
    // An answer that causes a panic counts as an outage, so that one LDAP server cannot crash the authenticator again and again.
    let binding = ldap::try_password(&entry.directory, &entry.name, password.expose());
    let answer = catching(pin!(binding)).await.unwrap_or_else(|panic| {
        report_panic("LDAP bind", panic);
        Err("the bind has panicked".to_owned())
    });

    if let Err(why) = &answer {
        tracing::warn!(target: "angarium::authenticator", directory = entry.source, why, "cannot check a password at the LDAP directory");
    }
    Checked::Bound(reference, answer)
}

fn throttle_limits(auth: &AuthConfig) -> ThrottleLimits {
    ThrottleLimits {
        free_failures: auth.free_failures,
        forget: auth.failure_memory,
        address_pause: auth.address_pause,
        account_delay: auth.account_delay,
    }
}

fn hashing_limits(auth: &AuthConfig) -> PermitLimits {
    PermitLimits {
        all: auth.max_waiting,
        unknown: auth.max_waiting - auth.max_waiting / RESERVED_SHARE,
        per_address: auth.max_waiting_per_address,
    }
}

/// An exchange costs little, and each connection has one at most, so only those of one address are limited.
fn exchange_limits(auth: &AuthConfig) -> PermitLimits {
    PermitLimits {
        all: u32::MAX,
        unknown: u32::MAX,
        per_address: auth.max_waiting_per_address,
    }
}

pub(crate) fn cost(auth: &AuthConfig) -> Result<Cost, ActorError> {
    let memory_kib = u32::try_from(auth.argon2_memory.as_bytes() / 1024).unwrap_or(u32::MAX);
    Cost::new(memory_kib, auth.argon2_iterations, auth.argon2_parallelism).map_err(ActorError::because)
}

#[cfg(test)]
mod tests;
