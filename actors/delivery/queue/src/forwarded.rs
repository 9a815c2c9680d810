//! Recognises forwarded mail: mail that this server passes on for one of its addresses, and that no local user has submitted.
//! Strangers decide what forwarded mail contains, so it must not harm the delivery of the users' own mail.
//!
//! | not forwarded | because |
//! |---|---|
//! | submitted mail, also to an alias | it keeps its return path and has our signature |
//! | this server's reports and notices | this server is their author |
//! | mail for a domain with `relay = true` | it goes to the address that its sender has named |

pub(crate) mod junk;

use directory::{DirectorySnapshot, Resolution};
use message::{AccountId, EmailAddress, LocalPart, MessageId, ReversePath, TenantId};
use store::{
    command::LIST_PROTOCOL,
    read::{ReadError, spool::SpoolView, trail},
    record::{
        marks::{Mark, Relation},
        spool::{Arrival, Route, SpoolMessage, SpoolRecipient},
        trail::TrailEvent,
    },
    view::View,
};

use crate::provenance::{is_reached_through_alias, original_address, read_arrival};

/// The local address on whose behalf a message is forwarded, and the mechanism that forwards it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Forwarder {
    /// The forwarding address, in one of our domains. For mail to a masked address (a private alias) this is the masked address,
    /// never its owner's address. For other mail to an account this is the account's current address, because a former address may
    /// belong to somebody else.
    pub(crate) address: EmailAddress,
    pub(crate) kind: ForwarderKind,
}

/// The mechanism by which a message is forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwarderKind {
    /// An alias, a group or a catch-all address forwards the message.
    Alias,
    /// An account's forwarding rule or Sieve script redirects the message. This includes mail to the account's masked addresses.
    Account {
        /// The redirecting account. It is `None` if an older release queued the message, or if the account belongs to another
        /// tenant.
        account: Option<AccountId>,
        /// Whether the account has also stored a copy of the message.
        has_copy: bool,
        /// The incoming message on which the script ran. All redirects of that message share this id.
        original: MessageId,
    },
    /// A mailing list distributes the message. The copy has the list's return path and DKIM signature.
    List,
    /// The message is the bounce of forwarded mail, on its way back to the original sender. The forwarder's address is the SRS
    /// return path.
    ReturnedBounce,
}

