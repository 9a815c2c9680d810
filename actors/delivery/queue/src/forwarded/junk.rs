//! Junk is not forwarded to other servers, unless `outbound.forward_junk` is set. Their operators would blame it on this server.
//!
//! | path | where junk stays |
//! |---|---|
//! | an alias or a catch-all, also through other tenants | in the quarantine, from the first attempt of the remote queue on |
//! | the forwarding or a script of an account | in the account's Junk, because the script may not send it |
//! | a mailing list | with the moderators, whatever the setting: members on this server must not get it either |

use config::Config;
use directory::{DirectorySnapshot, Resolution};
use message::{EmailAddress, TenantId};
use store::record::{
    reason::{Reason, ReasonKind},
    spool::{SpoolMessage, SpoolRecipient},
    trail::Settlement,
};

use super::classify;
use crate::attempt::truncate_for_record;

/// The reason in the trail, on every path.
pub(crate) const JUNK_NOT_FORWARDED: &str = "junk is not forwarded (outbound.forward_junk)";

/// Whether junk may go to an address that is not on this server.
pub(crate) fn may_get_junk(config: &Config, directory: &DirectorySnapshot, to: &EmailAddress) -> bool {
    // A server behind a gateway, or the other half of a split domain, belongs to the same operator and has its own Junk.
    config.outbound.forward_junk || directory.resolve(to) == Resolution::Relay
}

/// The hold that takes the place of an attempt, if the recipient would get forwarded junk.
pub(crate) fn hold_junk(
    config: &Config,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> Option<Settlement> {
    // Holding counts as an attempt, so junk that somebody has released leaves.
    if recipient.attempts > 0 {
        return None;
    }
    // The envelope is enough: only redirects and lists need the arrival, and they have passed on no junk.
    classify(directory, None, message, recipient)?;

    let junk = directory.junk_at_arrival(tenant, &message.reverse_path, &message.screening)?;
    if may_get_junk(config, directory, &recipient.address) {
        return None;
    }
    let why = Reason::new(
        ReasonKind::Quarantined,
        truncate_for_record(format!("{JUNK_NOT_FORWARDED}: {junk}")),
    );
    Some(Settlement::Held { why })
}
