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

/// The address to which the sender wrote. That to which an alias leads can be a secret.
pub(crate) fn original_address(recipient: &SpoolRecipient) -> EmailAddress {
    EmailAddress::parse_utf8(&recipient.original).unwrap_or_else(|_| recipient.address.clone())
}

/// How a message came into the spool. Blocks.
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

/// Copies that are followed back to the message that a client has sent: for another tenant, for the members of a list, or both.
const MAX_COPIES: usize = 4;

/// How the message, or that of which it is a copy, came to this server.
pub(crate) fn original_arrival(
    view: &View,
    tenant: TenantId,
    message: MessageId,
) -> Result<Option<Arrival>, Problem> {
    first_arrival(view, tenant, message, &[Relation::Copy])
}

/// The same, and for mail of a script, how the message came on which the script has run.
pub(crate) fn causing_arrival(
    view: &View,
    tenant: TenantId,
    message: MessageId,
) -> Result<Option<Arrival>, Problem> {
    first_arrival(view, tenant, message, &[Relation::Copy, Relation::Script])
}

/// Goes back from a message to the one that it was made from, as long as their relation is one of `followed`.
fn first_arrival(
    view: &View,
    mut tenant: TenantId,
    mut message: MessageId,
    followed: &[Relation],
) -> Result<Option<Arrival>, Problem> {
    for _ in 0..=MAX_COPIES {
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
