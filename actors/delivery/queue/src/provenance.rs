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

/// Whether the sender has written to another mailbox than the recipient's, which is then an alias.
pub(crate) fn is_reached_through_alias(recipient: &SpoolRecipient) -> bool {
    !is_spelled_as(&recipient.original, &recipient.address)
        && original_address(recipient).lookup_key() != recipient.address.lookup_key()
}

/// Whether a text is the plain spelling of an address. That is the usual case, and needs no parsing.
fn is_spelled_as(text: &str, address: &EmailAddress) -> bool {
    let Some(domain) = address.domain().name() else {
        return false;
    };
    !text.starts_with('"') && text.rsplit_once('@') == Some((address.local().as_str(), domain.as_str()))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_spelling_never_means_another_address() {
        let texts = [
            "ann@example.org",
            "Ann@example.org",
            "ann@Example.org",
            "ann@[192.0.2.1]",
            r#""ann"@example.org"#,
            r#""\"ann\""@example.org"#,
        ];
        let parse = |text: &str| EmailAddress::parse_utf8(text).unwrap();
        for text in texts {
            for address in texts.map(parse) {
                assert!(
                    !is_spelled_as(text, &address) || parse(text) == address,
                    "{text} {address}"
                );
            }
        }
        assert!(is_spelled_as("ann@example.org", &parse("ann@example.org")));
    }
}
