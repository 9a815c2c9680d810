//! What the crates with data types provide, a [`Capability`] with its methods, and what a method gets, a [`JmapCall`].

use std::{net::SocketAddr, sync::Arc};

use bytes::Bytes;
use config::Config;
use directory::{
    Directory, DirectorySnapshot,
    credentials::{CredentialRef, access::Access, connections::CredentialEnd},
};
use futures_util::future::BoxFuture;
use jmap::{CreatedIds, MethodArguments};
use mail_api::MailAccount;
use message::{AccountId, EmailAddress, TenantId, Timestamp};
use operation_schema::{Problem, Scope};
use parking_lot::Mutex;
use runtime::{
    admin::{AdminContext, Caller, Sensitivity},
    condition::{Condition, Verdict},
};
use serde_json::Value;
use store::{
    apply::Outcome,
    blob::BlobRef,
    command::{Batch, Command},
    key::mailbox::MailboxKey,
    read::condition::AccountPart,
    record::{directory::Protocol, mailbox::Uid},
    store::Store,
};

use crate::{
    error::Result,
    login::{JmapLogin, credential_with_id, is_valid},
    service::JmapContext,
};

/// A part of JMAP that a client names in `using`. Its functions that get the store may block.
pub struct Capability {
    /// The capability's URI. The objects of capabilities with the same name are merged.
    pub uri: &'static str,
    /// Returns the capability's object in the session; null if the capability is turned off.
    pub session: fn(&JmapCall) -> Value,
    /// Returns the capability's object for the account of the call, if that account has the capability.
    pub account: fn(&JmapCall, &Store) -> Result<Option<Value>>,
    /// Whether accounts that others share with the user can have this capability.
    pub is_shared: bool,
    /// The methods that this capability provides.
    pub methods: &'static [JmapMethod],
    /// Returns the capability's data types with their states in the account of the call. This runs for each stream after each
    /// change. It also runs for a restricted credential, if one of the methods accepts that credential.
    pub states: fn(&JmapCall, &Store) -> Result<TypeStates>,
    /// The prefix of the capability's blob ids, and the function that looks up a blob and checks the user's rights.
    pub blobs: Option<(char, FindBlob)>,
}

