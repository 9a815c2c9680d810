//! Keeps mail for root waiting in the queue while [no receiver is configured](directory::DirectorySnapshot::root_receivers).

use message::dsn::EnhancedCode;
use store::record::{
    reason::ReasonKind,
    spool::{Route, SpoolRecipient},
};

use crate::{attempt::Failure, provenance::original_address};

/// The enhanced status code of mail for root while nobody is configured to get that mail. It is temporary, so that delivery is
/// retried. RFC 3463 §3.2
const NO_RECEIVER: EnhancedCode = EnhancedCode::new(4, 1, 1);

/// The temporary failure of a delivery attempt while no receiver is configured for root's mail.
pub(crate) fn no_receiver() -> Failure {
    let reason = "nobody is named to get the mail for root (server.root_mail)";
    Failure::internal(ReasonKind::NoSuchAddress, NO_RECEIVER, reason)
}

/// Whether a recipient is deferred because its last attempt found no configured receiver for root's mail.
#[must_use]
pub fn waits_for_receiver(recipient: &SpoolRecipient) -> bool {
    let last_reason = recipient.last.as_ref().map(|last| last.why.kind);

    matches!(recipient.route, Route::Tenant(_))
        && last_reason == Some(ReasonKind::NoSuchAddress)
        && recipient.address.base().local().folded() == "root"
}

/// Whether the sender addressed the message to the local part `root`, wherever aliases have led it since.
#[must_use]
pub fn is_written_to_root(recipient: &SpoolRecipient) -> bool {
    original_address(recipient).base().local().folded() == "root"
}
