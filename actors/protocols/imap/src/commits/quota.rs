//! Enforces the quota for COPY. The store lets copies within an account exceed the quota, but IMAP allows that only for a COPY to
//! Trash, with which clients delete mail. RFC 9208 §4.3.1

use ::mailbox::trash::has_trash_name;
use message::mailbox::{SpecialUse, Uid};
use store::{
    apply::{Rejected, rejected::Noun},
    command::CopyMessages,
    key::mailbox::MailboxKey,
    read::{
        ReadError,
        directory::{account_state, tenant_state},
        mailbox,
    },
    record::{
        mailbox::Mailbox,
        state::{Limits, Usage},
    },
    view::View,
};

/// The refusal if copies of these messages would exceed the quota of the account or tenant. Copies to Trash are exempt. Blocks on
/// store reads.
pub(super) fn find_exceeded_quota(
    view: &View,
    copy: &CopyMessages,
    uids: &[Uid],
) -> Result<Option<Rejected>, ReadError> {
    let to = copy.to;
    let (Some(account), Some(tenant)) = (
        account_state(view, to.tenant, to.account)?,
        tenant_state(view, to.tenant)?,
    ) else {
        return Ok(None);
    };
    let is_unlimited = account.limits == Limits::default() && tenant.limits == Limits::default();
    if is_unlimited || mailbox::entry(view, to)?.is_none_or(|entry| is_trash(&entry.mailbox)) {
        return Ok(None);
    }

    let mut added = Usage::default();
    for uid in uids {
        if let Some(message) = mailbox::message(view, copy.from, *uid)? {
            added = added.plus(Usage::of_message(message.size));
        }
    }

    if !account.limits.allow(account.usage.plus(added)) {
        return Ok(Some(Rejected::OverQuota { whose: Noun::Account }));
    }
    if !tenant.limits.allow(tenant.usage.plus(added)) {
        return Ok(Some(Rejected::OverQuota { whose: Noun::Tenant }));
    }
    Ok(None)
}

/// Whether the quotas of a mailbox's account and tenant allow a further message of this size. Blocks on store reads.
pub(super) fn has_room(view: &View, to: MailboxKey, bytes: u64) -> Result<bool, ReadError> {
    let added = Usage::of_message(bytes);
    let account = account_state(view, to.tenant, to.account)?;
    let tenant = tenant_state(view, to.tenant)?;
    Ok(
        account.is_none_or(|state| state.limits.allow(state.usage.plus(added)))
            && tenant.is_none_or(|state| state.limits.allow(state.usage.plus(added))),
    )
}

fn is_trash(mailbox: &Mailbox) -> bool {
    mailbox.special_use == Some(SpecialUse::Trash) || has_trash_name(mailbox.name.as_str())
}
