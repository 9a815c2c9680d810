//! Looks up a masked address in the store for a session or the queue: where its mail goes, and whether an account owns it.

use message::{AccountId, EmailAddress, TenantId};
use operation_schema::Problem;
use runtime::node::Node;
use store::{read::ReadError, view::View};

use super::{find, id, owner};
use crate::{Directory, Resolution};

impl Directory {
    /// Finds where mail for a masked address in this tenant goes. A blocked address resolves as unknown, so that a sender cannot
    /// tell that somebody owns it.
    pub async fn resolve_mask(
        &self,
        node: &Node,
        tenant: TenantId,
        mask: &EmailAddress,
    ) -> Result<Resolution, Problem> {
        // Wait for the latest changes of the cluster first, because another node may have created or blocked the masked address a
        // moment ago.
        self.catch_up().await?;

        self.snapshot().require_loaded(tenant)?;
        let address = mask.clone();
        let receiver = node.try_read(move |store| find_receiver(&store.snapshot(), tenant, &address));
        Ok(match receiver.await? {
            Some(account) => self.snapshot().resolve_mask(tenant, mask, account),
            None => Resolution::Unknown,
        })
    }

    /// Whether an address is a masked address of which the account is the [`owner`].
    pub async fn owns_mask(
        &self,
        node: &Node,
        account: AccountId,
        address: &EmailAddress,
    ) -> Result<bool, Problem> {
        let Some(tenant) = self.snapshot().tenant_of_mask(address) else {
            return Ok(false);
        };
        self.catch_up().await?;

        let mask = address.clone();
        let found = node.try_read(move |store| owner(&store.snapshot(), tenant, &mask));
        Ok(found.await? == Some(account))
    }
}

fn find_receiver(
    view: &View,
    tenant: TenantId,
    address: &EmailAddress,
) -> Result<Option<AccountId>, ReadError> {
    let Some(account) = owner(view, tenant, address)? else {
        return Ok(None);
    };
    match find(view, tenant, account, &id(address))? {
        Some(mask) if !mask.settings.state.is_blocked() => Ok(Some(account)),
        _ => Ok(None),
    }
}
