//! The interface through which an IMAP session reaches accounts, mailboxes and messages.

use std::{fmt::Debug, pin::Pin, sync::Arc};

use auth::{LoginRequest, LoginStep};
use bytes::Bytes;
use message::{
    AccountId, Id, MailboxId, MessageId, ThreadId, Timestamp,
    mailbox::{FlagChange, Flags, MailboxName, Naming, Rights, SpecialUse},
};
use search::{BlockMatches, TextKey};

use crate::{
    failure::Result,
    numbers::NumberSet,
    view::{MailboxCounters, MailboxView},
};

/// The boxed future that an asynchronous method of [`Backend`] returns.
pub type Pending<'b, T> = Pin<Box<dyn Future<Output = T> + Send + 'b>>;

/// The accounts and mailboxes of the user's tenant. Reads may block the thread, and a change is durable when its future
/// completes. The caller checks access rights.
///
/// If the session crashes while it handles an input, it is given that input again. During the repetition, [`append`](Self::append) and
/// [`copy`](Self::copy) return their original result if they were committed before the crash, and fail otherwise.
pub trait Backend: MessageSource + Send + Sync {
    /// Processes one step of a login: a password, or a message of a SASL exchange.
    fn log_in(&mut self, request: LoginRequest) -> Pending<'_, LoginStep>;
    /// Waits until local reads include every change that other nodes of the cluster have acknowledged so far.
    fn catch_up(&self) -> Pending<'_, Result<()>>;
    /// The account in the user's tenant that has this address.
    fn account(&self, address: &str) -> Option<AccountId>;
    /// The address of an account.
    fn address(&self, account: AccountId) -> Option<String>;
    /// The user's quota as two pairs of usage and limit: first in bytes, then in messages.
    fn quota(&self) -> Result<[(u64, Option<u64>); 2]>;

    /// The user's own mailboxes, and the mailboxes of other accounts that are shared with the user.
    fn mailboxes(&self) -> Result<Vec<MailboxInfo>>;
    /// The mailbox with this name.
    fn find(&self, owner: AccountId, name: &MailboxName) -> Result<MailboxInfo>;
    /// The names to which the user is subscribed.
    fn subscriptions(&self) -> Result<Vec<MailboxName>>;
    /// Who has access to a mailbox besides its owner.
    fn acl(&self, mailbox: MailboxRef) -> Result<Vec<(AccountId, Rights)>>;
    /// The rights of a user in a mailbox that another account owns, including rights granted through groups.
    fn rights(&self, mailbox: MailboxRef, user: AccountId) -> Result<Rights> {
        let entry = self
            .acl(mailbox)?
            .into_iter()
            .find(|(grantee, _)| *grantee == user);
        Ok(entry.map_or(Rights::NONE, |(_, rights)| rights))
    }
    /// Whether the user has logged in with a credential that opens only a part of the account.
    fn is_restricted(&self) -> bool {
        false
    }
    /// Reduces the rights that the user has in a mailbox to the rights that the login's credential allows.
    fn limit_rights(&self, _mailbox: MailboxRef, granted: Rights) -> Rights {
        granted
    }
    /// The grantee that an identifier in an ACL command names: an account, a group, or `anyone`.
    fn grantee(&self, identifier: &str) -> Option<AccountId> {
        self.account(identifier)
    }
    /// The identifier under which a grantee is shown in an ACL.
    fn identifier(&self, grantee: AccountId) -> Option<String> {
        self.address(grantee)
    }
    /// The hierarchy separator and the namespace prefixes that clients use in mailbox names.
    fn naming(&self) -> Arc<Naming> {
        Arc::default()
    }
    /// The account whose mailboxes are the public folders, if there are any.
    fn public_owner(&self) -> Option<AccountId> {
        None
    }

    /// Fails with a temporary error while the tenant's accounts are still being loaded. Until then, only the user and the owners
    /// of shared mailboxes are known.
    fn require_all_accounts(&self) -> Result<()> {
        Ok(())
    }
    /// The METADATA entries of a mailbox, or of the server for `None`: the shared entries, and the user's private entries.
    /// RFC 5464
    fn metadata(&self, mailbox: Option<MailboxRef>) -> Result<Vec<(String, Bytes)>>;
    /// Changes the list of mailboxes or their properties.
    fn change(&mut self, change: ListChange) -> Pending<'_, Result<()>>;

