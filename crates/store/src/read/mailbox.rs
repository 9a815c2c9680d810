//! Reads of mailboxes and their messages.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use bytes::Bytes;
use message::id::{AccountId, MailboxId, TenantId};

use super::{Page, ReadError, blob, people::groups_of, record, undamaged};
use crate::{
    blob::BlobRef,
    engine::StoreError,
    key::{
        Key,
        mailbox::{self as keys, CHANGED, MESSAGES, MailboxKey, NAMES, SUMMARIES, VANISHED},
        people::deleted_account,
    },
    options::MIN_CHUNK_OCTETS,
    record::{
        decode_summary,
        mailbox::{
            Keywords, Mailbox, MailboxMessage, MailboxName, MailboxState, MessageSummary, ModSeq, Named,
            Rights, Uid, Vanished,
        },
        people::{ANYONE, Group, MEMBER_RIGHTS},
        properties::{Acl, Metadata, RecentMark, SharedMailboxes, Subscriptions},
    },
    view::View,
};

/// How many data chunks of each message are prefetched. The later chunks follow in the same file on disk, so the kernel's
/// readahead loads them.
const MAX_PREFETCHED_CHUNKS: u64 = 8;

/// An entry in a list of mailboxes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailboxEntry {
    /// The mailbox's id, which is stored only in the keys of its records.
    pub id: MailboxId,
    /// The mailbox's name, owner and special use.
    pub mailbox: Mailbox,
    /// The mailbox's counters, such as UIDNEXT and usage.
    pub state: MailboxState,
}

/// A message as clients read it: the header fields that the delivery has added, followed by the message's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content {
    /// The header fields that the delivery added before the data.
    pub prefix: Bytes,
    /// The blob with the message's data.
    pub blob: BlobRef,
}

/// Lists all mailboxes of an account, sorted by name.
pub fn mailboxes(view: &View, tenant: TenantId, account: AccountId) -> Result<Vec<MailboxEntry>, StoreError> {
    let names = names(view, tenant, account)?;
    let keys = names.iter().map(|(_, id)| MailboxKey::new(tenant, account, *id));
    view.preload(keys.clone().flat_map(|key| [key.mailbox(), key.state()]));

    let mut entries = Vec::new();
    for key in keys {
        if let Some(entry) = entry(view, key)? {
            entries.push(entry);
        }
    }
    Ok(entries)
}

/// Reads a mailbox with its counters; `None` if either record is missing or damaged.
pub fn entry(view: &View, key: MailboxKey) -> Result<Option<MailboxEntry>, StoreError> {
    let id = key.mailbox;
    let records = undamaged(view, &key.mailbox())?.zip(undamaged(view, &key.state())?);
    Ok(records.map(|(mailbox, state)| MailboxEntry { id, mailbox, state }))
}

