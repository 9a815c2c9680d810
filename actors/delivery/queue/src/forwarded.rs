//! Forwarded mail: what this server passes on for one of its addresses, and no user has submitted. This file has the one rule that
//! recognises it. Strangers decide what it contains, so it must not harm the mail of users.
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

use crate::provenance::{original_address, read_arrival};

/// On whose behalf a message is forwarded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Forwarder {
    /// An address in one of our domains. For mail to a mask it is the mask, never the address of its owner. For other mail to an
    /// account it is the present one, because somebody else may have the old one.
    pub(crate) address: EmailAddress,
    pub(crate) kind: ForwarderKind,
}

/// The path on which a message is forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForwarderKind {
    /// An alias, a group or a catch-all.
    Alias,
    /// The forwarding or a Sieve script of an account, also for mail to one of its masks.
    Account {
        /// `None` for a message that an older release has queued, or for an account of another tenant.
        account: Option<AccountId>,
        /// Whether the account has stored the message too.
        has_copy: bool,
        /// The message on which the script has run. All its redirects have the same.
        original: MessageId,
    },
    /// A mailing list, whose copy has the list's return path and signature.
    List,
    /// The bounce of a forwarded message, on its way back to that message's sender. The address is the SRS return path.
    ReturnedBounce,
}

/// Whether a queued recipient gets forwarded mail. Blocks.
pub(crate) fn is_forwarded(
    view: &View,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> bool {
    forwarder(view, directory, tenant, id, message, recipient).is_some()
}

/// For whom the message is forwarded to a recipient, if it is. If its history cannot be read, its envelope decides. Blocks.
pub(crate) fn forwarder(
    view: &View,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    id: MessageId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> Option<Forwarder> {
    if message.login.is_some() || is_relayed(directory, message, recipient) {
        return None;
    }

    let arrival = read_arrival(view, tenant, id).unwrap_or_else(|error| {
        tracing::error!(target: "angarium::queue", message = %id, %error, "cannot read how the message has arrived");
        None
    });
    let mut forwarder = classify(directory, arrival.as_ref(), message, recipient)?;

    // The sender has named an alias of another tenant, which leads to one of this tenant.
    if forwarder.kind == ForwarderKind::Alias
        && forwarder.address != original_address(recipient)
        && let Some((Relation::Copy, source)) = arrival.as_ref().and_then(Arrival::made_from)
    {
        let addresses = recipients_of(view, source).unwrap_or_else(|error| {
            tracing::error!(target: "angarium::queue", message = %source, %error, "cannot read the recipients of the message");
            Vec::new()
        });
        let own_alias = addresses.into_iter().find(|address| {
            address.domain() == forwarder.address.domain() && leads_to(directory, address, &recipient.address)
        });
        forwarder.address = own_alias.unwrap_or(forwarder.address);
    }
    Some(forwarder)
}

/// The recipients of a message of any tenant, as far as its history has them. Blocks.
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

fn leads_to(directory: &DirectorySnapshot, alias: &EmailAddress, target: &EmailAddress) -> bool {
    match directory.resolve(alias) {
        Resolution::Local(_, routes) => routes.iter().any(|(address, _)| address == target),
        _ => false,
    }
}

/// Forwarded mail whose last attempt has failed.
pub(crate) enum FailedForward {
    /// It was on its way from this forwarder.
    Of(Forwarder),
    /// It had failed before, and was on its way back into the account that had redirected it.
    KeptCopy,
}

/// Like [`forwarder`], but also for the last step to a mailbox on this server, and without a guess after an error. Blocks.
pub(crate) fn failed_forward(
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

        // A redirect reaches a colleague as a copy. The account of another tenant cannot share its data, so that copy is held.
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

    let forwarder = classify(directory, arrival.as_ref(), &spooled.message, &spooled.recipient);
    Ok(forwarder.map(FailedForward::Of))
}

/// Whether the envelope alone shows that a message only passes through to a relay domain, which spares it a read of its history.
/// Aliases, scripts and lists give their copies a return path of ours.
fn is_relayed(directory: &DirectorySnapshot, message: &SpoolMessage, recipient: &SpoolRecipient) -> bool {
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

/// The rule itself.
fn classify(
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

/// `None` for other mail of a script, such as a vacation reply.
fn redirecting_account(
    directory: &DirectorySnapshot,
    arrival: &Arrival,
    message: &SpoolMessage,
) -> Option<Forwarder> {
    let account = arrival.redirected_by();
    // Older releases have not marked redirects. Only those have a return path, or the results of checks.
    let is_redirect = account.is_some()
        || message.reverse_path != ReversePath::Null
        || message.screening.is_checked
        || message.screening.is_sender_proven;
    if !is_redirect {
        return None;
    }

    let recorded = arrival.sent_for()?;
    // The form decides, so that a mask stays one after its domain was deleted.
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

/// The return path of a member's copy is the address of the list with a tag.
fn forwarding_list(message: &SpoolMessage) -> Option<Forwarder> {
    let ReversePath::Address(return_path) = &message.reverse_path else {
        return None;
    };
    Some(Forwarder {
        address: return_path.base(),
        kind: ForwarderKind::List,
    })
}

/// `None` if the message goes to the address that its sender has named.
fn forwarding_alias(directory: &DirectorySnapshot, recipient: &SpoolRecipient) -> Option<Forwarder> {
    let mut address = original_address(recipient);
    match &recipient.route {
        // The sender has named `<Postmaster>`, or an alias of another tenant, in whose name this tenant must not send.
        Route::Forward { return_path, .. } if return_path.domain() != address.domain() => {
            address = EmailAddress::new(LocalPart::postmaster(), return_path.domain().clone()).ok()?;
        }
        Route::Forward { .. } => {}
        _ if address.lookup_key() == recipient.address.lookup_key() => return None,
        _ => {}
    }

    let kind = if directory.is_forwarding_path(&address) {
        ForwarderKind::ReturnedBounce
    } else {
        ForwarderKind::Alias
    };
    Some(Forwarder { address, kind })
}
