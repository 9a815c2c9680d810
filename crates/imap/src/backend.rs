//! What a session needs from the rest of the server.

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

/// Something that the backend waits for.
pub type Pending<'b, T> = Pin<Box<dyn Future<Output = T> + Send + 'b>>;

/// The accounts and mailboxes of the user's tenant. Reads may block; changes are durable when they return. Access rights are
/// checked by the caller.
///
/// A turn that has crashed is repeated. In it [`append`](Self::append) and [`copy`](Self::copy) return their first result if
/// they were committed, and fail otherwise.
pub trait Backend: MessageSource + Send + Sync {
    /// Verifies a step of a log-in.
    fn log_in(&mut self, request: LoginRequest) -> Pending<'_, LoginStep>;
    /// Waits until reads show what other servers of a cluster have acknowledged so far.
    fn catch_up(&self) -> Pending<'_, Result<()>>;
    /// The account with this address.
    fn account(&self, address: &str) -> Option<AccountId>;
    /// The address of an account.
    fn address(&self, account: AccountId) -> Option<String>;
    /// The user's usage and limit of octets, and of messages.
    fn quota(&self) -> Result<[(u64, Option<u64>); 2]>;

    /// The user's mailboxes, and those whose ACL names the user.
    fn mailboxes(&self) -> Result<Vec<MailboxInfo>>;
    /// The mailbox with this name.
    fn find(&self, owner: AccountId, name: &MailboxName) -> Result<MailboxInfo>;
    /// The names to which the user is subscribed.
    fn subscriptions(&self) -> Result<Vec<MailboxName>>;
    /// Who has access to a mailbox besides its owner.
    fn acl(&self, mailbox: MailboxRef) -> Result<Vec<(AccountId, Rights)>>;
    /// The rights of a user other than its owner, also those that come from groups.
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
    /// Those of the user's rights in a mailbox that the credential of the login leaves.
    fn limit_rights(&self, _mailbox: MailboxRef, granted: Rights) -> Rights {
        granted
    }
    /// Whom an identifier in an ACL stands for. It may also be a group, or `anyone`.
    fn grantee(&self, identifier: &str) -> Option<AccountId> {
        self.account(identifier)
    }
    /// The identifier of a grantee.
    fn identifier(&self, grantee: AccountId) -> Option<String> {
        self.address(grantee)
    }
    /// How clients write the names of mailboxes.
    fn naming(&self) -> Arc<Naming> {
        Arc::default()
    }
    /// The account whose mailboxes are the public folders, if there are any.
    fn public_owner(&self) -> Option<AccountId> {
        None
    }

    /// Fails temporarily while only the user and the owners of shared mailboxes are known.
    fn require_all_accounts(&self) -> Result<()> {
        Ok(())
    }
    /// The shared entries and the user's private ones, of a mailbox or of the server.
    fn metadata(&self, mailbox: Option<MailboxRef>) -> Result<Vec<(String, Bytes)>>;
    /// Changes the list of mailboxes or their properties.
    fn change(&mut self, change: ListChange) -> Pending<'_, Result<()>>;

    /// The counters of a mailbox.
    fn counters(&self, mailbox: MailboxRef) -> Result<MailboxCounters>;
    /// The messages of a mailbox, with all changes that are committed.
    fn view(&self, mailbox: MailboxRef) -> Result<Arc<MailboxView>>;
    /// The UIDs that were expunged after a MODSEQ; `None` if that is no longer known.
    fn vanished_since(&self, mailbox: MailboxRef, modseq: u64) -> Result<Option<NumberSet>>;
    /// The highest UID that a session has reported as `\Recent`; it is then raised to `claimed`.
    fn recent(&self, mailbox: MailboxRef, claimed: u32) -> Result<u32>;
    /// From now on, the session is to be woken by changes of these mailboxes and accounts only.
    fn watch(&mut self, ids: Vec<Id>);
    /// The same for these accounts and the selected mailbox.
    fn watch_selected(&mut self, mut accounts: Vec<Id>, selected: Option<MailboxRef>) {
        accounts.extend(selected.map(|mailbox| mailbox.id.id()));
        self.watch(accounts);
    }

    /// The time of day.
    fn now(&self) -> Timestamp;

