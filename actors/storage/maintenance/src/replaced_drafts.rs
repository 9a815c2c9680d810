//! A draft that a newer version has replaced is not deleted mail. It is not offered for `mail undelete`, and the sweeper forgets it.
//!
//! A mail client saves a draft by adding a message and deleting the previous one, and nothing says that the two belong together.
//! So a deleted draft counts as replaced if a later draft or sent message
//!
//! - has its Message-ID, or
//! - was saved at the moment of the deletion, and continues its sender, recipients, subject and text. Some clients give each
//!   version a new Message-ID.
//!
//! The last version of a draft has no such successor, so it can come back like other mail. When in doubt, a draft is kept: if it
//! cannot be read now, if its successor lacks one of its files, if many drafts were deleted after it, and under a legal hold.
//!
//! Anybody can write a Message-ID, and a restricted credential can set `\Draft` and move mail. Neither may make the server forget
//! a message. So delivered mail is never a version of a draft, what a restricted credential has added replaces nothing, and what
//! it has deleted is never replaced.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use ::mailbox::restricted;
use message::{
    Structure,
    field::named_fields,
    id::{AccountId, BlobId, MessageId, TenantId},
    mailbox::{SpecialUse, Uid},
    structure::{ImapAddress, MimePart, PartKind},
    time::Timestamp,
};
use search::{
    decode::{file_name, header_value},
    draft_outline, first_words,
};
use store::{
    engine::StoreError,
    key::{expunged::EXPUNGED, mailbox::MailboxKey},
    read::{
        self, ReadError,
        mailbox::{self, MailboxEntry},
        outbound::saved_after,
        retention::holds,
    },
    record::{expunged::ExpungedMessage, mailbox::SystemFlags},
    store::Store,
    view::View,
};

/// The longest time between saving a version and deleting the previous one, in either order.
pub(crate) const SAME_SAVE: Duration = Duration::from_secs(30);

/// A version replaces no draft that is deleted this much later. The limit lies well within the time for which the server remembers
/// what restricted credentials have added.
const MAX_SUCCESSOR_AGE: Duration = Duration::from_hours(30 * 24);

/// Only this many of the most recently deleted drafts are examined, because the beginning of each is read from the store.
const MAX_EXAMINED_DRAFTS: usize = 200;

/// Successors of a draft are searched for among this many of the newest UIDs of a folder.
const NEWEST_UIDS: u32 = 200;

/// The number of characters that are read at the beginning of a text.
const READ_CHARACTERS: usize = 8000;
/// How many of a deleted draft's first words must also be in the version that replaces it.
const COMPARED_WORDS: usize = 400;
/// The number of bytes at the beginning of an attached file that are compared to identify it.
const COMPARED_FILE_BYTES: usize = 4096;
/// The percentage by which a long draft may shrink without being suspected of having lost a file beyond its first chunk.
const MAX_SHRINKING_PERCENT: u64 = 2;

/// A message that may be a version of a draft.
struct Version {
    id: MessageId,
    message_id: Option<String>,
    from: BTreeSet<String>,
    recipients: BTreeSet<String>,
    subject: String,
    /// The beginning of the text, without quoted lines.
    text: String,
    /// Whether the files are in an earlier version or in uploads, instead of in this message.
    is_outline: bool,
    /// The beginnings of the files in the first chunk, in their transfer encoding.
    files: BTreeSet<Vec<u8>>,
    bytes: u64,
    /// Whether the message goes on after its first chunk, where it may have further files.
    is_long: bool,
    /// Whether a restricted credential has added the message.
    is_from_restricted: bool,
}

impl Version {
    /// Reads a message as a version of a draft. `None` if the beginning of the message cannot be read now, or if another server has
    /// received it. Blocks.
    fn read(
        store: &Store,
        view: &View,
        tenant: TenantId,
        account: AccountId,
        id: MessageId,
        blob: BlobId,
    ) -> Option<Self> {
        let is_from_restricted = restricted::is_recorded(view, tenant, account, blob).ok()?;
        let blob = read::blob(view, tenant, blob).ok()?;
        let beginning = store.blob_reader(tenant, &blob).chunk(0).ok()?;
        if named_fields(&beginning).any(|(name, _)| name.eq_ignore_ascii_case(b"received")) {
            return None;
        }

        let structure = Structure::of(&beginning);
        let files = structure.parts.iter().filter(|part| is_file(part));
        let files = files.map(|part| beginning_of_file(part, &beginning)).collect();
        let is_outline = draft_outline::has_field(&beginning);

        let envelope = structure.envelope;
        let message_id = envelope.message_id.map(|it| it.to_string());
        let subject = envelope.subject.map(|it| header_value(it.as_bytes()));
        Some(Self {
            id,
            message_id: message_id.filter(|it| !it.is_empty()),
            from: addresses(&envelope.from),
            recipients: addresses(&[envelope.to, envelope.cc, envelope.bcc].concat()),
            subject: subject.unwrap_or_default().trim().to_owned(),
            text: first_words(&beginning, READ_CHARACTERS),
            is_outline,
            files,
            bytes: blob.octets,
            is_long: blob.chunks > 1,
            is_from_restricted,
        })
    }

