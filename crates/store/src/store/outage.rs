//! Queries that keep working while a shard is down. See also [`View::skip_unavailable`](crate::view::View::skip_unavailable).

use message::id::{CommandId, TenantId};

use super::Store;
use crate::{
    apply::Outcome,
    key::once,
    read::{ReadError, record},
};

impl Store {
    /// Whether the shard of `tenant` is up, as last known. Always true for a local store. Does not block.
    #[must_use]
    pub fn is_available(&self, tenant: TenantId) -> bool {
        let remote = self.core().engine.remote();
        remote.is_none_or(|engine| engine.is_available(tenant))
    }

    /// The stored outcome of a tenant's command. Unlike [`Self::outcome`], this needs only the tenant's own shard, and does not
    /// wait for commands that are under way. Blocks.
    pub fn committed_outcome(&self, tenant: TenantId, id: CommandId) -> Result<Option<Outcome>, ReadError> {
        let view = self.snapshot().skip_unavailable();
        // Read the tenant's record, although its content is not needed. The read fails if the tenant's database shard is down, so
        // that this function does not wrongly report that the command has no stored outcome.
        crate::read::directory::tenant(&view, tenant)?;
        record(&view, &once::result(id))
    }
}
