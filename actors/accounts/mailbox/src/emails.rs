//! The mail of an account as RFC 8621 has it. An email is all copies of a message in the mailboxes that the user
//! may read, without those that have `\Deleted`. Its keywords are those of all copies together.
//!
//! `index` keeps the copies in memory, `mailboxes` has rights and the state, `history` says what has changed since a state, and
//! `change` makes the commands that change an email.

mod change;
mod history;
mod ids;
mod index;
mod lists;
mod mailboxes;
mod order;

use std::sync::Arc;

use directory::credentials::access::Access;
use imap::{OpenMessage, backend::MailboxRef, view::MessageRow};
use indexer::SearchIndex;
use message::{AccountId, MailboxId, MessageId, TenantId, ThreadId, Timestamp, mailbox::Flags};
use operation_schema::Problem;
use parking_lot::Mutex;
use store::{key::mailbox::MailboxKey, store::Store, view::View};

pub use self::{
    history::{EmailHistory, ObjectChanges},
    ids::{ObjectId, digest, keyword_names, parse_keywords},
    index::{EmailCounts, EmailIndex, EmailList},
    mailboxes::{ChangeRefusal, EmailState, UserMailbox, UserMailboxes},
    order::IndexRow,
};
use crate::views::ViewCache;

/// An index with at least this many messages is saved in a file, and is saved again after this many changes.
const MIN_SAVED_ROWS: usize = 20_000;
const MAX_UNSAVED_ROWS: usize = 5_000;

/// An account that lists at least this many messages gets a search index before its first search, because a webmail has no local copy
/// to search.
const MIN_ROWS_FOR_SEARCH_INDEX: usize = 1_000;

/// The cached email index of an account. The lock is held during an update, so that concurrent requests cause only one update.
#[derive(Default)]
struct CachedIndex(Mutex<Option<Arc<EmailIndex>>>);

/// The mailboxes and emails of an account at one moment.
pub struct Emails {
    /// The account's mailboxes that the user has rights to.
    pub mailboxes: UserMailboxes,
    /// The index of the messages in the mailboxes that the user may read.
    pub index: Arc<EmailIndex>,
    /// The snapshot of the store from which the mailboxes and the index were read.
    pub snapshot: View,
}

impl Emails {
    /// The current emails of `owner` that `user` may read. Blocks.
    pub fn current(
        cache: &ViewCache,
        store: &Store,
        tenant: TenantId,
        owner: AccountId,
        user: AccountId,
    ) -> Result<Self, Problem> {
        Self::current_with_files(cache, None, store, tenant, owner, user)
    }

    /// Like [`Self::current`], but the email index of a large account is also saved to disk, beside the account's full-text index.
    pub fn current_with_files(
        cache: &ViewCache,
        files: Option<&SearchIndex>,
        store: &Store,
        tenant: TenantId,
        owner: AccountId,
        user: AccountId,
    ) -> Result<Self, Problem> {
        Self::current_with_access(cache, files, store, tenant, owner, user, &Access::FULL)
    }

    /// Like [`Self::current_with_files`], for a credential of `user` that may be restricted.
    pub fn current_with_access(
        cache: &ViewCache,
        files: Option<&SearchIndex>,
        store: &Store,
        tenant: TenantId,
        owner: AccountId,
        user: AccountId,
        access: &Access,
    ) -> Result<Self, Problem> {
        let is_whole = mailboxes::reads_whole_account(owner, user, access);
        let files = files.filter(|_| is_whole);
        let name = if is_whole {
            owner.id()
        } else {
            UserMailboxes::read_with_access(&store.snapshot(), tenant, owner, user, access)?.index_name
        };
        let entry = cache.entry::<CachedIndex>(name);
        let mut cached = entry.0.lock();

        let snapshot = store.snapshot();
        let mailboxes = UserMailboxes::read_with_access(&snapshot, tenant, owner, user, access)?;
        let rows_before = cached.as_ref().map_or(0, |index| index.rows.len());
        // The old index is taken out of the cache, so that an error or a panic cannot leave a half-updated index there.
        let old = cached
            .take()
            .or_else(|| EmailIndex::from_file(&files?.saved_emails(tenant, owner)?, &snapshot, &mailboxes));
        let mut index = EmailIndex::current(old, &snapshot, &mailboxes)?;

        if let Some(files) = files
            && rows_before < MIN_ROWS_FOR_SEARCH_INDEX
            && index.rows.len() >= MIN_ROWS_FOR_SEARCH_INDEX
        {
            files.expect_search(tenant, owner);
        }
        if let Some(files) = files
            && index.rows.len() >= MIN_SAVED_ROWS
            && index.unsaved >= MAX_UNSAVED_ROWS
        {
            Arc::make_mut(&mut index).unsaved = 0;
            let saved = Arc::clone(&index);
            let state = mailboxes.state();
            files.save_emails(tenant, owner, move || saved.encode(state));
        }

        cache.resize(name, index.octets());
        *cached = Some(Arc::clone(&index));

        Ok(Self {
            mailboxes,
            index,
            snapshot,
        })
    }