    fn saved(&self) -> Timestamp {
        self.id.id().timestamp()
    }

    /// Whether this version is the later one, and does not need the files of the other.
    fn can_replace(&self, earlier: &Self) -> bool {
        if self.is_from_restricted {
            return false;
        }

        // An outline is a draft whose attachments are stored elsewhere. Its only file is a placeholder for them, which a later version
        // need not have.
        self.id > earlier.id && (earlier.is_outline || self.has_files_of(earlier))
    }

    fn has_files_of(&self, earlier: &Self) -> bool {
        let has_shrunk = self.bytes * 100 < earlier.bytes * (100 - MAX_SHRINKING_PERCENT);
        self.files.is_superset(&earlier.files) && !(earlier.is_long && has_shrunk)
    }

    /// Whether this version could have resulted from somebody continuing to write the earlier one.
    fn continues(&self, earlier: &Self) -> bool {
        self.from == earlier.from
            && self.recipients.is_superset(&earlier.recipients)
            && self.subject.starts_with(&earlier.subject)
            && self.keeps_words_of(earlier)
    }

    /// Whether all words of the earlier version are still there; a word may have been incomplete. A percentage of the words would
    /// not be enough, because a signature or a quote can be most of two different letters.
    fn keeps_words_of(&self, earlier: &Self) -> bool {
        let mut words = earlier.text.split_whitespace().take(COMPARED_WORDS);
        words.all(|word| self.text.contains(word))
    }
}

/// Whether a part is neither a container nor the text of the message. Encrypted text counts as a file.
fn is_file(part: &MimePart) -> bool {
    let is_text = matches!(part.media.as_str(), "text/plain" | "text/html");
    let is_attached = part
        .disposition
        .as_ref()
        .is_some_and(|it| it.kind == "attachment");
    part.kind != PartKind::Multipart && (!is_text || is_attached || file_name(part).is_some())
}

/// The first bytes of an attached file, without white space, because mail clients break the lines of base64 differently.
fn beginning_of_file(part: &MimePart, message: &[u8]) -> Vec<u8> {
    let offset = |offset: u64| usize::try_from(offset).unwrap_or(usize::MAX).min(message.len());
    let body = message.get(offset(part.body_start)..offset(part.body_end));
    let bytes = body
        .into_iter()
        .flatten()
        .filter(|byte| !byte.is_ascii_whitespace());
    bytes.take(COMPARED_FILE_BYTES).copied().collect()
}