    /// The counters of a mailbox.
    fn counters(&self, mailbox: MailboxRef) -> Result<MailboxCounters>;
    /// The in-memory list of a mailbox's messages, including all committed changes.
    fn view(&self, mailbox: MailboxRef) -> Result<Arc<MailboxView>>;
    /// The UIDs that were expunged after `modseq`, or `None` if the record of expunges no longer reaches back that far.
    fn vanished_since(&self, mailbox: MailboxRef, modseq: u64) -> Result<Option<NumberSet>>;
    /// Returns the highest UID that any session has reported as `\Recent` so far, and then raises that stored UID to `claimed`.
    fn recent(&self, mailbox: MailboxRef, claimed: u32) -> Result<u32>;
    /// Says that the session has selected a mailbox, so that a search may follow.
    #[doc(hidden)]
    fn note_selection(&self, _mailbox: MailboxRef) {}
    /// Replaces the set of mailboxes and accounts whose changes wake the session.
    fn watch(&mut self, ids: Vec<Id>);
    /// Makes the session wake up when one of these accounts or the selected mailbox changes. Like [`Self::watch`], this replaces
    /// what was watched before.
    fn watch_selected(&mut self, mut accounts: Vec<Id>, selected: Option<MailboxRef>) {
        accounts.extend(selected.map(|mailbox| mailbox.id.id()));
        self.watch(accounts);
    }

    /// The current wall-clock time.
    fn now(&self) -> Timestamp;

    /// Begins the upload of a message, which the next call of [`append`](Self::append) adds to a mailbox.
    fn begin_upload(&mut self, size: u64, flags: Flags, date: Option<Timestamp>) -> Result<()>;
    /// Adds bytes to the message that [`Self::begin_upload`] has begun.
    fn upload<'b>(&'b mut self, octets: &'b [u8]) -> Pending<'b, Result<()>>;
    /// Discards all messages that were uploaded but not appended.
    fn discard_uploads(&mut self);
    /// Atomically adds the `count` uploaded messages to a mailbox, and removes the `replaced` message. Returns the mailbox's
    /// UIDVALIDITY and the first new UID.
    fn append(
        &mut self,
        to: MailboxRef,
        count: u32,
        replaced: Option<(MailboxRef, u32)>,
    ) -> Pending<'_, Result<(u32, u32)>>;
    /// Copies or moves messages. A copy that fails is undone.
    fn copy<'b>(&'b mut self, request: CopyRequest, uids: &'b NumberSet) -> Pending<'b, Result<CopiedUids>>;
    /// Changes the flags of messages. Returns the UIDs that were skipped because they had changed after the MODSEQ
    /// `unchanged_since`.
    fn change_flags<'b>(
        &'b mut self,
        mailbox: MailboxRef,
        uids: &'b NumberSet,
        change: FlagChange,
        unchanged_since: Option<u64>,
    ) -> Pending<'b, Result<NumberSet>>;
    /// Removes every message in `uids` that has the flag `\Deleted`.
    fn expunge<'b>(&'b mut self, mailbox: MailboxRef, uids: &'b NumberSet) -> Pending<'b, Result<()>>;
}

/// Read access to the messages of a tenant, for fetching and searching. Reads may block the thread.
pub trait MessageSource {
    /// The ids and the save date of a message.
    fn details(&self, mailbox: MailboxRef, uid: u32) -> Result<MessageDetails>;
    /// The stored [summary](crate::summary) (ENVELOPE, BODYSTRUCTURE and main header fields), if any, for each of these ascending UIDs.
    fn summaries(&self, mailbox: MailboxRef, uids: &[u32]) -> Result<Vec<Option<Bytes>>>;
    /// Opens a message.
    fn content(&self, mailbox: MailboxRef, uid: u32) -> Result<Arc<dyn MessageContent>>;
    /// Opens several messages in one batch, if that is faster than opening them one by one. The result may cover only the first few of
    /// `uids`, or none.
    fn open_ahead(&self, _mailbox: MailboxRef, _uids: &[u32]) -> Vec<Arc<dyn MessageContent>> {
        Vec::new()
    }
    /// Tells the backend that these messages will be opened next, so that it can begin to read them.
    fn prefetch(&self, _mailbox: MailboxRef, _uids: &[u32]) {}
    /// Looks up search keys in the full-text index of the mailbox's owner, for one block (a range of consecutively indexed messages).
    fn search_index(&self, mailbox: MailboxRef, block: u32, keys: &[TextKey]) -> Result<BlockMatches>;
    /// Asks for the full-text index of the mailbox's owner to be brought up to date.
    fn request_indexing(&self, mailbox: MailboxRef) -> Result<()>;
}

