//! The user of a request, and its reads of the store.

use std::sync::Arc;

use config::Config;
use directory::DirectorySnapshot;
use groupware::{Reader, User};
use http_listener::Site;
use message::{AccountId, EmailAddress, Timestamp};

use crate::error::Result;

#[derive(Clone)]
pub(crate) struct DavSession {
    pub(crate) user: User,
    pub(crate) directory: Arc<DirectorySnapshot>,
    pub(crate) config: Arc<Config>,
}

/// A session with one snapshot of the store. Its methods block.
#[derive(Clone, Copy)]
pub(crate) struct DavReader<'a> {
    pub(crate) session: &'a DavSession,
    pub(crate) store: &'a Reader<'a>,
}

impl DavSession {
    pub(crate) fn new(site: &Site, user: User) -> Self {
        Self {
            directory: user.groupware.directory.snapshot(),
            config: Arc::clone(&site.config),
            user,
        }
    }

    /// Runs `read` on the account's share of the thread pool.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(DavReader<'_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let session = self.clone();
        let read = move |store: &Reader<'_>| {
            let session = &session;
            Ok(read(DavReader { session, store }))
        };
        self.user.read(read).await?
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.user.groupware.node.clock.timestamp()
    }

    /// The time that does not follow jumps of the clock.
    pub(crate) fn steady_now(&self) -> Timestamp {
        self.user.groupware.node.clock.steady()
    }

    /// The account with this address, if it is of the user's tenant.
    pub(crate) fn account(&self, address: &str) -> Option<AccountId> {
        let key = EmailAddress::parse_utf8(address).ok()?.lookup_key();
        let account = self.directory.account(&key)?;
        (self.directory.tenant(account) == Some(self.user.tenant)).then_some(account)
    }

    /// The address of an account; empty if the account has just been removed.
    pub(crate) fn address(&self, account: AccountId) -> String {
        let address = self.directory.address(account);
        address.map(ToString::to_string).unwrap_or_default()
    }

    /// The URL of an account's principal or home: `area` is the segment after `/dav/`.
    pub(crate) fn url(&self, area: &str, account: AccountId) -> String {
        format!("/dav/{area}/{}/", dav::path::encode(&self.address(account)))
    }

    pub(crate) fn principal_url(&self, account: AccountId) -> String {
        self.url("principals", account)
    }
}
