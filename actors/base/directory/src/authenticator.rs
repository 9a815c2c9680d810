//! The authenticator: verifies passwords and slows down guessing. A wrong password costs one Argon2id hash, whether or not the account
//! exists, so that clients cannot find out which accounts exist.
//!
//! Supervised by `/` (permanent). The actor counts failed logins in memory. If it dies, these counts are lost, and logins in
//! progress get a temporary error.
//!
//! An imported hash is replaced at the first login. A password in an LDAP directory is checked by a bind. While the LDAP server is
//! down, such logins get a temporary error.
//!
//! A login to a suspended account is refused like a wrong password, with the same delay and cost. The password may have been
//! stolen, and the thief must not learn that it is right. A password that is used from outside its allowed networks is refused in
//! the same way.

mod binds;
mod checks;
mod client;
mod permits;
mod verified;

use std::{
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use auth::{
    AppPassword, LoginThrottle, PasswordHash, ScramVerifier, Secret, saslprep,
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
    checks::{LdapEntry, StoredPassword},
    permits::{LoginPermits, PermitLimits},
};
pub use crate::login_attempt::LoginAttempt;
use crate::{
    Credentials, Directory,
    ldap::{self, BindAnswer},
    password_hashing::argon2_cost,
};

pub use self::{
    client::{ANSWER_LIMIT, PasswordRefusal, verify_password},
    permits::LoginPermit,
    verified::VerifiedPasswords,
};

/// One in this many of the concurrent password checks is reserved for IP addresses from which the account has logged in before.
const RESERVED_PERMITS_DIVISOR: u32 = 4;

/// Messages to the authenticator.
pub enum Msg {
    /// Asks to verify a password.
    Verify {
        /// Who is logging in, from where, and to which protocol.
        attempt: LoginAttempt,
        /// The password as the client gave it.
        password: Secret,
        /// Receives the result. [`PasswordResult::Wrong`] is sent only after the delay for failed logins.
        reply: Reply<PasswordResult>,
    },
    /// Asks for the SCRAM verifier of an account. The caller reports the result of the exchange with [`Msg::Succeeded`] or
    /// [`Msg::Failed`].
    FindVerifier {
        /// Who is logging in, from where, and to which protocol.
        attempt: LoginAttempt,
        /// Receives the SCRAM verifier, or the reason why the login is refused.
        reply: Reply<VerifierResult>,
    },
    /// From the actor's own task: the throttling delay of a login attempt is over.
    Admitted(AdmittedAttempt),
    /// From the actor's own task: a password has been checked, by hashing or by an LDAP bind.
    Hashed(HashedAttempt),
    /// Reports a successful SASL exchange, so that the throttle remembers the client.
    Succeeded(LoginAttempt),
    /// Reports a failed SASL exchange, so that the throttle counts the failure.
    Failed {
        /// The login attempt whose failure is counted.
        attempt: LoginAttempt,
        /// Receives an answer after the delay for failed logins.
        reply: Reply<()>,
    },
}

/// A login attempt that has passed the throttle, and may be checked now.
pub struct AdmittedAttempt {
    attempt: LoginAttempt,
    /// Whether the account has logged in from this IP address before.
    is_known_address: bool,
    request: LoginRequest,
}

enum LoginRequest {
    Verify(Secret, Reply<PasswordResult>),
    FindVerifier(Reply<VerifierResult>),
}

/// A login attempt whose password has been checked, with the outcome.
pub struct HashedAttempt {
    attempt: LoginAttempt,
    password: Secret,
    outcome: CheckOutcome,
    reply: Reply<PasswordResult>,
}

enum CheckOutcome {
    /// The password was hashed. Holds the stored password that it matches, or `None` if it is wrong.
    Hashed(Option<StoredPassword>),
    /// The password was sent to an LDAP server in a bind. Holds the server's answer, or the error.
    Bound(StoredPassword, Result<BindAnswer, String>),
}

/// The result of verifying a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordResult {
    /// The password is right, and belongs to this account.
    Correct(AccountId),
    /// The account does not exist, or the password is wrong.
    Wrong,
    /// The login is refused unchecked, after too many failures from the client's IP address or too many failed LDAP binds.
    Throttled,
    /// A temporary failure: too many logins are in progress, the account is not loaded yet, or its LDAP server cannot be reached.
    Busy,
}

/// The result of looking for a SCRAM verifier.
pub enum VerifierResult {
    /// The SCRAM exchange may begin. A login that must fail gets a fake verifier, so that clients cannot find out which accounts
    /// exist.
    Found {
        /// The account that is logging in. `None` if the verifier is a fake that no password matches.
        account: Option<AccountId>,
        /// The salt, iteration count and keys for the SCRAM exchange.
        verifier: ScramVerifier,
        /// The caller must keep this permit until the exchange is over, because it limits the concurrent exchanges.
        permit: LoginPermit,
    },
    /// There were too many failed logins from the client's IP address.
    Throttled,
    /// A temporary failure: too many logins are in progress, the account is not loaded yet, or the store has no key from which fake
    /// verifiers for unknown accounts are derived.
    Busy,
}