/// Random access to the bytes of a stored message.
pub trait MessageContent: Debug + Send + Sync {
    /// Reads from `offset`, which must be within the message. Returns at least one byte, and at most one chunk of the store.
    fn read(&self, offset: u64) -> Result<Bytes>;
}

/// Identifies a mailbox, whatever its name is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MailboxRef {
    /// The account that owns the mailbox.
    pub owner: AccountId,
    /// The mailbox's id, which a rename does not change.
    pub id: MailboxId,
}

/// The properties of a mailbox.
#[derive(Clone, Debug)]
pub struct MailboxInfo {
    /// The owner and id of the mailbox.
    pub mailbox: MailboxRef,
    /// The mailbox's name in its owner's account, without a namespace prefix.
    pub name: MailboxName,
    /// The mailbox's special use, such as Sent or Trash. RFC 6154
    pub special_use: Option<SpecialUse>,
}

/// The properties of a message that clients rarely ask for, and that are therefore not kept in the mailbox's in-memory list of
/// messages.
#[derive(Clone, Copy, Debug)]
pub struct MessageDetails {
    /// The message's id. IMAP's EMAILID is this id with the prefix `M`.
    pub id: MessageId,
    /// The message's thread. IMAP's THREADID is this number with the prefix `T`.
    pub thread: ThreadId,
    /// When the message was added to this mailbox (SAVEDATE).
    pub saved: Timestamp,
}

/// A change of the list of mailboxes or their properties.
#[derive(Debug)]
#[expect(missing_docs, reason = "the fields are named after their types")]
pub enum ListChange {
    /// Creates a mailbox with the ACL of its parent.
    Create {
        owner: AccountId,
        name: MailboxName,
        special_use: Option<SpecialUse>,
        parent: Option<MailboxId>,
    },
    /// Deletes a mailbox; its children stay.
    Delete(MailboxInfo),
    /// Renames a mailbox and its children.
    Rename {
        owner: AccountId,
        from: MailboxName,
        to: MailboxName,
    },
    /// Subscribes to a name (`true`), or unsubscribes from it (`false`).
    Subscribe(MailboxName, bool),
    /// Changes a grantee's rights in a mailbox: first takes away `remove`, then grants `add`.
    Acl {
        mailbox: MailboxRef,
        grantee: AccountId,
        remove: Rights,
        add: Rights,
    },
    /// Sets or removes METADATA entries of a mailbox or of the server. If `special_use` is `Some`, it also sets or clears the
    /// mailbox's special use.
    Metadata {
        mailbox: Option<MailboxRef>,
        entries: Vec<(String, Option<Bytes>)>,
        special_use: Option<Option<SpecialUse>>,
    },
}

/// The arguments of COPY and MOVE.
#[derive(Clone, Copy, Debug)]
pub struct CopyRequest {
    /// The mailbox that holds the originals.
    pub from: MailboxRef,
    /// The mailbox that gets the copies.
    pub to: MailboxRef,
    /// The user's rights in the destination, which decide what flags are kept.
    pub rights: Rights,
    /// Whether the originals are removed.
    pub is_move: bool,
}

/// The result of COPY or MOVE, for the response code COPYUID. RFC 4315 §3
#[derive(Debug, Default)]
pub struct CopiedUids {
    /// UIDVALIDITY of the destination.
    pub uid_validity: u32,
    /// The UIDs of the originals.
    pub originals: NumberSet,
    /// The UIDs of the copies, in the same order as `originals`.
    pub copies: NumberSet,
}
