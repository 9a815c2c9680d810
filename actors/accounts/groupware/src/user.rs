//! The handle of a user, and how its reads and writes reach the store.

use std::sync::Arc;

use directory::{
    Directory,
    credentials::{CredentialRef, access::Access, long_requests::RequestCredential},
};
use limits::Limits;
use message::id::{AccountId, TenantId};
use runtime::{admin::ByteStream, condition::Condition, node::Node};
use store::{
    apply::Outcome,
    command::{Batch, Command},
    key::mailbox::MailboxKey,
};

use crate::{
    error::{GroupwareError, Result},
    reader::Reader,
};

/// How often a write is tried when it conflicts with concurrent writes. Of the clients that change one item at once, one succeeds in
/// each round.
const MAX_ATTEMPTS: usize = 100;

/// The services of the node that the handles of all users share.
#[derive(Clone)]
pub struct Groupware {
    /// Store, clock, ids and threads.
    pub node: Node,
    /// The directory, in which accounts and their addresses are looked up.
    pub directory: Directory,
    /// The rate limits, for invitations.
    pub limits: Limits,
}

impl Groupware {
    /// The groupware of a node.
    #[must_use]
    pub const fn new(node: Node, directory: Directory, limits: Limits) -> Self {
        Self {
            node,
            directory,
            limits,
        }
    }

    /// The handle of an account. It reads only memory.
    ///
    /// # Errors
    /// Fails with [`GroupwareError::NotFound`] if there is no such account.
    pub fn user(&self, account: AccountId) -> Result<User> {
        let tenant = self.directory.snapshot().tenant(account);
        Ok(User {
            groupware: self.clone(),
            tenant: tenant.ok_or(GroupwareError::NotFound)?,
            account,
            link: None,
            credential: None,
            access: Access::FULL,
            condition: None,
        })
    }
}

/// Reads and writes with the rights of one account.
#[derive(Clone)]
pub struct User {
    /// The services of the node that the handles of all users share.
    pub groupware: Groupware,
    /// The account's tenant.
    pub tenant: TenantId,
    /// The user's account. A guest who follows a public link has an id that belongs to no account.
    pub account: AccountId,
    /// The collection that a guest may read.
    pub(crate) link: Option<MailboxKey>,
    /// The credential that the user has presented. For a guest, this is the credential that made the public link.
    pub(crate) credential: Option<Arc<RequestCredential>>,
    /// The restriction of the credential, which further limits the rights of the account.
    pub(crate) access: Access,
    condition: Option<Arc<Condition>>,
}

impl User {
    /// Returns a user whose changes are committed only while a condition holds.
    #[must_use]
    pub fn with_condition(self, condition: Option<Arc<Condition>>) -> Self {
        Self { condition, ..self }
    }

    /// The credential from [`Self::with_credential`].
    #[must_use]
    pub fn credential(&self) -> Option<&CredentialRef> {
        self.credential.as_deref().map(RequestCredential::credential)
    }

    /// Wraps a byte stream so that it stops when the user's credential ends.
    pub fn guard(&self, pieces: ByteStream) -> ByteStream {
        match self.credential.as_deref() {
            Some(credential) => credential.clone().guard(pieces),
            None => pieces,
        }
    }

    /// Reads one snapshot, on the account's share of the thread pool.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Reader<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (tenant, account, link) = (self.tenant, self.account, self.link);
        let access = self.access.clone();
        let node = &self.groupware.node;
        let now = node.clock.timestamp();
        let steady_now = node.clock.steady();
        let read = node.read_for(account, move |store| {
            let store = &store.of_tenant(Some(tenant));
            let view = &store.snapshot();
            read(&Reader {
                link,
                steady_now,
                ..Reader::new(store, view, tenant, account, now).with_access(&access)
            })
        });
        read.await?
    }

    /// Commits commands, all or none.
    pub async fn commit(&self, commands: Vec<Command>) -> Result<Outcome> {
        if !self.access.is_unrestricted() {
            // Boxed, so that the check does not enlarge the future of every write.
            Box::pin(self.check_restricted_commit(&commands)).await?;
        }

        Ok(self
            .groupware
            .node
            .propose_if(self.condition.as_deref(), Command::Batch(Batch(commands)))
            .await?)
    }
}

/// Repeats a write until nothing that it has read was changed before its commit.
pub async fn retry<T, F: Future<Output = Result<T>>>(mut attempt: impl FnMut() -> F) -> Result<T> {
    for _ in 0..MAX_ATTEMPTS {
        match attempt().await {
            Err(GroupwareError::Raced) => {}
            done => return done,
        }
    }
    Err(GroupwareError::Raced.problem().into())
}