/// Arguments of the authenticator.
#[derive(Clone)]
pub struct Args {
    /// The clock by which failed logins, cached passwords and app passwords expire.
    pub clock: Clock,
    /// The directory in which accounts and password hashes are looked up.
    pub directory: Directory,
    /// The cache of verified passwords. It belongs to the process, so it survives a restart of this actor.
    pub cache: VerifiedPasswords,
}

/// The actor that verifies passwords and throttles guessing.
pub struct Authenticator;

/// The state of the authenticator actor.
pub struct State {
    clock: Clock,
    directory: Directory,
    throttle: LoginThrottle,
    cache: VerifiedPasswords,
    /// The hash against which passwords of unknown accounts are verified, so that those logins take as long as others.
    decoy: Arc<PasswordHash>,
    /// Limits the hashes that are computed at the same time.
    workers: Arc<Semaphore>,
    /// Limits how many passwords are being hashed or are waiting to be hashed.
    hashing: LoginPermits,
    /// Limits the SCRAM exchanges in progress.
    exchanges: LoginPermits,
    /// How many passwords have been hashed since the actor started.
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
            decoy: Arc::new(PasswordHash::decoy(rand::random(), argon2_cost(auth)?)),
            workers: Arc::new(Semaphore::new(auth.workers as usize)),
            hashing: LoginPermits::new(hashing_limits(auth)),
            exchanges: LoginPermits::new(scram_exchange_limits(auth)),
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
            } => state.throttle_attempt(ctx, attempt, LoginRequest::Verify(password, reply)),
            Msg::FindVerifier { attempt, reply } => {
                state.throttle_attempt(ctx, attempt, LoginRequest::FindVerifier(reply));
            }
            Msg::Admitted(admitted) => state.start_admitted_login(ctx, admitted),
            Msg::Hashed(hashed) => state.finish_password_check(ctx, hashed),
            Msg::Succeeded(attempt) => state.record_success(&attempt),
            Msg::Failed { attempt, reply } => state.record_failure(ctx, &attempt, move || reply.send(())),
        }
        Ok(())
    }

    async fn configure(_: &Context<Msg>, settings: &Settings, state: &mut State) -> Result<(), ActorError> {
        let auth = &settings.of::<Config>().auth;
        state.throttle.configure(throttle_limits(auth));
        state.decoy = Arc::new(PasswordHash::decoy(rand::random(), argon2_cost(auth)?));
        state.workers = Arc::new(Semaphore::new(auth.workers as usize));
        state.hashing = LoginPermits::new(hashing_limits(auth));
        state.exchanges = LoginPermits::new(scram_exchange_limits(auth));
        Ok(())
    }

    fn inspect(state: &State) -> Inspection {
        Inspection::default()
            .with("waiting", state.tasks.len())
            .with("hashing", state.hashing.count_in_use())
            .with("exchanges", state.exchanges.count_in_use())
            .with("hashes", state.hashes)
            .with("failing_sources", state.throttle.peers())
            .with("cached", state.cache.lock().len())
    }
}

impl State {
    /// Applies the throttle: an attempt proceeds, is delayed or is refused, depending on earlier failures of its IP address and its
    /// account.
    fn throttle_attempt(&mut self, ctx: &Context<Msg>, attempt: LoginAttempt, request: LoginRequest) {
        // Remove the finished tasks from the task set, or the actor's status would count them as waiting logins. Spawning a task would
        // remove them too, but a login with a cached password spawns none.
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
            return self.start_admitted_login(ctx, admitted);
        }

