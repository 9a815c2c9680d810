//! Masked addresses ("masks") are random disposable addresses that a user gives to web sites in place of the real address. This
//! module finds who owns a mask, and where its mail goes. Masks are kept only in the store, and are looked up only for an address
//! that has [the form of a mask](message::mask).
//!
//! [`DirectorySnapshot::answer_sender`](crate::DirectorySnapshot::answer_sender) makes the mask the sender of a reply. A
//! [`Masking`](search::masking::Masking) keeps the real address out of outgoing mail, in the three places that create an account's
//! mail: the submission session, Sieve, and calendar scheduling.

pub mod arrivals;
pub mod changes;
pub mod conversations;
mod hiding;
mod ids;
pub mod operations;
mod parts;
mod resolution;
mod subject;

use message::{AccountId, DomainName, EmailAddress, TenantId};
use operation_schema::Problem;
use store::{
    key::masks::{MASK_OWNERS, MASKS},
    read::{self, ReadError, outbound::saved_after},
    record::masks::{Mask, MaskOwner},
    view::View,
};

/// The id of a masked address: a hash of its address that ignores tag and case. Ids are stored, so this function must not change.
#[must_use]
pub fn id(mask: &EmailAddress) -> String {
    digest(untagged(mask).lookup_key().as_bytes())
}

pub(crate) fn untagged(mask: &EmailAddress) -> EmailAddress {
    message::mask::untagged(mask).unwrap_or_else(|| mask.base())
}

fn digest(text: &[u8]) -> String {
    format!("{:.32}", blake3::hash(text).to_hex().as_str())
}

fn record_name(account: AccountId, id: &str) -> String {
    format!("{account}/{id}")
}

/// The account that created a masked address, even if the address is blocked or deleted, because a reply to old mail must still
/// come from that address. Does blocking I/O.
pub fn owner(view: &View, tenant: TenantId, mask: &EmailAddress) -> Result<Option<AccountId>, ReadError> {
    let found: Option<MaskOwner> = read::record(view, &MASK_OWNERS.named(tenant, &id(mask)))?;
    Ok(found.map(|owner| owner.0))
}

/// Reads one masked address of an account by its [`id`]. Does blocking I/O.
pub fn find(view: &View, tenant: TenantId, account: AccountId, id: &str) -> Result<Option<Mask>, ReadError> {
    read::record(view, &MASKS.named(tenant, &record_name(account, id)))
}

/// The masked addresses of an account, the newest first. Does blocking I/O.
pub fn of_account(view: &View, tenant: TenantId, account: AccountId) -> Result<Vec<Mask>, Problem> {
    let prefix = record_name(account, "");
    let mut masks = Vec::new();
    for row in saved_after(view, &MASKS, tenant, Some(&prefix)) {
        let (name, mask) = row?;
        if !name.starts_with(&prefix) {
            break;
        }
        masks.push(mask);
    }
    masks.sort_by_key(|mask| std::cmp::Reverse(mask.created));
    Ok(masks)
}

/// The host name of the web site that a masked (disposable) address was made for. `site` is a domain or a URL.
fn site_host(site: &str) -> Option<DomainName> {
    let rest = site.split_once("://").map_or(site, |(_, rest)| rest);
    let host = rest.split(['/', ':', '?', '#']).next()?;
    DomainName::parse_utf8(host).ok().filter(|_| host.contains('.'))
}

/// Whether a sender does not belong to the web site that a masked address was made for. Always false for a masked address without a
/// site.
fn is_sender_outside_site(mask: &Mask, sender: &EmailAddress) -> bool {
    site_host(&mask.settings.site)
        .is_some_and(|site| !spam_signals::is_same_site(site.as_str(), &sender.domain().to_string()))
}
