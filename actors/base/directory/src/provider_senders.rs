//! Sending mail from the address of a connected account, which is a user's account at another provider.
//!
//! Nothing proves that such an address belongs to the user: only the provider can judge that. So mail from the address goes through
//! the provider for every recipient, even for local ones, and gets no DKIM signature from this server. Each connected account has
//! its own queue, so a failing provider holds up no other mail.

use message::{AccountId, DomainName, EmailAddress};
use operation_schema::Problem;
use store::{
    engine::StoreError,
    read::fetching::connected_accounts,
    record::{fetching::ConnectedAccount, organisation::SelfService, spool::Route},
    view::View,
};

use crate::DirectorySnapshot;

/// The suffix of the queue name of a connected account (a user's account at another provider). Queues are named like domains, and a
/// name under `.invalid` can never exist in DNS. RFC 6761 §6.4
const QUEUE_SUFFIX: &str = ".connected-account.invalid";

/// The reason that a user is given when the tenant [has turned off](DirectorySnapshot::is_provider_turned_off) sending through
/// other providers.
pub const SENDING_TURNED_OFF: &str = "the organisation has turned off sending through other providers";

/// The name of the queue for mail from a connected account (a user's account at another provider).
///
/// # Errors
/// Fails if the id of the connected account is not a valid label of a domain name.
pub fn provider_queue(source: &ConnectedAccount) -> Result<DomainName, Problem> {
    Ok(DomainName::parse(
        format!("{}{QUEUE_SUFFIX}", source.id).as_bytes(),
    )?)
}

/// Whether a queue holds the outgoing mail of a connected account (a user's account at another provider).
#[must_use]
pub fn is_provider_queue(queue: &DomainName) -> bool {
    queue.as_str().ends_with(QUEUE_SUFFIX)
}

/// Whether a route sends mail through the SMTP server of a connected account (a user's account at another provider).
#[must_use]
pub fn leads_to_provider(route: &Route) -> bool {
    route.remote_domain().is_some_and(is_provider_queue)
}

impl DirectorySnapshot {
    /// The user's accounts at other providers (connected accounts) from whose addresses the user can send. Empty if the user's
    /// tenant has turned off sending through other providers. Does blocking I/O.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn provider_senders(
        &self,
        view: &View,
        account: AccountId,
    ) -> Result<Vec<ConnectedAccount>, StoreError> {
        if !self.may_use_providers(account) {
            return Ok(Vec::new());
        }
        self.sources_with_outgoing_server(view, account)
    }

    /// Whether mail from `address` would go through a connected account's provider, but the account's tenant has turned that
    /// feature off. Does blocking I/O.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn is_provider_turned_off(
        &self,
        view: &View,
        account: AccountId,
        address: &EmailAddress,
    ) -> Result<bool, StoreError> {
        if self.may_use_providers(account) {
            return Ok(false);
        }

        let key = address.lookup_key();
        let sources = self.sources_with_outgoing_server(view, account)?;
        Ok(sources.iter().any(|source| source.address.lookup_key() == key))
    }

    fn may_use_providers(&self, account: AccountId) -> bool {
        self.tenant(account)
            .is_some_and(|tenant| self.allows(tenant, SelfService::ProviderSending))
    }

    fn sources_with_outgoing_server(
        &self,
        view: &View,
        account: AccountId,
    ) -> Result<Vec<ConnectedAccount>, StoreError> {
        let Some(tenant) = self.tenant(account) else {
            return Ok(Vec::new());
        };

        let mut sources = connected_accounts(view, tenant, account)?;
        // Skip a connected account that has no outgoing server, or whose domain has moved to this server since the user connected
        // it.
        sources.retain(|source| source.send_through.is_some() && self.is_hosted_elsewhere(&source.address));
        Ok(sources)
    }

    /// The connected account (the user's account at another provider) through which an account sends mail from `address`. Does
    /// blocking I/O.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn provider_sender(
        &self,
        view: &View,
        account: AccountId,
        address: &EmailAddress,
    ) -> Result<Option<ConnectedAccount>, StoreError> {
        let key = address.lookup_key();
        let sources = self.provider_senders(view, account)?;
        Ok(sources
            .into_iter()
            .find(|source| source.address.lookup_key() == key))
    }

    /// Whether no tenant of this server has the domain of an address.
    #[must_use]
    pub fn is_hosted_elsewhere(&self, address: &EmailAddress) -> bool {
        address
            .domain()
            .name()
            .is_some_and(|domain| self.tenant_of_domain(domain).is_none())
    }
}
