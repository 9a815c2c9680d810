//! What JMAP keeps between requests, and what it needs of the running server.

use std::sync::Arc;

use config::Config;
use directory::Directory;
use groupware::Groupware;
use http_listener::{mail_access::MailAccesses, request_limits::RequestLimits};
use mail_api::MailService;
use message::AccountId;
use net::WebClients;
use runtime::{admin::AdminContext, keyed_semaphore::KeyedSemaphore};
use supervision::Address;

use crate::{
    call::{Capability, JmapCall, JmapClient},
    login::JmapLogin,
};

/// The most requests that one user may have in progress on a node.
pub(crate) const MAX_REQUESTS: usize = 16;
pub(crate) const MAX_UPLOADS: usize = 8;
pub(crate) const MAX_DOWNLOADS: usize = 128;
pub(crate) const MAX_STREAMS: usize = 32;
/// The most requests of a user that run, or have a large response that is not sent yet. The others wait.
const MAX_RUNNING: usize = 4;
/// The most push subscriptions that a user may create in a minute. Each causes a request to a URL of the user's choice. RFC 8620
/// §8.6
const MAX_VERIFICATIONS: usize = 16;

/// The capabilities, and the limits of each user.
#[derive(Default)]
pub struct Jmap {
    pub(crate) capabilities: Arc<[&'static Capability]>,
    pub(crate) requests: KeyedSemaphore<AccountId, MAX_REQUESTS>,
    pub(crate) running: KeyedSemaphore<AccountId, MAX_RUNNING>,
    pub(crate) uploads: KeyedSemaphore<AccountId, MAX_UPLOADS>,
    pub(crate) downloads: KeyedSemaphore<AccountId, MAX_DOWNLOADS>,
    pub(crate) streams: KeyedSemaphore<AccountId, MAX_STREAMS>,
    pub(crate) verifications: KeyedSemaphore<AccountId, MAX_VERIFICATIONS>,
    /// Serialises the changing calls of an account on this node, so that they do not make each other fail.
    pub(crate) changes: KeyedSemaphore<AccountId, 1>,
}

/// What JMAP needs of the running server.
#[derive(Clone)]
pub struct JmapContext {
    /// The capabilities and per-user limits, which are kept between requests.
    pub jmap: Arc<Jmap>,
    /// The request limits. They are shared with the REST API.
    pub limits: Arc<RequestLimits>,
    /// Audits the use of other people's mail. It is shared with the REST API.
    pub mail_accesses: Arc<MailAccesses>,
    /// Accounts and their credentials.
    pub directory: Directory,
    /// The actor that publishes changes of Sieve scripts.
    pub directory_keeper: Address<directory::Msg>,
    /// Reads, changes and sends mail.
    pub mail: MailService,
    /// Calendars and contacts.
    pub groupware: Groupware,
    /// The HTTP client for push messages, and for unsubscribing from lists.
    pub web: WebClients,
}

impl JmapCall {
    /// Makes a call context for the user's own account, outside of a request.
    pub(crate) fn new(
        context: &JmapContext,
        admin: &AdminContext,
        config: Arc<Config>,
        login: JmapLogin,
    ) -> Self {
        Self {
            tenant: login.tenant,
            user: login.account,
            account: login.account,
            request: Arc::default(),
            condition: None,
            client: Arc::new(JmapClient {
                capabilities: Arc::clone(&context.jmap.capabilities),
                directory: context.directory.clone(),
                context: context.clone(),
                admin: admin.clone(),
                config,
                login,
            }),
        }
    }

    /// The parts of the running server that methods use.
    #[must_use]
    pub fn context(&self) -> &JmapContext {
        &self.client.context
    }

    pub(crate) fn service(&self) -> &Jmap {
        &self.context().jmap
    }
}
