//! Archiving of mail, which is a part of each [`Accept`](super::Accept), and the expiry of archived mail.
//!
//! The archive is a table of envelopes with references to message data, written by the same command that accepts the message. So
//! no mail is acknowledged without being archived. A hidden mailbox would need an account, have no place for the envelope, and
//! could fail after the SMTP reply 250. A copy for an external archive never bounces: an archive that answers 5xx is usually
//! misconfigured, and a bounce would tell the sender about the archive.

use std::collections::BTreeMap;

use message::{
    address::EmailAddress,
    envelope::{Notify, RecipientOptions},
    id::TenantId,
};
use serde::{Deserialize, Serialize};

use super::{
    Addressee, Spooled,
    events::add_recipients,
    limits::MAX_EXPUNGED,
    references::{add_reference, release_blob},
};
use crate::{
    apply::{Outcome, Rejected, Transaction, check_limit},
    key::{
        directory::account as account_key,
        retention::{ARCHIVED, LEGAL_HOLDS, RETENTION_POLICIES},
        spool::message as message_key,
        tenant::ONLY,
    },
    record::{
        directory::Account,
        recovery::LINK_PROTOCOL,
        retention::{ArchiveRoute, ArchivedMessage, LegalHolds, RetentionPolicy},
        spool::Route,
    },
};

/// The rejection of a deletion that a legal hold forbids.
pub(super) const UNDER_LEGAL_HOLD: Rejected =
    Rejected::NotPermitted("a legal hold applies; hold list shows it");

/// Reads the legal holds of a tenant. A damaged record rejects the command, so that nothing is deleted by mistake.
pub(super) fn read_legal_holds(tenant: TenantId, tx: &Transaction<'_>) -> Result<LegalHolds, Rejected> {
    Ok(tx.find(&LEGAL_HOLDS.named(tenant, ONLY))?.unwrap_or_default())
}

/// Adds a message that was just accepted to its tenant's compliance archives: the internal archive, and the external one that
/// gets copies by mail. A mailing list may send thousands of copies of a post. Those copies enter only the internal archive, and
/// only if they go to local accounts, because a legal hold must find them.
pub(super) fn archive_message(
    spooled: &Spooled,
    is_of_list: bool,
    tx: &mut Transaction<'_>,
) -> Result<(), Rejected> {
    // Password recovery mail is not archived: an auditor could use its link to take over the account.
    if spooled.arrival.protocol == LINK_PROTOCOL {
        return Ok(());
    }

    let (tenant, id) = (spooled.tenant, spooled.message);
    let policy = tx.find::<RetentionPolicy>(&RETENTION_POLICIES.named(tenant, ONLY))?;
    let policy = policy.filter(|policy| policy.is_archiving || policy.copy_to.is_some());
    let Some(policy) = policy else { return Ok(()) };

    let entry = build_archive_entry(spooled, tx)?;
    if entry.to.is_empty() || (is_of_list && entry.accounts.is_empty()) {
        return Ok(());
    }
    if policy.is_archiving {
        add_reference(tenant, entry.blob, tx)?;
        tx.put(ARCHIVED.named(tenant, &id.to_string()), &entry)?;
    }

    // The copy for an external archive is one more recipient of the message. The original SMTP envelope is passed to the archive
    // in added header fields.
    let Some(address) = policy.copy_to.filter(|_| !is_of_list) else {
        return Ok(());
    };
    let domain = address.domain().name().cloned();
    let domain = domain.ok_or(Rejected::NotPermitted("the archive has no domain"))?;

    let to = Vec::from_iter(entry.to.iter().map(|to| format!("<{to}>")));
    let from = entry.from;
    let to = to.join(",\r\n ");
    let fields = format!("X-Archive-Id: {id}\r\nX-Envelope-From: {from}\r\nX-Envelope-To: {to}\r\n");
    let copy = Addressee {
        original: address.to_string(),
        address,
        route: Route::Archive(Box::new(ArchiveRoute { domain, fields })),
        options: RecipientOptions {
            notify: Some(Notify::Never),
            original: None,
        },
    };
    let mut message = tx.get(&message_key(tenant, id), Rejected::NoSuchMessage)?;
    add_recipients(tenant, id, &mut message, &[copy], tx)
}

fn build_archive_entry(spooled: &Spooled, tx: &Transaction<'_>) -> Result<ArchivedMessage, Rejected> {
    let mut to = BTreeMap::new();
    let mut accounts = Vec::from_iter(spooled.arrival.login);
    for recipient in &spooled.recipients {
        match recipient.route {
            // Skip the distribution to a mailing list's members: the post was already archived when it arrived for the list.
            Route::Members { .. } => continue,
            Route::Local(account) => {
                accounts.push(account);
                // Also record the account's own address, because the recipient may be an alias or have a +tag.
                let row: Option<Account> = tx.find_undamaged(&account_key(spooled.tenant, account))?;
                if let Some(row) = row {
                    to.insert(row.address.to_string(), row.address);
                }
            }
            _ => {}
        }

        let named = EmailAddress::parse_utf8(&recipient.original).ok();
        let both = named.into_iter().chain([recipient.address.clone()]);
        to.extend(both.map(|address| (address.to_string(), address)));
    }

    Ok(ArchivedMessage {
        at: spooled.arrival.at,
        from: spooled.reverse_path.clone(),
        to: to.into_values().collect(),
        accounts,
        blob: spooled.blob.id,
        octets: spooled.blob.octets,
    })
}

/// Removes messages from the archive, except those under a legal hold. The caller has checked their age.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExpireArchived {
    /// The tenant that owns the archive.
    pub tenant: TenantId,
    /// The ids of at most [`MAX_EXPUNGED`] messages.
    pub messages: Vec<String>,
}

impl ExpireArchived {
    pub(super) fn apply(&self, tx: &mut Transaction<'_>) -> Result<Outcome, Rejected> {
        check_limit("messages", self.messages.len(), MAX_EXPUNGED)?;
        let holds = read_legal_holds(self.tenant, tx)?;
        for id in &self.messages {
            let key = ARCHIVED.named(self.tenant, id);
            if let Some(entry) = tx.find_undamaged::<ArchivedMessage>(&key)?
                && holds.on(&entry.accounts).is_none()
            {
                tx.delete(key);
                release_blob(self.tenant, entry.blob, tx)?;
            }
        }
        Ok(Outcome::Done)
    }
}
