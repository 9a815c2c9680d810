//! Mail that the server sends for an account, on behalf of Sieve scripts and of calendars: where it may go, and its signatures.

use std::sync::Arc;

use bytes::Bytes;
use directory::{Directory, Resolution, dkim_keys::DomainKeys};
use dkim::MessageSigner;
use message::{EmailAddress, MessageId, TenantId, Timestamp};
use operation_schema::Problem;
use runtime::node::Node;
use store::{
    blob::{BlobError, PendingBlob},
    key::outbound::SUPPRESSIONS,
    read::{ReadError, outbound::saved},
    record::spool::Route,
    view::View,
};

/// How mail gets to an address, and how many recipients on other servers that means. `None` if the address receives no mail.
pub fn route(directory: &Directory, to: &EmailAddress) -> Option<(Route, u32)> {
    match (directory.resolve(to), to.domain().name()) {
        (Resolution::Local(tenant, routes), _) => {
            let leaving = routes.iter().filter(|(_, route)| route.remote_domain().is_some());
            Some((Route::Tenant(tenant), leaving.count() as u32))
        }
        (Resolution::Foreign | Resolution::Relay, Some(domain)) => Some((Route::Remote(domain.clone()), 1)),
        (Resolution::Discard, _) => Some((Route::Discard, 0)),
        // The queue resolves the address again, and waits until it can. Until then the mail counts as if it left the server.
        (Resolution::Unreadable, Some(domain)) => {
            let tenant = directory.snapshot().tenant_of_domain(domain);
            Some((Route::Tenant(tenant.unwrap_or(store::command::DEFAULT_TENANT)), 1))
        }
        _ => None,
    }
}

/// Whether an address is on the suppression list of a tenant. Blocks.
pub fn is_suppressed(
    view: &View,
    tenant: TenantId,
    to: &EmailAddress,
    now: Timestamp,
) -> Result<bool, ReadError> {
    let entry = saved(view, &SUPPRESSIONS, tenant, &to.lookup_key())?;
    Ok(entry.is_some_and(|entry| entry.holds(now)))
}

/// Signs a message with the DKIM keys of its author's domain, if there are any.
pub struct AuthorSigner(Option<(Arc<DomainKeys>, MessageSigner)>);

impl AuthorSigner {
    /// Prepares to sign with the DKIM keys of the author's domain. Without an author nothing is signed.
    pub async fn new(
        node: &Node,
        directory: &Directory,
        author: Option<&EmailAddress>,
    ) -> Result<Self, Problem> {
        let keys = match author.and_then(|author| author.domain().name()) {
            Some(domain) => directory.dkim_keys(node, domain).await?,
            None => None,
        };
        Ok(Self(keys.map(|keys| (keys, MessageSigner::new()))))
    }

    /// Adds the next piece of the message to the DKIM hashes.
    pub fn feed(&mut self, piece: &[u8]) {
        self.0.iter_mut().for_each(|(_, signer)| signer.feed(piece));
    }

    /// Takes a whole message, to which it adds Message-ID, and writes it to the store.
    pub async fn write(
        &mut self,
        node: &Node,
        tenant: TenantId,
        (id, host): (MessageId, &str),
        text: &[u8],
    ) -> Result<Arc<PendingBlob>, BlobError> {
        let mut writer = node.store.blob_writer(tenant, id.id().into());
        for piece in [format!("Message-ID: <{id}@{host}>\r\n").as_bytes(), text] {
            self.feed(piece);
            writer.push(piece).await?;
        }
        Ok(Arc::new(writer.seal_pending()))
    }

    /// The DKIM-Signature fields.
    pub fn finish(self, at: Timestamp) -> Result<Option<Bytes>, Problem> {
        let signed = self.0.map(|(keys, signer)| keys.sign(signer, at));
        Ok(signed.transpose()?.map(Bytes::from))
    }
}