/// The names of an account's replaced drafts among the messages that were deleted since a time. Blocks.
///
/// # Errors
/// When the store cannot be read.
pub fn replaced_drafts(
    store: &Store,
    view: &View,
    tenant: TenantId,
    account: AccountId,
    since: Timestamp,
) -> Result<BTreeSet<String>, ReadError> {
    let mut deleted = deleted_since(view, tenant, account, since)?;
    if deleted.is_empty() || holds(view, tenant)?.on(&[account]).is_some() {
        return Ok(BTreeSet::new());
    }

    // Not every client sets `\Draft`, so all mail of the Drafts folder counts as drafts.
    let folders = mailbox::mailboxes(view, tenant, account)?;
    let drafts_folder = folders
        .iter()
        .find(|it| it.mailbox.special_use == Some(SpecialUse::Drafts));
    let was_in_drafts =
        |row: &ExpungedMessage| drafts_folder.is_some_and(|it| it.mailbox.name == row.mailbox);
    deleted.retain(|(_, row)| was_in_drafts(row) || row.flags.system.has(SystemFlags::DRAFT));
    // Leave out delivered mail: only a delivery gives a message a prefix of header fields.
    deleted.retain(|(_, row)| row.prefix.is_empty());
    deleted.drain(..deleted.len().saturating_sub(MAX_EXAMINED_DRAFTS));
    let Some(oldest) = deleted.iter().map(|(_, row)| row.message).min() else {
        return Ok(BTreeSet::new());
    };

    // A successor may itself have been replaced or deleted.
    let mut messages = BTreeSet::from_iter(deleted.iter().map(|(_, row)| (row.message, row.blob)));
    for folder in &folders {
        let key = MailboxKey::new(tenant, account, folder.id);
        messages.extend(possible_successors(view, key, folder, oldest)?);
    }
    let read = |(id, blob)| Version::read(store, view, tenant, account, id, blob);
    let versions = Vec::from_iter(messages.into_iter().filter_map(read));

    let mut by_message_id: HashMap<&String, Vec<&Version>> = HashMap::new();
    for version in &versions {
        if let Some(message_id) = &version.message_id {
            by_message_id.entry(message_id).or_default().push(version);
        }
    }
    let deleted_at: HashMap<MessageId, Timestamp> =
        deleted.iter().map(|(_, row)| (row.message, row.at)).collect();

    let mut replaced = BTreeSet::new();
    for (name, row) in deleted {
        let index = versions.partition_point(|it| it.id < row.message);
        let Some(draft) = versions.get(index).filter(|it| it.id == row.message) else {
            continue;
        };

        if restricted::is_deletion_recorded(view, tenant, account, row.blob)? {
            continue;
        }

        // The version that outlasts the others is the last one, even if a clock that was set back has given it the lowest id.
        let is_successor = |other: &Version| {
            other.can_replace(draft)
                && other.saved() + MAX_SUCCESSOR_AGE >= row.at
                && deleted_at.get(&other.id).is_none_or(|at| *at >= row.at)
        };

        let namesakes = draft.message_id.as_ref().and_then(|it| by_message_id.get(it));
        let has_newer_version = namesakes.is_some_and(|all| all.iter().rev().copied().any(is_successor));
        let was_continued = was_in_drafts(&row)
            && saved_around(&versions, row.at).any(|it| is_successor(it) && it.continues(draft));
        if has_newer_version || was_continued {
            replaced.insert(name);
        }
    }
    Ok(replaced)
}

/// The deleted messages of an account from a time on, with their names. Blocks.
fn deleted_since(
    view: &View,
    tenant: TenantId,
    account: AccountId,
    since: Timestamp,
) -> Result<Vec<(String, ExpungedMessage)>, StoreError> {
    // The name of a deleted message begins with its account and the time of its deletion: see `key::expunged::name`.
    let of_account = format!("{account}/");
    let first = format!("{of_account}{:012x}", since.as_millis());

    let mut deleted = Vec::new();
    for row in saved_after(view, &EXPUNGED, tenant, Some(&first)) {
        let (name, message) = row?;
        if !name.starts_with(&of_account) {
            break;
        }
        deleted.push((name, message));
    }
    Ok(deleted)
}

/// The newest drafts and sent messages of a folder that were saved after a message, without delivered mail. Blocks.
fn possible_successors(
    view: &View,
    key: MailboxKey,
    folder: &MailboxEntry,
    after: MessageId,
) -> Result<Vec<(MessageId, BlobId)>, ReadError> {
    let needs_flag = match folder.mailbox.special_use {
        Some(SpecialUse::Drafts | SpecialUse::Sent | SpecialUse::Scheduled) => false,
        Some(SpecialUse::Trash) => true,
        _ => return Ok(Vec::new()),
    };

    let next = folder.state.uid_next;
    let newest = Uid::new(next.get().saturating_sub(NEWEST_UIDS))..=next;
    let mut later = Vec::new();
    mailbox::each_message(view, key, newest, |uid, row| {
        if row.message > after && (!needs_flag || row.flags.system.has(SystemFlags::DRAFT)) {
            later.push((uid, row.message, row.blob()));
        }
    })?;

    let mut found = Vec::new();
    for (uid, message, blob) in later {
        if mailbox::content(view, key, uid)?.is_some_and(|content| content.prefix.is_empty()) {
            found.push((message, blob));
        }
    }
    Ok(found)
}

/// The versions that were saved at the moment of a deletion. `versions` is in the order of saving.
fn saved_around(versions: &[Version], deleted: Timestamp) -> impl Iterator<Item = &Version> {
    let first = versions.partition_point(|it| it.saved() + SAME_SAVE < deleted);
    let later = versions.iter().skip(first);
    later.take_while(move |it| it.saved() <= deleted + SAME_SAVE)
}

fn addresses(list: &[ImapAddress]) -> BTreeSet<String> {
    let texts = list.iter().filter_map(ImapAddress::text);
    texts.map(|address| address.to_lowercase()).collect()
}
