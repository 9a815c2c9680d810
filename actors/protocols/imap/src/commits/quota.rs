//! The store lets copies within an account exceed its quota. IMAP grants that only to a COPY that deletes mail. RFC 9208 §4.3.1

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

/// The quota that copies of these messages would exceed for good. Blocks.
pub(super) fn exceeded(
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

/// Whether the quotas of a mailbox's account and tenant allow a further message of this size. Blocks.
pub(super) fn has_room(view: &View, to: MailboxKey, bytes: u64) -> Result<bool, ReadError> {
    let added = Usage::of_message(bytes);
    let account = account_state(view, to.tenant, to.account)?;
    let tenant = tenant_state(view, to.tenant)?;
    Ok(account.is_none_or(|it| it.limits.allow(it.usage.plus(added)))
        && tenant.is_none_or(|it| it.limits.allow(it.usage.plus(added))))
}

fn is_trash(mailbox: &Mailbox) -> bool {
    mailbox.special_use == Some(SpecialUse::Trash) || has_trash_name(mailbox.name.as_str())
}