    /// Begins a message for the next [`append`](Self::append).
    fn begin_upload(&mut self, size: u64, flags: Flags, date: Option<Timestamp>) -> Result<()>;
    /// Adds octets to that message.
    fn upload<'b>(&'b mut self, octets: &'b [u8]) -> Pending<'b, Result<()>>;
    /// Forgets the messages that were begun.
    fn discard_uploads(&mut self);
    /// Adds these `count` messages and removes the replaced one, all or nothing. Returns UIDVALIDITY and the first UID.
    fn append(
        &mut self,
        to: MailboxRef,
        count: u32,
        replaced: Option<(MailboxRef, u32)>,
    ) -> Pending<'_, Result<(u32, u32)>>;
    /// Copies or moves messages. A copy that fails is undone.
    fn copy<'b>(&'b mut self, request: CopyRequest, uids: &'b NumberSet) -> Pending<'b, Result<CopiedUids>>;
    /// Changes flags. Returns the messages that were left alone because they had changed after a MODSEQ.
    fn change_flags<'b>(
        &'b mut self,
        mailbox: MailboxRef,
        uids: &'b NumberSet,
        change: FlagChange,
        unchanged_since: Option<u64>,
    ) -> Pending<'b, Result<NumberSet>>;
    /// Removes those of the messages that have `\Deleted`.
    fn expunge<'b>(&'b mut self, mailbox: MailboxRef, uids: &'b NumberSet) -> Pending<'b, Result<()>>;
}

/// The messages of a tenant: all that reading and searching need. Reads may block.
pub trait MessageSource {
    /// The ids and the save date of a message.
    fn details(&self, mailbox: MailboxRef, uid: u32) -> Result<MessageDetails>;
    /// The stored [summary](crate::summary), if any, for each of these ascending UIDs.
    fn summaries(&self, mailbox: MailboxRef, uids: &[u32]) -> Result<Vec<Option<Bytes>>>;
    /// Opens a message.
    fn content(&self, mailbox: MailboxRef, uid: u32) -> Result<Arc<dyn MessageContent>>;
    /// Opens the first of these messages, as many as are faster to open together; possibly none.
    fn open_ahead(&self, _mailbox: MailboxRef, _uids: &[u32]) -> Vec<Arc<dyn MessageContent>> {
        Vec::new()
    }
    /// Announces that these messages will be opened next.
    fn prefetch(&self, _mailbox: MailboxRef, _uids: &[u32]) {}
    /// What a block of the search index of the mailbox's owner knows about these keys.
    fn search_index(&self, mailbox: MailboxRef, block: u32, keys: &[TextKey]) -> Result<BlockMatches>;
    /// Asks for that index to be brought up to date.
    fn request_indexing(&self, mailbox: MailboxRef) -> Result<()>;
}

/// The octets of a message.
pub trait MessageContent: Debug + Send + Sync {
    /// At least one octet from an offset within the message, and at most one chunk of the store.
    fn read(&self, offset: u64) -> Result<Bytes>;
}

/// Identifies a mailbox, whatever its name is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MailboxRef {
    /// Its owner.
    pub owner: AccountId,
    /// Its id.
    pub id: MailboxId,
}

/// The properties of a mailbox.
#[derive(Clone, Debug)]
pub struct MailboxInfo {
    /// The mailbox.
    pub mailbox: MailboxRef,
    /// Its name in the account of its owner.
    pub name: MailboxName,
    /// Its special use.
    pub special_use: Option<SpecialUse>,
}

/// What is seldom asked of a message.
#[derive(Clone, Copy, Debug)]
pub struct MessageDetails {
    /// EMAILID is `M` and this id.
    pub id: MessageId,
    /// THREADID is `T` and this number.
    pub thread: ThreadId,
    /// When it came into this mailbox.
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
    /// Begins or ends a subscription.
    Subscribe(MailboxName, bool),
    /// Removes rights of an account, then adds others.
    Acl {
        mailbox: MailboxRef,
        grantee: AccountId,
        remove: Rights,
        add: Rights,
    },
    /// Sets or removes entries of a mailbox or of the server, and perhaps the special use.
    Metadata {
        mailbox: Option<MailboxRef>,
        entries: Vec<(String, Option<Bytes>)>,
        special_use: Option<Option<SpecialUse>>,
    },
}

/// The arguments of COPY and MOVE.
#[derive(Clone, Copy, Debug)]
pub struct CopyRequest {
    /// The source.
    pub from: MailboxRef,
    /// The destination.
    pub to: MailboxRef,
    /// The user's rights in the destination, which decide what flags are kept.
    pub rights: Rights,
    /// Whether the originals are removed.
    pub is_move: bool,
}

/// COPYUID. RFC 4315 §3
#[derive(Debug, Default)]
pub struct CopiedUids {
    /// UIDVALIDITY of the destination.
    pub uid_validity: u32,
    /// The UIDs of the originals.
    pub originals: NumberSet,
    /// The UIDs of their copies, in the same order.
    pub copies: NumberSet,
}
