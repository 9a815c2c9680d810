//! The store lets copies within an account exceed its quota. IMAP grants that only to a COPY that deletes mail. RFC 9208 §4.3.1

use message::mailbox::{SEPARATOR, SpecialUse, Uid};
use store::{
    apply::{Rejected, rejected::Noun},
    command::CopyMessages,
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

/// In lower case. Clients that know no special uses make their own mailbox for deleted mail.
const TRASH_NAMES: [&str; 16] = [
    "trash",
    "deleted",
    "deleted items",
    "deleted messages",
    "bin",
    "papierkorb",
    "gelöschte elemente",
    "gelöschte objekte",
    "corbeille",
    "éléments supprimés",
    "papelera",
    "elementos eliminados",
    "cestino",
    "posta eliminata",
    "prullenbak",
    "lixeira",
];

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

fn is_trash(mailbox: &Mailbox) -> bool {
    let name = mailbox.name.as_str().to_lowercase();
    mailbox.special_use == Some(SpecialUse::Trash)
        || name
            .split([SEPARATOR, '.'])
            .any(|level| TRASH_NAMES.contains(&level))
}
