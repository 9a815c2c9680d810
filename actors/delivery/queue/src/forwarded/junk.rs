//! Keeps junk from being forwarded to other servers, unless `outbound.forward_junk` is set. The operators of those servers would
//! blame this server for the spam.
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

use super::forwarder_from_records;
use crate::attempt::truncate_for_record;

/// The reason that a message's trail (delivery history) shows when an alias, a script or a forwarding rule does not forward junk.
pub(crate) const JUNK_NOT_FORWARDED: &str = "junk is not forwarded (outbound.forward_junk)";

/// Whether junk may be forwarded to this address on another server.
pub(crate) fn may_forward_junk_to(config: &Config, directory: &DirectorySnapshot, to: &EmailAddress) -> bool {
    // A relay domain (a server behind this gateway, or the other half of a split domain) belongs to the same operator and has its
    // own Junk folders.
    config.outbound.forward_junk || directory.resolve(to) == Resolution::Relay
}

/// If delivery to the recipient would forward junk, returns the attempt result that quarantines the message instead.
pub(crate) fn hold_junk(
    config: &Config,
    directory: &DirectorySnapshot,
    tenant: TenantId,
    message: &SpoolMessage,
    recipient: &SpoolRecipient,
) -> Option<Settlement> {
    // Quarantine junk only at the first delivery attempt. Quarantining counts as an attempt, so junk that somebody has released
    // from quarantine passes here and is sent.
    if recipient.attempts > 0 {
        return None;
    }
    // The envelope is enough to classify the message. The record of the message's arrival is needed only to recognise redirects and
    // list copies, which never contain junk.
    forwarder_from_records(directory, None, message, recipient)?;

    let junk = directory.junk_at_arrival(tenant, &message.reverse_path, &message.screening)?;
    if may_forward_junk_to(config, directory, &recipient.address) {
        return None;
    }
    let why = Reason::new(
        ReasonKind::Quarantined,
        truncate_for_record(format!("{JUNK_NOT_FORWARDED}: {junk}")),
    );
    Some(Settlement::Held { why })
}