        let me = ctx.address();
        let directory = self.directory.clone();
        self.tasks.spawn("admission", async move {
            tokio::time::sleep(wait).await;
            // A failure to load the account's records can be ignored: the login name then stays unknown to the in-memory directory, and
            // the client gets a temporary error.
            let name = admitted.attempt.name.clone();
            drop(directory.look_up_login(name.key()).await);
            // Sending the message (`cast`) fails only if the actor has stopped, and then this task is aborted anyway.
            let _ = me.cast(Msg::Admitted(admitted));
        });
    }

    fn start_admitted_login(&mut self, ctx: &Context<Msg>, admitted: AdmittedAttempt) {
        let AdmittedAttempt {
            attempt,
            is_known_address,
            request,
        } = admitted;
        match request {
            LoginRequest::Verify(password, reply) => {
                self.start_password_check(ctx, attempt, is_known_address, password, reply);
            }
            LoginRequest::FindVerifier(reply) => reply.send(self.find_verifier(&attempt, is_known_address)),
        }
    }

    /// Finds the SCRAM verifier for a login. A login that must fail still gets a plausible verifier, so that the client cannot tell
    /// whether the account exists, is suspended, or may not use its main password.
    fn find_verifier(&self, attempt: &LoginAttempt, is_known_address: bool) -> VerifierResult {
        let Some(permit) = self.exchanges.take(attempt.peer, is_known_address) else {
            return VerifierResult::Busy;
        };

        let snapshot = self.directory.snapshot();
        // SCRAM is offered only if every account can use it. While a tenant is loading, the client may have been offered SCRAM
        // before an account that cannot use SCRAM was loaded. Such a client gets a temporary error.
        let name = attempt.name.key();
        let is_offered_early = !snapshot.allows_scram() && snapshot.require_tenant_of(name).is_err();
        if is_offered_early || !snapshot.knows_login(name) || self.directory.is_cut_off_from(name) {
            return VerifierResult::Busy;
        }
        let Some(decoys) = snapshot.decoys() else {
            tracing::error!(target: "angarium::authenticator", "the store has no key for decoys, so SCRAM does not work");
            return VerifierResult::Busy;
        };

        // Compute the fake SCRAM verifier even if the account exists, so that the timing does not reveal whether an account exists.
        let decoy = decoys.verifier(attempt.name.key());
        let address = attempt.name.address();
        let account = address.and_then(|address| snapshot.login(address));
        let found = account.and_then(|(account, credentials)| Some((account, credentials.scram.clone()?)));
        // Once an account's password is in an LDAP directory, its earlier local password must not work any more.
        let is_in_ldap = |account| {
            let origin = snapshot
                .profile(account)
                .and_then(|profile| profile.origin.as_ref());
            origin.is_some_and(|origin| origin.distinguished_name.is_some())
        };

        let (account, verifier) = match found {
            Some((account, verifier))
                if !self.is_main_password_allowed(account, attempt) || is_in_ldap(account) =>
            {
                (None, verifier.barred(&decoy))
            }
            Some((account, verifier)) => (Some(account), verifier),
            None => {
                // A suspended account still answers with its real SCRAM salt, because a changed salt would reveal the suspension to
                // clients.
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

    /// Checks the password of a login attempt that has passed the throttle. App passwords and cached passwords are accepted at
    /// once. Any other password needs a hash or an LDAP bind, which runs in a task and comes back as [`Msg::Hashed`].
    fn start_password_check(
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

        // `stored` is `None` if the account's main password cannot work for this login. The password is then compared with a dummy
        // hash, which takes as long as a real check.
        let account = attempt.name.address().and_then(|address| snapshot.login(address));
        let stored = account
            .as_ref()
            .filter(|(account, _)| self.is_main_password_allowed(*account, &attempt))
            .and_then(|(account, credentials)| {
                StoredPassword::of_account(&snapshot, &config, *account, credentials.password.as_ref())
            });

        if let Some((account, credentials)) = &account {
            let is_accepted = self.is_app_password(*account, credentials, &attempt, &password)
                || stored
                    .as_ref()
                    .is_some_and(|stored| self.is_cached(stored, &attempt, &password));
            if is_accepted {
                self.record_success(&attempt);
                reply.send(PasswordResult::Correct(*account));
                return;
            }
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
        let entry = stored.as_ref().and_then(|stored| stored.entry.clone());
        let check: Pin<Box<dyn Future<Output = CheckOutcome> + Send>> = match (stored, entry) {
            (Some(stored), Some(entry)) => {
                match self.admit_bind(&stored, &entry, &password, is_known_address) {
                    BindAdmission::Ask => Box::pin(check_by_ldap_bind(stored, entry, password.clone())),
                    BindAdmission::KnownWrong => Box::pin(async { CheckOutcome::Hashed(None) }),
                    BindAdmission::Wait => return reply.send(PasswordResult::Throttled),
                }
            }
            (stored, _) => Box::pin(self.hash_and_compare(stored, password.clone(), config)),
        };

        let me = ctx.address();
        self.tasks.spawn("password check", async move {
            let outcome = check.await;
            drop(permit);
            // Sending the message (`cast`) fails only if the actor has stopped, and then this task is aborted anyway.
            let _ = me.cast(Msg::Hashed(HashedAttempt {
                attempt,
                password,
                outcome,
                reply,
            }));
        });
    }

    fn hash_and_compare(
        &mut self,
        stored: Option<StoredPassword>,
        password: Secret,
        config: Arc<Config>,
    ) -> impl Future<Output = CheckOutcome> + use<> {
        self.hashes += 1;
        let decoy = Arc::clone(&self.decoy);
        let workers = Arc::clone(&self.workers);
        let directory = self.directory.clone();

        async move {
            let worker = workers.acquire().await;
            let compare = move || checks::compare_with_stored_hash(stored, &password, &decoy, &config.auth);
            // A panic while hashing counts as a wrong password. If it crashed the actor, any client could reset the counts of
            // failed logins.
            let verified = catching(pin!(blocking(compare))).await.unwrap_or_else(|panic| {
                report_panic("password hash", panic);
                None
            });
            drop(worker);

            match verified {
                Some(verified) => CheckOutcome::Hashed(Some(verified.replace_hash(&directory).await)),
                None => CheckOutcome::Hashed(None),
            }
        }
    }

    /// Decides whether a password may be sent to the LDAP server, which locks accounts after too many failed binds. If
    /// `max_failed_binds` allows several failures, the last attempt is reserved for IP addresses from which the account has logged
    /// in before.
    fn admit_bind(
        &mut self,
        stored: &StoredPassword,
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
            .admit(self.clock.tick(), stored.account, password, limit)
    }

    /// Whether the account's main password is allowed for this protocol and this client's network.
    fn is_main_password_allowed(&self, account: AccountId, attempt: &LoginAttempt) -> bool {
        let snapshot = self.directory.snapshot();
        // Mail clients cannot ask for a second factor. So if an account has one or must have one, its main password works only on
        // the web.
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
                && snapshot.app_password_allows_login(account, known, attempt.protocol, now)
                && snapshot.password_works_from(account, Some(known), attempt.peer)
        })
    }

    /// Whether the password is in the cache of recently verified passwords. If so, the cache entry is kept for as long as the
    /// connection is open.
    fn is_cached(&self, stored: &StoredPassword, attempt: &LoginAttempt, password: &Secret) -> bool {
        let prepared = saslprep::for_hash(password.clone());
        let mut cache = self.cache.lock();
        let is_cached = cache.contains(self.clock.tick(), stored.account, &stored.hash, &prepared);
        if is_cached && let Some(holder) = attempt.holder.clone() {
            cache.hold(holder, stored.account, &stored.hash, &prepared);
        }
        is_cached
    }

    /// Answers a login whose password has been checked, and caches a right password.
    fn finish_password_check(&mut self, ctx: &Context<Msg>, hashed: HashedAttempt) {
        let HashedAttempt {
            attempt,
            password,
            outcome,
            reply,
        } = hashed;
        let verified = match outcome {
            CheckOutcome::Hashed(verified) => verified,
            CheckOutcome::Bound(stored, answer) => {
                self.binds.finish(stored.account, &password, &answer);
                match answer {
                    Ok(BindAnswer::Accepted) => Some(stored),
                    Ok(BindAnswer::Wrong | BindAnswer::Barred) => None,
                    Err(_) => return reply.send(PasswordResult::Busy),
                }
            }
        };

        let Some(StoredPassword { account, hash, .. }) = verified else {
            return self.record_failure(ctx, &attempt, move || reply.send(PasswordResult::Wrong));
        };
        self.record_success(&attempt);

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

    fn record_success(&mut self, attempt: &LoginAttempt) {
        if let Some(observer) = self.directory.login_observer.get() {
            observer.login_succeeded(attempt, &self.directory.snapshot());
        }
        self.throttle
            .succeed(self.clock.tick(), attempt.peer, &attempt.name);
    }

    /// Counts a failed login, and calls `answer` after a delay. The waiting login does not count towards the limits on concurrent
    /// logins.
    fn record_failure(
        &mut self,
        ctx: &Context<Msg>,
        attempt: &LoginAttempt,
        answer: impl FnOnce() + Send + 'static,
    ) {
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

async fn check_by_ldap_bind(stored: StoredPassword, entry: Arc<LdapEntry>, password: Secret) -> CheckOutcome {
    // A panic counts as an outage of the LDAP server, so that a malformed answer cannot crash the authenticator again and again.
    let binding = ldap::try_password(&entry.directory, &entry.name, password.expose());
    let answer = catching(pin!(binding)).await.unwrap_or_else(|panic| {
        report_panic("LDAP bind", panic);
        Err("the bind has panicked".to_owned())
    });

    if let Err(error) = &answer {
        tracing::warn!(target: "angarium::authenticator", directory = entry.source, why = error, "cannot check a password at the LDAP directory");
    }
    CheckOutcome::Bound(stored, answer)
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
        unknown: auth.max_waiting - auth.max_waiting / RESERVED_PERMITS_DIVISOR,
        per_address: auth.max_waiting_per_address,
    }
}

/// The limits on SCRAM exchanges. An exchange costs little, and each connection has at most one, so only the number per IP address
/// is limited.
fn scram_exchange_limits(auth: &AuthConfig) -> PermitLimits {
    PermitLimits {
        all: u32::MAX,
        unknown: u32::MAX,
        per_address: auth.max_waiting_per_address,
    }
}

#[cfg(test)]
mod tests;