    /// The email with this id.
    #[must_use]
    pub fn email(&self, id: MessageId) -> Option<IndexedEmail> {
        let first = self.index.find(id)?;
        let copy = |copy: &IndexRow| EmailCopy {
            mailbox: self.index.mailbox(copy),
            row: copy.row.clone(),
            flags: self.index.flags(copy),
        };
        let copies: Vec<EmailCopy> = self.index.copies(first).map(copy).collect();
        let flags = copies
            .iter()
            .fold(Flags::default(), |all, it| all.with(&it.flags));
        Some(IndexedEmail {
            id,
            thread: first.thread,
            size: first.row.size,
            received: first.row.internal_date,
            flags,
            first: copy(first),
            copies,
        })
    }

    /// The id of an email in JMAP: see [`IndexRow::jmap_id`].
    #[must_use]
    pub fn jmap_id(&self, id: MessageId) -> String {
        match self.index.find(id) {
            Some(row) => row.jmap_id(),
            None => id.object_id(),
        }
    }

    /// The email that has or had this id in JMAP, with the thread that belongs to that id.
    #[must_use]
    pub fn by_jmap_id(&self, text: &str) -> Option<IndexedEmail> {
        let (id, thread) = ids::split_email_id(text)?;
        let email = self.email(id)?;
        let thread = thread.unwrap_or(self.index.find(id)?.stored_thread);
        (self.index.merged.root(thread) == email.thread).then_some(IndexedEmail { thread, ..email })
    }

    /// The emails of a thread, the oldest first.
    #[must_use]
    pub fn thread(&self, thread: ThreadId) -> Vec<MessageId> {
        let emails = self.index.thread(thread).map(|it| (it.row.internal_date, it.id));
        let mut emails: Vec<_> = emails.collect();
        emails.sort_unstable();
        emails.into_iter().map(|(_, id)| id).collect()
    }

    /// The ids of all emails, the newest first.
    pub fn ids(&self) -> impl Iterator<Item = MessageId> {
        self.index.list(None, false).rows().map(|row| row.id)
    }
}

/// An email in the sense of JMAP: all copies of one message in the mailboxes that the user may read.
#[derive(Clone, Debug)]
pub struct IndexedEmail {
    /// The id that all copies of the email share.
    pub id: MessageId,
    /// The thread that the email belongs to.
    pub thread: ThreadId,
    /// The size of the message in bytes.
    pub size: u32,
    /// When the email was received.
    pub received: Timestamp,
    /// The flags and keywords of all copies together.
    pub flags: Flags,
    /// The copy whose content is read. Copies from two deliveries to one account differ in the header fields that each delivery has
    /// added.
    pub first: EmailCopy,
    /// All copies. A mailbox may have several.
    pub copies: Vec<EmailCopy>,
}

/// A message in a mailbox.
#[derive(Clone, Debug)]
pub struct EmailCopy {
    /// The mailbox that holds this copy.
    pub mailbox: MailboxKey,
    /// The copy's row in the mailbox's list of messages, with its UID, size and date.
    pub row: MessageRow,
    /// The flags of this copy alone.
    pub flags: Flags,
}

impl IndexedEmail {
    /// The mailboxes that hold a copy of the email.
    #[must_use]
    pub fn mailboxes(&self) -> Vec<MailboxId> {
        let mut mailboxes: Vec<_> = self.copies.iter().map(|copy| copy.mailbox.mailbox).collect();
        mailboxes.sort_unstable();
        mailboxes.dedup();
        mailboxes
    }

    /// The email's content, to be read from [`TenantMessages`](crate::content::TenantMessages).
    #[must_use]
    pub fn open(&self) -> OpenMessage {
        OpenMessage::new(mailbox_ref(self.first.mailbox), &self.first.row, None)
    }
}

/// A mailbox as the code of IMAP names it.
#[must_use]
pub const fn mailbox_ref(key: MailboxKey) -> MailboxRef {
    MailboxRef {
        owner: key.account,
        id: key.mailbox,
    }
}