type TypeStates = Vec<(&'static str, String)>;
type FindBlob = fn(&JmapCall, &Store, &str) -> Result<Option<BlobSource>>;
type RunMethod = fn(JmapCall, MethodArguments) -> BoxFuture<'static, Result<Value>>;

impl Capability {
    /// A capability with default values, from which the definitions of capabilities take their remaining fields.
    pub const EMPTY: Self = Self {
        uri: "",
        session: |_| serde_json::json!({}),
        account: |_, _| Ok(Some(serde_json::json!({}))),
        is_shared: false,
        methods: &[],
        states: |_, _| Ok(Vec::new()),
        blobs: None,
    };
}

/// Where the bytes of a blob are.
pub enum BlobSource {
    /// A message in a mailbox.
    Message(MailboxKey, Uid),
    /// A blob of the tenant.
    Stored(BlobRef),
    /// The blob's bytes are in memory.
    Bytes(Bytes),
}

/// A JMAP method, with the rights that it needs.
#[derive(Clone, Copy)]
pub struct JmapMethod {
    pub(crate) name: &'static str,
    pub(crate) run: RunMethod,
    pub(crate) scope: Scope,
    /// Whether the method changes data. Changes are serialised for each account, and run to completion even if the client
    /// disconnects.
    pub(crate) is_change: bool,
    pub(crate) has_account: bool,
    /// Whether the scope `masks:write` (managing masked addresses) suffices in place of the method's usual scope.
    pub(crate) is_for_masks: bool,
    /// The part of the account from which the state in the method's `ifInState` is computed.
    pub(crate) state_of: Option<AccountPart>,
    pub(crate) sensitivity: fn(&MethodArguments) -> Sensitivity,
    /// Which restricted credentials (those limited to a part of the account) may call the method.
    takes_restricted: fn(&Access) -> bool,
}

impl JmapMethod {
    /// A read-only method. It needs the scope `mail:read`.
    pub const fn read(name: &'static str, run: RunMethod) -> Self {
        Self {
            is_change: false,
            ..Self::change(name, run, Scope::MailRead)
        }
    }

    /// A method that needs the scope `mail:write`.
    pub const fn write(name: &'static str, run: RunMethod) -> Self {
        Self::change(name, run, Scope::MailWrite)
    }

    /// A method that needs the scope `mail:send`.
    pub const fn send(name: &'static str, run: RunMethod) -> Self {
        Self::change(name, run, Scope::MailSend)
    }

    pub(crate) const fn change(name: &'static str, run: RunMethod, scope: Scope) -> Self {
        Self {
            name,
            run,
            scope,
            is_change: true,
            has_account: true,
            is_for_masks: false,
            state_of: None,
            sensitivity: |_| Sensitivity::Ordinary,
            takes_restricted: |_| false,
        }
    }

    /// Lets `rule` decide from the arguments of each call whether a web session must re-authenticate. The rule sees the arguments
    /// before they are validated.
    #[must_use]
    pub const fn sensitive_by(mut self, rule: fn(&MethodArguments) -> Sensitivity) -> Self {
        self.sensitivity = rule;
        self
    }

    /// Names the part of the account from which the method's state is computed, so that the store checks `ifInState` with each
    /// change.
    #[must_use]
    pub const fn with_state_of(mut self, part: AccountPart) -> Self {
        self.state_of = Some(part);
        self
    }

    /// Marks a method for which the scope `masks:write` suffices.
    #[must_use]
    pub const fn for_masks(mut self) -> Self {
        self.is_for_masks = true;
        self
    }

    /// Lets restricted credentials, which may use only a part of an account, call this method. The method must enforce
    /// [`JmapCall::access`] in all that it shows and changes. Other methods refuse such credentials.
    #[must_use]
    pub const fn for_restricted(self) -> Self {
        self.for_restricted_if(|_| true)
    }

    /// Like [`Self::for_restricted`], but only for the restricted credentials that pass a test.
    #[must_use]
    pub const fn for_restricted_if(mut self, test: fn(&Access) -> bool) -> Self {
        self.takes_restricted = test;
        self
    }

    pub(crate) fn is_open_to(&self, access: &Access) -> bool {
        access.is_unrestricted() || (self.takes_restricted)(access)
    }

    /// Marks a method that takes no `accountId`.
    #[must_use]
    pub const fn without_account(mut self) -> Self {
        self.has_account = false;
        self
    }
}

/// The id of an account in JMAP. It begins with a letter, as RFC 8620 §1.2 recommends.
#[must_use]
pub fn account_id(account: AccountId) -> String {
    format!("A{account}")
}

/// The inverse of [`account_id`].
#[must_use]
pub fn parse_account_id(id: &str) -> Option<AccountId> {
    id.strip_prefix('A')?.parse().ok()
}

/// The context of a method call.
#[derive(Clone)]
pub struct JmapCall {
    /// The tenant of both the user and the account.
    pub tenant: TenantId,
    /// Who is logged in.
    pub user: AccountId,
    /// The account that the call is about: the user's own, or that of somebody who shares something with the user. The method
    /// checks the rights to each object.
    pub account: AccountId,
    pub(crate) client: Arc<JmapClient>,
    pub(crate) request: Arc<RequestContext>,
    pub(crate) condition: Option<Arc<Condition>>,
}

/// State shared by all requests of one stream.
pub(crate) struct JmapClient {
    pub(crate) context: JmapContext,
    pub(crate) admin: AdminContext,
    pub(crate) config: Arc<Config>,
    pub(crate) directory: Directory,
    pub(crate) capabilities: Arc<[&'static Capability]>,
    pub(crate) login: JmapLogin,
}

/// State shared by all calls of one request.
#[derive(Default)]
pub(crate) struct RequestContext {
    pub(crate) using: Vec<String>,
    pub(crate) created: CreatedIds,
    pub(crate) implicit_calls: Mutex<Vec<(&'static str, Value)>>,
    /// A hash of the request, if it sends mail.
    pub(crate) digest: Option<[u8; 32]>,
    /// The position of the running call in the request.
    pub(crate) position: Mutex<u32>,
    pub(crate) unwrapped: Mutex<crate::blobs::Unwrapped>,
}

impl JmapCall {
    /// Whether the account is that of the user. The credential may still be restricted: see [`Self::has_owner_rights`].
    #[must_use]
    pub fn is_own(&self) -> bool {
        self.account == self.user
    }

    /// Whether the account is that of the user, and the credential is not restricted.
    #[must_use]
    pub fn has_owner_rights(&self) -> bool {
        self.is_own() && self.access().is_unrestricted()
    }

    /// What the credential of the client may do. Operations cannot derive this from [`Self::caller`] after a login with a password.
    #[must_use]
    pub fn access(&self) -> &Access {
        &self.client.login.access
    }

    /// A copy of this call's context that is about another account. This checks no rights.
    #[must_use]
    pub fn with_account(&self, account: AccountId) -> Self {
        Self {
            account,
            ..self.clone()
        }
    }

    /// The store, the clock and ids.
    #[must_use]
    pub fn admin(&self) -> &AdminContext {
        &self.client.admin
    }

    /// The settings.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.client.config
    }

    /// The accounts as they are now.
    #[must_use]
    pub fn directory(&self) -> Arc<DirectorySnapshot> {
        self.client.directory.snapshot()
    }

    /// The mail of the account, as far as the credential may use it.
    pub fn mail(&self) -> Result<MailAccount> {
        let service = self.context().mail.clone();
        let account = MailAccount::with_service(self.admin(), service, self.tenant, self.account);
        Ok(account.with_access(self.access().clone()))
    }

    /// The address of the user.
    pub fn address(&self) -> Result<EmailAddress> {
        let address = self.directory().address(self.user).cloned();
        address.ok_or_else(|| Problem::unauthorized("the account is deleted"))
    }

    /// The current time of the system's clock.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.admin().clock.timestamp()
    }

    /// The address of the client.
    #[must_use]
    pub fn peer(&self) -> SocketAddr {
        self.client.login.peer
    }

    /// Who calls, for the audit log.
    #[must_use]
    pub fn caller(&self) -> &Caller {
        &self.client.login.caller
    }

    /// Checks that the client has a scope besides that of the method.
    pub fn require(&self, scope: Scope) -> Result<()> {
        let missing = || Problem::not_allowed(format!("this needs the scope {scope}"));
        self.caller().scopes.has(scope).then_some(()).ok_or_else(missing)
    }

    /// Whether the request names a capability.
    #[must_use]
    pub fn uses(&self, uri: &str) -> bool {
        self.request.using.iter().any(|used| used == uri)
    }

    /// Runs work that may block on the user's share of the thread pool.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self, &Store) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let call = self.clone();
        self.admin()
            .read_for(self.user, move |store| read(&call, store))
            .await?
    }

    /// Commits commands, all or none. Returns when they are durable.
    pub async fn commit(&self, commands: Vec<Command>) -> Result<Outcome> {
        let command = match <[Command; 1]>::try_from(commands) {
            Ok([command]) => command,
            Err(none) if none.is_empty() => return Ok(Outcome::Done),
            Err(commands) => Command::Batch(Batch(commands)),
        };
        Ok(Box::pin(self.admin().propose_if(self.condition(), command)).await?)
    }

    /// The precondition that `ifInState` puts on each commit. [`Self::commit`] and [`Self::groupware_user`] apply it.
    #[must_use]
    pub fn condition(&self) -> Option<&Condition> {
        self.condition.as_deref()
    }

    /// The user's handle for calendars and contacts.
    pub fn groupware_user(&self) -> Result<groupware::User, groupware::GroupwareError> {
        let user = self.context().groupware.user(self.user)?;
        let user = user.with_access(self.access().clone());
        Ok(user.with_condition(self.condition.clone()))
    }

    /// Whether a change was refused because `ifInState` no longer matches. All further changes of this call will then be refused, too.
    pub async fn is_outdated(&self) -> bool {
        match self.condition() {
            Some(condition) => condition.verdict().await != Verdict::Held,
            None => false,
        }
    }

    /// Resolves `#` followed by a creation id to the id of the created object. Any other text is returned unchanged.
    #[must_use]
    pub fn id(&self, id: &str) -> String {
        self.request.created.resolve(id)
    }

    /// The creation ids of the request, with the ids that they stand for.
    #[must_use]
    pub fn created_ids(&self) -> CreatedIds {
        self.request.created.clone()
    }

    /// Schedules an implicit call for when this call has succeeded. The implicit call needs its scope like any other. RFC 8620 §5.4
    pub fn then(&self, method: &'static str, mut arguments: Value) {
        if let Value::Object(members) = &mut arguments {
            members
                .entry("accountId")
                .or_insert_with(|| account_id(self.account).into());
        }
        self.request.implicit_calls.lock().push((method, arguments));
    }

    pub(crate) fn take_implicit_calls(&self) -> Vec<(&'static str, Value)> {
        std::mem::take(&mut self.request.implicit_calls.lock())
    }

    /// The capabilities that are turned on, and that the account may have.
    pub(crate) fn capabilities(&self) -> impl Iterator<Item = &'static Capability> {
        let all = self.client.capabilities.iter().copied();
        all.filter(|it| (it.is_shared || self.is_own()) && !(it.session)(self).is_null())
    }

    /// The capabilities whose account objects, states and blobs the client gets. A restricted credential gets only those with a
    /// method that it may call.
    pub(crate) fn usable_capabilities(&self) -> impl Iterator<Item = &'static Capability> {
        let access = self.access();
        self.capabilities().filter(move |capability| {
            access.is_unrestricted() || capability.methods.iter().any(|method| method.is_open_to(access))
        })
    }

    /// Checks that a log-in which was made some time ago is still valid. This reads only memory.
    pub(crate) fn check_login(&self) -> Result<()> {
        let is_valid = self.admin().config().web.jmap
            && is_valid(&self.directory(), self.user, &self.client.login.id, self.now());
        is_valid
            .then_some(())
            .ok_or_else(|| Problem::unauthorized("the log-in has ended"))
    }

    /// The credential of the client, for whatever outlasts the request. `None` if it has just ended.
    #[must_use]
    pub fn credential(&self) -> Option<CredentialRef> {
        credential_with_id(&self.directory(), self.user, &self.client.login.id)
    }

    /// Returns a watch that signals when the client's credential is no longer valid, so that a push stream can be closed.
    pub(crate) fn end_of_login(&self) -> Result<CredentialEnd> {
        let credential = self.credential();
        let credential = credential.ok_or_else(|| Problem::unauthorized("the log-in has ended"))?;
        Ok(self.client.directory.end_of(credential, Protocol::Jmap))
    }

    /// Refuses a sensitive call of a session that has not re-authenticated recently. A request with a password needs no
    /// re-authentication. An app password passes, as it does in ManageSieve.
    pub(crate) fn require_proof(&self, sensitivity: Sensitivity) -> Result<()> {
        let Some(stored) = &self.client.login.stored else {
            return Ok(());
        };
        stored.require_proof(sensitivity, None).map_err(|refusal| {
            let proofs = serde_json::json!(stored.proofs(self.config()));
            jmap::JmapError::forbidden(refusal.message)
                .with("proofs", proofs)
                .into()
        })
    }

    /// Writes to the audit log if the client has a token that an administrator has made.
    pub(crate) async fn audit(&self, operation: &str, scope: Scope) -> Result<()> {
        Box::pin(self.client.login.audit(
            &self.context().mail_accesses,
            self.admin(),
            &self.address()?,
            operation,
            scope,
        ))
        .await
    }
}
