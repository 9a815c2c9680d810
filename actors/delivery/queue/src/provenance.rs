//! Traces where a queued message came from: the address to which its sender wrote, and how the message reached this server.

use message::{EmailAddress, MessageId, TenantId};
use operation_schema::Problem;
use store::{
    read::{ReadError, trail},
    record::{
        marks::Relation,
        spool::{Arrival, SpoolRecipient},
        trail::TrailEvent,
    },
    view::View,
};

/// The recipient address as the sender wrote it, before aliases were expanded. Show this address to senders, because the target of
/// an alias can be a secret.
pub(crate) fn original_address(recipient: &SpoolRecipient) -> EmailAddress {
    EmailAddress::parse_utf8(&recipient.original).unwrap_or_else(|_| recipient.address.clone())
}

/// Reads from a message's trail (delivery history) how the message came into the queue. Does blocking reads of the store.
pub(crate) fn read_arrival(
    view: &View,
    tenant: TenantId,
    id: MessageId,
) -> Result<Option<Arrival>, ReadError> {
    Ok(match trail::accepted(view, tenant, id)?.map(|step| step.event) {
        Some(TrailEvent::Accepted { arrival, .. }) => Some(*arrival),
        _ => None,
    })
}

/// How many generations of copies are followed back to the message that a client sent. Copies are made for other tenants and for
/// list members.
const MAX_COPY_GENERATIONS: usize = 4;

/// Returns how a message arrived at this server. For a copy, returns the arrival of the original message.
pub(crate) fn original_arrival(
    view: &View,
    tenant: TenantId,
    message: MessageId,
) -> Result<Option<Arrival>, Problem> {
    arrival_of_earliest_ancestor(view, tenant, message, &[Relation::Copy])
}

/// Returns how the message that caused this message arrived. A copy is traced back to its original as in [`original_arrival`], and
/// mail that a Sieve script sent is traced back to the incoming message on which the script ran.
pub(crate) fn arrival_of_causing_message(
    view: &View,
    tenant: TenantId,
    message: MessageId,
) -> Result<Option<Arrival>, Problem> {
    arrival_of_earliest_ancestor(view, tenant, message, &[Relation::Copy, Relation::Script])
}

/// Follows the chain of messages from which `message` was made, as long as each link is one of the `followed` relations. Returns
/// the arrival of the earliest message reached.
fn arrival_of_earliest_ancestor(
    view: &View,
    mut tenant: TenantId,
    mut message: MessageId,
    followed: &[Relation],
) -> Result<Option<Arrival>, Problem> {
    for _ in 0..=MAX_COPY_GENERATIONS {
        let mut step = trail::accepted(view, tenant, message)?;
        if step.is_none()
            && let Some(other) = trail::tenant_of(view, message)?
        {
            tenant = other;
            step = trail::accepted(view, tenant, message)?;
        }
        let Some(TrailEvent::Accepted { arrival, .. }) = step.map(|step| step.event) else {
            break;
        };

        match arrival.made_from() {
            Some((relation, original)) if followed.contains(&relation) => message = original,
            _ => return Ok(Some(*arrival)),
        }
    }
    Ok(None)
}
