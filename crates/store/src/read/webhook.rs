//! Reads of webhooks and their attempts.

use message::{
    id::{Id, NodeId, TenantId},
    time::Timestamp,
};

use super::{Page, undamaged};
use crate::{
    engine::StoreError,
    key::{
        KeyRange,
        webhook::{self as keys, WEBHOOK_ATTEMPTS, WEBHOOKS, attempt_name},
    },
    record::webhook::{Webhook, WebhookAttempt, Webhooks},
    view::View,
};

/// The webhooks of a tenant.
pub fn webhooks(view: &View, tenant: TenantId) -> Result<Vec<Webhook>, StoreError> {
    let found: Option<Webhooks> = undamaged(view, &keys::webhooks(tenant))?;
    Ok(found.unwrap_or_default().0)
}

/// The tenants that have webhooks.
pub fn owners(view: &View) -> Result<Vec<TenantId>, StoreError> {
    WEBHOOKS.tenants(view)
}

/// Reads at most `limit` attempts to call a webhook, the newest first. With `older_than`, begins after the attempt with that id.
pub fn attempts(
    view: &View,
    tenant: TenantId,
    webhook: &str,
    older_than: Option<Id>,
    limit: usize,
) -> Result<Page<WebhookAttempt, Id>, StoreError> {
    let page = WEBHOOK_ATTEMPTS.page(view, attempts_range(tenant, webhook, older_than), limit)?;
    let rows: Vec<_> = page.rows.into_iter().map(|(_, attempt)| attempt).collect();
    let next = page.next.and(rows.last()).map(|last| last.id);
    Ok(Page { rows, next })
}

/// Lists the record names of at most `limit` webhook attempts from before `time`, including those of deleted webhooks. One call
/// returns the attempts of only one webhook.
pub fn attempts_before(
    view: &View,
    tenant: TenantId,
    time: Timestamp,
    limit: usize,
) -> Result<Vec<String>, StoreError> {
    let names = |range, limit| WEBHOOK_ATTEMPTS.ids(view, range, limit);
    let lowest = Id::compose(time, NodeId::new(0), 0);
    let mut rest = WEBHOOK_ATTEMPTS.tenant_range(tenant);
    while let Some((webhook, _)) = names(rest.clone(), 1)?
        .first()
        .and_then(|name| name.split_once('/'))
    {
        let old = names(attempts_range(tenant, webhook, Some(lowest)), limit)?;
        if !old.is_empty() {
            return Ok(old);
        }
        // Continue with the next webhook. In ASCII `0` follows `/`, so this key sorts after all attempts of the current webhook.
        rest = rest.starting(WEBHOOK_ATTEMPTS.named(tenant, &format!("{webhook}0")).bytes);
    }
    Ok(Vec::new())
}

fn attempts_range(tenant: TenantId, webhook: &str, older_than: Option<Id>) -> KeyRange {
    let key = |name: String| WEBHOOK_ATTEMPTS.named(tenant, &name).bytes;
    let after = older_than.map(|id| key(attempt_name(webhook, id)));
    KeyRange::prefix(WEBHOOK_ATTEMPTS.space, key(format!("{webhook}/"))).after(after.as_deref())
}
