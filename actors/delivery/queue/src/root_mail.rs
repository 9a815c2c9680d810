//! Mail for root waits in the queue while [nobody is named for it](directory::DirectorySnapshot::root_receivers).

use message::dsn::EnhancedCode;
use store::record::{
    reason::ReasonKind,
    spool::{Route, SpoolRecipient},
};

use crate::{attempt::Failure, provenance::original_address};

/// A temporary status, so that the attempt is repeated. RFC 3463 §3.2
const NO_RECEIVER: EnhancedCode = EnhancedCode::new(4, 1, 1);

/// The result of an attempt while nobody gets the mail for root.
pub(crate) fn no_receiver() -> Failure {
    let reason = "nobody is named to get the mail for root (server.root_mail)";
    Failure::internal(ReasonKind::NoSuchAddress, NO_RECEIVER, reason)
}

/// Whether the last attempt for a recipient has found nobody who gets the mail for root.
#[must_use]
pub fn waits_for_receiver(recipient: &SpoolRecipient) -> bool {
    let last_reason = recipient.last.as_ref().map(|last| last.why.kind);

    matches!(recipient.route, Route::Tenant(_))
        && last_reason == Some(ReasonKind::NoSuchAddress)
        && recipient.address.base().local().folded() == "root"
}

/// Whether the sender has written to the name `root`, wherever that has led.
#[must_use]
pub fn is_written_to_root(recipient: &SpoolRecipient) -> bool {
    original_address(recipient).base().local().folded() == "root"
}
