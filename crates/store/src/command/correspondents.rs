//! Remembers the addresses that an account has written to. Invitations from these addresses are entered into the account's
//! calendar. Only digests of about the last 4,000 new addresses are kept, and nothing is written for a known address.
//!
//! Searching the Sent mailbox instead would miss mail from clients that keep no copy there.

use message::id::{AccountId, TenantId};

use super::Spooled;
// Re-exported only to keep the released path. Commands do not depend on `read`.
pub use crate::read::correspondents::has_written_to;
use crate::{
    apply::{Rejected, Transaction},
    key::collection::{correspondent_key_and_digest, correspondents_key},
    record::{
        collection::Correspondents,
        marks::{self, Mark},
        spool::Route,
    },
};

/// The protocol name recorded in the history of a reply to a calendar invitation. The recipient of such a reply is not
/// remembered as a correspondent, because declining a spam invitation must not admit further ones.
pub const REPLY_PROTOCOL: &str = "calendar-reply";

/// The stored text of [`Mark::TooManyNewRecipients`], which says that recipients are held because the sender has written to too
/// many new addresses.
pub const TOO_MANY_NEW: &str = marks::TOO_MANY_NEW_RECIPIENTS_TEXT;

/// The addresses that an account has written to are stored as hashes, spread over 256 records. This is the most hashes in one
/// such record; the oldest hash is dropped first.
const DIGESTS_PER_RECORD: usize = 16;
/// How many recipients of one message are remembered, so that a mass mailing does not displace all other correspondents.
const MAX_REMEMBERED_RECIPIENTS: usize = 20;

/// Remembers the recipients of a submitted message as correspondents of its sender, except local recipients of the same tenant.
pub(super) fn remember_recipients(spooled: &Spooled, tx: &mut Transaction<'_>) -> Result<(), Rejected> {
    let Some(account) = spooled.arrival.login else {
        return Ok(());
    };
    // A message with the protocol name "local" is this server's copy for another tenant. The copy still names the sender's
    // account, but is no new submission.
    if ["local", REPLY_PROTOCOL].contains(&spooled.arrival.protocol.as_str()) {
        return Ok(());
    }
    // Remember nothing if recipients were held because the sender exceeded the limit on new recipients. Otherwise they would no
    // longer count as new, and sending the message again would evade the limit.
    if spooled.arrival.has_mark(Mark::TooManyNewRecipients) {
        return Ok(());
    }

    let recipients = spooled.recipients.iter();
    let others = recipients.filter(|to| !matches!(to.route, Route::Local(_) | Route::Discard));
    for to in others.take(MAX_REMEMBERED_RECIPIENTS) {
        let (key, digest) = correspondent_key_and_digest(spooled.tenant, account, &to.address);
        let Correspondents(mut digests) = tx.find_undamaged(&key)?.unwrap_or_default();
        if !digests.contains(&digest) {
            digests.truncate(DIGESTS_PER_RECORD - 1);
            digests.insert(0, digest);
            tx.put(key, &Correspondents(digests))?;
        }
    }
    Ok(())
}

pub(super) fn delete_correspondents_of_account(
    tenant: TenantId,
    account: AccountId,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    for key in (0..=u8::MAX).map(|number| correspondents_key(tenant, account, number)) {
        if tx.exists(&key)? {
            tx.delete(key);
        }
    }
    Ok(())
}