/// The names of all mailboxes of an account, in order.
pub fn names(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<(MailboxName, MailboxId)>, StoreError> {
    let names = NAMES.records(view, keys::mailbox_names_range(tenant, account));
    names
        .map(|row| row.map(|((_, name), named)| (name, named.mailbox)))
        .collect()
}

/// Looks up the id of an account's mailbox by its name.
pub fn by_name(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    name: &MailboxName,
) -> Result<Option<MailboxId>, ReadError> {
    let named: Option<Named> = record(view, &keys::name(tenant, account, name))?;
    Ok(named.map(|named| named.mailbox))
}

/// The counters of a mailbox.
pub fn state(view: &View, key: MailboxKey) -> Result<Option<MailboxState>, ReadError> {
    record(view, &key.state())
}

/// Reads a mailbox's list of keywords, to which the numbers in its messages' flags refer.
pub fn keywords(view: &View, key: MailboxKey) -> Result<Keywords, ReadError> {
    Ok(record(view, &key.keywords())?.unwrap_or_default())
}

/// The range of all possible UIDs, to read a whole mailbox.
pub const ALL_UIDS: RangeInclusive<Uid> = Uid::new(0)..=Uid::new(u32::MAX);

/// Reads the first `limit` messages of a mailbox in a range of UIDs. The page's `next` is the range that is left to read.
pub fn messages(
    view: &View,
    key: MailboxKey,
    uids: RangeInclusive<Uid>,
    limit: usize,
) -> Result<Page<(Uid, MailboxMessage), RangeInclusive<Uid>>, StoreError> {
    let page = MESSAGES.page(view, key.uid_range_in(&MESSAGES, &uids), limit)?;
    let rows = page.rows.into_iter().map(|((_, uid), row)| (uid, row));
    let read = page.next.and_then(|key| MESSAGES.parse(&key));
    let next = read.and_then(|(_, (_, uid))| uid.next());
    Ok(Page {
        rows: rows.collect(),
        next: next.map(|next| next..=*uids.end()),
    })
}

/// Calls `each` for all messages with these UIDs, in order. This is faster than [`messages`], because no list is built.
pub fn each_message(
    view: &View,
    key: MailboxKey,
    uids: RangeInclusive<Uid>,
    mut each: impl FnMut(Uid, MailboxMessage),
) -> Result<(), StoreError> {
    let mut messages = MESSAGES.records(view, key.uid_range_in(&MESSAGES, &uids));
    messages.try_for_each(|row| row.map(|((_, uid), message)| each(uid, message)))
}

/// Reads the stored IMAP summaries of the messages with these UIDs, which must be ascending.
pub fn summaries(view: &View, key: MailboxKey, uids: &[u32]) -> Result<Vec<Option<Bytes>>, ReadError> {
    // One range scan is faster than single reads. It reads at most as many rows as are wanted, so with gaps in `uids` the
    // remaining summaries are read singly.
    let mut scanned = Vec::with_capacity(uids.len());
    if let [first, _, .., last] = *uids {
        let range = key.uid_range_in(&SUMMARIES, &(Uid::new(first)..=Uid::new(last)));
        for row in view.rows(range).take(uids.len()) {
            let (key, value) = row?;
            if let Some((_, (_, uid))) = SUMMARIES.parse(&key) {
                scanned.push((uid, value));
            }
        }
    }

    let mut scanned = scanned.into_iter().peekable();
    let mut summaries = Vec::with_capacity(uids.len());
    for uid in uids.iter().copied().map(Uid::new) {
        while scanned.next_if(|(other, _)| *other < uid).is_some() {}
        let found = scanned.next_if(|(other, _)| *other == uid);
        let summary = match found.and_then(|(_, value)| decode_summary(value)) {
            Some(summary) => summary,
            // The range scan did not return this message's summary, or the record is damaged. So read the record by its key,
            // which also logs any damage.
            None => record::<MessageSummary>(view, &key.summary(uid))?.and_then(|record| record.summary),
        };
        summaries.push(summary);
    }
    Ok(summaries)
}

/// Reads the record of the message with this UID.
pub fn message(view: &View, key: MailboxKey, uid: Uid) -> Result<Option<MailboxMessage>, ReadError> {
    record(view, &key.message(uid))
}

/// Reads the added header fields and the blob reference of a message, which together are the message as clients read it.
pub fn content(view: &View, key: MailboxKey, uid: Uid) -> Result<Option<Content>, ReadError> {
    let Some(message) = message(view, key, uid)? else {
        return Ok(None);
    };
    let summary: Option<MessageSummary> = record(view, &key.summary(uid))?;
    Ok(Some(Content {
        prefix: summary.map(|summary| summary.prefix).unwrap_or_default(),
        blob: blob(view, key.tenant, message.blob())?,
    }))
}

/// [Prefetches](crate::prefetch) the [content] of messages that a client is about to read.
pub fn prefetch(view: &View, messages: impl IntoIterator<Item = (MailboxKey, Uid)>) {
    let messages = Vec::from_iter(messages);
    if let Some(bucket) = &view.bucket {
        let blob_of =
            |&(key, uid): &(MailboxKey, Uid)| Some((key.tenant, message(view, key, uid).ok()??.blob()));
        let rows = messages.iter().map(|(key, uid)| key.message(*uid));
        view.preload(rows.clone());

        let objects = messages
            .iter()
            .map_while(blob_of)
            .map(|(tenant, id)| crate::key::bucket::object(tenant, id, 0));
        view.preload(objects.chain(rows));

        // Stop at the first message that is not in the S3 bucket. Only old mail moves there, so the newer messages that follow
        // are mostly on the local disk too.
        let object = |(tenant, id)| super::bucket::object(view, tenant, id, 0).ok()?;
        bucket.prefetch(&mut messages.iter().map_while(blob_of).map_while(object));
    }

    let keys = messages.into_iter().flat_map(|(key, uid)| {
        let row = message(view, key, uid).ok().flatten();
        row.into_iter()
            .flat_map(move |row| list_prefetch_keys(key, uid, row))
    });
    view.prefetch(keys);
}

/// Returns the keys to prefetch for a message: those of its first data chunks and of its IMAP summary.
fn list_prefetch_keys(key: MailboxKey, uid: Uid, row: MailboxMessage) -> impl Iterator<Item = Key> {
    let chunk_count = row
        .size
        .div_ceil(MIN_CHUNK_OCTETS as u64)
        .min(MAX_PREFETCHED_CHUNKS) as u32;
    let chunks = (0..chunk_count).map(move |number| crate::key::blob::chunk(key.tenant, row.blob(), number));
    chunks.chain([key.summary(uid)])
}

/// Lists the messages whose flags were changed after a MODSEQ. Messages that were only appended since then are not listed.
pub fn changed_since(view: &View, key: MailboxKey, modseq: ModSeq) -> Result<BTreeSet<Uid>, StoreError> {
    let Some(next) = modseq.next() else {
        return Ok(BTreeSet::new());
    };
    let changed = key
        .range_in(&CHANGED)
        .starting(key.changed(next, Uid::default()).bytes);
    let changed = CHANGED.records(view, changed);
    changed.map(|row| row.map(|((.., uid), _)| uid)).collect()
}

/// Lists the ranges of UIDs that were expunged after a MODSEQ: VANISHED of RFC 7162 §3.2. Returns `None` if the records from
/// that time were deleted; then all missing UIDs must be reported as vanished.
pub fn vanished_since(
    view: &View,
    key: MailboxKey,
    modseq: ModSeq,
) -> Result<Option<Vec<(Uid, Uid)>>, ReadError> {
    let state = state(view, key)?.filter(|state| modseq >= state.vanished_floor);
    let Some(next) = state.and_then(|_| modseq.next()) else {
        return Ok(None);
    };
    let mut runs = Vec::new();
    let range = key.range_in(&VANISHED).starting(key.vanished(next).bytes);
    for row in VANISHED.records(view, range) {
        runs.extend(row?.1.runs);
    }
    runs.sort_unstable();
    Ok(Some(runs))
}

/// At most `limit` records of expunged messages, the oldest first.
pub fn vanished(view: &View, key: MailboxKey, limit: usize) -> Result<Vec<(ModSeq, Vanished)>, StoreError> {
    let page = VANISHED.page(view, key.range_in(&VANISHED), limit)?;
    let records = page.rows.into_iter().map(|((_, modseq), row)| (modseq, row));
    Ok(records.collect())
}

/// The records of messages that were expunged after a MODSEQ, the oldest first.
pub fn vanished_after(
    view: &View,
    key: MailboxKey,
    modseq: ModSeq,
) -> impl Iterator<Item = Result<(ModSeq, Vanished), StoreError>> {
    let first = key.vanished(modseq.next().unwrap_or(modseq));
    let records = VANISHED.records(view, key.range_in(&VANISHED).starting(first.bytes));
    records.map(|row| row.map(|((_, modseq), vanished)| (modseq, vanished)))
}

/// Reads the mailbox names that an account is subscribed to.
pub fn subscriptions(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<BTreeSet<MailboxName>, ReadError> {
    let Subscriptions(names) = record(view, &keys::subscriptions_key(tenant, account))?.unwrap_or_default();
    Ok(names)
}

/// Reads the ACL of a mailbox: the rights of all existing accounts except the mailbox's owner.
pub fn acl(view: &View, key: MailboxKey) -> Result<Vec<(AccountId, Rights)>, ReadError> {
    let mut current = Vec::new();
    for (grantee, rights) in record::<Acl>(view, &key.acl_key())?.unwrap_or_default().0 {
        if grantee == ANYONE || view.has(&keys::account_state(key.tenant, grantee))? {
            current.push((grantee, rights));
        }
    }
    Ok(current)
}

/// Computes the rights of an account to a mailbox. If `key` names the account as the owner, it has all rights, and nothing is
/// read. Otherwise it has the union of its own rights, its groups' rights, and the rights of anyone. A damaged ACL grants
/// nothing.
pub fn rights(view: &View, key: MailboxKey, account: AccountId) -> Result<Rights, StoreError> {
    if account == key.account {
        return Ok(Rights::ALL);
    }
    if !view.has(&keys::account_state(key.tenant, account))? {
        return Ok(Rights::NONE);
    }
    compute_rights(view, key, account, &groups_of(view, key.tenant, account)?)
}

fn compute_rights(
    view: &View,
    key: MailboxKey,
    account: AccountId,
    groups: &BTreeMap<AccountId, Group>,
) -> Result<Rights, StoreError> {
    // Nobody may read the mail of a soft-deleted account, although its mailboxes still exist.
    if view.has(&deleted_account(key.tenant, key.account))? {
        return Ok(Rights::NONE);
    }

    let is_member = groups.get(&key.account).is_some_and(|group| group.has_mailbox);
    let mut rights = if is_member { MEMBER_RIGHTS } else { Rights::NONE };
    let Acl(acl) = undamaged(view, &key.acl_key())?.unwrap_or_default();
    for (grantee, granted) in acl {
        if grantee == account || grantee == ANYONE || groups.contains_key(&grantee) {
            rights = rights.with(granted);
        }
    }
    Ok(rights)
}

/// Lists the mailboxes of other accounts to which an account has rights, sorted by owner.
pub fn shared_with(
    view: &View,
    tenant: TenantId,
    account: AccountId,
) -> Result<Vec<(MailboxEntry, Rights)>, StoreError> {
    let groups = groups_of(view, tenant, account)?;
    let mut candidates = BTreeSet::new();
    for grantee in groups.keys().copied().chain([account, ANYONE]) {
        let SharedMailboxes(index) =
            undamaged(view, &keys::shared_mailboxes_key(tenant, grantee))?.unwrap_or_default();
        candidates.extend(index);
    }
    for (&group, _) in groups.iter().filter(|(_, group)| group.has_mailbox) {
        candidates.extend(names(view, tenant, group)?.into_iter().map(|(_, id)| (group, id)));
    }
    if candidates.is_empty() || !view.has(&keys::account_state(tenant, account))? {
        return Ok(Vec::new());
    }

    let mut shared = Vec::new();
    for (owner, mailbox) in candidates.into_iter().filter(|(owner, _)| *owner != account) {
        let key = MailboxKey::new(tenant, owner, mailbox);
        let rights = compute_rights(view, key, account, &groups)?;
        if rights != Rights::NONE
            && let Some(entry) = entry(view, key)?
        {
            shared.push((entry, rights));
        }
    }
    Ok(shared)
}

/// Reads the IMAP METADATA entries of an account or of one of its mailboxes: the shared entries, and the private entries of
/// `user`.
pub fn metadata(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    mailbox: Option<MailboxId>,
    user: AccountId,
) -> Result<BTreeMap<String, Bytes>, ReadError> {
    let Metadata(mut by_user) =
        record(view, &keys::metadata_key(tenant, account, mailbox))?.unwrap_or_default();
    let visible = [None, Some(user)].map(|user| by_user.remove(&user).unwrap_or_default());
    Ok(visible.into_iter().flatten().collect())
}

/// Sums the stored size in bytes of all metadata of an account and its mailboxes, including the private entries of all users.
pub fn metadata_bytes(view: &View, tenant: TenantId, account: AccountId) -> Result<usize, StoreError> {
    let mailboxes = names(view, tenant, account)?.into_iter().map(|(_, id)| Some(id));
    let mut bytes = 0;
    for mailbox in mailboxes.chain([None]) {
        let stored = view.get(&keys::metadata_key(tenant, account, mailbox))?;
        bytes += stored.map_or(0, |record| record.len());
    }
    Ok(bytes)
}

/// Reads the UID up to which a mailbox's messages were reported as `\Recent`; 0 if none were.
pub fn recent_mark(view: &View, key: MailboxKey) -> Result<Uid, StoreError> {
    let RecentMark(mark) = undamaged(view, &key.recent_uid_key())?.unwrap_or_default();
    Ok(mark)
}