/// Whether the message is forwarded mail for this queued recipient. Does blocking reads of the store.
pub(crate) fn is_forwarded(
    view: &View,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> bool {
    find_forwarder(view, directory, tenant, id, message, recipient).is_some()
}

/// Returns on whose behalf the message is forwarded to a recipient, or `None` if it is not forwarded. If the message's trail
/// (delivery history) cannot be read, the envelope alone decides. Does blocking reads of the store.
pub(crate) fn find_forwarder(
    view: &View,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> Option<Forwarder> {
    if message.login.is_some() || is_for_relay_domain(directory, message, recipient) {
        return None;
    }

    let arrival = read_arrival(view, tenant, id).unwrap_or_else(|error| {
        tracing::error!(target: "angarium::queue", message = %id, %error, "cannot read how the message has arrived");
        None
    });
    let mut forwarder = forwarder_from_records(directory, arrival.as_ref(), message, recipient)?;

    // The sender wrote to an alias of another tenant, which leads to an alias of this tenant. Find this tenant's alias, because it
    // is the forwarder.
    if forwarder.kind == ForwarderKind::Alias
        && forwarder.address != original_address(recipient)
        && let Some((Relation::Copy, source)) = arrival.as_ref().and_then(Arrival::made_from)
    {
        let addresses = recipients_of(view, source).unwrap_or_else(|error| {
            tracing::error!(target: "angarium::queue", message = %source, %error, "cannot read the recipients of the message");
            Vec::new()
        });
        let own_alias = addresses.into_iter().find(|address| {
            address.domain() == forwarder.address.domain()
                && alias_expands_to(directory, address, &recipient.address)
        });
        forwarder.address = own_alias.unwrap_or(forwarder.address);
    }
    Some(forwarder)
}

/// The recipients that the trail (delivery history) lists for a message of any tenant. Does blocking reads of the store.
fn recipients_of(view: &View, id: MessageId) -> Result<Vec<EmailAddress>, ReadError> {
    let Some(tenant) = trail::tenant_of(view, id)? else {
        return Ok(Vec::new());
    };
    Ok(match trail::accepted(view, tenant, id)?.map(|step| step.event) {
        Some(TrailEvent::Accepted { recipients, .. }) => {
            recipients.into_iter().map(|it| it.address).collect()
        }
        _ => Vec::new(),
    })
}

fn alias_expands_to(directory: &DirectorySnapshot, alias: &EmailAddress, target: &EmailAddress) -> bool {
    match directory.resolve(alias) {
        Resolution::Local(_, routes) => routes.iter().any(|(address, _)| address == target),
        _ => false,
    }
}

/// The kind of forwarded mail whose last delivery attempt has failed.
pub(crate) enum FailedForward {
    /// Delivery failed while this alias, account or mailing list was forwarding the message.
    Of(Forwarder),
    /// The message is a returned copy: its redirect had failed earlier, and now its delivery back into the redirecting account has
    /// failed too.
    KeptCopy,
}

/// Finds on whose behalf a message was being forwarded when its last attempt failed. Unlike [`find_forwarder`], this function also
/// recognises a redirect to a mailbox on this server, and returns read errors instead of guessing. Does blocking reads of the
/// store.
pub(crate) fn classify_failed_forward(
    view: &View,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    id: MessageId,
    spooled: &SpoolView,
) -> Result<Option<FailedForward>, ReadError> {
    let arrival = read_arrival(view, tenant, id)?;
    if let Some(arrival) = &arrival
        && let Route::Local(_) = spooled.recipient.route
        && let Some((Relation::Copy, source)) = arrival.made_from()
    {
        if arrival.has_mark(Mark::NotForwarded) {
            return Ok(Some(FailedForward::KeptCopy));
        }

        // A redirect to a local account is delivered as a copy, so look at the message from which the copy was made. A redirecting
        // account in another tenant cannot share the stored text, so no account is returned and the copy is held.
        let source_tenant = trail::tenant_of(view, source)?.unwrap_or(tenant);
        let redirect = read_arrival(view, source_tenant, source)?;
        let redirect = redirect.filter(|source| source.redirected_by().is_some());
        let mut forwarder =
            redirect.and_then(|redirect| redirecting_account(directory, &redirect, &spooled.message));
        if let Some(Forwarder {
            kind: ForwarderKind::Account { account, .. },
            ..
        }) = &mut forwarder
            && source_tenant != tenant
        {
            *account = None;
        }
        return Ok(forwarder.map(FailedForward::Of));
    }

    let forwarder = forwarder_from_records(directory, arrival.as_ref(), &spooled.message, &spooled.recipient);
    Ok(forwarder.map(FailedForward::Of))
}

/// Whether the envelope alone shows that a message only passes through to a relay domain, which saves reading its trail (delivery
/// history). The test is safe because aliases, scripts and lists give their copies a return path in one of our domains.
fn is_for_relay_domain(
    directory: &DirectorySnapshot,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> bool {
    let (Route::Remote(_), ReversePath::Address(sender)) = (&recipient.route, &message.reverse_path) else {
        return false;
    };
    let has_foreign_sender = sender
        .domain()
        .name()
        .is_some_and(|domain| !directory.sends_for(domain));

    has_foreign_sender
        && original_address(recipient) == recipient.address
        && matches!(directory.resolve(&recipient.address), Resolution::Relay)
}

/// Decides from the envelope and the arrival record whether a message is forwarded, and on whose behalf.
fn forwarder_from_records(
    directory: &DirectorySnapshot,
    arrival: Option<&Arrival>,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> Option<Forwarder> {
    let is_passed_on = matches!(
        recipient.route,
        Route::Remote(_) | Route::Forward { .. } | Route::Tenant(_)
    );
    if message.login.is_some() || !is_passed_on {
        return None;
    }

    match arrival.and_then(|arrival| Some((arrival, arrival.made_from()?.0))) {
        Some((_, Relation::Report)) => None,
        Some((arrival, Relation::Script)) => redirecting_account(directory, arrival, message),
        Some((arrival, Relation::Copy)) if arrival.protocol == LIST_PROTOCOL => forwarding_list(message),
        _ => forwarding_alias(directory, recipient),
    }
}

/// The account whose Sieve script redirected a message. Returns `None` for other mail that scripts send, such as a vacation reply.
fn redirecting_account(
    directory: &DirectorySnapshot,
    arrival: &Arrival,
    message: &SpoolMessage,
) -> Option<Forwarder> {
    let account = arrival.redirected_by();
    // Older releases did not mark redirects. Among the mail of scripts, only redirects have a return path or results of sender
    // checks.
    let is_redirect = account.is_some()
        || message.reverse_path != ReversePath::Null
        || message.screening.is_checked
        || message.screening.is_sender_proven;
    if !is_redirect {
        return None;
    }

    let recorded = arrival.sent_for()?;
    // A masked address is recognised by its syntax, so that it still hides its owner after its domain was deleted.
    let present = account
        .filter(|_| !message::mask::has_form(&recorded))
        .and_then(|account| directory.address(account));
    Some(Forwarder {
        address: present.cloned().unwrap_or(recorded),
        kind: ForwarderKind::Account {
            account,
            has_copy: arrival.has_mark(Mark::CopyStored),
            original: arrival.made_from()?.1,
        },
    })
}

/// The mailing list that sent a member's copy. The copy's return path is the list's address plus a tag.
fn forwarding_list(message: &SpoolMessage) -> Option<Forwarder> {
    let ReversePath::Address(return_path) = &message.reverse_path else {
        return None;
    };
    Some(Forwarder {
        address: return_path.base(),
        kind: ForwarderKind::List,
    })
}

/// The alias that forwards a message to a recipient. Returns `None` if the message goes to the very address that its sender wrote
/// to.
fn forwarding_alias(directory: &DirectorySnapshot, recipient: &SpoolRecipient) -> Option<Forwarder> {
    if !matches!(recipient.route, Route::Forward { .. }) && !is_reached_through_alias(recipient) {
        return None;
    }

    let mut address = original_address(recipient);
    if let Route::Forward { return_path, .. } = &recipient.route
        && return_path.domain() != address.domain()
    {
        // The sender wrote to `<Postmaster>`, or to an alias of another tenant, in whose name this tenant must not send. The
        // postmaster of our own domain counts as the forwarder.
        address = EmailAddress::new(LocalPart::postmaster(), return_path.domain().clone()).ok()?;
    }

    let kind = if directory.is_forwarding_path(&address) {
        ForwarderKind::ReturnedBounce
    } else {
        ForwarderKind::Alias
    };
    Some(Forwarder { address, kind })
}
