//! What the store offers while a shard is down. See also [`View::skip_unavailable`](crate::view::View::skip_unavailable).

use message::id::{CommandId, TenantId};

use crate::{
    apply::Outcome,
    key::once,
    read::{ReadError, record},
    store::Store,
};

impl Store {
    /// False while the shard of this tenant is down. Does not block.
    #[must_use]
    pub fn is_available(&self, tenant: TenantId) -> bool {
        let remote = self.core().engine.remote();
        remote.is_none_or(|engine| engine.is_available(tenant))
    }

    /// The kept outcome of a tenant's command. Unlike [`Self::outcome`], this needs no other shard than the tenant's, and does not
    /// wait for commands that are under way. Blocks.
    pub fn committed_outcome(&self, tenant: TenantId, id: CommandId) -> Result<Option<Outcome>, ReadError> {
        let view = self.snapshot().skip_unavailable();
        // This read fails if the view leaves out the tenant's own shard.
        crate::read::directory::tenant(&view, tenant)?;
        record(&view, &once::result(id))
    }
}
